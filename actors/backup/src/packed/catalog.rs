//! The catalog of a backup: the packs of each group, and what the next backup needs to know about them. It is JSON,
//! compressed, and encrypted with the cluster's key. The manifest has its hash.

use std::collections::BTreeMap;

use protocol::{BackupId, Digest, TenantId, Time, codec};
use raft::backup::Head;
use serde::{Deserialize, Serialize};

use super::pack::{Kind, Pack, ZSTD_LEVEL};
use crate::error::BackupReadError;
use crate::repository::Repository;
use crate::{manifest, names};

/// Enough for ten million packs.
const BYTES_MAX: u64 = 1 << 30;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Catalog {
    pub(crate) groups: BTreeMap<u32, PackedGroup>,
}

/// A group in a catalog.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PackedGroup {
    /// As in the manifest. Its `sha256` names the item that lists the chunks.
    pub(crate) summary: manifest::Group,
    /// An encoded [`Head`].
    pub(super) head: Vec<u8>,
    pub(super) packs: Vec<Pack>,
    /// When its packs last had no unused item.
    pub(super) compacted_at: Time,
    pub(super) has_unused_items: bool,
    /// See [`raft::backup::Surveyed::erasures`].
    pub(super) erasures: Option<Digest>,
    /// The numbers of its tenants' rotated and erased keys.
    pub(super) key_changes: [usize; 2],
    /// Its tenants that have a key and that the state lacks.
    pub(crate) missing: Vec<TenantId>,
}

impl Catalog {
    pub(crate) async fn read(
        repository: &Repository,
        backup: BackupId,
        sha256: Digest,
    ) -> Result<Self, BackupReadError> {
        let name = names::catalog(repository.cluster, backup, sha256);
        let sealed = repository.store.get(&name, BYTES_MAX).await?;
        if Digest::of(&sealed) != sha256 {
            return Err(BackupReadError::damaged(name, "its SHA-256 differs"));
        }
        let compressed =
            repository.keys.decrypt(TenantId::CLUSTER, &backup.0.to_le_bytes(), &sealed);
        let json = compressed.ok().and_then(|it| zstd::decode_all(&it[..]).ok());
        let catalog = json.and_then(|json| serde_json::from_slice(&json).ok());
        catalog.ok_or_else(|| BackupReadError::damaged(name, "its key is unknown"))
    }

    /// Returns the hash of the object.
    pub(crate) async fn write(
        &self,
        repository: &Repository,
        backup: BackupId,
    ) -> Result<Digest, BackupReadError> {
        let json = serde_json::to_vec(self).map_err(BackupReadError::broken)?;
        let compressed =
            zstd::bulk::compress(&json, ZSTD_LEVEL).map_err(BackupReadError::broken)?;
        // The cluster is never erased.
        let sealed =
            repository.keys.encrypt(TenantId::CLUSTER, &backup.0.to_le_bytes(), &compressed);
        let sealed = sealed.unwrap_or_default();
        let sha256 = Digest::of(&sealed);
        repository
            .store
            .put(&names::catalog(repository.cluster, backup, sha256), sealed.into())
            .await?;
        Ok(sha256)
    }

    pub(crate) fn packs(&self) -> impl Iterator<Item = Pack> {
        self.groups.values().flat_map(|group| group.packs.iter().copied())
    }
}

impl PackedGroup {
    pub(crate) fn head(&self) -> Result<Head, BackupReadError> {
        codec::decode(&self.head).map_err(BackupReadError::broken)
    }

    pub(super) fn packs_of(&self, kind: Kind) -> Vec<Pack> {
        self.packs.iter().copied().filter(|pack| pack.name.kind == kind).collect()
    }
}
