//! The write-ahead log of one node, shared by all Raft groups of the node.
//!
//! Invariants: acknowledged records are on disk. Records of one group keep the order in which they were
//! accepted. A damaged log is rejected and never truncated, except for a torn tail that was never acknowledged;
//! `recover.rs` tells the two apart. `record.rs` defines the format, and `commit.rs` contains the only thread
//! that writes.

mod commit;
mod directory;
mod group;
mod inspect;
mod prepare;
mod read;
mod reclaim;
mod record;
mod record_index;
mod recover;
mod segment;
mod tail;
#[cfg(test)]
mod tests;
mod trim;
mod view;

use std::collections::BTreeMap;
use std::fs::File;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use std::{fmt, io};

use tokio::sync::Semaphore;
use tracing::{error, warn};

pub use directory::{Directory, PREDECESSOR_ENDS, lock_file};
pub use group::{Done, GroupLog, SubmitError};
pub use inspect::{Inspection, inspect};
pub use read::ReadError;
pub use record::{RECORD_BYTES_MAX, Record};

use crate::space::Space;
use commit::{Committer, Submission};
use prepare::{SegmentAllocator, TASKS_MAX};
use record_index::RecordIndex;
use recover::Recovery;
use segment::Segment;
use tail::Tail;
use view::View;

/// Size of a segment file.
pub const SEGMENT_BYTES: u32 = 64 << 20;
/// Bytes of the newest entries that each group keeps in memory.
pub const CACHE_BYTES: usize = 2 << 20;
/// Size after which a batch takes no more submissions.
const BATCH_BYTES: usize = 4 << 20;
/// Limit of the queue in KiB; beyond it submitters wait.
const QUEUE_KIB: usize = 64 << 10;
/// When the oldest live segment is this many segments behind, its few live records are rewritten so that it can
/// be deleted.
const LAG_SEGMENTS: u64 = 8;
/// How far ahead of the log its file is preallocated.
const STEP_BYTES: u64 = 4 << 20;
/// Preallocated when a file is created; small, so that the first start is fast.
const FIRST_BYTES: u64 = 64 << 10;
/// Idle time after which a mark is written to prove that the last batch is complete.
const IDLE: Duration = Duration::from_millis(50);

/// Limits that tests reduce.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Options {
    pub(crate) segment_bytes: u32,
    pub(crate) first_bytes: u64,
    pub(crate) step_bytes: u64,
    pub(crate) batch_bytes: usize,
    pub(crate) cache_bytes: usize,
    pub(crate) lag_segments: u64,
    pub(crate) idle: Duration,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            segment_bytes: SEGMENT_BYTES,
            first_bytes: FIRST_BYTES,
            step_bytes: STEP_BYTES,
            batch_bytes: BATCH_BYTES,
            cache_bytes: CACHE_BYTES,
            lag_segments: LAG_SEGMENTS,
            idle: IDLE,
        }
    }
}

impl Options {
    /// Largest payload: a segment must hold its header, its mark and the largest record.
    fn payload_bytes_max(&self) -> usize {
        let room = self.segment_bytes as usize - segment::HEADER_BYTES as usize;
        RECORD_BYTES_MAX.min(room - 2 * record::HEAD_BYTES - 8)
    }
}

/// An entry of a group's log, or the position up to which the log was purged. The log does not interpret
/// `payload`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    pub term: u64,
    pub index: u64,
    pub payload: bytes::Bytes,
}

/// Result of the recovery at start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Recovered {
    /// Groups with a replica on this node, with their replica ids.
    pub groups: BTreeMap<u32, u64>,
    /// Segment files in use.
    pub segments: usize,
    /// Records read.
    pub records: u64,
    /// The torn tail that was dropped.
    pub torn: Option<Torn>,
}

/// An incomplete write at the end of the log. It was never acknowledged and was dropped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Torn {
    pub file: PathBuf,
    pub offset: u64,
    pub bytes: u64,
}

