//! Calls for operators: nodes, shards, placement, join tokens, digests.

pub use api::cluster::{Fault, NodeChange, Restart, WireRange};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::lenient::{optional_text, text};
use crate::{Answer, Call, Client, ClientError};

/// The cluster as the reporting node sees it.
#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct ClusterView {
    pub cluster_id: String,
    #[serde(default, deserialize_with = "optional_text")]
    pub leader: Option<String>,
    /// The reporting node, and the time on its clock.
    #[serde(default)]
    pub told_by: String,
    #[serde(default)]
    pub told_at: String,
    /// The active protocol version.
    #[serde(default)]
    pub wire: u16,
    pub nodes: Vec<NodeView>,
    pub shards: Vec<ShardView>,
    /// Replicas that are being added or removed.
    #[serde(default)]
    pub moves: Vec<MoveView>,
    /// Content of the reporting node's replicas that no node has.
    #[serde(default)]
    pub lost_content: Vec<String>,
    /// The nodes that refuse new content, because their disks are full.
    #[serde(default)]
    pub full_nodes: Vec<String>,
    /// When the cluster was restored, as long as it waits for [`Client::resume_cluster`].
    #[serde(default)]
    pub held_since: Option<String>,
    /// The faults that the nodes have found.
    #[serde(default)]
    pub faults: Vec<Fault>,
}

impl ClusterView {
    /// The smallest number of voters of any group; 0 if no group is known.
    pub fn voters_min(&self) -> usize {
        self.shards.iter().map(ShardView::voters).min().unwrap_or(0)
    }
}

/// A node.
#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct NodeView {
    #[serde(deserialize_with = "text")]
    pub id: String,
    #[serde(default)]
    pub incarnation: Value,
    #[serde(default)]
    pub state: String,
    #[serde(default)]
    pub http: String,
    #[serde(default)]
    pub peer: String,
    #[serde(default)]
    pub version: String,
    /// The protocol versions that its build supports.
    #[serde(default)]
    pub wire: WireRange,
    /// Seconds until its inference slots have finished all waiting documents.
    #[serde(default)]
    pub pressure: Option<f64>,
    #[serde(default)]
    pub documents: Option<u64>,
    #[serde(default)]
    pub slots: Option<u64>,
    /// Documents that its inference slots score per second.
    #[serde(default)]
    pub documents_per_s: Option<f64>,
    /// Documents that it scored for synchronous requests to the reporting node.
    #[serde(default)]
    pub scanned: u64,
    /// Largest number of log entries that one of its replicas is behind its leader.
    #[serde(default)]
    pub lag: Option<u64>,
    /// Milliseconds since the reporting node got a message from it.
    #[serde(default)]
    pub heard_ms: Option<u64>,
    /// Milliseconds by which its clock is ahead of that of the reporting node.
    #[serde(default)]
    pub clock_ahead_ms: Option<i64>,
    #[serde(default)]
    pub certificate_expires_at: Option<String>,
    #[serde(default)]
    pub certificate_term_s: Option<u64>,
    /// Age in seconds of a checkpoint that is long overdue.
    #[serde(default)]
    pub checkpoint_overdue_s: Option<u64>,
    /// Damaged logs and checkpoints that it found since it started.
    #[serde(default)]
    pub damaged: Option<u64>,
    #[serde(default)]
    pub shards_led: Option<u64>,
    #[serde(default)]
    pub replicas: Option<u64>,
    #[serde(default)]
    pub labels: std::collections::BTreeMap<String, String>,
    #[serde(default)]
    pub weight: Option<u64>,
}

/// A replica that is being added or removed.
#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct MoveView {
    #[serde(deserialize_with = "text")]
    pub shard: String,
    pub node: String,
    /// `joining` or `leaving`.
    pub direction: String,
    /// Current step, as text for people.
    #[serde(default)]
    pub stage: String,
    /// Log entries that the replica is behind the leader.
    #[serde(default)]
    pub lag: Option<u64>,
}

/// A leadership transfer of a shard.
#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct Transfer {
    #[serde(deserialize_with = "text")]
    pub shard: String,
    pub to: String,
}

/// Changes that placement would make, in order.
#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct Plan {
    pub changes: Vec<PlannedChange>,
}

/// One change that placement would make.
#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct PlannedChange {
    #[serde(default, deserialize_with = "optional_text")]
    pub shard: Option<String>,
    /// `add_replica`, `remove_replica`, `lead` or `remove_node`.
    pub change: String,
    pub node: String,
}

/// One Raft group; shard 0 is the meta group.
#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct ShardView {
    #[serde(deserialize_with = "text")]
    pub id: String,
    #[serde(default, deserialize_with = "optional_text")]
    pub leader: Option<String>,
    #[serde(default)]
    pub preferred: String,
    #[serde(default)]
    pub replicas: Vec<ReplicaView>,
    /// Number of voters that the group should have.
    #[serde(default)]
    pub voters_wanted: usize,
    #[serde(default)]
    pub epoch: Value,
    #[serde(default)]
    pub applied: Option<u64>,
}

