//! The checkpoint of one replica: its state after one log entry, in a redb file of its own.
//!
//! Invariants: rows and the log index that they belong to change in one transaction, so the file always holds
//! the state after exactly one entry. Frozen rows (those captured for the next checkpoint) are written before the
//! state machine is replaced: a task that freezes or replaces it holds [`Checkpoint::lock`].

use std::io;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use protocol::codec::{self, CodecError};
// Versions of skep's rows in the file; redb has its own version for the file format.
use protocol::versions::{CHECKPOINT as FORMAT, CHECKPOINT_MIN as FORMAT_MIN};
use protocol::{GroupId, ReplicaId};
use redb::backends::FileBackend;
use redb::{Database, ReadTransaction, ReadableDatabase as _, TableDefinition, WriteTransaction};
use serde::{Deserialize, Serialize};

use crate::background;
use crate::state_machine::{RowChange, Scalars, StateMachine};
use crate::types::{LogId, SnapshotMeta, StoredMembership};

use throttled_file::{ThrottledFile, WriteThrottle};

pub(crate) mod checkpointer;
mod rows;
pub(crate) mod staging;
pub(crate) mod stream;
mod throttled_file;

#[cfg(test)]
mod tests;

/// Size of redb's page cache while a file is open.
const CACHE_BYTES: usize = 8 << 20;
/// Longest wait until the previous user has closed a file, and the interval between two attempts.
const CLOSED_WITHIN: Duration = Duration::from_secs(60);
const CLOSED_CHECK_INTERVAL: Duration = Duration::from_millis(5);
/// The table with the header.
const HEAD: TableDefinition<'_, (), &[u8]> = TableDefinition::new("head");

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
    /// The open database; closed when unused, so that idle groups use no memory.
    open: Mutex<Weak<Database>>,
    /// See [`Checkpoint::mark_suspect`].
    suspect: AtomicBool,
    pace: WriteThrottle,
}

impl Checkpoint {
    /// Opens the checkpoint of a replica and loads its state. Deletes the file if it belongs to another replica of
    /// the group. Blocks.
    pub(crate) fn open(
        dir: &Path,
        group: GroupId,
        replica: ReplicaId,
    ) -> Result<(Self, Option<Loaded>), CheckpointError> {
        let checkpoint = Self::at(dir, group, replica);
        if !checkpoint.inner.path.exists() {
            return Ok((checkpoint, None));
        }
        let loaded = checkpoint.load()?.filter(|loaded| loaded.head.replica == replica);
        match &loaded {
            Some(loaded) => *locked(&checkpoint.inner.head) = Some(loaded.head.clone().into()),
            None => checkpoint.remove()?,
        }
        Ok((checkpoint, loaded))
    }

    fn at(dir: &Path, group: GroupId, replica: ReplicaId) -> Self {
        let path = dir.join(format!("{}.redb", group.0));
        let (write_lock, head, open, suspect, pace) = Default::default();
        let inner = Inner { path, group, replica, write_lock, head, open, suspect, pace };
        Self { inner: Arc::new(inner) }
    }

    /// Deletes the checkpoint of the group, whichever replica wrote it.
    pub(crate) fn discard(dir: &Path, group: GroupId) -> Result<(), CheckpointError> {
        Self::at(dir, group, ReplicaId(0)).remove()
    }

    /// Moves the checkpoint of the group to another directory, whichever replica wrote it.
    pub(crate) fn set_aside(dir: &Path, group: GroupId, to: &Path) -> Result<(), CheckpointError> {
        let checkpoint = Self::at(dir, group, ReplicaId(0));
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
        head: CheckpointHeader,
        whole: bool,
        next: impl FnMut() -> Vec<RowChange>,
    ) -> Result<u64, CheckpointError> {
        // The first checkpoint also goes to a new file: an incomplete file in its place would look like damage.
        if whole || self.head().is_none() {
            return self.rewrite(head, next);
        }
        let database = self.database()?;
        let written = write(&database, &head, next).map_err(|error| self.failure(error))?;
        *locked(&self.inner.head) = Some(head.into());
        Ok(written)
    }

    fn rewrite(
        &self,
        head: CheckpointHeader,
        next: impl FnMut() -> Vec<RowChange>,
    ) -> Result<u64, CheckpointError> {
        let path = self.inner.path.with_extension("new");
        let failed = |failure: Failure| failure.of(path.clone());
        match std::fs::remove_file(&path) {
            Err(cause) if cause.kind() != io::ErrorKind::NotFound => {
                return Err(CheckpointError::Io { file: path, cause });
            }
            Ok(()) | Err(_) => {}
        }
        let database = open_file(&path, false, &self.inner.pace).map_err(failed)?;
        let written = write(&database, &head, next).map_err(failed)?;
        drop(database);
        self.adopt(&path, head)?;
        Ok(written)
    }

