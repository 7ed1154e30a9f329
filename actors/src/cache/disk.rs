//! Disk cache of this node: results in sled, written by a thread of its own. Its content may be lost or damaged at
//! any time. So each value is encrypted for its key, and after an error or a panic the cache is deleted and
//! started again. Invariant: no call waits for the disk longer than its caller allows.
//!
//! sled does not free disk space. So there are two generations: the older one is deleted when the newer one has used
//! half of the space.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use base::metrics::metrics;
use encryption::Keyring;
use protocol::codec;
use protocol::versions::CACHE;
use raft::space::Space;
use tokio::sync::{mpsc, oneshot};
use tracing::{info, warn};

use super::memory::CachedResult;
use super::names::Key;

/// Requests in the queue of the thread. While it is full, results are not stored and lookups find nothing.
const ORDERS_MAX: usize = 1024;
/// Pause after an error; meanwhile nothing is stored.
const PAUSE: Duration = Duration::from_secs(5);
/// Page cache of sled for each generation.
const PAGES_BYTES: u64 = 4 << 20;
/// Interval of syncs. A crash loses at most the results of this time, which are computed again. More frequent syncs
/// would slow down the Raft log on the same disk.
const SYNC_EVERY_MS: u64 = 2_000;
/// Number of results that are stored between two checks of the size.
const SIZE_CHECK_INTERVAL: u32 = 256;
const PURPOSE: &[u8] = b"cache";

/// Handle to the thread of the disk cache.
#[derive(Debug)]
pub(super) struct Disk {
    orders: mpsc::Sender<DiskRequest>,
    space: Space,
}

/// A message to the thread of the disk cache.
#[derive(Debug)]
enum DiskRequest {
    Get(Vec<Key>, oneshot::Sender<Vec<Option<CachedResult>>>),
    Put(Vec<(Key, CachedResult)>),
    Clear(oneshot::Sender<()>),
}

impl Disk {
    /// Starts the thread, which opens the existing cache.
    pub(super) fn start(dir: PathBuf, bytes: u64, space: Space, keys: Keyring) -> io::Result<Self> {
        let (orders, queue) = mpsc::channel(ORDERS_MAX);
        std::thread::Builder::new().name("skep-cache".to_owned()).spawn(move || {
            DiskWorker { dir, bytes, keys, store: None, rests_until: None }.run(queue)
        })?;
        Ok(Self { orders, space })
    }

    /// Looks up keys; finds nothing if the disk is slow or broken.
    pub(super) async fn get(&self, keys: Vec<Key>, within: Duration) -> Vec<Option<CachedResult>> {
        let nothing = vec![None; keys.len()];
        let (reply, found) = oneshot::channel();
        if self.orders.try_send(DiskRequest::Get(keys, reply)).is_err() {
            return nothing;
        }
        match tokio::time::timeout(within, found).await {
            Ok(Ok(found)) => found,
            Ok(Err(_)) | Err(_) => nothing,
        }
    }

    /// Deletes all results.
    pub(super) async fn clear(&self) -> io::Result<()> {
        let (reply, cleared) = oneshot::channel();
        // Without the thread, the reply is dropped.
        let _ = self.orders.send(DiskRequest::Clear(reply)).await;
        cleared.await.map_err(|_| io::Error::other("the disk cache is not cleared"))
    }

    /// Stores results if there is room in the queue and on the disk.
    pub(super) fn put(&self, entries: Vec<(Key, CachedResult)>) {
        if self.space.is_low() {
            return;
        }
        // A result that is not stored is computed again.
        let _ = self.orders.try_send(DiskRequest::Put(entries));
    }
}

/// State of the thread that owns the sled databases.
struct DiskWorker {
    dir: PathBuf,
    bytes: u64,
    keys: Keyring,
    store: Option<Store>,
    /// End of the pause after an error.
    rests_until: Option<Instant>,
}

impl DiskWorker {
    fn run(mut self, mut orders: mpsc::Receiver<DiskRequest>) {
        self.open();
        while let Some(order) = orders.blocking_recv() {
            if self.rests_until.is_some_and(|until| Instant::now() >= until) {
                self.rests_until = None;
                self.open();
            }
            // Without a store the reply channel is dropped, and the caller finds nothing.
            if let Some(store) = &mut self.store {
                let served = guarded(|| store.serve(order));
                self.record(served);
            }
        }
    }

    fn open(&mut self) {
        let opened = guarded(|| Store::open(&self.dir, self.bytes, &self.keys));
        let opened = opened.or_else(|why| {
            warn!(why, "disk cache is unreadable; starting an empty one");
            metrics().cache.rebuilds.inc();
            guarded(|| {
                wipe(&self.dir)?;
                Store::open(&self.dir, self.bytes, &self.keys)
            })
        });
        match opened {
            Ok(store) => self.store = Some(store),
            Err(why) => self.broken(&why),
        }
    }

