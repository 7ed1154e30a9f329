//! The blob store on this node's disk. A blob is content that is stored under its tenant and its hash. One thread
//! appends blobs to packs, which are files with many blobs, and an index finds them there. A periodic sweep deletes
//! unused blobs and compacts the packs.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use protocol::versions::BLOB_STORE;
use protocol::{Digest, TenantId};
use tokio::sync::Semaphore;
use tracing::{info, warn};

use super::index::Index;
use super::pack;
use super::writer::Writer;

/// Blobs that are read in parallel; each occupies a blocking thread.
const READS_MAX: usize = 16;
/// Characters of an unknown format that an error shows.
const FORMAT_CHARS: usize = 20;

/// Why the blob store cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("blobs: {0}")]
    Io(#[from] io::Error),
    /// The store was written by another release.
    #[error("{} has format {found:?}, this build reads {BLOB_STORE}", file.display())]
    Version { file: PathBuf, found: String },
}

/// The blob store of this node. Clones share their state.
#[derive(Clone, Debug)]
pub(super) struct Disk {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    dir: PathBuf,
    index: Arc<Index>,
    writer: Writer,
    reads: Semaphore,
}

impl Disk {
    /// Lists the blobs in a directory, which is created if it is missing, and starts the writer thread.
    pub(super) fn open(dir: &Path) -> Result<Self, OpenError> {
        make_dir(dir)?;
        check_format(dir)?;
        let index = Arc::new(Index::open(dir)?);
        let packs = pack::numbers(dir)?;
        for &number in packs.iter().filter(|&&number| !index.has_pack(number)) {
            // Before each pack and not after it: the usual start has one new pack and need not wait for a merge.
            index.spill();
            let path = pack::path(dir, number);
            match pack::open(&path) {
                Ok(found) => {
                    for (head, at) in found {
                        index.insert(&head, number, at);
                    }
                    index.close(number);
                }
                // The blobs of this pack are fetched from other nodes. The next start may be able to read it.
                Err(error) => warn!(%error, pack = %path.display(), "pack of blobs skipped"),
            }
        }
        let next = packs.last().copied().max(index.last_listed_pack()).map_or(0, |last| last + 1);
        let writer = Writer::start(dir.to_owned(), next, Arc::clone(&index))?;
        let reads = Semaphore::new(READS_MAX);
        Ok(Self { inner: Arc::new(Inner { dir: dir.to_owned(), index, writer, reads }) })
    }

    /// Stores content; it is durable on return. Content that is already here is not written again. The caller must
    /// have checked the digest.
    pub(super) async fn write(
        &self,
        tenant: TenantId,
        digest: Digest,
        content: Bytes,
    ) -> io::Result<()> {
        if self.inner.index.mark_used(tenant, digest) {
            return Ok(());
        }
        self.inner.writer.write(tenant, digest, content).await
    }

    /// Whether the blob is here, without reading it. Marks the blob as used, so that the next sweep keeps it.
    pub(super) fn mark_used(&self, tenant: TenantId, digest: Digest) -> bool {
        self.inner.index.mark_used(tenant, digest)
    }

    /// Whether the blob is here, without marking it as used.
    pub(super) fn has(&self, tenant: TenantId, digest: Digest) -> bool {
        self.inner.index.get(tenant, digest).is_some()
    }

    /// Reads a blob, if it is here. Damaged content is an error, and counts as missing from then on.
    pub(super) async fn read(&self, tenant: TenantId, digest: Digest) -> io::Result<Option<Bytes>> {
        let Inner { dir, index, reads, .. } = &*self.inner;
        let _permit = reads.acquire().await.map_err(io::Error::other)?;
        while let Some(location) = index.get(tenant, digest) {
            let path = pack::path(dir, location.pack);
            let read = move || pack::read(&path, location.at, location.bytes, location.sum);
            match tokio::task::spawn_blocking(read).await.map_err(io::Error::other)? {
                Ok(Some(content)) => return Ok(Some(content)),
                // The blob was moved meanwhile, or its file was deleted from outside.
                Ok(None) => index.forget(location),
                Err(error) => {
                    if is_damage(&error) {
                        index.forget(location);
                    }
                    return Err(error);
                }
            }
        }
        Ok(None)
    }

