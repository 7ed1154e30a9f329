//! The thread that writes blobs. Blobs that arrive together are written one after another and synced together.
//! Invariant: if a write or sync fails, none of its blobs is kept, and the next blob starts a new pack.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::iter::repeat;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::JoinHandle;

use bytes::Bytes;
use encryption::Keyring;
use protocol::{Digest, TenantId};
use raft::space::{Space, no_room};
use raft::{failpoint, syncs};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tracing::warn;

use super::index::Index;
use super::pack::{self, HEAD_BYTES, Head};

/// Orders in the queue of the thread. While it is full, callers wait.
const ORDERS_MAX: usize = 64;
/// Size at which no more blobs are added to a batch, which is synced at once.
const BATCH_BYTES: usize = 8 << 20;
/// A larger order waits outside the queue while a batch of such orders is in it, so that small ones pass.
const SMALL_BYTES_MAX: usize = 256 << 10;
/// Size and number of blobs at which a pack is sealed. The blobs of the open pack are listed in memory.
const PACK_BLOBS: usize = 65_536;
const PACK_BYTES: u64 = 64 << 20;
/// A pack is at most half of the reserve, so that a full disk can compact it, but not smaller than this.
const PACK_BYTES_MIN: u64 = 1 << 20;
/// Size of the write buffer, which joins shorter pieces.
const BUFFER_BYTES: usize = 256 << 10;

/// Handle to the thread, which ends when the handle is dropped.
#[derive(Debug)]
pub(super) struct Writer {
    orders: Option<mpsc::Sender<Request>>,
    /// Bytes of large orders that the queue still takes.
    room: Semaphore,
    thread: Option<JoinHandle<()>>,
}

/// A message to the thread.
#[derive(Debug)]
enum Request {
    Write(Order),
    /// Seals the open pack, so that it can be compacted.
    Seal(oneshot::Sender<()>),
}

/// Content with its name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NewBlob {
    pub(super) tenant: TenantId,
    pub(super) digest: Digest,
    pub(super) content: Bytes,
}

/// Why blobs are written. Only new ones are kept out of the reserve of the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    New,
    /// Their entries stay in the log until they are written.
    Acknowledged,
    /// Writes the blobs even if they are already here.
    Rewrite,
}

/// A request to write some blobs.
#[derive(Debug)]
struct Order {
    blobs: Vec<NewBlob>,
    purpose: Purpose,
    done: oneshot::Sender<io::Result<()>>,
}

impl Order {
    fn bytes(&self) -> usize {
        self.blobs.iter().map(|blob| blob.content.len()).sum()
    }
}

impl Writer {
    /// Starts the thread; its first pack gets the number `next`.
    pub(super) fn start(
        dir: PathBuf,
        next: u32,
        index: Arc<Index>,
        space: Space,
        keys: Keyring,
    ) -> io::Result<Self> {
        let (orders, queue) = mpsc::channel(ORDERS_MAX);
        let packer = Packer { dir, next, index, space, keys, pack: None, spilling: None };
        let thread = std::thread::Builder::new().name("skep-blobs".to_owned());
        let thread = thread.spawn(move || packer.run(queue))?;
        Ok(Self { orders: Some(orders), room: Semaphore::new(BATCH_BYTES), thread: Some(thread) })
    }

    /// Copies a blob that is already here to the newest pack.
    pub(super) async fn rewrite(
        &self,
        tenant: TenantId,
        digest: Digest,
        content: Bytes,
    ) -> io::Result<()> {
        self.write(vec![NewBlob { tenant, digest, content }], Purpose::Rewrite).await
    }

    /// Seals the open pack.
    pub(super) async fn seal(&self) {
        let (done, sealed) = oneshot::channel();
        let Some(orders) = &self.orders else { return };
        // If the thread has ended, it has sealed its pack.
        let _ = orders.send(Request::Seal(done)).await;
        let _ = sealed.await;
    }

