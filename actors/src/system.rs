//! Starts the actors of a node, restarts them after failures, and ends them. The supervision tree, from root to leaf:
//!
//! ```text
//! NodeSupervisor ─┬ ShardSupervisor (one per owned shard) ── TenantActor, RateLimitActor,
//!                 │                                          JobCoordinatorActor
//!                 └ TaskActor (one per supervised task)
//! Supervisor of slots ── InferenceActor (one per slot)
//! ClusterTransport ── NodeGateway, node server ── one session per peer
//! ```

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use blobs::Blobs;
use fetch::extract::{Extractor, Renderer};
use fetch::outbound::Outbound;
use formats::ocr::Tesseract;
use futures::future::join_all;
use protocol::audit::{Head, Signature, Start};
use protocol::jobs::NodeInstance;
use protocol::{GroupId, NodeId};
use ractor::{Actor, ActorProcessingErr};
use raft::members::PeerHealth as _;
use raft::{NodeHost, boxed};
use tokio::sync::watch;
use tracing::error;

use crate::audit::{self, Signer};
use crate::bounded::BoundedRef;
use crate::cache::ResultCache;
use crate::documents::DocumentStore;
use crate::erasure::{self, Erasure, ErasureDeps};
use crate::indexes::{Encoders, Indexes};
use crate::jobs::Workers;
use crate::key_cache::KeyCache;
use crate::models::Models;
use crate::node_stats::ClusterStats;
use crate::node_status::{PeerHealthView, StatusReporter};
use crate::operators::OperatorKeys;
use crate::outbox::Outbox;
use crate::remote::PeerTransport;
use crate::router::Router;
use crate::scans::ScanRouter;
use crate::shard::ShardDeps;
use crate::slots::Slots;
use crate::standby::Standbys;
use crate::work::workload::Workloads;
use crate::work::{Worker, WorkerDeps};
use crate::{events, peer_heartbeat};

mod inbound;
mod restarts;
mod task;
mod tree;

pub use inbound::PeerRequestHandler;
pub use task::SupervisedTask;

use task::Task;
use tree::{Change, NodeSupervisor};

/// Time that a stopping node has to transfer its leaderships.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);
/// Changes of ownership that may wait for the supervisor; every group changes rarely.
const CHANGES_MAX: usize = 4096;

/// The parts of a node that exist before its actors start.
#[derive(Debug)]
pub struct SystemDeps {
    /// The Raft groups, which are open.
    pub host: Arc<NodeHost>,
    pub router: Router,
    pub workers: Workers,
    pub slots: Slots,
    pub models: Models,
    pub blobs: Blobs,
    pub cache: ResultCache,
    /// Directory of the search indexes.
    pub index_dir: PathBuf,
    pub signer: Signer,
    pub renderer: Option<Renderer>,
    /// The program for OCR, if this node has it.
    pub tesseract: Option<Tesseract>,
    pub workloads: Workloads,
    pub outbox: Outbox,
    pub erasure: erasure::Settings,
}

/// The actors of a node. Clones share the same tree.
#[derive(Clone)]
pub struct System {
    pub host: Arc<NodeHost>,
    pub router: Router,
    pub workers: Workers,
    pub slots: Slots,
    pub models: Models,
    pub blobs: Blobs,
    pub cache: ResultCache,
    pub local_worker: Worker,
    pub indexes: Arc<Indexes>,
    pub scans: ScanRouter,
    pub key_cache: KeyCache,
    pub operators: OperatorKeys,
    pub cluster_stats: ClusterStats,
    pub standbys: Standbys,
    pub workloads: Workloads,
    pub erasure: Erasure,
    pub outbound: Outbound,
    pub extractor: Extractor,
    signer: Signer,
    status_reporter: StatusReporter,
    transport: Arc<OnceLock<Arc<dyn PeerTransport>>>,
    supervisor: BoundedRef<Change>,
    failed: watch::Receiver<bool>,
}

impl std::fmt::Debug for System {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "actors of {}", self.host.node())
    }
}