impl ShardView {
    /// Number of voters.
    pub fn voters(&self) -> usize {
        self.replicas.iter().filter(|replica| replica.role == "voter").count()
    }
}

/// One replica of a group.
#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct ReplicaView {
    #[serde(deserialize_with = "text")]
    pub node: String,
    #[serde(default)]
    pub replica_id: Value,
    /// `voter` or `learner`.
    pub role: String,
    /// Log entries that the replica is behind the leader.
    #[serde(default)]
    pub lag: Option<u64>,
    #[serde(default)]
    pub applied: Option<u64>,
}

/// A join token, which one node can use.
#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct JoinToken {
    pub token: String,
    #[serde(default)]
    pub expires_at: String,
    #[serde(default)]
    pub join: Value,
}

/// A digest marker in a shard's log.
#[derive(Debug, Clone, Deserialize)]
pub struct DigestMarker {
    #[serde(deserialize_with = "text")]
    pub shard: String,
    pub applied: u64,
}

/// The digest of one replica's state.
#[derive(Debug, Clone, Deserialize)]
pub struct Digest {
    #[serde(deserialize_with = "text")]
    pub shard: String,
    pub applied: u64,
    pub sha256: String,
}

/// Response of `POST /admin/v1/init`: the first operator key.
#[derive(Deserialize)]
struct AdminKey {
    api_key: String,
}

impl Client {
    /// Creates the first operator key. Works once, and only from the machine of the node.
    pub async fn init(&self) -> Result<Answer<String>, ClientError> {
        let answer: Answer<AdminKey> = self.json(Call::post("/admin/v1/init")).await?;
        Ok(answer.map(|admin| admin.api_key))
    }

    pub async fn cluster(&self) -> Result<Answer<ClusterView>, ClientError> {
        self.json(Call::get("/admin/v1/cluster")).await
    }

    /// Creates a join token for one node, valid for `ttl_s` seconds.
    pub async fn create_join_token(&self, ttl_s: u32) -> Result<Answer<JoinToken>, ClientError> {
        // If the request is applied twice, the other token expires unused.
        let call =
            Call::post("/admin/v1/join-tokens").json(&serde_json::json!({"ttl_s": ttl_s}))?;
        self.json(call.idempotent()).await
    }

    /// Drains a node: leadership and new work go to other nodes. Its state is `drained` when this is done.
    pub async fn drain_node(&self, node: &str) -> Result<Answer<NodeChange>, ClientError> {
        self.json(node_call(node, "drain").idempotent()).await
    }

    /// Ends the drain of a node.
    pub async fn undrain_node(&self, node: &str) -> Result<Answer<NodeChange>, ClientError> {
        self.json(node_call(node, "undrain").idempotent()).await
    }

    /// Removes a node from the cluster. It is removed when lists no longer contain it.
    pub async fn remove_node(&self, node: &str) -> Result<Answer<NodeChange>, ClientError> {
        self.json(node_call(node, "remove").idempotent()).await
    }

    /// Restarts a node. The request must be sent to this node.
    pub async fn restart_node(&self, node: &str) -> Result<Answer<Restart>, ClientError> {
        self.json(node_call(node, "restart").idempotency_key(crate::new_idempotency_key())).await
    }

    /// Transfers the leadership of a shard to a node.
    pub async fn transfer_shard(
        &self,
        shard: &str,
        to: &str,
    ) -> Result<Answer<Transfer>, ClientError> {
        let call = Call::post("/admin/v1/shards").segment(shard).segment("transfer");
        self.json(call.json(&serde_json::json!({"to": to}))?.idempotent()).await
    }

    /// The changes that [`Self::rebalance`] would make.
    pub async fn plan_of_placement(&self) -> Result<Answer<Plan>, ClientError> {
        self.json(Call::get("/admin/v1/plan")).await
    }

    /// Balances leaders and replicas over the nodes, and drops the leaders that operators chose.
    pub async fn rebalance(&self) -> Result<Answer<Plan>, ClientError> {
        self.json(Call::post("/admin/v1/rebalance").idempotent()).await
    }

    /// Commits a marker at which every replica of `shard` computes its digest.
    pub async fn mark_digest(&self, shard: &str) -> Result<Answer<DigestMarker>, ClientError> {
        self.json(digest_call(Call::post("/admin/v1/shards"), shard).idempotent()).await
    }

    /// The digest of the replica on the node that gets the request: at a marker, or now.
    pub async fn digest(
        &self,
        shard: &str,
        at: Option<u64>,
    ) -> Result<Answer<Digest>, ClientError> {
        self.json(digest_call(Call::get("/admin/v1/shards"), shard).query("at", at)).await
    }
}

fn digest_call(call: Call, shard: &str) -> Call {
    call.segment(shard).segment("digest")
}

fn node_call(node: &str, verb: &'static str) -> Call {
    Call::post("/admin/v1/nodes").segment(node).segment(verb)
}
