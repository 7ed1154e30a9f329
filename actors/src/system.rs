//! Starts the actors of a node, restarts them after failures, and ends them. The supervision tree, from root to leaf:
//!
//! ```text
//! NodeSupervisor ── ShardSupervisor (one per owned shard) ── TenantActor, RateLimitActor,
//!                                                            JobCoordinatorActor
//! Supervisor of slots ── InferenceActor (one per slot)
//! ClusterTransport ── NodeGateway, node server ── one session per peer
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::join_all;
use protocol::audit::{Head, Signature};
use protocol::jobs::NodeInstance;
use protocol::owner::Owner;
use protocol::{GroupId, NodeId};
use ractor::{Actor, ActorId, ActorProcessingErr, ActorRef, SupervisionEvent};
use raft::members::PeerHealth as _;
use raft::{Group, NodeHost};
use tokio::sync::watch;
use tracing::{debug, error, info};

use crate::audit::{self, Signer};
use crate::backup::Backups;
use crate::blobs::Blobs;
use crate::bounded::{BoundedMessage, BoundedRef, NoMessage};
use crate::cache::ResultCache;
use crate::document_store::DocumentStore;
use crate::events::{self, OpenedEpochs};
use crate::extract::Extractor;
use crate::indexes::{Encoders, Indexes};
use crate::jobs::Workers;
use crate::key_cache::KeyCache;
use crate::models::Models;
use crate::node_stats::ClusterStats;
use crate::node_status::{PeerHealthView, StatusReporter};
use crate::operators::OperatorKeys;
use crate::outbound::Outbound;
use crate::outbox::Outbox;
use crate::peer_heartbeat;
use crate::remote::PeerTransport;
use crate::router::Router;
use crate::scans::ScanRouter;
use crate::shard::{ShardSupervisor, Start};
use crate::slots::Slots;
use crate::work::Worker;

mod inbound;

pub use inbound::PeerRequestHandler;

/// Time that a stopping node has to transfer its leaderships.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);
/// Interval between two checks for new groups.
const GROUPS_INTERVAL: Duration = Duration::from_millis(200);
/// Failures of one shard's actors that the node tolerates in one epoch; after one more it gives up.
const FAILURES_MAX: u32 = 5;
/// Pause before the actors of a shard are restarted, doubled with each failure.
const RESTART_PAUSE: Duration = Duration::from_millis(100);
/// Changes of ownership that may wait for the supervisor; every group changes rarely.
const CHANGES_MAX: usize = 4096;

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
    pub backups: Backups,
    pub outbound: Outbound,
    pub extractor: Extractor,
    signer: Signer,
    status_reporter: StatusReporter,
    transport: Arc<OnceLock<Arc<dyn PeerTransport>>>,
    failed: watch::Receiver<bool>,
}

impl std::fmt::Debug for System {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "actors of {}", self.host.node())
    }
}

impl System {
    /// Starts the actors of a node whose groups are open.
    pub async fn start(
        host: Arc<NodeHost>,
        router: Router,
        workers: Workers,
        (slots, models): (Slots, Models),
        (blobs, cache, index_dir): (Blobs, ResultCache, std::path::PathBuf),
        signer: Signer,
        (backups, outbox): (Backups, Outbox),
    ) -> Result<Self, ActorProcessingErr> {
        let identity = host.peers().identity();
        let me = NodeInstance { node: identity.node, incarnation: identity.start.incarnation };
        let extractor = Extractor::new(outbox.outbound.clone());
        let (ways, others) = (router.clone(), workers.clone());
        let (stores, by) = ((blobs.clone(), cache.clone()), models.clone());
        let local_worker =
            Worker::start(me, (slots.clone(), by, extractor.clone()), stores, ways, others);
        let scans = ScanRouter::new(me.node, slots.clone(), local_worker.clone(), workers.clone());
        let (fail, failed) = watch::channel(false);
        let key_cache = KeyCache::new(me);
        key_cache.start(router.clone());
        let encoders = Encoders {
            models: models.clone(),
            slots: slots.clone(),
            cache: cache.clone(),
            router: router.clone(),
        };
        let indexes =
            Indexes::start(Arc::clone(&host), router.clone(), blobs.clone(), encoders, index_dir);
        let documents =
            (DocumentStore::new(blobs.clone(), Arc::clone(&indexes)), Arc::clone(&indexes));
        let start =
            (router.clone(), workers.clone(), key_cache.clone(), outbox.clone(), documents, fail);
        let (supervisor, _) = Actor::spawn(None, NodeSupervisor, start).await?;
        let supervisor = BoundedRef::new(supervisor, CHANGES_MAX);
        let transport = Arc::default();
        let opened = events::start(&host, me, &transport);
        tokio::spawn(follow_groups(Arc::clone(&host), supervisor, opened));
        let blob_watermarks = blobs.start_keeping();
        let status_reporter =
            StatusReporter::new(me, &host, &slots, &local_worker, &workers, blob_watermarks);
        tokio::spawn(status_reporter.clone().broadcast());
        tokio::spawn(status_reporter.clone().report_drained());
        let operators = OperatorKeys::new(&host);
        let cluster_stats = ClusterStats::new(&host);
        Ok(Self {
            host,
            router,
            workers,
            slots,
            models,
            blobs,
            cache,
            local_worker,
            indexes,
            scans,
            key_cache,
            operators,
            cluster_stats,
            backups,
            outbound: outbox.outbound,
            extractor,
            signer,
            status_reporter,
            transport,
            failed,
        })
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
        self.backups.set_transport(Arc::clone(transport));
        self.models.start(transport);
        tokio::spawn(peer_heartbeat::heartbeat_new_peers(
            Arc::clone(&self.host),
            Arc::clone(transport),
        ));
        tokio::spawn(self.cluster_stats.clone().broadcast(Arc::clone(transport)));
        let board = self.workers.backlog().clone();
        tokio::spawn(board.broadcast(self.workers.clone(), Arc::clone(transport)));
    }

