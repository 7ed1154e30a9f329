//! Makes one backup, or its part in a region: each group in turn, the manifest, pruning, and last the check that a restore begins with.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use api::backups::BackupLoss;
use base::clock;
use blobs::BlobError;
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, future, stream};
use protocol::erasure::TenantDeletion;
use protocol::jobs::Blob;
use protocol::nodes::ClusterMap;
use protocol::peer::{OwnerRequest, OwnerResponse};
use protocol::versions::ProtocolRange;
use protocol::{BackupId, Digest, GroupId, Name, TenantId};
use raft::backup::{BackupFileId, BackupKeys, FileSummary, StateWriter, WriteError};
use raft::node::group_snapshot::GroupSnapshotError;
use raft::state_machine::StateMachine;
use tokio::time::Instant;
use tracing::{debug, info, warn};

use super::check::{self, ModelFiles};
use super::keys::KeyFile;
use super::manifest::{self, Manifest};
use super::prune::Keep;
use super::reader::{self, BackupReadError, BackupReader, BlobSet};
use super::regions::SavedPart;
use super::store::{Store, StoreError};
use super::{Inner, names, prune};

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
    /// Either the blobs are lost, or their records were deleted after the snapshot.
    #[error("no replica of group {group} has {} blobs of its snapshot", blobs.len())]
    Vanished { group: GroupId, blobs: BlobSet },
    #[error(transparent)]
    Keys(BackupReadError),
    #[error("the check after pruning failed: {0}")]
    Check(BackupReadError),
    #[error(
        "{0} was deleted and erased from the backups, and a recovery has brought it back: delete it again"
    )]
    Returned(TenantId),
    #[error("region {region}: {why}")]
    Region { region: Name, why: String },
    #[error("{0} changed while the backup was made")]
    Changed(String),
    #[error("cannot encode the manifest: {0}")]
    Manifest(#[from] serde_json::Error),
}

impl RunError {
    /// Whether a retry, possibly with another replica, may succeed.
    fn may_pass(&self) -> bool {
        matches!(
            self,
            Self::Snapshot(_)
                | Self::Write(WriteError::Snapshot(_))
                | Self::Blob { .. }
                | Self::Vanished { .. }
        )
    }
}

/// The groups that a run writes.
pub(super) enum Scope {
    /// The meta group and the shards without a region. The parts of the regions are complete.
    Cluster {
        parts: Vec<SavedPart>,
    },
    Region {
        region: Name,
        retained: Vec<BackupId>,
    },
}

impl Scope {
    fn region(&self) -> Option<&Name> {
        if let Self::Region { region, .. } = self { Some(region) } else { None }
    }
}

/// A group in the location, and the owners of its lost blobs.
struct SavedGroup {
    group: manifest::Group,
    lost: BTreeSet<BackupLoss>,
}

/// The keys during one backup.
struct RunKeys {
    file: KeyFile,
    /// While the cluster may have earlier releases, backups must stay readable for them.
    is_encrypting: bool,
    /// The tenants that had keys at the start, each with its shard.
    earlier: Vec<(TenantId, GroupId)>,
    /// Those of them that the snapshot of their shard lacks.
    missing: BTreeSet<TenantId>,
    /// Those of them that have a [`TenantDeletion`].
    announced: BTreeSet<TenantId>,
    /// The shards that had a region at the start. The snapshot of any other must not have got one.
    resident: BTreeSet<GroupId>,
    /// See [`BackupKeys::owners`], when the file was last written.
    owners_written: usize,
}

impl RunKeys {
    async fn read(inner: &Inner, store: &Store, map: &ClusterMap) -> Result<Self, RunError> {
        let file = KeyFile::read(store, map.cluster, &inner.settings.root).await;
        let file = file.map_err(RunError::Keys)?;
        let earlier = file.keys.tenants().into_iter().map(|it| (it, map.shard_of(it))).collect();
        let is_encrypting = map.protocol_version >= ProtocolRange::PROTECTION;
        // With 0, each backup wraps the keys with the current root key.
        let (missing, announced) = Default::default();
        let resident =
            map.shards().filter(|(_, at)| at.residence.is_some()).map(|(group, _)| group).collect();
        Ok(Self { file, is_encrypting, earlier, missing, announced, resident, owners_written: 0 })
    }

