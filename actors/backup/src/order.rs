//! The order of backups. It is that of the log: an id has the time of a clock, which may have been wrong.

use std::collections::BTreeMap;

use protocol::{BackupId, ClusterId, GroupId};

use super::reader::{self, BackupReadError};
use super::store::{Store, StoreError};

/// The last entry of the meta group in a backup, and the sum of the last entries of all its groups.
type Position = (u64, u64);

/// Sorts backups. It remembers their positions, because a manifest never changes.
#[derive(Debug, Default)]
pub(super) struct Order(BTreeMap<BackupId, Position>);

impl Order {
    /// The backups of a cluster, oldest first. One without a readable manifest keeps the place of its id.
    pub(super) async fn backups(
        &mut self,
        store: &Store,
        cluster: ClusterId,
    ) -> Result<Vec<BackupId>, StoreError> {
        let mut backups = reader::backups(store, cluster).await?;
        backups.sort_unstable();
        self.0.retain(|backup, _| backups.binary_search(backup).is_ok());
        for &backup in &backups {
            if !self.0.contains_key(&backup)
                && let Some(position) = position(store, cluster, backup).await?
            {
                self.0.insert(backup, position);
            }
        }
        let mut by_log: Vec<_> = self.0.iter().map(|(&backup, &at)| (at, backup)).collect();
        by_log.sort_unstable();
        let places = backups.iter_mut().filter(|backup| self.0.contains_key(backup));
        places.zip(by_log).for_each(|(place, (_, backup))| *place = backup);
        Ok(backups)
    }
}

async fn position(
    store: &Store,
    cluster: ClusterId,
    backup: BackupId,
) -> Result<Option<Position>, StoreError> {
    let groups = match reader::manifest(store, cluster, backup).await {
        Ok(manifest) => manifest.groups,
        Err(BackupReadError::Store(StoreError::Gone(_) | StoreError::TooLong { .. })) => {
            return Ok(None);
        }
        Err(BackupReadError::Store(error)) => return Err(error),
        Err(_) => return Ok(None),
    };
    let meta = groups.iter().find(|it| it.group == GroupId::META.0).map_or(0, |meta| meta.index);
    Ok(Some((meta, groups.iter().map(|group| group.index).sum())))
}
