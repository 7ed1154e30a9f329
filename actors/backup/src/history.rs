//! The backups in a location, and their order. It is that of the log: an id has the time of a clock, which may have been
//! wrong.

use std::collections::BTreeMap;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use protocol::{BackupId, ClusterId, GroupId};

use super::error::BackupReadError;
use super::manifest::{self, Manifest, Packed};
use super::names;
use super::store::{SMALL_AT_ONCE, Store, StoreError};

/// The content of [`names::check`]: the first once for each leader that has worked on the backup, and then the second.
pub(super) const PENDING: &[u8] = b"pending\n";
pub(super) const PASSED: &[u8] = b"passed\n";

/// How far a backup has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    /// It has no manifest.
    Begun,
    /// Everything was written, but it has not passed the check after pruning.
    Written,
    Complete,
}

/// A backup in a location.
#[derive(Debug, Clone, Copy)]
pub(super) struct Found {
    pub(super) id: BackupId,
    pub(super) stage: Stage,
    /// `None` without a readable manifest.
    pub(super) facts: Option<Facts>,
}

/// The part of a manifest that ordering and pruning need.
#[derive(Debug, Clone, Copy)]
pub(super) struct Facts {
    /// The last entry of the meta group, and the sum of the last entries of all groups.
    position: (u64, u64),
    pub(super) packed: Option<Packed>,
}

/// Lists backups. It remembers the complete ones, which never change.
#[derive(Debug, Default)]
pub(super) struct History(BTreeMap<(String, BackupId), Found>);

impl History {
    /// The backups of a cluster, oldest first. One without a readable manifest keeps the place of its id.
    pub(super) async fn backups(
        &mut self,
        store: &Store,
        cluster: ClusterId,
    ) -> Result<Vec<Found>, StoreError> {
        let ids = ids(store, cluster).await?;
        let key = |id| (store.folder.clone(), id);
        self.0.retain(|(folder, id), _| *folder != store.folder || ids.binary_search(id).is_ok());
        let mut all: Vec<Found> =
            ids.iter().filter_map(|&id| self.0.get(&key(id))).copied().collect();
        let new = Vec::from_iter(ids.into_iter().filter(|&id| !self.0.contains_key(&key(id))));
        let reads = stream::iter(new).map(|id| Found::read(store, cluster, id));
        let mut reads = reads.buffer_unordered(SMALL_AT_ONCE);
        while let Some(found) = reads.try_next().await? {
            if found.stage == Stage::Complete && found.facts.is_some() {
                self.0.insert(key(found.id), found);
            }
            all.push(found);
        }
        all.sort_by_key(|it| it.id);
        let mut by_log: Vec<Found> = all.iter().filter(|it| it.facts.is_some()).copied().collect();
        by_log.sort_by_key(|it| it.facts.map(|facts| facts.position));
        all.iter_mut()
            .filter(|it| it.facts.is_some())
            .zip(by_log)
            .for_each(|(place, it)| *place = it);
        Ok(all)
    }
}

impl Found {
    pub(super) async fn read(
        store: &Store,
        cluster: ClusterId,
        id: BackupId,
    ) -> Result<Self, StoreError> {
        let facts = match manifest(store, cluster, id).await {
            Ok(manifest) => Some(Facts::of(&manifest)),
            Err(BackupReadError::Store(StoreError::Gone(_))) => {
                return Ok(Self { id, stage: Stage::Begun, facts: None });
            }
            Err(BackupReadError::Store(StoreError::TooLong { .. })) => None,
            Err(BackupReadError::Store(error)) => return Err(error),
            Err(_) => None,
        };
        let stage = match store.get(&names::check(cluster, id), PASSED.len() as u64).await {
            Ok(check) if check == PASSED => Stage::Complete,
            Ok(_) | Err(StoreError::TooLong { .. }) => Stage::Written,
            // An earlier release made it.
            Err(StoreError::Gone(_)) => Stage::Complete,
            Err(error) => return Err(error),
        };
        Ok(Self { id, stage, facts })
    }
}

impl Facts {
    pub(super) fn of(Manifest { groups, packed, .. }: &Manifest) -> Self {
        let meta = groups.iter().find(|it| it.group == GroupId::META.0).map_or(0, |it| it.index);
        Self { position: (meta, groups.iter().map(|group| group.index).sum()), packed: *packed }
    }
}

/// The backups of a cluster, complete or not, by their ids.
pub(super) async fn ids(store: &Store, cluster: ClusterId) -> Result<Vec<BackupId>, StoreError> {
    let folders = store.folders(&cluster.to_string()).await?;
    let mut ids: Vec<_> = folders.iter().filter_map(|it| BackupId::parse(it).ok()).collect();
    ids.sort_unstable();
    Ok(ids)
}

/// The number of leaders that have worked on an unfinished backup.
pub(super) async fn attempts(
    store: &Store,
    cluster: ClusterId,
    id: BackupId,
) -> Result<usize, StoreError> {
    match store.get(&names::check(cluster, id), 1 << 10).await {
        Ok(check) => Ok(check.chunks(PENDING.len()).filter(|line| *line == PENDING).count()),
        Err(StoreError::Gone(_) | StoreError::TooLong { .. }) => Ok(0),
        Err(error) => Err(error),
    }
}

/// Reads a manifest, and checks that it is the one of this backup.
pub(super) async fn manifest(
    store: &Store,
    cluster: ClusterId,
    backup: BackupId,
) -> Result<Manifest, BackupReadError> {
    let name = names::manifest(cluster, backup);
    let bytes = store.get(&name, manifest::BYTES_MAX).await?;
    let manifest = match Manifest::open(&bytes) {
        Ok(manifest) => manifest,
        Err(cause) => return Err(BackupReadError::Manifest { name, cause }),
    };
    if (manifest.cluster, manifest.backup) != (cluster, backup) {
        let what = format!("it belongs to {} of {}", manifest.backup, manifest.cluster);
        return Err(BackupReadError::Other { name, what });
    }
    Ok(manifest)
}
