//! The checkpoint of one replica: its state after one log entry, in a redb file of its own.
//!
//! Invariants: rows and the log index that they belong to change in one transaction, so the file always holds
//! the state after exactly one entry. Frozen rows (those captured for the next checkpoint) are written before the
//! state machine is replaced: a task that freezes or replaces it holds [`Checkpoint::lock`].

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use bytes::Bytes;
// Versions of skep's rows in the file; redb has its own version for the file format.
use protocol::versions::{CHECKPOINT as FORMAT, CHECKPOINT_MIN as FORMAT_MIN};
use protocol::{GroupId, ReplicaId};
use redb::Database;
use serde::{Deserialize, Serialize};

use crate::state_machine::{RowChange, Scalars, StateMachine};
use crate::types::{LogId, SnapshotMeta, StoredMembership};

pub(crate) use file::FileOptions;
use file::{Failure, open_file};
pub(crate) use reader::Reader;

pub(crate) mod checkpointer;
mod encrypted_pages;
mod file;
mod reader;
mod rows;
pub(crate) mod staging;
pub(crate) mod stream;
mod throttled_file;

#[cfg(test)]
mod tests;

/// A start checks every page of a file up to this size. A larger one is checked in the background, so that the time
/// of a start does not grow with the history.
const CHECKED_BYTES_MAX: u64 = 32 << 20;

/// Reason why a checkpoint cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum CheckpointError {
    /// The disk reported an error.
    #[error("checkpoint {}: {cause}", file.display())]
    Io { file: PathBuf, cause: io::Error },
    /// Acknowledged data may be lost: the replica must be created again from its peers.
    #[error("checkpoint {} is damaged: {detail}", file.display())]
    Damaged { file: PathBuf, detail: String },
    /// The checkpoint was written by another release.
    #[error("checkpoint {} has format {format}, which this release does not know", file.display())]
    Version { file: PathBuf, format: u32 },
}

/// The header of a checkpoint: which state it holds.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct CheckpointHeader {
    format: u32,
    pub(crate) group: GroupId,
    /// The replica that wrote the checkpoint. Another replica of the group on the same node must not use it.
    pub(crate) replica: ReplicaId,
    pub(crate) applied: LogId,
    pub(crate) membership: StoredMembership,
    pub(crate) scalars: Scalars,
}

impl CheckpointHeader {
    pub(crate) fn new(
        group: GroupId,
        replica: ReplicaId,
        applied: LogId,
        membership: StoredMembership,
        scalars: Scalars,
    ) -> Self {
        Self { format: FORMAT, group, replica, applied, membership, scalars }
    }

    pub(crate) fn meta(&self) -> SnapshotMeta {
        SnapshotMeta { last_log_id: Some(self.applied), last_membership: self.membership.clone() }
    }
}

/// A state that was loaded from a checkpoint.
#[derive(Debug)]
pub(crate) struct Loaded {
    pub(crate) head: CheckpointHeader,
    pub(crate) machine: StateMachine,
    /// The file, which `machine` keeps open.
    open: Weak<Database>,
}

/// The checkpoint of one replica. Clones refer to the same file.
#[derive(Debug, Clone)]
pub(crate) struct Checkpoint {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    path: PathBuf,
    group: GroupId,
    replica: ReplicaId,
    /// See [`Checkpoint::lock`].
    write_lock: Mutex<()>,
    /// Header of the checkpoint on disk. Raft's own threads read it, so it is locked only briefly.
    head: Mutex<Option<Arc<CheckpointHeader>>>,
    /// The open database, as long as a state machine or another reader uses it.
    open: Mutex<Weak<Database>>,
    /// See [`Checkpoint::mark_suspect`].
    suspect: AtomicBool,
    /// See [`Checkpoint::retire`].
    is_retired: AtomicBool,
    options: FileOptions,
}

impl Checkpoint {
    /// Opens the checkpoint of a replica and loads its state. Deletes the file if it belongs to another replica of
    /// the group. Blocks.
    pub(crate) fn open(
        dir: &Path,
        group: GroupId,
        replica: ReplicaId,
        options: FileOptions,
    ) -> Result<(Self, Option<Loaded>), CheckpointError> {
        let checkpoint = Self::at(dir, group, replica, options);
        if !checkpoint.inner.path.exists() {
            return Ok((checkpoint, None));
        }
        let loaded = checkpoint.inner.options.pace.waiting_for_space(|| checkpoint.load())?;
        let loaded = loaded.filter(|loaded| loaded.head.replica == replica);
        match &loaded {
            Some(loaded) => {
                *locked(&checkpoint.inner.head) = Some(loaded.head.clone().into());
                *locked(&checkpoint.inner.open) = Weak::clone(&loaded.open);
            }
            None => checkpoint.remove()?,
        }
        Ok((checkpoint, loaded))
    }

    fn at(dir: &Path, group: GroupId, replica: ReplicaId, options: FileOptions) -> Self {
        let path = dir.join(format!("{}.redb", group.0));
        let (write_lock, head, open, suspect, is_retired) = Default::default();
        let inner =
            Inner { path, group, replica, write_lock, head, open, suspect, is_retired, options };
        Self { inner: Arc::new(inner) }
    }

