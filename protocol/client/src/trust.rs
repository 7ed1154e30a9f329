//! Calls for operators: the rotation of the nodes' keys and of their certificate authority.

pub use api::trust::{CertificateRotation, CertificateRotationBegun};

use crate::{Answer, Call, Client, ClientError};

impl Client {
    /// Begins to give every node a new key and the cluster a new authority. All join tokens become invalid.
    pub async fn rotate_certificates(
        &self,
        idempotency_key: &str,
    ) -> Result<Answer<CertificateRotationBegun>, ClientError> {
        self.json(Call::post("/admin/v1/trust/rotate").idempotency_key(idempotency_key)).await
    }

    /// Returns the progress of the newest rotation.
    pub async fn certificate_rotation(&self) -> Result<Answer<CertificateRotation>, ClientError> {
        self.json(Call::get("/admin/v1/trust/rotation")).await
    }
}
