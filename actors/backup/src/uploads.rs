//! The bucket that clients upload to. It is reached like that of backups. An object stays only until its file is
//! complete, because a presigned URL could still replace it after its check.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine as _;
use bytes::Bytes;
use futures::TryStreamExt as _;
use futures::stream::BoxStream;
use object_store::path::Path;
use object_store::signer::{HeaderMap, Method, SignedUrlOptions, Signer as _};
use protocol::id::FileId;
use protocol::{Digest, TenantId};
use raft::boxed;
use tracing::warn;

use super::location::BackupLocation;
use super::store::{Store, StoreError};

/// An open bucket for uploads. The name of an object is `TENANT/FILE`.
#[derive(Clone, Debug)]
pub struct UploadBucket(Store);

impl UploadBucket {
    /// Reads the credentials, which may have been renewed.
    #[boxed]
    pub async fn open(location: &BackupLocation) -> Result<Self, StoreError> {
        Ok(Self(Store::open(location).await?))
    }

    /// A presigned URL for `PUT`, and the header that binds the hash. The library cannot sign a size.
    #[boxed]
    pub async fn url(
        &self,
        (tenant, file): (TenantId, FileId),
        sha256: Option<Digest>,
        valid_for: Duration,
    ) -> Result<(String, BTreeMap<String, String>), StoreError> {
        let name = format!("{tenant}/{file}");
        let (Some(service), BackupLocation::Bucket(bucket)) = (&self.0.service, &self.0.location)
        else {
            return Err(StoreError::Gone(name));
        };
        let checksum =
            sha256.map(|digest| base64::engine::general_purpose::STANDARD.encode(digest.0));
        let headers =
            BTreeMap::from_iter(checksum.map(|sum| ("x-amz-checksum-sha256".to_owned(), sum)));
        let mut options = SignedUrlOptions::new();
        let signed =
            headers.iter().filter_map(|(name, value)| name.parse().ok().zip(value.parse().ok()));
        options.signed_headers = signed.collect::<HeaderMap>();
        let path = Path::from(format!("{}/{name}", bucket.prefix));
        let url = service.signed_url_opts(Method::PUT, &path, valid_for, &options).await;
        Ok((url.map_err(|cause| self.0.error(&name, cause))?.into(), headers))
    }

    /// The content of a file; [`StoreError::Gone`] if it has not arrived.
    #[boxed]
    pub async fn read(
        &self,
        tenant: TenantId,
        file: FileId,
    ) -> Result<BoxStream<'static, Result<Bytes, StoreError>>, StoreError> {
        self.0.read(&format!("{tenant}/{file}")).await
    }

    /// Deletes the object of a file, if there is one.
    #[boxed]
    pub async fn remove(&self, tenant: TenantId, file: FileId) -> Result<(), StoreError> {
        self.0.remove(&format!("{tenant}/{file}")).await
    }

    /// Deletes abandoned uploads, once in every interval. Objects with other names stay.
    #[boxed]
    pub async fn sweep_all(location: BackupLocation, interval: Duration, age_ms: u64) {
        loop {
            tokio::time::sleep(interval).await;
            if let Err(error) =
                Self::sweep(&location, base::clock::now().0.saturating_sub(age_ms)).await
            {
                warn!(%error, "abandoned uploads not removed");
            }
        }
    }

    async fn sweep(location: &BackupLocation, before_ms: u64) -> Result<(), StoreError> {
        let bucket = Self::open(location).await?;
        let mut objects = bucket.0.objects.list(None);
        while let Some(object) =
            objects.try_next().await.map_err(|cause| bucket.0.error("", cause))?
        {
            if let Some((tenant, file)) = object.location.as_ref().split_once('/')
                && let (Ok(tenant), Ok(file)) = (TenantId::parse(tenant), FileId::parse(file))
                && object.last_modified.timestamp_millis() < before_ms as i64
            {
                bucket.remove(tenant, file).await?;
            }
        }
        Ok(())
    }
}
