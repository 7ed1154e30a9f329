//! Sends a snapshot to a replica that lags so far that the log no longer reaches back to it.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use openraft::raft::SnapshotResponse;
use protocol::{GroupId, NodeId, ReplicaId, codec};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tracing::{debug, info};

use super::staging::ReceivedSnapshot;
use super::{Checkpoint, CheckpointError, CheckpointHeader, Reader, Row, locked};
use crate::apply::SnapshotCounters;
use crate::background;
use crate::network::{CallError, Class, Kind, Peers};
use crate::types::{LogId, Snapshot, TypeConfig, Vote};

/// Most snapshots that a node sends at the same time.
const STREAMS_MAX: usize = 2;
/// Bytes of rows in one request, about a millisecond of work for either node.
const PART_BYTES: usize = 128 * 1024;
/// The same for an urgent snapshot, which the pauses of a busy node must not hold up, and for a node in another region,
/// where each request takes a round trip.
const LARGE_PART_BYTES: usize = 2 << 20;
/// Bandwidth limits for all snapshots that a node sends together. The rate is as low as [`SENT_WITHIN_S`]
/// allows, so that requests are not affected.
const BYTES_PER_S_MIN: u64 = 4 << 20;
pub(crate) const BYTES_PER_S_MAX: u64 = 32 << 20;
/// Target duration of one transfer in seconds.
const SENT_WITHIN_S: u64 = 10;
/// Pause after each part, as a multiple of the time it took from disk to disk: if that is slow, other work
/// needs the CPU.
const SEND_PAUSE_FACTOR: u32 = 6;
/// Longest pause between two parts. The transfer must end before the log after the snapshot is purged.
const SEND_PAUSE_MAX: Duration = Duration::from_millis(100);
/// Longest pause between two snapshots, so that a node that needs all of them has them within half a minute.
/// Each is synced as a new file, which delays the log of the receiver.
const SNAPSHOT_PAUSE_MAX: Duration = Duration::from_secs(2);
const PART_TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit for the receiver to read the snapshot back and install it, plus time for its size.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(120);
/// A transfer without progress for this long is cancelled; the next one resumes it.
const STALL_TIMEOUT: Duration = Duration::from_secs(20);
const PAUSE: Duration = Duration::from_millis(250);
/// A snapshot stays open for this long after use, so that the next attempt can resume it.
const RESUME_WITHIN: Duration = Duration::from_secs(60);

/// A snapshot: a local one to send, or a received one to install.
#[derive(Debug)]
pub enum SnapshotData {
    Local(SnapshotSource),
    Received(Box<ReceivedSnapshot>),
}

impl SnapshotData {
    pub(crate) fn into_arrived(self) -> Result<ReceivedSnapshot, CheckpointError> {
        match self {
            Self::Received(arrived) => Ok(*arrived),
            Self::Local(outgoing) => {
                let cause = io::Error::other("own snapshots are not installed");
                let file = outgoing.checkpoint.inner.path.clone();
                Err(CheckpointError::Io { file, cause })
            }
        }
    }
}

/// The source of snapshots of one replica. Clones share the open file.
#[derive(Debug, Clone)]
pub struct SnapshotSource {
    checkpoint: Checkpoint,
    counts: Arc<SnapshotCounters>,
    open: Arc<Mutex<Option<OpenReader>>>,
}

/// An open checkpoint that transfers reuse until a deadline.
#[derive(Debug)]
struct OpenReader {
    reader: Arc<Reader>,
    until: Instant,
}

impl SnapshotSource {
    pub(crate) fn new(checkpoint: Checkpoint, counts: Arc<SnapshotCounters>) -> Self {
        Self { checkpoint, counts, open: Arc::default() }
    }

    /// The newest checkpoint as a snapshot.
    pub(crate) fn current(&self) -> io::Result<Option<Snapshot>> {
        // Close the file if the kept snapshot has expired. Only try to lock: Raft waits for this function, and another
        // task holds the lock while it opens a file.
        if let Ok(mut held) = self.open.try_lock() {
            held.take_if(|held| Instant::now() >= held.until);
        }
        let snapshot = SnapshotData::Local(self.clone());
        Ok(self.checkpoint.head().map(|head| Snapshot { meta: head.meta(), snapshot }))
    }

