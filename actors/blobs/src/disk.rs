//! The blob store on this node's disk. A blob is content that is stored under its tenant and its hash. One thread
//! appends blobs to packs, which are files with many blobs, and an index finds them there. A periodic sweep deletes
//! unused blobs and compacts the packs.

use std::collections::BTreeSet;
use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use encryption::Keyring;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use protocol::versions::BLOB_STORE;
use protocol::{Digest, TenantId};
use raft::space::Space;
use tokio::sync::Semaphore;
use tracing::{info, warn};

use super::index::Index;
use super::pack;
use super::writer::{NewBlob, Purpose, Writer};

mod rewrite;

/// Blobs that are read in parallel; each occupies a blocking thread.
const READS_MAX: usize = 16;
/// Up to this size, reading a blob from memory takes less time than a change of thread.
const INLINE_BYTES_MAX: u32 = 16 << 10;
/// A pack is compacted when less than this is in use; the second value holds while the disk is low.
const SPARSE_PERCENT: u64 = 50;
const SPARSE_PERCENT_IF_LOW: u64 = 90;
/// Blobs of a pack that are copied at a time, and share a sync.
const COPIES_MAX: usize = 32;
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
    space: Space,
    keys: Keyring,
    corruptions: AtomicU64,
    /// Blobs that the start found with a wrong checksum. Those that nothing refers to may be torn writes.
    unsound: Mutex<BTreeSet<(TenantId, Digest)>>,
}

impl Disk {
    /// Opens the store without a reserve and without keys.
    #[cfg(test)]
    pub(super) fn open(dir: &Path) -> Result<Self, OpenError> {
        Self::open_on(dir, Space::default(), Keyring::default())
    }

