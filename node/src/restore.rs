//! Restores a backup into the data directory of the first node of a new cluster.
//!
//! Invariant: no node starts from the directory before the whole backup was found intact, and the journal was applied.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use actors::audit::Signer;
use api::backups::BackupLoss;
use backup::{BackupLocation, BackupReadError, Group, Manifest, ModelFiles};
use base::node_keys::{NodeKeys, NodeKeysError};
use base::root_key::RootKeys;
use blobs::OfflineBlobs;
use protocol::nodes::{ClusterMap, Registration, StartId};
use protocol::{BackupId, ClusterId, Digest, GroupId, TenantId, Time};
use raft::backup::{GroupRestoreError, RestorePlan, RestoreTarget};
use raft::network::trust::{CertificateAuthority, KeyError};
use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::identity::{self, IdentityError, NodeFile};

mod directory;
mod shards;
mod sources;

use directory::Directory;
use shards::Shards;
pub(crate) use sources::Sources;

/// The backup to restore.
#[derive(Debug)]
pub(crate) struct Selection {
    pub from: BackupLocation,
    /// `None`: the newest.
    pub backup: Option<BackupId>,
    pub cluster: Option<ClusterId>,
    pub models: ModelFiles,
    pub root: RootKeys,
    /// The location of each region's part; `None` leaves the region out.
    pub regions: BTreeMap<String, Option<BackupLocation>>,
    pub purpose: Purpose,
}

/// The use of the restored directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Cluster,
    /// It gets only this tenant, for a node that exports it.
    Export(TenantId),
}

