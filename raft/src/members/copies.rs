//! Checks which nodes have all blobs of a group. The leader checks this before a new replica becomes a voter
//! and before a replica is removed, because that one may have the last copy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use protocol::nodes::{ClusterMap, State};
use protocol::{GroupId, NodeId, ReplicaId};

use super::PeerHealth;
use crate::group::Group;
use crate::placement;

/// Whether the members of a group are about to change. Until they have, the leader waits for nodes that still
/// fetch missing blobs.
#[must_use]
pub fn is_changing(map: &ClusterMap, group: GroupId) -> bool {
    let Some(placement) = map.groups.get(&group) else { return false };
    // Every node has a replica of the meta group, but only a few vote.
    let goes = || map.nodes.values().any(|node| node.state == State::Removing);
    let wanted: BTreeSet<ReplicaId> =
        placement::voters(map, group).into_iter().map(|(id, _)| id).collect();
    placement.voting != wanted || !placement.leaving.is_empty() || group.is_meta() && goes()
}

/// Committed log index of each group when its members began to change. Any node may have missed blobs of
/// earlier entries, even an old member. Clones share the same data.
#[derive(Clone, Default)]
pub(super) struct Copies {
    started: Arc<Mutex<BTreeMap<GroupId, u64>>>,
}

impl Copies {
    /// Whether a node has all blobs that the group referred to when the change began or when the membership last
    /// changed.
    pub(super) fn are_on(&self, health: &dyn PeerHealth, group: &Group, node: NodeId) -> bool {
        let Some(committed) = group.committed_membership() else { return false };
        let begun = *self.started().entry(group.id()).or_insert_with(|| group.committed());
        health.has_blobs_up_to(node, group.id(), begun.max(committed.index))
    }

    /// Removes groups whose change is complete.
    pub(super) fn retain(&self, changes: impl Fn(GroupId) -> bool) {
        self.started().retain(|group, _| changes(*group));
    }

    fn started(&self) -> MutexGuard<'_, BTreeMap<GroupId, u64>> {
        self.started.lock().unwrap_or_else(|_| std::process::abort())
    }
}