    /// Lists the blobs in a directory, which is created if it is missing, and starts the writer thread.
    pub(super) fn open_on(dir: &Path, space: Space, keys: Keyring) -> Result<Self, OpenError> {
        make_dir(dir)?;
        check_format(dir)?;
        let index = Arc::new(Index::open(dir)?);
        let packs = pack::numbers(dir)?;
        let mut unsound = Vec::new();
        for &number in packs.iter().filter(|&&number| !index.has_pack(number)) {
            // Before each pack and not after it: the usual start has one new pack and need not wait for a merge.
            index.spill();
            let path = pack::path(dir, number);
            match pack::open_noting(&path, &mut unsound) {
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
        let writer =
            Writer::start(dir.to_owned(), next, Arc::clone(&index), space.clone(), keys.clone())?;
        let reads = Semaphore::new(READS_MAX);
        let unsound = unsound.iter().map(|head| (head.tenant, head.digest));
        let unsound = unsound.filter(|&(tenant, digest)| index.get(tenant, digest).is_none());
        let unsound = Mutex::new(unsound.collect());
        let corruptions = AtomicU64::new(0);
        let inner =
            Inner { dir: dir.to_owned(), index, writer, reads, space, keys, corruptions, unsound };
        Ok(Self { inner: Arc::new(inner) })
    }

    /// Stores content; it is durable on return. Content that is already here is written again only if it cannot be
    /// read. The caller must have checked the digest.
    pub(super) async fn write(
        &self,
        tenant: TenantId,
        digest: Digest,
        content: Bytes,
    ) -> io::Result<()> {
        self.write_all(&[NewBlob { tenant, digest, content }]).await
    }

    /// Like [`Self::write`]; the new blobs share a sync.
    pub(super) async fn write_all(&self, blobs: &[NewBlob]) -> io::Result<()> {
        self.write_as(blobs, Purpose::New).await
    }

    /// Like [`Self::write_all`], for blobs that the log has made durable.
    pub(super) async fn write_acknowledged(&self, blobs: &[NewBlob]) -> io::Result<()> {
        self.write_as(blobs, Purpose::Acknowledged).await
    }

    async fn write_as(&self, blobs: &[NewBlob], purpose: Purpose) -> io::Result<()> {
        let Inner { index, writer, .. } = &*self.inner;
        let mut new = Vec::new();
        for blob @ &NewBlob { tenant, digest, ref content } in blobs {
            if !index.claim(tenant, digest) {
                new.push(blob.clone());
            } else if !matches!(self.read_sound(tenant, digest).await, Ok(Some(_))) {
                writer.rewrite(tenant, digest, content.clone()).await?;
            }
        }
        if new.is_empty() {
            return Ok(());
        }
        // A write of acknowledged blobs is repeated until it succeeds, and must count once.
        let count = || {
            for NewBlob { tenant, content, .. } in &new {
                index.count(*tenant, content.len() as u64);
                base::metrics::metrics().new_blob_bytes.inc_by(content.len() as u64);
            }
        };
        if purpose == Purpose::Acknowledged {
            return writer.write(new.clone(), purpose).await.inspect(|()| count());
        }
        count();
        writer.write(new, purpose).await
    }

    pub(super) fn index(&self) -> Arc<Index> {
        Arc::clone(&self.inner.index)
    }

    /// Number of damaged blobs that were found.
    pub(super) fn corruptions(&self) -> u64 {
        self.inner.corruptions.load(Ordering::Relaxed)
    }

    /// Notes that a blob is needed and missing. It counts as damaged if the start has left it out.
    pub(super) fn note_missing(&self, tenant: TenantId, digest: Digest) {
        let mut unsound = self.inner.unsound.lock().unwrap_or_else(PoisonError::into_inner);
        if unsound.remove(&(tenant, digest)) {
            self.inner.corruptions.fetch_add(1, Ordering::Relaxed);
            warn!(blob = %digest, "blob on this node is damaged or cannot be read");
        }
    }

    /// Reads a blob. `None` means that this node certainly has no sound copy; after an error it may have one.
    pub(super) async fn read_sound(
        &self,
        tenant: TenantId,
        digest: Digest,
    ) -> io::Result<Option<Bytes>> {
        loop {
            match self.read(tenant, digest).await {
                Ok(Some(content)) => return Ok(Some(content)),
                Ok(None) => return self.inner.index.check().map(|()| None),
                Err(error) => {
                    warn!(%error, "blob on this node is damaged or cannot be read");
                    // After damage there may be an older copy.
                    if !is_damage(&error) {
                        return Err(error);
                    }
                }
            }
        }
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
        let Inner { dir, index, reads, keys, .. } = &*self.inner;
        if let Some(location) = index.get(tenant, digest)
            && location.bytes <= INLINE_BYTES_MAX
            && let path = pack::path(dir, location.pack)
            && let Some(stored) =
                pack::read_cached(&path, location.at, location.bytes, location.sum)
            && let Ok(content) = pack::decrypt(keys, tenant, digest, stored)
        {
            // A loop over many blobs must let other tasks run.
            tokio::task::coop::consume_budget().await;
            return Ok(Some(content));
        }
        let _permit = reads.acquire().await.map_err(io::Error::other)?;
        while let Some(location) = index.get(tenant, digest) {
            let path = pack::path(dir, location.pack);
            let keys = keys.clone();
            let read = move || {
                let stored = pack::read(&path, location.at, location.bytes, location.sum)?;
                Ok::<_, io::Error>(
                    stored.map(|it| pack::decrypt(&keys, tenant, digest, it)).transpose()?,
                )
            };
            match tokio::task::spawn_blocking(read).await.map_err(io::Error::other)? {
                Ok(Some(content)) => return Ok(Some(content)),
                // The blob was moved meanwhile, or its file was deleted from outside.
                Ok(None) => index.forget(location),
                Err(error) => {
                    if is_damage(&error) {
                        self.inner.corruptions.fetch_add(1, Ordering::Relaxed);
                        index.forget(location);
                    }
                    return Err(error);
                }
            }
        }
        Ok(None)
    }

    /// Deletes blobs that were not used in the last `kept_s(tenant)` seconds, and returns their number. The time counts
    /// in rounds between two sweeps; the one that ends now took `round_s`. Blobs of a tenant for which `kept_s` returns
    /// `None` are kept.
    pub(super) async fn sweep(
        &self,
        round_s: u32,
        kept_s: impl Fn(TenantId) -> Option<u32> + Send + 'static,
    ) -> io::Result<usize> {
        let index = Arc::clone(&self.inner.index);
        let removed = tokio::task::spawn_blocking(move || index.sweep(round_s, kept_s)).await??;
        // Also if nothing was deleted now: the last compaction may have failed, for lack of space.
        self.compact().await?;
        Ok(removed)
    }

    /// Number of blobs on this disk, and their bytes including the header of each blob.
    pub(super) fn held(&self) -> (u64, u64) {
        self.inner.index.held()
    }

    /// Bytes of a tenant's blobs on this disk, in use or not.
    pub(super) fn held_by(&self, tenant: TenantId) -> u64 {
        self.inner.index.held_by(tenant)
    }

    /// Moves the remaining blobs out of packs that are mostly empty, and deletes these packs.
    async fn compact(&self) -> io::Result<()> {
        let Inner { dir, index, writer, space, .. } = &*self.inner;
        let percent = if space.is_low() { SPARSE_PERCENT_IF_LOW } else { SPARSE_PERCENT };
        if space.is_low() && index.is_open_pack_sparse(percent) {
            writer.seal().await;
        }
        for (bytes, number) in index.sparse_packs(percent) {
            space.measure();
            // The remaining packs need even more.
            if bytes > 0 && !space.has_room_in_reserve(bytes) {
                break;
            }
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

    /// Copies the blobs of a pack that are still in use to the newest one. Returns whether all but damaged ones were read.
    async fn empty_pack(&self, number: u32) -> io::Result<bool> {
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
        let Ok(in_use) = in_use else { return Ok(false) };
        let copies = stream::iter(in_use).map(|(head, location)| async move {
            match self.read(head.tenant, head.digest).await {
                Ok(Some(content)) => {
                    writer.rewrite(head.tenant, head.digest, content).await?;
                    index.forget(location);
                }
                Ok(None) => {}
                Err(error) if is_damage(&error) => {
                    warn!(%error, "damaged blob deleted with its pack")
                }
                Err(_) => return Ok(false),
            }
            Ok::<_, io::Error>(true)
        });
        let copies = copies.buffer_unordered(COPIES_MAX);
        copies.try_fold(true, async |all, one| Ok(all && one)).await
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
