//! Fetches missing blobs from other nodes: all blobs of a group for a new replica, and later those that a replica has
//! missed.
//!
//! A blob is stored on the nodes that the cluster map names at that moment. So a new replica fetches the blobs that
//! are older than itself, and checks again for those that were being stored just then. Each replica also checks from
//! time to time for blobs that it has missed.
//!
//! Invariant: a replica is reported as complete only if it has all blobs, or if every other node that should have a
//! missing blob reports that it does not. A missing reply does not count: the old replica would be removed, and with
//! it perhaps the last copy.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::{Stream, StreamExt as _, stream};
use protocol::jobs::Blob;
use protocol::nodes::REPLICAS;
use protocol::{GroupId, ReplicaId, TenantId};
use raft::Group;
use raft::members::is_changing;
use raft::state_machine::BlobCursor;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tracing::{info, warn};

use super::{Blobs, FetchOutcome};

mod schedule;

use schedule::{PassOutcome, RepairPass, RepairSchedule};

/// Interval of the checks for new replicas and for due passes.
const INTERVAL: Duration = Duration::from_millis(200);
/// After this many pages of the list of blobs, a pass pauses before each further one, unless a blob was missing or a
/// move waits. So a long history takes a few per cent of a core.
const QUICK_PAGES: usize = 8;
const PAGE_PAUSE: Duration = Duration::from_millis(400);
/// Blobs of a group that are fetched in parallel. Groups do not wait for each other, because a peer that one of them
/// needs may hang.
const BLOBS_MAX: usize = 4;
/// The same at an urgent pace, as far as their bytes allow. Each takes a round trip and a sync.
const URGENT_BLOBS_MAX: usize = 64;
const URGENT_BYTES_MAX: u64 = 32 << 20;

/// For each group, the log index up to which all blobs are on this node.
pub type BlobWatermarks = Arc<Mutex<BTreeMap<GroupId, u64>>>;

/// How fast a pass works.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pace {
    Routine,
    /// For a standby copy, and for a group that has too few voters to survive the loss of one.
    Urgent,
}

impl Pace {
    /// How many of these blobs are fetched in parallel.
    fn parallel(self, blobs: &[(TenantId, Blob)]) -> usize {
        let largest = blobs.iter().map(|(_, blob)| blob.bytes).fold(1, u64::max);
        match self {
            Self::Routine => BLOBS_MAX,
            Self::Urgent => {
                ((URGENT_BYTES_MAX / largest) as usize).clamp(BLOBS_MAX, URGENT_BLOBS_MAX)
            }
        }
    }
}

/// The repair task of one replica.
struct Watcher {
    replica: ReplicaId,
    /// The snapshots that it had installed. A snapshot skips the blobs in the log, so the repair begins anew.
    snapshots: u64,
    task: JoinHandle<()>,
}

impl Blobs {
    /// Starts the tasks that store the blobs of log entries, fetch missing blobs of the local replicas, check them,
    /// report lost ones and delete unreferenced ones.
    pub fn start_keeping(&self) -> BlobWatermarks {
        let watermarks = BlobWatermarks::default();
        tokio::spawn(self.clone().store_inline());
        tokio::spawn(self.clone().sweep_all());
        tokio::spawn(self.clone().scrub_all());
        tokio::spawn(self.clone().report_lost());
        tokio::spawn(self.clone().repair_all(Arc::clone(&watermarks)));
        watermarks
    }

    async fn repair_all(self, watermarks: BlobWatermarks) {
        let mut watchers: BTreeMap<GroupId, Watcher> = BTreeMap::new();
        let mut ticks = raft::ticks::ticks(INTERVAL);
        loop {
            ticks.tick().await;
            let here = self.host.groups();
            let is_gone = |id: &GroupId, watcher: &mut Watcher| {
                !here.iter().any(|group| {
                    group.id() == *id
                        && group.replica() == watcher.replica
                        && group.snapshot_counts().1 == watcher.snapshots
                })
            };
            let gone: Vec<_> = watchers.extract_if(.., is_gone).collect();
            for (id, Watcher { task, .. }) in gone {
                task.abort();
                // After the task has ended, it cannot report anything about a replica that is gone.
                let _ = task.await;
                locked(&watermarks).remove(&id);
            }
            for group in here {
                watchers.entry(group.id()).or_insert_with(|| Watcher {
                    replica: group.replica(),
                    snapshots: group.snapshot_counts().1,
                    task: tokio::spawn(self.clone().repair_group(group, Arc::clone(&watermarks))),
                });
            }
        }
    }

