//! The settings of the files in which a node keeps its replicas.

use std::path::{Path, PathBuf};
use std::time::Duration;

use encryption::Keyring;
use protocol::GroupId;

use super::NodeHost;
use crate::log::Log;
use crate::space::Space;
use crate::unsynced::UnsyncedBlobs;

/// Where checkpoints are written, and how often.
#[derive(Debug, Clone)]
pub struct Storage {
    /// The data directory.
    pub data: PathBuf,
    /// A checkpoint is written after this many bytes of applied entries.
    pub log_bytes: u64,
    /// Longest time between two checkpoints, if any entry was applied.
    pub every: Duration,
    /// Entries that stay in the log behind a checkpoint, for followers that lag a little.
    pub keep_entries: u64,
    /// Memory for pages of checkpoints; each replica gets a seventeenth of it.
    pub cache_bytes: usize,
    pub space: Space,
    pub keys: Keyring,
}

impl Storage {
    /// The default settings.
    #[must_use]
    pub fn at(data: PathBuf) -> Self {
        Self {
            data,
            log_bytes: 2 << 20,
            every: Duration::from_secs(60),
            keep_entries: 1_000,
            cache_bytes: 32 << 20,
            space: Space::default(),
            keys: Keyring::default(),
        }
    }

    pub(super) fn checkpoints(&self) -> PathBuf {
        checkpoints(&self.data)
    }
}

impl NodeHost {
    /// Longest time between two checkpoints of a group, if any entry was applied.
    #[must_use]
    pub fn checkpoint_every(&self) -> Duration {
        self.storage.every
    }

    /// The free space on the disk of this node.
    #[must_use]
    pub fn space(&self) -> &Space {
        &self.storage.space
    }

    /// The keys that encrypt the files of this node.
    #[must_use]
    pub fn keys(&self) -> &Keyring {
        &self.storage.keys
    }

    /// A directory for temporary states. A start removes those that were left.
    #[must_use]
    pub fn staging_dir(&self) -> PathBuf {
        self.storage.checkpoints()
    }

    /// The blobs of applied entries that wait for the blob store.
    #[must_use]
    pub fn unsynced(&self) -> &UnsyncedBlobs {
        &self.unsynced
    }

    pub(super) fn log(&self, group: GroupId) -> Log {
        Log::new(self.wal.group(group.0), self.keys().clone())
    }
}

/// Directory of the checkpoints in a data directory.
pub(crate) fn checkpoints(data: &Path) -> PathBuf {
    data.join("checkpoint")
}
