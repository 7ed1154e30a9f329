//! Encryption at rest in the HTTP API.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Response of `GET /admin/v1/encryption`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Encryption {
    /// The root key of the node that answers: `file`, `vault`, `aws-kms`, or `cluster` if none is set.
    pub root_key: String,
    /// The sum over the nodes. It is 0 only if every node says so, and `null` if the rest say so and one is silent.
    pub unencrypted_bytes: Option<u64>,
    /// The latest rotation of each tenant and of the cluster, for 30 days after its end.
    pub rotations: Vec<KeyRotation>,
    pub nodes: Vec<NodeEncryption>,
}

/// The files of one node. All but `node` is `null` if the node does not answer or has an earlier release.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeEncryption {
    pub node: String,
    pub root_key: Option<String>,
    /// The size of all its stores until the last of them is encrypted; then 0.
    pub unencrypted_bytes: Option<u64>,
    /// No file of the node has anything that left the state of the cluster before this time.
    #[schema(format = DateTime)]
    pub erased_until: Option<String>,
    /// Why its last attempt to erase or encrypt has failed. It tries again within a minute.
    pub failure: Option<String>,
}

/// A rotation of keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct KeyRotation {
    /// `null` for the rotation that wraps all keys again.
    pub tenant: Option<String>,
    pub status: KeyRotationStatus,
    #[schema(format = DateTime)]
    pub started_at: String,
    #[schema(format = DateTime)]
    pub completed_at: Option<String>,
}

/// A rotation is completed when every node and the backup location have the new keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum KeyRotationStatus {
    Running,
    Completed,
}
