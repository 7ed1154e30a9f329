//! Object storage for backups: a directory or a bucket, with the same interface.
//!
//! Invariants: an object exists completely or not at all, and is durable when its write returns. No error text
//! contains a secret.

use std::sync::Arc;

use base::cause::plain;
use base::credentials::CredentialsError;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use object_store::aws::AmazonS3;
use object_store::buffered::BufWriter;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{ObjectStore, ObjectStoreExt as _};
use tokio::io::AsyncWriteExt as _;
use tracing::debug;

use super::https::{S3ClientError, S3RequestError};
use super::location::BackupLocation;

mod bucket;

/// Part size of longer objects. A bucket takes ten thousand parts per object.
const PART_BYTES: usize = 8 << 20;
/// Parts that are uploaded in parallel, while one more is filled.
const PARTS_MAX: usize = 2;
/// Requests without much content that are made at a time.
pub(super) const SMALL_AT_ONCE: usize = 32;
/// A partly written file that has not changed for this long has lost its writer.
const PARTIAL_AGE: std::time::Duration = std::time::Duration::from_secs(3_600);

/// Why a storage operation failed. The text names the object and never contains a secret.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    #[error("{location}: {}", plain(.cause))]
    Missing { location: String, cause: object_store::Error },
    #[error("{location}: {cause}")]
    Credentials { location: String, cause: CredentialsError },
    #[error("{location}: {cause}")]
    Client { location: String, cause: S3ClientError },
    /// The service rejected the request or did not answer.
    #[error("{object}: {fault}")]
    Service { object: String, fault: S3RequestError },
    #[error("{name}: {}", plain(.cause))]
    Object { name: String, cause: object_store::Error },
    #[error("{name}: {}", plain(.cause))]
    Io { name: String, cause: std::io::Error },
    #[error("{name} has {bytes} bytes, more than the {limit} allowed")]
    TooLong { name: String, bytes: u64, limit: u64 },
    #[error("{0} is missing")]
    Gone(String),
}

/// The storage at a backup location. Clones share their state.
#[derive(Debug, Clone)]
pub(super) struct Store {
    pub(super) objects: Arc<dyn ObjectStore>,
    /// Signs URLs of a bucket. It knows nothing of the prefix.
    pub(super) service: Option<AmazonS3>,
    pub(super) location: BackupLocation,
    /// The folder of the location that this store is limited to, with a slash at its end; or empty.
    pub(super) folder: String,
}

impl Store {
    /// Opens a location. A missing directory is an error and not created, because it may be a share that is not
    /// mounted. A bucket is not contacted yet.
    pub(super) async fn open(location: &BackupLocation) -> Result<Self, StoreError> {
        let (objects, service): (Arc<dyn ObjectStore>, _) = match location {
            BackupLocation::Directory(dir) => {
                let missing = |cause| StoreError::Missing { location: location.to_string(), cause };
                let local = LocalFileSystem::new_with_prefix(dir).map_err(missing)?;
                (Arc::new(local.with_fsync(true)), None)
            }
            BackupLocation::Bucket(bucket) => {
                let (location, bucket) = (location.clone(), Arc::clone(bucket));
                // Blocks on the credentials file and, once, on the root certificates.
                let opened = tokio::task::spawn_blocking(move || bucket::open(&location, &bucket));
                opened.await.map_err(|error| StoreError::Io {
                    name: "credentials".to_owned(),
                    cause: std::io::Error::other(error),
                })??
            }
        };
        Ok(Self { objects, service, location: location.clone(), folder: String::new() })
    }

    /// The folder with the parts of a region.
    pub(super) fn of_region(self, region: &str) -> Self {
        let folder = format!("regions/{region}/");
        Self { objects: Arc::new(PrefixStore::new(self.objects, folder.as_str())), folder, ..self }
    }

