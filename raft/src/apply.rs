//! Applies committed entries to the state machine of a group, and gives openraft access to its checkpoint.

use std::io;
use std::ops::Deref;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::{Duration, Instant};

use futures::{Stream, TryStreamExt};
use openraft::EntryPayload;
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use protocol::nodes::ClusterMap;
use protocol::{Effect, Entry, GroupId, codec};
use tokio::sync::{Notify, broadcast, watch};
use tracing::info;

use crate::checkpoint::staging::ReceivedSnapshot;
use crate::checkpoint::stream::SnapshotSource;
use crate::checkpoint::{Checkpoint, CheckpointError, CheckpointHeader, Loaded, Reader};
use crate::log::Log;
use crate::state_machine::{ApplyResult, RowChange, StateMachine};
use crate::types::{
    LogEntry, LogId, Response, Snapshot, SnapshotData, SnapshotMeta, StoredMembership, TypeConfig,
};
use crate::unsynced::UnsyncedBlobs;

/// Most effects (actions after a commit) that are queued for the owner, which is the leader of the shard. An owner that
/// lags further must read the whole state again.
const EFFECTS_MAX: usize = 1024;
/// A changed row of a paged table counts as this many bytes of the log: a short entry may delete many rows.
const ROW_BYTES: u64 = 128;
/// Blobs count with one in so many of their bytes: they lengthen the log, but a checkpoint does not write them.
const BLOB_PARTS: u64 = 4;
/// If this many checkpoints are overdue, each entry is delayed by [`DELAY_PER_BYTE`]. Writers then wait for the disk
/// instead of filling the memory.
const OVERDUE_MAX: u64 = 2;
const DELAY_PER_BYTE: Duration = Duration::from_micros(2);
/// A replica that catches up yields after this time, because the heartbeats and votes of all groups share its thread.
const TIME_SLICE: Duration = Duration::from_millis(2);

/// The state machine of a group, shared between one writer, which applies entries, and many readers.
#[derive(Debug, Clone)]
pub struct SharedState {
    state: Arc<RwLock<State>>,
    effects: broadcast::Sender<Effect>,
    /// Publishes the cluster map to the node before an entry counts as applied.
    map: watch::Sender<Option<Arc<ClusterMap>>>,
    /// Notified when enough entries were applied for a checkpoint.
    checkpoint_due: Arc<Notify>,
    /// Bytes of applied entries after which a checkpoint is due.
    log_bytes: u64,
    counts: Arc<SnapshotCounters>,
    group: GroupId,
    unsynced: UnsyncedBlobs,
}

/// Counters of snapshots that were sent and installed.
#[derive(Debug, Default)]
pub(crate) struct SnapshotCounters {
    pub(crate) sent: AtomicU64,
    pub(crate) installed: AtomicU64,
    /// Snapshots that are being sent to peers now.
    pub(crate) sending: AtomicU64,
    /// Outgoing snapshots that a peer is installing.
    pub(crate) installing: AtomicU64,
    /// Parts of snapshots that peers have accepted.
    pub(crate) parts: AtomicU64,
}

/// A state machine and the last entry that it has applied.
#[derive(Debug)]
struct State {
    machine: StateMachine,
    applied: Option<LogId>,
    membership: StoredMembership,
    /// Bytes of entries that were applied since the last checkpoint began, see [`SharedState::freeze`].
    bytes: u64,
    /// The part of these that a checkpoint is not due for, see [`BLOB_PARTS`].
    uncounted_bytes: u64,
    /// Whether checkpoints are being written. False while the log is replayed at start-up: delaying entries would not
    /// bring a checkpoint sooner then.
    has_checkpointer: bool,
}

impl State {
    /// The size of what the next checkpoint saves.
    fn backlog(&self) -> u64 {
        (self.bytes - self.uncounted_bytes)
            .max(self.machine.changed_paged_rows() as u64 * ROW_BYTES)
    }
}

/// The state that a replica has applied. Hold it only briefly, because it blocks applying.
#[derive(Debug)]
pub struct StateView<'a>(RwLockReadGuard<'a, State>);

impl Deref for StateView<'_> {
    type Target = StateMachine;

    fn deref(&self) -> &StateMachine {
        &self.0.machine
    }
}

impl SharedState {
    /// Uses the loaded state, or the initial state of a group that has applied nothing.
    pub(crate) fn new(
        group: GroupId,
        loaded: Option<Loaded>,
        map: watch::Sender<Option<Arc<ClusterMap>>>,
        log_bytes: u64,
        unsynced: UnsyncedBlobs,
    ) -> Self {
        let state = match loaded {
            Some(Loaded { head, machine, .. }) => State {
                machine,
                applied: Some(head.applied),
                membership: head.membership,
                bytes: 0,
                uncounted_bytes: 0,
                has_checkpointer: false,
            },
            None => State {
                machine: StateMachine::new(group),
                applied: None,
                membership: StoredMembership::default(),
                bytes: 0,
                uncounted_bytes: 0,
                has_checkpointer: false,
            },
        };
        let shared = Self {
            state: Arc::new(RwLock::new(state)),
            effects: broadcast::Sender::new(EFFECTS_MAX),
            map,
            checkpoint_due: Arc::default(),
            log_bytes,
            counts: Arc::default(),
            group,
            unsynced,
        };
        shared.publish_map();
        shared
    }