    fn record(&mut self, served: Result<(), String>) {
        if let Err(why) = served {
            self.broken(&why);
        }
    }

    fn broken(&mut self, why: &str) {
        warn!(why, pause_s = PAUSE.as_secs(), "disk cache failed; deleting it");
        metrics().cache.rebuilds.inc();
        let store = self.store.take();
        let wiped = guarded(|| {
            drop(store);
            wipe(&self.dir)
        });
        if let Err(why) = wiped {
            warn!(why, "disk cache not deleted");
        }
        self.rests_until = Some(Instant::now() + PAUSE);
    }
}

/// Turns a panic into an error, because sled panics on some failures.
fn guarded<T>(work: impl FnOnce() -> Result<T, StoreError>) -> Result<T, String> {
    match catch_unwind(AssertUnwindSafe(work)) {
        Ok(done) => done.map_err(|error| error.to_string()),
        Err(_) => Err("sled panicked".to_owned()),
    }
}

fn wipe(dir: &Path) -> Result<(), StoreError> {
    match std::fs::remove_dir_all(dir) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error.into()),
        Err(_) | Ok(()) => Ok(()),
    }
}

#[derive(Debug, thiserror::Error)]
enum StoreError {
    #[error(transparent)]
    Sled(#[from] sled::Error),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Codec(#[from] codec::CodecError),
    #[error("its format is {found:?}, this build reads {CACHE}")]
    Format { found: String },
}

/// The generations, each in a directory with its number.
struct Store {
    dir: PathBuf,
    bytes: u64,
    keys: Keyring,
    newer: (u64, sled::Db),
    older: Option<(u64, sled::Db)>,
    /// Results that were stored since the last check of the size.
    unseen: u32,
}

impl Store {
    fn open(dir: &Path, bytes: u64, keys: &Keyring) -> Result<Self, StoreError> {
        std::fs::create_dir_all(dir)?;
        check_format(dir)?;
        let numbers = generations(dir)?;
        for number in numbers.iter().skip(2) {
            wipe(&path(dir, *number))?;
        }
        let generation = |number| Ok::<_, StoreError>((number, opened(&path(dir, number))?));
        let newer = generation(numbers.first().copied().unwrap_or(1))?;
        let older = numbers.get(1).map(|&number| generation(number)).transpose()?;
        info!(results = newer.1.len(), "disk cache opened");
        Ok(Self { dir: dir.to_owned(), bytes, keys: keys.clone(), newer, older, unseen: 0 })
    }

    fn serve(&mut self, order: DiskRequest) -> Result<(), StoreError> {
        match order {
            DiskRequest::Get(keys, reply) => {
                // A closed channel means that the caller has stopped waiting.
                if !reply.is_closed() {
                    let found: Result<Vec<_>, _> = keys.iter().map(|key| self.get(key)).collect();
                    let _ = reply.send(found?);
                }
                Ok(())
            }
            DiskRequest::Put(entries) => {
                entries.iter().try_for_each(|(key, entry)| self.put(key, entry))
            }
            DiskRequest::Clear(reply) => {
                // The first turn makes the newer generation the older one, and the second deletes it.
                self.turn()?;
                self.turn()?;
                // The caller may have stopped waiting.
                let _ = reply.send(());
                Ok(())
            }
        }
    }

    fn get(&self, key: &Key) -> Result<Option<CachedResult>, StoreError> {
        for (_, generation) in [Some(&self.newer), self.older.as_ref()].into_iter().flatten() {
            if let Some(value) = generation.get(key.0)? {
                // A value that is damaged or belongs to another key counts as missing.
                let plain = match self.keys.newest() {
                    Some(_) => self.keys.decrypt(PURPOSE, &key.0, &value).ok(),
                    None => Some(value.to_vec()),
                };
                return Ok(plain.and_then(|plain| codec::decode_row(&key.0, &plain).ok()));
            }
        }
        Ok(None)
    }

    fn put(&mut self, key: &Key, entry: &CachedResult) -> Result<(), StoreError> {
        let plain = codec::encode_row(&key.0, entry)?;
        self.newer.1.insert(key.0, self.keys.encrypt(PURPOSE, &key.0, &plain).unwrap_or(plain))?;
        self.unseen += 1;
        if self.unseen < SIZE_CHECK_INTERVAL {
            return Ok(());
        }
        self.unseen = 0;
        if self.newer.1.size_on_disk()? > self.bytes / 2 { self.turn() } else { Ok(()) }
    }

    /// Starts a new generation and deletes the oldest one.
    fn turn(&mut self) -> Result<(), StoreError> {
        let number = self.newer.0 + 1;
        let newer = (number, opened(&path(&self.dir, number))?);
        let older = std::mem::replace(&mut self.newer, newer);
        if let Some((number, oldest)) = self.older.replace(older) {
            drop(oldest);
            wipe(&path(&self.dir, number))?;
        }
        Ok(())
    }
}

/// The numbers of the generations in a directory, the newest first.
fn generations(dir: &Path) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let name = entry?.file_name();
        numbers.extend(name.to_str().and_then(|name| name.parse::<u64>().ok()));
    }
    numbers.sort_unstable_by(|a, b| b.cmp(a));
    Ok(numbers)
}

