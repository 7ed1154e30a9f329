//! Backups of groups: turns the state of a group into rows and back, and creates a new cluster from such states.
//!
//! [`file`] is the format of backups without packs; [`restore`] creates a data directory. Invariant: reading returns
//! exactly the state that was written, or an error.

use protocol::{BackupId, ClusterId, Digest, GroupId};
use serde::{Deserialize, Serialize};

pub mod file;
mod keys;
mod parts;
pub mod restore;
mod rows;

#[cfg(test)]
mod tests;

pub use file::{FileError, FileSummary, StateReader, StateWriter, WriteError};
pub use keys::BackupKeys;
pub use restore::{GroupRestoreError, RestoreTarget};
pub use rows::{Head, Row, State, StateBuilder, Survey, Surveyed};
pub use state::nodes::RestorePlan;

/// Identifies the file of one group in one backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupFileId {
    pub cluster: ClusterId,
    pub backup: BackupId,
    pub group: GroupId,
}

/// Summary of a state that was read from a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Summary {
    /// Log index of the last entry in the state.
    pub index: u64,
    pub term: u64,
    /// See [`crate::state_machine::StateMachine::digest`].
    pub digest: Digest,
    pub rows: u64,
    /// Size of the file.
    pub bytes: u64,
    pub sha256: Digest,
}
