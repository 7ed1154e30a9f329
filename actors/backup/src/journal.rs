//! The journal: changes that must outlive a restore, each an object that is written when the change happens. An entry
//! is encrypted with the key of its tenant, and stays until every backup has its change. A deleted tenant is only a
//! name.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use protocol::nodes::ClusterMap;
use protocol::{TenantId, Time};
use raft::boxed;

use super::error::BackupReadError;
use super::keys::KeyFile;
use super::repository::Repository;
use super::store::{SMALL_AT_ONCE, StoreError};
use super::{BackupError, Backups, names};

const ENTRY_BYTES_MAX: u64 = 1 << 20;

/// Identifies an entry. The entries of a tenant sort in the order of its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntryId {
    pub tenant: TenantId,
    /// The shard time of the change.
    pub at: Time,
    /// Rises with each entry of the tenant.
    pub number: u64,
}

impl Backups {
    /// Stores an entry beside the backups of its tenant's shard. The caller must be in the region of that shard.
    #[boxed]
    pub async fn journal(&self, id: EntryId, content: &[u8]) -> Result<(), BackupError> {
        let map = self.inner.router.map().ok_or(BackupError::NoLeader)?;
        let store = match map.residence(map.shard_of(id.tenant)) {
            Some(residence) => self.inner.store_of(&residence.region).await?,
            None => self.store().await?,
        };
        let mut file = KeyFile::read(&store, map.cluster, &self.inner.settings.root).await?;
        let name = id.path(&file.repository());
        let Some(sealed) = file.keys.encrypt(id.tenant, name.as_bytes(), content) else {
            return Ok(());
        };
        file.write_new().await?;
        Ok(store.put(&name, sealed.into()).await?)
    }

    /// Keeps restores from bringing a deleted tenant back, until a backup destroys its key.
    #[boxed]
    pub async fn journal_deletion(&self, tenant: TenantId) -> Result<(), BackupError> {
        let name = format!("{}/{tenant}", names::deleted(self.cluster()?));
        Ok(self.store().await?.put(&name, Bytes::from_static(b"deleted\n")).await?)
    }
}

impl EntryId {
    fn path(self, repository: &Repository) -> String {
        format!(
            "{}/{}-{}-{}",
            names::journal(repository.cluster),
            self.tenant,
            self.at.0,
            self.number
        )
    }

    fn parse(text: &str) -> Option<Self> {
        let [tenant, at, number] = text.split('-').collect::<Vec<_>>()[..] else { return None };
        let tenant = TenantId::parse(tenant).ok()?;
        Some(Self { tenant, at: Time(at.parse().ok()?), number: number.parse().ok()? })
    }
}

/// All entries, in order.
pub(super) async fn list(repository: &Repository) -> Result<Vec<EntryId>, StoreError> {
    let names = repository.store.names(&names::journal(repository.cluster)).await?;
    let mut ids: Vec<_> = names.iter().filter_map(|name| EntryId::parse(name)).collect();
    ids.sort_unstable();
    Ok(ids)
}

pub(super) async fn read(
    repository: &Repository,
    ids: Vec<EntryId>,
) -> Result<Vec<(EntryId, Vec<u8>)>, BackupReadError> {
    let read = |id: EntryId| async move {
        let name = id.path(repository);
        let sealed = repository.store.get(&name, ENTRY_BYTES_MAX).await?;
        let content = repository.keys.decrypt(id.tenant, name.as_bytes(), &sealed);
        Ok((id, content.map_err(|why| BackupReadError::damaged(name, &why.to_string()))?))
    };
    stream::iter(ids).map(read).buffered(SMALL_AT_ONCE).try_collect().await
}

pub(super) async fn deleted(repository: &Repository) -> Result<Vec<TenantId>, StoreError> {
    let names = repository.store.names(&names::deleted(repository.cluster)).await?;
    Ok(names.iter().filter_map(|name| TenantId::parse(name).ok()).collect())
}

/// Deletes the entries from before the earliest time that a backup has of their shard.
pub(super) async fn prune(
    repository: &Repository,
    map: &ClusterMap,
    earliest: &BTreeMap<u32, Time>,
) -> Result<(), StoreError> {
    let mut ids = list(repository).await?;
    ids.retain(|id| earliest.get(&map.shard_of(id.tenant).0).is_some_and(|&time| id.at < time));
    repository.store.remove_all(ids.iter().map(|id| id.path(repository)).collect()).await
}
