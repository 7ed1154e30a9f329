//! Keeps the blobs of a standby copy as new as its log.

use futures::StreamExt as _;
use raft::state_machine::JournalPosition;
use raft::{Group, boxed};

use super::repair::Pace;
use super::{Blobs, FetchOutcome};

/// How far the blobs of a replica are known to be on this node.
#[derive(Clone, Copy, Debug)]
pub struct Checked {
    position: JournalPosition,
    /// The snapshots that the replica had installed.
    snapshots: u64,
}

impl Blobs {
    /// Fetches the missing blobs of all entries that a replica has applied. `None` if some are still missing.
    #[boxed]
    pub async fn fetch_since(&self, group: &Group, earlier: Option<Checked>) -> Option<Checked> {
        let snapshots = || group.snapshot_counts().1;
        let mut now = Checked {
            position: earlier.map(|it| it.position).unwrap_or_default(),
            snapshots: snapshots(),
        };
        let new = group.view().new_blobs(&mut now.position);
        let Some(new) = new.filter(|_| earlier.is_some_and(|it| it.snapshots == snapshots()))
        else {
            return self.fetch_all(group).await.then_some(now);
        };
        let is_settled = |outcome| std::future::ready(!matches!(outcome, FetchOutcome::NotYet));
        self.fetch_missing(group.id(), new, Pace::Urgent).all(is_settled).await.then_some(now)
    }
}
