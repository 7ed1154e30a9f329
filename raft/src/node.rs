//! Hosts the Raft replicas of this node: starts those recorded in the log, then adds and removes replicas as
//! the cluster map demands.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, RwLock};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::{Config, SnapshotPolicy};
use protocol::codec::CodecError;
use protocol::nodes::{self, ClusterMap, Registration, SHARDS, Secrets};
use protocol::{GroupId, NodeId, ReplicaId, Reply, Time};
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::Instant;
use tracing::error;

use crate::apply::{Applier, SharedState};
use crate::boxed;
use crate::checkpoint::checkpointer::{self, CheckpointStats, Checkpointer, PurgeDelay};
use crate::checkpoint::staging::IncomingSnapshots;
use crate::checkpoint::stream::SendLimiter;
use crate::checkpoint::{Checkpoint, CheckpointError, FileOptions};
use crate::failpoint;
use crate::group::{Group, LocalNode};
use crate::health::Health;
use crate::leader_contact::LeaderContact;
use crate::log::Log;
use crate::members::MembershipCounters;
use crate::network::{Network, Peers};
use crate::types::{Member, Raft};
use crate::unsynced::UnsyncedBlobs;
use crate::wal::Wal;

mod damage;
mod directory;
pub mod group_snapshot;
mod heartbeats;
mod meta;
mod promotion;
pub(crate) mod replica_lifecycle;
mod rewrite;
mod service;
mod storage;
mod votes;

pub use damage::{Damage, MetaReplicaReply, MetaReplicaRequest, create_damaged_dir};
pub use directory::{DirectoryError, saved_directory, saved_protocol};
use group_snapshot::HeldSnapshots;
pub use rewrite::RewriteError;
pub use service::{JoinAnswer, JoinInfo, JoinProof, JoinRequest, RaftService, Wrap, token_digest};
pub use storage::Storage;
pub(crate) use storage::checkpoints;
pub use votes::Votes;

/// Interval between two heartbeats.
pub const HEARTBEAT: Duration = Duration::from_millis(200);
/// openraft discards a later answer to a heartbeat. It takes this limit from its `heartbeat_interval`, which must stay a
/// sixth below [`ELECTION_MIN`]; the heartbeats themselves are sent by [`heartbeats`].
pub(crate) const HEARTBEAT_TIMEOUT: Duration = Duration::from_millis(400);
/// Shortest time without contact to its leader after which a follower starts an election.
pub const ELECTION_MIN: Duration = Duration::from_millis(600);
/// Leader lease, and the time for which a restarted node refuses to vote.
pub const ELECTION_MAX: Duration = Duration::from_millis(900);
/// Most entries in one write to the log.
const APPEND_ENTRIES_MAX: u64 = 24;
/// Most entries in one append request; the log limits their bytes. A far replica gets one request per round trip.
const REQUEST_ENTRIES_MAX: u64 = 512;
/// Most groups that are started at the same time.
const STARTS_MAX: usize = 4;
/// Entries that are purged at a time.
const PURGE_BATCH: u64 = 256;
/// Why a group cannot be hosted.
#[derive(Debug, thiserror::Error)]
pub enum HostError {
    #[error("group {group} does not start: {why}")]
    Start { group: GroupId, why: String },
    #[error(transparent)]
    Log(#[from] crate::wal::SubmitError),
    #[error("the cluster map cannot be made: {0}")]
    Bootstrap(String),
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error(transparent)]
    Checkpoint(#[from] CheckpointError),
    #[error("the log of group {0} is damaged: an entry cannot be decrypted")]
    Undecryptable(GroupId),
    /// The log was written by another release.
    #[error("the log of group {group} cannot be read: {cause}")]
    Version { group: GroupId, cause: CodecError },
}

impl HostError {
    /// Whether the data was written by another release; then nothing is damaged.
    #[must_use]
    pub fn is_of_another_release(&self) -> bool {
        matches!(self, Self::Version { .. } | Self::Checkpoint(CheckpointError::Version { .. }))
    }
}

/// The groups that have a replica on this node.
pub struct NodeHost {
    wal: Wal,
    peers: Arc<Peers>,
    local_node: LocalNode,
    runtime: Handle,
    started: Instant,
    directory: tokio::sync::Mutex<PathBuf>,
    storage: Storage,
    /// Allows one checkpoint at a time.
    checkpoint_permits: Arc<Semaphore>,
    streams: Arc<SendLimiter>,
    arrivals: Arc<IncomingSnapshots>,
    held_snapshots: HeldSnapshots,
    unsynced: UnsyncedBlobs,
    /// The cluster's time, for commands of the meta group: they have no time from an owner.
    clock: fn() -> Time,
    groups: RwLock<BTreeMap<GroupId, Group>>,
    hosting: tokio::sync::Mutex<()>,
    map: watch::Sender<Option<Arc<ClusterMap>>>,
    failed_group: watch::Sender<Option<GroupId>>,
    damage: Mutex<Vec<Damage>>,
    votes: Mutex<Votes>,
    health: Health,
    /// Whether this node was removed from the cluster.
    removed: watch::Sender<bool>,
    /// Whether this node is about to stop; then it accepts no leadership.
    is_shutting_down: AtomicBool,
    moves: MembershipCounters,
    /// Wakes the task that sends heartbeats.
    beat: Notify,
    /// End of the lease of the shards with a standby, on the boot clock.
    lease_ends_ms: AtomicU64,
}

impl std::fmt::Debug for NodeHost {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "host of {}", self.local_node.node)
    }
}

