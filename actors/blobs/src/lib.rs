//! Blobs: content that is stored under its BLAKE3 hash, on the nodes that hold the replicas of its tenant's shard.
//!
//! A write goes to all of these nodes and succeeds when a majority has synced the blob. A read takes the local copy,
//! or fetches one from another node and stores it here. Every name starts with the tenant. On disk, many blobs share
//! a file and a sync. Each is encrypted for its name, which detects damage on disk, and the hash detects wrong content
//! from a peer. Small blobs may travel in the log instead, see [`CommandBlobs`].

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use base::grant::Grant;
use bytes::Bytes;
use encryption::Keyring;
use protocol::jobs::Blob;
use protocol::nodes::ClusterMap;
use protocol::{Digest, GroupId, NodeId, TenantId};
use raft::network::{CallError, Class, Kind, Service};
use raft::{NodeHost, boxed, syncs};
use tracing::{debug, warn};

mod batches;
mod disk;
mod erasure;
mod error;
mod gc;
mod handover;
mod held;
mod index;
mod inline;
mod lost;
mod messages;
mod pack;
mod pending;
mod repair;
mod run;
mod scrub;
mod share;
mod standby;
mod tenant;
#[cfg(test)]
mod tests;
mod writer;

use batches::Batches;
use disk::Disk;
pub use disk::OpenError;
pub use erasure::BlobErasure;
pub use error::BlobError;
pub use gc::{OPERATION_MAX, ORPHAN_AGE};
pub use handover::LeftShards;
pub use held::PayloadGuard;
pub use inline::{COMMAND_BYTES_MAX, CommandBlobs, INLINE_BYTES_MAX};
use messages::{BlobService, NOT_HERE, PEER_TIMEOUT};
pub use pending::operation;
pub use repair::BlobWatermarks;
pub use share::disk_share;
pub use tenant::TenantBlobs;
use writer::NewBlob;

/// Maximum size of a blob: one frame between nodes, less the blob's name.
pub const BLOB_BYTES_MAX: usize = raft::network::FRAME_BYTES_MAX - 1024;
/// Neither the copy of a read nor a blob of the log is queued behind a write that has taken this long.
const WRITE_WAIT_MAX: Duration = Duration::from_secs(1);

/// The blobs of this node, and access to those of other nodes.
#[derive(Clone, Debug)]
pub struct Blobs {
    host: Arc<NodeHost>,
    disk: Disk,
    batches: Arc<Batches>,
    settings: Settings,
    lost: Arc<lost::LostBlobs>,
    refusals: Arc<share::Refusals>,
    pending: Arc<pending::Pending>,
    held: Arc<held::HeldPayloads>,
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
        let (lost, refusals, pending, held, removal_turn) = Default::default();
        let batches = Arc::new(Batches::new(Arc::clone(&host), disk.clone()));
        Ok(Self { host, disk, batches, settings, lost, refusals, pending, held, removal_turn })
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
    #[boxed]
    pub async fn put_in(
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
        let new = NewBlob { tenant, digest: blob.digest, content };
        self.batches.put(group, new, ticket).await?;
        Ok(blob)
    }

    /// Reads a blob from this node or from another one, and checks its content.
    #[boxed]
    pub async fn get(
        &self,
        group: GroupId,
        tenant: TenantId,
        blob: Blob,
    ) -> Result<Bytes, BlobError> {
        if let Some(content) = self.host.unsynced().get((tenant, blob.digest)) {
            return Ok(content);
        }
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
        // The repair stores it later on a disk that does not answer now.
        let is_writable = syncs::BLOBS.running() < WRITE_WAIT_MAX;
        if is_writable && self.nodes(group)?.contains(&self.host.node()) {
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
        let message = messages::get(tenant, blob.digest);
        let mut replicas = self.nodes(group)?;
        replicas.sort_by_key(|&node| self.host.health().is_unreached(node));
        let others = map.nodes.keys().filter(|node| !replicas.contains(node));
        let mut lookup = PeerLookup::Nowhere;
        for &node in replicas.iter().chain(others) {
            let is_replica = replicas.contains(&node);
            if !is_replica && matches!(lookup, PeerLookup::Unknown) {
                break;
            }
            if node == self.host.node() || !is_replica && !map.may_store(group, node) {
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
        if self.is_unsynced(tenant, blob.digest) || self.disk.mark_used(tenant, blob.digest) {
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
        Arc::new(BlobService(self.clone()))
    }

    /// Whether this node has a blob, in its packs or in its log.
    fn has(&self, tenant: TenantId, digest: Digest) -> bool {
        self.is_unsynced(tenant, digest) || self.disk.has(tenant, digest)
    }

    fn is_unsynced(&self, tenant: TenantId, digest: Digest) -> bool {
        self.host.unsynced().get((tenant, digest)).is_some()
    }

    fn map(&self) -> Result<Arc<ClusterMap>, BlobError> {
        self.host.map().borrow().clone().ok_or(BlobError::NoMap)
    }

    fn nodes(&self, group: GroupId) -> Result<Vec<NodeId>, BlobError> {
        let map = self.map()?;
        let placement = map.groups.get(&group).ok_or(BlobError::NoMap)?;
        // The standby copy is asked last, because it is far away.
        Ok(placement.serving().chain(placement.copy()).map(|(_, node)| node).collect())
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

    #[must_use]
    pub fn has(&self, tenant: TenantId, digest: Digest) -> bool {
        self.0.has(tenant, digest)
    }

    /// Stores contents under their digests; they are durable on return.
    #[boxed]
    pub async fn put(&self, blobs: Vec<(TenantId, Digest, Bytes)>) -> io::Result<()> {
        let new = |(tenant, digest, content)| NewBlob { tenant, digest, content };
        self.0.write_all(&Vec::from_iter(blobs.into_iter().map(new))).await
    }
}
