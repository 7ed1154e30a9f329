//! `skep serve`: one node, in the foreground.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use actors::System;
use actors::audit::Auditor;
use actors::remote::ClusterTransport;
use base::metrics::metrics;
use cli::failure::{Exit, Failure};
use cluster::autoscale::Monitor;
use cluster::cluster_metrics::ClusterState;
use cluster::cluster_metrics::books::BooksState;
use cluster::ready::NodeStatus;
use config::certificates::Files;
use config::{Config, LogFormat, Remarks};
use formats::text;
use launch::signals;
use protocol::{ClusterId, GroupId, NodeId};
use raft::network::Reason;
use server::tls::Tls;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};
use web::app::{App, Parts};
use web::context::HttpState;
use web::event_stream::Streams;
use web::metrics::Metrics;
use web::restart::RestartSignal;

use super::settings::{Settings, shard_count};
use crate::boot::{self, BootError, Join, StartOptions};
use crate::identity::NodeFile;
use crate::{features, front_door, log_filter, routes};

/// How long a stopping node tries to write its last audit records.
const AUDIT_DRAIN: Duration = Duration::from_secs(2);
/// Time for the rest of a shutdown, besides the requests in flight. If the rest takes longer, the requests get
/// less time.
const BESIDE_REQUESTS: Duration = Duration::from_secs(3);
/// After the end of a Raft core: how long peers may take to say that this process is no longer the node.
const REMOVAL_CHECK_TIMEOUT: Duration = Duration::from_secs(1);
/// Pause between two attempts to read the secrets of the settings.
const SECRET_RETRY: Duration = Duration::from_secs(1);
/// An erasure also waits for the backup location, whose outage must not keep a restored cluster down.
const ERASURES_WAIT: Duration = Duration::from_secs(120);

/// The longest file with a join token.
const TOKEN_BYTES_MAX: u64 = 64 << 10;

/// Flags of a node. Every setting can also be given as `--set section.key=value`.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    settings: Settings,
    /// Data directory of the node
    #[arg(long, env = "SKEP_DATA", value_name = "DIR")]
    data: PathBuf,
    /// Address on which the node listens for clients
    #[arg(long, env = "SKEP_HTTP", value_name = "ADDR")]
    http: Option<String>,
    /// Address on which the node listens for other nodes
    #[arg(long, env = "SKEP_PEER", value_name = "ADDR")]
    peer: Option<String>,
    /// Address that clients are told
    #[arg(long, env = "SKEP_ADVERTISE_HTTP", value_name = "ADDR")]
    advertise_http: Option<String>,
    /// Address that other nodes are told
    #[arg(long, env = "SKEP_ADVERTISE_PEER", value_name = "ADDR")]
    advertise_peer: Option<String>,
    /// Number of shards, 16 to 256, if this node creates a cluster; it cannot be changed later
    #[arg(long, env = "SKEP_SHARDS", value_name = "N", value_parser = shard_count())]
    shards: Option<u32>,
    /// Peer addresses of nodes of the cluster to join, separated by commas; one that answers is enough. A node
    /// that has joined looks there for nodes that have moved
    #[arg(long, env = "SKEP_JOIN", value_name = "PEER_ADDR", value_delimiter = ',')]
    join: Vec<String>,
    /// A file with a join token, `-` for stdin
    #[arg(long, env = "SKEP_TOKEN_FILE", value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// The cluster that the directory must belong to; with it, an empty directory does not found a new cluster
    #[arg(long, env = "SKEP_CLUSTER", value_name = "ID", value_parser = cluster)]
    cluster: Option<ClusterId>,
    /// Dial a peer at this address instead of its advertised one; several are separated by commas
    #[arg(
        long,
        env = "SKEP_PEER_DIAL",
        value_name = "ID=HOST:PORT",
        value_delimiter = ',',
        value_parser = dial
    )]
    peer_dial: Vec<(NodeId, String)>,
}

fn dial(text: &str) -> Result<(NodeId, String), String> {
    let (node, address) = text.split_once('=').ok_or("must be ID=HOST:PORT")?;
    let node = NodeId::parse(node).map_err(|_| "the id of a node is like n2")?;
    Ok((node, address.to_owned()))
}

fn cluster(text: &str) -> Result<ClusterId, String> {
    ClusterId::parse(text).map_err(|_| "the id of a cluster is like clu_…".to_owned())
}

