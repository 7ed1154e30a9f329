//! Receives snapshots from other nodes and stages them in a file until they are complete.
//!
//! The state after a log entry is the same on all replicas, so an interrupted transfer can continue where it
//! ended, even from another sender.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use encryption::Keyring;
use protocol::GroupId;
use redb::{Database, WriteTransaction};
use tokio::time::Instant;

use super::{
    Checkpoint, CheckpointError, CheckpointHeader, Failure, FileOptions, Loaded, Row, file, locked,
    open_file, reader, rows,
};
use crate::types::LogId;

/// Most snapshots that a node receives at the same time, from all senders together.
const INCOMING_SNAPSHOTS_MAX: usize = 2;
/// Pause between two syncs of a staged file, as a multiple of the duration of a sync. Requests wait for syncs
/// of the log on the same disk, but not for this file.
const SYNC_PAUSE_FACTOR: u32 = 4;
/// A transfer without a new part for this long has lost its sender and gives up its slot.
const ABANDONED_AFTER: Duration = Duration::from_secs(5);

/// Reason why a part of a snapshot is rejected.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StagingError {
    /// The sender must ask first how much has arrived.
    #[error("this part is out of order")]
    OutOfOrder,
    /// The sender may retry when another transfer has ended.
    #[error("{INCOMING_SNAPSHOTS_MAX} other snapshots are being received")]
    Busy,
    #[error(transparent)]
    Checkpoint(#[from] CheckpointError),
}

/// Snapshots that this node is receiving, one per group.
#[derive(Debug)]
pub(crate) struct IncomingSnapshots {
    dir: PathBuf,
    keys: Keyring,
    of: Mutex<BTreeMap<GroupId, Arc<Mutex<IncomingSnapshot>>>>,
}

/// The progress of an unfinished snapshot transfer.
struct IncomingSnapshot {
    head: CheckpointHeader,
    file: StagingFile,
    /// Key of the last received row.
    last: Bytes,
    /// Time of the last part.
    received_at: Instant,
}

impl std::fmt::Debug for IncomingSnapshot {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} at {}", self.head.group, self.head.applied)
    }
}

impl IncomingSnapshots {
    /// Deletes partial snapshots in `dir` that an earlier process left.
    pub(crate) fn open(dir: &Path, keys: Keyring) -> std::io::Result<Self> {
        for entry in std::fs::read_dir(dir)? {
            let path = entry?.path();
            if path.extension().is_some_and(|extension| extension == "incoming") {
                std::fs::remove_file(path)?;
            }
        }
        Ok(Self { dir: dir.to_owned(), keys, of: Mutex::default() })
    }

    /// Deletes the transfers that have lost their sender.
    pub(crate) fn remove_abandoned(&self) {
        locked(&self.of)
            .retain(|_, arrival| locked(arrival).received_at.elapsed() < ABANDONED_AFTER);
    }

    /// Begins or resumes a transfer; returns the key of the last received row.
    pub(crate) fn begin(
        &self,
        group: GroupId,
        head: CheckpointHeader,
    ) -> Result<Bytes, StagingError> {
        let mut all = locked(&self.of);
        if let Some(arrival) = all.get(&group) {
            let mut arrival = locked(arrival);
            if arrival.head.applied == head.applied {
                arrival.received_at = Instant::now();
                return Ok(arrival.last.clone());
            }
        }
        // Delete the old file first, because the new one has the same name.
        all.remove(&group);
        let comes = |arrival: &Mutex<IncomingSnapshot>| {
            locked(arrival).received_at.elapsed() < ABANDONED_AFTER
        };
        if all.values().filter(|arrival| comes(arrival)).count() >= INCOMING_SNAPSHOTS_MAX {
            return Err(StagingError::Busy);
        }
        let file = StagingFile::create(self.dir.join(group.to_string()), &self.keys)?;
        let (last, received_at) = (Bytes::new(), Instant::now());
        let arrival = IncomingSnapshot { head, file, last, received_at };
        all.insert(group, Arc::new(Mutex::new(arrival)));
        Ok(Bytes::new())
    }

    /// Receives the rows that follow the key `after`.
    pub(crate) fn receive(
        &self,
        group: GroupId,
        applied: LogId,
        after: &[u8],
        rows: &[Row],
    ) -> Result<(), StagingError> {
        let arrival = self.arrival(group)?;
        let mut arrival = locked(&arrival);
        if arrival.head.applied != applied || arrival.last[..] != *after {
            return Err(StagingError::OutOfOrder);
        }
        arrival.file.receive(rows)?;
        arrival.received_at = Instant::now();
        if let Some((key, _)) = rows.last() {
            arrival.last = Bytes::copy_from_slice(key);
        }
        Ok(())
    }

