//! The blobs of one tenant as texts and JSON values.

use std::io;

use base::grant::Grant;
use bytes::Bytes;
use protocol::TenantId;
use protocol::documents::Payload;
use protocol::jobs::Blob;
use raft::boxed;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{BlobError, Blobs};

/// Reads blobs in the shard of a tenant.
#[derive(Clone, Debug)]
pub struct TenantBlobs {
    blobs: Blobs,
    tenant: TenantId,
}

impl Blobs {
    #[must_use]
    pub fn of(&self, tenant: TenantId) -> TenantBlobs {
        TenantBlobs { blobs: self.clone(), tenant }
    }

    /// Stores content for a tenant. On return, a majority of the shard's replicas has synced it.
    pub async fn put(&self, grant: Grant, content: impl Into<Bytes>) -> Result<Blob, BlobError> {
        let group = self.map()?.shard_of(grant.tenant());
        self.put_in(group, grant, content.into()).await
    }

    pub async fn put_json(&self, grant: Grant, value: &impl Serialize) -> Result<Blob, BlobError> {
        self.put(grant, serde_json::to_vec(value).map_err(invalid)?).await
    }
}

impl TenantBlobs {
    #[boxed]
    pub async fn get(&self, blob: Blob) -> Result<Bytes, BlobError> {
        let group = self.blobs.map()?.shard_of(self.tenant);
        self.blobs.get(group, self.tenant, blob).await
    }

    #[boxed]
    pub async fn text(&self, blob: Blob) -> Result<String, BlobError> {
        String::from_utf8(self.get(blob).await?.into()).map_err(invalid)
    }

    pub async fn json<T: DeserializeOwned>(&self, blob: Blob) -> Result<T, BlobError> {
        serde_json::from_slice(&self.get(blob).await?).map_err(invalid)
    }

    /// A JSON object, which is empty without a blob.
    #[boxed]
    pub async fn object(&self, blob: Option<Blob>) -> Result<Value, BlobError> {
        match blob {
            Some(blob) => self.json(blob).await,
            None => Ok(json!({})),
        }
    }

    pub async fn unpack<T: DeserializeOwned>(&self, payload: &Payload) -> Result<T, BlobError> {
        match payload {
            Payload::Inline(json) => serde_json::from_slice(json).map_err(invalid),
            Payload::Stored(blob) => self.json(*blob).await,
            Payload::Held(node, blob) => {
                let json = self.blobs.held_by(*node, self.tenant, *blob).await?;
                serde_json::from_slice(&json).map_err(invalid)
            }
        }
    }
}

/// The cause is left out, because it may quote the content.
fn invalid<E>(_: E) -> BlobError {
    io::Error::new(io::ErrorKind::InvalidData, "a blob cannot be encoded or decoded").into()
}
