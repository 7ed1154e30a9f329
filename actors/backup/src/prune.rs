//! Deletes old backups, unfinished backups, and blobs that no remaining backup references.

use std::collections::{BTreeMap, BTreeSet};

use protocol::nodes::ClusterMap;
use protocol::{BackupId, ClusterId, Digest, GroupId, TenantId};
use raft::backup::BackupKeys;
use tracing::{info, warn};

use super::manifest::Manifest;
use super::names;
use super::order::Order;
use super::reader::{self, BackupReadError, BackupReader, Stage};
use super::store::Store;

/// The complete backups that stay beside a new one.
#[derive(Clone, Copy, Debug)]
pub(super) enum Keep<'a> {
    /// The newest ones: so many with the new one, or all if it is 0.
    Newest(usize),
    Listed(&'a [BackupId]),
}

/// The complete backups in a location.
pub(super) async fn complete(
    store: &Store,
    cluster: ClusterId,
) -> Result<Vec<BackupId>, BackupReadError> {
    let mut complete = Vec::new();
    for backup in reader::backups(store, cluster).await? {
        complete.extend(
            (reader::stage(store, cluster, backup).await? == Stage::Complete).then_some(backup),
        );
    }
    Ok(complete)
}

/// Deletes all backups but those to keep and `new`, which was written and read back. One complete backup stays in any
/// case, because `new` may yet fail its check. No other backup may be in progress.
pub(super) async fn prune(
    store: &Store,
    keys: &BackupKeys,
    map: &ClusterMap,
    new: BackupId,
    keep: Keep<'_>,
) -> Result<(), BackupReadError> {
    let keep = if matches!(keep, Keep::Newest(1)) { Keep::Newest(2) } else { keep };
    let kept = retire(store, map.cluster, new, keep).await?;
    sweep(store, keys, map, &kept).await
}

/// Deletes all backups but `new` and those to keep, and no blobs. Returns those that remain.
pub(super) async fn retire(
    store: &Store,
    cluster: ClusterId,
    new: BackupId,
    keep: Keep<'_>,
) -> Result<Vec<BackupId>, BackupReadError> {
    let mut kept = vec![new];
    let all = Order::default().backups(store, cluster).await?;
    for backup in all.into_iter().rev().filter(|&backup| backup != new) {
        let is_wanted = match keep {
            Keep::Newest(most) => most == 0 || kept.len() < most,
            Keep::Listed(listed) => listed.contains(&backup),
        };
        if is_wanted && reader::stage(store, cluster, backup).await? == Stage::Complete {
            kept.push(backup);
            continue;
        }
        // The manifest is deleted first, so that a partly deleted backup does not count as complete.
        store.remove(&names::manifest(cluster, backup)).await?;
        store.remove_folder(&names::folder(cluster, backup)).await?;
        info!(%backup, "backup removed");
    }
    Ok(kept)
}

/// Deletes the blobs that none of the `kept` backups refers to.
pub(super) async fn sweep(
    store: &Store,
    keys: &BackupKeys,
    map: &ClusterMap,
    kept: &[BackupId],
) -> Result<(), BackupReadError> {
    let cluster = map.cluster;
    let mut manifests = Vec::new();
    for &backup in kept {
        match reader::manifest(store, cluster, backup).await {
            Ok(manifest) => manifests.push(manifest),
            Err(error) => {
                // The blobs of a damaged backup are unknown, so no blob is deleted while it exists.
                warn!(%backup, %error, "unused blobs of backups not removed");
                return Ok(());
            }
        }
    }
    let mut tenants: BTreeMap<GroupId, Vec<TenantId>> = BTreeMap::new();
    for folder in store.folders(&names::blobs(cluster)).await? {
        let Ok(tenant) = TenantId::parse(&folder) else { continue };
        tenants.entry(map.group_of_blobs(tenant)).or_default().push(tenant);
    }
    for (group, tenants) in tenants {
        let needed = needed(store, keys, &manifests, group).await?;
        for tenant in tenants {
            sweep_tenant(store, map, tenant, &needed).await?;
        }
    }
    Ok(())
}

/// The blobs that the remaining backups refer to.
type Needed = BTreeSet<(TenantId, Digest)>;

/// The blobs of one group that the remaining backups reference.
async fn needed(
    store: &Store,
    keys: &BackupKeys,
    manifests: &[Manifest],
    group: GroupId,
) -> Result<Needed, BackupReadError> {
    let mut needed = Needed::new();
    for manifest in manifests {
        let source = BackupReader::new(store.clone(), manifest.clone(), keys.clone());
        for of in manifest.groups.iter().filter(|of| of.group == group.0) {
            let listed = source.blobs(of).await?;
            needed.extend(listed.into_iter().map(|(tenant, digest, _)| (tenant, digest)));
        }
    }
    Ok(needed)
}

async fn sweep_tenant(
    store: &Store,
    map: &ClusterMap,
    tenant: TenantId,
    needed: &Needed,
) -> Result<(), BackupReadError> {
    let folder = format!("{}/{tenant}", names::blobs(map.cluster));
    let (mut removed, mut left) = (0, 0);
    for name in store.names(&folder).await? {
        let digest = Digest::parse(&name).ok();
        if digest.is_some_and(|digest| needed.contains(&(tenant, digest))) {
            left += 1;
            continue;
        }
        store.remove(&format!("{folder}/{name}")).await?;
        removed += 1;
    }
    if left == 0 {
        store.remove_folder(&folder).await?;
    }
    if removed > 0 {
        info!(%tenant, removed, "unused blobs of backups removed");
    }
    Ok(())
}
