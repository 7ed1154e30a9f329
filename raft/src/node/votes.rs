//! Tells after a start whether the replicas of this node vote again. A rolling restart continues with the next
//! node when this one is ready, and a shard that still lacks a voter would then lose its majority.

use std::sync::Arc;
use std::time::Duration;

use protocol::nodes::{ClusterMap, REPLICAS};
use protocol::{GroupId, NodeId, ReplicaId};

use super::NodeHost;
use crate::placement::voters_wanted;
use crate::ticks::ticks;

/// Interval between two reads of the cluster map while votes are missing.
const LOOK: Duration = Duration::from_millis(100);

/// Whether any group still lacks a vote of this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Votes {
    /// The cluster map has not been read from its leader since the start.
    Unknown,
    /// These groups have too few voters, and none on this node.
    Missing(Vec<GroupId>),
    /// No group lacked a vote of this node. This is final: later moves of replicas do not make a node unready.
    Counted,
}

impl NodeHost {
    /// Whether the cluster can count on the replicas of this node.
    #[must_use]
    pub fn votes(&self) -> Votes {
        self.votes.lock().unwrap_or_else(|_| std::process::abort()).clone()
    }

    /// Reads the cluster map until no group lacks a vote of this node.
    pub(super) async fn follow_votes(self: Arc<Self>) {
        let mut ticks = ticks(LOOK);
        while self.votes() != Votes::Counted {
            ticks.tick().await;
            // An outdated map may still count a lost voter.
            if self.sync_map().await.is_err() {
                continue;
            }
            let Some(map) = self.map().borrow().clone() else { continue };
            let missing = self.missing_votes(&map);
            let votes = if missing.is_empty() { Votes::Counted } else { Votes::Missing(missing) };
            *self.votes.lock().unwrap_or_else(|_| std::process::abort()) = votes;
        }
    }

    fn missing_votes(&self, map: &ClusterMap) -> Vec<GroupId> {
        let waits = |group: &GroupId| {
            // The map may still contain a replica of this node that was lost.
            let here = self.group(*group).map(|group| group.replica());
            let votes = |(replica, node): &(ReplicaId, NodeId)| {
                let lives = map.nodes.get(node).is_some_and(|node| !node.lost);
                if *node == self.node() { here == Some(*replica) } else { lives }
            };
            let voters: Vec<_> = map.groups[group].stable_replicas().filter(votes).collect();
            let votes_here = voters.iter().any(|(_, node)| *node == self.node());
            let could_vote = map.may_vote(*group, self.node());
            could_vote && !votes_here && voters.len() < voters_wanted(map, *group).min(REPLICAS)
        };
        map.groups.keys().copied().filter(waits).collect()
    }
}
