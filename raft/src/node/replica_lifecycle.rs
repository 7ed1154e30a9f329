//! Hosts and retires replicas as the cluster map demands, and handles the shutdown and the removal of this
//! node.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use protocol::nodes::ClusterMap;
use protocol::{GroupId, NodeId, ReplicaId};
use tokio::time::Instant;
use tracing::{error, info};

use super::{HostError, NodeHost};
use crate::boxed;
use crate::checkpoint::Checkpoint;
use crate::group::{Group, MemberView};
use crate::health::Health;

/// Leadership transfers that run at the same time. A group accepts no proposals during its transfer, and each
/// transfer takes longer when more run at once.
pub(crate) const HANDOVERS_MAX: usize = 3;
/// Interval at which a stopping node checks which groups it still leads.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

impl NodeHost {
    /// Hosts or retires the local replica of one group, as the map demands.
    pub(super) async fn follow_group(self: &Arc<Self>, map: &ClusterMap, group: GroupId) {
        let wanted = map.replica_on(group, self.node());
        let here = self.group(group).map(|group| group.replica());
        let given = |replica: ReplicaId| replica.0 < map.next_replica;
        let gone = |old: ReplicaId| wanted.is_none_or(|wanted| old < wanted) && given(old);
        if let Some(old) = here.filter(|&old| gone(old)) {
            info!(%group, replica = %old, "retiring a replica");
            if let Err(failure) = self.retire(group).await {
                error!(%group, %failure, "replica not retired");
                return;
            }
        }
        let Some(replica) = wanted else { return };
        let retired = self.wal.group(group.0).retired();
        // After a start this node reads old versions of the map again, so the replica may be retired already.
        let was = retired.is_some_and(|retired| retired >= replica.0);
        if was || self.group(group).is_some() {
            return;
        }
        info!(%group, %replica, "hosting a new replica");
        if let Err(failure) = self.host_boxed(group, replica).await {
            error!(%group, %failure, "replica not hosted");
        }
        crate::failpoint::hit("host-running");
    }

    /// Retires a replica permanently: its id may never vote again. After a crash in between, this is repeated.
    async fn retire(&self, group: GroupId) -> Result<(), HostError> {
        let _one_at_a_time = self.hosting.lock().await;
        let found = {
            let mut groups = self.groups.write().unwrap_or_else(|_| std::process::abort());
            groups.remove(&group)
        };
        let Some(found) = found else { return Ok(()) };
        found.stop().await;
        found.file().retire();
        crate::failpoint::hit("retire-stopped");
        self.wal.group(group.0).retire(found.replica().0).await?;
        self.discard_state(group).await?;
        info!(%group, replica = %found.replica(), "replica retired");
        Ok(())
    }

    /// Deletes the checkpoints of retired replicas of a group. If a crash prevents it, this is done before the next
    /// replica of the group starts on this node.
    pub(super) async fn discard_state(&self, group: GroupId) -> Result<(), HostError> {
        let dir = self.storage.checkpoints();
        let removed = tokio::task::spawn_blocking(move || Checkpoint::discard(&dir, group));
        removed.await.map_err(|error| HostError::Start { group, why: error.to_string() })??;
        Ok(())
    }

    /// Returns when this node is no longer a member of the cluster.
    #[boxed]
    pub async fn removed(&self) {
        let mut removed = self.removed.subscribe();
        // An error means that the host itself was dropped.
        let _ = removed.wait_for(|removed| *removed).await;
    }

    /// Whether [`Self::removed`] would return at once.
    #[must_use]
    pub fn is_removed(&self) -> bool {
        *self.removed.borrow()
    }

    /// Records that the cluster does not know this node any more.
    pub fn mark_removed(&self) {
        self.removed.send_replace(true);
    }

    /// From now on this node accepts no leadership and changes no membership.
    pub fn begin_shutdown(&self) {
        self.is_shutting_down.store(true, Ordering::Release);
    }

    /// Whether this node is about to stop.
    #[must_use]
    pub fn is_shutting_down(&self) -> bool {
        self.is_shutting_down.load(Ordering::Acquire)
    }

    /// Transfers all leaderships of this node to replicas that have caught up on reachable nodes. Returns the
    /// groups that it still leads after `timeout`, or when no replica can take them.
    pub async fn transfer_all_leaderships(
        &self,
        is_up: impl Fn(NodeId) -> bool,
        timeout: Duration,
    ) -> Vec<GroupId> {
        let deadline = Instant::now() + timeout;
        loop {
            let led: Vec<Group> = self.groups().into_iter().filter(Group::is_owner).collect();
            let able: Vec<(Group, MemberView)> = led
                .iter()
                .filter_map(|group| Some((group.clone(), self.transfer_target(group, &is_up)?)))
                .collect();
            if able.is_empty() || Instant::now() >= deadline {
                return led.iter().map(Group::id).collect();
            }
            let handed = able.iter().map(|(group, to)| group.transfer_leadership(to.replica));
            stream::iter(handed).buffer_unordered(HANDOVERS_MAX).collect::<Vec<bool>>().await;
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    /// The health of this node and of its peers.
    #[must_use]
    pub fn health(&self) -> &Health {
        &self.health
    }

    /// The best replica to take over leadership of a group now: the healthiest node, then one that is not drained, then
    /// the preferred node, then the smallest lag.
    pub(crate) fn transfer_target(
        &self,
        group: &Group,
        is_up: impl Fn(NodeId) -> bool,
    ) -> Option<MemberView> {
        let map = self.map().borrow().clone()?;
        let placement = map.groups.get(&group.id())?;
        let stays: BTreeSet<ReplicaId> = placement.replicas.keys().copied().collect();
        let is_drained = |node: &NodeId| !map.nodes.get(node).is_some_and(|node| node.takes_more());
        let members = group.members();
        let candidates = members.into_iter().filter(|member| {
            member.node != self.node()
                && member.voter
                && stays.contains(&member.replica)
                && !placement.leaving.contains(&member.replica)
                && member.is_answering
                && member.lag.is_some_and(|lag| lag <= crate::members::TRANSFER_LAG)
                && is_up(member.node)
        });
        candidates.min_by_key(|member| {
            (
                self.health.rank(member.node),
                is_drained(&member.node),
                member.node != placement.preferred,
                member.lag,
                member.replica,
            )
        })
    }
}
