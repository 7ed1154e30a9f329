//! Decides when checkpoints are written, and purges the log behind them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;
use tracing::{debug, error};

use super::{Checkpoint, CheckpointError, CheckpointHeader};
use crate::apply::{SharedState, SnapshotCounters};
use crate::types::Raft;
use crate::wal::GroupLog;

/// Checkpoints that a node writes at the same time, because they share a disk with the log.
pub(crate) const CONCURRENT_MAX: usize = 1;
/// Rows that are taken at a time; entries cannot be applied meanwhile.
const SLICE: usize = 256;
/// Under load, the log is purged only after this many bytes, however often checkpoints are written: a peer that is
/// behind the log needs a snapshot of the whole history.
const PURGE_BYTES: u64 = 16 << 20;
/// The log keeps fewer entries than `keep_entries` if they are larger than this on average.
const KEPT_ENTRY_BYTES: u64 = 64 << 10;
/// Most purges in a row that are left out while a snapshot is sent to a peer. The peer
/// continues with the log after the snapshot, and would otherwise need another snapshot.
const PURGE_DELAYS_MAX: u32 = 64;
/// Longest wait until Raft knows a new checkpoint.
const KNOWN_WITHIN: Duration = Duration::from_secs(5);
/// Pause after a failed checkpoint.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// All rows of a checkpoint are read and checked this long after a start, times the number of the group, and then at
/// this interval.
const VERIFY_AFTER: Duration = Duration::from_secs(5 * 60);
const VERIFY_INTERVAL: Duration = Duration::from_secs(24 * 60 * 60);

/// Statistics of the newest checkpoint.
#[derive(Debug, Clone, Copy)]
pub struct CheckpointStats {
    /// Log index of the last entry in the checkpoint; 0 if there is none.
    pub index: u64,
    /// Time when the checkpoint contained all applied entries; at the earliest the start of this process.
    pub at: Instant,
    /// Duration of the last checkpoint that this process wrote; this and the following fields are zero before the
    /// first one.
    pub took: Duration,
    /// Number of changed rows, and their bytes.
    pub rows: u64,
    pub bytes: u64,
    /// Bytes that were written to disk for them.
    pub disk_bytes: u64,
}

impl CheckpointStats {
    /// Statistics of a checkpoint that was found at start.
    pub(crate) fn from_header(head: Option<&CheckpointHeader>) -> Self {
        let index = head.map_or(0, |head| head.applied.index);
        Self { index, at: Instant::now(), took: Duration::ZERO, rows: 0, bytes: 0, disk_bytes: 0 }
    }
}

/// Writes the checkpoints of one replica.
#[derive(Debug)]
pub(crate) struct Checkpointer {
    pub(crate) checkpoint: Checkpoint,
    pub(crate) shared: SharedState,
    pub(crate) raft: Raft,
    pub(crate) log: GroupLog,
    /// Shared by all groups of the node.
    pub(crate) permits: Arc<Semaphore>,
    pub(crate) every: Duration,
    /// See [`crate::node::Storage::keep_entries`].
    pub(crate) keep_entries: u64,
    pub(crate) stats: watch::Sender<CheckpointStats>,
    pub(crate) purge_delay: PurgeDelay,
}

/// Why a checkpoint was not written.
#[derive(Debug, thiserror::Error)]
enum WriteError {
    #[error(transparent)]
    Blobs(std::io::Error),
    #[error(transparent)]
    File(#[from] CheckpointError),
}

/// Delays the purging of the log while a peer receives a snapshot.
#[derive(Debug, Default)]
pub(crate) struct PurgeDelay {
    /// Number of delivered snapshot parts at the last check.
    parts: AtomicU64,
    checks: AtomicU32,
}

impl PurgeDelay {
    /// Whether a snapshot is being sent and makes progress.
    fn is_needed(&self, counts: &SnapshotCounters) -> bool {
        let parts = counts.parts.load(Ordering::Relaxed);
        let goes_on = self.parts.swap(parts, Ordering::Relaxed) != parts;
        let is_installing = counts.installing.load(Ordering::Relaxed) > 0;
        let held = counts.sending.load(Ordering::Relaxed) > 0 && (goes_on || is_installing);
        let looks = if held { self.checks.load(Ordering::Relaxed) + 1 } else { 0 };
        self.checks.store(looks, Ordering::Relaxed);
        (1..=PURGE_DELAYS_MAX).contains(&looks)
    }
}

impl Checkpointer {
    /// Runs until the Raft core of the replica ends.
    pub(crate) async fn run(self: Arc<Self>) {
        let group = self.checkpoint.group();
        // Spread the first checkpoints of groups that were started together.
        let mut wait = self.every.mul_f64(0.5 + f64::from(group.0 % 16) / 32.0);
        let mut ended = self.raft.server_metrics();
        let mut verify_at = Instant::now() + VERIFY_AFTER * (group.0 + 1);
        let mut unpurged_bytes = 0;
        self.shared.begin_checkpoints();
        loop {
            if Instant::now() >= verify_at {
                verify_at += VERIFY_INTERVAL;
                let checkpoint = self.checkpoint.clone();
                tokio::spawn(async move { checkpoint.verify().await });
            }
            let bytes = tokio::select! {
                bytes = self.shared.checkpoint_due() => Some(bytes),
                () = tokio::time::sleep(wait) => None,
                // An error means that the Raft core has ended.
                () = async { while ended.changed().await.is_ok() {} } => return,
            };
            unpurged_bytes += bytes.unwrap_or(PURGE_BYTES);
            wait = match self.turn().await {
                Ok(()) => {
                    if unpurged_bytes >= PURGE_BYTES {
                        unpurged_bytes = 0;
                        self.purge().await;
                    }
                    self.every
                }
                Err(failure) => {
                    // The log keeps all entries in the meantime, so this only costs disk space.
                    error!(%group, failure, "checkpoint not written");
                    RETRY_PAUSE
                }
            };
        }
    }

