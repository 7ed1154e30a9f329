//! The data directory during a restore. Its folder [`RESTORING`] names the source and the shards that are done, so that
//! the same restore can continue.
//!
//! Invariant: that folder is made first and removed last, and no node starts beside it.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use base::node_keys::replace;
use raft::wal::{PREDECESSOR_ENDS, lock_file};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::RestoreError;
use crate::identity::RESTORING;

/// The root of a file system has it.
const LOST_AND_FOUND: &str = "lost+found";
const SOURCE: &str = "source";
/// A continued restore keeps these files. The log and the identity are made again.
const RESUMED: [&str; 3] = ["blobs", "checkpoint", "keys"];

/// The locked directory.
pub(super) struct Directory {
    pub(super) data: PathBuf,
    /// Whether an interrupted restore from the same source has left its work.
    pub(super) is_resumed: bool,
    was_made: bool,
    _lock: File,
}

impl Directory {
    /// Fails unless the directory is missing, empty, or that of an interrupted restore.
    pub(super) fn check(data: &Path) -> Result<(), RestoreError> {
        match fs::read_dir(data).map(|all| all.flatten().all(|it| it.file_name() == LOST_AND_FOUND))
        {
            Ok(false) if !data.join(RESTORING).is_dir() => {
                Err(RestoreError::NotEmpty(data.to_owned()))
            }
            Err(cause) if cause.kind() != io::ErrorKind::NotFound => {
                Err(RestoreError::at(data)(cause))
            }
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Removes the work of an interrupted restore unless it had the same `source`.
    pub(super) fn take(data: &Path, source: &str) -> Result<Self, RestoreError> {
        let was_made = !data.exists();
        let lock = make(data).and_then(|()| File::open(data)).map_err(RestoreError::at(data))?;
        if !lock_file(&lock, PREDECESSOR_ENDS).map_err(RestoreError::at(data))? {
            return Err(RestoreError::Locked(data.to_owned()));
        }
        Self::check(data)?;
        let mut taken = Self { data: data.to_owned(), is_resumed: false, was_made, _lock: lock };
        taken.is_resumed = taken.recall::<String>(SOURCE).is_some_and(|earlier| earlier == source);
        taken.prepare().map_err(RestoreError::at(data))?;
        taken.remember(SOURCE, &source)?;
        Ok(taken)
    }

    fn prepare(&self) -> io::Result<()> {
        make(&self.staging())?;
        File::open(&self.data)?.sync_all()?;
        if self.is_resumed {
            clear(&self.staging(), &[])?;
            return clear(&self.data, &RESUMED);
        }
        self.forget()?;
        make(&self.staging())
    }

    /// The notes go before the work that they describe.
    fn forget(&self) -> io::Result<()> {
        clear(&self.data.join(RESTORING), &[])?;
        clear(&self.data, &[])
    }

    /// The folder for temporary files.
    pub(super) fn staging(&self) -> PathBuf {
        self.data.join(RESTORING).join("staging")
    }

    pub(super) fn remember(&self, name: &str, value: &impl Serialize) -> Result<(), RestoreError> {
        let path = self.data.join(RESTORING).join(name);
        let json = serde_json::to_vec(value).map_err(io::Error::from);
        json.and_then(|json| replace(&path, &json)).map_err(RestoreError::at(&path))
    }

    pub(super) fn recall<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        serde_json::from_slice(&fs::read(self.data.join(RESTORING).join(name)).ok()?).ok()
    }

    /// Lets a node start from the directory.
    pub(super) fn finish(&self) -> io::Result<()> {
        fs::remove_dir_all(self.data.join(RESTORING))?;
        File::open(&self.data)?.sync_all()
    }

    /// Leaves nothing of the restore.
    pub(super) fn discard(self) -> io::Result<()> {
        self.forget()?;
        self.finish()?;
        if self.was_made { fs::remove_dir(&self.data) } else { Ok(()) }
    }
}

fn make(folder: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)
}

fn clear(folder: &Path, kept: &[&str]) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if kept.iter().chain(&[RESTORING, LOST_AND_FOUND]).any(|name| entry.file_name() == *name) {
            continue;
        }
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else {
            fs::remove_file(entry.path())?;
        }
    }
    File::open(folder)?.sync_all()
}