impl NodeHost {
    /// Starts on `runtime` every replica that is recorded in the log. Damaged replicas are retired if there are
    /// other nodes.
    #[boxed]
    pub async fn open(
        wal: Wal,
        hosted: BTreeMap<u32, u64>,
        peers: Arc<Peers>,
        runtime: Handle,
        storage: Storage,
        clock: fn() -> Time,
    ) -> Result<Arc<Self>, HostError> {
        let checkpoints = storage.checkpoints();
        Checkpoint::make_dir(&checkpoints)?;
        let identity = peers.identity();
        let local_node = LocalNode { node: identity.node, incarnation: identity.start.incarnation };
        let host = Arc::new(Self {
            wal,
            local_node,
            runtime,
            started: Instant::now(),
            directory: tokio::sync::Mutex::new(directory::file(&storage.data)),
            checkpoint_permits: Arc::new(Semaphore::new(checkpointer::CONCURRENT_MAX)),
            streams: SendLimiter::new(),
            arrivals: Arc::new(IncomingSnapshots::open(&checkpoints, storage.keys.clone())?),
            held_snapshots: HeldSnapshots::default(),
            unsynced: UnsyncedBlobs::default(),
            storage,
            clock,
            groups: RwLock::default(),
            hosting: tokio::sync::Mutex::new(()),
            map: watch::Sender::new(None),
            failed_group: watch::Sender::new(None),
            damage: Mutex::default(),
            votes: Mutex::new(Votes::Unknown),
            health: Health::default(),
            removed: watch::Sender::new(false),
            is_shutting_down: AtomicBool::new(false),
            moves: MembershipCounters::default(),
            beat: Notify::new(),
            lease_ends_ms: AtomicU64::new(0),
            peers,
        });
        host.host_known(hosted).await?;
        host.runtime.spawn(Arc::clone(&host).run_heartbeats());
        Ok(host)
    }

    /// Starts several replicas at the same time, because most of the work is reading checkpoints and logs.
    async fn host_known(self: &Arc<Self>, hosted: BTreeMap<u32, u64>) -> Result<(), HostError> {
        let _hosting = self.hosting.lock().await;
        let starts = hosted.into_iter().map(|(group, replica)| {
            let host = Arc::clone(self);
            async move { host.run_or_retire(GroupId(group), ReplicaId(replica)).await }
        });
        stream::iter(starts).buffer_unordered(STARTS_MAX).try_collect().await
    }

    /// The id of this node.
    #[must_use]
    pub fn node(&self) -> NodeId {
        self.local_node.node
    }

    /// Counters of the membership changes that this node made as a leader.
    #[must_use]
    pub fn moves(&self) -> &MembershipCounters {
        &self.moves
    }

    /// The connections to other nodes.
    #[must_use]
    pub fn peers(&self) -> &Arc<Peers> {
        &self.peers
    }

    /// The cluster map and its changes; `None` until this node has applied its first entry.
    #[must_use]
    pub fn map(&self) -> watch::Receiver<Option<Arc<ClusterMap>>> {
        self.map.subscribe()
    }

    /// Returns the first group whose Raft core ended because of a fault. The process must end then.
    #[boxed]
    pub async fn failed(&self) -> Option<GroupId> {
        let mut dead = self.failed_group.subscribe();
        // An error means that the host itself was dropped.
        dead.wait_for(Option::is_some).await.ok().and_then(|dead| *dead)
    }

    /// The local replica of a group, if there is one.
    #[must_use]
    pub fn group(&self, group: GroupId) -> Option<Group> {
        self.groups.read().unwrap_or_else(|_| std::process::abort()).get(&group).cloned()
    }

    /// All replicas on this node.
    #[must_use]
    pub fn groups(&self) -> Vec<Group> {
        let groups = self.groups.read().unwrap_or_else(|_| std::process::abort());
        groups.values().cloned().collect()
    }

