//! Reads a backup: finds it, and returns the state and the blobs of each group if they match the manifest.

use std::collections::BTreeSet;
use std::path::Path;

use base::root_key::{RootKeyError, RootKeys};
use blobs::BLOB_BYTES_MAX;
use bytes::Bytes;
use encryption::{KeyId, Keyring};
use futures::StreamExt as _;
use protocol::jobs::Blob;
use protocol::{BackupId, ClusterId, Digest, GroupId, TenantId};
use raft::backup::{BackupFileId, BackupKeys, FileError, State, StateReader, Summary};
use raft::boxed;
use tokio::sync::mpsc;

use super::keys::KeyFile;
use super::location::BackupLocation;
use super::manifest::{self, Manifest, ManifestError};
use super::names;
use super::order::Order;
use super::store::{Store, StoreError};

/// The content of [`names::check`] before and after the check.
pub(super) const PENDING: &[u8] = b"pending\n";
pub(super) const PASSED: &[u8] = b"passed\n";
/// Pieces of a file that wait to be decoded.
const CHUNKS_MAX: usize = 4;
/// Maximum length of a list of blobs: sixteen million names.
const LIST_BYTES_MAX: u64 = 2 << 30;

/// Why a backup cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum BackupReadError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("{name}: {cause}")]
    Manifest { name: String, cause: ManifestError },
    #[error("{name}: {cause}")]
    File { name: String, cause: FileError },
    /// The file is undamaged, but the manifest describes another one.
    #[error("{name} does not match the manifest: {what}")]
    Other { name: String, what: String },
    #[error("{0}")]
    None(String),
    #[error("reading failed: {0}")]
    Broken(String),
    #[error("the keys of the backups: {0}")]
    RootKey(RootKeyError),
    /// Everything else is intact.
    #[error("the backup lacks files of {0}")]
    Models(String),
}

impl BackupReadError {
    /// Whether the requested backup is missing or unusable; otherwise it could not be read.
    #[must_use]
    pub fn is_refusal(&self) -> bool {
        match self {
            Self::File { cause: FileError::Staging(_), .. } => false,
            Self::Manifest { .. }
            | Self::File { .. }
            | Self::Other { .. }
            | Self::None(_)
            | Self::Models(_) => true,
            Self::Store(error) => {
                matches!(error, StoreError::Gone(_) | StoreError::TooLong { .. })
            }
            Self::RootKey(error) => matches!(error, RootKeyError::Refused(_)),
            Self::Broken(_) => false,
        }
    }
}

/// Blobs: tenant, digest and length of each.
pub type BlobSet = BTreeSet<(TenantId, Digest, u64)>;

/// How far a backup has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    /// It has no manifest.
    Begun,
    /// Everything was written and read back, but it has not passed the check after pruning.
    Written,
    Complete,
}

/// A backup that has a manifest.
#[derive(Debug, Clone)]
pub struct BackupReader {
    store: Store,
    manifest: Manifest,
    keys: BackupKeys,
}

impl BackupReader {
    /// Finds a backup by its id, or the newest complete one; with `cluster`, only among the backups of that cluster.
    /// If none is complete, one with a manifest will do: its node may have stopped between pruning and the check.
    #[boxed]
    pub async fn find(
        location: &BackupLocation,
        backup: Option<BackupId>,
        cluster: Option<ClusterId>,
        root: &RootKeys,
    ) -> Result<Self, BackupReadError> {
        let store = Store::open(location).await?;
        let mut found = Vec::new();
        for folder in store.folders("").await? {
            let Ok(id) = ClusterId::parse(&folder) else { continue };
            if cluster.is_some_and(|cluster| cluster != id) {
                continue;
            }
            for made in Order::default().backups(&store, id).await? {
                if backup.is_some_and(|backup| backup != made) {
                    continue;
                }
                let stage = stage(&store, id, made).await?;
                if stage != Stage::Begun {
                    found.push((stage, made, id));
                }
            }
        }
        let clusters: BTreeSet<ClusterId> = found.iter().map(|&(.., cluster)| cluster).collect();
        if clusters.len() > 1 {
            // The dates of backups do not say which cluster is the later one, because its clocks may have been wrong.
            let all: Vec<String> = clusters.iter().map(ClusterId::to_string).collect();
            return Err(BackupReadError::None(format!(
                "{location} has backups of the clusters {}: name one with --cluster. A restore gives a cluster a \
                 new id; `node.json` in a data directory has it",
                all.join(", ")
            )));
        }
        // Of those in the best stage, the last.
        let Some(&(_, made, id)) = found.iter().max_by_key(|(stage, ..)| *stage) else {
            let what = backup.map_or_else(|| "backup".to_owned(), |id| format!("backup {id}"));
            return Err(BackupReadError::None(format!(
                "{location} has no complete {what}; backups are in its folders named clu_…"
            )));
        };
        let manifest = manifest(&store, id, made).await?;
        let file = KeyFile::read(&store, id, root).await?;
        if manifest.format > manifest::PLAIN_FORMAT && !file.exists() {
            let folder = names::keys(id);
            return Err(BackupReadError::None(format!(
                "{location} lacks {folder}, the keys of the backup"
            )));
        }
        Ok(Self { store, manifest, keys: file.keys })
    }

