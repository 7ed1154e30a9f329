//! The identity that a restore gives to a new cluster and its first node.

use std::collections::{BTreeMap, BTreeSet};

use protocol::nodes::{ClusterMap, Registration};
use protocol::{ClusterId, Digest, GroupId, NodeId, ReplicaId, Time};

/// Ids and secrets of a new cluster of one node that is created from a backup.
#[derive(Debug, Clone)]
pub struct RestorePlan {
    pub cluster: ClusterId,
    /// Second factor of the actors' sessions. The pepper is kept, because API keys could not be verified without
    /// it.
    pub cookie: [u8; 32],
    /// Preliminary registration of the node, until it has started.
    pub registration: Registration,
    pub at: Time,
    pub node: NodeId,
    /// Parts of models that the backup lacks. Their versions are removed: a node that cannot load an active version
    /// is never ready.
    pub missing_parts: BTreeSet<Digest>,
    pub(super) replicas: BTreeMap<GroupId, ReplicaId>,
}

impl RestorePlan {
    /// Continues the ids of the cluster with this map.
    #[must_use]
    pub fn from_map(
        map: &ClusterMap,
        cluster: ClusterId,
        cookie: [u8; 32],
        registration: Registration,
        at: Time,
    ) -> Self {
        let numbers = (map.next_replica..).map(ReplicaId);
        let replicas = map.groups.keys().copied().zip(numbers).collect();
        let node = NodeId(map.next_node);
        Self { cluster, cookie, registration, at, node, missing_parts: BTreeSet::new(), replicas }
    }

    /// The node's replica of a group, if the cluster map has the group.
    #[must_use]
    pub fn replica(&self, group: GroupId) -> Option<ReplicaId> {
        self.replicas.get(&group).copied()
    }
}
