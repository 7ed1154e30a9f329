//! Reports the blobs that no node has, by what refers to them.
//!
//! Invariant: a blob is reported only while a current state refers to it and this node lacks it. A replica that is
//! behind also misses blobs that were deleted on purpose.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use protocol::{Digest, GroupId, TenantId};
use raft::Group;
use raft::state_machine::owners::{OwnedBlob, OwnerCursor};
use tokio::time::{Instant, sleep};
use tracing::error;

use super::Blobs;

/// Blobs of a group that are reported at a time, and their owners.
const REPORTED_MAX: usize = 1_000;
/// Shortest pause between two checks. After a long one the pause is this many times its duration.
const PAUSE: Duration = Duration::from_secs(1);
const PAUSE_FACTOR: u32 = 10;
/// A state that is older than this is not current.
const AGE_MAX: Duration = Duration::from_secs(5);

type Names = BTreeSet<(TenantId, Digest)>;

/// The lost blobs of each group.
#[derive(Debug, Default)]
pub(super) struct LostBlobs(Mutex<BTreeMap<GroupId, OfGroup>>);

#[derive(Debug, Default)]
struct OfGroup {
    /// Blobs that no node had when it was asked.
    suspects: Names,
    reported: BTreeSet<OwnedBlob>,
}

impl LostBlobs {
    /// Notes a blob that every node has said to lack.
    pub(super) fn suspect(&self, group: GroupId, tenant: TenantId, digest: Digest) {
        let mut groups = self.groups();
        let suspects = &mut groups.entry(group).or_default().suspects;
        if suspects.len() < REPORTED_MAX {
            suspects.insert((tenant, digest));
        }
    }

    fn groups(&self) -> MutexGuard<'_, BTreeMap<GroupId, OfGroup>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Blobs {
    /// The blobs of this node's replicas that are lost on every node, once for each owner.
    #[must_use]
    pub fn lost(&self) -> Vec<OwnedBlob> {
        self.lost.groups().values().flat_map(|of| of.reported.iter().cloned()).collect()
    }

    /// Keeps the report up to date.
    pub(super) async fn report_lost(self) {
        loop {
            let began = Instant::now();
            self.lost.groups().retain(|&group, _| self.host.group(group).is_some());
            for group in self.host.groups() {
                if group.age().is_some_and(|age| age < AGE_MAX) {
                    self.check_suspects(&group).await;
                }
            }
            sleep(PAUSE.max(began.elapsed() * PAUSE_FACTOR)).await;
        }
    }

    async fn check_suspects(&self, group: &Group) {
        let suspects = self.lost.groups().get(&group.id()).map(|of| of.suspects.clone());
        let Some(suspects) = suspects else { return };
        let mut missing = suspects.clone();
        missing.retain(|&(tenant, digest)| !self.has(tenant, digest));
        let owned = owners(group, &missing).await;
        let lost: Names = owned.iter().map(|blob| (blob.tenant, blob.digest)).collect();
        let mut groups = self.lost.groups();
        let of = groups.entry(group.id()).or_default();
        for OwnedBlob { tenant, owner, digest } in owned.difference(&of.reported) {
            error!(%tenant, %owner, blob = %digest, "content is lost on every replica");
        }
        of.suspects.retain(|name| lost.contains(name) || !suspects.contains(name));
        of.reported = owned;
    }
}

async fn owners(group: &Group, blobs: &Names) -> BTreeSet<OwnedBlob> {
    let mut owned = BTreeSet::new();
    let mut next = Some(OwnerCursor::default());
    while let Some(cursor) = next.filter(|_| owned.len() < REPORTED_MAX) {
        let (found, after) = group.view().owners(blobs, cursor);
        owned.extend(found);
        next = after;
        tokio::task::yield_now().await;
    }
    owned
}
