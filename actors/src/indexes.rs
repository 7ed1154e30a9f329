//! The search indexes of a node. They follow the documents of all its replicas, so a new owner can answer at once.
//! They are never replicated: whatever is lost is read again from records and blobs.
//!
//! Invariant: a search first reads the changes that were acknowledged before it began.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use protocol::documents::Document;
use protocol::records::Collection as _;
use protocol::{GroupId, TenantId};
use raft::{Group, NodeHost};
use search::text::{Store, TextIndex};
use tokio::sync::{OnceCell, Semaphore};
use tokio::task::{JoinError, spawn_blocking};
use tracing::{debug, warn};

use crate::blobs::{BlobError, Blobs};
use crate::owner_request::OwnerError;
use crate::router::Router;

mod corpus;
mod embed;
mod encoders;
mod histories;
mod queries;
mod texts;
mod vector_file;
mod vectors;

use corpus::Corpus;
pub use encoders::Encoders;
pub use histories::row_text;
pub use queries::SearchResponse;

/// Interval at which changes are indexed and committed while no search asks for them.
const INTERVAL: Duration = Duration::from_millis(800);
/// After so many intervals all tenants are checked, for replicas that came or left and for deleted tenants.
const SWEEP_EVERY: u64 = 20;
/// Searches that compute at a time.
const SEARCHES_MAX: usize = 16;
/// Searches that wait for an index to catch up.
const WAITING_MAX: usize = 16_384;