    fn for_writing(&self) -> Option<&BackupKeys> {
        self.is_encrypting.then_some(&self.file.keys)
    }

    /// Stores new keys, before any blob depends on them.
    async fn write_new(&mut self) -> Result<(), RunError> {
        let owners = self.file.keys.owners();
        if owners != self.owners_written {
            self.file.write().await.map_err(RunError::Keys)?;
            self.owners_written = owners;
        }
        Ok(())
    }

    /// Notes what the snapshot of a group says about deleted tenants.
    fn inspect(&mut self, group: GroupId, state: &StateMachine) -> Result<(), RunError> {
        let mut present = state.tenants.after(None).map(|tenant| tenant.id);
        if let Some(tenant) = present.find(|&tenant| self.file.keys.is_erased(tenant)) {
            return Err(RunError::Returned(tenant));
        }
        for &(tenant, shard) in &self.earlier {
            let (part, id) = TenantDeletion::place(tenant);
            self.announced.extend(state.records.get(part, &id).map(|_| tenant));
            let is_missing = shard == group && state.tenants.get(tenant).is_none();
            self.missing.extend(is_missing.then_some(tenant));
        }
        Ok(())
    }

    /// Notes the deletions that this run cannot see, because the shard of the tenant or that of its announcement belongs
    /// to another part.
    async fn inspect_other_parts(&mut self, inner: &Inner, map: &ClusterMap, scope: &Scope) {
        let is_elsewhere = |shard| map.residence(shard).map(|it| &it.region) != scope.region();
        for &(tenant, shard) in self.earlier.iter().filter(|(tenant, _)| !tenant.is_directory()) {
            // The shard had no tenant when a region got it.
            self.missing.extend(is_elsewhere(shard).then_some(tenant));
            let (part, _) = TenantDeletion::place(tenant);
            if self.missing.contains(&tenant) && is_elsewhere(map.shard_of(part)) {
                self.announced.extend(is_announced(inner, map, tenant).await.then_some(tenant));
            }
        }
    }

    /// Makes deleted tenants unreadable in all backups.
    async fn erase(&mut self, map: &ClusterMap) -> Result<(), RunError> {
        let deleted = Vec::from_iter(self.missing.intersection(&self.announced).copied());
        self.file.erase(map, &deleted).await.map_err(RunError::Keys)
    }
}

/// Whether the directory has a [`TenantDeletion`] of a tenant. Without an answer, the next backup asks again.
pub(super) async fn is_announced(inner: &Inner, map: &ClusterMap, tenant: TenantId) -> bool {
    let (part, id) = TenantDeletion::place(tenant);
    let found = inner.router.request(map.shard_of(part), OwnerRequest::Record(part, id)).await;
    matches!(found.result, Ok(OwnerResponse::Record(_)))
}

/// Makes a backup, prunes the location, and checks the backup. For the cluster, the caller must lead the meta group.
pub(super) async fn run(
    inner: &Inner,
    store: &Store,
    map: &ClusterMap,
    backup: BackupId,
    scope: Scope,
) -> Result<Manifest, RunError> {
    let cluster = map.cluster;
    let keep = match &scope {
        Scope::Cluster { .. } => Keep::Newest(inner.settings.keep),
        Scope::Region { retained, .. } => Keep::Listed(retained),
    };
    let mut keys = RunKeys::read(inner, store, map).await?;
    let manifest = write(inner, store, &mut keys, map, backup, &scope).await?;
    keys.inspect_other_parts(inner, map, &scope).await;
    keys.erase(map).await?;
    if let Err(why) = prune::prune(store, &keys.file.keys, map, backup, keep).await {
        warn!(%backup, %why, "old backups not removed");
    }
    raft::failpoint::hit("backup-check");
    if verify(inner, store, &manifest).await.map_err(RunError::Check)? != manifest {
        return Err(RunError::Changed(names::manifest(cluster, backup)));
    }
    store.put(&names::check(cluster, backup), Bytes::from_static(reader::PASSED)).await?;
    // Pruning has spared one more backup. Its blobs stay until the next time, because no sweep may follow the check.
    if matches!(keep, Keep::Newest(1))
        && let Err(why) = prune::retire(store, cluster, backup, keep).await
    {
        warn!(%backup, %why, "old backups not removed");
    }
    Ok(manifest)
}

