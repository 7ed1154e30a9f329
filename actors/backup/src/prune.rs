//! Deletes old and unfinished backups, and what no remaining backup needs.
//!
//! Invariant: only backups and packs are deleted that were listed before this node last proved to lead, and no pack of
//! a backup that was unfinished then. So a former leader deletes nothing that its successor uses.

use std::collections::{BTreeMap, BTreeSet};

use protocol::nodes::ClusterMap;
use protocol::{BackupId, ClusterId, Time};
use tracing::info;

use super::error::BackupReadError;
use super::history::{Found, Stage};
use super::packed::catalog::Catalog;
use super::packed::pack::Listing;
use super::repository::Repository;
use super::store::{Store, StoreError};
use super::{journal, loose, names};

/// The complete backups that stay beside a new one.
#[derive(Clone, Copy, Debug)]
pub(super) enum Keep<'a> {
    /// The newest ones: so many with the new one, or all if it is 0.
    Newest(usize),
    Listed(&'a [BackupId]),
}

/// The content of a location at the start of a backup, without that backup.
#[derive(Debug)]
pub(super) struct Earlier {
    /// Oldest first.
    pub(super) backups: Vec<Found>,
    pub(super) packs: Listing,
}

/// Deletes all of these backups but those to keep, and none of their packs or blobs. Returns the rest, oldest first.
pub(super) async fn retire(
    store: &Store,
    cluster: ClusterId,
    backups: &[Found],
    keep: Keep<'_>,
) -> Result<Vec<Found>, StoreError> {
    let mut kept = Vec::new();
    for found in backups.iter().rev() {
        let is_wanted = match keep {
            Keep::Newest(most) => most == 0 || kept.len() + 1 < most,
            Keep::Listed(listed) => listed.contains(&found.id),
        };
        // The newest one may be the only one that stays, so a remembered stage is not enough.
        let is_first = is_wanted && kept.is_empty();
        let stage =
            if is_first { Found::read(store, cluster, found.id).await?.stage } else { found.stage };
        if is_wanted && stage.min(found.stage) == Stage::Complete {
            kept.push(*found);
            continue;
        }
        // The manifest is deleted first, so that a partly deleted backup does not count as complete.
        store.remove(&names::manifest(cluster, found.id)).await?;
        raft::failpoint::hit("prune-backup");
        store.remove_folder(&names::folder(cluster, found.id)).await?;
        info!(backup = %found.id, "backup removed");
    }
    kept.reverse();
    Ok(kept)
}

/// Deletes the packs, blobs and entries of the journal that none of the `kept` backups needs. `has_erased` says that a
/// tenant has just lost its key.
pub(super) async fn sweep(
    repository: &Repository,
    map: &ClusterMap,
    earlier: &Earlier,
    kept: &[Found],
    has_erased: bool,
) -> Result<(), BackupReadError> {
    if let Some(damaged) = kept.iter().find(|it| it.facts.is_none()) {
        let name = names::manifest(repository.cluster, damaged.id);
        return Err(BackupReadError::damaged(name, "the content that it needs is unknown"));
    }
    let earliest = sweep_packs(repository, earlier, kept).await?;
    let without_packs = |all: &[Found]| -> Vec<BackupId> {
        all.iter()
            .filter(|it| it.facts.is_some_and(|it| it.packed.is_none()))
            .map(|it| it.id)
            .collect()
    };
    let loose = without_packs(kept);
    if loose.is_empty() {
        repository.store.remove_folder(&names::blobs(repository.cluster)).await?;
        journal::prune(repository, map, &earliest).await?;
    } else if has_erased || loose != without_packs(&earlier.backups) {
        loose::sweep::sweep(repository, map, &loose).await?;
    }
    Ok(())
}

/// A backup uses its own packs and those of its base, so only the catalogs of backups whose base is gone are read.
/// Returns the earliest time that they have of each group.
async fn sweep_packs(
    repository: &Repository,
    earlier: &Earlier,
    kept: &[Found],
) -> Result<BTreeMap<u32, Time>, BackupReadError> {
    let ids: BTreeSet<BackupId> = kept.iter().map(|it| it.id).collect();
    let unfinished =
        earlier.backups.iter().filter(|it| it.stage != Stage::Complete).map(|it| it.id);
    let spared: BTreeSet<BackupId> = unfinished.chain(ids.iter().copied()).collect();
    let mut unused = earlier.packs.clone();
    unused.retain(|name, _| !spared.contains(&name.backup));
    let mut earliest = BTreeMap::new();
    for Found { id, facts, .. } in kept {
        let packed = facts.and_then(|facts| facts.packed);
        let Some(packed) = packed.filter(|it| it.base.is_none_or(|base| !ids.contains(&base)))
        else {
            continue;
        };
        // The late manifest of a former leader may name another catalog than the one that this node has seen.
        let files = repository.store.names(&names::folder(repository.cluster, *id)).await?;
        let others = files.iter().filter_map(|name| names::hash_of_catalog(name));
        for sha256 in BTreeSet::from_iter(others.chain([packed.catalog])) {
            let catalog = Catalog::read(repository, *id, sha256).await?;
            for pack in catalog.packs() {
                unused.remove(&pack.name);
            }
            for (&number, group) in &catalog.groups {
                let time = group.head()?.time();
                earliest.entry(number).and_modify(|it| *it = time.min(*it)).or_insert(time);
            }
        }
    }
    raft::failpoint::hit("prune-packs");
    repository
        .store
        .remove_all(unused.keys().map(|&name| repository.pack_path(name)).collect())
        .await?;
    repository.store.remove_partial(&names::packs(repository.cluster)).await?;
    Ok(earliest)
}
