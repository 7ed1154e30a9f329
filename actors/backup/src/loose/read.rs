//! Reads the objects of a backup without packs.

use std::path::Path;

use blobs::BLOB_BYTES_MAX;
use bytes::Bytes;
use encryption::{KeyId, Keyring};
use futures::StreamExt as _;
use protocol::jobs::Blob;
use protocol::{Digest, TenantId};
use raft::backup::{BackupFileId, FileError, State, StateReader};
use tokio::sync::mpsc;

use crate::error::BackupReadError;
use crate::repository::Repository;
use crate::{BlobSet, manifest, names};

/// Pieces of a file that wait to be decoded.
const CHUNKS_MAX: usize = 4;
/// Maximum length of a list of blobs: sixteen million names.
const LIST_BYTES_MAX: u64 = 2 << 30;

/// Reads the state of a group into a temporary file in `dir`.
pub(crate) async fn state(
    Repository { store, keys, .. }: &Repository,
    label: BackupFileId,
    dir: &Path,
) -> Result<State, BackupReadError> {
    let name = names::group(label);
    let mut pieces = store.read(&name).await?;
    let (send, mut taken) = mpsc::channel::<Bytes>(CHUNKS_MAX);
    let mut reading = StateReader::new(label, dir, keys.clone());
    let reading = tokio::task::spawn_blocking(move || {
        while let Some(piece) = taken.blocking_recv() {
            reading.take(&piece)?;
        }
        reading.finish()
    });
    while let Some(piece) = pieces.next().await {
        // The decoder stopped because of an error, which it returns below.
        if send.send(piece?).await.is_err() {
            break;
        }
    }
    drop(send);
    let read = reading.await.map_err(|error| BackupReadError::Broken(error.to_string()))?;
    read.map_err(|cause| BackupReadError::File { name, cause })
}

/// The content of a blob, and its key if it is encrypted.
pub(crate) async fn blob(
    Repository { store, keys, cluster }: &Repository,
    tenant: TenantId,
    blob: Blob,
) -> Result<(Bytes, Option<KeyId>), BackupReadError> {
    let name = names::blob(*cluster, tenant, blob.digest);
    let stored = store.get(&name, (BLOB_BYTES_MAX + Keyring::OVERHEAD) as u64).await?;
    // The hash decides about a blob that does not decrypt: an earlier release may have written it.
    let (content, key) = match keys.decrypt(tenant, &blob.digest.0, &stored) {
        Ok(content) => (content.into(), Keyring::key_of(&stored)),
        Err(_) => (stored, None),
    };
    let sound = content.len() as u64 == blob.bytes && Digest::blake3(&content) == blob.digest;
    if !sound {
        let cause = FileError::Damaged("its content belongs to another blob".to_owned());
        return Err(BackupReadError::File { name, cause });
    }
    Ok((content, key))
}

/// The blobs of a group, without those of erased tenants.
pub(crate) async fn list(
    Repository { store, keys, .. }: &Repository,
    label: BackupFileId,
    group: &manifest::Group,
) -> Result<BlobSet, BackupReadError> {
    let name = names::list(label);
    let text = store.get(&name, LIST_BYTES_MAX).await?;
    let other = |what: &str| BackupReadError::Other { name: name.clone(), what: what.to_owned() };
    if Digest::of(&text) != group.blobs.sha256 {
        return Err(other("its SHA-256 differs"));
    }
    let mut listed = read_list(&text).ok_or_else(|| other("it is not a list of blobs"))?;
    let bytes: u64 = listed.iter().map(|(_, _, bytes)| bytes).sum();
    if (listed.len() as u64, bytes) != (group.blobs.count, group.blobs.bytes) {
        return Err(other("its length differs"));
    }
    listed.retain(|&(tenant, ..)| !keys.is_erased(tenant));
    Ok(listed)
}

fn read_list(text: &[u8]) -> Option<BlobSet> {
    let mut named = BlobSet::new();
    for line in std::str::from_utf8(text).ok()?.lines() {
        let mut words = line.split(' ');
        let tenant = TenantId::parse(words.next()?).ok()?;
        let digest = Digest::parse(words.next()?).ok()?;
        named.insert((tenant, digest, words.next()?.parse().ok()?));
    }
    Some(named)
}
