//! The report of a node in `/readyz?verbose`: its state and figures for operators. It has no secrets and no data
//! of tenants.

use std::collections::BTreeMap;

use serde::Serialize;
use utoipa::ToSchema;

/// State of a node.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub struct Report {
    pub version: &'static str,
    /// The protocol version that the cluster uses, if known, and those that this build supports.
    pub wire: ProtocolVersions,
    /// Its state in the cluster map.
    pub state: Option<String>,
    pub settings: Settings,
    /// Seconds until the inference slots have finished the documents in their queue.
    pub pressure: f64,
    /// Documents that wait for the inference slots or are being scored.
    pub documents: u64,
    /// Peers that answer, of those in the cluster map.
    pub peers_up: usize,
    pub peers: usize,
    /// When the certificate that the node shows to other nodes expires.
    pub certificate_expires_at: String,
    /// The certificate that the node shows to clients, if it has TLS.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http_certificate: Option<HttpCertificate>,
    /// Milliseconds by which the clocks of other nodes are ahead of this node's clock.
    pub clocks_ahead_ms: BTreeMap<String, i64>,
    /// Damaged data that was found since the process started and is restored from peers.
    pub damage: Vec<String>,
    pub disk: DiskReport,
    pub groups: Vec<GroupReport>,
}

/// The disk of the data directory. A node stays ready with a full disk and with lost content.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub struct DiskReport {
    /// Whether less than the reserve is free, so that new content is refused.
    pub full: bool,
    pub free_bytes: u64,
    pub reserve_bytes: u64,
    /// Damaged blobs that were found since the process started.
    pub damaged_blobs: u64,
    /// References to blobs that no replica has. `GET /admin/v1/cluster` names them.
    pub lost_content: usize,
}

/// The certificate of the client port.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub struct HttpCertificate {
    pub expires_at: String,
    /// Why the files cannot be used; the node keeps the certificate from before.
    pub problem: Option<String>,
}

/// Protocol versions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, ToSchema)]
#[schema(as = Spoken)]
pub struct ProtocolVersions {
    pub active: Option<u16>,
    pub min: u16,
    pub max: u16,
}

/// Settings of the node.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub struct Settings {
    #[serde(rename = "inference.slots")]
    pub slots: usize,
    #[serde(rename = "inference.delay_ms")]
    pub delay_ms: u64,
    #[serde(rename = "inference.engine")]
    pub engine: String,
    #[serde(rename = "inference.model")]
    pub model: String,
    #[serde(rename = "inference.model_sha256")]
    pub model_sha256: String,
    /// Seconds between two checkpoints of a group, if anything changed.
    #[serde(rename = "storage.checkpoint_interval_s")]
    pub checkpoint_interval_s: u64,
    /// Earlier name of `storage.checkpoint_interval_s`.
    #[serde(rename = "storage.checkpoint_s")]
    #[schema(deprecated)]
    pub checkpoint_s: u64,
    /// Whether `backup.location` names a place for backups.
    #[serde(rename = "backup.location_is_set")]
    pub has_backup_place: bool,
}

/// State of a replica on this node.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub struct GroupReport {
    /// 0 is the meta group.
    pub group: u32,
    pub replica_id: u64,
    pub leader: Option<String>,
    /// Whether this node is the owner: it leads the group and has committed its epoch.
    pub owned: bool,
    /// Earlier name of `owned`.
    #[schema(deprecated)]
    pub open: bool,
    /// The current owner epoch.
    pub epoch: u64,
    pub applied: u64,
    /// Committed entries that are not applied here; if this node leads, the largest lag of a follower.
    pub lag: u64,
    /// Index of the last checkpoint that this process wrote.
    pub checkpoint_index: u64,
    pub checkpoint_age_s: u64,
}