    /// Writes a checkpoint when no other group of the node is writing one.
    pub(crate) async fn turn(self: &Arc<Self>) -> Result<(), String> {
        self.write_in_turn(false).await
    }

    /// The same; with `is_whole`, all rows go to a new file.
    pub(crate) async fn write_in_turn(self: &Arc<Self>, is_whole: bool) -> Result<(), String> {
        // A blob store that fails must neither keep the turn from other groups nor make this file suspect.
        self.shared.sync_blobs().await.map_err(|error| error.to_string())?;
        let _one_of_few = self.permits.acquire().await.map_err(|closed| closed.to_string())?;
        let writer = Arc::clone(self);
        let written = tokio::task::spawn_blocking(move || writer.write(is_whole)).await;
        let failure = match written {
            _ if self.checkpoint.is_retired() => return Ok(()),
            Ok(Ok(())) => return Ok(()),
            // The file is untouched, and the next checkpoint takes the frozen rows.
            Ok(Err(WriteError::Blobs(error))) if !is_whole => return Err(error.to_string()),
            Ok(Err(error)) => error.to_string(),
            // The runtime is shutting down, and drops this task next.
            Err(cancelled) if cancelled.is_cancelled() => return std::future::pending().await,
            Err(panicked) => panicked.to_string(),
        };
        // After a failure the next checkpoint is written completely.
        self.checkpoint.mark_suspect(true);
        Err(failure)
    }

    /// Purges the log behind the checkpoint. Raft bounds only the number of the kept entries; this bounds their bytes.
    async fn purge(&self) {
        let Some(applied) = self.checkpoint.head().map(|head| head.applied) else { return };
        let kept = applied.index.saturating_sub(self.keep_entries) + 1..applied.index + 1;
        let bytes = self.keep_entries.saturating_mul(KEPT_ENTRY_BYTES);
        let surplus = self.log.last_before_bytes(kept, bytes);
        let is_new = Some(applied) > self.raft.metrics().borrow_watched().snapshot;
        if !is_new && surplus.is_none() || self.purge_delay.is_needed(self.shared.counts()) {
            return;
        }
        let purged = async {
            if is_new {
                self.raft.trigger().snapshot().await?;
            }
            let Some(surplus) = surplus else { return Ok(()) };
            // Raft purges only up to the checkpoint that it knows. After a timeout, the next turn purges the rest.
            let wait = self.raft.wait(Some(KNOWN_WITHIN));
            if let Err(error) = wait.metrics(|it| it.snapshot >= Some(applied), "checkpoint").await
            {
                debug!(group = %self.checkpoint.group(), %error, "checkpoint not known to Raft yet");
            }
            self.raft.trigger().purge_log(surplus).await
        };
        if let Err(error) = purged.await {
            debug!(group = %self.checkpoint.group(), %error, "log not purged");
        }
    }

    /// Writes a checkpoint if there is anything to write. Blocks.
    fn write(&self, is_whole: bool) -> Result<(), WriteError> {
        let began = Instant::now();
        let whole = is_whole || self.checkpoint.is_suspect();
        let _hold = self.checkpoint.lock();
        if self.checkpoint.is_retired() {
            return Ok(());
        }
        let Some(head) = self.shared.freeze(&self.checkpoint, whole) else {
            self.stats.send_modify(|figures| figures.at = began);
            return Ok(());
        };
        // A start does not apply the entries of a checkpoint again.
        Handle::current().block_on(self.shared.sync_blobs()).map_err(WriteError::Blobs)?;
        let (index, before) = (head.applied.index, self.checkpoint.written());
        let mut rows = 0;
        let bytes = self.checkpoint.write(head, whole, || {
            let taken = self.shared.take(SLICE);
            rows += taken.len() as u64;
            taken
        })?;
        if let Some(reader) = self.checkpoint.reader()? {
            self.shared.saved(reader);
        }
        if whole {
            self.checkpoint.mark_suspect(false);
        }
        let (took, disk_bytes) = (began.elapsed(), self.checkpoint.written() - before);
        let figures = CheckpointStats { index, at: began, took, rows, bytes, disk_bytes };
        let group = self.checkpoint.group();
        debug!(%group, index, rows, bytes, took = ?figures.took, "checkpoint written");
        self.stats.send_replace(figures);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_is_kept_while_a_peer_takes_a_state_and_not_for_ever() {
        let (counts, held) = (SnapshotCounters::default(), PurgeDelay::default());
        assert!(!held.is_needed(&counts), "nothing is sent");
        counts.sending.store(1, Ordering::Relaxed);
        assert!(!held.is_needed(&counts), "nothing gets across");
        for _ in 0..PURGE_DELAYS_MAX {
            counts.parts.fetch_add(1, Ordering::Relaxed);
            assert!(held.is_needed(&counts));
        }
        counts.parts.fetch_add(1, Ordering::Relaxed);
        assert!(!held.is_needed(&counts), "too long");
        assert!(!held.is_needed(&counts), "nothing more gets across");
        counts.parts.fetch_add(1, Ordering::Relaxed);
        assert!(held.is_needed(&counts));
        counts.installing.store(1, Ordering::Relaxed);
        assert!(held.is_needed(&counts), "the peer reads it back");
        counts.sending.store(0, Ordering::Relaxed);
        counts.parts.fetch_add(1, Ordering::Relaxed);
        assert!(!held.is_needed(&counts), "it is there");
    }
}