    /// Completes a transfer: makes the state durable for the replica of checkpoint `of`, and reads it back.
    pub(crate) fn finish(
        &self,
        of: &Checkpoint,
        applied: LogId,
    ) -> Result<ReceivedSnapshot, StagingError> {
        let group = of.group();
        let arrival = self.arrival(group)?;
        if locked(&arrival).head.applied != applied {
            return Err(StagingError::OutOfOrder);
        }
        locked(&self.of).remove(&group);
        // If another request still adds rows, the parts are out of order.
        let arrival = Arc::try_unwrap(arrival).map_err(|_| StagingError::OutOfOrder)?;
        let arrival = arrival.into_inner().unwrap_or_else(|_| std::process::abort());
        let head = CheckpointHeader { replica: of.replica(), ..arrival.head };
        Ok(arrival.file.finish(&head, Some(of))?)
    }

    /// Simulates a sender that has been silent for a long time.
    #[cfg(test)]
    pub(super) fn abandon(&self, group: GroupId) {
        let arrival = self.arrival(group).unwrap();
        locked(&arrival).received_at -= ABANDONED_AFTER;
    }

    fn arrival(&self, group: GroupId) -> Result<Arc<Mutex<IncomingSnapshot>>, StagingError> {
        locked(&self.of).get(&group).cloned().ok_or(StagingError::OutOfOrder)
    }
}

/// A new file that gets all rows of a state, from a peer or from a backup.
pub(crate) struct StagingFile {
    /// One transaction for all received rows. With one per part, pages were written four times, and the syncs of
    /// the log waited for them. Declared before `database`, which must be dropped after it.
    rows: WriteTransaction,
    database: Database,
    staged: Staged,
    keys: Keyring,
}

impl std::fmt::Debug for StagingFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.staged.fmt(f)
    }
}

impl StagingFile {
    /// Creates the file `STEM.incoming`.
    pub(crate) fn create(stem: PathBuf, keys: &Keyring) -> Result<Self, CheckpointError> {
        let staged = Staged { path: stem.with_extension("incoming") };
        let mut options = FileOptions::with_keys(keys);
        options.pace.pause_factor = SYNC_PAUSE_FACTOR;
        let begun = open_file(&staged.path, false, &options)
            .and_then(|database| Ok((database.begin_write()?, database)));
        let (rows, database) = begun.map_err(|failure| staged.failure(failure))?;
        let file = Self { rows, database, staged, keys: keys.clone() };
        // Creates the table even if the state has no rows.
        file.receive(&[])?;
        Ok(file)
    }

    pub(crate) fn receive(&self, rows: &[Row]) -> Result<(), CheckpointError> {
        rows::receive(&self.rows, rows).map_err(|failure| self.staged.failure(failure))
    }

    /// Makes the state durable and reads it back, which proves that it is complete. It may then replace `of`.
    pub(crate) fn finish(
        self,
        head: &CheckpointHeader,
        of: Option<&Checkpoint>,
    ) -> Result<ReceivedSnapshot, CheckpointError> {
        let Self { rows, database, staged, keys } = self;
        let options =
            of.map_or_else(|| FileOptions::with_keys(&keys), |of| of.inner.options.clone());
        let read_back = || {
            file::commit(rows, head, None)?;
            drop(database);
            let database = Arc::new(open_file(&staged.path, false, &options)?);
            let path = of.map_or(&staged.path, |of| &of.inner.path);
            reader::load(database, path)?.ok_or(Failure::Missing("header"))
        };
        let loaded = read_back().map_err(|failure| staged.failure(failure))?;
        Ok(ReceivedSnapshot { staged, loaded })
    }
}

/// A complete and verified snapshot. Raft never gets one that could be damaged.
#[derive(Debug)]
pub struct ReceivedSnapshot {
    pub(crate) staged: Staged,
    /// The state that was read back from the file.
    pub(crate) loaded: Loaded,
}

/// A staged file beside the checkpoint. It is deleted unless it becomes the checkpoint.
#[derive(Debug)]
pub(crate) struct Staged {
    path: PathBuf,
}

impl Staged {
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    fn failure(&self, failure: Failure) -> CheckpointError {
        failure.of(self.path.clone())
    }
}

impl Drop for Staged {
    fn drop(&mut self) {
        match std::fs::remove_file(&self.path) {
            Ok(()) => {}
            // The file has become the checkpoint.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => {
                tracing::warn!(file = %self.path.display(), %error, "temporary file not removed")
            }
        }
    }
}