/// Why a restore failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RestoreError {
    #[error("{} is not empty", .0.display())]
    NotEmpty(PathBuf),
    #[error(transparent)]
    Source(#[from] BackupReadError),
    #[error("the backup has no cluster map")]
    NoMap,
    #[error(transparent)]
    Group(#[from] GroupRestoreError),
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Key(#[from] KeyError),
    #[error(transparent)]
    NodeKeys(#[from] NodeKeysError),
    #[error("{}: {cause}", path.display())]
    Io { path: PathBuf, cause: io::Error },
    #[error("another restore writes to {}", .0.display())]
    Locked(PathBuf),
    #[error("{backup} has no tenant {tenant}")]
    NoTenant { backup: BackupId, tenant: TenantId },
    #[error("{0} was deleted, so no backup gives its data")]
    Deleted(TenantId),
    #[error("an entry of {tenant} in the journal: {cause}")]
    Journal { tenant: TenantId, cause: serde_json::Error },
}

impl RestoreError {
    fn at(path: &Path) -> impl Fn(io::Error) -> Self {
        |cause| Self::Io { path: path.to_owned(), cause }
    }

    /// Whether the request was refused, as opposed to a failure of the machine.
    #[must_use]
    pub(crate) fn is_refusal(&self) -> bool {
        match self {
            Self::NotEmpty(_)
            | Self::NoMap
            | Self::Locked(_)
            | Self::NoTenant { .. }
            | Self::Deleted(_)
            | Self::Journal { .. } => true,
            Self::Source(error) => error.is_refusal(),
            Self::Group(_)
            | Self::Identity(_)
            | Self::Key(_)
            | Self::NodeKeys(_)
            | Self::Io { .. } => false,
        }
    }
}

/// The result of a restore.
#[derive(Debug, Serialize)]
pub(crate) struct Restored {
    pub backup: String,
    /// The cluster that was backed up.
    pub from: String,
    pub cluster: String,
    pub node: String,
    pub groups: Vec<RestoredGroup>,
    pub blobs: u64,
    pub bytes: u64,
    /// The owners of the content that the backup lacks.
    pub lost: Vec<BackupLoss>,
    /// When the backup began.
    pub started_at: String,
    /// Whether the work of an interrupted restore was used.
    pub resumed: bool,
    /// The changes after the backup that were made again.
    pub repeated: Vec<Repeated>,
    /// The latest shard time in the restored shards.
    #[serde(skip)]
    pub time: Time,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Repeated {
    pub tenant_id: String,
    pub change: String,
}

/// A group in the new directory.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RestoredGroup {
    /// 0 is the meta group.
    pub shard: u32,
    pub index: u64,
    pub rows: u64,
    /// Digest of the state that was read. It equals the digest in the backup, except for the meta group, whose cluster
    /// map names the new cluster, and for a shard of which a tenant was deleted.
    pub digest: String,
}

impl Restored {
    /// How the result differs from the backup, in lines for the operator.
    pub(crate) fn remarks(&self) -> impl Iterator<Item = String> {
        let repeated =
            self.repeated.iter().map(|it| format!("repeated for {}: {}", it.tenant_id, it.change));
        repeated.chain(self.lost.iter().map(|loss| format!("lost: {loss}")))
    }
}

impl RestoredGroup {
    fn of(&Group { group, index, rows, .. }: &Group, digest: Digest) -> Self {
        Self { shard: group, index, rows, digest: digest.to_string() }
    }
}

/// A backup that was read and found intact.
#[derive(Debug, Serialize)]
pub(crate) struct VerifiedBackup {
    pub backup: String,
    pub from: String,
    pub groups: usize,
    pub blobs: u64,
    pub bytes: u64,
    /// The owners of the content that the backup lacks.
    pub lost: Vec<BackupLoss>,
}

/// Reads and checks all that a restore reads.
pub(crate) async fn check(
    wanted: &Selection,
    sources: &Sources,
) -> Result<VerifiedBackup, RestoreError> {
    // A container with a read-only root still has `/dev/shm`.
    let staging = tempfile::tempdir()
        .or_else(|cause| tempfile::tempdir_in("/dev/shm").or(Err(cause)))
        .map_err(|cause| RestoreError::Io { path: std::env::temp_dir(), cause })?;
    let gaps = sources.verify(staging.path(), wanted.models).await?;
    let manifest = sources.manifest();
    Ok(VerifiedBackup {
        backup: manifest.backup.to_string(),
        from: manifest.cluster.to_string(),
        groups: sources.groups().count(),
        blobs: sources.sum(Manifest::blobs),
        bytes: sources.sum(Manifest::bytes),
        lost: gaps.lost.into_iter().collect(),
    })
}

/// Refuses a directory that [`restore`] would refuse, before the location is read.
pub(crate) fn check_directory(data: &Path) -> Result<(), RestoreError> {
    Directory::check(data)
}

/// Restores a backup into a directory that is missing or empty, or continues an interrupted restore. A refusal leaves
/// nothing behind; any other error leaves the work that is done.
pub(crate) async fn restore(
    wanted: &Selection,
    sources: &Sources,
    data: &Path,
) -> Result<Restored, RestoreError> {
    let directory = Directory::take(data, &sources.fingerprint())?;
    let restored = Box::pin(make(wanted, sources, &directory)).await;
    match &restored {
        Ok(_) => directory.finish().map_err(RestoreError::at(data))?,
        Err(error) if error.is_refusal() => {
            if let Err(error) = directory.discard() {
                warn!(data = %data.display(), %error, "incomplete restore not removed");
            }
        }
        Err(_) => {}
    }
    restored
}

async fn make(
    wanted: &Selection,
    sources: &Sources,
    directory: &Directory,
) -> Result<Restored, RestoreError> {
    let &Selection { purpose, models, .. } = wanted;
    let data = &directory.data;
    let main = &sources.main.reader;
    let is_meta = |group: &Group| GroupId(group.group).is_meta();
    let meta = main.manifest().groups.iter().find(|it| is_meta(it)).ok_or(RestoreError::NoMap)?;
    let mut state = main.state(meta, &directory.staging()).await?;
    let map = state.map().cloned().ok_or(RestoreError::NoMap)?;
    let (cluster, deleted, chosen) = match purpose {
        Purpose::Cluster => {
            let shards = sources.groups().filter(|(_, group)| !is_meta(group)).collect();
            (ClusterId(uuid::Uuid::now_v7().as_u128()), sources.leave_out_deleted(&map), shards)
        }
        Purpose::Export(tenant) => {
            state.machine_mut().deactivate();
            (map.cluster, Vec::new(), vec![sources.only(&map, tenant)?])
        }
    };
    let (target, blobs) = open_stores(data, &wanted.root).await?;
    let (mut plan, file) = create_identity(&map, cluster, data)?;
    for (shard, _) in
        map.shards().filter(|(shard, _)| chosen.iter().all(|(_, it)| it.group != shard.0))
    {
        target.restore_empty(shard, &plan).await?;
    }
    let kinds = crate::features::all().into_journaled();
    let shards = Shards {
        directory,
        target: &target,
        blobs: &blobs,
        plan: &plan,
        purpose,
        map: &map,
        kinds,
    };
    let mut shards = shards.restore(chosen).await?;
    shards.sort_by_key(|it| it.group.shard);
    // The meta group comes last, because its error about models promises that everything else is intact.
    let gaps =
        main.copy_blobs(meta, Arc::new(state.machine().clone()), Some(&blobs), models).await?;
    plan.missing_parts = gaps.model_parts;
    let digest = target.restore_group(state, &plan).await?.digest();
    // Waits until both are on disk.
    drop((target, blobs));
    file.write(data)?;
    raft::failpoint::hit("restore-done");

    let deletion = |it: TenantId| Repeated {
        tenant_id: it.to_string(),
        change: "deletion of the tenant".to_owned(),
    };
    let mut restored = Restored {
        backup: main.manifest().backup.to_string(),
        from: map.cluster.to_string(),
        cluster: cluster.to_string(),
        node: plan.node.to_string(),
        groups: vec![RestoredGroup::of(meta, digest)],
        blobs: sources.sum(Manifest::blobs),
        bytes: sources.sum(Manifest::bytes),
        lost: gaps.lost.into_iter().collect(),
        started_at: main.manifest().started_at.clone(),
        resumed: directory.is_resumed,
        repeated: deleted.into_iter().map(deletion).collect(),
        time: shards.iter().map(|it| it.time).max().unwrap_or_default(),
    };
    for shard in shards {
        restored.groups.push(shard.group);
        // Each shard makes the same remark about its books.
        for line in shard.repeated {
            if line.tenant_id != shards::OF_CLUSTER || !restored.repeated.contains(&line) {
                restored.repeated.push(line);
            }
        }
        restored.lost.extend(shard.lost);
    }
    Ok(restored)
}

async fn open_stores(
    data: &Path,
    root: &RootKeys,
) -> Result<(RestoreTarget, OfflineBlobs), RestoreError> {
    let keys = match NodeKeys::open(data, root).await? {
        Some(keys) => keys,
        None => NodeKeys::create(data, root).await?,
    };
    if keys.keyring().newest().is_none() {
        keys.begin_empty().await?;
    }
    let blobs = OfflineBlobs::open(&data.join("blobs"), keys.keyring().clone());
    let blobs = blobs.map_err(io::Error::other).map_err(RestoreError::at(data))?;
    Ok((RestoreTarget::create(data, keys.keyring().clone())?, blobs))
}

/// The identity of the new node: new keys, and an id that no node of the old cluster had.
fn create_identity(
    map: &ClusterMap,
    cluster: ClusterId,
    data: &Path,
) -> Result<(RestorePlan, NodeFile), RestoreError> {
    let now = base::clock::wall();
    let start_id = StartId(rand::random());
    let cookie = rand::random();
    identity::save_authority(data, &CertificateAuthority::generate(cluster, now)?)?;
    let registration = Registration {
        incarnation: 1,
        start_id,
        pin: identity::node_key(data)?.pin(),
        // The node registers its addresses when it starts.
        http: String::new(),
        peer: String::new(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        labels: BTreeMap::new(),
        weight: 1,
        key: Signer::public(&identity::signing_secret(data)?),
        protocol: protocol::versions::ProtocolRange::SUPPORTED,
    };
    let plan = RestorePlan::from_map(map, cluster, cookie, registration, now);
    let group = GroupId::META;
    let meta = plan.replica(group).ok_or(GroupRestoreError::NoPlacement { group })?;
    let file = NodeFile::new(cluster, (plan.node, start_id), meta, cookie, true);
    Ok((plan, file))
}