    async fn repair_group(self, group: Group, watermarks: BlobWatermarks) {
        let mut soonest = Instant::now();
        let mut schedule = RepairSchedule::begin(soonest);
        let mut ticks = raft::ticks::ticks(INTERVAL);
        let mut changes = self.host.map();
        loop {
            let map = changes.borrow_and_update().clone();
            let is_awaited = map.as_ref().is_some_and(|map| is_changing(map, group.id()));
            let is_fragile = map.is_some_and(|map| {
                map.groups.get(&group.id()).is_some_and(|at| at.voting.len() < REPLICAS)
            });
            tokio::select! {
                _ = ticks.tick(), if is_awaited => {}
                () = tokio::time::sleep_until(schedule.next().max(soonest)) => {}
                changed = changes.changed() => if changed.is_err() { return },
            }
            let (began, applied) = (Instant::now(), group.applied());
            if !schedule.is_due(began, applied, is_awaited) {
                continue;
            }
            soonest = began + INTERVAL;
            let pace = if is_awaited && is_fragile { Pace::Urgent } else { Pace::Routine };
            let (pass, paused) = self.run_pass(&group, pace).await;
            let RepairPass { nowhere, undecided, .. } = pass;
            let is_whole = match schedule.record(pass, applied, began + paused..Instant::now()) {
                PassOutcome::Complete => true,
                PassOutcome::GivenUp => {
                    warn!(group = %group.id(), missing = nowhere, "no replica has these blobs");
                    true
                }
                PassOutcome::Incomplete => false,
                PassOutcome::Stuck => {
                    let missing = nowhere + undecided;
                    warn!(group = %group.id(), missing, "missing blobs not fetched yet");
                    false
                }
            };
            let mut watermarks = locked(&watermarks);
            if is_whole {
                watermarks.insert(group.id(), applied);
            } else {
                watermarks.remove(&group.id());
            }
        }
    }

    /// Fetches all missing blobs without pauses, and returns whether every one that exists is here now.
    pub(super) async fn fetch_all(&self, group: &Group) -> bool {
        self.run_pass(group, Pace::Urgent).await.0.undecided == 0
    }

    /// Fetches those of some blobs that are missing.
    pub(super) fn fetch_missing(
        &self,
        group: GroupId,
        blobs: Vec<(TenantId, Blob)>,
        pace: Pace,
    ) -> impl Stream<Item = FetchOutcome> {
        let parallel = pace.parallel(&blobs);
        let fetches =
            stream::iter(blobs).map(move |(tenant, blob)| self.ensure_local(group, tenant, blob));
        fetches.buffer_unordered(parallel)
    }

    /// Checks every blob that the state references, and fetches the missing ones. Also returns the time of its pauses.
    async fn run_pass(&self, group: &Group, pace: Pace) -> (RepairPass, Duration) {
        let (mut cursor, mut pass) = (BlobCursor::default(), RepairPass::default());
        let mut paused = Duration::ZERO;
        for page in 1.. {
            let (named, next) = group.view().blobs(cursor);
            let mut looked = std::pin::pin!(self.fetch_missing(group.id(), named, pace));
            while let Some(brought) = looked.next().await {
                match brought {
                    FetchOutcome::Before => {}
                    FetchOutcome::Now => pass.fetched += 1,
                    FetchOutcome::Nowhere => pass.nowhere += 1,
                    FetchOutcome::NotYet => pass.undecided += 1,
                }
            }
            let Some(next) = next else { break };
            cursor = next;
            let is_awaited = self.map().is_ok_and(|map| is_changing(&map, group.id()));
            if page < QUICK_PAGES || is_awaited || pass.fetched > 0 || pace != Pace::Routine {
                tokio::task::yield_now().await;
            } else {
                tokio::time::sleep(PAGE_PAUSE).await;
                paused += PAGE_PAUSE;
            }
        }
        if pass.fetched > 0 {
            let missing = pass.nowhere + pass.undecided;
            info!(group = %group.id(), fetched = pass.fetched, missing, "missing blobs fetched");
        }
        (pass, paused)
    }
}

fn locked<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(|_| std::process::abort())
}

#[cfg(test)]
mod tests {
    use protocol::Digest;

    use super::*;

    #[test]
    fn the_largest_blob_limits_an_urgent_pace() {
        let blob = |bytes| (TenantId::CLUSTER, Blob::plain(Digest([0; 32]), bytes));
        for (largest, parallel) in [(0, 64), (1 << 20, 32), (30 << 20, 4)] {
            let blobs = [blob(0), blob(largest)];
            assert_eq!([Pace::Urgent, Pace::Routine].map(|it| it.parallel(&blobs)), [parallel, 4]);
        }
    }
}
