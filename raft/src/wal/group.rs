//! The handle for the log of one group.
//!
//! Invariant: records of a group are added to its view and to the queue while the group is locked. So they are
//! read, written and completed in the same order.

use std::{fmt, ops::Range, sync::Arc};

use bytes::Bytes;
use tokio::sync::oneshot;

use super::{
    Entry, Group, Inner, QUEUE_KIB, ReadError, Record, commit::Submission, locked, read,
    record::size,
};

/// Called on the commit thread when the records are durable (lazy records: written). It must be short and must
/// not block.
pub type Done = Box<dyn FnOnce() + Send>;

/// Size in the queue that every submission takes in addition to its bytes, in KiB.
const SUBMISSION_KIB: usize = 8;

/// Reason why records were rejected. Nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SubmitError {
    /// Entries must have consecutive indexes that continue the log; truncate it first.
    #[error("log of group {group} expects entry {expected}, not {found}")]
    Gap { group: u32, expected: u64, found: u64 },
    /// Split the record, or store its data elsewhere.
    #[error("record of {bytes} bytes is too large: {limit} are allowed")]
    TooLarge { bytes: usize, limit: usize },
    /// The commit thread has ended, and the process is about to end.
    #[error("log is closed, the outcome is unknown")]
    Closed,
}

/// The log of one group. Clones refer to the same log.
#[derive(Clone)]
pub struct GroupLog {
    inner: Arc<Inner>,
    group: Arc<Group>,
}

impl fmt::Debug for GroupLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GroupLog").field("group", &self.group.id).finish_non_exhaustive()
    }
}

impl GroupLog {
    pub(super) fn new(inner: Arc<Inner>, group: Arc<Group>) -> Self {
        Self { inner, group }
    }

    /// The id of the group.
    pub fn id(&self) -> u32 {
        self.group.id
    }

    /// The id of the replica on this node.
    pub fn replica(&self) -> Option<u64> {
        locked(&self.group.state).view.replica
    }

    /// The last vote.
    pub fn vote(&self) -> Option<Bytes> {
        locked(&self.group.state).view.vote.clone()
    }

    /// The last saved committed position; after a crash it may be an older one.
    pub fn committed(&self) -> Option<Bytes> {
        locked(&self.group.state).view.committed.clone()
    }

    /// The position up to which the log was purged.
    pub fn purged(&self) -> Option<Entry> {
        locked(&self.group.state).view.purged.clone()
    }

    /// Indexes of the entries in the log.
    pub fn span(&self) -> Range<u64> {
        locked(&self.group.state).view.entries.clone()
    }

    /// The newest entry of `range` that can be purged so that at least `bytes` of its synced entries remain.
    pub(crate) fn last_before_bytes(&self, range: Range<u64>, bytes: u64) -> Option<u64> {
        let mut later = 0;
        for (&index, slot) in locked(&self.group.state).index.entries.range(range).rev() {
            if later >= bytes {
                return Some(index);
            }
            later += u64::from(slot.location.length);
        }
        None
    }

    /// Term and index of the last entry; `None` if the log is empty (see [`Self::purged`] then).
    pub fn last(&self) -> Option<(u64, u64)> {
        let state = locked(&self.group.state);
        let index = state.view.entries.clone().next_back()?;
        let recent = state.view.recent.back().map(|recent| recent.term);
        let term = recent.or_else(|| state.index.entries.get(&index).map(|slot| slot.term))?;
        Some((term, index))
    }

    /// The existing entries of `range`, including accepted ones: at least one if the first exists, then as many as
    /// fit into `bytes_max`. Reads files if the entries are not in memory, so use it in blocking contexts or for
    /// short ranges.
    pub fn read(&self, range: Range<u64>, bytes_max: usize) -> Result<Vec<Entry>, ReadError> {
        read::entries(&self.inner.table, &self.group, range, bytes_max)
    }