    /// Deletes blobs that were not used in the last `rounds(tenant)` rounds, and returns their number. A round is the
    /// time between two sweeps; the one that ends now is included. Blobs of a tenant for which `rounds` returns `None`
    /// are kept.
    pub(super) async fn sweep(
        &self,
        rounds: impl Fn(TenantId) -> Option<u32> + Send + 'static,
    ) -> io::Result<usize> {
        let index = Arc::clone(&self.inner.index);
        let removed = tokio::task::spawn_blocking(move || index.sweep(rounds)).await??;
        // Also if nothing was deleted now: the last compaction may have failed, for lack of space.
        self.compact().await?;
        Ok(removed)
    }

    /// Number of blobs on this disk, and their bytes including the header of each blob.
    pub(super) fn held(&self) -> (u64, u64) {
        self.inner.index.held()
    }

    /// Moves the remaining blobs out of packs that are mostly empty, and deletes these packs.
    async fn compact(&self) -> io::Result<()> {
        let Inner { dir, index, .. } = &*self.inner;
        for (bytes, number) in index.sparse_packs() {
            if bytes > 0 {
                self.empty_pack(number).await?;
            }
            if index.forget_if_empty(number) {
                // If this fails, the pack is listed as closed and empty, and the next sweep deletes it.
                std::fs::remove_file(pack::path(dir, number))
                    .inspect_err(|_| index.close(number))?;
                info!(pack = number, "pack of blobs removed");
            }
        }
        Ok(())
    }

    /// Copies the blobs of a pack that are still in use to the newest one.
    async fn empty_pack(&self, number: u32) -> io::Result<()> {
        let Inner { dir, index, writer, .. } = &*self.inner;
        let (path, index_now) = (pack::path(dir, number), Arc::clone(index));
        let in_use = move || -> io::Result<Vec<_>> {
            let heads = pack::open(&path)?.into_iter().map(|(head, _)| head);
            let found =
                heads.filter_map(|head| Some((head, index_now.get(head.tenant, head.digest)?)));
            Ok(found.filter(|(_, location)| location.pack == number).collect())
        };
        // A pack that cannot be read stays, and must not hold up the others.
        let in_use = tokio::task::spawn_blocking(in_use).await?;
        let in_use =
            in_use.inspect_err(|error| warn!(%error, pack = number, "pack of blobs not read"));
        for (head, location) in in_use.unwrap_or_default() {
            match self.read(head.tenant, head.digest).await {
                Ok(Some(content)) => {
                    writer.rewrite(head, content).await?;
                    index.forget(location);
                }
                Ok(None) => {}
                Err(error) => warn!(%error, "damaged blob deleted with its pack"),
            }
        }
        Ok(())
    }
}

/// Whether the content is damaged. Other errors, such as a lack of file descriptors, may pass.
fn is_damage(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof)
}

/// Checks the format version of the store, or writes it into a new store.
fn check_format(dir: &Path) -> Result<(), OpenError> {
    let file = dir.join("format");
    let ours = format!("{BLOB_STORE}\n");
    match std::fs::read(&file) {
        Ok(found) if found == ours.as_bytes() => Ok(()),
        // The node failed during its first start.
        Ok(found) if found.is_empty() => Ok(write_format(dir, &file, &ours)?),
        Ok(found) => {
            let found = String::from_utf8_lossy(&found).trim().chars().take(FORMAT_CHARS).collect();
            Err(OpenError::Version { file, found })
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Ok(write_format(dir, &file, &ours)?)
        }
        Err(error) => Err(error.into()),
    }
}

fn write_format(dir: &Path, path: &Path, text: &str) -> io::Result<()> {
    let mut file =
        OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_data()?;
    File::open(dir)?.sync_all()
}

fn make_dir(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)
}
