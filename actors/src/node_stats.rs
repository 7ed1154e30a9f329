//! Statistics that each node sends every few seconds, so that any node can show operators the whole cluster. No decision
//! depends on them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use protocol::{GroupId, NodeId, ReplicaId, Time, codec};
use raft::{Group, NodeHost};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use tracing::debug;

use crate::derived_backlog::DerivedBacklog;
use crate::idle;
use crate::remote::{Envelope, PeerTransport};

/// Envelope kind: [`NodeStats`], which get no answer.
pub(crate) const KIND_NODE_STATS: u16 = 6;
/// Interval between two reports in a small cluster.
const INTERVAL: Duration = Duration::from_secs(1);
/// A checkpoint that lacks entries is overdue after this many checkpoint intervals.
const OVERDUE: u64 = 3;
/// Time by which the next report may be late before the last one expires.
const LATE_MAX: Duration = Duration::from_secs(4);

/// Statistics of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStats {
    /// End of the certificate that the node shows its peers, by its wall clock.
    pub certificate_ends: Time,
    /// Total validity of this certificate.
    pub certificate_term_s: u64,
    /// Interval between two checkpoints, if anything changed.
    pub checkpoint_every_s: u64,
    /// Documents without a result, in the shards that the node owns.
    pub backlog: u64,
    /// Damaged logs and states that were found since the process started.
    pub damaged: u64,
    pub replicas: BTreeMap<GroupId, ReplicaStats>,
}

/// Statistics of a replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaStats {
    pub replica: ReplicaId,
    pub applied: u64,
    /// Owner epoch in force.
    pub epoch: u64,
    /// Last entry in the newest checkpoint, and the seconds since that checkpoint was known to be complete; `None`
    /// from a node of an earlier release.
    pub checkpoint: Option<(u64, u64)>,
    /// Entries that each replica lacks, if this one is the owner; `None` if unknown.
    pub lags: BTreeMap<ReplicaId, Option<u64>>,
}

impl NodeStats {
    fn of(host: &NodeHost) -> Self {
        let (groups, trust) = (host.groups(), host.peers().trust());
        let owned = groups.iter().filter(|group| group.is_owner());
        Self {
            certificate_ends: trust.expires_at(),
            certificate_term_s: trust.term().as_secs(),
            checkpoint_every_s: host.checkpoint_every().as_secs(),
            backlog: owned.map(|group| group.view().jobs.documents_waiting()).sum(),
            damaged: host.damage().len() as u64,
            replicas: groups.iter().map(|group| (group.id(), ReplicaStats::of(group))).collect(),
        }
    }

    /// Age in seconds of the oldest checkpoint, if it is overdue.
    #[must_use]
    pub fn overdue_s(&self) -> Option<u64> {
        let unsaved = self.replicas.values().filter_map(ReplicaStats::unsaved_s).max();
        unsaved.filter(|&age_s| age_s > OVERDUE * self.checkpoint_every_s)
    }
}

impl ReplicaStats {
    fn of(group: &Group) -> Self {
        let written = group.checkpoint();
        let members = if group.is_owner() { group.members() } else { Vec::new() };
        Self {
            replica: group.replica(),
            applied: group.applied(),
            epoch: group.view().epoch().0,
            checkpoint: Some((written.index, written.at.elapsed().as_secs())),
            lags: members.iter().map(|member| (member.replica, member.lag)).collect(),
        }
    }

    /// Seconds for which the newest applied entries are in no checkpoint, only in the log.
    #[must_use]
    pub fn unsaved_s(&self) -> Option<u64> {
        self.checkpoint.filter(|(index, _)| self.applied > *index).map(|(_, age_s)| age_s)
    }
}

/// The latest statistics of all nodes. Clones share the same data.
#[derive(Clone)]
pub struct ClusterStats {
    pub derived: DerivedBacklog,
    host: Arc<NodeHost>,
    peers: Arc<Mutex<BTreeMap<NodeId, (NodeStats, Instant)>>>,
}

impl std::fmt::Debug for ClusterStats {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "node stats of {}", self.host.node())
    }
}

impl ClusterStats {
    pub(crate) fn new(host: &Arc<NodeHost>) -> Self {
        Self { derived: DerivedBacklog::default(), host: Arc::clone(host), peers: Arc::default() }
    }

    /// Statistics of this node now, and of the others as they last reported them.
    #[must_use]
    pub fn all(&self) -> BTreeMap<NodeId, NodeStats> {
        let mut heard = self.peers.lock().unwrap_or_else(|_| std::process::abort());
        heard.retain(|_, (_, at)| at.elapsed() < idle::stretched(INTERVAL) + LATE_MAX);
        let mut all: BTreeMap<_, _> =
            heard.iter().map(|(&node, (node_stats, _))| (node, node_stats.clone())).collect();
        drop(heard);
        all.insert(self.host.node(), NodeStats::of(&self.host));
        all
    }

    pub(crate) fn record(&self, node: NodeId, node_stats: NodeStats) {
        let mut heard = self.peers.lock().unwrap_or_else(|_| std::process::abort());
        heard.insert(node, (node_stats, Instant::now()));
    }

    /// Sends the statistics of this node to every peer, for as long as the process runs.
    pub(crate) async fn broadcast(self, transport: Arc<dyn PeerTransport>) {
        let mut ticks = raft::ticks::ticks(INTERVAL);
        for round in 0_u64.. {
            ticks.tick().await;
            if !round.is_multiple_of(idle::factor().into()) {
                continue;
            }
            let node_stats = match codec::encode(&NodeStats::of(&self.host)) {
                Ok(node_stats) => Bytes::from(node_stats),
                Err(error) => {
                    debug!(%error, "node stats not encoded");
                    continue;
                }
            };
            let envelope = Envelope::new(KIND_NODE_STATS, self.host.node().0, node_stats);
            for envelope in std::iter::once(envelope).chain(self.derived.report()) {
                for peer in transport.peers_up() {
                    if let Err(error) = transport.send_unacked(peer, envelope.clone()) {
                        // The next report replaces this one.
                        debug!(peer, %error, "node stats not sent to peer");
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_was_applied_since_the_checkpoint_is_unsaved() {
        let replica = |applied, checkpoint| ReplicaStats {
            replica: ReplicaId(1),
            applied,
            epoch: 1,
            checkpoint,
            lags: BTreeMap::new(),
        };
        assert_eq!(replica(9, None).unsaved_s(), None);
        assert_eq!(replica(9, Some((9, 500))).unsaved_s(), None);
        assert_eq!(replica(9, Some((8, 500))).unsaved_s(), Some(500));
    }
}
