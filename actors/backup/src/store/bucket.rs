//! Connects to a bucket.

use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3, AmazonS3Builder, AwsCredentialProvider};
use object_store::client::HttpClient;
use object_store::prefix::PrefixStore;
use object_store::{BackoffConfig, ObjectStore, RetryConfig};

use super::StoreError;
use crate::https;
use crate::location::{BackupLocation, Bucket};

/// Retries after a temporary failure, with growing pauses.
pub(super) const RETRIES_MAX: usize = 4;
const PAUSE_MIN: Duration =
    if cfg!(test) { Duration::from_millis(1) } else { Duration::from_millis(200) };
const PAUSE_MAX: Duration = Duration::from_secs(5);

pub(super) fn open(
    location: &BackupLocation,
    bucket: &Bucket,
) -> Result<(Arc<dyn ObjectStore>, Option<AmazonS3>), StoreError> {
    let of_client = |cause| StoreError::Client { location: location.to_string(), cause };
    let client = match bucket.client.get() {
        Some(client) => client.clone(),
        None => {
            let tls = bucket.endpoint.as_ref().is_none_or(|endpoint| endpoint.tls);
            let new = https::client(tls, bucket.timeout).map_err(of_client)?;
            bucket.client.get_or_init(|| new).clone()
        }
    };
    let unusable = |cause| StoreError::Credentials { location: location.to_string(), cause };
    let credentials = bucket.credentials.provider().map_err(unusable)?;
    let missing = |cause| StoreError::Missing { location: location.to_string(), cause };
    let service = s3(bucket, client, credentials).map_err(missing)?;
    if bucket.prefix.is_empty() {
        return Ok((Arc::new(service.clone()), Some(service)));
    }
    Ok((Arc::new(PrefixStore::new(service.clone(), bucket.prefix.as_str())), Some(service)))
}

fn s3(
    bucket: &Bucket,
    client: HttpClient,
    credentials: AwsCredentialProvider,
) -> object_store::Result<AmazonS3> {
    let retries = RetryConfig {
        backoff: BackoffConfig { init_backoff: PAUSE_MIN, max_backoff: PAUSE_MAX, base: 2.0 },
        max_retries: RETRIES_MAX,
        retry_timeout: 2 * bucket.timeout,
    };
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(&bucket.name)
        .with_region(&bucket.region)
        .with_virtual_hosted_style_request(!bucket.path_style)
        // Some S3-compatible services do not support bulk deletion.
        .with_disable_bulk_delete(true)
        .with_credentials(credentials)
        .with_retry(retries)
        .with_http_connector(https::Given(client));
    if let Some(endpoint) = &bucket.endpoint {
        let in_host = Some(bucket.name.as_str()).filter(|_| !bucket.path_style);
        // Parsing the location has already rejected plain HTTP where it is not allowed.
        builder = builder.with_endpoint(endpoint.url(in_host)).with_allow_http(!endpoint.tls);
    }
    builder.build()
}