/// Reason why the log cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Another process uses the directory: it may not have stopped yet, or this process has the wrong directory.
    #[error("log directory {} is in use by another process", .0.display())]
    Locked(PathBuf),
    /// Acknowledged records are lost: the replicas of the node must be replaced from their peers.
    #[error("log segment {} is damaged at {offset}: {detail}", file.display())]
    Damaged { file: PathBuf, offset: u64, detail: &'static str },
    /// The records are intact but entries between them are missing: handle it like damage.
    #[error("log of group {group} goes on with {found} where {expected} should be")]
    Gap { group: u32, expected: u64, found: u64 },
    /// The log was written by another release.
    #[error("log segment {} has format {version}, which this release does not know", file.display())]
    Version { file: PathBuf, version: u32 },
    /// The directory could not be read or written.
    #[error("log directory cannot be used")]
    Io(#[from] io::Error),
}

/// The open log. Clones refer to the same log. It closes when the last clone and the last group handle are
/// dropped, after all accepted records are written.
#[derive(Clone)]
pub struct Wal {
    inner: Arc<Inner>,
}

impl Wal {
    /// Opens or creates the log in `dir/wal`. Blocks while the log is read.
    pub fn open(dir: &Path) -> Result<(Self, Recovered), OpenError> {
        Self::open_with(dir, Options::default())
    }

    pub(crate) fn open_with(dir: &Path, options: Options) -> Result<(Self, Recovered), OpenError> {
        Directory::lock(dir, Duration::ZERO)?.open_with(options)
    }

    fn start(
        wal: PathBuf,
        lock: File,
        options: Options,
        space: Space,
    ) -> Result<(Self, Recovered), OpenError> {
        let recovery = recover::recover(&wal, options)?;
        let report = recovery.report.clone();
        if let Some(torn) = &report.torn {
            let Torn { file, offset, bytes } = torn;
            warn!(?file, offset, bytes, "torn tail of the log dropped, it was never acknowledged");
        }
        let inner = Inner::start(wal, lock, recovery, options, space)?;
        Ok((Self { inner: Arc::new(inner) }, report))
    }

    /// The log of one group; empty if the group is unknown.
    pub fn group(&self, group: u32) -> GroupLog {
        let mut groups = locked(&self.inner.table.groups);
        let shared = groups.entry(group).or_insert_with(|| Arc::new(Group::new(group)));
        GroupLog::new(Arc::clone(&self.inner), Arc::clone(shared))
    }

    /// Begins a new segment and returns its number. The earlier ones are deleted in the background, after their live
    /// records were moved.
    pub(crate) async fn begin_segment(&self) -> Result<u64, SubmitError> {
        self.inner.table.wants_segment.store(true, Ordering::SeqCst);
        // The second batch begins after the commit thread has seen the wish.
        for _ in 0..2 {
            self.group(0).sync(Vec::new()).await?;
        }
        Ok(self.inner.table.first_kept.load(Ordering::SeqCst))
    }
}

/// Whether the log in a data directory has the file of a segment before this one, also of one that is being deleted.
pub(crate) fn has_file_before(data: &Path, sequence: u64) -> io::Result<bool> {
    for file in std::fs::read_dir(data.join("wal"))? {
        if segment::sequence(&file?.path()).is_some_and(|found| found < sequence) {
            return Ok(true);
        }
    }
    Ok(false)
}

impl fmt::Debug for Wal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Wal").finish_non_exhaustive()
    }
}

/// Groups and segments, shared by handles, readers and the commit thread. Lock order: `groups` before
/// `segments`.
#[derive(Debug, Default)]
struct Table {
    groups: Mutex<BTreeMap<u32, Arc<Group>>>,
    segments: Mutex<BTreeMap<u64, Arc<Segment>>>,
    /// See [`Wal::begin_segment`].
    wants_segment: AtomicBool,
    /// Segments before this one are deleted, however many of their records are live.
    first_kept: AtomicU64,
}

