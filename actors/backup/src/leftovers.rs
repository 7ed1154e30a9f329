//! Prunes the parts of a region after a backup is complete. This reaches every location that has such parts, also one
//! that a promotion has left unused.

use futures::{StreamExt as _, future, stream};
use protocol::BackupId;
use protocol::nodes::ClusterMap;

use super::error::BackupReadError;
use super::keys::KeyFile;
use super::prune::{self, Earlier, Keep};
use super::repository::Repository;
use super::session::is_deleted;
use super::store::Store;
use super::{Inner, names};

/// Tenants that are looked up in parallel.
const LOOKUPS_MAX: usize = 32;

/// Deletes the parts of all backups but the `retained` ones. In a location that lacks the `newest` backup, it also
/// deletes unused content and the keys of deleted tenants, which no backup does there.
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
    let packs =
        Repository { store: store.clone(), cluster, keys: Default::default() }.list_packs().await?;
    let mut earlier = Earlier { packs, backups: inner.backups(store, cluster).await? };
    if earlier.backups.iter().any(|it| it.id > newest) {
        return Ok(());
    }
    let has_newest = earlier.backups.iter().any(|it| it.id == newest);
    earlier.backups.retain(|it| it.id != newest);
    let kept = prune::retire(store, cluster, &earlier.backups, Keep::Listed(retained)).await?;
    if has_newest {
        return Ok(());
    }
    if kept.is_empty() {
        for folder in [names::blobs, names::packs, names::journal].map(|name| name(cluster)) {
            store.remove_folder(&folder).await?;
        }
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
    let deleted: Vec<_> = deleted.collect().await;
    file.erase(map, &deleted).await?;
    prune::sweep(&file.repository(), map, &earlier, &kept, !deleted.is_empty()).await
}
