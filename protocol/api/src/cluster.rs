//! The cluster in the HTTP API: nodes, shards, placement and join tokens.

use protocol::nodes::State;
use protocol::versions::ProtocolRange;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::words::{MoveDirection, NodeState, PlacementChange};

/// Protocol versions that a build supports.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WireRange {
    pub min: u16,
    pub max: u16,
}

impl From<ProtocolRange> for WireRange {
    fn from(ProtocolRange { min, max }: ProtocolRange) -> Self {
        Self { min, max }
    }
}

/// A node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Node {
    pub id: String,
    pub incarnation: u64,
    /// `up` or `down`, as the reporting node sees it. Instead of `up` also `draining`, `drained` or
    /// `removing`; instead of `down` also `lost`: its replicas are being rebuilt on other nodes.
    #[schema(value_type = NodeState)]
    pub state: String,
    pub http: String,
    pub peer: String,
    pub version: String,
    /// The protocol versions that its build supports.
    pub protocol_versions: WireRange,
    /// Earlier name of `protocol_versions`.
    #[schema(deprecated)]
    pub wire: WireRange,
    /// Seconds until its inference slots have finished all waiting documents, at the recent speed; `null` if
    /// the node does not report.
    pub pressure: Option<f64>,
    /// Documents that its inference slots run or that wait for one.
    pub documents: Option<u64>,
    pub slots: Option<u32>,
    /// Documents that its inference slots score per second, recently.
    pub documents_per_s: Option<f64>,
    /// Documents that it scored for synchronous requests to the reporting node, since that one started.
    #[serde(default)]
    pub documents_scored: u64,
    /// Earlier name of `documents_scored`.
    #[serde(default)]
    #[schema(deprecated)]
    pub scanned: u64,
    pub shards_led: usize,
    /// Replicas of shards that are placed on it.
    pub replicas: usize,
    /// Largest number of log entries that one of its replicas is behind its leader.
    pub lag: Option<u64>,
    /// Milliseconds since the last message from it; `null` if there was none since the reporting node started.
    pub last_seen_ms: Option<u64>,
    /// Earlier name of `last_seen_ms`.
    #[schema(deprecated)]
    pub heard_ms: Option<u64>,
    /// Milliseconds by which its clock is ahead of that of the reporting node, corrected for the delay of the
    /// message.
    pub clock_offset_ms: Option<i64>,
    /// Earlier name of `clock_offset_ms`.
    #[schema(deprecated)]
    pub clock_ahead_ms: Option<i64>,
    /// Expiry of the certificate that it uses with other nodes.
    #[schema(format = DateTime)]
    pub certificate_expires_at: Option<String>,
    /// Total validity of this certificate in seconds.
    pub certificate_ttl_s: Option<u64>,
    /// Earlier name of `certificate_ttl_s`.
    #[schema(deprecated)]
    pub certificate_term_s: Option<u64>,
    /// Age in seconds of a checkpoint that is long overdue; `null` if none is.
    pub checkpoint_overdue_s: Option<u64>,
    /// Damaged logs and checkpoints that it found since it started. They are rebuilt from other nodes.
    pub corruptions: Option<u64>,
    /// Earlier name of `corruptions`.
    #[schema(deprecated)]
    pub damaged: Option<u64>,
    pub labels: std::collections::BTreeMap<String, String>,
    /// Relative capacity of the node.
    pub weight: u32,
}

/// A replica that is being added or removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Move {
    pub shard: u32,
    pub node: String,
    pub replica_id: u64,
    /// `joining` until the replica is a voter, `leaving` until it is removed.
    #[schema(value_type = MoveDirection)]
    pub direction: String,
    /// Current step, as text for people.
    pub stage: String,
    /// Log entries that the replica is behind the leader.
    pub lag: Option<u64>,
}

/// Response of `POST /admin/v1/nodes/{id}/drain`, `undrain` and `remove`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeChange {
    pub id: String,
    /// `active`, `draining`, `drained` or `removing`.
    #[schema(value_type = State)]
    pub state: String,
}

/// Response of `POST /admin/v1/nodes/{id}/restart`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Restart {
    pub id: String,
    /// Incarnation before the restart.
    pub incarnation: u64,
}

/// Response of `POST /admin/v1/shards/{id}/transfer`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Transfer {
    pub shard: u32,
    pub to: String,
}

