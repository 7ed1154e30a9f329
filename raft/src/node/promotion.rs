//! The part of a node in a promotion: it keeps the lease of its shards with a standby, and takes over those whose
//! successor it has.
//!
//! Invariant: a lease counts from before a linearizable read of a map that still has the replica, and a successor waits
//! for longer than a lease after it has seen the map without it. So the two never serve at the same time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use protocol::GroupId;
use protocol::nodes::{ClusterMap, Node};
use tokio::time::{Instant, timeout};
use tracing::{error, warn};

use super::{HEARTBEAT, NodeHost};
use crate::group::Group;
use crate::group::fence::{NEVER, boot_ms};
use crate::ticks::ticks;

/// Time for which a shard with a standby serves without contact to the meta group. It outlasts several elections.
const LEASE: Duration = Duration::from_secs(10);
/// The wait of a successor. It adds the leases of key caches, and a margin for the rates of clocks.
const SUCCESSOR_WAIT: Duration = LEASE.saturating_add(Duration::from_secs(3));
const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);

impl NodeHost {
    /// Renews the lease for as long as the process runs, if this node is in a region.
    pub(super) async fn renew_lease(self: Arc<Self>) {
        let mut ticks = ticks(RENEWAL_INTERVAL);
        let mut map = self.map();
        loop {
            let is_in_region = |map: &Option<Arc<ClusterMap>>| {
                let is_needed =
                    |map: &ClusterMap| map.has_regions() || map.region_of(self.node()).is_some();
                map.as_deref().is_some_and(is_needed)
            };
            if map.wait_for(is_in_region).await.is_err() {
                return;
            }
            let asked_ms = boot_ms();
            // A leader that does not answer must not use up the lease.
            if let Ok(Ok(())) = timeout(RENEWAL_INTERVAL, self.sync_map()).await {
                self.lease_ends_ms.store(asked_ms + LEASE.as_millis() as u64, Ordering::Release);
                ticks.tick().await;
            } else {
                tokio::time::sleep(HEARTBEAT).await;
            }
        }
    }

    /// Sets the fence of a replica. The membership counts as well as the map, which may be old after a start.
    pub(super) fn set_fence(&self, group: &Group) {
        if group.id().is_meta() {
            return;
        }
        // Read before the map, which is then at least as new as the one that the lease is for.
        let lease_ends_ms = self.lease_ends_ms.load(Ordering::Acquire);
        let map = self.map.borrow().clone();
        let directory = self.peers.trust().directory();
        let region = |node| directory.nodes.get(&node).map(Node::region);
        let has_far_learner = || {
            group
                .members()
                .iter()
                .any(|member| !member.voter && region(member.node) != region(self.node()))
        };
        let has_standby =
            map.as_ref().and_then(|map| map.residence(group.id())?.standby.as_ref()).is_some();
        let is_fenced = has_standby || region(self.node()).flatten().is_some() && has_far_learner();
        let is_placed = || {
            map.is_some_and(|map| map.replica_on(group.id(), self.node()) == Some(group.replica()))
        };
        group.fence().set(match is_fenced {
            false => NEVER,
            true if is_placed() => lease_ends_ms,
            true => 0,
        });
    }

    /// Takes over the shards whose successor is on this node, for as long as the process runs.
    pub(super) async fn succeed(self: Arc<Self>) {
        let mut seen = BTreeMap::<GroupId, Instant>::new();
        let mut map = self.map();
        loop {
            let due = self.successors();
            seen.retain(|id, _| due.iter().any(|group| group.id() == *id));
            let is_named = |map: &Option<Arc<ClusterMap>>| {
                let mut successors =
                    map.iter().flat_map(|map| map.groups.values()).filter_map(|at| at.successor());
                successors.any(|(_, node)| node == self.node())
            };
            if map.wait_for(is_named).await.is_err() {
                return;
            }
            tokio::time::sleep(HEARTBEAT).await;
            // After a start this node reads old versions of the map again.
            if self.sync_map().await.is_err() {
                continue;
            }
            for group in self.successors() {
                if seen.entry(group.id()).or_insert_with(Instant::now).elapsed() < SUCCESSOR_WAIT {
                    continue;
                }
                warn!(group = %group.id(), applied = group.applied(), "standby copy takes over");
                if let Err(why) = group.take_over(self.node()).await {
                    error!(group = %group.id(), why, "standby copy has not taken over");
                    seen.remove(&group.id());
                }
            }
        }
    }

    fn successors(&self) -> Vec<Group> {
        let Some(map) = self.map.borrow().clone() else { return Vec::new() };
        let named = map.shards().filter_map(|(id, at)| Some((self.group(id)?, at.successor()?.0)));
        named
            .filter(|(group, id)| group.replica() == *id && !group.is_alone())
            .map(|(group, _)| group)
            .collect()
    }
}