/// Runs a node until SIGTERM or SIGINT, or until the node fails.
pub(super) async fn run(args: Args) -> Result<(), Failure> {
    let config = config_of(&args).await?;
    check_join(&args)?;
    if let Some(files) = Files::of(&config.http.tls) {
        // Before the node takes its place in the cluster.
        files.load().map_err(|error| Failure::new(Exit::Usage, format!("http.tls: {error}")))?;
    }
    let format = match config.log.format {
        LogFormat::Json => telemetry::Format::Json,
        LogFormat::Pretty => telemetry::Format::Pretty,
    };
    if let Ok(list) = std::env::var(raft::failpoint::VARIABLE) {
        raft::failpoint::arm(&list);
    }
    // The library that writes backups does not restrict who may read them.
    rustix::process::umask(rustix::fs::Mode::RWXG | rustix::fs::Mode::RWXO);
    make_dir(&args.data)?;
    let filter = telemetry::filter_from_environment(&config.log.filter);
    // The library of MCP logs several lines for each message, and at some levels its content.
    let filter = log_filter::with_present_targets(&filter) + ",rmcp=off";
    let guard = telemetry::start(&args.data, format, &filter);
    let guard = guard.map_err(|error| Failure::failed(error.to_string()))?;
    let traces = &config.traces;
    let traces = (!traces.endpoint.is_empty())
        .then(|| telemetry::traces::start(&traces.endpoint, traces.sampled_per_mille))
        .transpose()
        .map_err(|error| Failure::failed(format!("traces.endpoint: {error}")))?;
    tell(&config.remarks);
    let join = join_of(&args)?;
    let dial: BTreeMap<NodeId, String> = args.peer_dial.into_iter().collect();
    let candidates = args.join;
    let plan =
        StartOptions { config, data: args.data, join, cluster: args.cluster, candidates, dial };
    let data = plan.data.clone();
    let node = boot::start(plan).await.map_err(failure)?;
    let ended = serve_until_stopped(node, &data).await;
    drop(traces);
    drop(guard);
    match ended? {
        End::Signal => Ok(()),
        End::Removed => {
            log_removed();
            Ok(())
        }
        End::Restart => Err(re_execute()),
    }
}

/// Why a node stops without a failure.
enum End {
    Signal,
    Restart,
    Removed,
}

#[expect(clippy::print_stderr, reason = "the last line of a node says why it ended")]
fn log_removed() {
    eprintln!("skep: this node was removed from the cluster");
}

/// Runs the same command again in this process, which keeps its process id. Returns only on failure.
fn re_execute() -> Failure {
    use std::os::unix::process::CommandExt as _;
    let mut arguments = std::env::args_os();
    let Some(program) = arguments.next() else { return Failure::failed("no command to run again") };
    // By name, so that a replaced binary is the one that runs.
    let error = std::process::Command::new(&program).args(arguments).exec();
    Failure::failed(format!("{}: {error}", program.display()))
}

/// Loads the settings, and waits while the service with one of their secrets is down.
#[expect(clippy::print_stderr, reason = "the log starts only after the settings are loaded")]
async fn config_of(args: &Args) -> Result<Config, Failure> {
    let shards = args.shards.map(|shards| shards.to_string());
    let named = [
        ("node.http", &args.http),
        ("node.peer", &args.peer),
        ("node.advertise_http", &args.advertise_http),
        ("node.advertise_peer", &args.advertise_peer),
        ("cluster.shards", &shards),
    ];
    let mut last_reason = String::new();
    loop {
        let reason = match config::load(&args.settings.sources(&named)) {
            Err(config::ConfigError::Unavailable(reason)) => reason,
            loaded => return loaded.map_err(|error| Failure::new(Exit::Usage, error.to_string())),
        };
        if reason != last_reason {
            eprintln!("skep: waiting for a secret: {reason}");
            last_reason = reason;
        }
        tokio::time::sleep(SECRET_RETRY).await;
    }
}

fn tell(remarks: &Remarks) {
    let Remarks { ignored, encoding } = remarks;
    if !ignored.is_empty() {
        warn!(variables = ignored.join(" "), "ignoring variables that are no settings");
    }
    if let Some(encoding) = encoding {
        warn!(encoding, "the configuration file is not UTF-8");
    }
}

fn make_dir(data: &Path) -> Result<(), Failure> {
    use std::os::unix::fs::DirBuilderExt as _;
    let made = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(data);
    made.map_err(|error| Failure::failed(format!("{}: {error}", data.display())))
}

/// Refuses a new node that has a token and no address: it would create a second cluster.
fn check_join(args: &Args) -> Result<(), Failure> {
    if args.token_file.is_none() || !args.join.is_empty() || is_node(&args.data) {
        return Ok(());
    }
    let message = "--token-file needs --join: without it, this node would create a new cluster";
    let hint = "add --join PEER_ADDR, or leave out --token-file for the first node of a cluster";
    Err(Failure::new(Exit::Usage, message).with_hint(hint))
}

fn is_node(data: &Path) -> bool {
    // The start reports a directory that cannot be read.
    data.join("node.json").try_exists().unwrap_or(true)
}