    /// The snapshot that was recently being sent, or the newest one. It is never older than `least`: Raft relies on
    /// the peer having all entries up to there after it has installed the snapshot.
    pub(super) fn reader(&self, least: Option<LogId>) -> Result<Arc<Reader>, CheckpointError> {
        let mut held = locked(&self.open);
        let until = Instant::now() + RESUME_WITHIN;
        let reaches = |held: &OpenReader| Some(held.reader.head().applied) >= least;
        let fresh = |held: &&mut OpenReader| Instant::now() < held.until && reaches(held);
        if let Some(held) = held.as_mut().filter(fresh) {
            held.until = until;
            return Ok(Arc::clone(&held.reader));
        }
        let reader = self.checkpoint.reader()?.ok_or_else(|| CheckpointError::Damaged {
            file: self.checkpoint.inner.path.clone(),
            detail: "it is gone".to_owned(),
        })?;
        let reader = Arc::new(reader);
        *held = Some(OpenReader { reader: Arc::clone(&reader), until });
        Ok(reader)
    }

    fn release(&self) {
        *locked(&self.open) = None;
    }

    /// Checks a checkpoint that a peer rejected. If it cannot be read here either, the next checkpoint is written
    /// completely and sent to the peer.
    pub(super) async fn verify_checkpoint(&self) {
        self.release();
        self.checkpoint.verify().await;
    }
}

/// Limits of all snapshot transfers of a node.
#[derive(Debug)]
pub(crate) struct SendLimiter {
    permits: Arc<Semaphore>,
    /// Earliest time for the next bytes.
    free_at: Mutex<Instant>,
}

impl SendLimiter {
    pub(crate) fn new() -> Arc<Self> {
        let permits = Arc::new(Semaphore::new(STREAMS_MAX));
        Arc::new(Self { permits, free_at: Mutex::new(Instant::now()) })
    }

    /// Waits until this many bytes may be sent.
    pub(crate) async fn throttle(&self, bytes: usize, bytes_per_s: u64) {
        let at = {
            let mut free_at = locked(&self.free_at);
            let at = (*free_at).max(Instant::now());
            *free_at = at + Duration::from_secs_f64(bytes as f64 / bytes_per_s as f64);
            at
        };
        tokio::time::sleep_until(at).await;
    }
}

/// Counts a transfer as running until it is dropped.
struct SendGuard<'c>(&'c AtomicU64);

impl<'c> SendGuard<'c> {
    fn begin(running: &'c AtomicU64) -> Self {
        running.fetch_add(1, Ordering::Relaxed);
        Self(running)
    }
}

impl Drop for SendGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// First request of a transfer: asks how many rows of the snapshot have arrived.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Begin {
    pub(crate) head: CheckpointHeader,
}

/// Rows that follow the key `after`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Part {
    pub(crate) applied: LogId,
    pub(crate) after: Bytes,
    pub(crate) rows: Vec<Row>,
}

/// Last request of a transfer: all rows have arrived.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Install {
    /// The replica that must install it; no other replica of the group may.
    pub(crate) replica: ReplicaId,
    pub(crate) vote: Vote,
    pub(crate) applied: LogId,
}

/// Sends snapshots of one group to one peer.
#[derive(Debug)]
pub(crate) struct Sender {
    pub(crate) peers: Arc<Peers>,
    pub(crate) streams: Arc<SendLimiter>,
    pub(crate) node: NodeId,
    pub(crate) group: GroupId,
    pub(crate) replica: ReplicaId,
    /// Whether the group has too few voters to survive the loss of one.
    pub(crate) is_urgent: bool,
}

