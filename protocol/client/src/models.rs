//! Calls for operators: models, their versions, and which version is active.

use std::time::Duration;

pub use api::models::{Alias, Canary, Model, Version};
use bytes::Bytes;
use serde_json::json;

use crate::{Answer, Call, Client, ClientError, List};

const MODELS: &str = "/v1/models";
/// Timeout for uploads and activations: an artefact is sent, tested and stored, and a version is loaded on
/// every node.
const MODEL_TIMEOUT: Duration = Duration::from_secs(300);

impl Client {
    /// Lists all models except the built-in one, by name.
    pub async fn models(&self) -> Result<Answer<List<Model>>, ClientError> {
        self.json(Call::get(MODELS)).await
    }

    pub async fn model(&self, name: &str) -> Result<Answer<Model>, ClientError> {
        self.json(Call::get(MODELS).segment(name)).await
    }

    /// Creates a model without versions.
    pub async fn create_model(
        &self,
        name: &str,
        idempotency_key: &str,
    ) -> Result<Answer<Model>, ClientError> {
        let call = Call::post(MODELS).json(&json!({ "name": name }))?;
        self.json(call.idempotency_key(idempotency_key)).await
    }

    /// Adds a version: a tar and its SHA-256 in lower-case hex.
    pub async fn upload_model(
        &self,
        name: &str,
        tar: Bytes,
        sha256: &str,
        idempotency_key: &str,
    ) -> Result<Answer<Version>, ClientError> {
        let call = Call::post(MODELS).segment(name).segment("versions");
        let call = call.query("sha256", Some(sha256)).body("application/x-tar", tar);
        self.clone().with_timeout(MODEL_TIMEOUT).json(call.idempotency_key(idempotency_key)).await
    }

    /// Activates a version after every node has loaded it.
    pub async fn set_model_alias(
        &self,
        name: &str,
        alias: Alias,
        idempotency_key: &str,
    ) -> Result<Answer<Model>, ClientError> {
        let call = Call::put(MODELS).segment(name).segment("alias").json(&alias)?;
        self.clone().with_timeout(MODEL_TIMEOUT).json(call.idempotency_key(idempotency_key)).await
    }

    /// Activates the previous version again.
    pub async fn roll_back_model(
        &self,
        name: &str,
        idempotency_key: &str,
    ) -> Result<Answer<Model>, ClientError> {
        let call = Call::post(MODELS).segment(name).segment("rollback");
        self.clone().with_timeout(MODEL_TIMEOUT).json(call.idempotency_key(idempotency_key)).await
    }

    /// Removes a version that is not active.
    pub async fn remove_model_version(
        &self,
        name: &str,
        version: u32,
        idempotency_key: &str,
    ) -> Result<Answer<serde_json::Value>, ClientError> {
        let call = Call::delete(MODELS).segment(name).segment("versions");
        let call = call.segment(version.to_string());
        self.json(call.idempotency_key(idempotency_key)).await
    }
}