    /// Stores blobs with one sync; they are durable on return.
    pub(super) async fn write(&self, blobs: Vec<NewBlob>, purpose: Purpose) -> io::Result<()> {
        let ended = || io::Error::other("no more blobs can be written");
        let (done, written) = oneshot::channel();
        let orders = self.orders.as_ref().ok_or_else(ended)?;
        let order = Order { blobs, purpose, done };
        let _room = match order.bytes() {
            ..=SMALL_BYTES_MAX => None,
            bytes => self.room.acquire_many(bytes.min(BATCH_BYTES) as u32).await.ok(),
        };
        orders.send(Request::Write(order)).await.map_err(|_| ended())?;
        written.await.map_err(|_| ended())?
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.orders = None;
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            warn!("the thread that writes blobs panicked");
        }
    }
}

/// State of the writer thread, which appends blobs to the open pack file.
struct Packer {
    dir: PathBuf,
    next: u32,
    index: Arc<Index>,
    space: Space,
    keys: Keyring,
    pack: Option<Open>,
    /// The thread that writes the index, which may take long.
    spilling: Option<JoinHandle<()>>,
}

/// The pack that is being written.
struct Open {
    number: u32,
    file: BufWriter<File>,
    heads: Vec<Head>,
    bytes: u32,
}

impl Packer {
    fn run(mut self, mut orders: mpsc::Receiver<Request>) {
        while let Some(first) = orders.blocking_recv() {
            let mut next = Some(first);
            let mut batch = Vec::new();
            let mut bytes = 0;
            self.space.measure();
            while let Some(request) = next {
                // A caller may have stopped waiting.
                match request {
                    Request::Write(order) if self.fits(&order, bytes) => {
                        bytes += order.bytes();
                        batch.push(order);
                    }
                    Request::Write(order) => drop(order.done.send(Err(no_room()))),
                    Request::Seal(done) => {
                        if let Some(pack) = self.pack.take() {
                            self.seal(pack);
                        }
                        let _ = done.send(());
                    }
                }
                next = if bytes < BATCH_BYTES { orders.try_recv().ok() } else { None };
            }
            self.serve(batch);
        }
        if let Some(pack) = self.pack.take() {
            self.seal(pack);
        }
        // The directory may be opened again as soon as this thread has ended.
        if self.spilling.is_some_and(|thread| thread.join().is_err()) {
            warn!("blob index thread panicked");
        }
    }

    /// Whether the disk has room for an order after the `earlier` bytes of its batch.
    fn fits(&self, order: &Order, earlier: usize) -> bool {
        let bytes = (earlier + order.bytes()) as u64;
        match order.purpose {
            Purpose::New => self.space.has_room(bytes),
            Purpose::Acknowledged | Purpose::Rewrite => self.space.has_room_in_reserve(bytes),
        }
    }

    fn pack_bytes(&self) -> u64 {
        match self.space.reserve() {
            0 => PACK_BYTES,
            reserve => (reserve / 2).clamp(PACK_BYTES_MIN, PACK_BYTES),
        }
    }

    fn serve(&mut self, batch: Vec<Order>) {
        let written = self.write(&batch).inspect_err(|error| {
            warn!(%error, orders = batch.len(), "blobs not written");
        });
        for order in batch {
            let copy = |error: &io::Error| io::Error::new(error.kind(), error.to_string());
            // The caller may have stopped waiting.
            let _ = order.done.send(written.as_ref().map(|_| ()).map_err(copy));
        }
    }

