//! Payloads that are too large for a request to an owner. The node of the request holds one in memory, and the owner
//! fetches it like a blob, so it reaches no disk.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use base::grant::Grant;
use bytes::Bytes;
use protocol::documents::Payload;
use protocol::jobs::Blob;
use protocol::versions::ProtocolRange;
use protocol::{Digest, NodeId, TenantId};
use raft::boxed;
use raft::network::{Class, Kind};
use raft::unsynced::BlobName;

use super::messages::{self, PEER_TIMEOUT};
use super::{BLOB_BYTES_MAX, BlobError, Blobs};

/// Keeps a payload readable until it is dropped.
#[derive(Debug, Default)]
pub struct PayloadGuard {
    _content: Option<Arc<Bytes>>,
}

/// The payloads of the running requests of this node.
#[derive(Debug, Default)]
pub(super) struct HeldPayloads(Mutex<BTreeMap<BlobName, Weak<Bytes>>>);

impl Blobs {
    /// Makes content readable for the owner of the tenant's shard.
    #[boxed]
    pub async fn hold(
        &self,
        grant: Grant,
        content: Bytes,
    ) -> Result<(Payload, PayloadGuard), BlobError> {
        if self.map()?.protocol_version < ProtocolRange::INLINE_BLOBS {
            return Ok((Payload::Stored(self.put(grant, content).await?), PayloadGuard::default()));
        }
        if content.len() > BLOB_BYTES_MAX {
            return Err(BlobError::TooLarge { bytes: content.len() });
        }
        let blob = Blob::plain(Digest::blake3(&content), content.len() as u64);
        let guard = self.held.insert((grant.tenant(), blob.digest), content);
        Ok((Payload::Held(self.host.node(), blob), guard))
    }

    /// Reads a payload from the node that holds it.
    #[boxed]
    pub(super) async fn held_by(
        &self,
        node: NodeId,
        tenant: TenantId,
        blob: Blob,
    ) -> Result<Bytes, BlobError> {
        let content = if node == self.host.node() {
            self.held.get((tenant, blob.digest))
        } else {
            let group = self.map()?.shard_of(tenant);
            let message = messages::get(tenant, blob.digest);
            let call = self.host.peers().call(
                node,
                Class::Bulk,
                Kind::BlobGet,
                group,
                message,
                PEER_TIMEOUT,
            );
            call.await.ok().filter(|content| Digest::blake3(content) == blob.digest)
        };
        content.ok_or(BlobError::Missing(blob.digest))
    }
}

impl HeldPayloads {
    pub(super) fn get(&self, name: BlobName) -> Option<Bytes> {
        self.all().get(&name)?.upgrade().as_deref().cloned()
    }

    fn insert(&self, name: BlobName, content: Bytes) -> PayloadGuard {
        let mut all = self.all();
        all.retain(|_, content| content.strong_count() > 0);
        let content = all.get(&name).and_then(Weak::upgrade).unwrap_or_else(|| Arc::new(content));
        all.insert(name, Arc::downgrade(&content));
        PayloadGuard { _content: Some(content) }
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<BlobName, Weak<Bytes>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_payload_stays_until_the_last_of_its_requests_has_ended() {
        let held = HeldPayloads::default();
        let name = (TenantId(1), Digest::blake3(b"text"));
        let first = held.insert(name, "text".into());
        drop(held.insert(name, "text".into()));
        assert_eq!(held.get(name).unwrap(), "text");
        drop(first);
        assert_eq!(held.get(name), None);
    }
}
