//! Blobs: content that is stored under its BLAKE3 hash, on the nodes that hold the replicas of its tenant's shard.
//!
//! A write goes to all of these nodes and succeeds when a majority has synced the blob. A read takes the local copy,
//! or fetches one from another node and stores it here. Every name starts with the tenant. On disk, many blobs share
//! a file and a sync. Each is encrypted for its name, which detects damage on disk, and the hash detects wrong content
//! from a peer.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::admission::Grant;
use crate::shares::Busy;
use bytes::{Bytes, BytesMut};
use encryption::Keyring;
use futures::future::BoxFuture;
use protocol::jobs::Blob;
use protocol::nodes::ClusterMap;
use protocol::{Digest, GroupId, NodeId, TenantId};
use raft::NodeHost;
use raft::network::{CallError, Class, Kind, Peer, Service};
use tokio::sync::mpsc;
use tracing::{debug, warn};

mod disk;
mod erasure;
mod gc;
mod index;
mod lost;
mod pack;
mod pending;
mod repair;
mod run;
mod scrub;
mod share;
mod tenant;
#[cfg(test)]
mod tests;
mod writer;

use disk::Disk;
pub use disk::OpenError;
pub(crate) use gc::OPERATION_MAX;
pub use gc::ORPHAN_AGE;
pub use pending::operation;
pub(crate) use repair::BlobWatermarks;
pub use share::disk_share;
pub use tenant::TenantBlobs;

/// Maximum size of a blob: one frame between nodes, less the blob's name.
pub const BLOB_BYTES_MAX: usize = raft::network::FRAME_BYTES_MAX - 1024;
/// Time limit for a peer to sync or send one blob.
const PEER_TIMEOUT: Duration = Duration::from_secs(10);
/// Length of a blob's name in a message: the tenant id and the digest.
const NAME_BYTES: usize = 16 + 32;
/// Reply of a node that does not have a blob.
const NOT_HERE: &str = "not here";
/// Ends of error texts that mean a full disk or a used-up disk quota: ENOSPC and EDQUOT. Errors of a peer arrive only
/// as text.
const FULL: [&str; 2] = ["(os error 28)", "(os error 122)"];

