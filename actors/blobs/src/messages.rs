//! The messages with which nodes store and read each other's blobs, and the service that answers them.
//!
//! A message about one blob has its tenant, its digest and its content. A batch has several of these, each behind its
//! length.

use std::time::Duration;

use base::shares::over_bytes;
use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use futures::future::BoxFuture;
use protocol::{Digest, GroupId, TenantId};
use raft::network::{Kind, Peer, Service};

use super::Blobs;
use super::writer::NewBlob;

/// Time limit for a peer to sync or send one blob.
pub(super) const PEER_TIMEOUT: Duration = Duration::from_secs(10);
/// Reply of a node that does not have a blob.
pub(super) const NOT_HERE: &str = "not here";
/// Length of a blob's name in a message: the tenant id and the digest.
const NAME_BYTES: usize = 16 + 32;
const MALFORMED: &str = "not a blob message";

/// Handles the requests of other nodes to store or read blobs.
pub(super) struct BlobService(pub(super) Blobs);

impl Service for BlobService {
    fn call(
        &self,
        _from: Peer,
        kind: Kind,
        group: GroupId,
        body: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, String>> {
        let blobs = self.0.clone();
        if kind == Kind::BlobsMissing {
            return Box::pin(async move { blobs.list_missing(group).await });
        }
        Box::pin(async move { serve(&blobs, kind, body).await })
    }
}

async fn serve(
    Blobs { disk, host, held, .. }: &Blobs,
    kind: Kind,
    body: Bytes,
) -> Result<Bytes, String> {
    if kind == Kind::BlobGet {
        let NewBlob { tenant, digest, .. } = decode_one(body).ok_or(MALFORMED)?;
        let name = (tenant, digest);
        if let Some(content) = host.unsynced().get(name).or_else(|| held.get(name)) {
            return Ok(content);
        }
        let content = disk.read_sound(tenant, digest).await.map_err(|error| error.to_string())?;
        return content.ok_or_else(|| NOT_HERE.to_owned());
    }
    // Only a single blob is large, and its message begins with its tenant.
    let tenant = body.first_chunk().filter(|_| kind == Kind::BlobPut);
    let tenant = tenant.map(|&bytes| TenantId(u128::from_be_bytes(bytes)));
    let blobs = over_bytes(tenant, body.len(), async { decode_put(kind, body) }).await?;
    disk.write_all(&blobs).await.map_err(|error| error.to_string())?;
    Ok(Bytes::new())
}

/// The body of a [`Kind::BlobGet`].
pub(super) fn get(tenant: TenantId, digest: Digest) -> Bytes {
    [&tenant.0.to_be_bytes()[..], &digest.0].concat().into()
}

/// The request that stores some blobs. Nodes of every release understand that for a single one.
pub(super) fn put(blobs: &[NewBlob]) -> (Kind, Bytes) {
    let kind = if blobs.len() == 1 { Kind::BlobPut } else { Kind::BlobBatch };
    let length = |blob: &NewBlob| NAME_BYTES + blob.content.len();
    let mut body = BytesMut::with_capacity(blobs.iter().map(|blob| 4 + length(blob)).sum());
    for blob in blobs {
        if kind == Kind::BlobBatch {
            body.put_u32(length(blob) as u32);
        }
        body.put_u128(blob.tenant.0);
        body.put_slice(&blob.digest.0);
        body.put_slice(&blob.content);
    }
    (kind, body.freeze())
}

fn decode_put(kind: Kind, body: Bytes) -> Result<Vec<NewBlob>, &'static str> {
    let blobs = if kind == Kind::BlobPut {
        decode_one(body).map(|blob| vec![blob])
    } else if kind == Kind::BlobBatch {
        decode_batch(body)
    } else {
        return Err("not on this connection");
    };
    let blobs = blobs.ok_or(MALFORMED)?;
    if blobs.iter().any(|blob| Digest::blake3(&blob.content) != blob.digest) {
        return Err("content does not match its name");
    }
    Ok(blobs)
}

fn decode_batch(mut body: Bytes) -> Option<Vec<NewBlob>> {
    let mut blobs = Vec::new();
    while !body.is_empty() {
        let length = body.try_get_u32().ok()? as usize;
        blobs.push(decode_one((length <= body.len()).then(|| body.split_to(length))?)?);
    }
    Some(blobs)
}

fn decode_one(mut body: Bytes) -> Option<NewBlob> {
    let tenant = TenantId(body.try_get_u128().ok()?);
    let mut digest = Digest([0; 32]);
    body.try_copy_to_slice(&mut digest.0).ok()?;
    Some(NewBlob { tenant, digest, content: body })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn blob(tenant: u128, content: &'static [u8]) -> NewBlob {
        let digest = Digest::blake3(content);
        NewBlob { tenant: TenantId(tenant), digest, content: Bytes::from_static(content) }
    }

    #[test]
    fn a_single_blob_has_the_message_of_earlier_releases() {
        let one = blob(7, b"text");
        let expected = [&7_u128.to_be_bytes()[..], &one.digest.0, b"text"].concat();
        let (kind, body) = put(std::slice::from_ref(&one));
        assert_eq!((kind, &body[..]), (Kind::BlobPut, &expected[..]));
        assert_eq!(decode_put(kind, body), Ok(vec![one]));
    }

    #[test]
    fn a_batch_is_refused_as_a_whole_if_it_is_cut_or_changed() {
        let blobs = vec![blob(1, b"one"), blob(2, b""), blob(1, b"three")];
        let (kind, body) = put(&blobs);
        assert_eq!(decode_put(kind, body.clone()), Ok(blobs));
        for missing in 1..4 + NAME_BYTES + 5 {
            assert_eq!(decode_put(kind, body.slice(..body.len() - missing)), Err(MALFORMED));
        }
        let mut changed = body.to_vec();
        changed[4 + NAME_BYTES] ^= 1;
        assert_eq!(decode_put(kind, changed.into()), Err("content does not match its name"));
    }
}
