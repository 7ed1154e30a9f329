//! Starts a node, step by step, and stops it.

use std::collections::BTreeMap;
use std::io;
use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use actors::audit::Signer;
use actors::cache::ResultCache;
use actors::jobs::Workers;
use actors::models::Models;
use actors::remote::{ClusterTransport, PeerId, PeerTransport, Settings};
use actors::router::Router;
use actors::slots::{self, Slots};
use actors::system::{PeerRequestHandler, System, SystemDeps};
use backup::Backups;
use base::node_keys::NodeKeys;
use blobs::{Blobs, OpenError};
use config::Config;
use inference::{Options, Scanner};
use protocol::jobs::NodeInstance;
use protocol::nodes::{ClusterMap, LABEL_CHARS_MAX, LABELS_MAX, Registration, StartId, WEIGHT_MAX};
use protocol::{ClusterId, Digest, GroupId, Name, NodeId};
use raft::NodeHost;
use raft::members::PeerHealth;
use raft::network::{Class, Listener, Peers, Services};
use raft::node::{Damage, HostError, Storage};
use raft::space::Space;
use raft::wal::PREDECESSOR_ENDS;
use tokio::net::TcpListener;
use tokio::runtime::{Handle, Runtime};
use tokio::time::Instant;
use tracing::info;

use crate::identity::{self, NodeFile};

mod join;
mod keys;
mod log;
mod membership;
mod peer_services;
mod rotation;
mod settings;

use log::{Log, LostData};
use membership::{EntryRequest, Member};
use peer_services::PeerServices;
use settings::{
    backup_settings, blob_settings, cache_settings, erasure_settings, model_settings, outbox,
    renderer, storage, tesseract, unless_zero,
};

/// Most threads of the runtime for Raft and the peer port. It has one thread per two cores.
const RAFT_THREADS_MAX: usize = 2;

/// Pause between two attempts to listen on a port that is in use.
const BIND_PAUSE: Duration = Duration::from_millis(20);

/// Settings and arguments of a node that is to be started.
#[derive(Debug)]
pub struct StartOptions {
    pub config: Config,
    pub data: PathBuf,
    pub join: Option<Join>,
    /// The cluster that the data directory must belong to; the node does not start in any other.
    pub cluster: Option<ClusterId>,
    /// Further addresses of nodes of the cluster, for nodes that have moved since the directory was written.
    pub candidates: Vec<String>,
    /// Dial addresses of peers, instead of those that they advertise.
    pub dial: BTreeMap<NodeId, String>,
}

/// How a new node joins a cluster.
pub struct Join {
    /// Nodes of the cluster; each is asked in turn.
    pub addresses: Vec<String>,
    pub token: String,
}

impl std::fmt::Debug for Join {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "join {}", self.addresses.join(","))
    }
}

/// Why a node does not start.
#[derive(Debug, thiserror::Error)]
pub enum BootError {
    /// The data directory belongs to another node, cluster or release.
    #[error("{0}")]
    Refused(String),
    /// Acknowledged data is damaged.
    #[error("{0}")]
    Damaged(String),
    #[error("join token is not valid: false, used or expired")]
    BadToken,
    #[error("no cluster answers at {0}")]
    NoCluster(String),
    #[error("{address}: {why}; --join takes the peer address")]
    NotAPeer { address: String, why: &'static str },
    #[error("{what}: {cause}")]
    Io { what: String, cause: io::Error },
    #[error("{0}")]
    Failed(String),
}

/// A running node.
#[derive(Debug)]
pub struct Node {
    pub config: Config,
    pub host: Arc<NodeHost>,
    pub system: System,
    pub backups: Backups,
    pub transport: ClusterTransport,
    pub http: TcpListener,
    /// Connections over which nodes of other regions relay requests.
    pub relayed: regions::Inbox,
    /// What the node registers in the cluster map: addresses, version, labels and keys.
    pub registration: Registration,
    was_member: Arc<AtomicBool>,
    /// The runtime of the Raft tasks. It is the last field, so that it is dropped last.
    _raft: RaftThreads,
}

impl Node {
    /// Whether this process has been a member of the cluster, even if it was removed since.
    pub(crate) fn was_member(&self) -> bool {
        self.was_member.load(Ordering::Acquire)
    }
}

/// The runtime of Raft and the peer port. It may be dropped inside another runtime, so the drop does not wait for
/// tasks; acknowledged writes are on disk already.
#[derive(Debug)]
struct RaftThreads(Option<Runtime>);

impl RaftThreads {
    fn start() -> Result<Self, BootError> {
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        let built = tokio::runtime::Builder::new_multi_thread()
            .worker_threads((cores / 2).clamp(1, RAFT_THREADS_MAX))
            .thread_name("skep-raft")
            .enable_all()
            .build();
        let built = built.map_err(|cause| BootError::Io { what: "threads".to_owned(), cause })?;
        Ok(Self(Some(built)))
    }

