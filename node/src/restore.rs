//! Restores a backup into the data directory of the first node of a new cluster.
//!
//! Invariant: only temporary files are written before the whole backup was found intact. `node.json` is written last,
//! so that only a complete directory counts as a node's.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use actors::audit::Signer;
use api::backups::BackupLoss;
use backup::{BackupLocation, BackupReadError, BackupReader, Gaps, Manifest, ModelFiles};
use base::node_keys::{NodeKeys, NodeKeysError};
use base::root_key::RootKeys;
use encryption::Keyring;
use protocol::jobs::Blob;
use protocol::nodes::{ClusterMap, Registration, StartId};
use protocol::{BackupId, ClusterId, GroupId, TenantId};
use raft::backup::{GroupRestoreError, RestorePlan, RestoreTarget};
use raft::network::trust::{CertificateAuthority, KeyError};
use serde::Serialize;
use tracing::warn;

use crate::identity::{self, IdentityError, NodeFile};

mod sources;

use sources::Sources;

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
}

/// Why a restore failed; it leaves nothing behind.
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
    /// The written data differs from the backup.
    #[error("group {0} was written with another digest than the backup has")]
    Different(u32),
}

impl RestoreError {
    /// Whether the request was refused, as opposed to a failure of the machine.
    #[must_use]
    pub(crate) fn is_refusal(&self) -> bool {
        match self {
            Self::NotEmpty(_) | Self::NoMap => true,
            Self::Source(error) => error.is_refusal(),
            Self::Group(_)
            | Self::Identity(_)
            | Self::Key(_)
            | Self::NodeKeys(_)
            | Self::Io { .. }
            | Self::Different(_) => false,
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
}

/// A group as it was read back from the new directory.
#[derive(Debug, Serialize)]
pub(crate) struct RestoredGroup {
    /// 0 is the meta group.
    pub shard: u32,
    pub index: u64,
    pub rows: u64,
    /// Digest of the restored state. It equals the digest in the backup, except for the meta group, whose cluster map
    /// names the new cluster, and for a shard of which a tenant was erased.
    pub digest: String,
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

/// Reads and checks a backup like the first step of a restore, blobs of earlier backups included.
pub(crate) async fn check(wanted: &Selection) -> Result<VerifiedBackup, RestoreError> {
    let sources = Sources::find(wanted).await?;
    // A container with a read-only root still has `/dev/shm`.
    let staging = tempfile::tempdir()
        .or_else(|cause| tempfile::tempdir_in("/dev/shm").or(Err(cause)))
        .map_err(|cause| RestoreError::Io { path: std::env::temp_dir(), cause })?;
    let gaps = sources.verify(staging.path(), wanted.models).await?;
    let manifest = sources.main.manifest();
    Ok(VerifiedBackup {
        backup: manifest.backup.to_string(),
        from: manifest.cluster.to_string(),
        groups: sources.groups().count(),
        blobs: sources.sum(Manifest::blobs),
        bytes: sources.sum(Manifest::bytes),
        lost: gaps.lost.into_iter().collect(),
    })
}

/// Restores a backup into a directory that is empty or does not exist.
pub(crate) async fn restore(wanted: &Selection, data: &Path) -> Result<Restored, RestoreError> {
    must_be_empty(data)?;
    let sources = Sources::find(wanted).await?;
    let claim = TargetDirectory::take(data)?;
    let staging = tempfile::tempdir_in(data);
    let staging = staging.map_err(|cause| RestoreError::Io { path: data.to_owned(), cause })?;
    let gaps = sources.verify(staging.path(), wanted.models).await?;
    let keys = NodeKeys::create(data, &wanted.root).await?;
    keys.begin_empty().await?;
    let restored = Box::pin(make(&sources, gaps, keys.keyring(), data, staging.path())).await?;
    claim.keep();
    Ok(restored)
}

async fn make(
    sources: &Sources,
    gaps: Gaps,
    keys: &Keyring,
    data: &Path,
    staging: &Path,
) -> Result<Restored, RestoreError> {
    let manifest = sources.main.manifest();
    // This comes first: no node starts from a directory with a log and without `node.json`.
    let target = RestoreTarget::create(data, keys.clone())?;
    let (mut plan, file) = create_identity(&map_of(&sources.main, staging).await?, data)?;
    plan.missing_parts = gaps.model_parts;
    let mut groups = Vec::new();
    for &shard in &sources.left_out {
        target.restore_empty(GroupId(shard), &plan).await?;
    }
    for (source, group) in sources.groups() {
        let state = source.state(group, staging).await?;
        let read = state.summary().digest;
        let digest = target.restore_group(state, &plan).await?;
        if digest != read && !GroupId(group.group).is_meta() {
            return Err(RestoreError::Different(group.group));
        }
        fetch_blobs(source, group, &plan, keys, data).await?;
        let shard = group.group;
        let index = group.index;
        let rows = group.rows;
        groups.push(RestoredGroup { shard, index, rows, digest: digest.to_string() });
    }
    groups.sort_by_key(|group| group.shard);
    // Waits until the log is on disk.
    drop(target);
    file.write(data)?;
    Ok(Restored {
        backup: manifest.backup.to_string(),
        from: manifest.cluster.to_string(),
        cluster: plan.cluster.to_string(),
        node: plan.node.to_string(),
        groups,
        blobs: sources.sum(Manifest::blobs),
        bytes: sources.sum(Manifest::bytes),
        lost: gaps.lost.into_iter().collect(),
    })
}

/// The identity of the new node and its cluster: new keys, and an id that no node of the old cluster had.
fn create_identity(map: &ClusterMap, data: &Path) -> Result<(RestorePlan, NodeFile), RestoreError> {
    let cluster = ClusterId(uuid::Uuid::now_v7().as_u128());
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
    let meta = plan.replica(GroupId::META)?;
    let file = NodeFile::new(cluster, (plan.node, start_id), meta, cookie, true);
    Ok((plan, file))
}

async fn map_of(source: &BackupReader, staging: &Path) -> Result<ClusterMap, RestoreError> {
    let groups = &source.manifest().groups;
    let meta = groups.iter().find(|group| GroupId(group.group).is_meta());
    let state = source.state(meta.ok_or(RestoreError::NoMap)?, staging).await?;
    state.map().cloned().ok_or(RestoreError::NoMap)
}

async fn fetch_blobs(
    source: &BackupReader,
    group: &backup::Group,
    plan: &RestorePlan,
    keys: &Keyring,
    data: &Path,
) -> Result<(), RestoreError> {
    let dir = data.join("blobs");
    let failed = |cause| RestoreError::Io { path: dir.clone(), cause };
    let store = blobs::OfflineBlobs::open(&dir, keys.clone())
        .map_err(|error| failed(io::Error::other(error)))?;
    for (tenant, digest, bytes) in source.blobs(group).await? {
        if tenant == TenantId::CLUSTER && plan.missing_parts.contains(&digest) {
            continue;
        }
        let content = source.blob(tenant, Blob::plain(digest, bytes)).await?;
        store.put(tenant, digest, content).await.map_err(failed)?;
    }
    Ok(())
}

fn must_be_empty(data: &Path) -> Result<(), RestoreError> {
    let path = data.to_owned();
    match std::fs::read_dir(data).map(|mut entries| entries.next().is_none()) {
        Ok(true) => Ok(()),
        Ok(false) => Err(RestoreError::NotEmpty(path)),
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(cause) => Err(RestoreError::Io { path, cause }),
    }
}

/// Guard of the new data directory. Dropping it deletes the restored files, unless `keep` was called.
struct TargetDirectory {
    data: PathBuf,
    made: bool,
    kept: bool,
}

impl TargetDirectory {
    fn take(data: &Path) -> Result<Self, RestoreError> {
        use std::os::unix::fs::DirBuilderExt as _;
        let made = !data.exists();
        let taken = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(data);
        taken.map_err(|cause| RestoreError::Io { path: data.to_owned(), cause })?;
        Ok(Self { data: data.to_owned(), made, kept: false })
    }

    fn keep(mut self) {
        self.kept = true;
    }

    fn clear(&self) -> io::Result<()> {
        if self.made {
            return std::fs::remove_dir_all(&self.data);
        }
        for entry in std::fs::read_dir(&self.data)? {
            let entry = entry?;
            if entry.file_type()?.is_dir() {
                std::fs::remove_dir_all(entry.path())?;
            } else {
                std::fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    }
}

impl Drop for TargetDirectory {
    fn drop(&mut self) {
        if self.kept {
            return;
        }
        if let Err(error) = self.clear() {
            warn!(data = %self.data.display(), %error, "incomplete restore not removed");
        }
    }
}