    /// Locks the state for reading, see [`StateView`].
    pub fn view(&self) -> StateView<'_> {
        // A poisoned lock means that applying an entry panicked: the incomplete state must not be read.
        StateView(self.state.read().unwrap_or_else(|_| std::process::abort()))
    }

    fn write(&self) -> RwLockWriteGuard<'_, State> {
        self.state.write().unwrap_or_else(|_| std::process::abort())
    }

    pub(crate) fn effects(&self) -> broadcast::Receiver<Effect> {
        self.effects.subscribe()
    }

    /// Waits until enough entries were applied for a checkpoint. Returns their bytes.
    pub(crate) async fn checkpoint_due(&self) -> u64 {
        loop {
            // Entries that were applied while the last checkpoint waited for its turn have left a notification.
            self.checkpoint_due.notified().await;
            let StateView(state) = self.view();
            if state.backlog() >= self.log_bytes {
                return state.bytes;
            }
        }
    }

    pub(crate) fn begin_checkpoints(&self) {
        self.write().has_checkpointer = true;
    }

    fn is_overdue(&self) -> bool {
        let StateView(state) = self.view();
        state.has_checkpointer && state.backlog() / OVERDUE_MAX >= self.log_bytes
    }

    /// Makes the blobs of all applied entries durable outside of the log.
    pub(crate) async fn sync_blobs(&self) -> io::Result<()> {
        self.unsynced.sync(self.group).await
    }

    /// Syncs the blobs of the entries that a snapshot replaces. This replica may be one of the majority that has
    /// acknowledged such an entry, even if it never applied it.
    pub(crate) async fn sync_replaced_blobs(
        &self,
        log: &Log,
        snapshot: &SnapshotMeta,
    ) -> io::Result<()> {
        let mut next = self.view().0.applied.map_or(0, |id| id.index + 1);
        let end = snapshot.last_log_id.map_or(0, |id| id.index + 1);
        loop {
            let (blobs, after) = log.blobs(next..end)?;
            for (tenant, content) in blobs {
                self.unsynced.add(self.group, tenant, content);
            }
            self.unsynced.wait_synced(self.group).await;
            let Some(after) = after else { return Ok(()) };
            next = after;
        }
    }

    /// The blob store opens after the log was replayed, so the replay must not wait for it.
    fn has_too_many_blobs(&self) -> bool {
        self.unsynced.is_full() && self.view().0.has_checkpointer
    }

    /// The number of voters in the applied membership.
    pub(crate) fn voters(&self) -> usize {
        self.view().0.membership.voter_ids().count()
    }

    pub(crate) fn counts(&self) -> &Arc<SnapshotCounters> {
        &self.counts
    }

    fn apply(&self, id: LogId, bytes: u64, entry: Entry) -> Response {
        let mut state = self.write();
        let ApplyResult { applied, effects, blobs } =
            state.machine.apply(id.index, id.committed_leader_id().term, entry);
        state.applied = Some(id);
        let blob_bytes: u64 = blobs.iter().map(|(_, content)| content.len() as u64).sum();
        state.bytes += bytes;
        state.uncounted_bytes += blob_bytes - blob_bytes / BLOB_PARTS;
        // Under the lock, so that neither a reader nor a checkpoint sees a row without its blob.
        for (tenant, content) in blobs {
            self.unsynced.add(self.group, tenant, content);
        }
        if state.backlog() >= self.log_bytes {
            self.checkpoint_due.notify_one();
        }
        drop(state);
        self.publish_map();

        for effect in effects {
            // Followers have no receivers, because only the owner handles effects.
            let _ = self.effects.send(effect);
        }
        Response { applied }
    }

    fn record(&self, id: LogId, membership: Option<StoredMembership>) {
        let mut state = self.write();
        state.applied = Some(id);
        if let Some(membership) = membership {
            state.membership = membership;
        }
    }

    fn publish_map(&self) {
        let view = self.view();
        let Some(map) = view.nodes.map() else { return };
        self.map.send_if_modified(|seen| {
            let changed = seen.as_ref().is_none_or(|seen| **seen != *map);
            if changed {
                *seen = Some(Arc::new(map.clone()));
            }
            changed
        });
    }

    /// Begins a checkpoint: freezes (sets aside for saving) the changed rows, or all rows if `whole` is set. `None` if
    /// the checkpoint is up to date. The caller holds the lock of the checkpoint.
    pub(crate) fn freeze(&self, checkpoint: &Checkpoint, whole: bool) -> Option<CheckpointHeader> {
        let mut state = self.write();
        let applied = state.applied?;
        if !whole && checkpoint.head().is_some_and(|head| head.applied == applied) {
            return None;
        }
        if whole {
            state.machine.change_all();
        }
        state.bytes = 0;
        state.uncounted_bytes = 0;
        let scalars = state.machine.freeze();
        let (group, replica) = (checkpoint.group(), checkpoint.replica());
        Some(CheckpointHeader::new(group, replica, applied, state.membership.clone(), scalars))
    }

    /// Takes about `most` of the frozen rows.
    pub(crate) fn take(&self, most: usize) -> Vec<RowChange> {
        self.write().machine.take(most)
    }

    /// Ends a checkpoint: the state machine reads from the new one from now on, and frees the frozen rows in memory.
    pub(crate) fn saved(&self, checkpoint: Reader) {
        let garbage = self.write().machine.saved(Arc::new(checkpoint));
        drop(garbage);
    }

    fn replace(&self, Loaded { head, machine, .. }: Loaded) {
        let mut state = self.write();
        state.machine = machine;
        state.applied = Some(head.applied);
        state.membership = head.membership;
        state.bytes = 0;
        state.uncounted_bytes = 0;
        drop(state);
        self.publish_map();
    }
}

