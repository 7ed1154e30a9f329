//! The rotation of the nodes' certificates in the HTTP API.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::words::{CertificateRotationStatus, CertificateRotationStep};

/// Response of `POST /admin/v1/trust/rotate`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CertificateRotationBegun {
    /// Always `running`.
    #[schema(value_type = CertificateRotationStatus)]
    pub status: String,
}

/// The newest rotation of the nodes' keys and of their certificate authority.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CertificateRotation {
    /// `none` if the cluster has its first authority, else `running` or `completed`.
    #[schema(value_type = CertificateRotationStatus)]
    pub status: String,
    /// The current step of a running rotation: `prepare`, `accept`, `switch`, then `retire`.
    #[schema(value_type = Option<CertificateRotationStep>)]
    pub step: Option<String>,
    /// The nodes that have not taken this step yet.
    pub waiting_for: Vec<String>,
    #[schema(format = DateTime)]
    pub started_at: Option<String>,
    #[schema(format = DateTime)]
    pub completed_at: Option<String>,
}