/// Deletes the generations of a cache that is not open.
pub(super) fn remove_generations(dir: &Path) -> io::Result<()> {
    let numbers = if dir.exists() { generations(dir)? } else { Vec::new() };
    numbers.into_iter().try_for_each(|number| std::fs::remove_dir_all(path(dir, number)))
}

fn path(dir: &Path, generation: u64) -> PathBuf {
    dir.join(generation.to_string())
}

fn opened(path: &Path) -> sled::Result<sled::Db> {
    sled::Config::new()
        .path(path)
        .cache_capacity(PAGES_BYTES)
        .mode(sled::Mode::LowSpace)
        .flush_every_ms(Some(SYNC_EVERY_MS))
        .open()
}

fn check_format(dir: &Path) -> Result<(), StoreError> {
    let file = dir.join("format");
    match std::fs::read_to_string(&file) {
        Ok(found) if found == CACHE.to_string() => Ok(()),
        Ok(found) => Err(StoreError::Format { found }),
        // Without this file, the directory was not completely created.
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            wipe(dir)?;
            std::fs::create_dir_all(dir)?;
            Ok(std::fs::write(file, CACHE.to_string())?)
        }
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::super::memory::tests::entry;
    use super::*;

    fn keys() -> Keyring {
        Keyring::from_iter([[7; 32].into()])
    }

    fn key(number: u32) -> Key {
        let mut bytes = [9; 32];
        bytes[..4].copy_from_slice(&number.to_be_bytes());
        Key(bytes)
    }

    fn put(store: &mut Store, number: u32) {
        store.put(&key(number), &entry(1, 5, "x")).unwrap();
    }

    /// Like the end of a process. Threads of sled may keep the lock on its file after a drop, so a copy replaces it.
    fn close(store: Store) {
        let file = path(&store.dir, store.newer.0).join("db");
        drop(store);
        let bytes = std::fs::read(&file).unwrap();
        std::fs::remove_file(&file).unwrap();
        std::fs::write(file, bytes).unwrap();
    }

    #[test]
    fn a_stored_result_survives_a_restart_under_its_own_name_only() {
        let dir = tempfile::tempdir().unwrap();
        let mut store = Store::open(dir.path(), 1 << 30, &keys()).unwrap();
        put(&mut store, 1);
        let value = store.newer.1.get(key(1).0).unwrap().unwrap();
        store.newer.1.insert(key(2).0, value).unwrap();
        close(store);
        let store = Store::open(dir.path(), 1 << 30, &keys()).unwrap();
        assert_eq!(store.get(&key(1)).unwrap(), Some(entry(1, 5, "x")));
        assert_eq!(store.get(&key(2)).unwrap(), None, "the value of another name");
        assert_eq!(store.get(&key(3)).unwrap(), None);
    }

    #[test]
    fn the_oldest_goes_when_the_room_is_used() {
        let dir = tempfile::tempdir().unwrap();
        let mut store = Store::open(dir.path(), 1 << 20, &keys()).unwrap();
        let first = store.newer.0;
        for number in 0..40_000 {
            put(&mut store, number);
        }
        assert!(store.newer.0 > first + 1, "no generation went");
        assert_eq!(store.get(&key(0)).unwrap(), None);
        assert!(store.get(&key(39_999)).unwrap().is_some());
        drop(store);
        let on_disk = std::fs::read_dir(dir.path()).unwrap().count();
        assert_eq!(on_disk, 3, "the format and two generations");
    }

    #[tokio::test]
    async fn a_damaged_store_or_one_of_another_format_starts_empty() {
        let within = Duration::from_secs(30);
        for damage in ["format", "1/db", "1/conf"] {
            let home = tempfile::tempdir().unwrap();
            let dir = home.path().join("cache");
            let mut store = Store::open(&dir, 1 << 30, &keys()).unwrap();
            (0..2_000).for_each(|number| put(&mut store, number));
            close(store);
            let file = dir.join(damage);
            let bytes = std::fs::read(&file).unwrap();
            std::fs::write(&file, bytes.iter().map(|byte| !byte).collect::<Vec<_>>()).unwrap();
            let disk = Disk::start(dir.clone(), 1 << 30, Space::default(), keys()).unwrap();
            let found = disk.get(vec![key(1)], within).await;
            assert_eq!(found, [None], "{damage}");
            disk.put(vec![(key(1), entry(2, 5, "x"))]);
            let found = disk.get(vec![key(1)], within).await;
            assert_eq!(found, [Some(entry(2, 5, "x"))], "{damage}");
        }
    }
}