/// Implements openraft's state machine interface.
#[derive(Debug)]
pub struct Applier {
    shared: SharedState,
    checkpoint: Checkpoint,
    outgoing: SnapshotSource,
    log: Log,
}

impl Applier {
    pub(crate) fn new(shared: SharedState, checkpoint: Checkpoint, log: Log) -> Self {
        let outgoing = SnapshotSource::new(checkpoint.clone(), Arc::clone(shared.counts()));
        Self { shared, checkpoint, outgoing, log }
    }

    fn apply_entry(&self, entry: LogEntry) -> Result<Response, io::Error> {
        let id = entry.log_id;
        match entry.payload {
            EntryPayload::Blank => {
                self.shared.record(id, None);
                Ok(Response::default())
            }
            EntryPayload::Membership(membership) => {
                let membership = StoredMembership::new(Some(id), membership);
                self.shared.record(id, Some(membership));
                Ok(Response::default())
            }
            EntryPayload::Normal(payload) => {
                let entry = codec::decode(&payload.0).map_err(io::Error::other)?;
                Ok(self.shared.apply(id, payload.0.len() as u64, entry))
            }
        }
    }
}

impl RaftStateMachine<TypeConfig> for Applier {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = CurrentSnapshot;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let StateView(state) = self.shared.view();
        Ok((state.applied, state.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + Send,
    {
        let mut yielded_at = Instant::now();
        while let Some((entry, responder)) = entries.try_next().await? {
            if yielded_at.elapsed() >= TIME_SLICE {
                tokio::task::yield_now().await;
                yielded_at = Instant::now();
            }
            if let EntryPayload::Normal(payload) = &entry.payload
                && self.shared.is_overdue()
            {
                tokio::time::sleep(DELAY_PER_BYTE * payload.0.len() as u32).await;
            }
            if self.shared.has_too_many_blobs() {
                self.shared.unsynced.wait_synced(self.shared.group).await;
            }
            let response = self.apply_entry(entry)?;
            if let Some(responder) = responder {
                responder.send(response);
            }
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, _force: bool) -> Option<CurrentSnapshot> {
        self.checkpoint.head()?;
        Some(CurrentSnapshot(self.outgoing.clone()))
    }

    async fn get_snapshot_builder(&mut self) -> CurrentSnapshot {
        CurrentSnapshot(self.outgoing.clone())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotData,
    ) -> Result<(), io::Error> {
        let group = self.checkpoint.group();
        let (shared, checkpoint) = (self.shared.clone(), self.checkpoint.clone());
        let ReceivedSnapshot { staged, loaded } =
            snapshot.into_arrived().map_err(io::Error::other)?;
        // Entries may have arrived since the snapshot did.
        self.shared.sync_replaced_blobs(&self.log, meta).await?;
        let installed = tokio::task::spawn_blocking(move || {
            // A checkpoint of the old state must not overwrite the new one.
            let _hold = checkpoint.lock();
            checkpoint.adopt(staged.path(), &loaded)?;
            shared.replace(loaded);
            shared.counts.installed.fetch_add(1, Ordering::Relaxed);
            Ok::<_, CheckpointError>(())
        });
        installed.await.map_err(io::Error::other)?.map_err(io::Error::other)?;
        info!(%group, at = ?meta.last_log_id, "snapshot installed from peer");
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        self.outgoing.current()
    }
}

/// Gives openraft the newest checkpoint as the current snapshot; it builds none.
#[derive(Debug)]
pub struct CurrentSnapshot(SnapshotSource);

impl RaftSnapshotBuilder<TypeConfig> for CurrentSnapshot {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        let missing = || io::Error::new(io::ErrorKind::NotFound, "no checkpoint was written yet");
        self.0.current()?.ok_or_else(missing)
    }
}
