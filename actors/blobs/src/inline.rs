//! Small blobs travel in the log entry that refers to them, so their write takes one round and one sync on each node.

use std::sync::{Mutex, PoisonError};

use base::grant::Grant;
use bytes::Bytes;
use protocol::jobs::Blob;
use protocol::nodes::ClusterMap;
use protocol::versions::ProtocolRange;
use protocol::{Digest, NodeId, TenantId};
use raft::{boxed, syncs};

use super::writer::NewBlob;
use super::{BlobError, Blobs, WRITE_WAIT_MAX};

/// The largest blob in a log entry.
pub const INLINE_BYTES_MAX: usize = 16 << 10;
/// Bytes of all blobs of one command. A larger write gains little from one round less, and would fill the log.
pub const COMMAND_BYTES_MAX: usize = 64 << 10;
/// Blobs that share a sync. A nearly full disk may lack the room for more at a time.
const SYNC_BLOBS_MAX: usize = 512;

/// Stores the blobs of one command. The command must be proposed with [`Self::into_inline`].
#[derive(Debug)]
pub struct CommandBlobs<'a> {
    blobs: &'a Blobs,
    /// `None` if all blobs are stored before the entry.
    inline: Option<Mutex<Vec<Bytes>>>,
}

impl Blobs {
    /// A replica cannot refuse a log entry. So while one of them has a full disk, all blobs take their own round, in
    /// which it can.
    pub fn for_command(
        &self,
        tenant: TenantId,
        is_full: impl Fn(NodeId) -> bool,
    ) -> CommandBlobs<'_> {
        let takes_blobs = |map: &ClusterMap| {
            let placement = map.groups.get(&map.shard_of(tenant));
            map.protocol_version >= ProtocolRange::INLINE_BLOBS
                && placement.is_some_and(|it| !it.replicas.values().any(|&node| is_full(node)))
        };
        let is_inline = self.map().is_ok_and(|map| takes_blobs(&map))
            && !self.host.space().is_low()
            && !self.host.unsynced().has_failed()
            && syncs::BLOBS.running() < WRITE_WAIT_MAX;
        CommandBlobs { blobs: self, inline: is_inline.then(Mutex::default) }
    }

    /// For a command that takes no blobs with it.
    #[must_use]
    pub fn before_command(&self) -> CommandBlobs<'_> {
        CommandBlobs { blobs: self, inline: None }
    }

    /// Writes the blobs of applied entries to the disk. Never returns.
    pub(super) async fn store_inline(self) {
        let disk = &self.disk;
        let drained = self.host.unsynced().clone().drain_into(|all| async move {
            let new = |((tenant, digest), content)| NewBlob { tenant, digest, content };
            for some in Vec::from_iter(all.into_iter().map(new)).chunks(SYNC_BLOBS_MAX) {
                disk.write_acknowledged(some).await?;
            }
            Ok(())
        });
        drained.await;
    }
}

impl CommandBlobs<'_> {
    /// Like [`Blobs::put`], but a small blob is durable and readable only when the command is applied.
    #[boxed]
    pub async fn put(&self, grant: Grant, content: Bytes) -> Result<Blob, BlobError> {
        match self.keep(grant, &content)? {
            Some(blob) => Ok(blob),
            None => self.blobs.put(grant, content).await,
        }
    }

    /// Keeps a blob for the entry; `None` if it must be stored before.
    pub fn keep(&self, grant: Grant, content: &Bytes) -> Result<Option<Blob>, BlobError> {
        let Some(inline) = &self.inline else { return Ok(None) };
        let mut inline = inline.lock().unwrap_or_else(PoisonError::into_inner);
        let kept: usize = inline.iter().map(Bytes::len).sum();
        if content.len() > INLINE_BYTES_MAX || kept + content.len() > COMMAND_BYTES_MAX {
            return Ok(None);
        }
        self.blobs.check_share(grant.tenant(), grant.room(), content.len() as u64)?;
        // The operation holds the ticket, so an erasure waits for its entry.
        self.blobs.pending.ticket(grant.tenant());
        inline.push(content.clone());
        Ok(Some(Blob::plain(Digest::blake3(content), content.len() as u64)))
    }

    /// The blobs that travel in the entry.
    #[must_use]
    pub fn into_inline(self) -> Vec<Bytes> {
        self.inline.unwrap_or_default().into_inner().unwrap_or_else(PoisonError::into_inner)
    }
}
