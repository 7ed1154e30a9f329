//! Runs the models of the registry on this node: fetches them by hash, loads them before they serve, chooses a
//! version for each document, and unloads versions when memory is short.
//!
//! Invariant: the version for a document depends only on the document and the cluster map, and the result names the
//! version.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use base::metrics::metrics;
use base::pepper::Pepper;
use blobs::Blobs;
use inference::process::Launch;
use protocol::Digest;
use protocol::models::{ModelId, Version};
use protocol::nodes::ClusterMap;
use raft::{NodeHost, boxed};
use tokio::time::Instant;
use tracing::{info, warn};

use crate::remote::PeerTransport;
use crate::token_time::TokenTime;

mod endpoint;
mod fetch;
mod keep;
mod loaded;
mod runner;
mod warm;

pub use endpoint::Endpoint;
pub use fetch::FetchError;
pub use loaded::{Loaded, Scored};
use runner::Runner;
pub(crate) use warm::KIND_WARM;
pub use warm::WarmupError;

/// A model and the number of one of its versions.
pub type Key = (ModelId, u32);

/// How this node runs models.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Directory of the unpacked files; all of it can be fetched again.
    pub dir: PathBuf,
    pub launch: Launch,
    /// Number of processes per version.
    pub slots: usize,
    /// Memory limit for all processes together, measured while they are idle.
    pub memory_bytes: u64,
    pub endpoint: Option<Endpoint>,
}

/// Why a version does not serve on this node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotReady {
    #[error("there is no such model or version")]
    Gone,
    #[error("no version of the model was chosen yet")]
    NoTarget,
    #[error("the version needs {needs} MiB of the {most} MiB for models, and all others serve")]
    NoRoom { needs: u64, most: u64 },
    #[error("not loaded: {0}")]
    Failed(String),
}

/// The models of this node. Clones share them.
#[derive(Clone)]
pub struct Models {
    inner: Arc<Inner>,
}

struct Inner {
    host: Arc<NodeHost>,
    blobs: Blobs,
    settings: Settings,
    loaded: Mutex<BTreeMap<Key, HeldVersion>>,
    /// Held while a version is loaded: one at a time, so that the memory in use is known.
    turn: tokio::sync::Mutex<()>,
    /// Why the last attempt to load a version failed.
    failed: Mutex<BTreeMap<Key, String>>,
    transport: OnceLock<Arc<dyn PeerTransport>>,
}

/// A loaded version and the time of its last use.
struct HeldVersion {
    loaded: Arc<Loaded>,
    used: Instant,
}

impl std::fmt::Debug for Models {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "models of {}", self.inner.host.node())
    }
}