    fn write(&mut self, batch: &[Order]) -> io::Result<()> {
        let mut seen = BTreeSet::new();
        let all = batch.iter().flat_map(|order| order.blobs.iter().zip(repeat(order.purpose)));
        let new = all.filter(|&(&NewBlob { tenant, digest, .. }, purpose)| {
            let is_new = purpose == Purpose::Rewrite || !self.index.claim(tenant, digest);
            is_new && seen.insert((tenant, digest))
        });
        // Only this thread encrypts, so the keys in a pack never get older.
        let encrypted = new.map(|(&NewBlob { tenant, digest, ref content }, _)| {
            let stored = pack::encrypt(&self.keys, tenant, digest, content.clone());
            (Head::of(tenant, digest, &stored), stored)
        });
        let new: Vec<(Head, Bytes)> = encrypted.collect();
        if new.is_empty() {
            return Ok(());
        }
        // The pack is put back only if everything in it is durable.
        let mut pack = match self.pack.take() {
            Some(pack) => pack,
            None => self.begin()?,
        };
        let durable = pack.bytes;
        let offsets = match syncs::BLOBS.time(|| pack.append(&new)) {
            Ok(offsets) => offsets,
            Err(error) => {
                self.cut(pack, durable);
                return Err(error);
            }
        };
        for ((head, _), at) in new.iter().zip(offsets) {
            self.index.insert(head, pack.number, at);
        }
        if u64::from(pack.bytes) < self.pack_bytes() && pack.heads.len() < PACK_BLOBS {
            self.pack = Some(pack);
        } else {
            self.seal(pack);
            self.spill();
        }
        Ok(())
    }

    /// If the last thread still runs or none starts, the next pack tries again.
    fn spill(&mut self) {
        if self.spilling.as_ref().is_none_or(JoinHandle::is_finished) {
            let index = Arc::clone(&self.index);
            let thread = std::thread::Builder::new().name("skep-blob-index".to_owned());
            let started = thread.spawn(move || index.spill());
            self.spilling =
                started.inspect_err(|error| warn!(%error, "blob index thread not started")).ok();
        }
    }

    fn begin(&mut self) -> io::Result<Open> {
        let number = self.next;
        // A number is used only once, even if its pack fails.
        self.next += 1;
        let file = pack::create(&self.dir, number)?;
        let file = BufWriter::with_capacity(BUFFER_BYTES, file);
        Ok(Open { number, file, heads: Vec::new(), bytes: 0 })
    }

    /// Truncates a pack to its durable part and closes it. A torn part would take space that a full disk lacks.
    fn cut(&self, pack: Open, durable: u32) {
        let number = pack.number;
        // The buffered bytes are dropped and not written.
        let (file, _) = pack.file.into_parts();
        if durable == 0 {
            match std::fs::remove_file(pack::path(&self.dir, number)) {
                Ok(()) => return,
                Err(error) => warn!(%error, pack = number, "empty pack of blobs not removed"),
            }
        }
        if let Err(error) = file.set_len(u64::from(durable)) {
            warn!(%error, pack = number, "torn pack of blobs not truncated");
        }
        self.index.close(number);
    }

    /// Seals and closes a pack. If sealing fails, the blobs are still valid, and the next start seals the pack.
    fn seal(&self, mut pack: Open) {
        let seal = pack::seal(pack.heads.iter().copied());
        let sealed = pack.file.write_all(&seal).and_then(|()| pack.sync());
        if let Err(error) = sealed {
            warn!(%error, pack = pack.number, "pack of blobs not sealed");
        }
        self.index.close(pack.number);
    }
}

impl Open {
    /// Appends blobs and returns their offsets; they are durable on return.
    fn append(&mut self, blobs: &[(Head, Bytes)]) -> io::Result<Vec<u32>> {
        let mut offsets = Vec::with_capacity(blobs.len());
        for (head, content) in blobs {
            self.file.write_all(&head.encode())?;
            self.file.write_all(content)?;
            let at = self.bytes + HEAD_BYTES as u32;
            offsets.push(at);
            self.heads.push(*head);
            self.bytes = at + head.bytes;
        }
        self.file.flush()?;
        failpoint::write("blobs-write")?;
        self.sync()?;
        Ok(offsets)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.file.flush()?;
        self.file.get_ref().sync_data()
    }
}
