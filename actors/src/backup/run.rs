//! Makes one backup: each group in turn, then the manifest.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use protocol::jobs::Blob;
use protocol::{BackupId, Digest, GroupId, TenantId};
use raft::backup::{BackupFileId, FileSummary, StateWriter, WriteError};
use raft::node::group_snapshot::GroupSnapshotError;
use tokio::time::Instant;
use tracing::{debug, info};

use super::manifest::{self, Manifest};
use super::reader::{self, BackupReadError, BackupReader, BlobSet};
use super::store::{Store, StoreError};
use super::{Inner, names};
use crate::blobs::BlobError;
use crate::clock;

/// Attempts to back up a group, in case its replica is lost while it is read.
const ATTEMPTS_MAX: u32 = 5;
const PAUSE: Duration = Duration::from_secs(1);
/// Blobs that are written in parallel.
const BLOBS_MAX: usize = 4;

/// Why a backup failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum RunError {
    #[error("the cluster map is not known yet")]
    NoMap,
    #[error("another node leads the cluster map now")]
    NotLeader,
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Snapshot(#[from] GroupSnapshotError),
    #[error(transparent)]
    Write(#[from] WriteError),
    /// A written object cannot be read back.
    #[error("read back: {0}")]
    Source(#[from] BackupReadError),
    #[error("a blob of {tenant} in group {group}: {cause}")]
    Blob { tenant: TenantId, group: GroupId, cause: BlobError },
    #[error("{0} changed while the backup was made")]
    Changed(String),
    #[error("cannot encode the manifest: {0}")]
    Manifest(#[from] serde_json::Error),
}

impl RunError {
    /// Whether a retry, possibly with another replica, may succeed.
    fn may_pass(&self) -> bool {
        matches!(self, Self::Snapshot(_) | Self::Write(WriteError::Snapshot(_)) | Self::Blob { .. })
    }
}

/// Makes a backup and verifies it. The caller must lead the meta group.
pub(super) async fn run(
    inner: &Inner,
    store: &Store,
    backup: BackupId,
) -> Result<Manifest, RunError> {
    let started_at = clock::wall();
    let map = inner.host.map().borrow().clone().ok_or(RunError::NoMap)?;
    let mut groups = Vec::new();
    // The meta group comes last. Otherwise a shard's state could name a node that is newer than the saved cluster
    // map, which would assign the id of this node again.
    let shards = map.groups.keys().filter(|group| !group.is_meta());
    for &group in shards.chain([&GroupId::META]) {
        let label = BackupFileId { cluster: map.cluster, backup, group };
        groups.push(back_up_with_retries(inner, store, label).await?);
        raft::failpoint::hit("backup-group");
    }
    groups.sort_by_key(|group| group.group);
    let manifest = Manifest {
        format: manifest::FORMAT,
        backup,
        cluster: map.cluster,
        node: inner.host.node(),
        release: env!("CARGO_PKG_VERSION").to_owned(),
        started_at: started_at.to_string(),
        finished_at: clock::wall().to_string(),
        groups,
    };
    check_objects(store, &manifest).await?;
    let meta = inner.host.group(GroupId::META).ok_or(RunError::NotLeader)?;
    meta.wait_read_index().await.map_err(|_| RunError::NotLeader)?;
    raft::failpoint::hit("backup-manifest");
    let name = names::manifest(map.cluster, backup);
    store.put(&name, Bytes::from(manifest.seal()?)).await?;
    let read = reader::manifest(store, map.cluster, backup).await?;
    if read != manifest {
        return Err(RunError::Changed(name));
    }
    Ok(manifest)
}

async fn back_up_with_retries(
    inner: &Inner,
    store: &Store,
    label: BackupFileId,
) -> Result<manifest::Group, RunError> {
    let mut attempt = 1;
    loop {
        match back_up(inner, store, label).await {
            Err(error) if error.may_pass() && attempt < ATTEMPTS_MAX => {
                debug!(group = %label.group, %error, attempt, "retrying the backup of a group");
                attempt += 1;
                tokio::time::sleep(PAUSE).await;
            }
            outcome => return outcome,
        }
    }
}

async fn back_up(
    inner: &Inner,
    store: &Store,
    label: BackupFileId,
) -> Result<manifest::Group, RunError> {
    let began = Instant::now();
    let (index, written) = write_state(inner, store, label).await?;
    let state = reader::read_state(store, label, &inner.host.staging_dir()).await?;
    let summary = state.summary();
    let found = FileSummary { bytes: summary.bytes, sha256: summary.sha256 };
    if found != written || summary.index != index {
        return Err(RunError::Changed(names::group(label)));
    }
    let named = reader::named(state).await?;
    let blobs = back_up_blobs(inner, store, label, &named).await?;
    let (group, rows, took) = (label.group, summary.rows, began.elapsed());
    info!(%group, index, rows, bytes = summary.bytes, blobs = blobs.count, ?took, "group backed up");
    Ok(manifest::Group::new(group, &summary, blobs))
}

/// Writes the state file of a group. Also returns the log index of the state.
async fn write_state(
    inner: &Inner,
    store: &Store,
    label: BackupFileId,
) -> Result<(u64, FileSummary), RunError> {
    let cut = inner.host.snapshot_group(label.group).await?;
    let index = cut.index();
    let name = names::group(label);
    let mut writing = StateWriter::new(label, cut);
    let mut file = store.writer(&name);
    while let Some(bytes) = writing.next().await? {
        inner.host.pace(bytes.len()).await;
        file.put(bytes).await?;
    }
    file.end().await?;
    let written = writing.written().ok_or(RunError::Changed(name))?;
    Ok((index, written))
}

async fn back_up_blobs(
    inner: &Inner,
    store: &Store,
    label: BackupFileId,
    named: &BlobSet,
) -> Result<manifest::Blobs, RunError> {
    let written = stream::iter(named.iter().copied()).map(|(tenant, digest, bytes)| async move {
        back_up_blob(inner, store, label, tenant, Blob::plain(digest, bytes)).await
    });
    written.buffer_unordered(BLOBS_MAX).try_collect::<()>().await?;
    let list = Bytes::from(reader::write_list(named));
    let blobs = manifest::Blobs {
        count: named.len() as u64,
        bytes: named.iter().map(|(_, _, bytes)| bytes).sum(),
        sha256: Digest::of(&list),
    };
    let name = names::list(label);
    store.put(&name, list.clone()).await?;
    if store.get(&name, list.len() as u64).await? != list {
        return Err(RunError::Changed(name));
    }
    Ok(blobs)
}

/// Writes a blob, unless an earlier backup has written and verified it.
async fn back_up_blob(
    inner: &Inner,
    store: &Store,
    label: BackupFileId,
    tenant: TenantId,
    blob: Blob,
) -> Result<(), RunError> {
    let BackupFileId { cluster, group, .. } = label;
    let name = names::blob(cluster, tenant, blob.digest);
    if store.size(&name).await? == Some(blob.bytes) {
        return Ok(());
    }
    let content = inner.blobs.get(group, tenant, blob).await;
    let content = content.map_err(|cause| RunError::Blob { tenant, group, cause })?;
    inner.host.pace(content.len()).await;
    store.put(&name, content).await?;
    reader::read_blob(store, cluster, tenant, blob).await?;
    Ok(())
}

/// Checks at the end that no object of the backup has been deleted meanwhile.
async fn check_objects(store: &Store, manifest: &Manifest) -> Result<(), RunError> {
    let Manifest { cluster, backup, .. } = *manifest;
    let source = BackupReader::new(store.clone(), manifest.clone());
    for group in &manifest.groups {
        let name = names::group(BackupFileId { cluster, backup, group: GroupId(group.group) });
        if store.size(&name).await? != Some(group.bytes) {
            return Err(RunError::Changed(name));
        }
        let mut held: BTreeSet<String> = BTreeSet::new();
        let mut of = None;
        for (tenant, digest, _) in source.blobs(group).await? {
            if of != Some(tenant) {
                let folder = format!("{}/{tenant}", names::blobs(cluster));
                held = store.names(&folder).await?.into_iter().collect();
                of = Some(tenant);
            }
            if !held.contains(&digest.to_string()) {
                return Err(RunError::Changed(names::blob(cluster, tenant, digest)));
            }
        }
    }
    Ok(())
}