fn join_of(args: &Args) -> Result<Option<Join>, Failure> {
    if args.join.is_empty() {
        return Ok(None);
    }
    let joined = is_node(&args.data);
    let Some(file) = &args.token_file else {
        let needed = "--join needs --token-file: an empty directory joins with a token";
        return if joined { Ok(None) } else { Err(Failure::new(Exit::Usage, needed)) };
    };
    // A node that joined before has used up its token, and the file may be gone. If the file is there, it still
    // says which cluster is meant.
    if joined && !file.exists() {
        return Ok(None);
    }
    let token = text::read(file, TOKEN_BYTES_MAX)
        .map_err(|error| Failure::failed(format!("token file {}: {error}", file.display())))?;
    if let Some(encoding) = token.encoding {
        warn!(encoding, "the token file is not UTF-8");
    }
    Ok(Some(Join { addresses: args.join.clone(), token: token.content.trim().to_owned() }))
}

fn failure(error: BootError) -> Failure {
    let exit = match &error {
        BootError::Refused(_) => Exit::Refused,
        BootError::BadToken => Exit::Authentication,
        BootError::NoCluster(_) => Exit::Unavailable,
        BootError::NotAPeer { .. } => {
            let hint = "`skep cluster status` shows it under PEER; its default port is 7800";
            return Failure::new(Exit::Usage, error.to_string()).with_hint(hint);
        }
        BootError::Damaged(_) | BootError::Io { .. } | BootError::Failed(_) => Exit::Failed,
    };
    let refused = matches!(error, BootError::Refused(_) | BootError::BadToken);
    let prefix = if refused { "refused: " } else { "" };
    Failure::new(exit, format!("{prefix}{error}"))
}

/// The state that the features of a node share, and the TLS of its client port.
pub(super) fn app_of(node: &boot::Node, data: &Path) -> Result<(App, Option<Tls>), Failure> {
    let boot::Node { config, system, backups, transport, .. } = node;
    let monitor = Monitor::start(data);
    let metrics = metrics_of(config, system, transport, monitor.clone());
    let metrics = metrics.map_err(|error| Failure::failed(error.to_string()))?;
    let tls = Tls::start(&config.http.tls, &metrics);
    let tls = tls.map_err(|error| Failure::new(Exit::Usage, error.to_string()))?;
    let status = NodeStatus::new(system.clone(), backups.clone(), transport.clone(), tls.clone());
    let reads = config.audit.reads_per_mille;
    let auditor = Auditor::start(Arc::clone(&system.host), system.router.clone(), reads);
    let http_state = HttpState {
        metrics: Arc::new(metrics),
        status: Arc::new(status),
        auditor: Some(auditor),
        front_door: Arc::new(front_door::of(config)),
    };
    let features = features::all().into_state(config, data);
    let mut features = features.map_err(|why| Failure::new(Exit::Usage, why))?;
    features.insert(Arc::new(monitor));
    let app = App::from(Parts {
        system: system.clone(),
        backups: backups.clone(),
        http_state,
        transport: transport.clone(),
        restart: RestartSignal::default(),
        streams: Streams::until(CancellationToken::new()),
        features,
    });
    Ok((app, tls))
}

/// The first node of a restored cluster completes the erasures that the restore has repeated, before it serves.
async fn complete_restore(app: &App) {
    let is_alone = app.map().is_ok_and(|map| map.nodes.len() == 1);
    if is_alone
        && app.system.host.active_since().is_none()
        && tokio::time::timeout(ERASURES_WAIT, protection::await_erasures(app)).await.is_err()
    {
        warn!("serving while erasures of the restored cluster still run");
    }
}

