//! Writes of many files. The records of 1,000 files may not fit into one message to the owner, so they are divided
//! into transactions.

use protocol::peer::OwnerRequest;
use protocol::records::{Check, RecordId, Transaction};
use protocol::{Command, TenantId, codec};

use super::file::File;
use crate::http::app::App;
use crate::http::error::Problem;
use crate::http::records::internal;

/// Half of a message between nodes. The other half is for checks, and for the tasks of a job.
const TRANSACTION_BYTES: usize = 256 << 10;

/// Transactions that write files.
#[derive(Clone, Debug, Default)]
pub struct Changes {
    /// Goes into the log entry of the request.
    pub main: Transaction,
    /// Get entries of their own.
    pub others: Vec<Transaction>,
    bytes: usize,
}

impl Changes {
    /// Writes a file, if the record `needed` still exists.
    pub fn put(&mut self, file: &File, needed: Option<RecordId>) -> Result<(), Problem> {
        let write = file.write()?;
        let bytes = codec::encode(&write).map_err(internal)?.len();
        if self.bytes + bytes > TRANSACTION_BYTES {
            self.others.push(std::mem::take(&mut self.main));
            self.bytes = 0;
        }
        self.bytes += bytes;
        self.main.checks.extend(needed.map(|id| (id, Check::Exists)));
        self.main.writes.push(write);
        Ok(())
    }

    /// Proposes transactions in order, without a charge or an audit record.
    pub async fn propose(
        app: &App,
        tenant: TenantId,
        transactions: Vec<Transaction>,
    ) -> Result<(), Problem> {
        for transaction in transactions {
            let command = Box::new(Command::Transact(tenant, Box::new(transaction)));
            app.request(
                tenant,
                OwnerRequest::Propose { command, idempotency: None, request_info: None },
            )
            .await?
            .written()?;
        }
        Ok(())
    }
}