    /// Bytes that this process has written to disk for this checkpoint.
    pub(crate) fn written(&self) -> u64 {
        self.inner.pace.written.load(Ordering::Relaxed)
    }

    /// Marks the file as possibly damaged, so that the next checkpoint rewrites it completely.
    pub(crate) fn mark_suspect(&self, suspect: bool) {
        self.inner.suspect.store(suspect, Ordering::Relaxed);
    }

    pub(crate) fn is_suspect(&self) -> bool {
        self.inner.suspect.load(Ordering::Relaxed)
    }

    /// Reads all rows. Blocks. redb panics on some kinds of damage.
    fn verify(&self) -> Result<(), CheckpointError> {
        let Some(reader) = self.reader()? else { return Ok(()) };
        let read = rows::load(&reader.transaction, &reader.head);
        read.map(drop).map_err(|failure| self.failure(failure))
    }

    /// Opens the state on disk for reading. It does not change while the reader exists.
    pub(crate) fn reader(&self) -> Result<Option<Reader>, CheckpointError> {
        let Some(head) = self.head() else { return Ok(None) };
        let database = self.database()?;
        let transaction = database.begin_read().map_err(|error| self.failure(error.into()))?;
        // A newer checkpoint may have been written in the meantime: take the header from the transaction.
        let head = match read_head(&transaction).map_err(|error| self.failure(error))? {
            Some(bytes) => Arc::new(self.parse_head(&bytes)?),
            None => head,
        };
        let bytes = std::fs::metadata(&self.inner.path);
        let bytes = bytes.map_err(|error| self.failure(redb::Error::Io(error).into()))?.len();
        Ok(Some(Reader { head, transaction, bytes, _open: Open(Some(database)) }))
    }

    /// Replaces this file by a received snapshot or a rewritten checkpoint. The caller holds [`Self::lock`].
    pub(crate) fn adopt(&self, file: &Path, head: CheckpointHeader) -> Result<(), CheckpointError> {
        let mut open = locked(&self.inner.open);
        let moved = std::fs::rename(file, &self.inner.path).and_then(|()| self.sync_dir());
        moved.map_err(|cause| CheckpointError::Io { file: self.inner.path.clone(), cause })?;
        *open = Weak::new();
        *locked(&self.inner.head) = Some(head.into());
        Ok(())
    }

    /// Removes the file.
    pub(crate) fn remove(&self) -> Result<(), CheckpointError> {
        *locked(&self.inner.open) = Weak::new();
        *locked(&self.inner.head) = None;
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
        let opened = open_file(&self.inner.path, false, &self.inner.pace);
        let opened = Arc::new(opened.map_err(|error| self.failure(error))?);
        *shared = Arc::downgrade(&opened);
        Ok(opened)
    }

    fn load(&self) -> Result<Option<Loaded>, CheckpointError> {
        let path = &self.inner.path;
        let database = open_file(path, true, &self.inner.pace);
        let database = database.map_err(|error| self.failure(error))?;
        let transaction = database.begin_read().map_err(|error| self.failure(error.into()))?;
        let Some(bytes) = read_head(&transaction).map_err(|error| self.failure(error))? else {
            // The first transaction was interrupted.
            return Ok(None);
        };
        let head = self.parse_head(&bytes)?;
        let machine = rows::load(&transaction, &head).map_err(|error| self.failure(error))?;
        Ok(Some(Loaded { head, machine }))
    }

    fn parse_head(&self, bytes: &[u8]) -> Result<CheckpointHeader, CheckpointError> {
        let file = self.inner.path.clone();
        let Some((format, head)) = bytes.split_first_chunk() else {
            return Err(self.failure(Failure::Codec(CodecError::Short { bytes: bytes.len() })));
        };
        // Check the format first: another release may encode the rest differently.
        let format = u32::from_le_bytes(*format);
        if !(FORMAT_MIN..=FORMAT).contains(&format) {
            return Err(CheckpointError::Version { file, format });
        }
        let head: CheckpointHeader =
            codec::decode(head).map_err(|error| self.failure(Failure::Codec(error)))?;
        if head.group != self.inner.group {
            let detail = format!("it belongs to group {}", head.group);
            return Err(CheckpointError::Damaged { file, detail });
        }
        Ok(head)
    }

    fn failure(&self, failure: Failure) -> CheckpointError {
        failure.of(self.inner.path.clone())
    }
}

/// A consistent view of the state on disk.
pub(crate) struct Reader {
    head: Arc<CheckpointHeader>,
    transaction: ReadTransaction,
    bytes: u64,
    _open: Open,
}

/// Keeps the file open. Closing it commits and syncs, so this runs in the background and not on the threads
/// that drop readers, such as those of Raft.
struct Open(Option<Arc<Database>>);