/// A change that placement would make.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PlannedChange {
    pub shard: Option<u32>,
    /// `add_replica`, `remove_replica`, `lead` or `remove_node`.
    #[schema(value_type = PlacementChange)]
    pub change: String,
    pub node: String,
}

/// Response of `GET /admin/v1/plan` and `POST /admin/v1/rebalance`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = PlacementPlan)]
pub struct Plan {
    pub changes: Vec<PlannedChange>,
}

/// A replica of a shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Replica {
    pub node: String,
    pub replica_id: u64,
    /// `voter` or `learner`.
    pub role: String,
    /// Log entries that the replica is behind the leader, as last reported by the leader.
    pub lag: Option<u64>,
    /// Last log index that the replica has applied, as last reported by its node.
    pub applied: Option<u64>,
}

/// A shard, or the meta group with number 0.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Shard {
    pub id: u32,
    pub leader: Option<String>,
    /// The node that should lead.
    pub preferred_leader: String,
    /// Earlier name of `preferred_leader`.
    #[schema(deprecated)]
    pub preferred: String,
    pub replicas: Vec<Replica>,
    /// Number of voters that the group should have, given the number of nodes.
    pub voters_wanted: usize,
    /// Current owner epoch.
    pub epoch: u64,
    /// Last log index that the reporting node has applied, or the leader if the reporting node has no replica.
    pub applied: Option<u64>,
}

/// Response of `GET /admin/v1/cluster`: the cluster as the reporting node sees it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Cluster {
    pub cluster_id: String,
    /// The reporting node, which created this response.
    pub reported_by: String,
    /// Earlier name of `reported_by`.
    #[schema(deprecated)]
    pub told_by: String,
    /// Time on the clock of the reporting node.
    #[schema(format = DateTime)]
    pub reported_at: String,
    /// Earlier name of `reported_at`.
    #[schema(deprecated, format = DateTime)]
    pub told_at: String,
    /// The protocol version that the cluster uses.
    pub protocol_version: u16,
    /// Earlier name of `protocol_version`.
    #[schema(deprecated)]
    pub wire: u16,
    /// The leader of the meta group.
    pub leader: Option<String>,
    pub nodes: Vec<Node>,
    pub shards: Vec<Shard>,
    /// Replicas that are being added or removed.
    pub moves: Vec<Move>,
    /// Content of the reporting node's replicas that no node has, such as `document doc_… of tenant …`.
    #[serde(default)]
    pub lost_content: Vec<String>,
    /// The nodes that refuse new content, because their disks are full.
    #[serde(default)]
    pub full_nodes: Vec<String>,
    /// When the cluster was restored, as long as its webhooks, callbacks, schedules and watches wait for
    /// `POST /admin/v1/cluster/resume`.
    #[serde(default)]
    #[schema(format = DateTime)]
    pub held_since: Option<String>,
    /// The faults that the nodes have found, as far as the reporting node hears from them.
    #[serde(default)]
    pub faults: Vec<Fault>,
}

/// Something that an operator must put right.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Fault {
    /// Such as `disk_stalled`; the label `kind` of the metric `skep_fault`.
    pub kind: String,
    /// The node that has it; `null` for a fault of the whole cluster.
    pub node: Option<String>,
    /// `fail` if something does not work, else `warn`.
    pub severity: String,
    /// The topic in `skep cluster status`, such as `disks`.
    pub topic: String,
    /// The fault, in words for people.
    pub detail: String,
    /// The cure.
    pub hint: String,
}

/// Response of `POST /admin/v1/cluster/resume`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Resumed {
    /// Always `true`.
    pub resumed: bool,
}

/// Response of `POST /admin/v1/init`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Initialised {
    /// The operator key. It is only shown once.
    pub api_key: String,
}

/// Response of `POST /admin/v1/join-tokens`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct JoinToken {
    /// The join token. It is only shown once, and one node can use it.
    pub token: String,
    #[schema(format = DateTime)]
    pub expires_at: String,
    /// Command that a new node runs to join.
    pub join: String,
}

/// Response of `POST /admin/v1/shards/{id}/digest`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Marker {
    pub shard: u32,
    pub applied: u64,
}

/// Response of `GET /admin/v1/shards/{id}/digest`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ShardDigest {
    pub shard: u32,
    pub applied: u64,
    /// Lower-case hex.
    pub sha256: String,
}