    /// Health of the peers, which the leaders of groups use. Without a transport no peer is up.
    #[must_use]
    pub fn peer_health(&self) -> PeerHealthView {
        PeerHealthView::new(&self.workers, &self.status_reporter, self.transport.get())
    }

    /// Prepares the end of the process. Finishes running tasks if that does not take long, tells every peer, so that
    /// other nodes get the remaining tasks, and transfers all leaderships. Returns the groups that no other node took
    /// over.
    pub async fn shut_down(&self) -> Vec<GroupId> {
        self.host.begin_shutdown();
        self.status_reporter.finish().await;
        self.status_reporter.stop().await;
        let peer_health = self.peer_health();
        self.host.transfer_all_leaderships(|node| peer_health.is_up(node), TRANSFER_TIMEOUT).await
    }

    /// Signatures of the head of an audit chain, from replicas that have it in their own state.
    pub async fn signatures(&self, group: GroupId, head: &Head) -> Vec<Signature> {
        let map = self.host.map().borrow().clone();
        let placement = map.as_ref().and_then(|map| map.groups.get(&group));
        let nodes: BTreeSet<NodeId> =
            placement.iter().flat_map(|at| at.replicas.values().copied()).collect();
        let me = self.host.node();
        let asked = nodes.into_iter().map(|node| async move {
            match self.transport.get().filter(|_| node != me) {
                Some(transport) => audit::request_signature(transport, node, group, head).await,
                None if node == me => self.signer.sign(&self.host, group, head).await,
                None => None,
            }
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Returns when the actors cannot go on and the node should end.
    pub async fn failed(&self) {
        // On an error the supervisor itself is gone.
        let _ = self.failed.clone().wait_for(|failed| *failed).await;
    }
}

/// Messages to the root of the tree.
#[derive(Debug)]
pub enum Change {
    Acquired(Group, Owner),
    Lose(GroupId),
    /// Restart the actors of a shard, if this node still owns it in this epoch.
    Restart(Group, Owner),
}

/// The root actor. It supervises the actors of the shards that this node owns.
struct NodeSupervisor;

/// State of the [`NodeSupervisor`].
struct Tree {
    me: ActorRef<BoundedMessage<Change>>,
    router: Router,
    workers: Workers,
    key_cache: KeyCache,
    outbox: Outbox,
    documents: (DocumentStore, Arc<Indexes>),
    fail: watch::Sender<bool>,
    shards: BTreeMap<GroupId, Shard>,
    failures: BTreeMap<GroupId, u32>,
}

/// A shard that this node owns, and its actor.
struct Shard {
    group: Group,
    owner: Owner,
    actor: ActorRef<NoMessage>,
}

impl Actor for NodeSupervisor {
    type Msg = BoundedMessage<Change>;
    type State = Tree;
    type Arguments =
        (Router, Workers, KeyCache, Outbox, (DocumentStore, Arc<Indexes>), watch::Sender<bool>);

    async fn pre_start(
        &self,
        me: ActorRef<Self::Msg>,
        (router, workers, key_cache, outbox, documents, fail): Self::Arguments,
    ) -> Result<Tree, ActorProcessingErr> {
        let (shards, failures) = (BTreeMap::new(), BTreeMap::new());
        Ok(Tree { me, router, workers, key_cache, outbox, documents, fail, shards, failures })
    }

    async fn handle(
        &self,
        _: ActorRef<Self::Msg>,
        message: Self::Msg,
        tree: &mut Tree,
    ) -> Result<(), ActorProcessingErr> {
        match message.open().0 {
            Change::Acquired(group, owner) => {
                tree.failures.remove(&group.id());
                tree.own(group, owner, false).await
            }
            Change::Lose(group) => {
                tree.lose(group);
                Ok(())
            }
            Change::Restart(group, owner) => {
                let still = group.leadership().borrow().owned == Some(owner);
                if still && !tree.shards.contains_key(&group.id()) {
                    return tree.own(group, owner, true).await;
                }
                Ok(())
            }
        }
    }

    async fn handle_supervisor_evt(
        &self,
        _: ActorRef<Self::Msg>,
        event: SupervisionEvent,
        tree: &mut Tree,
    ) -> Result<(), ActorProcessingErr> {
        match event {
            SupervisionEvent::ActorFailed(actor, cause) => {
                tree.failed(actor.get_id(), &cause.to_string());
            }
            SupervisionEvent::ActorTerminated(actor, ..) => {
                tree.failed(actor.get_id(), "it ended without an error");
            }
            SupervisionEvent::ActorStarted(_)
            | SupervisionEvent::ProcessGroupChanged(_)
            | SupervisionEvent::PidLifecycleEvent(_) => {}
        }
        Ok(())
    }
}

impl Tree {
    async fn own(
        &mut self,
        group: Group,
        owner: Owner,
        is_restart: bool,
    ) -> Result<(), ActorProcessingErr> {
        self.lose(group.id());
        let start = Start {
            group: group.clone(),
            owner,
            is_restart,
            router: self.router.clone(),
            workers: self.workers.clone(),
            key_cache: self.key_cache.clone(),
            outbox: self.outbox.clone(),
            documents: self.documents.clone(),
        };
        let (actor, _) =
            Actor::spawn_linked(None, ShardSupervisor, start, self.me.get_cell()).await?;
        self.shards.insert(group.id(), Shard { group, owner, actor });
        Ok(())
    }

    /// Kills the actors of a shard instead of stopping them, because their pending work belongs to the next owner.
    fn lose(&mut self, group: GroupId) {
        self.router.close(group);
        self.workers.backlog().clear(group);
        if let Some(shard) = self.shards.remove(&group) {
            info!(%group, epoch = shard.owner.epoch.0, "actors killed");
            shard.actor.kill();
        }
    }

    fn failed(&mut self, actor: ActorId, cause: &str) {
        let found = self.shards.iter().find(|(_, shard)| shard.actor.get_id() == actor);
        // An actor that was killed on purpose is no longer in the tree.
        let Some((&id, _)) = found else { return };
        self.router.close(id);
        self.workers.backlog().clear(id);
        let Some(Shard { group, owner, .. }) = self.shards.remove(&id) else { return };
        let failures = self.failures.entry(id).or_default();
        *failures += 1;
        error!(group = %id, failures = *failures, cause, "the actors of a shard failed");
        if *failures > FAILURES_MAX {
            self.fail.send_replace(true);
            return;
        }
        let pause = RESTART_PAUSE * 2u32.pow(*failures - 1);
        let me = BoundedRef::new(self.me.clone(), 1);
        tokio::spawn(async move {
            tokio::time::sleep(pause).await;
            if me.try_send(Change::Restart(group, owner)).is_err() {
                debug!("supervisor has stopped");
            }
        });
    }
}

/// Follows every group that has a replica on this node, including later ones.
async fn follow_groups(host: Arc<NodeHost>, supervisor: BoundedRef<Change>, opened: OpenedEpochs) {
    let mut watched = BTreeSet::new();
    let mut ticks = raft::ticks::ticks(GROUPS_INTERVAL);
    loop {
        ticks.tick().await;
        for group in host.groups() {
            // A group that was removed may come back as another replica.
            if watched.insert((group.id(), group.replica())) {
                tokio::spawn(follow_ownership(group, supervisor.clone(), opened.clone()));
            }
        }
    }
}

async fn follow_ownership(group: Group, supervisor: BoundedRef<Change>, opened: OpenedEpochs) {
    let mut leadership = group.leadership();
    let mut owned = None;
    loop {
        let now = leadership.borrow_and_update().owned;
        if now != owned {
            if let Some(owner) = now {
                opened.push(&group, owner);
            }
            let change = match now {
                Some(owner) => Change::Acquired(group.clone(), owner),
                None => Change::Lose(group.id()),
            };
            // The meta group has no actors.
            if !group.id().is_meta()
                && let Err(error) = supervisor.try_send(change)
            {
                error!(group = %group.id(), %error, "ownership change not delivered to supervisor");
            }
            owned = now;
        }
        if leadership.changed().await.is_err() {
            return;
        }
    }
}
