//! Cache of inference results: in the memory of this node, on the node that a cache key belongs to, and on its disk.
//! Invariants: a result is found only for the tenants, the text, the model and the scoring code that it was made for;
//! a slow, lost or broken cache costs a bounded time and fails no request.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use encryption::Keyring;
use protocol::NodeId;
use raft::space::Space;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::jobs::Workers;
use crate::remote::PeerTransport;

mod disk;
mod lookup;
mod memory;
mod names;
mod peers;
mod request;
mod single_flight;

use disk::Disk;
use memory::Memory;
pub use memory::{CachedResult, ModelOutput};
pub use names::{CacheScope, ModelCacheKeys, ScopedCacheKeys};
pub(crate) use peers::KIND_CACHE;
pub use request::{Lookup, ScoredText};
use single_flight::SingleFlight;

/// Longest time for which a request may reserve the computation of texts. After it, another one may compute them.
const COMPUTE_MAX: Duration = Duration::from_secs(10);
/// Lookups, from this node and from others, that may wait here for results that are being computed.
const WAITS_MAX: usize = 64;

/// Settings of the result cache.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Limit for results in memory; 0 disables the cache.
    pub memory_bytes: u64,
    /// Limit for results on disk; 0 disables the disk cache.
    pub disk_bytes: u64,
    /// Maximum age of a result.
    pub ttl: Duration,
    /// Directory of the disk cache. It may be deleted at any time.
    pub dir: PathBuf,
    /// While this disk is low, results are kept in memory only.
    pub space: Space,
    pub keys: Keyring,
}

/// The result cache of a node. Clones share their state.
#[derive(Clone)]
pub struct ResultCache {
    inner: Arc<Inner>,
}

struct Inner {
    me: NodeId,
    /// `None` if the cache is disabled.
    memory: Option<Memory>,
    disk: Option<Disk>,
    dir: PathBuf,
    ttl: Duration,
    flights: SingleFlight,
    workers: Workers,
    transport: OnceLock<Arc<dyn PeerTransport>>,
    /// Nodes that did not answer in time, and until when they are not asked.
    slow: Mutex<BTreeMap<NodeId, Instant>>,
    waits: Semaphore,
}

impl std::fmt::Debug for ResultCache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "cache of {}", self.inner.me)
    }
}

impl ResultCache {
    /// Starts a cache that is not connected to other nodes yet.
    pub fn start(me: NodeId, settings: Settings, workers: Workers) -> std::io::Result<Self> {
        let Settings { memory_bytes, disk_bytes, ttl, dir, space, keys } = settings;
        let memory = (memory_bytes > 0).then(|| Memory::new(memory_bytes, ttl));
        let disk = match memory.is_some() && disk_bytes > 0 {
            true => Some(Disk::start(dir.clone(), disk_bytes, space, keys)?),
            false => None,
        };
        let inner = Inner {
            me,
            memory,
            disk,
            dir,
            ttl,
            flights: SingleFlight::default(),
            workers,
            transport: OnceLock::new(),
            slow: Mutex::default(),
            waits: Semaphore::new(WAITS_MAX),
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    pub(crate) fn set_transport(&self, transport: Arc<dyn PeerTransport>) {
        // Set once, at start.
        let _ = self.inner.transport.set(transport);
    }

    /// Deletes all results on disk, also those from a time when the disk cache was enabled.
    pub(crate) async fn clear_disk(&self) -> std::io::Result<()> {
        match &self.inner.disk {
            Some(disk) => disk.clear().await,
            None => disk::remove_generations(&self.inner.dir),
        }
    }

    /// Bytes of results in memory.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.inner.memory.as_ref().map_or(0, Memory::bytes)
    }
}

#[cfg(test)]
mod tests;