    /// Appends entries. They can be read after this returns, and are durable when `done` is called.
    pub async fn append(
        &self,
        entries: Vec<Entry>,
        done: impl FnOnce() + Send + 'static,
    ) -> Result<(), SubmitError> {
        let mut records = Vec::with_capacity(entries.len());
        for Entry { term, index, payload } in entries {
            records.push(Record::Entry { term, index, payload });
        }
        self.submit(records, Box::new(done)).await
    }

    /// Replaces the vote. Durable on return.
    pub async fn save_vote(&self, vote: Bytes) -> Result<(), SubmitError> {
        self.sync(vec![Record::Vote(vote)]).await
    }

    /// Replaces the committed position in the background.
    pub async fn save_committed(&self, committed: Bytes) -> Result<(), SubmitError> {
        self.submit(vec![Record::Committed(committed)], Box::new(|| {})).await
    }

    /// Removes all entries from `index` on. Durable on return.
    pub async fn truncate_from(&self, index: u64) -> Result<(), SubmitError> {
        self.sync(vec![Record::Truncate { from: index }]).await
    }

    /// Removes all entries up to `index` in the background. A lower index than before has no effect.
    pub async fn purge_to(&self, term: u64, index: u64, payload: Bytes) -> Result<(), SubmitError> {
        self.submit(vec![Record::Purge { term, index, payload }], Box::new(|| {})).await
    }

    /// Records the id of the replica on this node. Durable on return.
    pub async fn host(&self, replica: u64) -> Result<(), SubmitError> {
        self.sync(vec![Record::Host { replica }]).await
    }

    /// The last retired replica: this id and lower ones must not be used again.
    pub fn retired(&self) -> Option<u64> {
        locked(&self.group.state).view.retired
    }

    /// Deletes all records of the group except the id of the replica, which must not be used again. Durable on
    /// return.
    pub async fn retire(&self, replica: u64) -> Result<(), SubmitError> {
        // In this order: after a crash between the two records, the replica still exists and is retired again.
        self.sync(vec![Record::Tombstone { replica }, Record::Retire]).await
    }

    /// Submits records and waits until they are durable (lazy records: written). Dropping the future does not
    /// cancel them.
    pub async fn sync(&self, records: Vec<Record>) -> Result<(), SubmitError> {
        let (done, durable) = oneshot::channel();
        let done = move || {
            // The caller may have been cancelled; the records are written anyway.
            let _ = done.send(());
        };
        self.submit(records, Box::new(done)).await?;
        durable.await.map_err(|_| SubmitError::Closed)
    }

    /// Adds all records to the queue, or none. Waits only while the queue is full.
    pub async fn submit(&self, records: Vec<Record>, done: Done) -> Result<(), SubmitError> {
        let bytes = self.measure(&records)?;
        let permits = (SUBMISSION_KIB + bytes / 1024).min(QUEUE_KIB) as u32;
        let permit = self
            .inner
            .queue_permits
            .acquire_many(permits)
            .await
            .map_err(|_| SubmitError::Closed)?;
        self.accept(Submission { group: Arc::clone(&self.group), records, bytes, permits, done })?;
        // The commit thread returns the permits.
        permit.forget();
        Ok(())
    }

    fn measure(&self, records: &[Record]) -> Result<usize, SubmitError> {
        let limit = self.inner.payload_bytes_max;
        let mut total = 0;
        for record in records {
            let bytes = record.payload().len();
            if bytes > limit {
                return Err(SubmitError::TooLarge { bytes, limit });
            }
            total += size(bytes);
        }
        Ok(total)
    }

    fn accept(&self, submission: Submission) -> Result<(), SubmitError> {
        let Some(queue) = &self.inner.queue else { return Err(SubmitError::Closed) };
        let mut state = locked(&self.group.state);
        state.view.check(self.group.id, &submission.records)?;
        for record in &submission.records {
            state.view.accept(record);
        }
        queue.send(submission).map_err(|_| SubmitError::Closed)
    }
}