    /// Makes sure that the replica exists on this node and runs. Its id is written to the log first: a replica id
    /// that has voted must never be used again after its state is lost.
    pub async fn host(
        self: &Arc<Self>,
        group: GroupId,
        replica: ReplicaId,
    ) -> Result<Group, HostError> {
        let _one_at_a_time = self.hosting.lock().await;
        if let Some(running) = self.group(group).filter(|running| running.replica() == replica) {
            return Ok(running);
        }
        let log = self.wal.group(group.0);
        let refused = |why: String| Err(HostError::Start { group, why });
        match (log.replica(), log.retired()) {
            (Some(known), _) if known != replica.0 => {
                return refused(format!("this node has replica {known}, not {replica}"));
            }
            (_, Some(retired)) if retired >= replica.0 => {
                return refused(format!(
                    "this node had replica {retired} and cannot have {replica}"
                ));
            }
            (Some(_), _) => {}
            (None, _) => {
                self.discard_state(group).await?;
                log.host(replica.0).await?;
                failpoint::hit("host-noted");
            }
        }
        self.run(group, replica).await
    }

    async fn run(self: &Arc<Self>, group: GroupId, replica: ReplicaId) -> Result<Group, HostError> {
        let host = Arc::clone(self);
        let started = self.runtime.spawn(async move { host.start(group, replica).await });
        let started =
            started.await.map_err(|error| HostError::Start { group, why: error.to_string() })?;
        let started = started?;
        self.set_fence(&started);
        let mut groups = self.groups.write().unwrap_or_else(|_| std::process::abort());
        groups.insert(group, started.clone());
        Ok(started)
    }

    /// [`Self::host`] with a named future type. Hosting the meta group starts [`Self::follow_map`], which hosts
    /// other groups, so the type would be recursive.
    fn host_boxed(
        self: &Arc<Self>,
        group: GroupId,
        replica: ReplicaId,
    ) -> BoxFuture<'_, Result<Group, HostError>> {
        Box::pin(self.host(group, replica))
    }

    async fn start(
        self: &Arc<Self>,
        group: GroupId,
        replica: ReplicaId,
    ) -> Result<Group, HostError> {
        let failed = |why: String| HostError::Start { group, why };
        let dir = self.storage.checkpoints();
        let options = FileOptions::with_keys(self.keys()).on(self.space().clone());
        let options = options.with_cache(self.storage.cache_bytes / (SHARDS as usize + 1));
        let log = self.log(group);
        let checked = log.clone();
        let checked = tokio::task::spawn_blocking(move || checked.is_authentic()).await;
        if !checked.map_err(|error| failed(error.to_string()))?? {
            return Err(HostError::Undecryptable(group));
        }
        let opened =
            tokio::task::spawn_blocking(move || Checkpoint::open(&dir, group, replica, options));
        let (checkpoint, loaded) = opened.await.map_err(|error| failed(error.to_string()))??;
        let purged = self.wal.group(group.0).purged().map_or(0, |purged| purged.index);
        checkpoint.check_log_start(purged)?;
        let found = CheckpointStats::from_header(checkpoint.head().as_deref());
        let shared = SharedState::new(
            group,
            loaded,
            self.map.clone(),
            self.storage.log_bytes,
            self.unsynced.clone(),
        );
        let config = config(self.storage.keep_entries);
        let config = Arc::new(config.map_err(|error| failed(error.to_string()))?);
        let leader_contact = Arc::new(LeaderContact::new());
        let (peers, streams) = (Arc::clone(&self.peers), Arc::clone(&self.streams));
        let network =
            Network::new(peers, streams, group, shared.clone(), Arc::clone(&leader_contact));
        readable(&log, group)?;
        let applier = Applier::new(shared.clone(), checkpoint.clone(), log.clone());
        let raft = Raft::new(replica.0, config, network, log, applier)
            .await
            .map_err(|error| failed(error.to_string()))?;
        elect_single_voter(&raft, replica).await;
        if group.is_meta() {
            tokio::spawn(Arc::clone(self).follow_map(self.map.subscribe()));
            tokio::spawn(Arc::clone(self).refresh_directory());
            tokio::spawn(Arc::clone(self).report_lost_replicas());
            tokio::spawn(Arc::clone(self).follow_votes());
            tokio::spawn(Arc::clone(self).renew_lease());
            tokio::spawn(Arc::clone(self).succeed());
        }
        let checkpointer = Arc::new(Checkpointer {
            checkpoint,
            shared,
            raft,
            log: self.wal.group(group.0),
            permits: Arc::clone(&self.checkpoint_permits),
            every: self.storage.every,
            keep_entries: self.storage.keep_entries,
            stats: watch::Sender::new(found),
            purge_delay: PurgeDelay::default(),
        });
        tokio::spawn(Arc::clone(&checkpointer).run());
        Ok(Group::start(
            group,
            replica,
            self.local_node,
            checkpointer,
            leader_contact,
            self.failed_group.clone(),
        ))
    }

    /// Creates a new cluster with this node as its first: one replica of every group, then the cluster map. Safe to
    /// repeat after a crash at any point.
    pub async fn bootstrap(
        self: &Arc<Self>,
        secrets: Secrets,
        registration: Registration,
        shards: u32,
    ) -> Result<(), HostError> {
        // The last shard is created first, so a repetition keeps the number of the first attempt.
        let begun = self.groups().last().map(|group| group.id().0.max(SHARDS));
        let shards = failpoint::number("shards").or(begun).unwrap_or(shards);
        for number in (0..=shards).rev() {
            let replica = ReplicaId(u64::from(number) + 1);
            let group = self.host(GroupId(number), replica).await?;
            let member = Member { node: self.local_node.node };
            let raft = group.raft();
            let initialized = raft.is_initialized().await;
            let failed = |why: String| HostError::Start { group: group.id(), why };
            if !initialized.map_err(|error| failed(error.to_string()))? {
                let members = BTreeMap::from([(replica.0, member)]);
                raft.initialize(members).await.map_err(|error| failed(error.to_string()))?;
            }
        }
        let cluster = self.peers.identity().cluster;
        let command = match shards {
            SHARDS => nodes::Command::Bootstrap { cluster, secrets, registration },
            _ => nodes::Command::BootstrapWithShards { cluster, secrets, registration, shards },
        };
        let failed = |why: String| HostError::Bootstrap(why);
        let applied =
            self.propose_meta(command).await.map_err(|error| failed(error.to_string()))?;
        match applied.outcome {
            Ok(_) | Err(protocol::Refusal::Exists) => Ok(()),
            Err(refusal) => Err(failed(refusal.to_string())),
        }
    }

    /// Follows the cluster map: updates the directory of nodes, and hosts or retires replicas of this node.
    async fn follow_map(self: Arc<Self>, mut map: watch::Receiver<Option<Arc<ClusterMap>>>) {
        // The map from the log was published before this task began.
        map.mark_changed();
        while map.changed().await.is_ok() {
            let Some(now) = map.borrow_and_update().clone() else { continue };
            self.learn_directory(&now).await;
            // Node ids are never reused. If the id of this node was assigned and is missing, the node was removed,
            // however old this map is.
            if self.local_node.node.0 < now.next_node
                && !now.nodes.contains_key(&self.local_node.node)
            {
                self.mark_removed();
                return;
            }
            for &group in now.groups.keys().filter(|group| !group.is_meta()) {
                self.follow_group(&now, group).await;
            }
        }
    }
}

