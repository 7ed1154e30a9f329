//! The free space on the disk of a node, and what may use it.
//!
//! New content stops at the reserve, so that the log and the checkpoints have room for votes and deletions. Another
//! program may still take the last byte. For that case the node keeps a ballast file, which it gives up piece by piece.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rustix::fs::FallocateFlags;
use tracing::{debug, error, info, warn};

use crate::boxed;
use crate::faults::{self, FaultKind};

/// The reserve is at most this part of the disk.
const DISK_PARTS: u64 = 10;
/// A disk with less room than so many reserves is reported as filling.
const FILLING_RESERVES: u64 = 4;
/// The ballast is half as large as the reserve, and at most this.
const BALLAST_BYTES_MAX: u64 = 16 << 20;
/// Ballast that is given up at a time. A program that still fills the disk gets no more than this.
const PIECE_BYTES: u64 = 1 << 20;
/// Age up to which a measurement is used again.
const MEASURED_WITHIN: Duration = Duration::from_millis(20);
/// Interval at which the state is logged and the ballast restored, and at which a waiting log tries again.
const INTERVAL: Duration = Duration::from_millis(500);

/// The disk of a data directory. Clones share their state. The default has no disk and always has room.
#[derive(Clone, Debug, Default)]
pub struct Space(Option<Arc<Disk>>);

#[derive(Debug)]
struct Disk {
    dir: File,
    reserve: u64,
    /// Free bytes, and when they were measured.
    free: Mutex<(u64, Instant)>,
    /// `None` until the disk has room for the file.
    ballast: Mutex<Option<File>>,
    is_log_waiting: AtomicBool,
}

impl Space {
    /// Watches the disk of `data`. If it is completely full, a piece of the ballast makes room for the start.
    pub fn open(data: &Path, reserve: u64) -> io::Result<Self> {
        let dir = File::open(data)?;
        let stat = rustix::fs::fstatvfs(&dir)?;
        // Some file systems report no size.
        if stat.f_blocks == 0 {
            return Ok(Self::default());
        }
        let disk = Disk {
            dir,
            reserve: reserve.min(stat.f_blocks.saturating_mul(stat.f_frsize) / DISK_PARTS),
            free: Mutex::new((stat.f_bavail.saturating_mul(stat.f_frsize), Instant::now())),
            ballast: Mutex::new(OpenOptions::new().write(true).open(data.join(BALLAST)).ok()),
            is_log_waiting: AtomicBool::new(false),
        };
        let space = Self(Some(Arc::new(disk)));
        if space.free() < PIECE_BYTES {
            space.give_up_ballast(0);
        }
        Ok(space)
    }

    /// Bytes that new content leaves free.
    #[must_use]
    pub fn reserve(&self) -> u64 {
        self.0.as_ref().map_or(0, |disk| disk.reserve)
    }

    /// Free bytes, as measured a moment ago.
    #[must_use]
    pub fn free(&self) -> u64 {
        let Some(disk) = &self.0 else { return u64::MAX };
        let (free, at) = *locked(&disk.free);
        if at.elapsed() < MEASURED_WITHIN { free } else { self.measure() }
    }

    /// Measures the free bytes now. If that fails, the last value stands.
    pub fn measure(&self) -> u64 {
        let Some(disk) = &self.0 else { return u64::MAX };
        let stat = rustix::fs::fstatvfs(&disk.dir);
        let mut last = locked(&disk.free);
        let free = stat.map_or(last.0, |stat| stat.f_bavail.saturating_mul(stat.f_frsize));
        *last = (free, Instant::now());
        free
    }