/// Checks a backup as a restore does, and returns the manifest that is in the location.
async fn verify(
    inner: &Inner,
    store: &Store,
    written: &Manifest,
) -> Result<Manifest, BackupReadError> {
    let manifest = reader::manifest(store, written.cluster, written.backup).await?;
    let file = KeyFile::read(store, written.cluster, &inner.settings.root).await?;
    let source = BackupReader::new(store.clone(), manifest.clone(), file.keys);
    source.verify(&inner.host.staging_dir(), ModelFiles::Required).await?;
    Ok(manifest)
}

/// Writes all objects of a backup, and reads each of them back.
async fn write(
    inner: &Inner,
    store: &Store,
    keys: &mut RunKeys,
    map: &ClusterMap,
    backup: BackupId,
    scope: &Scope,
) -> Result<Manifest, RunError> {
    let started_at = clock::now();
    let mut groups = Vec::new();
    let parts = if let Scope::Cluster { parts } = scope { parts.as_slice() } else { &[] };
    let lost_in_parts = parts.iter().flat_map(|saved| saved.lost.iter().cloned());
    let mut lost: Vec<_> = lost_in_parts.take(manifest::LOSSES_MAX).collect();
    // The meta group comes last. Otherwise a shard's state could name a node that is newer than the saved cluster
    // map, which would assign the id of this node again.
    let shards: Vec<_> = map.shards_in(scope.region()).map(|(group, _)| group).collect();
    for group in shards.into_iter().chain(scope.region().is_none().then_some(GroupId::META)) {
        let label = BackupFileId { cluster: map.cluster, backup, group };
        let saved = back_up_with_retries(inner, store, keys, label).await?;
        groups.push(saved.group);
        lost.extend(saved.lost.into_iter().take(manifest::LOSSES_MAX - lost.len()));
        raft::failpoint::hit("backup-group");
    }
    groups.sort_by_key(|group| group.group);
    let manifest = Manifest {
        format: if keys.is_encrypting { manifest::FORMAT } else { manifest::PLAIN_FORMAT },
        backup,
        cluster: map.cluster,
        node: inner.host.node(),
        release: env!("CARGO_PKG_VERSION").to_owned(),
        started_at: started_at.to_string(),
        finished_at: clock::now().to_string(),
        groups,
        lost,
        parts: parts.iter().map(|saved| saved.part.clone()).collect(),
        region: scope.region().map(Name::to_string),
    };
    if scope.region().is_none() {
        let meta = inner.host.group(GroupId::META).ok_or(RunError::NotLeader)?;
        meta.wait_read_index().await.map_err(|_| RunError::NotLeader)?;
    }
    raft::failpoint::hit("backup-manifest");
    // Before the manifest, which alone would count as a complete backup of an earlier release.
    store.put(&names::check(map.cluster, backup), Bytes::from_static(reader::PENDING)).await?;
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
    keys: &mut RunKeys,
    label: BackupFileId,
) -> Result<SavedGroup, RunError> {
    let mut attempt = 1;
    let mut vanished = BlobSet::new();
    loop {
        match back_up(inner, store, keys, label, &vanished).await {
            Err(error) if error.may_pass() && attempt < ATTEMPTS_MAX => {
                debug!(group = %label.group, %error, attempt, "retrying the backup of a group");
                if let RunError::Vanished { blobs, .. } = error {
                    vanished = blobs;
                }
                attempt += 1;
                tokio::time::sleep(PAUSE).await;
            }
            outcome => return outcome,
        }
    }
}

/// A blob counts as lost only if it had `vanished` before this snapshot was taken, and the snapshot still references it.
async fn back_up(
    inner: &Inner,
    store: &Store,
    keys: &mut RunKeys,
    label: BackupFileId,
    vanished: &BlobSet,
) -> Result<SavedGroup, RunError> {
    let began = Instant::now();
    let (index, written) = write_state(inner, store, keys, label).await?;
    keys.write_new().await?;
    let staging = inner.host.staging_dir();
    let state = Arc::new(reader::read_state(store, &keys.file.keys, label, &staging).await?);
    let summary = state.summary();
    let found = FileSummary { bytes: summary.bytes, sha256: summary.sha256 };
    if found != written || summary.index != index {
        return Err(RunError::Changed(names::group(label)));
    }
    let named = check::named(&state).await?;
    let lost = back_up_blobs(inner, store, keys, label, &named).await?;
    if !lost.is_subset(vanished) {
        return Err(RunError::Vanished { group: label.group, blobs: lost });
    }
    let blobs = write_list(store, label, &(&named - &lost), lost.len() as u64).await?;
    let (group, rows, took) = (label.group, summary.rows, began.elapsed());
    info!(%group, index, rows, bytes = summary.bytes, blobs = blobs.count, ?took, "group backed up");
    let lost = check::owners(&state, &lost).await?;
    keys.inspect(group, state.machine())?;
    Ok(SavedGroup { group: manifest::Group::new(group, &summary, blobs), lost })
}

