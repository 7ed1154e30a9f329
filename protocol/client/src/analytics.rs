//! Tables for analysts, and the service level of a tenant.

pub use api::service_level::{Latency, ServiceDay, ServiceFigures, ServiceLevel};
use bytes::Bytes;

use crate::connection::Stream;
use crate::portability::EXPORT_TIMEOUT;
use crate::{Answer, Call, Client, ClientError};

/// The rows and the format of a table. A missing field has the default of the server.
#[derive(Debug, Clone, Default)]
pub struct TableQuery {
    /// Rows from this time on, in RFC 3339.
    pub from: Option<String>,
    /// Rows before this time.
    pub to: Option<String>,
    /// `ndjson`, `csv` or `parquet`.
    pub format: Option<String>,
    /// Only for questions: the flag whose state is the column `variant`.
    pub flag: Option<String>,
}

/// A file that is read as it arrives. One that breaks off ends with an error.
#[derive(Debug)]
pub struct TableExport(Stream);

impl TableExport {
    /// The next bytes; `None` after the last.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, ClientError> {
        self.0.chunk().await
    }
}

impl Client {
    /// Exports `questions`, `usage`, `audit`, `jobs` or, for an operator, `models`.
    pub async fn export_table(
        &self,
        table: &str,
        query: TableQuery,
    ) -> Result<TableExport, ClientError> {
        let TableQuery { from, to, format, flag } = query;
        let call = Call::get("/v1/exports").segment(table).accept("*/*");
        let call =
            call.query("from", from).query("to", to).query("format", format).query("flag", flag);
        Ok(TableExport(self.clone().with_timeout(EXPORT_TIMEOUT).open(call).await?.body))
    }

    /// `period` is `current_month`, `last_month`, `ytd` or a month like `2027-01`.
    pub async fn service_level(&self, period: &str) -> Result<Answer<ServiceLevel>, ClientError> {
        self.json(Call::get("/v1/service-level").query("period", Some(period))).await
    }
}
