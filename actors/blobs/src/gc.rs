//! Garbage collection: deletes blobs that nothing references, such as documents of refused submissions, results of
//! outdated attempts, and data of deleted tenants and of shards that moved to other nodes.
//!
//! In each round, this node marks all blobs that its states reference as used. An unmarked blob was stored in an
//! earlier round and is deleted, because its log entry would have arrived long ago. Invariant: if a state may lack
//! such an entry, all blobs of its group are kept. So are those of a shard that has left, until its replicas have them.

use std::collections::BTreeSet;
use std::time::Duration;

use protocol::TenantId;
use protocol::models::ARTEFACT_BYTES_MAX;
use raft::Group;
use raft::state_machine::BlobCursor;
use tokio::time::Instant;
use tracing::{info, warn};

use super::{BlobError, Blobs};

/// Younger parts of models may belong to an upload that is under way. The largest upload takes three days at 1 kB/s,
/// the slowest speed that is accepted; an hour is added for the rest.
pub const ORPHAN_AGE: Duration = Duration::from_secs(ARTEFACT_BYTES_MAX / 1_000 + 3_600);
/// No log entry for a blob comes later than this: the slowest request, a submission of files, reads them for ten
/// minutes. While the disk is low or a tenant has used its share of it, blobs are kept only for this long.
pub const OPERATION_MAX: Duration = Duration::from_secs(660);
/// Interval of the sweeps while the disk is low.
const ROUND_IF_LOW: Duration = Duration::from_secs(30);
/// Interval of the checks whether a sweep is due.
const INTERVAL: Duration = Duration::from_secs(1);
/// Pause after each page of the list of blobs.
const PAGE_PAUSE: Duration = Duration::from_millis(10);

impl Blobs {
    /// Sweeps once in every interval.
    pub(super) async fn sweep_all(self) {
        let every = self.settings.sweep_every;
        loop {
            let began = Instant::now();
            let kept = loop {
                tokio::time::sleep(INTERVAL).await;
                let is_hurried = self.host.space().is_low() || self.refusals.are_recent();
                if is_hurried && began.elapsed() >= every.min(ROUND_IF_LOW) {
                    break every.min(OPERATION_MAX);
                }
                if began.elapsed() >= every {
                    break every;
                }
            };
            match self.sweep(began.elapsed(), kept).await {
                Ok(0) => {}
                Ok(removed) => info!(removed, "unreferenced blobs removed"),
                Err(error) => warn!(%error, "garbage collection of blobs failed"),
            }
        }
    }

    /// Ends a round, and deletes the blobs that were unused for `kept`.
    async fn sweep(&self, round: Duration, kept: Duration) -> Result<usize, BlobError> {
        let _turn = self.removal_turn.lock().await;
        let released = self.left_shards(&*self.map()?, |_| true).await?.released;
        let mut marked = BTreeSet::new();
        for group in self.host.groups() {
            if self.mark_all_used(&group, kept / 2).await {
                marked.insert(group.id());
            }
        }
        let (map, me) = (self.map()?, self.host.node());
        let kept_s = move |tenant: TenantId| {
            let is_models = tenant == TenantId::CLUSTER;
            let group = map.group_of_blobs(tenant);
            let is_here = map.groups.get(&group)?.replicas.values().any(|&node| node == me);
            let is_known = marked.contains(&group) || !is_here && released.contains(&group);
            is_known.then_some(if is_models { ORPHAN_AGE } else { kept }.as_secs() as u32)
        };
        Ok(self.disk.sweep(round.as_secs() as u32, kept_s).await?)
    }

    /// Marks every blob that the state of a group references as used. Returns `false` if the state may be outdated.
    async fn mark_all_used(&self, group: &Group, age_max: Duration) -> bool {
        let is_new = |age: Duration| age < age_max;
        if !group.age().is_some_and(is_new) {
            return false;
        }
        let mut cursor = BlobCursor::default();
        loop {
            let (blobs, next) = group.view().blobs(cursor);
            for (tenant, blob) in blobs {
                self.disk.mark_used(tenant, blob.digest);
            }
            let Some(next) = next else { return true };
            cursor = next;
            tokio::time::sleep(PAGE_PAUSE).await;
        }
    }
}