/// Writes the state file of a group. Also returns the log index of the state.
async fn write_state(
    inner: &Inner,
    store: &Store,
    keys: &RunKeys,
    label: BackupFileId,
) -> Result<(u64, FileSummary), RunError> {
    let cut = inner.host.snapshot_group(label.group).await?;
    let now = inner.router.map().ok_or(RunError::NoMap)?;
    if now.residence(label.group).is_some() && !keys.resident.contains(&label.group) {
        return Err(RunError::Changed(format!("the region of shard {}", label.group)));
    }
    let index = cut.index();
    let name = names::group(label);
    let mut writing = StateWriter::new(label, cut, keys.for_writing().cloned());
    let mut file = store.writer(&name);
    while let Some(bytes) = writing.next().await? {
        inner.host.pace(bytes.len()).await;
        file.put(bytes).await?;
    }
    file.end().await?;
    let written = writing.written().ok_or(RunError::Changed(name))?;
    Ok((index, written))
}

/// Returns the blobs that neither the location nor any replica has.
async fn back_up_blobs(
    inner: &Inner,
    store: &Store,
    keys: &RunKeys,
    label: BackupFileId,
    named: &BlobSet,
) -> Result<BlobSet, RunError> {
    let written = stream::iter(named.iter().copied()).map(|(tenant, digest, bytes)| async move {
        match back_up_blob(inner, store, keys, label, tenant, Blob::plain(digest, bytes)).await {
            Ok(()) => Ok(None),
            Err(RunError::Blob { cause: BlobError::Lost(_), .. }) => {
                Ok(Some((tenant, digest, bytes)))
            }
            Err(error) => Err(error),
        }
    });
    written.buffer_unordered(BLOBS_MAX).try_filter_map(future::ok).try_collect().await
}

/// Writes a blob, unless the location has an intact copy with the newest key from an earlier backup.
async fn back_up_blob(
    inner: &Inner,
    store: &Store,
    keys: &RunKeys,
    label: BackupFileId,
    tenant: TenantId,
    blob: Blob,
) -> Result<(), RunError> {
    let BackupFileId { cluster, group, .. } = label;
    let read = || reader::read_blob(store, &keys.file.keys, cluster, tenant, blob);
    let mut earlier = None;
    match read().await {
        Ok((_, key)) if key == keys.file.keys.newest(tenant) => return Ok(()),
        Ok((content, _)) => earlier = Some(content),
        Err(BackupReadError::Store(StoreError::Gone(_))) => {}
        Err(error) if error.is_refusal() => {
            warn!(%error, "damaged blob of backups is written again")
        }
        Err(error) => return Err(error.into()),
    }
    let content = match earlier {
        Some(content) => Ok(content),
        None => inner.blobs.get(group, tenant, blob).await,
    };
    let content = content.map_err(|cause| RunError::Blob { tenant, group, cause })?;
    inner.host.pace(content.len()).await;
    let encrypted = keys.for_writing().and_then(|it| it.encrypt(tenant, &blob.digest.0, &content));
    let stored = encrypted.map_or(content, Bytes::from);
    store.put(&names::blob(cluster, tenant, blob.digest), stored).await?;
    read().await?;
    Ok(())
}

async fn write_list(
    store: &Store,
    label: BackupFileId,
    saved: &BlobSet,
    lost: u64,
) -> Result<manifest::Blobs, RunError> {
    let list = Bytes::from(reader::write_list(saved));
    let name = names::list(label);
    store.put(&name, list.clone()).await?;
    if store.get(&name, list.len() as u64).await? != list {
        return Err(RunError::Changed(name));
    }
    let bytes = saved.iter().map(|(_, _, bytes)| bytes).sum();
    Ok(manifest::Blobs { count: saved.len() as u64, bytes, sha256: Digest::of(&list), lost })
}