    /// Deletes the checkpoint of the group, whichever replica wrote it.
    pub(crate) fn discard(dir: &Path, group: GroupId) -> Result<(), CheckpointError> {
        Self::at(dir, group, ReplicaId(0), FileOptions::default()).remove()
    }

    /// Moves the checkpoint of the group to another directory, whichever replica wrote it.
    pub(crate) fn set_aside(dir: &Path, group: GroupId, to: &Path) -> Result<(), CheckpointError> {
        let checkpoint = Self::at(dir, group, ReplicaId(0), FileOptions::default());
        let file = checkpoint.inner.path.clone();
        let name = file.file_name().unwrap_or_default();
        match std::fs::rename(&file, to.join(name)).and_then(|()| checkpoint.sync_dir()) {
            Err(cause) if cause.kind() != io::ErrorKind::NotFound => {
                Err(CheckpointError::Io { file, cause })
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Checks that no entries are missing between the checkpoint and the log, which begins after `purged`.
    pub(crate) fn check_log_start(&self, purged: u64) -> Result<(), CheckpointError> {
        let applied = self.head().map_or(0, |head| head.applied.index);
        if applied < purged {
            let detail = format!("it ends at entry {applied}, the log begins after {purged}");
            return Err(CheckpointError::Damaged { file: self.inner.path.clone(), detail });
        }
        Ok(())
    }

    /// Creates the directory of the checkpoints if it is missing.
    pub(crate) fn make_dir(dir: &Path) -> io::Result<()> {
        use std::os::unix::fs::DirBuilderExt as _;
        std::fs::DirBuilder::new().recursive(true).mode(0o700).create(dir)
    }

    pub(crate) fn group(&self) -> GroupId {
        self.inner.group
    }

    pub(crate) fn replica(&self) -> ReplicaId {
        self.inner.replica
    }

    /// The header of the checkpoint on disk.
    pub(crate) fn head(&self) -> Option<Arc<CheckpointHeader>> {
        locked(&self.inner.head).clone()
    }

    /// Must be held from freezing the state machine until the frozen rows are written, and while the state machine
    /// is replaced.
    pub(crate) fn lock(&self) -> MutexGuard<'_, ()> {
        locked(&self.inner.write_lock)
    }

    /// Writes a state in one transaction. `next` returns changed rows until there are none left. If `whole` is set,
    /// these are all rows, and they go to a new file, because the old one may be damaged. The caller holds
    /// [`Self::lock`]. Returns the bytes of the rows. Blocks.
    pub(crate) fn write(
        &self,
        mut head: CheckpointHeader,
        whole: bool,
        next: impl FnMut() -> Vec<RowChange>,
    ) -> Result<u64, CheckpointError> {
        // The first checkpoint also goes to a new file: an incomplete file in its place would look like damage.
        if whole || self.head().is_none() {
            return self.rewrite(head, next);
        }
        let database = self.database()?;
        let written =
            self.inner.options.pace.waiting_for_space(|| file::write(&database, &mut head, next));
        let written = written.map_err(|error| self.failure(error))?;
        *locked(&self.inner.head) = Some(head.into());
        Ok(written)
    }

    fn rewrite(
        &self,
        mut head: CheckpointHeader,
        next: impl FnMut() -> Vec<RowChange>,
    ) -> Result<u64, CheckpointError> {
        let path = self.inner.path.with_extension("new");
        let failed = |failure: Failure| failure.of(path.clone());
        self.remove_unfinished()?;
        let write = || {
            let database = open_file(&path, false, &self.inner.options).map_err(failed)?;
            let written = file::write(&database, &mut head, next).map_err(failed)?;
            drop(database);
            self.replace_file(&path, head, Weak::new()).map(|()| written)
        };
        // A file that has filled the disk must not stay.
        write().or_else(|error| self.remove_unfinished().and(Err(error)))
    }

    fn remove_unfinished(&self) -> Result<(), CheckpointError> {
        let file = self.inner.path.with_extension("new");
        match std::fs::remove_file(&file) {
            Err(cause) if cause.kind() != io::ErrorKind::NotFound => {
                Err(CheckpointError::Io { file, cause })
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// The size of the file; 0 if there is none.
    pub(crate) fn file_bytes(&self) -> u64 {
        std::fs::metadata(&self.inner.path).map_or(0, |file| file.len())
    }

    /// Keeps a write that has begun, or waits for its turn, from bringing the file back after its deletion.
    pub(crate) fn retire(&self) {
        let _no_replacement = locked(&self.inner.open);
        self.inner.is_retired.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_retired(&self) -> bool {
        self.inner.is_retired.load(Ordering::Relaxed)
    }

    /// Bytes that this process has written to disk for this checkpoint.
    pub(crate) fn written(&self) -> u64 {
        self.inner.options.pace.written.load(Ordering::Relaxed)
    }

    /// Marks the file as possibly damaged, so that the next checkpoint rewrites it completely.
    pub(crate) fn mark_suspect(&self, suspect: bool) {
        self.inner.suspect.store(suspect, Ordering::Relaxed);
    }

    pub(crate) fn is_suspect(&self) -> bool {
        self.inner.suspect.load(Ordering::Relaxed)
    }

    /// Reads all rows in the background, and marks the file as suspect if they do not match their totals.
    pub(crate) async fn verify(&self) {
        let checkpoint = self.clone();
        let verify = move || match checkpoint.reader()? {
            Some(reader) => reader.verify().map_err(|failure| checkpoint.failure(failure)),
            None => Ok(()),
        };
        // redb panics on some kinds of damage.
        let failure = match crate::background::run(verify).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => error.to_string(),
            Err(panicked) => panicked.to_string(),
        };
        tracing::error!(group = %self.group(), failure, "checkpoint is corrupt; rewriting it");
        self.mark_suspect(true);
    }

    /// Opens the state on disk for reading.
    pub(crate) fn reader(&self) -> Result<Option<Reader>, CheckpointError> {
        if self.head().is_none() {
            return Ok(None);
        }
        let reader = Reader::open(self.database()?, &self.inner.path);
        reader.map(Some).map_err(|failure| self.failure(failure))
    }

    /// Replaces this file by a received snapshot. The caller holds [`Self::lock`].
    pub(crate) fn adopt(&self, file: &Path, loaded: &Loaded) -> Result<(), CheckpointError> {
        self.replace_file(file, loaded.head.clone(), Weak::clone(&loaded.open))
    }

    fn replace_file(
        &self,
        file: &Path,
        head: CheckpointHeader,
        database: Weak<Database>,
    ) -> Result<(), CheckpointError> {
        let mut open = locked(&self.inner.open);
        if self.is_retired() {
            let cause = io::Error::other("its replica is retired");
            return Err(CheckpointError::Io { file: self.inner.path.clone(), cause });
        }
        let moved = std::fs::rename(file, &self.inner.path).and_then(|()| self.sync_dir());
        moved.map_err(|cause| CheckpointError::Io { file: self.inner.path.clone(), cause })?;
        *open = database;
        *locked(&self.inner.head) = Some(head.into());
        Ok(())
    }

    /// Removes the file.
    pub(crate) fn remove(&self) -> Result<(), CheckpointError> {
        *locked(&self.inner.open) = Weak::new();
        *locked(&self.inner.head) = None;
        self.remove_unfinished()?;
        match std::fs::remove_file(&self.inner.path).and_then(|()| self.sync_dir()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed
                .map_err(|cause| CheckpointError::Io { file: self.inner.path.clone(), cause }),
        }
    }

    fn sync_dir(&self) -> io::Result<()> {
        let dir = self.inner.path.parent().unwrap_or_else(|| Path::new("."));
        std::fs::File::open(dir)?.sync_all()
    }

    /// The open database, shared by all its users.
    fn database(&self) -> Result<Arc<Database>, CheckpointError> {
        let mut shared = locked(&self.inner.open);
        if let Some(open) = shared.upgrade() {
            return Ok(open);
        }
        let opened = open_file(&self.inner.path, false, &self.inner.options);
        let opened = Arc::new(opened.map_err(|error| self.failure(error))?);
        *shared = Arc::downgrade(&opened);
        Ok(opened)
    }

    fn load(&self) -> Result<Option<Loaded>, CheckpointError> {
        let Inner { path, options, group, .. } = &*self.inner;
        let damaged = |detail| CheckpointError::Damaged { file: path.clone(), detail };
        let marker = file::suspect_marker(path);
        let is_suspect = marker.exists();
        let is_small = std::fs::metadata(path).is_ok_and(|file| file.len() <= CHECKED_BYTES_MAX);
        let load = || {
            let database = Arc::new(open_file(path, is_suspect || is_small, options)?);
            if is_suspect && file::complete(&database)? {
                Reader::open(Arc::clone(&database), path)?.verify()?;
            }
            reader::load(database, path)
        };
        // redb panics on some kinds of damage.
        let loaded = catch_unwind(AssertUnwindSafe(load))
            .map_err(|_| damaged("a page cannot be read".to_owned()))?;
        let loaded = loaded.map_err(|failure| self.failure(failure))?;
        if let Some(other) = loaded.as_ref().filter(|loaded| loaded.head.group != *group) {
            return Err(damaged(format!("it belongs to group {}", other.head.group)));
        }
        if is_suspect {
            std::fs::remove_file(&marker)
                .map_err(|cause| CheckpointError::Io { file: marker, cause })?;
        }
        Ok(loaded)
    }

    fn failure(&self, failure: Failure) -> CheckpointError {
        failure.of(self.inner.path.clone())
    }
}

/// A row as stored: table number and key, and value. Rows are copied as bytes and not decoded.
pub(crate) type Row = (Bytes, Bytes);

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // redb may panic on a damaged file, but the values behind these locks stay valid.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