/// Checks only the version of the newest entry. Raft finds all other faults of the log.
fn readable(log: &Log, group: GroupId) -> Result<(), HostError> {
    let Err(error) = log.is_readable() else { return Ok(()) };
    match error.get_ref().and_then(|inner| inner.downcast_ref::<CodecError>()) {
        Some(cause @ CodecError::Version { .. }) => {
            Err(HostError::Version { group, cause: cause.clone() })
        }
        Some(_) | None => Ok(()),
    }
}

fn config(keep_entries: u64) -> Result<Config, openraft::ConfigError> {
    Config {
        cluster_name: "skep".to_owned(),
        heartbeat_interval: failpoint::stretched(HEARTBEAT_TIMEOUT).as_millis() as u64,
        election_timeout_min: failpoint::stretched(ELECTION_MIN).as_millis() as u64,
        election_timeout_max: failpoint::stretched(ELECTION_MAX).as_millis() as u64,
        enable_pre_vote: Some(true),
        // A restarted leader has no lease, so it must be elected again.
        enable_leader_restore: Some(false),
        // The checkpointer decides when checkpoints are written.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: keep_entries,
        purge_batch_size: PURGE_BATCH,
        max_payload_entries: REQUEST_ENTRIES_MAX,
        max_append_entries: Some(APPEND_ENTRIES_MAX),
        allow_log_reversion: Some(false),
        // A follower gets a snapshot only when the log does not reach back to its last entry.
        replication_lag_threshold: u64::MAX,
        ..Config::default()
    }
    .validate()
}

/// Starts an election at once if this replica is the only voter: there is no other leader to wait for.
async fn elect_single_voter(raft: &Raft, replica: ReplicaId) {
    let alone = {
        let metrics = raft.metrics();
        let metrics = metrics.borrow_watched();
        let voters: Vec<u64> = metrics.membership_config.membership().voter_ids().collect();
        voters == [replica.0]
    };
    if alone && let Err(error) = raft.trigger().elect(false).await {
        error!(%error, "election not started");
    }
}

/// The new node and its replica, if the reply is [`Reply::Joined`].
pub(crate) fn joined(reply: Reply) -> Option<(nodes::Node, ReplicaId)> {
    let Reply::Joined { node, replica } = reply else { return None };
    Some((*node, replica))
}