/// Why an index could not be updated or searched.
#[derive(Debug, thiserror::Error)]
pub enum IndexError {
    #[error(transparent)]
    Blob(#[from] BlobError),
    #[error(transparent)]
    Files(#[from] search::text::Error),
    #[error(transparent)]
    Owner(#[from] OwnerError),
    #[error("a record cannot be encoded or decoded")]
    Record(#[from] serde_json::Error),
    #[error("encoder: {0}")]
    Model(#[from] crate::models::NotReady),
    #[error("encoder: {0}")]
    Slot(#[from] crate::slots::SlotError),
    #[error("the index lacks acknowledged changes")]
    Behind,
    #[error("a task of the index panicked")]
    Panicked(#[from] JoinError),
}

/// The indexes of all tenants on this node.
#[derive(Debug)]
pub struct Indexes {
    pub encoders: Encoders,
    host: Arc<NodeHost>,
    router: Router,
    blobs: Blobs,
    dir: PathBuf,
    store: OnceCell<Arc<Store>>,
    tenants: Mutex<BTreeMap<TenantId, Arc<Corpus>>>,
    /// Held exclusively during a commit, and shared while the index of a tenant is opened.
    files: tokio::sync::RwLock<()>,
    uncommitted_bytes: AtomicUsize,
    histories: Mutex<histories::Histories>,
    /// Held while jobs or audit records are indexed.
    history_turn: tokio::sync::Mutex<()>,
    searches: Semaphore,
    waiting: Arc<Semaphore>,
}

impl Indexes {
    /// Starts to follow the replicas of a node. `dir` is created when the first index needs it.
    pub(crate) fn start(
        host: Arc<NodeHost>,
        router: Router,
        blobs: Blobs,
        encoders: Encoders,
        dir: PathBuf,
    ) -> Arc<Self> {
        let (store, tenants, files, uncommitted_bytes) = Default::default();
        let (searches, waiting) =
            (Semaphore::new(SEARCHES_MAX), Arc::new(Semaphore::new(WAITING_MAX)));
        let indexes = Arc::new(Self {
            encoders,
            host,
            router,
            blobs,
            dir,
            store,
            tenants,
            files,
            uncommitted_bytes,
            histories: Mutex::default(),
            history_turn: tokio::sync::Mutex::default(),
            searches,
            waiting,
        });
        tokio::spawn(Arc::clone(&indexes).follow());
        tokio::spawn(Arc::clone(&indexes).keep_vectors());
        indexes
    }

    async fn follow(self: Arc<Self>) {
        let (mut ticks, mut seen) = (raft::ticks::ticks(INTERVAL), BTreeMap::<GroupId, u64>::new());
        let mut map = self.host.map();
        for round in 0_u64.. {
            ticks.tick().await;
            // A new map may have a new encoder.
            let is_sweep =
                map.borrow_and_update().has_changed() || round.is_multiple_of(SWEEP_EVERY);
            for group in self.host.groups() {
                for tenant in changed_tenants(&group, seen.entry(group.id()).or_default(), is_sweep)
                {
                    if let Err(error) = self.catch_up(&group, tenant).await {
                        debug!(%tenant, %error, "documents not indexed yet");
                    }
                }
            }
            let done = async {
                if is_sweep {
                    self.remove_departed().await?;
                }
                self.commit().await?;
                self.update_histories().await
            };
            if let Err(error) = done.await {
                warn!(%error, "search index not written");
            }
        }
    }

    /// The indexes of a tenant, with all texts that the replica has now.
    async fn catch_up(&self, group: &Group, tenant: TenantId) -> Result<Arc<Corpus>, IndexError> {
        let known = self.tenants().get(&tenant).cloned();
        let corpus = match known {
            Some(corpus) => corpus,
            None => {
                let (store, _files) = (self.store().await?, self.files.read().await);
                let text =
                    spawn_blocking(move || TextIndex::open(store, tenant.to_string())).await??;
                Arc::clone(
                    self.tenants()
                        .entry(tenant)
                        .or_insert_with(|| Arc::new(Corpus::new(tenant, text))),
                )
            }
        };
        self.read_texts(group, &corpus).await?;
        corpus.may_lack_vectors.store(true, Ordering::Relaxed);
        Ok(corpus)
    }

    /// Moves the recent texts of all tenants from memory to the files.
    async fn commit(&self) -> Result<(), IndexError> {
        let _files = self.files.write().await;
        let bytes = self.uncommitted_bytes.load(Ordering::Relaxed);
        if bytes == 0 {
            return Ok(());
        }
        let (mut changed, mut changes) = (Vec::new(), Vec::new());
        for corpus in self.all() {
            let own = corpus.state.read().await.text.uncommitted().clone();
            if !own.is_empty() {
                changes.push((corpus.tenant.to_string(), own));
                changed.push(corpus);
            }
        }
        let store = self.store().await?;
        let changes = spawn_blocking(move || store.commit(&changes).map(|()| changes)).await??;
        for (corpus, (_, own)) in changed.iter().zip(&changes) {
            corpus.state.write().await.text.committed(own);
        }
        self.uncommitted_bytes.fetch_sub(bytes, Ordering::Relaxed);
        Ok(())
    }

    /// Removes ended indexes of lists, and tenants that were deleted or whose shard has no replica here any more.
    async fn remove_departed(&self) -> Result<(), IndexError> {
        let Some(map) = self.router.map().filter(|_| self.dir.exists()) else { return Ok(()) };
        // A replica that has not heard from a leader may not have applied its log yet.
        let has_departed = |tenant: TenantId| {
            let group = self.host.group(map.shard_of(tenant));
            group.is_none_or(|group| {
                group.age().is_some() && group.view().tenants.get(tenant).is_none()
            })
        };
        let (store, _files) = (self.store().await?, self.files.write().await);
        let mut names = Vec::from_iter(store.tenants()?);
        let stored = names.iter().filter_map(|name| TenantId::parse(name).ok());
        let all: BTreeSet<_> =
            stored.chain(self.all().iter().map(|corpus| corpus.tenant)).collect();
        names.retain(|name| self.is_ended_history(name));
        for tenant in all.into_iter().filter(|&tenant| has_departed(tenant)) {
            self.tenants().remove(&tenant);
            names.push(tenant.to_string());
        }
        Ok(spawn_blocking(move || store.remove(names)).await??)
    }

    async fn store(&self) -> Result<Arc<Store>, IndexError> {
        let dir = self.dir.clone();
        let open = || async { Ok(Arc::new(spawn_blocking(move || open_store(&dir)).await??)) };
        self.store.get_or_try_init(open).await.cloned()
    }

    fn all(&self) -> Vec<Arc<Corpus>> {
        self.tenants().values().cloned().collect()
    }

    fn tenants(&self) -> MutexGuard<'_, BTreeMap<TenantId, Arc<Corpus>>> {
        self.tenants.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The tenants with documents whose records have changed. In a sweep, all with documents.
fn changed_tenants(group: &Group, seen: &mut u64, is_sweep: bool) -> BTreeSet<TenantId> {
    let mut tenants: BTreeSet<_> =
        group.view().records.recent(seen).map(|&(tenant, _)| tenant).collect();
    if is_sweep {
        let next = |&tenant: &TenantId| group.view().records.tenant_after(tenant);
        tenants.extend(std::iter::successors(next(&TenantId::CLUSTER), next));
    }
    tenants.retain(|&tenant| {
        let view = group.view();
        view.tenants.get(tenant).is_some()
            && view.records.changes(tenant, Document::NAME, None).0 > 0
    });
    tenants
}

fn open_store(dir: &Path) -> Result<Store, search::text::Error> {
    std::fs::create_dir_all(dir)?;
    // tantivy panics on some damaged files.
    let opened = std::panic::catch_unwind(|| Store::open(dir));
    opened.unwrap_or_else(|_| Err(std::io::Error::other("a file is damaged").into())).or_else(
        |error| {
            warn!(%error, "search index cannot be opened and is built again");
            std::fs::remove_dir_all(dir)?;
            std::fs::create_dir(dir)?;
            Store::open(dir)
        },
    )
}