impl System {
    /// Starts the actors of a node whose groups are open.
    #[boxed]
    pub async fn start(deps: SystemDeps) -> Result<Self, ActorProcessingErr> {
        let identity = deps.host.peers().identity();
        let me = NodeInstance { node: identity.node, incarnation: identity.start.incarnation };
        deps.workers.follow(deps.host.map());
        let extractor =
            Extractor::new(deps.outbox.outbound.clone()).with_renderer(deps.renderer.clone());
        let local_worker = deps.start_worker(me, extractor.clone());
        let scans = ScanRouter::new(
            &deps.host,
            deps.slots.clone(),
            local_worker.clone(),
            deps.workers.clone(),
        );
        let key_cache = KeyCache::new(me);
        key_cache.start(deps.router.clone());
        let cluster_stats = ClusterStats::new(&deps.host);
        let indexes = deps.start_indexes(&cluster_stats);
        deps.router.set_indexes(Arc::clone(&indexes) as _);
        let erasure = deps.erasure(&indexes);
        let (fail, failed) = watch::channel(false);
        let start = tree::Start {
            host: Arc::clone(&deps.host),
            deps: deps.for_shards(&key_cache, &indexes, &local_worker),
            fail,
        };
        let (supervisor, _) = Actor::spawn(None, NodeSupervisor, start).await?;
        let supervisor = BoundedRef::new(supervisor, CHANGES_MAX);
        let transport = Arc::default();
        let opened = events::start(&deps.host, me, &transport);
        tokio::spawn(tree::follow_groups(Arc::clone(&deps.host), supervisor.clone(), opened));
        let status_reporter = deps.start_status_reporter(me, &local_worker);
        let operators = OperatorKeys::new(&deps.host);
        Ok(Self {
            host: deps.host,
            router: deps.router,
            workers: deps.workers,
            slots: deps.slots,
            models: deps.models,
            blobs: deps.blobs,
            cache: deps.cache,
            local_worker,
            indexes,
            scans,
            key_cache,
            operators,
            cluster_stats,
            standbys: Standbys::default(),
            workloads: deps.workloads,
            erasure,
            outbound: deps.outbox.outbound,
            extractor,
            signer: deps.signer,
            status_reporter,
            transport,
            supervisor,
            failed,
        })
    }

