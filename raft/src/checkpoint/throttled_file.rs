//! The file of a checkpoint, which is synced while it is written. A commit with many changed rows writes tens
//! of megabytes at once, and on the disk the syncs of the log, which requests wait for, would queue behind
//! them. So at most [`UNSYNCED_MAX`] bytes are unsynced.

use std::io;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use redb::backends::FileBackend;
use redb::{BackendError, StorageBackend};

use crate::space::{Space, is_out_of_space};

/// Takes a disk a few milliseconds. With 8 MiB, the p99 latency of clients of a leader was 31 ms instead of 4
/// ms while snapshots of eight megabytes were sent.
const UNSYNCED_MAX: u64 = 1 << 20;
/// Pause before a write to a full disk is tried again.
const FULL_PAUSE: Duration = Duration::from_secs(5);

/// Statistics and speed of writing.
#[derive(Debug, Clone, Default)]
pub(super) struct WriteThrottle {
    /// Total number of written bytes.
    pub(super) written: Arc<AtomicU64>,
    /// Pause after each sync, as a multiple of its duration.
    pub(super) pause_factor: u32,
    pub(super) space: Space,
    waits_for_space: Arc<AtomicBool>,
}

impl WriteThrottle {
    /// Runs `work`, whose writes wait while the disk is full. After a failed write redb would also refuse the reads of
    /// the state machine.
    pub(super) fn waiting_for_space<T>(&self, work: impl FnOnce() -> T) -> T {
        self.waits_for_space.store(true, Ordering::Relaxed);
        let done = work();
        self.waits_for_space.store(false, Ordering::Relaxed);
        done
    }

    fn retry(&self, write: impl Fn() -> io::Result<()>) -> io::Result<()> {
        loop {
            let Err(error) = write() else { return Ok(()) };
            let is_full = is_out_of_space(&error);
            if is_full && self.space.make_room_for_checkpoint() {
                continue;
            }
            if !is_full || !self.waits_for_space.load(Ordering::Relaxed) {
                return Err(error);
            }
            tracing::error!(%error, "checkpoint waits for disk space");
            pause(FULL_PAUSE);
        }
    }
}

/// A storage backend for redb that syncs after [`UNSYNCED_MAX`] bytes.
#[derive(Debug)]
pub(super) struct ThrottledFile {
    file: FileBackend,
    /// Bytes since the last sync. Two concurrent writers may cause one sync too many.
    unsynced: AtomicU64,
    pace: WriteThrottle,
}

impl ThrottledFile {
    pub(super) fn new(file: FileBackend, pace: WriteThrottle) -> Self {
        Self { file, unsynced: AtomicU64::new(0), pace }
    }
}

#[allow(clippy::disallowed_methods, reason = "on a thread for files: to wait is the purpose")]
pub(super) fn pause(time: Duration) {
    if !time.is_zero() {
        std::thread::sleep(time);
    }
}

impl StorageBackend for ThrottledFile {
    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.pace.retry(|| self.file.write(offset, data))?;
        let bytes = data.len() as u64;
        self.pace.written.fetch_add(bytes, Ordering::Relaxed);
        if self.unsynced.fetch_add(bytes, Ordering::Relaxed) + bytes < UNSYNCED_MAX {
            return Ok(());
        }
        let began = Instant::now();
        self.sync_data()?;
        pause(began.elapsed() * self.pace.pause_factor);
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        self.unsynced.store(0, Ordering::Relaxed);
        self.file.sync_data()
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.file.read(offset, out)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.pace.retry(|| self.file.set_len(len))
    }

    fn close(&self) -> io::Result<()> {
        self.file.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.try_lock_range(start, end)
    }

    fn try_lock_shared_range(
        &self,
        start: Bound<u64>,
        end: Bound<u64>,
    ) -> Result<bool, BackendError> {
        self.file.try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.query_lock_range(start, end)
    }
}