async fn serve_until_stopped(node: boot::Node, data: &Path) -> Result<End, Failure> {
    let boot::Node { config, system, transport, http: listener, .. } = &node;
    let (app, tls) = app_of(&node, data)?;
    let http_state = app.http_state.clone();
    let restart = app.restart.clone();
    let stop = app.streams.stop.clone();
    let background = features::all().run(&app);
    complete_restore(&app).await;
    let router = routes::routes(app.clone(), config.http.console)
        .map_err(|error| Failure::failed(error.to_string()))?;
    let router = regions::relaying(router, app, &node.relayed);
    let limits = server::Limits {
        connections: config.http.connections_max as usize,
        drain_time: Duration::from_secs(u64::from(config.http.shutdown_timeout_s)),
        ..server::Limits::default()
    };
    let auditor = http_state.auditor.clone();
    let listener = listener_of(listener)?;
    let fast_path =
        Some(server::fast_path::FastPath::new(system.key_cache.clone(), http_state.clone()));
    let serving = server::serve(listener, router, http_state, limits, fast_path, tls, stop.clone());
    let serving = tokio::spawn(serving);
    let trust = node.host.peers().trust();
    let outcome = tokio::select! {
        stopped = signals::stop_requested() => stopped.map(|_| End::Signal).map_err(Failure::from),
        () = restart.requested() => Ok(End::Restart),
        () = node.host.removed() => Ok(End::Removed),
        group = node.host.failed() => core_ended(&node, data, group).await,
        // Peers may learn of the removal of this node before its own cluster map does.
        reason = trust.terminated() => not_the_node(&node, data, reason),
        () = system.failed() => Err(Failure::failed("the actors of a shard keep failing")),
        () = transport.ended() => Err(Failure::failed("the actors' transport ended")),
    };
    // Also after a failure, whose message must not be followed by errors of actors that end with the process.
    node.host.begin_shutdown();
    let deadline = Instant::now() + limits.drain_time + BESIDE_REQUESTS;
    match &outcome {
        Ok(End::Removed) => info!("stopping: removed from the cluster"),
        Ok(End::Signal | End::Restart) => {
            info!("stopping");
            transfer_leaderships(system).await;
        }
        Err(failure) => error!(reason = failure.message, "stopping"),
    }
    stop.cancel();
    drop(background);
    let drained = async { tokio::join!(serving, node.relayed.drained()).0 };
    match tokio::time::timeout_at(deadline - AUDIT_DRAIN, drained).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => error!(%error, "the HTTP server failed"),
        Err(_) => warn!("shutdown timeout: requests in flight aborted"),
    }
    if let Some(auditor) = auditor {
        tokio::join!(auditor.drain(AUDIT_DRAIN), system.key_cache.drain());
    }
    transport.stop().await;
    outcome
}

/// Transfers all leaderships while this node still answers requests; the new leaders take later ones.
async fn transfer_leaderships(system: &System) {
    let left = system.shut_down().await;
    if left.is_empty() {
        info!("all leaderships transferred");
    } else {
        // The last running node has no other node to transfer to.
        info!(groups = left.len(), "stopping while still leading some groups");
    }
}

/// Finds out why a Raft core has ended. If a copy has replaced this node, the core may meet the copy's log before
/// any peer reports the copy.
async fn core_ended(
    node: &boot::Node,
    data: &Path,
    group: Option<GroupId>,
) -> Result<End, Failure> {
    match tokio::time::timeout(REMOVAL_CHECK_TIMEOUT, node.host.peers().trust().terminated()).await
    {
        Ok(reason) => not_the_node(node, data, reason),
        Err(_) => {
            let group = group.map_or_else(String::new, |group| format!(" of group {group}"));
            Err(Failure::failed(format!("the Raft core{group} ended")))
        }
    }
}

/// Handles the report of the cluster that this process is not the node, or no longer.
fn not_the_node(node: &boot::Node, data: &Path, reason: Reason) -> Result<End, Failure> {
    if reason == Reason::Removed && node.was_member() {
        // Requests through this node would wait for an owner in vain.
        node.host.mark_removed();
        return Ok(End::Removed);
    }
    let saved = node.host.map().borrow().as_ref().map(|map| map.directory()).unwrap_or_default();
    let file = NodeFile::read(data).ok().flatten();
    let is_locked_out = file.is_some_and(|file| file.dropped_start(&saved).is_some());
    let data = data.display();
    let node = node.host.node();
    let failure = Failure::new(Exit::Refused, format!("refused: {data} is {node}: {reason}"));
    let hint = "if this is the only directory of the node, and many starts have failed: skep cluster readmit --data DIR";
    Err(if is_locked_out { failure.with_hint(hint) } else { failure })
}

fn metrics_of(
    config: &Config,
    system: &System,
    transport: &ClusterTransport,
    monitor: Monitor,
) -> Result<Metrics, prometheus::Error> {
    let http_metrics = Metrics::new()?;
    for collector in metrics().collectors() {
        http_metrics.register(collector)?;
    }
    let cluster_state = ClusterState::new(system.clone(), transport.clone(), monitor)?;
    http_metrics.register(Box::new(cluster_state))?;
    if config.payments.metrics {
        http_metrics.register(Box::new(BooksState::new(system.clone())?))?;
    }
    Ok(http_metrics)
}

fn listener_of(listener: &tokio::net::TcpListener) -> Result<tokio::net::TcpListener, Failure> {
    let failed = |error: std::io::Error| Failure::failed(format!("client port: {error}"));
    let socket = socket2::SockRef::from(listener).try_clone().map_err(failed)?;
    let listener = std::net::TcpListener::from(socket);
    listener.set_nonblocking(true).map_err(failed)?;
    tokio::net::TcpListener::from_std(listener).map_err(failed)
}