    /// Whether the node refuses new content.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.free() < self.reserve()
    }

    /// Whether the disk is full or close to it. Then the node frees space sooner than usual.
    #[must_use]
    pub fn is_low(&self) -> bool {
        self.free() < 2 * self.reserve()
    }

    /// Whether new content of this size may be stored. The last one may reach a little into the reserve, so that a
    /// node that refuses small content is also reported as full.
    #[must_use]
    pub fn has_room(&self, bytes: u64) -> bool {
        !self.is_full() && self.free() >= bytes.saturating_add(self.reserve() / 4 * 3)
    }

    /// Whether a quarter of the reserve is left after these bytes. This is for files that make room in the end or keep
    /// a replica going: compacted packs and snapshots.
    #[must_use]
    pub fn has_room_in_reserve(&self, bytes: u64) -> bool {
        self.free() >= bytes.saturating_add(self.reserve() / 4)
    }

    /// Whether the log has used up the ballast and waits for space.
    #[must_use]
    pub fn is_log_waiting(&self) -> bool {
        self.0.as_ref().is_some_and(|disk| disk.is_log_waiting.load(Ordering::Relaxed))
    }

    /// Logs the changes of the state, and restores the ballast in `data` when there is room. Never returns.
    #[boxed]
    pub async fn watch(self, data: std::path::PathBuf) {
        let mut ticks = crate::ticks::ticks(INTERVAL);
        let mut was_full = false;
        loop {
            ticks.tick().await;
            let is_full = self.is_full();
            let free = self.free();
            let reserve = self.reserve();
            match (was_full, is_full) {
                (false, true) => error!(free, reserve, "disk is full; new content is refused"),
                (true, false) => info!(free, reserve, "disk has room again"),
                (true, true) | (false, false) => {}
            }
            was_full = is_full;
            let is_filling = !is_full && free < FILLING_RESERVES * reserve;
            let filling = is_filling.then(|| {
                let free_mib = free >> 20;
                let reserve_mib = reserve >> 20;
                format!("its disk has {free_mib} MiB free, and is full at {reserve_mib} MiB")
            });
            faults::set(FaultKind::DiskFilling, filling);
            if let Err(error) = self.restore_ballast(&data) {
                debug!(%error, "ballast not allocated");
            }
        }
    }

    /// Runs a write of the log. While the disk is full it gives up ballast, then waits, and writes again.
    pub(crate) fn write_log<T>(&self, mut write: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        let Some(disk) = &self.0 else { return write() };
        loop {
            match write() {
                Err(error) if is_out_of_space(&error) => {
                    if self.give_up_ballast(0) {
                        continue;
                    }
                    if !disk.is_log_waiting.swap(true, Ordering::Relaxed) {
                        error!(%error, "log waits for disk space");
                    }
                    #[expect(clippy::disallowed_methods, reason = "on the thread of the log")]
                    std::thread::sleep(INTERVAL);
                }
                written => {
                    disk.is_log_waiting.store(false, Ordering::Relaxed);
                    return written;
                }
            }
        }
    }

    /// Frees a piece of the ballast for a checkpoint. Half of it is kept for the log.
    pub(crate) fn make_room_for_checkpoint(&self) -> bool {
        self.give_up_ballast(self.ballast_bytes() / 2)
    }

    /// Frees a piece of the ballast if it has more than `kept` bytes. Returns whether it did.
    fn give_up_ballast(&self, kept: u64) -> bool {
        let Some(disk) = &self.0 else { return false };
        let ballast = locked(&disk.ballast);
        let Some(file) = &*ballast else { return false };
        let bytes = file.metadata().map_or(0, |file| file.len());
        let left = bytes.saturating_sub(PIECE_BYTES);
        // Some file systems reuse freed blocks only after a sync.
        if bytes <= kept || file.set_len(left).and_then(|()| file.sync_all()).is_err() {
            return false;
        }
        warn!(left, "disk has no free byte; a piece of the ballast is given up");
        self.measure();
        true
    }

    fn restore_ballast(&self, data: &Path) -> io::Result<()> {
        let Some(disk) = &self.0 else { return Ok(()) };
        let wanted = self.ballast_bytes();
        if !self.has_room_in_reserve(wanted) {
            return Ok(());
        }
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(false).mode(0o600);
        let mut ballast = locked(&disk.ballast);
        let file = match &mut *ballast {
            Some(file) => file,
            none => none.insert(options.open(data.join(BALLAST))?),
        };
        if file.metadata()?.len() < wanted {
            rustix::fs::fallocate(&*file, FallocateFlags::empty(), 0, wanted)?;
        }
        Ok(())
    }

    fn ballast_bytes(&self) -> u64 {
        (self.reserve() / 2).min(BALLAST_BYTES_MAX)
    }
}

/// Name of the ballast file in the data directory.
const BALLAST: &str = "ballast";

/// The error of a write that the reserve forbids. It is that of a full disk, which peers of every release recognise.
#[must_use]
pub fn no_room() -> io::Error {
    rustix::io::Errno::NOSPC.into()
}

pub(crate) fn is_out_of_space(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
