//! JSON types of the HTTP API for uploaded files, and for the asynchronous scans of the `SentinelDF` API.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::records::Versioned;

/// Response of `POST /v1/uploads`.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct Upload {
    /// The id that `POST /v1/scan/async` gives to the job over these files.
    pub job_id: String,
    pub upload_urls: Vec<UploadUrl>,
    pub expires_in_seconds: u64,
}

/// The address that takes the content of one file with `PUT`, without a credential.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct UploadUrl {
    pub file_id: String,
    pub upload_url: String,
    /// Headers that the `PUT` must have.
    pub headers: BTreeMap<String, String>,
    pub expires_at: String,
    /// Whether the tenant has uploaded content with this `sha256` before. Then the `PUT` is not needed.
    pub exists: bool,
}

/// An uploaded file.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct UploadedFile {
    pub file_id: String,
    pub name: Option<String>,
    /// `pending` without content, `uploaded` while a `PUT` may replace it, then `complete`.
    pub status: String,
    /// Bytes of the content.
    pub size: Option<u64>,
    pub sha256: Option<String>,
    /// When the file is deleted.
    pub expires_at: String,
    #[serde(flatten)]
    pub versioned: Versioned,
}

/// Response of `POST /v1/scan/async`.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[schema(as = FileScan)]
pub struct AsyncScan {
    pub job_id: String,
    /// `pending`.
    pub status: String,
    /// The time that the job takes on an idle cluster.
    pub estimated_time_seconds: u64,
    pub status_url: String,
    /// Verifies the signature of the callback.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub callback_secret: Option<String>,
}

/// Response of `GET /v1/scan/status/{id}`.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[schema(as = FileScanStatus)]
pub struct AsyncScanStatus {
    pub job_id: String,
    /// `pending`, `processing`, `completed` or `failed`.
    pub status: String,
    /// From 0 to 1.
    pub progress: f64,
    pub files_processed: u32,
    pub files_total: u32,
    /// After the end: serves all results for an hour, without a credential.
    pub result_url: Option<String>,
    pub created_at: String,
    pub updated_at: String,
    pub error: Option<String>,
}
