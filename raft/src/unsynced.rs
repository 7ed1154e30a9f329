//! Blobs that came in log entries and that the blob store has not synced yet. Until then the log is their durable copy,
//! and reads find them here.
//!
//! Invariant: a blob is here before its row can be read, and in the blob store before it leaves. No checkpoint or
//! snapshot replaces its entry while it is here.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use protocol::{Digest, GroupId, TenantId};
use tokio::sync::{Notify, oneshot};
use tracing::warn;

use crate::failpoint;

/// The blobs of this time share a sync.
const GATHER_TIME: Duration = Duration::from_millis(250);
/// With so many bytes in memory, replicas wait for the blob store before they apply more blobs.
const BYTES_MAX: usize = 32 << 20;
/// A checkpoint that waits for a stalled store keeps all other groups from theirs.
const SYNC_TIMEOUT: Duration = Duration::from_secs(30);
/// Pause after the blob store has failed.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The tenant of a blob and the hash of its content.
pub type BlobName = (TenantId, Digest);

/// The unsynced blobs of all replicas of a node. Clones share them.
#[derive(Clone, Default)]
pub struct UnsyncedBlobs(Arc<Inner>);

#[derive(Default)]
struct Inner {
    state: Mutex<State>,
    has_work: Notify,
    is_awaited: Notify,
}

#[derive(Default)]
struct State {
    waiting: BTreeMap<BlobName, Unsynced>,
    /// The blobs that the store is writing.
    writing: BTreeMap<BlobName, Unsynced>,
    waiting_bytes: usize,
    /// Each learns whether the next write has succeeded.
    callers: Vec<oneshot::Sender<bool>>,
    has_failed: bool,
}

struct Unsynced {
    group: GroupId,
    content: Bytes,
}

impl std::fmt::Debug for UnsyncedBlobs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("UnsyncedBlobs")
    }
}

impl UnsyncedBlobs {
    /// Ask this before the blob store, because a blob moves from here to there.
    #[must_use]
    pub fn get(&self, name: BlobName) -> Option<Bytes> {
        let state = self.state();
        let found = state.waiting.get(&name).or_else(|| state.writing.get(&name));
        found.map(|blob| blob.content.clone())
    }

