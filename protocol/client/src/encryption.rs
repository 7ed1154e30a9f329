//! Calls for operators: encryption at rest, and the rotation of its keys.

pub use api::encryption::{Encryption, KeyRotation, KeyRotationStatus, NodeEncryption};

use crate::{Answer, Call, Client, ClientError};

impl Client {
    /// Returns the root key, the state of each node's files, and the rotations.
    pub async fn encryption(&self) -> Result<Answer<Encryption>, ClientError> {
        self.json(Call::get("/admin/v1/encryption")).await
    }

    /// Begins to encrypt the data of a tenant with a new key, or without a tenant to wrap all keys again.
    pub async fn rotate_keys(
        &self,
        tenant: Option<&str>,
        idempotency_key: &str,
    ) -> Result<Answer<KeyRotation>, ClientError> {
        let body = serde_json::Map::from_iter(tenant.map(|id| ("tenant".to_owned(), id.into())));
        let call = Call::post("/admin/v1/encryption/rotate").idempotency_key(idempotency_key);
        self.json(call.json(&body)?).await
    }
}