    /// Runs a future in the supervision tree until the result is dropped. `make` creates the future, and creates it
    /// again after it has panicked or returned. If that keeps happening, [`Self::failed`] returns.
    pub fn supervise<F>(
        &self,
        name: &'static str,
        make: impl Fn() -> F + Send + Sync + 'static,
    ) -> SupervisedTask
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (task, supervised) = Task::new(name, make);
        if let Err(error) = self.supervisor.try_send(Change::Supervise(task)) {
            error!(task = name, %error, "task not delivered to supervisor");
        }
        supervised
    }

    /// Connects the actors with those of other nodes.
    pub fn connect(&self, transport: &Arc<dyn PeerTransport>) {
        // Set once, at boot.
        let _ = self.transport.set(Arc::clone(transport));
        self.router.set_transport(Arc::clone(transport));
        self.workers.set_transport(Arc::clone(transport));
        self.status_reporter.set_transport(Arc::clone(transport));
        self.scans.set_transport(Arc::clone(transport));
        self.cache.set_transport(Arc::clone(transport));
        self.key_cache.set_transport(Arc::clone(transport));
        self.models.start(transport);
        self.erasure.start(Arc::clone(transport));
        tokio::spawn(peer_heartbeat::heartbeat_new_peers(
            Arc::clone(&self.host),
            Arc::clone(transport),
        ));
        tokio::spawn(self.cluster_stats.clone().broadcast(Arc::clone(transport)));
        tokio::spawn(self.standbys.clone().run(
            Arc::clone(&self.host),
            self.blobs.clone(),
            Arc::clone(transport),
        ));
        let backlog = self.workers.backlog().clone();
        tokio::spawn(backlog.broadcast(self.workers.clone(), Arc::clone(transport)));
    }

    /// Health of the peers, which the leaders of groups use. Without a transport no peer is up.
    #[must_use]
    pub fn peer_health(&self) -> PeerHealthView {
        PeerHealthView::new(&self.workers, &self.status_reporter, self.transport.get())
    }

    /// Prepares the end of the process. Finishes running tasks if that does not take long, tells every peer, so that
    /// other nodes get the remaining tasks, and transfers all leaderships. Returns the groups that no other node took
    /// over.
    #[boxed(?Send)]
    pub async fn shut_down(&self) -> Vec<GroupId> {
        self.host.begin_shutdown();
        self.status_reporter.finish().await;
        self.status_reporter.stop().await;
        let peer_health = self.peer_health();
        self.host.transfer_all_leaderships(|node| peer_health.is_up(node), TRANSFER_TIMEOUT).await
    }

    /// Signatures of the ends of an audit chain, from replicas that have them in their own state.
    #[boxed]
    pub async fn signatures(
        &self,
        group: GroupId,
        head: &Head,
        start: Option<Start>,
    ) -> Vec<Signature> {
        let map = self.host.map().borrow().clone();
        let placement = map.as_ref().and_then(|map| map.groups.get(&group));
        let nodes: BTreeSet<NodeId> =
            placement.iter().flat_map(|at| at.replicas.values().copied()).collect();
        let me = self.host.node();
        let asked = nodes.into_iter().map(|node| async move {
            match self.transport.get().filter(|_| node != me) {
                Some(transport) => {
                    audit::request_signature(transport, node, group, head, start).await
                }
                None if node == me => self.signer.sign(&self.host, group, head, start).await,
                None => None,
            }
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Returns when the actors cannot go on and the node should end.
    #[boxed]
    pub async fn failed(&self) {
        // On an error the supervisor itself is gone.
        let _ = self.failed.clone().wait_for(|failed| *failed).await;
    }
}

impl SystemDeps {
    fn start_worker(&self, me: NodeInstance, extractor: Extractor) -> Worker {
        Worker::start(WorkerDeps {
            me,
            slots: self.slots.clone(),
            models: self.models.clone(),
            extractor,
            tesseract: self.tesseract.clone(),
            workloads: self.workloads.clone(),
            blobs: self.blobs.clone(),
            cache: self.cache.clone(),
            router: self.router.clone(),
            workers: self.workers.clone(),
        })
    }

    fn start_indexes(&self, stats: &ClusterStats) -> Arc<Indexes> {
        let encoders = Encoders {
            models: self.models.clone(),
            slots: self.slots.clone(),
            cache: self.cache.clone(),
            router: self.router.clone(),
        };
        let host = Arc::clone(&self.host);
        let dir = self.index_dir.clone();
        Indexes::start(
            host,
            self.blobs.clone(),
            encoders,
            self.workers.clone(),
            stats.derived.clone(),
            dir,
        )
    }

    fn erasure(&self, indexes: &Arc<Indexes>) -> Erasure {
        Erasure::new(ErasureDeps {
            host: Arc::clone(&self.host),
            router: self.router.clone(),
            blobs: self.blobs.clone(),
            indexes: Arc::clone(indexes),
            cache: self.cache.clone(),
            signer: self.signer.clone(),
            settings: self.erasure.clone(),
        })
    }

    fn for_shards(
        &self,
        key_cache: &KeyCache,
        indexes: &Arc<Indexes>,
        local_worker: &Worker,
    ) -> ShardDeps {
        ShardDeps {
            router: self.router.clone(),
            workers: self.workers.clone(),
            local_worker: local_worker.clone(),
            key_cache: key_cache.clone(),
            outbox: self.outbox.clone(),
            documents: DocumentStore::new(
                self.blobs.clone(),
                self.workers.clone(),
                Arc::clone(indexes),
            ),
            indexes: Arc::clone(indexes),
        }
    }

    fn start_status_reporter(&self, me: NodeInstance, local_worker: &Worker) -> StatusReporter {
        let watermarks = self.blobs.start_keeping();
        let reporter = StatusReporter::new(
            me,
            &self.host,
            &self.slots,
            local_worker,
            &self.workers,
            watermarks,
        );
        tokio::spawn(reporter.clone().broadcast());
        tokio::spawn(reporter.clone().report_drained());
        reporter
    }
}
