//! Why a backup cannot be read or made.

use base::root_key::RootKeyError;
use blobs::BlobError;
use protocol::codec::CodecError;
use protocol::{GroupId, Name, TenantId};
use raft::backup::{FileError, WriteError};
use raft::node::group_snapshot::GroupSnapshotError;

use super::BlobSet;
use super::manifest::ManifestError;
use super::store::StoreError;

/// Why a backup cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum BackupReadError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("{name}: {cause}")]
    Manifest { name: String, cause: ManifestError },
    #[error("{name}: {cause}")]
    File { name: String, cause: FileError },
    /// The file is undamaged, but the manifest describes another one.
    #[error("{name} does not match the manifest: {what}")]
    Other { name: String, what: String },
    #[error("{0}")]
    None(String),
    #[error("reading failed: {0}")]
    Broken(String),
    #[error("the keys of the backups: {0}")]
    RootKey(RootKeyError),
    #[error("blobs cannot be stored: {0}")]
    Target(std::io::Error),
    /// Everything else is intact.
    #[error("the backup lacks files of {0}")]
    Models(String),
}

impl BackupReadError {
    pub(super) fn damaged(name: String, why: &str) -> Self {
        Self::File { name, cause: FileError::Damaged(why.to_owned()) }
    }

    pub(super) fn broken(why: impl std::fmt::Display) -> Self {
        Self::Broken(why.to_string())
    }

    /// Whether the requested backup is missing or unusable; otherwise it could not be read.
    #[must_use]
    pub fn is_refusal(&self) -> bool {
        match self {
            Self::File { cause: FileError::Staging(_), .. } => false,
            Self::Manifest { .. }
            | Self::File { .. }
            | Self::Other { .. }
            | Self::None(_)
            | Self::Models(_) => true,
            Self::Store(error) => {
                matches!(error, StoreError::Gone(_) | StoreError::TooLong { .. })
            }
            Self::RootKey(error) => matches!(error, RootKeyError::Refused(_)),
            Self::Broken(_) | Self::Target(_) => false,
        }
    }
}

/// Why a backup failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum RunError {
    #[error("the cluster map is not known yet")]
    NoMap,
    #[error("another node leads the cluster map now")]
    NotLeader,
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Snapshot(#[from] GroupSnapshotError),
    #[error(transparent)]
    Write(#[from] WriteError),
    #[error("a row of the snapshot: {0}")]
    Row(#[from] CodecError),
    #[error("{0} is missing or damaged")]
    Unusable(String),
    #[error(transparent)]
    Source(#[from] BackupReadError),
    #[error("a blob of {tenant} in group {group}: {cause}")]
    Blob { tenant: TenantId, group: GroupId, cause: BlobError },
    /// Either the blobs are lost, or their records were deleted after the snapshot.
    #[error("no replica of group {group} has {} blobs of its snapshot", blobs.len())]
    Vanished { group: GroupId, blobs: BlobSet },
    #[error(transparent)]
    Keys(BackupReadError),
    #[error("the check after pruning failed: {0}")]
    Check(BackupReadError),
    #[error(
        "{0} was deleted and erased from the backups, and a recovery has brought it back: delete it again"
    )]
    Returned(TenantId),
    #[error("region {region}: {why}")]
    Region { region: Name, why: String },
    #[error("{0} changed while the backup was made")]
    Changed(String),
    #[error("cannot encode the manifest: {0}")]
    Manifest(#[from] serde_json::Error),
}

impl RunError {
    /// Whether a retry, possibly with another replica, may succeed.
    pub(super) fn may_pass(&self) -> bool {
        matches!(
            self,
            Self::Snapshot(_)
                | Self::Write(WriteError::Snapshot(_))
                | Self::Unusable(_)
                | Self::Blob { .. }
                | Self::Vanished { .. }
        )
    }
}

/// Computes on a thread that leaves the CPU to requests.
pub(super) async fn computed<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, BackupReadError> {
    raft::background::compute(usize::MAX, work).await.map_err(BackupReadError::broken)
}
