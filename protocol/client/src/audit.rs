//! Lists and exports of audit records.

pub use api::audit::{Action, AuditRetention, Detail};
use serde::{Deserialize, Serialize};

use crate::{Answer, Call, Client, ClientError, List};

/// An audit record: an API call and its result.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct Record {
    /// Number in the chain, from 1.
    pub seq: u64,
    pub time: String,
    pub index: u64,
    pub request_id: String,
    /// The masked API key, `operator` or `unknown`.
    pub actor: String,
    pub key_id: Option<u64>,
    pub method: String,
    pub path: String,
    pub address: String,
    pub request_sha256: String,
    pub status: u16,
    /// `ok`, or the problem code.
    pub code: String,
    pub response_sha256: String,
    pub ms: u64,
    pub flags: Vec<String>,
    /// Number of equal calls that this record stands for.
    pub count: u64,
    pub prev: String,
    pub hash: String,
    /// The header `User-Agent`. The hash does not cover it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_agent: Option<String>,
    /// The rights that the call has changed, and the audited documents that it has shown.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<Detail>,
}

/// Filter and order of a list of audit records. A missing field is no condition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RecordFilter {
    /// Number of the API key.
    pub key: Option<u64>,
    /// The path begins with this text.
    pub path: Option<String>,
    /// A status such as `404`, or a class such as `4xx`.
    pub status: Option<String>,
    /// Written at this time or later, in RFC 3339.
    pub since: Option<String>,
    /// Written before this time, in RFC 3339.
    pub until: Option<String>,
    /// Words, `"phrases"`, `prefix*` and `fuzzy~1` in any field.
    pub query: Option<String>,
    /// `asc`, which is oldest first and the default, or `desc`.
    pub order: Option<String>,
}

impl Client {
    /// A page of the tenant's audit records that match the filter. A page can be empty although more follow.
    pub async fn find_audit(
        &self,
        filter: &RecordFilter,
        limit: Option<u32>,
        cursor: Option<&str>,
    ) -> Result<Answer<List<Record>>, ClientError> {
        self.json(page(Call::get("/v1/audit"), filter, limit, cursor)).await
    }

    /// Like [`Client::find_audit`], for the cluster's own audit records (operator).
    pub async fn find_cluster_audit(
        &self,
        filter: &RecordFilter,
        limit: Option<u32>,
        cursor: Option<&str>,
    ) -> Result<Answer<List<Record>>, ClientError> {
        self.json(page(Call::get("/admin/v1/audit"), filter, limit, cursor)).await
    }

    /// Exports all audit records of the tenant as NDJSON. The last line is a signed checkpoint. Verify the
    /// export with `skep audit verify`.
    pub async fn export_audit(&self) -> Result<String, ClientError> {
        let call = Call::get("/v1/audit/export").accept("application/x-ndjson");
        let body = self.fetch(call).await?.body;
        Ok(String::from_utf8_lossy(&body).into_owned())
    }

    /// Like [`Client::export_audit`], with the details of the records.
    pub async fn export_audit_with_details(&self) -> Result<String, ClientError> {
        let call = Call::get("/v1/audit/export").query("details", Some(true));
        let body = self.fetch(call.accept("application/x-ndjson")).await?.body;
        Ok(String::from_utf8_lossy(&body).into_owned())
    }

    /// Exports the cluster's own audit records in the same format (operator).
    pub async fn export_cluster_audit(&self) -> Result<String, ClientError> {
        let call = Call::get("/admin/v1/audit/export").accept("application/x-ndjson");
        let body = self.fetch(call).await?.body;
        Ok(String::from_utf8_lossy(&body).into_owned())
    }

    /// The days for which the tenant's audit records are kept.
    pub async fn audit_retention(&self) -> Result<Answer<AuditRetention>, ClientError> {
        self.json(Call::get("/v1/audit/retention")).await
    }

    /// Drops the tenant's audit records after so many days; `None` keeps all.
    pub async fn put_audit_retention(
        &self,
        days: Option<u32>,
    ) -> Result<Answer<AuditRetention>, ClientError> {
        let body = std::collections::BTreeMap::from_iter(days.map(|days| ("retention_days", days)));
        self.json(Call::put("/v1/audit/retention").json(&body)?.idempotent()).await
    }

    /// The public keys that sign checkpoints, as JSON (operator).
    pub async fn trust(&self) -> Result<String, ClientError> {
        let body = self.fetch(Call::get("/admin/v1/trust")).await?.body;
        Ok(String::from_utf8_lossy(&body).into_owned())
    }
}

fn page(call: Call, filter: &RecordFilter, limit: Option<u32>, cursor: Option<&str>) -> Call {
    call.query("key", filter.key)
        .query("path", filter.path.as_ref())
        .query("status", filter.status.as_ref())
        .query("since", filter.since.as_ref())
        .query("until", filter.until.as_ref())
        .query("q", filter.query.as_ref())
        .query("order", filter.order.as_ref())
        .query("limit", limit)
        .query("cursor", cursor)
}
