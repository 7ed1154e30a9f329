//! Client calls for the catalogue of a tenant's data sets.

pub use api::datasets::Dataset;
use api::records::DeletedRecord;
use serde::Serialize;

use crate::{Answer, Call, Client, ClientError, List, new_idempotency_key};

/// The fields of a data set that a client sets.
#[derive(Debug, Clone, Default, Serialize)]
pub struct DatasetFields {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<String>,
    pub description: String,
    pub jobs: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<String>,
}

const DATASETS: &str = "/v1/datasets";

impl Client {
    /// A page of the data sets, by name.
    pub async fn datasets(
        &self,
        status: Option<&str>,
        cursor: Option<&str>,
    ) -> Result<Answer<List<Dataset>>, ClientError> {
        self.json(Call::get(DATASETS).query("status", status).query("cursor", cursor)).await
    }

    pub async fn dataset(&self, name: &str) -> Result<Answer<Dataset>, ClientError> {
        self.json(Call::get(DATASETS).segment(name)).await
    }

    /// Creates or replaces a data set. With a version, only if it has this one; 0 means that it does not exist yet.
    pub async fn put_dataset(
        &self,
        name: &str,
        fields: &DatasetFields,
        if_version: Option<u64>,
    ) -> Result<Answer<Dataset>, ClientError> {
        let mut call = Call::put(DATASETS).segment(name).json(fields)?;
        if let Some(version) = if_version {
            call = call.if_match(format!("\"{version}\""));
        }
        self.json(call.idempotency_key(new_idempotency_key())).await
    }

    pub async fn delete_dataset(&self, name: &str) -> Result<Answer<DeletedRecord>, ClientError> {
        self.json(Call::delete(DATASETS).segment(name).idempotency_key(new_idempotency_key())).await
    }
}