    fn handle(&self) -> Handle {
        // The runtime is present until the drop.
        self.0.as_ref().map_or_else(Handle::current, |runtime| runtime.handle().clone())
    }
}

impl Drop for RaftThreads {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

/// Starts all parts of a node except the HTTP server.
pub async fn start(plan: StartOptions) -> Result<Node, BootError> {
    let StartOptions { config, data, join, cluster, candidates, dial } = plan;
    make_dir(&data)?;
    if data.join(identity::RESTORING).exists() {
        let why = "has an unfinished restore: run `skep cluster restore` again";
        return Err(BootError::Refused(format!("{} {why}", data.display())));
    }
    let space = Space::open(&data, u64::from(config.storage.reserve_mib) << 20);
    let space = space.map_err(|cause| BootError::Io { what: "free space".to_owned(), cause })?;
    telemetry::keep_small_on(space.clone());
    let log = Log::open(&data, space.clone()).await?;
    let root_keys = &config.encryption.root_keys;
    let asked = EntryRequest { data: &data, used: log.is_used(), join, cluster, root_keys };
    let term = Duration::from_secs(u64::from(config.node.certificate_ttl_s));
    // Peers are asked before a port is opened: a process that may not run as this node must not answer for it.
    let known = membership::resume(&asked, term, &dial, &candidates).await?;
    let protocol = known.as_ref().map(|member| member.trust.directory().protocol_version);
    let keys = keys::open(&data, &config.encryption.root_keys, protocol).await?;
    let http = bind(&config.node.http).await?;
    let peer = bind(&config.node.peer).await?;
    let secret = identity::signing_secret(&data);
    let secret = secret.map_err(|error| BootError::Refused(error.to_string()))?;
    let mut registration = registration(&config, &http, &peer, &secret)?;
    let (lost, member) = match known {
        Some(member) => (log.lost(&data, &member.file), member),
        None => {
            (LostData::Nothing, membership::join_or_bootstrap(&asked, term, &registration).await?)
        }
    };
    if protocol.is_none() {
        keys::begin(&keys, &member).await?;
    }
    member.stands_in(&mut registration);
    let Member { mut file, trust } = member;
    file.write(&data).map_err(|error| BootError::Refused(error.to_string()))?;
    let identity = trust.identity().clone();
    let raft = RaftThreads::start()?;
    raft.handle().spawn(Arc::clone(&trust).keep_renewed());
    let peers = Peers::with_candidates(Arc::clone(&trust), dial, candidates);

    let peer_services = PeerServices::default();
    join::require_root_key(&peer_services.raft, root_keys);
    let services = Services {
        raft: Arc::new(peer_services.raft.clone()),
        bulk: Arc::new(peer_services.bulk.clone()),
        actors: peer_services.actors(),
        running_incarnation: peer_services.running_incarnations(),
    };
    raft.handle().spawn(Listener::new(peer, trust, services).run());

    tokio::spawn(space.clone().watch(data.clone()));
    let storage = storage(&config, &data, &space, &keys);
    let host = open_host(storage, &data, log, lost, &mut file, peers, raft.handle()).await?;
    base::clock::follow(Arc::clone(&host), unless_zero(config.cluster.clock_jump_max_s));
    peer_services.raft.set(Arc::clone(&host));
    let cookie = file.cookie().ok_or_else(|| failed("node.json has no cookie"))?;
    let was_member = membership::watch_membership(&host);
    membership::finish_joining(&host, file, &data, &registration, config.cluster.shards).await?;

    let blobs = Blobs::open(&data.join("blobs"), Arc::clone(&host), blob_settings(&config));
    let blobs = blobs.map_err(no_blobs)?;
    peer_services.bulk.set(blobs.service());
    let me = NodeInstance { node: identity.node, incarnation: identity.start.incarnation };
    let signer = Signer::new(identity.node, identity.cluster, &secret);
    let system = start_actors(&config, &data, keys, &host, blobs, signer, me).await?;
    let backups = Backups::start_schedule(&system, backup_settings(&config));
    let transport = connect(&system, &backups, &peer_services, me, cookie).await?;
    let replace_after = unless_zero(config.cluster.replace_after_s);
    let peer_health: Arc<dyn PeerHealth> = Arc::new(system.peer_health());
    raft.handle().spawn(raft::monitor::run(Arc::clone(&host), Arc::clone(&peer_health)));
    raft.handle().spawn(raft::members::run(Arc::clone(&host), peer_health, replace_after));
    let relayed = peer_services.relayed;
    info!(node = %identity.node, incarnation = me.incarnation, "node started");
    Ok(Node {
        config,
        host,
        system,
        backups,
        transport,
        http,
        relayed,
        registration,
        was_member,
        _raft: raft,
    })
}

async fn start_actors(
    config: &Config,
    data: &Path,
    keys: NodeKeys,
    host: &Arc<NodeHost>,
    blobs: Blobs,
    signer: Signer,
    me: NodeInstance,
) -> Result<System, BootError> {
    let slots = start_slots(config).await?;
    let settings = model_settings(config, data, &slots).map_err(failed)?;
    let models = Models::open(Arc::clone(host), blobs.clone(), settings);
    let models = models.map_err(|cause| BootError::Io { what: "models".to_owned(), cause })?;
    let router = Router::new(Arc::clone(host));
    tokio::spawn(keys.clone().watch_root_key());
    let workers = Workers::new(me);
    let cache = ResultCache::start(me.node, cache_settings(config, data, host), workers.clone());
    let cache = cache.map_err(|cause| BootError::Io { what: "cache".to_owned(), cause })?;
    let system = System::start(SystemDeps {
        host: Arc::clone(host),
        router,
        workers,
        slots,
        models,
        blobs,
        cache,
        index_dir: data.join("index"),
        signer,
        renderer: renderer(config),
        tesseract: tesseract(config),
        workloads: crate::features::all().workloads(),
        outbox: outbox(config),
        erasure: erasure_settings(config, data, keys),
    });
    system.await.map_err(|error| failed(&error.to_string()))
}

/// Opens the log and the replicas in it. The cluster replaces replicas whose data is lost.
async fn open_host(
    storage: Storage,
    data: &Path,
    log: Log,
    lost: LostData,
    file: &mut NodeFile,
    peers: Arc<Peers>,
    runtime: Handle,
) -> Result<Arc<NodeHost>, BootError> {
    let save =
        |file: &NodeFile| file.write(data).map_err(|error| BootError::Refused(error.to_string()));
    let (wal, found) = match &lost {
        LostData::Nothing | LostData::Meta => log.sound()?,
        LostData::All(why) => {
            let replica = log::request_meta_replica(&peers, file, why).await?;
            let incarnation = peers.identity().start.incarnation;
            let log = log.replace(data, incarnation, replica).await?;
            save(file)?;
            raft::failpoint::hit("readmit-saved");
            log
        }
    };
    let clock = base::clock::now;
    let host = NodeHost::open(wal, found.groups, Arc::clone(&peers), runtime, storage, clock);
    let host = host.await.map_err(not_hosted)?;
    let meta = host.damage().into_iter().find(|damage| damage.group == Some(GroupId::META));
    let without_map = match lost {
        LostData::All(why) => {
            host.record_damage(Damage { group: None, why });
            None
        }
        LostData::Meta => {
            let why = "the cluster map here was found damaged by an earlier start".to_owned();
            host.record_damage(Damage { group: Some(GroupId::META), why: why.clone() });
            Some(why)
        }
        LostData::Nothing => meta.map(|damage| damage.why),
    };
    if let Some(why) = without_map {
        log::request_meta_replica(&peers, file, &why).await?;
        save(file)?;
    }
    Ok(host)
}

fn no_blobs(error: OpenError) -> BootError {
    match error {
        OpenError::Io(cause) => BootError::Io { what: "blobs".to_owned(), cause },
        OpenError::Version { .. } => BootError::Refused(error.to_string()),
    }
}

fn not_hosted(error: HostError) -> BootError {
    if error.is_of_another_release() {
        return BootError::Refused(error.to_string());
    }
    failed(&error.to_string())
}

fn failed(what: &str) -> BootError {
    BootError::Failed(what.to_owned())
}

fn make_dir(data: &Path) -> Result<(), BootError> {
    use std::os::unix::fs::DirBuilderExt as _;
    let made = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(data);
    made.map_err(|cause| BootError::Io { what: data.display().to_string(), cause })
}

async fn bind(address: &str) -> Result<TcpListener, BootError> {
    let deadline = Instant::now() + PREDECESSOR_ENDS;
    loop {
        match TcpListener::bind(address).await {
            Ok(listener) => return Ok(listener),
            Err(cause) if cause.kind() == io::ErrorKind::AddrInUse && Instant::now() < deadline => {
                tokio::time::sleep(BIND_PAUSE).await;
            }
            Err(cause) => {
                return Err(BootError::Io { what: format!("cannot listen on {address}"), cause });
            }
        }
    }
}

fn registration(
    config: &Config,
    http: &TcpListener,
    peer: &TcpListener,
    secret: &[u8; 32],
) -> Result<Registration, BootError> {
    let advertised = |set: &str, listener: &TcpListener| {
        if !set.is_empty() {
            return Ok(set.to_owned());
        }
        let bound = listener.local_addr().map(|address| address.to_string());
        bound.map_err(|cause| BootError::Io { what: "address".to_owned(), cause })
    };
    Ok(Registration {
        incarnation: 0,
        start_id: StartId::default(),
        pin: Digest([0; 32]),
        http: base_url(config.http.tls.is_on(), &advertised(&config.node.advertise_http, http)?),
        peer: advertised(&config.node.advertise_peer, peer)?,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        protocol: protocol::versions::ProtocolRange::SUPPORTED,
        labels: labels(&config.node.labels)?,
        weight: match config.node.weight {
            0 => std::thread::available_parallelism().map_or(1, |cores| cores.get() as u32),
            weight => weight,
        }
        .min(WEIGHT_MAX),
        key: Signer::public(secret),
    })
}

/// The URL that clients get. An address may have a scheme, for a proxy with TLS before the node.
fn base_url(has_tls: bool, address: &str) -> String {
    if address.contains("://") {
        return address.to_owned();
    }
    format!("{}://{address}", if has_tls { "https" } else { "http" })
}

/// Parses the setting `node.labels`, such as `zone=a,rack=7`.
fn labels(text: &str) -> Result<BTreeMap<Name, String>, BootError> {
    let wrong = |what: &str| BootError::Refused(format!("node.labels: {what}"));
    let mut labels = BTreeMap::new();
    for pair in text.split(',').map(str::trim).filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').ok_or_else(|| wrong("must be name=value"))?;
        let name = Name::parse(name.trim()).map_err(|error| wrong(&error.to_string()))?;
        let value = value.trim().to_owned();
        if value.is_empty() || value.chars().count() > LABEL_CHARS_MAX {
            return Err(wrong(&format!("a value has 1 to {LABEL_CHARS_MAX} characters")));
        }
        labels.insert(name, value);
    }
    if labels.len() > LABELS_MAX {
        return Err(wrong(&format!("{} are more than {LABELS_MAX}", labels.len())));
    }
    Ok(labels)
}

async fn start_slots(config: &Config) -> Result<Slots, BootError> {
    let inference = &config.inference;
    let choice = inference.engine;
    let library =
        Some(PathBuf::from(&inference.library)).filter(|path| !path.as_os_str().is_empty());
    let options = Options { library, ..Options::default() };
    let loaded = tokio::task::spawn_blocking(move || Scanner::load(choice, options)).await;
    let loaded = loaded.map_err(|error| failed(&error.to_string()))?;
    let scanner = loaded.map_err(|error| failed(&error.to_string()))?;
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let slots = if inference.slots == 0 { cores } else { usize::from(inference.slots) };
    let delay = Duration::from_millis(u64::from(inference.delay_ms));
    let started = Slots::start(scanner, slots::Settings { slots, delay }).await;
    started.map_err(|error| failed(&error.to_string()))
}

/// Connects the actors of this node with those of all nodes in the cluster map.
async fn connect(
    system: &System,
    backups: &Backups,
    services: &PeerServices,
    me: NodeInstance,
    cookie: [u8; 32],
) -> Result<ClusterTransport, BootError> {
    let host = &system.host;
    let peers = Arc::clone(host.peers());
    let dial: actors::remote::Dial = Arc::new(move |node| {
        let peers = Arc::clone(&peers);
        Box::pin(async move {
            peer_services::peer_stream(peers.dial(NodeId(node), Class::Actor).await?)
        })
    });
    let me = PeerId { node: me.node.0, incarnation: me.incarnation };
    // The cookie is a second factor: TLS has verified the certificate of the peer before a stream arrives here.
    let cookie = Digest::of(cookie).to_string();
    let gate = backups.before(PeerRequestHandler::of(system));
    let started = ClusterTransport::start(Settings { me, cookie, dial }, gate).await;
    let transport = started.map_err(|error| failed(&error.to_string()))?;
    let mut map = host.map();
    want_peers(&transport, host.node(), map.borrow_and_update().as_deref());
    // From now on sessions of these peers are accepted, first those that already wait.
    services.open_to_actors(transport.clone());
    let shared: Arc<dyn PeerTransport> = Arc::new(transport.clone());
    system.connect(&shared);
    backups.set_transport(shared);
    let follower = transport.clone();
    let me = host.node();
    tokio::spawn(async move {
        while map.changed().await.is_ok() {
            want_peers(&follower, me, map.borrow_and_update().as_deref());
        }
    });
    Ok(transport)
}

fn want_peers(transport: &ClusterTransport, me: NodeId, map: Option<&ClusterMap>) {
    let Some(map) = map else { return };
    actors::idle::follow(map);
    let others = map.nodes.values().filter(|node| node.id != me);
    let boots = others.map(|node| (node.id.0, node.registration.incarnation));
    transport.set_peers(boots.collect());
}
