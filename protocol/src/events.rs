//! Cluster events: what happened to nodes, shards and replicas. The meta group stores the newest ones.

use serde::{Deserialize, Serialize};

use crate::nodes::State;
use crate::owner::Epoch;
use crate::{GroupId, NodeId, Time};

/// Events that the meta group stores; each further one replaces the oldest.
pub const EVENTS_MAX: usize = 10_000;
/// Most events that a node reports at a time.
pub const REPORT_MAX: usize = 256;

/// The kinds of events, as [`Change::kind`] names them.
pub const KINDS: [&str; 8] = [
    "node_joined",
    "node_up",
    "node_down",
    "node_state",
    "shard_opened",
    "replica_moved",
    "protocol_raised",
    "copy_promoted",
];

/// An event in the life of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// When it happened, on the clock of the node that noticed it.
    pub at: Time,
    pub change: Change,
}

/// What happened. A released variant is never reordered, renamed or removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    NodeJoined {
        node: NodeId,
    },
    /// The leader of the meta group is connected to an incarnation of the node.
    NodeUp {
        node: NodeId,
        incarnation: u64,
    },
    /// The leader of the meta group has lost contact to the node.
    NodeDown {
        node: NodeId,
        /// The incarnation that was up.
        incarnation: u64,
    },
    NodeState {
        node: NodeId,
        state: NodeState,
    },
    /// A node became the owner of a group.
    ShardOpened {
        group: GroupId,
        node: NodeId,
        epoch: Epoch,
        /// Time from the last contact of the node's voters with the former leader until the epoch was committed;
        /// `None` if the node is the only voter.
        gap_ms: Option<u64>,
    },
    /// A replica began to vote, or votes no more.
    ReplicaMoved {
        group: GroupId,
        node: NodeId,
        direction: Direction,
    },
    ProtocolRaised {
        version: u16,
    },
    /// A promotion has replaced all voters of a shard by the replica on this node.
    CopyPromoted {
        group: GroupId,
        node: NodeId,
    },
}

impl Change {
    /// The name of its kind in the API.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::NodeJoined { .. } => "node_joined",
            Self::NodeUp { .. } => "node_up",
            Self::NodeDown { .. } => "node_down",
            Self::NodeState { .. } => "node_state",
            Self::ShardOpened { .. } => "shard_opened",
            Self::ReplicaMoved { .. } => "replica_moved",
            Self::ProtocolRaised { .. } => "protocol_raised",
            Self::CopyPromoted { .. } => "copy_promoted",
        }
    }
}

/// The new state of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeState {
    /// Its administrative state changed, or it is not lost any more.
    Is(State),
    /// The node was down for so long that its replicas are being rebuilt on other nodes.
    Lost,
    Removed,
}

impl NodeState {
    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Is(state) => state.name(),
            Self::Lost => "lost",
            Self::Removed => "removed",
        }
    }
}

/// Whether a node got a replica or gave one away.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Direction {
    Joined,
    Left,
}

impl Direction {
    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Joined => "joined",
            Self::Left => "left",
        }
    }
}