    /// Opens the part of a region in this backup, from the location of that region.
    #[boxed]
    pub async fn part(
        &self,
        part: &manifest::Part,
        location: &BackupLocation,
        root: &RootKeys,
    ) -> Result<Self, BackupReadError> {
        let Manifest { cluster, backup, .. } = self.manifest;
        let store = Store::open(location).await?.of_region(&part.region);
        if stage(&store, cluster, backup).await? == Stage::Begun {
            let region = &part.region;
            return Err(BackupReadError::None(format!(
                "{location} lacks the part of region {region} in {backup}"
            )));
        }
        let manifest = manifest(&store, cluster, backup).await?;
        if manifest.seal().ok().map(Digest::of) != Some(part.sha256) {
            let name = format!("the part of region {}", part.region);
            return Err(BackupReadError::Other { name, what: "its SHA-256 differs".to_owned() });
        }
        let keys = KeyFile::read(&store, cluster, root).await?.keys;
        Ok(Self { store, manifest, keys })
    }

    pub(super) fn new(store: Store, manifest: Manifest, keys: BackupKeys) -> Self {
        Self { store, manifest, keys }
    }

    /// The manifest of the backup.
    #[must_use]
    pub fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// Reads the state of a group and compares it with the manifest. Its rows go to a temporary file in `staging`,
    /// which only this user may write.
    #[boxed]
    pub async fn state(
        &self,
        group: &manifest::Group,
        staging: &Path,
    ) -> Result<State, BackupReadError> {
        let label = self.label(group);
        let state = read_state(&self.store, &self.keys, label, staging).await?;
        let found = state.summary();
        // The SHA-256 still covers the whole file if a tenant was erased.
        let digest = if state.is_whole() { group.digest } else { found.digest };
        let wanted = Summary { digest, ..group.summary() };
        if found != wanted {
            let what = format!("{found:?} instead of {wanted:?}");
            return Err(BackupReadError::Other { name: self.name_of(group), what });
        }
        Ok(state)
    }

    /// The blobs that the state of a group references, without those of erased tenants.
    #[boxed]
    pub async fn blobs(&self, group: &manifest::Group) -> Result<BlobSet, BackupReadError> {
        let name = self.list_of(group);
        let text = self.store.get(&name, LIST_BYTES_MAX).await?;
        let other =
            |what: &str| BackupReadError::Other { name: name.clone(), what: what.to_owned() };
        if Digest::of(&text) != group.blobs.sha256 {
            return Err(other("its SHA-256 differs"));
        }
        let mut listed = read_list(&text).ok_or_else(|| other("it is not a list of blobs"))?;
        let bytes: u64 = listed.iter().map(|(_, _, bytes)| bytes).sum();
        if (listed.len() as u64, bytes) != (group.blobs.count, group.blobs.bytes) {
            return Err(other("its length differs"));
        }
        listed.retain(|&(tenant, ..)| !self.keys.is_erased(tenant));
        Ok(listed)
    }

    /// Reads a blob and checks its digest.
    #[boxed]
    pub async fn blob(&self, tenant: TenantId, blob: Blob) -> Result<Bytes, BackupReadError> {
        let read = read_blob(&self.store, &self.keys, self.manifest.cluster, tenant, blob).await;
        read.map(|(content, _)| content)
    }

    fn label(&self, group: &manifest::Group) -> BackupFileId {
        let Manifest { cluster, backup, .. } = self.manifest;
        BackupFileId { cluster, backup, group: GroupId(group.group) }
    }

    pub(super) fn name_of(&self, group: &manifest::Group) -> String {
        names::group(self.label(group))
    }

    pub(super) fn list_of(&self, group: &manifest::Group) -> String {
        names::list(self.label(group))
    }
}

/// Backups of a cluster, complete or not, by their ids.
pub(super) async fn backups(
    store: &Store,
    cluster: ClusterId,
) -> Result<Vec<BackupId>, StoreError> {
    let folders = store.folders(&cluster.to_string()).await?;
    Ok(folders.iter().filter_map(|folder| BackupId::parse(folder).ok()).collect())
}

pub(super) async fn stage(
    store: &Store,
    cluster: ClusterId,
    backup: BackupId,
) -> Result<Stage, StoreError> {
    // Not `size`: a bucket names the cause of a refusal only in a body, which the answer to `HEAD` lacks.
    match store.read(&names::manifest(cluster, backup)).await {
        Ok(_) => {}
        Err(StoreError::Gone(_)) => return Ok(Stage::Begun),
        Err(error) => return Err(error),
    }
    match store.get(&names::check(cluster, backup), PASSED.len() as u64).await {
        Ok(check) if check == PASSED => Ok(Stage::Complete),
        Ok(_) | Err(StoreError::TooLong { .. }) => Ok(Stage::Written),
        // An earlier release made it.
        Err(StoreError::Gone(_)) => Ok(Stage::Complete),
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

/// Reads the state of a group into a temporary file in `dir`.
pub(super) async fn read_state(
    store: &Store,
    keys: &BackupKeys,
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
pub(super) async fn read_blob(
    store: &Store,
    keys: &BackupKeys,
    cluster: ClusterId,
    tenant: TenantId,
    blob: Blob,
) -> Result<(Bytes, Option<KeyId>), BackupReadError> {
    let name = names::blob(cluster, tenant, blob.digest);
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

/// Writes one line for each blob: tenant, digest, bytes.
pub(super) fn write_list(named: &BlobSet) -> Vec<u8> {
    let lines = named.iter().map(|(tenant, digest, bytes)| format!("{tenant} {digest} {bytes}\n"));
    lines.collect::<String>().into_bytes()
}

pub(super) fn read_list(text: &[u8]) -> Option<BlobSet> {
    let mut named = BlobSet::new();
    for line in std::str::from_utf8(text).ok()?.lines() {
        let mut words = line.split(' ');
        let tenant = TenantId::parse(words.next()?).ok()?;
        let digest = Digest::parse(words.next()?).ok()?;
        named.insert((tenant, digest, words.next()?.parse().ok()?));
    }
    Some(named)
}