impl Models {
    /// Creates the models of a node that has just started: no version is loaded.
    pub fn open(host: Arc<NodeHost>, blobs: Blobs, settings: Settings) -> std::io::Result<Self> {
        fetch::clear(&settings.dir)?;
        let inner = Inner {
            host,
            blobs,
            settings,
            loaded: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
            failed: Mutex::default(),
            transport: OnceLock::new(),
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    /// Starts to load and unload versions by the cluster map.
    pub(crate) fn start(&self, transport: &Arc<dyn PeerTransport>) {
        // Set once, at boot.
        let _ = self.inner.transport.set(Arc::clone(transport));
        tokio::spawn(keep::run(self.clone()));
    }

    /// The version for each text.
    pub fn choose(&self, model: ModelId, texts: &[String]) -> Result<Vec<Key>, NotReady> {
        let map = self.map().ok_or(NotReady::Gone)?;
        let (_, found) = map.models.find(model).ok_or(NotReady::Gone)?;
        let target = found.target.ok_or(NotReady::NoTarget)?;
        if target.canary.is_none() {
            return Ok(vec![(model, target.version); texts.len()]);
        }
        let pepper = Pepper::new(&map.secrets.pepper);
        let choose = |text: &String| (model, target.choose(draw(&pepper, model, text)));
        Ok(texts.iter().map(choose).collect())
    }

    /// A loaded, warm version; loads it first if needed.
    #[boxed]
    pub async fn ready(&self, key: Key) -> Result<Arc<Loaded>, NotReady> {
        if let Some(loaded) = self.held(key) {
            return Ok(loaded);
        }
        let _turn = self.inner.turn.lock().await;
        if let Some(loaded) = self.held(key) {
            return Ok(loaded);
        }
        let outcome = self.load(key).await;
        let mut failed = locked(&self.inner.failed);
        match &outcome {
            Ok(_) => drop(failed.remove(&key)),
            Err(why) => {
                warn!(model = %key.0, version = key.1, %why, "model not loaded");
                failed.insert(key, why.to_string());
            }
        }
        outcome
    }

    async fn load(&self, key: Key) -> Result<Arc<Loaded>, NotReady> {
        let map = self.map().ok_or(NotReady::Gone)?;
        let (name, model) = map.models.find(key.0).ok_or(NotReady::Gone)?;
        let version = model.versions.get(&key.1).ok_or(NotReady::Gone)?.clone();
        let began = Instant::now();
        let dir = self.fetched(&version).await.map_err(failed)?;
        let settings = self.inner.settings.clone();
        // Checked before the first process with the size of the weights, and afterwards with the measured memory.
        self.make_room(key, version.artefact.bytes * settings.slots as u64)?;
        let start = move || Runner::start(&settings, &dir, settings.slots);
        let started = tokio::task::spawn_blocking(start).await.map_err(failed)?;
        let started = started.map_err(NotReady::Failed)?;
        self.make_room(key, started.0.bytes())?;
        let (launch, dir) = (self.inner.settings.launch.clone(), self.dir_of(&version));
        let loaded = Arc::new(Loaded::new(key, name, &version, launch, dir, started));
        let held = HeldVersion { loaded: Arc::clone(&loaded), used: Instant::now() };
        let mut all = locked(&self.inner.loaded);
        all.insert(key, held);
        show_loaded(&all);
        drop(all);
        metrics().models.load_seconds.observe(began.elapsed().as_secs_f64());
        info!(model = %name, version = key.1, mib = loaded.bytes() >> 20, took = ?began.elapsed(), "model ready");
        Ok(loaded)
    }

    /// Unloads versions that do not serve, the longest unused first, until `bytes` more fit into the memory limit.
    fn make_room(&self, key: Key, bytes: u64) -> Result<(), NotReady> {
        let most = self.inner.settings.memory_bytes;
        let serving = self.serving();
        loop {
            let mut loaded = locked(&self.inner.loaded);
            let taken: u64 = loaded.values().map(|held| held.loaded.bytes()).sum();
            if taken + bytes <= most {
                return Ok(());
            }
            let idle = loaded.iter().filter(|(held, _)| **held != key && !serving.contains(held));
            let oldest = idle.min_by_key(|(_, held)| held.used).map(|(&key, _)| key);
            let Some(oldest) = oldest else {
                return Err(NotReady::NoRoom { needs: bytes >> 20, most: most >> 20 });
            };
            // Its processes end when their current batches are done.
            loaded.remove(&oldest);
            show_loaded(&loaded);
            info!(model = %oldest.0, version = oldest.1, "model unloaded: others need the memory");
        }
    }

    /// The versions that serve, by the cluster map.
    fn serving(&self) -> Vec<Key> {
        let Some(map) = self.map() else { return Vec::new() };
        let named = map.models.models.values().filter_map(|model| Some((model.id, model.target?)));
        named.flat_map(|(id, target)| target.versions().map(move |number| (id, number))).collect()
    }

    fn held(&self, key: Key) -> Option<Arc<Loaded>> {
        let mut loaded = locked(&self.inner.loaded);
        let held = loaded.get_mut(&key)?;
        held.used = Instant::now();
        Some(Arc::clone(&held.loaded))
    }

    fn map(&self) -> Option<Arc<ClusterMap>> {
        self.inner.host.map().borrow().clone()
    }

    fn dir_of(&self, version: &Version) -> PathBuf {
        dir_of(&self.inner.settings.dir, version.artefact.sha256)
    }

    /// Whether every version that serves is warm on this node, or why not.
    pub fn warm(&self) -> Result<(), String> {
        let missing = |key: &Key| !locked(&self.inner.loaded).contains_key(key);
        let Some((id, version)) = self.serving().into_iter().find(missing) else { return Ok(()) };
        let why = locked(&self.inner.failed).get(&(id, version)).cloned();
        let why = why.unwrap_or_else(|| "is being loaded".to_owned());
        Err(format!("version {version} of {id}: {why}"))
    }

    /// Time per document on this node, for the version that most documents get.
    #[must_use]
    pub fn pace(&self, model: ModelId) -> Duration {
        /// Assumed while no version is loaded: a small transformer.
        const GUESS: Duration = Duration::from_millis(10);
        self.usual(model).map_or(GUESS, |loaded| loaded.pace())
    }

    /// The same for a token. Without a model, it is that of the built-in one.
    #[must_use]
    pub fn token_time(&self, model: Option<ModelId>) -> TokenTime {
        let of_model = |model| self.usual(model).map_or(TokenTime::GUESS, |it| it.token_time());
        model.map_or(TokenTime::BUILT_IN, of_model)
    }

    pub(crate) fn token_time_of(&self, version: Key) -> TokenTime {
        self.held(version).map_or(TokenTime::GUESS, |loaded| loaded.token_time())
    }

    fn usual(&self, model: ModelId) -> Option<Arc<Loaded>> {
        self.held(*self.choose(model, &[String::new()]).ok()?.first()?)
    }
}

/// A number derived from a document and the cluster's secret, so that clients cannot choose the version for a
/// document.
fn draw(pepper: &Pepper, model: ModelId, text: &str) -> u64 {
    pepper.digest("canary", &[&model.0.to_be_bytes(), text.as_bytes()]).prefix()
}

fn dir_of(dir: &Path, sha256: Digest) -> PathBuf {
    dir.join(sha256.to_string())
}

/// Updates the metrics of the loaded versions.
fn show_loaded(loaded: &BTreeMap<Key, HeldVersion>) {
    let bytes: u64 = loaded.values().map(|held| held.loaded.bytes()).sum();
    metrics().models.loaded.set(loaded.len() as i64);
    metrics().models.memory_bytes.set(bytes as i64);
}

fn failed(error: impl std::fmt::Display) -> NotReady {
    NotReady::Failed(error.to_string())
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(|_| std::process::abort())
}
