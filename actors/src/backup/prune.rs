//! Deletes old backups, unfinished backups, and blobs that no remaining backup references.

use std::collections::{BTreeMap, BTreeSet};

use protocol::nodes::ClusterMap;
use protocol::{BackupId, Digest, GroupId, TenantId};
use tracing::{info, warn};

use super::manifest::Manifest;
use super::names;
use super::reader::{self, BackupReadError, BackupReader};
use super::store::Store;

/// Keeps the newest `keep` complete backups, or all if it is 0. The caller must have completed a backup, and no other
/// one may be in progress.
pub(super) async fn prune(
    store: &Store,
    map: &ClusterMap,
    keep: usize,
) -> Result<(), BackupReadError> {
    let cluster = map.cluster;
    let (mut complete, mut rubbish) = (Vec::new(), Vec::new());
    for backup in reader::backups(store, cluster).await? {
        match store.size(&names::manifest(cluster, backup)).await? {
            Some(_) => complete.push(backup),
            None => rubbish.push(backup),
        }
    }
    let old = if keep == 0 { 0 } else { complete.len().saturating_sub(keep) };
    let kept = complete.split_off(old);
    for backup in complete.into_iter().chain(rubbish) {
        // The manifest is deleted first, so that a partly deleted backup does not count as complete.
        store.remove(&names::manifest(cluster, backup)).await?;
        store.remove_folder(&names::folder(cluster, backup)).await?;
        info!(%backup, "backup removed");
    }
    sweep(store, map, &kept).await?;
    info!(kept = kept.len(), "backups pruned");
    Ok(())
}

async fn sweep(store: &Store, map: &ClusterMap, kept: &[BackupId]) -> Result<(), BackupReadError> {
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
        let needed = needed(store, &manifests, group).await?;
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
    manifests: &[Manifest],
    group: GroupId,
) -> Result<Needed, BackupReadError> {
    let mut needed = Needed::new();
    for manifest in manifests {
        let source = BackupReader::new(store.clone(), manifest.clone());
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
