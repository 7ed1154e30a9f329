//! Client calls for MBOMs: signed manifests that record the approval of a batch of scanned documents.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{Answer, Call, Client, ClientError};

/// The Ed25519 key that verifies the manifests of a tenant.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Serialize)]
pub struct MbomKey {
    pub key_id: String,
    /// 64 hex digits.
    pub public_key: String,
}

/// Body of `POST /v1/mbom`.
#[derive(Serialize)]
struct Approval<'a, T> {
    approved_by: &'a str,
    batch_id: Option<&'a str>,
    results: &'a [T],
}

impl Client {
    /// Approves results of a scan or a job. The manifest is plain JSON, because its signature covers every field.
    pub async fn create_mbom(
        &self,
        approved_by: &str,
        batch_id: Option<&str>,
        results: &[impl Serialize],
        idempotency_key: &str,
    ) -> Result<Answer<Value>, ClientError> {
        let call = Call::post("/v1/mbom").json(&Approval { approved_by, batch_id, results })?;
        self.json(call.idempotency_key(idempotency_key)).await
    }

    /// Reads the key that verifies the manifests of the tenant.
    pub async fn mbom_key(&self) -> Result<Answer<MbomKey>, ClientError> {
        self.json(Call::get("/v1/mbom/key")).await
    }
}
