//! Uploads of files, and their asynchronous scans.

use std::time::Duration;

use api::records::DeletedRecord;
pub use api::uploads::{AsyncScan, AsyncScanStatus, Upload, UploadUrl, UploadedFile};
use bytes::Bytes;
use reqwest::Url;
use serde::Serialize;
use serde_json::json;

use crate::{Answer, Call, Client, ClientError, Credential, List, new_idempotency_key};

const UPLOADS: &str = "/v1/uploads";
/// Time for a request that transfers or reads files.
pub(crate) const FILES_TIMEOUT: Duration = Duration::from_secs(660);

/// The files of an upload. Each list is empty or has an entry for each file.
#[derive(Debug, Clone, Default, Serialize)]
pub struct NewUpload {
    pub file_count: usize,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub file_names: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub sizes: Vec<u64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub sha256: Vec<String>,
    pub ttl_minutes: Option<u32>,
}

impl Client {
    /// Announces files, and gets a URL for each.
    pub async fn create_upload(&self, upload: &NewUpload) -> Result<Answer<Upload>, ClientError> {
        self.json(Call::post(UPLOADS).json(upload)?.idempotency_key(new_idempotency_key())).await
    }

    /// Sends the content of a file: to any node of this client, or to the bucket, which never gets the API key.
    pub async fn put_file(&self, to: &UploadUrl, content: Bytes) -> Result<(), ClientError> {
        let url = Url::parse(&to.upload_url)
            .map_err(|error| ClientError::Setup(format!("upload URL: {error}")))?;
        let (client, path) = if url.path() == format!("/signed/files/{}", to.file_id) {
            (self.clone(), url.path())
        } else {
            let object = format!("{}{}", url.origin().ascii_serialization(), url.path());
            (Client::new(vec![object], Credential::none())?, "")
        };
        let mut call = Call::put(path).body("application/octet-stream", content).idempotent();
        (call.signed_query, call.headers) = (url.query().map(str::to_owned), to.headers.clone());
        client.with_timeout(FILES_TIMEOUT).fetch(call).await.map(drop)
    }

    /// Completes a file, so that its content no longer changes.
    pub async fn complete_file(&self, id: &str) -> Result<Answer<UploadedFile>, ClientError> {
        let call =
            Call::post(UPLOADS).segment(id).segment("complete").json(&json!({}))?.idempotent();
        self.clone().with_timeout(FILES_TIMEOUT).json(call).await
    }

    /// A page of the files, oldest first.
    pub async fn files(
        &self,
        cursor: Option<&str>,
    ) -> Result<Answer<List<UploadedFile>>, ClientError> {
        self.json(Call::get(UPLOADS).query("cursor", cursor)).await
    }

    pub async fn file(&self, id: &str) -> Result<Answer<UploadedFile>, ClientError> {
        self.json(Call::get(UPLOADS).segment(id)).await
    }

    pub async fn delete_file(&self, id: &str) -> Result<Answer<DeletedRecord>, ClientError> {
        self.json(Call::delete(UPLOADS).segment(id).idempotency_key(new_idempotency_key())).await
    }

    /// Scans all files of an upload. [`Client::submit_job_with`] has more options.
    pub async fn scan_upload(&self, upload: &Upload) -> Result<Answer<AsyncScan>, ClientError> {
        let ids: Vec<_> = upload.upload_urls.iter().map(|url| &url.file_id).collect();
        let call = Call::post("/v1/scan/async")
            .json(&json!({"job_id": upload.job_id, "file_ids": ids}))?;
        self.clone()
            .with_timeout(FILES_TIMEOUT)
            .json(call.idempotency_key(new_idempotency_key()))
            .await
    }

    pub async fn scan_status(&self, job: &str) -> Result<Answer<AsyncScanStatus>, ClientError> {
        self.json(Call::get("/v1/scan/status").segment(job)).await
    }
}