impl Drop for Open {
    fn drop(&mut self) {
        let database = self.0.take();
        background::spawn_detached(move || drop(database));
    }
}

impl std::fmt::Debug for Reader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "checkpoint of {} at {}", self.head.group, self.head.applied)
    }
}

impl Reader {
    pub(crate) fn head(&self) -> &CheckpointHeader {
        &self.head
    }

    /// Size of the file, including free pages.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Rows after the key `after`, in order, about `bytes_max` bytes; empty at the end.
    pub(crate) fn rows(&self, after: &[u8], bytes_max: usize) -> io::Result<Vec<Row>> {
        let read = || -> Result<Vec<Row>, Failure> {
            let (mut taken, mut bytes) = (Vec::new(), 0);
            for row in rows::after(&self.transaction, Bound::Excluded(after))? {
                let (key, value) = row?;
                let row: Row = (key.value().to_vec().into(), value.value().to_vec().into());
                bytes += row.0.len() + row.1.len();
                taken.push(row);
                if bytes >= bytes_max {
                    break;
                }
            }
            Ok(taken)
        };
        read().map_err(|failure| io::Error::other(failure.of(PathBuf::from("snapshot"))))
    }
}

/// A row as stored: table number and key, and value. Rows are copied as bytes and not decoded.
pub(crate) type Row = (Bytes, Bytes);

/// An error before the affected file is known.
#[derive(Debug)]
enum Failure {
    Store(redb::Error),
    Codec(CodecError),
}

impl<E: Into<redb::Error>> From<E> for Failure {
    fn from(error: E) -> Self {
        Self::Store(error.into())
    }
}

impl Failure {
    fn of(self, file: PathBuf) -> CheckpointError {
        let damaged = |detail: String| CheckpointError::Damaged { file: file.clone(), detail };
        match self {
            Self::Codec(CodecError::Version { got }) => {
                CheckpointError::Version { file, format: u32::from(got) }
            }
            Self::Codec(error) => damaged(error.to_string()),
            Self::Store(redb::Error::Io(cause)) if is_of_the_disk(&cause) => {
                CheckpointError::Io { file, cause }
            }
            Self::Store(error) => damaged(error.to_string()),
        }
    }
}

/// Whether the disk failed. redb also reports a file that is too short or has a wrong header as an I/O error.
fn is_of_the_disk(cause: &io::Error) -> bool {
    !matches!(cause.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof)
}

/// Opens the file, and waits until its previous user has closed it. With `verified`, redb checks every page
/// first; otherwise it trusts the file and panics if it was altered. Blocks.
fn open_file(path: &Path, verified: bool, pace: &WriteThrottle) -> Result<Database, Failure> {
    let began = Instant::now();
    loop {
        match try_open_file(path, verified, pace) {
            Err(Failure::Store(redb::Error::DatabaseAlreadyOpen))
                if began.elapsed() < CLOSED_WITHIN =>
            {
                throttled_file::pause(CLOSED_CHECK_INTERVAL);
            }
            opened => return opened,
        }
    }
}

fn try_open_file(path: &Path, verified: bool, pace: &WriteThrottle) -> Result<Database, Failure> {
    use std::os::unix::fs::OpenOptionsExt as _;
    let mut options = std::fs::OpenOptions::new();
    options.read(true).write(true).create(true).truncate(false).mode(0o600);
    let file = options.open(path).map_err(redb::Error::Io)?;
    let backend = ThrottledFile::new(FileBackend::new(file)?, pace.clone());
    let mut builder = redb::Builder::new();
    builder.set_cache_size(CACHE_BYTES).set_check_integrity_on_open(verified);
    Ok(builder.create_with_backend(backend)?)
}

fn write(
    database: &Database,
    head: &CheckpointHeader,
    next: impl FnMut() -> Vec<RowChange>,
) -> Result<u64, Failure> {
    let mut transaction = database.begin_write()?;
    // Makes the file open quickly after a crash, however large it is.
    transaction.set_quick_repair(true);
    let written = rows::write(&transaction, next)?;
    write_head(&transaction, head)?;
    transaction.commit()?;
    Ok(written)
}

fn write_head(transaction: &WriteTransaction, head: &CheckpointHeader) -> Result<(), Failure> {
    let mut bytes = FORMAT.to_le_bytes().to_vec();
    bytes.extend(codec::encode(head).map_err(Failure::Codec)?);
    transaction.open_table(HEAD)?.insert((), bytes.as_slice())?;
    Ok(())
}

fn read_head(transaction: &ReadTransaction) -> Result<Option<Vec<u8>>, Failure> {
    match transaction.open_table(HEAD) {
        Ok(table) => Ok(table.get(())?.map(|head| head.value().to_vec())),
        Err(redb::TableError::TableDoesNotExist(_)) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // redb may panic on a damaged file, but the values behind these locks stay valid.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