impl Sender {
    /// Sends a snapshot of `least` or later, and waits until the peer has installed it.
    pub(crate) async fn send(
        &self,
        vote: Vote,
        outgoing: &SnapshotSource,
        least: Option<LogId>,
    ) -> Result<SnapshotResponse<TypeConfig>, CallError> {
        let (node, group) = (self.node, self.group);
        let places = Arc::clone(&self.streams.permits);
        let place = places.acquire_owned().await.map_err(|_| self.broken("closed"))?;
        let began = Instant::now();
        let ours = outgoing.clone();
        // Not on a background thread, because Raft's requests for the newest snapshot wait for the same lock.
        let reader = tokio::task::spawn_blocking(move || ours.reader(least)).await;
        let reader = reader.map_err(|error| self.broken(&error.to_string()))?;
        let reader = reader.map_err(|error| self.broken(&error.to_string()))?;
        let applied = reader.head().applied;
        info!(%group, %node, index = applied.index, "sending snapshot to peer");
        // Counted until it is installed, because the peer continues with the log from there.
        let _leaving = SendGuard::begin(&outgoing.counts.sending);
        let sent = async {
            let bytes = self.send_rows(&reader, &outgoing.counts).await?;
            let _installing = SendGuard::begin(&outgoing.counts.installing);
            let install = Install { replica: self.replica, vote, applied };
            let timeout = INSTALL_TIMEOUT + Duration::from_secs(reader.bytes() / BYTES_PER_S_MIN);
            let installed = self.ask(Kind::SnapshotInstall, &install, timeout).await?;
            Ok((bytes, installed))
        };
        let (bytes, installed) = match sent.await {
            Ok(sent) => sent,
            Err(error) => {
                if matches!(error, CallError::Refused { .. }) {
                    outgoing.verify_checkpoint().await;
                }
                return Err(error);
            }
        };
        outgoing.release();
        outgoing.counts.sent.fetch_add(1, Ordering::Relaxed);
        let took = began.elapsed();
        info!(%group, %node, bytes, ?took, "snapshot installed on peer");
        tokio::spawn(async move {
            tokio::time::sleep((took * SEND_PAUSE_FACTOR).min(SNAPSHOT_PAUSE_MAX)).await;
            drop(place);
        });
        Ok(installed)
    }

    /// Sends the rows that the peer does not have yet, and resumes after interruptions.
    async fn send_rows(
        &self,
        reader: &Arc<Reader>,
        counts: &SnapshotCounters,
    ) -> Result<u64, CallError> {
        let mut sent = 0;
        let mut progress = Instant::now();
        loop {
            let before = sent;
            let attempt = self.send_rest(reader, counts, &mut sent).await;
            if sent > before {
                progress = Instant::now();
            }
            match attempt {
                Ok(()) => return Ok(sent),
                Err(error) if progress.elapsed() > STALL_TIMEOUT => return Err(error),
                Err(error) => {
                    debug!(group = %self.group, node = %self.node, %error, "resuming snapshot transfer after an error")
                }
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn send_rest(
        &self,
        reader: &Arc<Reader>,
        counts: &SnapshotCounters,
        sent: &mut u64,
    ) -> Result<(), CallError> {
        let bytes_per_s = reader.bytes() / SENT_WITHIN_S;
        let bytes_per_s = bytes_per_s.clamp(BYTES_PER_S_MIN, BYTES_PER_S_MAX);
        let is_large = self.is_urgent || self.peers.is_far(self.node);
        let most = if is_large { LARGE_PART_BYTES } else { PART_BYTES };
        let begin = Begin { head: reader.head().clone() };
        let applied = begin.head.applied;
        let mut after: Bytes = self.ask(Kind::SnapshotBegin, &begin, PART_TIMEOUT).await?;
        loop {
            let began = Instant::now();
            let (source, from) = (Arc::clone(reader), after.clone());
            let rows = background::run(move || source.rows(&from, most)).await;
            let rows = rows.map_err(|error| self.broken(&error.to_string()))?;
            let rows = rows.map_err(|error| self.broken(&error.to_string()))?;
            let Some(last) = rows.last().map(|(key, _)| key.clone()) else { return Ok(()) };
            let bytes: usize = rows.iter().map(|(key, value)| key.len() + value.len()).sum();
            let read_in = began.elapsed();
            self.streams.throttle(bytes, bytes_per_s).await;
            let began = Instant::now();
            let part = Part { applied, after, rows };
            let () = self.ask(Kind::SnapshotPart, &part, PART_TIMEOUT).await?;
            *sent += bytes as u64;
            counts.parts.fetch_add(1, Ordering::Relaxed);
            after = last;
            let rest = (read_in + began.elapsed()) * SEND_PAUSE_FACTOR;
            tokio::time::sleep(rest.min(SEND_PAUSE_MAX)).await;
        }
    }

    async fn ask<Q: Serialize, A: DeserializeOwned>(
        &self,
        kind: Kind,
        request: &Q,
        timeout: Duration,
    ) -> Result<A, CallError> {
        let body = codec::encode(request).map_err(|error| self.broken(&error.to_string()))?;
        let body = Bytes::from(body);
        let call = self.peers.call(self.node, Class::Snapshot, kind, self.group, body, timeout);
        codec::decode(&call.await?).map_err(|error| self.broken(&error.to_string()))
    }

    fn broken(&self, why: &str) -> CallError {
        CallError::Refused { node: self.node, why: why.to_owned() }
    }
}