    /// Whether the last write to the blob store has failed.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.state().has_failed
    }

    /// Passes the blobs to `store`, which returns when they are durable. Never returns.
    pub async fn drain_into<F>(self, store: impl Fn(Vec<(BlobName, Bytes)>) -> F)
    where
        F: Future<Output = io::Result<()>>,
    {
        loop {
            self.0.has_work.notified().await;
            // Either end of the wait begins the write.
            let _ = tokio::time::timeout(GATHER_TIME, self.0.is_awaited.notified()).await;
            let callers = std::mem::take(&mut self.state().callers);
            let blobs = self.state().begin_write();
            failpoint::hit("inline-applied");
            let stored = store(blobs).await;
            if let Err(error) = &stored
                && !self.has_failed()
            {
                warn!(%error, "blobs of the log not stored; checkpoints wait for them");
            }
            let is_stored = stored.is_ok();
            failpoint::hit("inline-synced");
            self.state().end_write(is_stored);
            if !is_stored {
                tokio::time::sleep(RETRY_PAUSE).await;
                self.0.has_work.notify_one();
            }
            for caller in callers {
                // The caller may have stopped waiting.
                let _ = caller.send(is_stored);
            }
        }
    }

    pub(crate) fn add(&self, group: GroupId, tenant: TenantId, content: Bytes) {
        let name = (tenant, Digest::blake3(&content));
        self.state().insert(name, Unsynced { group, content });
        self.0.has_work.notify_one();
    }

    /// Makes the blobs of all entries durable that a replica has applied.
    pub(crate) async fn sync(&self, group: GroupId) -> io::Result<()> {
        let (caller, answer) = oneshot::channel();
        {
            let mut state = self.state();
            if state.waiting.values().chain(state.writing.values()).all(|it| it.group != group) {
                return Ok(());
            }
            state.callers.retain(|caller| !caller.is_closed());
            state.callers.push(caller);
        }
        self.0.has_work.notify_one();
        self.0.is_awaited.notify_one();
        let is_stored = tokio::time::timeout(SYNC_TIMEOUT, answer).await == Ok(Ok(true));
        is_stored.then_some(()).ok_or_else(|| io::Error::other("blobs of the log are not synced"))
    }

    /// Like [`Self::sync`], however many attempts it takes.
    pub(crate) async fn wait_synced(&self, group: GroupId) {
        while self.sync(group).await.is_err() {}
    }

    pub(crate) fn is_full(&self) -> bool {
        self.state().waiting_bytes >= BYTES_MAX
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn insert(&mut self, name: BlobName, blob: Unsynced) {
        let bytes = blob.content.len();
        if self.waiting.insert(name, blob).is_none() {
            self.waiting_bytes += bytes;
        }
    }

    fn begin_write(&mut self) -> Vec<(BlobName, Bytes)> {
        self.writing = std::mem::take(&mut self.waiting);
        self.waiting_bytes = 0;
        self.writing.iter().map(|(&name, blob)| (name, blob.content.clone())).collect()
    }

    fn end_write(&mut self, is_stored: bool) {
        self.has_failed = !is_stored;
        let written = std::mem::take(&mut self.writing);
        if !is_stored {
            written.into_iter().for_each(|(name, blob)| self.insert(name, blob));
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use tokio::sync::mpsc;

    use super::*;

    const GROUP: GroupId = GroupId(1);

    /// A write that waits for its result.
    type Write = (Vec<(BlobName, Bytes)>, oneshot::Sender<io::Result<()>>);

    fn start() -> (UnsyncedBlobs, mpsc::UnboundedReceiver<Write>) {
        let blobs = UnsyncedBlobs::default();
        let (store, writes) = mpsc::unbounded_channel();
        tokio::spawn(blobs.clone().drain_into(move |all| {
            let (end, ended) = oneshot::channel();
            store.send((all, end)).unwrap();
            ended.map(Result::unwrap)
        }));
        (blobs, writes)
    }

    fn add(blobs: &UnsyncedBlobs, content: impl Into<Bytes>) -> BlobName {
        let content = content.into();
        blobs.add(GROUP, TenantId(7), content.clone());
        (TenantId(7), Digest::blake3(&content))
    }

    #[tokio::test]
    async fn a_sync_waits_for_a_blob_that_came_during_a_write() {
        let (blobs, mut writes) = start();
        let first = add(&blobs, "first");
        let (_, end) = writes.recv().await.unwrap();
        assert_eq!(blobs.get(first).unwrap(), "first");
        assert_eq!(blobs.get((TenantId(8), first.1)), None);

        let second = add(&blobs, "second");
        let mut synced = Box::pin(blobs.sync(GROUP));
        assert!((&mut synced).now_or_never().is_none());
        end.send(Ok(())).unwrap();
        let (written, end) = writes.recv().await.unwrap();
        assert_eq!(written, [(second, Bytes::from("second"))]);
        assert!((&mut synced).now_or_never().is_none());
        end.send(Ok(())).unwrap();
        synced.await.unwrap();
        assert_eq!((blobs.get(first), blobs.get(second)), (None, None));
    }

    #[tokio::test]
    async fn a_failed_write_keeps_its_blobs_and_holds_back_only_their_group() {
        let (blobs, mut writes) = start();
        let name = add(&blobs, vec![0; BYTES_MAX]);
        let fail = async { writes.recv().await.unwrap().1.send(Err(crate::space::no_room())) };
        assert!(tokio::join!(blobs.sync(GROUP), fail).0.is_err());
        assert!(blobs.has_failed() && blobs.is_full() && blobs.get(name).is_some());
        blobs.sync(GroupId(2)).await.unwrap();

        let succeed = async { writes.recv().await.unwrap().1.send(Ok(())) };
        tokio::join!(blobs.sync(GROUP), succeed).0.unwrap();
        assert!(!blobs.has_failed() && !blobs.is_full() && blobs.get(name).is_none());
    }
}
