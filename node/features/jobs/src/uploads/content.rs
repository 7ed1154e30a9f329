//! Takes in the content of files, from a request or from the bucket. Invariant: content becomes blobs only after its
//! size and hash were checked.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::Duration;

use backup::{BackupLocation, StoreError, UploadBucket};
use base::grant::Grant;
use base::shares::{Permit, Pool};
use bytes::Bytes;
use config::Config;
use fetch::parsers;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use protocol::TenantId;
use protocol::admission::{Demand, Payer};
use protocol::hash::Sha256;
use protocol::id::FileId;
use protocol::jobs::Blob;
use tracing::warn;
use web::admission::storing;
use web::app::{App, refused};
use web::boxed;
use web::error::{Code, Outcome, Problem};
use web::grants::Viewpoint;

use super::file::{ABANDONED_MS, Content, File};
use super::spool::{Spool, disk};
use crate::uploads::file::{reached_file, stored_file};

/// Size of the blobs of a file. The record of the largest file has room for their hashes.
const PART_BYTES: u64 = 4 << 20;
/// Parts of large files in memory at a time.
static PARTS: LazyLock<Pool> = LazyLock::new(|| Pool::new("stored_parts", 5, 3));
/// Longest wait for a permit of [`PARTS`].
const PART_WAIT: Duration = Duration::from_secs(60);

/// The directory for temporary files, and the bucket to which clients upload if one is configured.
#[derive(Debug)]
pub struct Uploads {
    pub(super) spool: PathBuf,
    bucket: Option<BackupLocation>,
}

impl Uploads {
    /// Deletes the temporary files of an earlier process, and starts to sweep the bucket.
    pub fn start(config: &Config, data: &Path) -> Self {
        let spool = data.join("cache").join("uploads");
        // The directory exists only after a large file.
        let _ = std::fs::remove_dir_all(&spool);
        let bucket = config.uploads.parsed_location.clone();
        if let Some(location) = bucket.clone() {
            let interval = Duration::from_secs(config.storage.blob_gc_interval_s.max(1).into());
            tokio::spawn(UploadBucket::sweep_all(location, interval, ABANDONED_MS));
        }
        Self { spool, bucket }
    }

    pub(super) async fn bucket(&self) -> Result<Option<UploadBucket>, Problem> {
        let Some(location) = &self.bucket else { return Ok(None) };
        UploadBucket::open(location).await.map(Some).map_err(unreachable_bucket)
    }

    /// Deletes the objects of files that are complete or deleted, in the background.
    pub fn remove_objects(&self, tenant: TenantId, files: Vec<FileId>) {
        let Some(location) = self.bucket.clone().filter(|_| !files.is_empty()) else { return };
        // After an error the sweep deletes the rest, and reports if it cannot.
        tokio::spawn(async move {
            let bucket = UploadBucket::open(&location).await?;
            for file in files {
                bucket.remove(tenant, file).await?;
            }
            Ok::<_, StoreError>(())
        });
    }
}

pub(super) fn unreachable_bucket(error: StoreError) -> Problem {
    warn!(%error, "the bucket for uploads cannot be used");
    Problem::new(Code::NotReady)
        .detail("the bucket for uploads cannot be used")
        .outcome(Outcome::NotApplied)
}

/// A part of a file with its permit. The permit is held until the slowest replica has the part, so that parts do not
/// pile up in memory.
struct Part {
    bytes: Vec<u8>,
    _turn: Permit,
}

impl AsRef<[u8]> for Part {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// A file with its content, and the version of its record; 409 if the content never came. Content from the bucket
/// is kept only if the file is written.
#[boxed]
pub async fn arrived_file(
    app: &App,
    viewpoint: &Viewpoint,
    id: FileId,
) -> Result<(File, u64), Problem> {
    let tenant = viewpoint.tenant;
    let (mut file, mut version) = reached_file(app, viewpoint, id).await?;
    if file.content.is_none()
        && let Some(bucket) = app.feature::<Uploads>()?.bucket().await?
    {
        match bucket.read(tenant, id).await {
            // Another request may just have completed the file and deleted its object.
            Err(StoreError::Gone(_)) => (file, version) = stored_file(app, tenant, id).await?,
            pieces => {
                let pieces = pieces.map_err(unreachable_bucket)?.map_err(unreachable_bucket);
                let grant = admit_content(app, tenant, &file, file.size).await?;
                file.content = Some(receive(app, grant, &file, pieces.boxed()).await?);
            }
        }
    }
    if file.content.is_none() {
        return Err(Problem::new(Code::Conflict)
            .detail(format!("the content of {id} has not been uploaded")));
    }
    Ok((file, version))
}

/// Admits content for a file before it is read. `size` is its length, if that is known.
pub(super) async fn admit_content(
    app: &App,
    tenant: TenantId,
    file: &File,
    size: Option<u64>,
) -> Result<Grant, Problem> {
    let bytes = size.unwrap_or(0).min(file.bytes_max).saturating_sub(file.stored_bytes());
    let demand = Demand { payer: Payer::Upload(file.next_upload()), ..storing(bytes) };
    app.grant(tenant, demand).await
}

/// Checks content against the announcement of its file, and stores it on a quorum.
pub(super) async fn receive(
    app: &App,
    grant: Grant,
    file: &File,
    mut pieces: BoxStream<'static, Result<Bytes, Problem>>,
) -> Result<Content, Problem> {
    let mut spool = Spool::new(app, grant);
    let mut hasher = Sha256::new();
    let mut size = 0;
    while size <= file.bytes_max
        && let Some(piece) = pieces.try_next().await?
    {
        size += piece.len() as u64;
        grant.room().check(size.saturating_sub(file.stored_bytes())).map_err(refused)?;
        hasher.update(&piece);
        spool.push(&piece).await?;
    }
    let id = &file.id;
    let sha256 = hasher.finish();
    if let Some(announced) = file.size.filter(|&announced| announced != size) {
        return Err(Problem::invalid(
            "",
            format!("{id} must have the announced size of {announced} bytes"),
        ));
    }
    if size > file.bytes_max {
        return Err(Problem::too_large(file.bytes_max, size));
    }
    if file.sha256.is_some_and(|announced| announced != sha256) {
        return Err(Problem::invalid(
            "",
            format!("{id} must have the announced SHA-256, and has {sha256}"),
        ));
    }
    Ok(Content {
        parts: store_parts(app, grant, spool.content().await?, size).await?,
        size,
        sha256,
    })
}

async fn store_parts(
    app: &App,
    grant: Grant,
    content: parsers::Content,
    size: u64,
) -> Result<Vec<Blob>, Problem> {
    let put = async |part: Bytes| app.system.blobs.put(grant, part).await;
    match &content {
        parsers::Content::Memory(bytes) if bytes.is_empty() => return Ok(Vec::new()),
        parsers::Content::Memory(bytes) => return Ok(vec![put(bytes.clone()).await?]),
        parsers::Content::Disk(_) => {}
    }
    let mut parts = Vec::new();
    for start in (0..size).step_by(PART_BYTES as usize) {
        let _turn = PARTS.take(grant.tenant(), 1, PART_WAIT).await?;
        let length = PART_BYTES.min(size - start) as usize;
        let bytes = content.read(start, length).await.map_err(disk)?;
        parts.push(put(Bytes::from_owner(Part { bytes, _turn })).await?);
    }
    Ok(parts)
}