    pub(super) async fn put(&self, name: &str, content: Bytes) -> Result<(), StoreError> {
        let put = self.objects.put(&Path::from(name), content.into()).await;
        put.map(drop).map_err(|cause| self.error(name, cause))
    }

    /// A writer of one object, which exists only after [`Writer::end`].
    pub(super) fn writer(&self, name: &str) -> Writer {
        let objects = Arc::clone(&self.objects);
        let writer = BufWriter::with_capacity(objects, Path::from(name), PART_BYTES);
        let writer = Some(writer.with_max_concurrency(PARTS_MAX));
        Writer { store: self.clone(), name: name.to_owned(), writer }
    }

    /// Reads an object in pieces.
    pub(super) async fn read(
        &self,
        name: &str,
    ) -> Result<BoxStream<'static, Result<Bytes, StoreError>>, StoreError> {
        let got = self.objects.get(&Path::from(name)).await;
        let got = got.map_err(|cause| self.error(name, cause))?;
        let (store, name) = (self.clone(), name.to_owned());
        Ok(got.into_stream().map_err(move |cause| store.error(&name, cause)).boxed())
    }

    /// Reads an object, which must not be longer than `limit`.
    pub(super) async fn get(&self, name: &str, limit: u64) -> Result<Bytes, StoreError> {
        let got = self.objects.get(&Path::from(name)).await;
        let got = got.map_err(|cause| self.error(name, cause))?;
        let bytes = got.meta.size;
        if bytes > limit {
            return Err(StoreError::TooLong { name: name.to_owned(), bytes, limit });
        }
        got.bytes().await.map_err(|cause| self.error(name, cause))
    }

    /// The first bytes of an object.
    pub(super) async fn start_of(&self, name: &str, bytes: u64) -> Result<Bytes, StoreError> {
        let got = self.objects.get_range(&Path::from(name), 0..bytes).await;
        got.map_err(|cause| self.error(name, cause))
    }

    /// Names of the folders directly in a folder, sorted.
    pub(super) async fn folders(&self, under: &str) -> Result<Vec<String>, StoreError> {
        let listed = self.objects.list_with_delimiter(Some(&Path::from(under))).await;
        let listed = listed.map_err(|cause| self.error(under, cause))?;
        let last = |path: &Path| path.filename().map(str::to_owned);
        let mut names: Vec<String> = listed.common_prefixes.iter().filter_map(last).collect();
        names.sort();
        Ok(names)
    }

    /// Names of the objects directly in a folder.
    pub(super) async fn names(&self, under: &str) -> Result<Vec<String>, StoreError> {
        Ok(self.sizes(under).await?.into_iter().map(|(name, _)| name).collect())
    }

    /// The same with their sizes.
    pub(super) async fn sizes(&self, under: &str) -> Result<Vec<(String, u64)>, StoreError> {
        let listed = self.objects.list_with_delimiter(Some(&Path::from(under))).await;
        let listed = listed.map_err(|cause| self.error(under, cause))?.objects.into_iter();
        Ok(listed.filter_map(|it| Some((it.location.filename()?.to_owned(), it.size))).collect())
    }

    pub(super) async fn remove_all(&self, names: Vec<String>) -> Result<(), StoreError> {
        let removals =
            futures::stream::iter(names).map(|name| async move { self.remove(&name).await });
        removals.buffer_unordered(SMALL_AT_ONCE).try_collect().await
    }

    /// Deletes the files that killed nodes have left in a directory. They are called `NAME#1`, and no listing has them.
    pub(super) async fn remove_partial(&self, folder: &str) -> Result<(), StoreError> {
        let BackupLocation::Directory(dir) = &self.location else { return Ok(()) };
        let failed = |cause| StoreError::Io { name: folder.to_owned(), cause };
        let Ok(mut files) = tokio::fs::read_dir(dir.join(&self.folder).join(folder)).await else {
            return Ok(());
        };
        while let Some(file) = files.next_entry().await.map_err(failed)? {
            if file.file_name().to_string_lossy().contains('#')
                && let Ok(changed) = file.metadata().await.and_then(|it| it.modified())
                && changed.elapsed().is_ok_and(|age| age > PARTIAL_AGE)
            {
                tokio::fs::remove_file(file.path()).await.map_err(failed)?;
            }
        }
        Ok(())
    }

    pub(super) async fn remove(&self, name: &str) -> Result<(), StoreError> {
        match self.objects.delete(&Path::from(name)).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(cause) => Err(self.error(name, cause)),
        }
    }

    /// Deletes a folder with its content, including partly written files.
    pub(super) async fn remove_folder(&self, name: &str) -> Result<(), StoreError> {
        let BackupLocation::Directory(dir) = &self.location else {
            return self.remove_below(name).await;
        };
        match tokio::fs::remove_dir_all(&dir.join(&self.folder).join(name)).await {
            Err(cause) if cause.kind() != std::io::ErrorKind::NotFound => {
                Err(StoreError::Io { name: name.to_owned(), cause })
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }

    async fn remove_below(&self, folder: &str) -> Result<(), StoreError> {
        let listed = self.objects.list(Some(&Path::from(folder)));
        let listed = listed.map_err(|cause| self.error(folder, cause));
        let remove =
            async |found: object_store::ObjectMeta| self.remove(found.location.as_ref()).await;
        listed.try_for_each_concurrent(SMALL_AT_ONCE, remove).await
    }

    pub(super) fn error(&self, name: &str, cause: object_store::Error) -> StoreError {
        let name = name.to_owned();
        if matches!(cause, object_store::Error::NotFound { .. }) {
            return StoreError::Gone(name);
        }
        let location = self.location.to_string();
        let object = format!("{}/{}{name}", location.trim_end_matches('/'), self.folder);
        // An error of the location itself has no object name.
        let object = object.trim_end_matches('/').to_owned();
        match fault_in(&cause) {
            Some(fault) => StoreError::Service { object, fault },
            None => StoreError::Object { name: object, cause },
        }
    }
}

/// The error of our HTTP client, without the outer errors, which repeat the URL.
fn fault_in(error: &(dyn std::error::Error + 'static)) -> Option<S3RequestError> {
    let mut at = Some(error);
    while let Some(error) = at {
        if let Some(fault) = error.downcast_ref::<S3RequestError>() {
            return Some(fault.clone());
        }
        at = error.source();
    }
    None
}

/// Writes one object, see [`Store::writer`]. Dropping it before [`Self::end`] leaves no object.
pub(super) struct Writer {
    store: Store,
    name: String,
    /// `None` after the end.
    writer: Option<BufWriter>,
}

impl Writer {
    pub(super) async fn put(&mut self, bytes: Bytes) -> Result<(), StoreError> {
        let Some(writer) = &mut self.writer else { return Ok(()) };
        writer.put(bytes).await.map_err(|cause| self.store.error(&self.name, cause))
    }

    pub(super) async fn end(mut self) -> Result<(), StoreError> {
        let Some(mut writer) = self.writer.take() else { return Ok(()) };
        let Err(cause) = writer.shutdown().await else { return Ok(()) };
        Err(match cause.downcast::<object_store::Error>() {
            Ok(cause) => self.store.error(&self.name, cause),
            Err(cause) => StoreError::Io { name: self.name.clone(), cause },
        })
    }
}

impl Drop for Writer {
    /// Aborts the upload: the service would keep its parts, and charge for them, although no object shows them.
    fn drop(&mut self) {
        let Some(mut writer) = self.writer.take() else { return };
        let (store, name) = (self.store.clone(), self.name.clone());
        tokio::spawn(async move {
            if let Err(cause) = writer.abort().await {
                let error = store.error(&name, cause);
                debug!(%error, "parts of an aborted upload remain");
            }
        });
    }
}

#[cfg(test)]
mod tests;
