//! The file with the keys of a cluster's backups: a line with a key that the root key has wrapped, then the keys,
//! encrypted with it. Every backup needs it, so it is stored twice.
//!
//! Invariant: a writer uses a new name, and then deletes only the files that it has read. So no key is lost if two
//! nodes write at the same time, such as a former leader and its successor.

use std::collections::{BTreeMap, BTreeSet};

use base::root_key::{RootKeyError, RootKeys};
use bytes::Bytes;
use encryption::Key;
use protocol::nodes::ClusterMap;
use protocol::{ClusterId, Digest, GroupId, TenantId};
use raft::backup::{BackupKeys, FileError};
use tracing::info;

use super::error::BackupReadError;
use super::names;
use super::repository::Repository;
use super::store::{Store, StoreError};

/// Enough for millions of tenants.
const BYTES_MAX: u64 = 1 << 30;
const COPIES: [&str; 2] = ["a", "b"];
/// Attempts to read the files while a backup replaces them.
const ATTEMPTS_MAX: u32 = 5;

/// The keys of the backups of one cluster, and the files that they were read from.
#[derive(Debug)]
pub(super) struct KeyFile {
    pub(super) keys: BackupKeys,
    store: Store,
    cluster: ClusterId,
    root: RootKeys,
    names: Vec<String>,
    /// See [`BackupKeys::owners`], for the keys in these files.
    owners: usize,
}

impl KeyFile {
    /// Reads the keys; there are none if no backup is encrypted.
    pub(super) async fn read(
        store: &Store,
        cluster: ClusterId,
        root: &RootKeys,
    ) -> Result<Self, BackupReadError> {
        let keys = BackupKeys::default();
        let mut file = Self {
            keys,
            store: store.clone(),
            cluster,
            root: root.clone(),
            names: Vec::new(),
            owners: 0,
        };
        let mut attempt = 1;
        loop {
            match file.read_all().await {
                Err(BackupReadError::Store(StoreError::Gone(_))) if attempt < ATTEMPTS_MAX => {
                    attempt += 1;
                }
                read => return read.map(|()| Self { owners: file.keys.owners(), ..file }),
            }
        }
    }

    /// Wraps the keys again, if there are any. A tenant also gets a new key.
    pub(super) async fn rotate(
        store: &Store,
        cluster: ClusterId,
        root: &RootKeys,
        tenant: Option<TenantId>,
    ) -> Result<(), BackupReadError> {
        let mut file = Self::read(store, cluster, root).await?;
        if file.exists() {
            tenant.into_iter().for_each(|tenant| file.keys.rotate(tenant));
            file.write().await?;
        }
        Ok(())
    }

    /// Makes deleted tenants unreadable in all backups of this location.
    pub(super) async fn erase(
        &mut self,
        map: &ClusterMap,
        deleted: &[TenantId],
    ) -> Result<(), BackupReadError> {
        if deleted.is_empty() {
            return Ok(());
        }
        forget(&self.keys, map, deleted);
        self.write().await?;
        info!(tenants = deleted.len(), "deleted tenants erased from all backups");
        Ok(())
    }

    /// Stores new keys, before any object depends on them.
    pub(super) async fn write_new(&mut self) -> Result<(), BackupReadError> {
        if self.owners == self.keys.owners() { Ok(()) } else { self.write().await }
    }

    pub(super) fn repository(&self) -> Repository {
        Repository { store: self.store.clone(), cluster: self.cluster, keys: self.keys.clone() }
    }

    pub(super) fn exists(&self) -> bool {
        !self.names.is_empty()
    }

    async fn read_all(&mut self) -> Result<(), BackupReadError> {
        let folder = names::keys(self.cluster);
        let names = self.store.names(&folder).await?;
        self.names = names.iter().map(|name| format!("{folder}/{name}")).collect();
        let mut outcomes = BTreeMap::new();
        for name in &self.names {
            let Some((stem, _)) = name.rsplit_once('.').filter(|(_, copy)| COPIES.contains(copy))
            else {
                continue;
            };
            if !matches!(outcomes.get(stem), Some(Ok(()))) {
                outcomes.insert(stem, self.read_one(name).await);
            }
        }
        outcomes.into_values().collect()
    }

    async fn read_one(&self, name: &str) -> Result<(), BackupReadError> {
        let damaged = || {
            let cause = FileError::Damaged("its keys cannot be decrypted".to_owned());
            BackupReadError::File { name: name.to_owned(), cause }
        };
        let content = self.store.get(name, BYTES_MAX).await?;
        let end = memchr::memchr(b'\n', &content).ok_or_else(damaged)?;
        let wrapped = std::str::from_utf8(&content[..end]).map_err(|_| damaged())?;
        let key = Key::from(self.root.unwrap(wrapped).await.map_err(BackupReadError::RootKey)?.key);
        let plain = key.decrypt(&self.place(), &content[end + 1..]).ok_or_else(damaged)?;
        let mut rest = plain.as_slice();
        while let Some((length, after)) = rest.split_first_chunk() {
            let length = u32::from_le_bytes(*length) as usize;
            let (frame, after) = after.split_at_checked(length).ok_or_else(damaged)?;
            self.keys.merge(frame).map_err(|_| damaged())?;
            rest = after;
        }
        Ok(())
    }

    /// Replaces the files by one with the present keys, under a newly wrapped key.
    pub(super) async fn write(&mut self) -> Result<(), BackupReadError> {
        let owners = self.keys.owners();
        let frames = self.keys.encode().map_err(|why| BackupReadError::Broken(why.to_string()))?;
        let framed = |frame: &Vec<u8>| [&(frame.len() as u32).to_le_bytes(), &frame[..]].concat();
        let plain: Vec<u8> = frames.iter().flat_map(framed).collect();
        let key = Key::random();
        let wrapped = self.wrap(&key).await.map_err(BackupReadError::RootKey)?;
        let mut content = format!("{wrapped}\n").into_bytes();
        key.encrypt_into(&mut content, &self.place(), &plain);
        let content = Bytes::from(content);
        let stem = format!("{}/{}", names::keys(self.cluster), Digest::of(&content));
        let new = COPIES.map(|copy| format!("{stem}.{copy}"));
        for name in &new {
            self.store.put(name, content.clone()).await?;
            if self.store.get(name, BYTES_MAX).await? != content {
                // It would count as a damaged file with keys that no other has.
                self.store.remove(name).await?;
                let what = "it changed after it was written".to_owned();
                return Err(BackupReadError::Other { name: name.clone(), what });
            }
        }
        self.owners = owners;
        for old in std::mem::replace(&mut self.names, new.into()) {
            self.store.remove(&old).await?;
        }
        Ok(())
    }

    /// A credential that may wrap and not unwrap would lock all backups.
    async fn wrap(&self, key: &Key) -> Result<String, RootKeyError> {
        let wrapped = self.root.wrap(&key.to_bytes()).await?;
        self.root.unwrap(&wrapped).await.map(|_| wrapped)
    }

    fn place(&self) -> Vec<u8> {
        names::keys(self.cluster).into_bytes()
    }
}

/// Drops the keys of tenants, and those for the outcomes of Idempotency-Keys in their shards.
pub(super) fn forget(keys: &BackupKeys, map: &ClusterMap, tenants: &[TenantId]) {
    let with_keys = tenants.iter().filter(|&&it| keys.newest(it).is_some());
    let groups: BTreeSet<GroupId> = with_keys.map(|&it| map.shard_of(it)).collect();
    tenants.iter().for_each(|&tenant| keys.erase(tenant));
    groups.into_iter().for_each(|group| keys.erase(keys.owner_of_outcomes(group)));
}