impl Table {
    fn segment(&self, sequence: u64) -> Option<Arc<Segment>> {
        locked(&self.segments).get(&sequence).cloned()
    }
}

/// The log state of one Raft group, shared by its handles and the commit thread.
#[derive(Debug)]
struct Group {
    id: u32,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The log including records that are accepted but not written yet.
    view: View,
    /// Positions of the records that are written.
    index: RecordIndex,
}

impl Group {
    fn new(id: u32) -> Self {
        Self { id, state: Mutex::default() }
    }
}

/// State that all handles share.
struct Inner {
    table: Arc<Table>,
    queue: Option<mpsc::Sender<Submission>>,
    queue_permits: Arc<Semaphore>,
    payload_bytes_max: usize,
    space: Space,
    thread: Option<JoinHandle<()>>,
}

impl Inner {
    fn start(
        dir: PathBuf,
        lock: File,
        found: Recovery,
        options: Options,
        space: Space,
    ) -> io::Result<Self> {
        let table = Arc::new(Table::default());
        *locked(&table.segments) = found.segments;
        for (id, index) in found.ledgers {
            let state = State { view: View::of(&index), index };
            let group = Group { id, state: Mutex::new(state) };
            locked(&table.groups).insert(id, Arc::new(group));
        }
        let created = found.position.current.sequence + u64::from(found.spare.is_some());
        let spare =
            Arc::new(SegmentAllocator::new(dir, options, space.clone(), found.spare, created));
        let (tasks, todo) = mpsc::sync_channel(TASKS_MAX);
        let preparing = Arc::clone(&spare);
        let preparer = thread::Builder::new()
            .name("skep-wal-prep".to_owned())
            .spawn(move || prepare::run(&preparing, &todo))?;
        let (queue, submissions) = mpsc::channel();
        let queue_permits = Arc::new(Semaphore::new(QUEUE_KIB));
        let committer = Committer {
            tail: Tail::new(Arc::clone(&table), spare, tasks, options, found.position),
            usage: found.usage,
            queue: submissions,
            queue_permits: Arc::clone(&queue_permits),
            marked: found.marked,
            stuck: false,
            batch: Vec::new(),
            locations: Vec::new(),
        };
        let thread = thread::Builder::new()
            .name("skep-wal".to_owned())
            .spawn(move || work(committer, preparer, lock))?;
        let payload_bytes_max = options.payload_bytes_max();
        Ok(Self {
            table,
            queue: Some(queue),
            queue_permits,
            payload_bytes_max,
            space,
            thread: Some(thread),
        })
    }
}

impl Drop for Inner {
    // Waits until all accepted records are written, so that the directory can be opened again at once.
    fn drop(&mut self) {
        self.queue = None;
        // A log that waits for disk space must not keep the process from ending.
        let Some(thread) = self.thread.take().filter(|_| !self.space.is_log_waiting()) else {
            return;
        };
        // A completion callback may drop the last handle on the commit thread itself, which cannot join itself.
        if thread.thread().id() != thread::current().id() && thread.join().is_err() {
            warn!("commit thread of the log ended in a panic");
        }
    }
}

/// Runs the commit thread. It holds the lock of the directory until the end.
fn work(mut committer: Committer, preparer: JoinHandle<()>, lock: File) {
    // After a panic the indexes of the groups may be wrong: end the process before more is written.
    if catch_unwind(AssertUnwindSafe(|| committer.run())).is_err() {
        error!("commit thread of the log panicked");
        std::process::abort();
    }
    // Closes the channel of the preallocation thread, which then ends.
    drop(committer);
    if preparer.join().is_err() {
        warn!("preparer of the log ended in a panic");
    }
    drop(lock);
}

/// Ends the process: the state of the disk is unknown, and a failed sync must not be retried.
fn abort_process(what: &str, error: &io::Error) -> ! {
    error!(what, %error, "log failed, the process ends");
    std::process::abort();
}

// A poisoned lock means that a thread panicked and the process is about to end; until then the data is valid.
fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
