//! The cluster map: nodes, groups, replicas, plans, models and operator keys. The meta group stores it.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::audit::RequestInfo;
use crate::events::Event;
use crate::id::{self, BUCKETS, BadId};
use crate::idempotency::{Claim, IdempotencyRecord};
use crate::models::{self, Registry};
use crate::operators;
use crate::plans::Plan;
use crate::versions::ProtocolRange;
use crate::{ClusterId, Digest, GroupId, Name, NodeId, ReplicaId, TenantId, Time};

mod placement;
mod regions;

pub use placement::{Placement, Residence};
pub use regions::{REGION, RegionCommand};

/// Replicas of a shard, if there are enough nodes.
pub const REPLICAS: usize = 3;
/// The default and least number of shards of a cluster, and the largest.
pub const SHARDS: u32 = 16;
pub const SHARDS_MAX: u32 = 256;
/// Most join tokens that can be valid at a time.
pub const TOKENS_MAX: usize = 1_000;
/// Longest validity of a join token.
pub const TOKEN_TTL_MAX_S: u64 = 3_600;
/// Most nodes in a cluster.
pub const NODES_MAX: usize = 200;
/// Label that placement uses: the replicas of a group are spread over its values.
pub const ZONE: &str = "zone";
/// Most labels of a node.
pub const LABELS_MAX: usize = 16;
/// Characters in the value of a label.
pub const LABEL_CHARS_MAX: usize = 63;
/// The largest weight of a node.
pub const WEIGHT_MAX: u32 = 1_000;

/// Random id of one start of a node. Two processes on copies of one data directory have different ids.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartId(pub u128);

impl StartId {
    /// Reads 32 lower-case hex digits.
    pub fn parse(text: &str) -> Result<Self, BadId> {
        if text.len() != 32 || !text.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f')) {
            return Err(BadId);
        }
        u128::from_str_radix(text, 16).map(Self).map_err(|_| BadId)
    }
}

impl std::fmt::Display for StartId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// One start of a node, as the node reports it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStart {
    /// Number of starts of the data directory.
    pub incarnation: u64,
    pub start_id: StartId,
    /// Ids of earlier starts that the cluster map may still contain.
    pub before: Vec<StartId>,
}

/// How a start relates to the start that is registered in the cluster map.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartStatus {
    /// The registered start.
    Current,
    /// A restart of the registered start.
    Restart,
    /// A later start that is not known to follow the registered one: this copy of the map may be old.
    Unknown,
    /// An older start, or a process on a copy or an old state of the data directory.
    Superseded,
}

/// What a node reports about itself when it joins or restarts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registration {
    /// Number of starts of the node. A registration with a higher number replaces one with a lower number.
    pub incarnation: u64,
    /// Id of this start.
    pub start_id: StartId,
    /// SHA-256 of the public key (SPKI, DER) of the node's certificates. Only a rotation changes it.
    pub pin: Digest,
    /// `http://host:port`
    pub http: String,
    /// `host:port`
    pub peer: String,
    pub version: String,
    /// Protocol versions that its build supports.
    pub protocol: ProtocolRange,
    /// Labels set by operators. Placement uses [`ZONE`] and [`REGION`].
    pub labels: BTreeMap<Name, String>,
    /// Relative capacity: a node with twice the weight gets twice as much. At least 1.
    pub weight: u32,
    /// The node's public key for signatures (Ed25519).
    pub key: [u8; 32],
}

impl Registration {
    /// How a start of this node relates to this registration.
    #[must_use]
    pub fn start_status(&self, start: &NodeStart) -> StartStatus {
        match start.incarnation.cmp(&self.incarnation) {
            Ordering::Equal if start.start_id == self.start_id => StartStatus::Current,
            Ordering::Greater if start.before.contains(&self.start_id) => StartStatus::Restart,
            Ordering::Greater => StartStatus::Unknown,
            Ordering::Equal | Ordering::Less => StartStatus::Superseded,
        }
    }
}

/// Administrative state of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    #[default]
    Active,
    /// Leadership moves away and no new work arrives; replicas stay.
    Draining,
    /// The node has reported that it leads no group and runs no tasks.
    Drained,
    /// Its replicas move to other nodes; then it leaves the cluster map.
    Removing,
}

impl State {
    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Draining => "draining",
            Self::Drained => "drained",
            Self::Removing => "removing",
        }
    }
}

/// A node in the cluster map.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    pub id: NodeId,
    pub registration: Registration,
    pub joined_at: Time,
    pub state: State,
    /// The node was down for so long that its replicas are being rebuilt on other nodes.
    pub lost: bool,
}

impl Node {
    /// Whether the node may lead groups and get new replicas and tasks.
    #[must_use]
    pub fn takes_more(&self) -> bool {
        self.state == State::Active && !self.lost
    }

    /// Value of the label [`ZONE`], if there is one.
    #[must_use]
    pub fn zone(&self) -> Option<&str> {
        self.label(ZONE)
    }

