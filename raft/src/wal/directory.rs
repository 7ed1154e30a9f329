//! The directory of a log. One process locks it, even if the log cannot be opened.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{io, thread};

use rustix::fs::{FlockOperation, flock};

use super::{OpenError, Options, Recovered, Wal, segment};
use crate::space::Space;

/// Pause between two attempts to lock a file.
const LOCK_PAUSE: Duration = Duration::from_millis(20);

/// A locked directory. A log that was opened from it keeps the lock.
#[derive(Debug)]
pub struct Directory {
    wal: PathBuf,
    lock: File,
    space: Space,
}

impl Directory {
    /// Locks `data/wal` and creates it if it is missing. Blocks for at most `patience` while another process holds
    /// the lock.
    pub fn lock(data: &Path, patience: Duration) -> Result<Self, OpenError> {
        let wal = data.join("wal");
        DirBuilder::new().recursive(true).mode(0o700).create(&wal)?;
        segment::sync_dir(data)?;
        let lock = lock(&wal, patience)?;
        Ok(Self { wal, lock, space: Space::default() })
    }

    /// Makes the log use little of this disk while it is low, and wait while it is full.
    #[must_use]
    pub fn on(self, space: Space) -> Self {
        Self { space, ..self }
    }

    /// Opens the log, or creates a new one. Blocks while the log is read.
    pub fn open(&self) -> Result<(Wal, Recovered), OpenError> {
        self.open_with(Options::default())
    }

    pub(super) fn open_with(&self, options: Options) -> Result<(Wal, Recovered), OpenError> {
        Wal::start(self.wal.clone(), self.lock.try_clone()?, options, self.space.clone())
    }

    /// Moves the segments to the new directory `to`, so that the next log is empty. Safe to repeat after a crash at
    /// any point.
    pub fn set_aside(&self, to: &Path) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(to)?;
        for item in fs::read_dir(&self.wal)? {
            let path = item?.path();
            if let Some(name) = path.file_name().filter(|name| *name != LOCK) {
                fs::rename(&path, to.join(name))?;
            }
        }
        segment::sync_dir(to)?;
        segment::sync_dir(&self.wal)
    }
}

const LOCK: &str = "lock";

fn lock(dir: &Path, patience: Duration) -> Result<File, OpenError> {
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).truncate(false).mode(0o600);
    let file = options.open(dir.join(LOCK))?;
    if lock_file(&file, patience)? { Ok(file) } else { Err(OpenError::Locked(dir.to_owned())) }
}

/// How long a starting node waits for the files and ports of its previous process: a killed process keeps them
/// until its last thread has ended.
pub const PREDECESSOR_ENDS: Duration = Duration::from_secs(5);

/// Locks a file until it is closed; `false` if another process still holds the lock after `patience`. A killed
/// process keeps its locks until its last thread has ended, which a write to a slow disk delays. Blocks.
pub fn lock_file(file: &File, patience: Duration) -> io::Result<bool> {
    let deadline = Instant::now() + patience;
    loop {
        match flock(file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => return Ok(true),
            Err(rustix::io::Errno::WOULDBLOCK) if Instant::now() < deadline => {
                #[expect(
                    clippy::disallowed_methods,
                    reason = "locks are taken on blocking threads"
                )]
                thread::sleep(LOCK_PAUSE);
            }
            Err(rustix::io::Errno::WOULDBLOCK) => return Ok(false),
            Err(errno) => return Err(errno.into()),
        }
    }
}
