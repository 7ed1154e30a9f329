//! The state of a backup, as its objects show it.

use protocol::{BackupId, ClusterId};

use super::error::BackupReadError;
use super::history::{self, Stage};
use super::manifest::Manifest;
use super::names;
use super::store::{Store, StoreError};

/// Maximum length of the stored reason of a failure.
pub(super) const REASON_BYTES_MAX: u64 = 4 << 10;
/// The reason of a backup that has a manifest, no passed check and no stored reason.
const UNCHECKED: &str = "its node stopped before the check after pruning had passed";

/// The state of a backup.
#[derive(Debug, Clone)]
pub enum BackupStatus {
    Running,
    Complete(Box<Manifest>),
    Failed(String),
    /// Started and not finished, and no node works on it: its node failed.
    Interrupted,
    /// Its manifest cannot be read.
    Damaged(String),
}

pub(super) async fn status(
    store: &Store,
    cluster: ClusterId,
    backup: BackupId,
    stage: Stage,
) -> Result<Option<BackupStatus>, StoreError> {
    if stage == Stage::Complete {
        return match history::manifest(store, cluster, backup).await {
            Ok(manifest) => Ok(Some(BackupStatus::Complete(Box::new(manifest)))),
            // Pruning has just deleted it.
            Err(BackupReadError::Store(StoreError::Gone(_))) => Ok(None),
            Err(BackupReadError::Store(error)) => Err(error),
            Err(error) => Ok(Some(BackupStatus::Damaged(error.to_string()))),
        };
    }
    match store.get(&names::failure(cluster, backup), REASON_BYTES_MAX).await {
        Ok(why) => {
            return Ok(Some(BackupStatus::Failed(String::from_utf8_lossy(&why).into_owned())));
        }
        Err(StoreError::Gone(_)) => {}
        Err(error) => return Err(error),
    }
    if stage == Stage::Written {
        return Ok(Some(BackupStatus::Failed(UNCHECKED.to_owned())));
    }
    let begun = history::ids(store, cluster).await?.contains(&backup);
    Ok(begun.then_some(BackupStatus::Interrupted))
}