    fn label(&self, label: &str) -> Option<&str> {
        let labels = &self.registration.labels;
        labels.iter().find(|(name, _)| name.as_str() == label).map(|(_, value)| value.as_str())
    }
}

/// Secrets that all nodes of a cluster share.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Secrets {
    /// Key for the digests of API keys, cursors and idempotency keys.
    pub pepper: [u8; 32],
    /// Password of the `ractor_cluster` sessions, in addition to the certificates of the connection.
    pub cookie: [u8; 32],
}

impl std::fmt::Debug for Secrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secrets(…)")
    }
}

/// A join token: a secret, and the hash of the cluster's certificate authority. With the hash, a joining node
/// authenticates the cluster before it sends the secret.
#[derive(Clone, PartialEq, Eq)]
pub struct JoinToken {
    /// 43 base62 digits; the cluster keeps their SHA-256.
    pub secret: String,
    /// SHA-256 of the authority's certificate.
    pub authority: Digest,
}

impl JoinToken {
    const PREFIX: &str = "skep_join_";
    /// 62^43 is the first power above 2^256.
    const DIGITS: usize = 43;

    /// A token with a secret of 32 random bytes.
    #[must_use]
    pub fn new(secret: &[u8; 32], authority: Digest) -> Self {
        Self { secret: id::base62_of_bytes(secret, Self::DIGITS), authority }
    }

    /// Reads the text form.
    pub fn parse(text: &str) -> Result<Self, BadId> {
        let (secret, authority) =
            text.strip_prefix(Self::PREFIX).and_then(|rest| rest.split_once('.')).ok_or(BadId)?;
        let whole = |part: &str| part.len() == Self::DIGITS;
        if !whole(secret) || !whole(authority) {
            return Err(BadId);
        }
        id::bytes_of_base62::<32>(secret)?;
        let authority = Digest(id::bytes_of_base62(authority)?);
        Ok(Self { secret: secret.to_owned(), authority })
    }
}

impl std::fmt::Display for JoinToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let authority = id::base62_of_bytes(&self.authority.0, Self::DIGITS);
        write!(f, "{}{}.{authority}", Self::PREFIX, self.secret)
    }
}

impl std::fmt::Debug for JoinToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("JoinToken(…)")
    }
}

/// An issued join token. It lets one node join; the map stores it under the digest of its secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    pub expires_at: Time,
    /// The node that joined with it. This node may repeat the request if it did not get the response.
    pub used_by: Option<NodeId>,
}

/// The nodes of a cluster at one revision of the map, as needed to authenticate a peer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Directory {
    /// Revision of the cluster map; 0 if none was received yet.
    pub revision: u64,
    /// Id of the next node. A node with a lower id that is missing here was removed.
    pub next_node: u64,
    /// As in [`ClusterMap`]; 0 if no map was received yet.
    pub protocol_version: u16,
    pub nodes: BTreeMap<NodeId, Node>,
}

/// The cluster map.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterMap {
    pub cluster: ClusterId,
    /// Number of changes of the map.
    pub revision: u64,
    pub secrets: Secrets,
    pub nodes: BTreeMap<NodeId, Node>,
    pub groups: BTreeMap<GroupId, Placement>,
    pub tokens: BTreeMap<Digest, Token>,
    pub operators: BTreeMap<Digest, Time>,
    pub next_node: u64,
    pub next_replica: u64,
    /// The plans, by name.
    pub plans: BTreeMap<Name, Plan>,
    /// Protocol version of the messages between nodes and of the log entries. Every node supports it, and it
    /// never decreases.
    pub protocol_version: u16,
    /// Models that operators uploaded.
    pub models: Registry,
}

impl ClusterMap {
    /// The shard that stores a tenant.
    #[must_use]
    pub fn shard_of(&self, tenant: TenantId) -> GroupId {
        let shards = (self.groups.len() as u32).saturating_sub(1).max(1);
        GroupId(1 + u32::from(tenant.bucket()) * shards / u32::from(BUCKETS))
    }

    /// The group whose state refers to the blobs of a tenant. Parts of models belong to the meta group.
    #[must_use]
    pub fn group_of_blobs(&self, tenant: TenantId) -> GroupId {
        if tenant == TenantId::CLUSTER { GroupId::META } else { self.shard_of(tenant) }
    }

    /// Every shard, without the meta group.
    pub fn shards(&self) -> impl Iterator<Item = (GroupId, &Placement)> {
        self.groups.iter().filter(|(group, _)| !group.is_meta()).map(|(&group, at)| (group, at))
    }

    /// The part of the map that is needed to authenticate peers.
    #[must_use]
    pub fn directory(&self) -> Directory {
        let Self { revision, next_node, protocol_version, .. } = *self;
        Directory { revision, next_node, protocol_version, nodes: self.nodes.clone() }
    }

    /// The newest protocol version that every node supports, if it is newer than the active one.
    #[must_use]
    pub fn newer_protocol(&self) -> Option<u16> {
        let common = ProtocolRange::newest_common(
            self.nodes.values().map(|node| node.registration.protocol),
        );
        common.filter(|&common| common > self.protocol_version)
    }

