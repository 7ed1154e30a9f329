//! The health of the nodes, as this node knows it from their reports. An owner gives way to a healthier replica, and
//! gives no shard to one that is less healthy.
//!
//! Reports travel on Raft's connections, in a request and in its answer. So they cross a link that works in one
//! direction, and they need no leader: the leader of the meta group may be the node that is ill.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use protocol::{GroupId, NodeId};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::faults::Faults;

pub(crate) mod troubles;

use troubles::{Rank, Troubles};

/// The report of a node on its own health.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Report {
    /// The peers that answer it on Raft's connection and in the session of the actors, and the others.
    pub(crate) reached: BTreeSet<NodeId>,
    pub(crate) unreached: BTreeSet<NodeId>,
    pub(crate) is_stalled: bool,
    pub(crate) sync_ms: Option<u64>,
    pub(crate) has_wrong_clock: bool,
    pub(crate) leads: Vec<GroupId>,
    pub(crate) faults: Faults,
}

/// The reports of all nodes, and what follows from them.
#[derive(Debug, Default)]
pub struct Health {
    state: Mutex<State>,
    /// Read for every request to an owner.
    pub(crate) is_stalled_alone: AtomicBool,
}

#[derive(Debug, Default)]
pub(crate) struct State {
    /// `None` while this node starts.
    pub(crate) own: Option<Report>,
    /// The recent reports of the other nodes, and when they came.
    pub(crate) peers: BTreeMap<NodeId, (Report, Instant)>,
    pub(crate) troubles: Troubles,
    pub(crate) ailment: Option<&'static str>,
}

impl Health {
    /// Why requests and tasks should go to other nodes, if they should.
    #[must_use]
    pub fn ailment(&self) -> Option<&'static str> {
        self.state().ailment
    }

    /// Whether the disk of this node does not answer, and that of another node does.
    #[must_use]
    pub fn is_stalled_alone(&self) -> bool {
        self.is_stalled_alone.load(Ordering::Relaxed)
    }

    /// Whether this node has failed to reach a peer in its last round.
    #[must_use]
    pub fn is_unreached(&self, node: NodeId) -> bool {
        self.state().own.as_ref().is_some_and(|own| own.unreached.contains(&node))
    }

    /// The faults that the other nodes have reported.
    #[must_use]
    pub fn faults_of_peers(&self) -> BTreeMap<NodeId, Faults> {
        let state = self.state();
        state.peers.iter().map(|(&node, (report, _))| (node, report.faults.clone())).collect()
    }

    /// Whether a node has a confirmed trouble.
    pub(crate) fn is_troubled(&self, node: NodeId) -> bool {
        self.state().troubles.rank_at_best(node) != Rank::default()
    }

    /// Whether `me` should give way to a node.
    pub(crate) fn is_healthier(&self, node: NodeId, me: NodeId) -> bool {
        let State { peers, troubles, .. } = &*self.state();
        peers.contains_key(&node) && troubles.rank_at_worst(node) < troubles.rank_at_best(me)
    }

    /// Of two nodes, the one with the lower rank is the better owner.
    pub(crate) fn rank(&self, node: NodeId) -> Rank {
        self.state().troubles.rank_at_worst(node)
    }

    /// Takes the report of a peer, and returns that of this node.
    pub(crate) fn exchange(&self, from: NodeId, report: Option<Report>) -> Option<Report> {
        let mut state = self.state();
        match report {
            Some(report) => state.peers.insert(from, (report, Instant::now())),
            None => state.peers.remove(&from),
        };
        state.own.clone()
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
