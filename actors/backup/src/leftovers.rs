//! Prunes the parts of a region after a backup is complete. This reaches every location that has such parts, also one
//! that a promotion has left unused.

use futures::{StreamExt as _, future, stream};
use protocol::nodes::ClusterMap;
use protocol::peer::{OwnerRequest, OwnerResponse};
use protocol::{BackupId, Refusal, TenantId};

use super::keys::KeyFile;
use super::prune::{self, Keep};
use super::reader::{self, BackupReadError};
use super::store::Store;
use super::{Inner, names, run};

/// Tenants that are looked up in parallel.
const LOOKUPS_MAX: usize = 32;

/// Deletes the parts of all backups but the `retained` ones. In a location that lacks the `newest` backup, it also
/// deletes unreferenced blobs and the keys of deleted tenants, which no backup does there.
pub(super) async fn remove(
    inner: &Inner,
    store: &Store,
    map: &ClusterMap,
    newest: BackupId,
    retained: &[BackupId],
) -> Result<(), BackupReadError> {
    let cluster = map.cluster;
    // Listed first, so that the keys of a backup that begins now stay.
    let key_files = store.names(&names::keys(cluster)).await?;
    let present = reader::backups(store, cluster).await?;
    if present.iter().any(|&backup| backup > newest) {
        return Ok(());
    }
    let mut kept = prune::retire(store, cluster, newest, Keep::Listed(retained)).await?;
    if present.contains(&newest) {
        return Ok(());
    }
    kept.retain(|&backup| backup != newest);
    if kept.is_empty() {
        store.remove_folder(&names::blobs(cluster)).await?;
        for name in key_files {
            store.remove(&format!("{}/{name}", names::keys(cluster))).await?;
        }
        return Ok(());
    }
    let mut file = KeyFile::read(store, cluster, &inner.settings.root).await?;
    let deleted = stream::iter(file.keys.tenants())
        .map(|tenant| async move { is_deleted(inner, map, tenant).await.then_some(tenant) })
        .buffer_unordered(LOOKUPS_MAX)
        .filter_map(future::ready);
    file.erase(map, &deleted.collect::<Vec<_>>().await).await?;
    prune::sweep(store, &file.keys, map, &kept).await
}

async fn is_deleted(inner: &Inner, map: &ClusterMap, tenant: TenantId) -> bool {
    let found = inner.router.request(map.shard_of(tenant), OwnerRequest::Tenant(tenant)).await;
    matches!(found.result, Ok(OwnerResponse::Refused(Refusal::NotFound)))
        && run::is_announced(inner, map, tenant).await
}