/// Why a blob could not be stored or read.
#[derive(Debug, thiserror::Error)]
pub enum BlobError {
    #[error("blob of {bytes} bytes is larger than {BLOB_BYTES_MAX}")]
    TooLarge { bytes: usize },
    #[error("{synced} of {wanted} replicas have synced the blob")]
    NoQuorum { synced: usize, wanted: usize },
    /// With room on these disks, enough replicas would have synced the blob.
    #[error("no room on the disk of {}: {synced} of {wanted} replicas have synced the blob", list(.full))]
    Full { full: Vec<NodeId>, synced: usize, wanted: usize },
    #[error("no reachable replica has blob {0:?}")]
    Missing(Digest),
    /// Every replica has answered that it lacks the blob.
    #[error("blob {0} is lost on every replica")]
    Lost(Digest),
    #[error("the cluster map is not known yet")]
    NoMap,
    #[error(transparent)]
    Share(#[from] Busy),
    #[error("disk: {0}")]
    Disk(#[from] io::Error),
}

impl BlobError {
    /// Whether a lack of disk space is the only cause.
    #[must_use]
    pub fn is_full(&self) -> bool {
        match self {
            Self::Full { .. } => true,
            Self::Disk(error) => is_full(&error.to_string()),
            Self::TooLarge { .. }
            | Self::NoQuorum { .. }
            | Self::Missing(_)
            | Self::Lost(_)
            | Self::Share(_)
            | Self::NoMap => false,
        }
    }

    /// The error for a blob that no majority has synced.
    fn not_synced(synced: usize, wanted: usize, full: Vec<NodeId>) -> Self {
        if synced + full.len() < wanted {
            return Self::NoQuorum { synced, wanted };
        }
        Self::Full { full, synced, wanted }
    }
}

fn is_full(error: &str) -> bool {
    FULL.iter().any(|full| error.contains(full))
}

fn list(nodes: &[NodeId]) -> String {
    nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// The blobs of this node, and access to those of other nodes.
#[derive(Clone, Debug)]
pub struct Blobs {
    host: Arc<NodeHost>,
    disk: Disk,
    settings: Settings,
    lost: Arc<lost::LostBlobs>,
    refusals: Arc<share::Refusals>,
    pending: Arc<pending::Pending>,
    /// Held by a sweep, an erasure or a change of keys.
    removal_turn: Arc<tokio::sync::Mutex<()>>,
}

/// The intervals of the work in the background.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// An unreferenced blob is deleted after one to two times this.
    pub sweep_every: Duration,
    /// All blobs are read once in this time; `None` for never.
    pub scrub_every: Option<Duration>,
}

impl Blobs {
    /// Opens the blobs in `dir`, which is created if it is missing.
    pub fn open(dir: &Path, host: Arc<NodeHost>, settings: Settings) -> Result<Self, OpenError> {
        let disk = Disk::open_on(dir, host.space().clone(), host.keys().clone())?;
        let (lost, refusals, pending, removal_turn) = Default::default();
        Ok(Self { host, disk, settings, lost, refusals, pending, removal_turn })
    }

    /// Whether the disk of this node takes new content of this size. It is cheap enough for every request.
    #[must_use]
    pub fn has_room(&self, bytes: u64) -> bool {
        self.host.space().has_room(bytes)
    }

    /// Number of damaged blobs that this process has found on its disk.
    #[must_use]
    pub fn corruptions(&self) -> u64 {
        self.disk.corruptions()
    }

    /// Number of blobs on this node's disk, and their bytes.
    #[must_use]
    pub fn held(&self) -> (u64, u64) {
        self.disk.held()
    }

    /// Stores content in a group. On return, a majority of its replicas has synced it.
    pub(crate) async fn put_in(
        &self,
        group: GroupId,
        grant: Grant,
        content: Bytes,
    ) -> Result<Blob, BlobError> {
        let tenant = grant.tenant();
        if content.len() > BLOB_BYTES_MAX {
            return Err(BlobError::TooLarge { bytes: content.len() });
        }
        self.check_share(tenant, grant.room(), content.len() as u64)?;
        let blob = Blob::plain(Digest::blake3(&content), content.len() as u64);
        let ticket = self.pending.ticket(tenant);
        let nodes = self.nodes(group)?;
        let wanted = nodes.len() / 2 + 1;
        let (synced, mut outcomes) = mpsc::channel(nodes.len().max(1));
        let alone = nodes == [self.host.node()];
        let message = if alone { Bytes::new() } else { message(tenant, blob.digest, &content) };
        for node in nodes {
            let (blobs, synced) = (self.clone(), synced.clone());
            let (content, message) = (content.clone(), message.clone());
            let ticket = ticket.clone();
            tokio::spawn(async move {
                let stored = blobs.put_on(node, group, tenant, blob.digest, content, message).await;
                drop(ticket);
                // The write may have succeeded already; the additional copy is useful all the same.
                let _ = synced.send((node, stored)).await;
            });
        }
        drop(synced);
        let (mut count, mut full) = (0, Vec::new());
        while let Some((node, stored)) = outcomes.recv().await {
            match stored {
                Ok(()) => count += 1,
                Err(error) if is_full(&error) => full.push(node),
                Err(_) => {}
            }
            if count == wanted {
                return Ok(blob);
            }
        }
        full.sort_unstable();
        Err(BlobError::not_synced(count, wanted, full))
    }

    async fn put_on(
        &self,
        node: NodeId,
        group: GroupId,
        tenant: TenantId,
        digest: Digest,
        content: Bytes,
        message: Bytes,
    ) -> Result<(), String> {
        let stored = if node == self.host.node() {
            self.disk.write(tenant, digest, content).await.map_err(|error| error.to_string())
        } else {
            let peers = self.host.peers();
            let call = peers.call(node, Class::Bulk, Kind::BlobPut, group, message, PEER_TIMEOUT);
            call.await.map(drop).map_err(|error| error.to_string())
        };
        if let Err(error) = &stored {
            debug!(%node, error, "blob not stored");
        }
        stored
    }

    /// Reads a blob from this node or from another one, and checks its content.
    pub async fn get(
        &self,
        group: GroupId,
        tenant: TenantId,
        blob: Blob,
    ) -> Result<Bytes, BlobError> {
        let unreadable = match self.disk.read_sound(tenant, blob.digest).await {
            Ok(Some(content)) => return Ok(content),
            Ok(None) => None,
            Err(error) => Some(error),
        };
        let content = match self.ask(group, tenant, blob).await? {
            PeerLookup::Content(content) => content,
            PeerLookup::Nowhere => {
                let Some(error) = unreadable else {
                    self.lost.suspect(group, tenant, blob.digest);
                    return Err(BlobError::Lost(blob.digest));
                };
                return Err(error.into());
            }
            PeerLookup::OnLostNodes | PeerLookup::Unknown => {
                return Err(BlobError::Missing(blob.digest));
            }
        };
        if self.nodes(group)?.contains(&self.host.node()) {
            match self.disk.write(tenant, blob.digest, content.clone()).await {
                Ok(()) => debug!(blob = %blob.digest, "missing blob restored"),
                Err(error) => debug!(%error, blob = %blob.digest, "blob still missing"),
            }
        }
        Ok(content)
    }

    /// Asks the other nodes for a blob, until one has it: those of the group first, then the rest, which may have had
    /// a replica earlier or have one that this node does not know yet.
    async fn ask(
        &self,
        group: GroupId,
        tenant: TenantId,
        blob: Blob,
    ) -> Result<PeerLookup, BlobError> {
        let (map, peers) = (self.map()?, self.host.peers());
        let message = message(tenant, blob.digest, &Bytes::new());
        let replicas = self.nodes(group)?;
        let others = map.nodes.keys().filter(|node| !replicas.contains(node));
        let mut lookup = PeerLookup::Nowhere;
        for &node in replicas.iter().chain(others) {
            let is_replica = replicas.contains(&node);
            if !is_replica && matches!(lookup, PeerLookup::Unknown) {
                break;
            }
            if node == self.host.node() {
                continue;
            }
            let message = message.clone();
            let call = peers.call(node, Class::Bulk, Kind::BlobGet, group, message, PEER_TIMEOUT);
            match call.await {
                Ok(content) if Digest::blake3(&content) == blob.digest => {
                    return Ok(PeerLookup::Content(content));
                }
                Ok(_) => warn!(%node, "a peer sent another blob than requested"),
                Err(CallError::Refused { why, .. }) if why == NOT_HERE => continue,
                Err(error) => debug!(%node, %error, "blob not fetched"),
            }
            // The replicas of a lost node were replaced without its blobs.
            match map.nodes.get(&node).map(|node| node.lost) {
                Some(false) if is_replica => lookup = PeerLookup::Unknown,
                Some(true) if matches!(lookup, PeerLookup::Nowhere) => {
                    lookup = PeerLookup::OnLostNodes;
                }
                Some(_) | None => {}
            }
        }
        Ok(lookup)
    }

    /// Fetches a blob from another node if this one does not have it.
    async fn ensure_local(&self, group: GroupId, tenant: TenantId, blob: Blob) -> FetchOutcome {
        if self.disk.mark_used(tenant, blob.digest) {
            return FetchOutcome::Before;
        }
        self.disk.note_missing(tenant, blob.digest);
        // A full node would fetch the same blobs in every pass.
        if !self.has_room(blob.bytes) && self.nodes(group).is_ok_and(|nodes| nodes.len() > 1) {
            return FetchOutcome::NotYet;
        }
        let content = match self.ask(group, tenant, blob).await {
            Ok(PeerLookup::Content(content)) => content,
            Ok(PeerLookup::Nowhere) => {
                self.lost.suspect(group, tenant, blob.digest);
                return FetchOutcome::Nowhere;
            }
            // Moves do not wait for lost nodes.
            Ok(PeerLookup::OnLostNodes) => return FetchOutcome::Nowhere,
            Ok(PeerLookup::Unknown) | Err(_) => return FetchOutcome::NotYet,
        };
        match self.disk.write(tenant, blob.digest, content).await {
            Ok(()) => FetchOutcome::Now,
            Err(error) => {
                debug!(%group, %error, "missing blob not fetched");
                FetchOutcome::NotYet
            }
        }
    }

    /// Serves the blobs of this node to other nodes.
    #[must_use]
    pub fn service(&self) -> Arc<dyn Service> {
        Arc::new(BlobService { disk: self.disk.clone() })
    }

    fn map(&self) -> Result<Arc<ClusterMap>, BlobError> {
        self.host.map().borrow().clone().ok_or(BlobError::NoMap)
    }

    fn nodes(&self, group: GroupId) -> Result<Vec<NodeId>, BlobError> {
        let map = self.map()?;
        let placement = map.groups.get(&group).ok_or(BlobError::NoMap)?;
        Ok(placement.replicas.values().copied().collect())
    }
}

/// Result of asking the other nodes of a group for a blob.
enum PeerLookup {
    Content(Bytes),
    /// Every node that should have the blob reports that it does not.
    Nowhere,
    /// Only nodes that are marked as lost did not answer. They may come back with the blob.
    OnLostNodes,
    /// Some nodes did not answer and may have the blob.
    Unknown,
}

/// Result of fetching a blob to this node.
enum FetchOutcome {
    /// This node already had the blob.
    Before,
    /// The blob was fetched and stored.
    Now,
    /// No node has it.
    Nowhere,
    /// A later attempt may succeed: another node did not answer, or this node's disk failed.
    NotYet,
}

/// The blobs in the directory of a node that is not running.
#[derive(Debug)]
pub struct OfflineBlobs(Disk);

impl OfflineBlobs {
    /// Opens the blobs in `dir`, which is created if it is missing.
    pub fn open(dir: &Path, keys: Keyring) -> Result<Self, OpenError> {
        Disk::open_on(dir, raft::space::Space::default(), keys).map(Self)
    }

    /// Stores content under its digest `name`; it is durable on return.
    pub async fn put(&self, tenant: TenantId, name: Digest, content: Bytes) -> io::Result<()> {
        self.0.write(tenant, name, content).await
    }
}

/// Handles the requests of other nodes to store or read a blob.
struct BlobService {
    disk: Disk,
}

impl Service for BlobService {
    fn call(
        &self,
        _from: Peer,
        kind: Kind,
        _group: GroupId,
        body: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, String>> {
        let disk = self.disk.clone();
        Box::pin(async move { serve(&disk, kind, body).await })
    }
}

async fn serve(disk: &Disk, kind: Kind, body: Bytes) -> Result<Bytes, String> {
    let (tenant, digest, content) = open_message(body).ok_or("not a blob message")?;
    match kind {
        Kind::BlobPut if Digest::blake3(&content) != digest => {
            Err("content does not match its name".into())
        }
        Kind::BlobPut => {
            let written = disk.write(tenant, digest, content).await;
            written.map(|()| Bytes::new()).map_err(|error| error.to_string())
        }
        Kind::BlobGet => {
            let content = disk.read_sound(tenant, digest).await;
            let content = content.map_err(|error| error.to_string())?;
            content.ok_or_else(|| NOT_HERE.to_owned())
        }
        Kind::Append
        | Kind::Vote
        | Kind::PreVote
        | Kind::TransferLeader
        | Kind::MetaPropose
        | Kind::Index
        | Kind::SnapshotBegin
        | Kind::SnapshotPart
        | Kind::SnapshotInstall
        | Kind::ReplaceMetaReplica
        | Kind::TakeSnapshot
        | Kind::SnapshotRows
        | Kind::Join
        | Kind::JoinWithProof
        | Kind::Directory => Err("not on this connection".to_owned()),
    }
}

fn message(tenant: TenantId, digest: Digest, content: &Bytes) -> Bytes {
    let mut message = BytesMut::with_capacity(NAME_BYTES + content.len());
    message.extend_from_slice(&tenant.0.to_be_bytes());
    message.extend_from_slice(&digest.0);
    message.extend_from_slice(content);
    message.freeze()
}

fn open_message(body: Bytes) -> Option<(TenantId, Digest, Bytes)> {
    let name = body.get(..NAME_BYTES)?;
    let tenant = TenantId(u128::from_be_bytes(name[..16].try_into().ok()?));
    let digest = Digest(name[16..].try_into().ok()?);
    Some((tenant, digest, body.slice(NAME_BYTES..)))
}