    /// The replica of a group on a node.
    #[must_use]
    pub fn replica_on(&self, group: GroupId, node: NodeId) -> Option<ReplicaId> {
        let placement = self.groups.get(&group)?;
        placement.replicas.iter().find(|(_, at)| **at == node).map(|(&replica, _)| replica)
    }
}

/// A restored cluster sends no messages and runs no schedules or watches until an operator resumes it: the old cluster
/// may still run, and a restore may be only a trial.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Hold {
    Since(Time),
    Ended(Time),
}

/// A proposal for the meta group, as any node sends it to the leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetaProposal {
    pub command: crate::Command,
    pub idempotency: Option<IdempotencyRecord>,
    /// The HTTP request, for the record that the same entry writes to the cluster's own audit chain.
    pub request_info: Option<Box<RequestInfo>>,
}

impl From<Command> for MetaProposal {
    /// A change that a node makes on its own, without an HTTP request.
    fn from(command: Command) -> Self {
        Self { command: crate::Command::Node(command), idempotency: None, request_info: None }
    }
}

/// A command that changes the cluster map.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// The first entry of a cluster: its first node holds one replica of every group, replica
    /// `g + 1` of group `g`.
    Bootstrap {
        cluster: ClusterId,
        secrets: Secrets,
        registration: Registration,
    },
    /// Stores the first operator key. Rejected if there is one already.
    Init {
        key: Digest,
    },
    IssueToken {
        token: Digest,
        expires_at: Time,
    },
    /// Adds a new node that has an unused join token.
    Join {
        token: Digest,
        registration: Registration,
    },
    /// Updates a known node after a restart or a change of its addresses.
    Register {
        node: NodeId,
        registration: Registration,
        /// As in [`NodeStart`].
        before: Vec<StartId>,
    },
    /// Adds a replica of a group to a node that has none.
    AddReplica {
        group: GroupId,
        node: NodeId,
    },
    /// Marks a replica for removal. Rejected if too few other voters would be left.
    RemoveReplica {
        group: GroupId,
        replica: ReplicaId,
    },
    /// Removes a replica whose data is damaged, even if fewer voters than usual are left.
    DropDamagedReplica {
        group: GroupId,
        replica: ReplicaId,
    },
    /// The leader of a group reports its committed membership.
    ReportMembership {
        group: GroupId,
        /// Log index of the membership. A report with a lower index than the last is rejected.
        index: u64,
        voting: BTreeSet<ReplicaId>,
        members: BTreeSet<ReplicaId>,
    },
    SetPreferredLeader {
        group: GroupId,
        node: NodeId,
    },
    /// An operator chooses the preferred leader. Balancing does not change it.
    PinLeader {
        group: GroupId,
        node: NodeId,
    },
    /// Drops all preferred leaders that operators chose.
    UnpinLeaders,
    /// Sets the administrative state of a node.
    SetState {
        node: NodeId,
        state: State,
    },
    /// Marks a node as lost, or as back.
    SetLost {
        node: NodeId,
        lost: bool,
    },
    /// Deletes a node from the map. It must be in removal and have no replicas left.
    RemoveNode {
        node: NodeId,
    },
    /// A marker: changes nothing. Each replica computes the digest of the map here.
    DigestMarker,
    /// Creates or replaces a plan. The new version is the last one plus 1.
    SetPlan {
        plan: Box<Plan>,
        /// Expected current version.
        if_version: Option<u64>,
    },
    /// Raises the active protocol version. Rejected unless every node supports it.
    RaiseProtocol {
        to: u16,
    },
    Model(models::Command),
    /// Binds an operator's idempotency key to a request before a shard gets the request. Rejected if the key
    /// is bound to another one.
    Claim(Claim),
    /// Ends the claim of a call whose outcome the shard did not store under the key.
    Release(Claim),
    /// Stores events that a node has noticed. Those that are stored already are ignored.
    ReportEvents(Vec<Event>),
    Operator(operators::Command),
    /// Ends the [`Hold`] of a restored cluster, if it has one, and deletes the recorded time. That confirms a jump of
    /// the clocks.
    Resume,
    Trust(crate::trust::Command),
    /// Like [`Self::Bootstrap`], with more than [`SHARDS`] shards.
    BootstrapWithShards {
        cluster: ClusterId,
        secrets: Secrets,
        registration: Registration,
        shards: u32,
    },
    Region(RegionCommand),
    /// Records the cluster's time. Rejected unless the last record is `previous`, so that it cannot undo a `Resume`.
    RecordTime {
        previous: Option<Time>,
        now: Time,
        /// Set while a jump of the clocks waits for its confirmation.
        held_since: Option<Time>,
    },
    /// Rejected unless their version is higher.
    SetTerms(Box<crate::billing::terms::Terms>),
}

#[cfg(test)]
mod tests;
