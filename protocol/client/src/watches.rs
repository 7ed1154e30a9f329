//! Client calls for watches, which fetch a web page regularly and report its changes.

use api::records::DeletedRecord;
pub use api::watches::{Watch, WatchEvent};
use serde::Serialize;

use crate::{Answer, Call, Client, ClientError, List, new_idempotency_key};

const WATCHES: &str = "/v1/watches";

/// The body of `POST /v1/watches`.
#[derive(Debug, Clone, Default, Serialize)]
pub struct NewWatch {
    pub url: String,
    pub every_s: u64,
    pub callback_url: Option<String>,
    pub threshold: Option<f64>,
}

impl Client {
    pub async fn create_watch(&self, new: &NewWatch) -> Result<Answer<Watch>, ClientError> {
        self.json(Call::post(WATCHES).json(new)?.idempotency_key(new_idempotency_key())).await
    }

    /// A page of the watches, oldest first.
    pub async fn watches(&self, cursor: Option<&str>) -> Result<Answer<List<Watch>>, ClientError> {
        self.json(Call::get(WATCHES).query("cursor", cursor)).await
    }

    pub async fn watch(&self, id: &str) -> Result<Answer<Watch>, ClientError> {
        self.json(Call::get(WATCHES).segment(id)).await
    }

    /// A page of its events, oldest first.
    pub async fn watch_events(
        &self,
        id: &str,
        cursor: Option<&str>,
    ) -> Result<Answer<List<WatchEvent>>, ClientError> {
        self.json(Call::get(WATCHES).segment(id).segment("events").query("cursor", cursor)).await
    }

    pub async fn pause_watch(&self, id: &str) -> Result<Answer<Watch>, ClientError> {
        self.json(
            Call::post(WATCHES).segment(id).segment("pause").idempotency_key(new_idempotency_key()),
        )
        .await
    }

    pub async fn resume_watch(&self, id: &str) -> Result<Answer<Watch>, ClientError> {
        self.json(
            Call::post(WATCHES)
                .segment(id)
                .segment("resume")
                .idempotency_key(new_idempotency_key()),
        )
        .await
    }

    pub async fn delete_watch(&self, id: &str) -> Result<Answer<DeletedRecord>, ClientError> {
        self.json(Call::delete(WATCHES).segment(id).idempotency_key(new_idempotency_key())).await
    }
}
