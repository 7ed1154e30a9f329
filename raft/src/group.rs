//! The replica of a Raft group on this node. Actors propose commands and read the state through [`Group`].

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::{Instant as _, ServerState};
use protocol::codec::CodecError;
use protocol::command::Encoded;
use protocol::owner::{Epoch, Owner};
use protocol::{Applied, Effect, GroupId, NodeId, ReplicaId, codec};
use tokio::sync::{broadcast, watch};
use tokio::time::Instant;
use tracing::{debug, error};

use crate::apply::{SharedState, StateView};
use crate::boxed;
use crate::checkpoint::checkpointer::{CheckpointStats, Checkpointer};
use crate::checkpoint::{Checkpoint, Reader};
use crate::failpoint::stretched;
use crate::leader_contact::LeaderContact;
use crate::proposer::Proposer;
use crate::types::Raft;

pub(crate) mod fence;
mod leadership;
mod reads;
pub(crate) mod succession;

use fence::Fence;

/// A replica that has not answered its leader for two election timeouts counts as silent.
const ANSWER_AGE_MAX: Duration = crate::node::ELECTION_MAX.saturating_mul(2);
/// Longest wait for running proposals before a leadership transfer.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);
/// Longest duration of a leadership transfer; afterwards this replica accepts proposals again.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);

/// Reason why a proposal has no outcome.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Nothing was changed.
    #[error("this node does not lead group {group}")]
    NotLeader { group: GroupId, leader: Option<NodeId> },
    /// Nothing was changed.
    #[error("too many proposals wait for group {group}")]
    Overloaded { group: GroupId },
    /// Nothing was changed.
    #[error("the proposal of {bytes} bytes is too large")]
    TooLarge { bytes: usize },
    /// The command may have been applied, or may be applied later. Repeat it only with its idempotency key.
    #[error("the outcome in group {group} is unknown")]
    Unknown { group: GroupId },
}

/// Reason why a linearizable read failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    #[error("this node does not lead group {group}")]
    NotLeader { group: GroupId, leader: Option<NodeId> },
    #[error("no quorum of group {group} answered")]
    NoQuorum { group: GroupId },
}

impl From<CodecError> for ProposeError {
    fn from(_: CodecError) -> Self {
        // Proposals are plain data, which fails to encode only because of its size.
        Self::TooLarge { bytes: codec::FRAME_BYTES_MAX }
    }
}

/// Leader and owner of a group, as far as this node knows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    pub leader: Option<NodeId>,
    /// Set while this node is the owner: it leads, and its epoch is committed.
    pub owned: Option<Owner>,
}

/// One replica in the membership of its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberView {
    pub replica: ReplicaId,
    pub node: NodeId,
    pub voter: bool,
    /// Entries that the replica is behind the leader; known only on the leader.
    pub lag: Option<u64>,
    /// Whether the replica has answered this leader just now. One whose log was lost keeps its last `lag`.
    pub is_answering: bool,
}

/// The local replica of a Raft group. Clones refer to the same replica.
#[derive(Clone, Debug)]
pub struct Group {
    inner: Arc<Inner>,
}

pub(crate) struct Inner {
    pub(crate) id: GroupId,
    pub(crate) replica: ReplicaId,
    pub(crate) raft: Raft,
    pub(crate) shared: SharedState,
    proposer: Proposer,
    fence: Fence,
    leadership: watch::Receiver<Leadership>,
    checkpointer: Arc<Checkpointer>,
    leader_contact: Arc<LeaderContact>,
    /// The last index that the leader gave this replica for a read, and when it was asked for.
    asked_index: tokio::sync::Mutex<Option<(Instant, u64)>>,
    /// Whether openraft's timer for this group runs.
    ticks: AtomicBool,
    /// Set when the replica is stopped on purpose, so that its end is no fault.
    stopped: Arc<AtomicBool>,
}

impl std::fmt::Debug for Inner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "group {} replica {}", self.id, self.replica)
    }
}

/// This process, as recorded in `OpenEpoch` entries.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LocalNode {
    pub(crate) node: NodeId,
    pub(crate) incarnation: u64,
}

impl Group {
    /// Starts the tasks of the group on the current runtime.
    pub(crate) fn start(
        id: GroupId,
        replica: ReplicaId,
        local_node: LocalNode,
        checkpointer: Arc<Checkpointer>,
        leader_contact: Arc<LeaderContact>,
        dead: watch::Sender<Option<GroupId>>,
    ) -> Self {
        let (raft, shared) = (checkpointer.raft.clone(), checkpointer.shared.clone());
        let (published, leadership) = watch::channel(Leadership::default());
        let proposer = Proposer::new(id, raft.clone());
        let fence = Fence::new();
        let watched = leadership::watch(
            id,
            local_node,
            raft.clone(),
            shared.clone(),
            fence.clone(),
            published,
        );
        let stopped = Arc::new(AtomicBool::new(false));
        let on_purpose = Arc::clone(&stopped);
        tokio::spawn(async move {
            watched.await;
            if !on_purpose.load(Ordering::Acquire) {
                error!(group = %id, "the Raft core of a group has ended");
                dead.send_replace(Some(id));
            }
        });
        let inner = Inner {
            id,
            replica,
            raft,
            shared,
            proposer,
            fence,
            leadership,
            checkpointer,
            leader_contact,
            asked_index: tokio::sync::Mutex::default(),
            ticks: AtomicBool::new(true),
            stopped,
        };
        Self { inner: Arc::new(inner) }
    }

    /// Stops the Raft core of the replica and waits for its end.
    pub(crate) async fn stop(&self) {
        self.inner.stopped.store(true, Ordering::Release);
        if let Err(error) = self.inner.raft.shutdown().await {
            debug!(group = %self.inner.id, %error, "the Raft core failed");
        }
    }

    pub(crate) fn fence(&self) -> &Fence {
        &self.inner.fence
    }

    pub(crate) fn leader_contact(&self) -> &LeaderContact {
        &self.inner.leader_contact
    }

    /// Time since this replica last heard from a leader; [`Duration::MAX`] if it has not since its start.
    #[must_use]
    pub fn since_leader_contact(&self) -> Duration {
        self.inner.leader_contact.since_contact()
    }

    /// Time for which no other leader can have had a quorum, if this replica was elected in `term`. Zero if that is
    /// unknown. It grows with time.
    #[must_use]
    pub fn since_previous_leader(&self, term: u64) -> Duration {
        self.inner.leader_contact.since_previous_leader(term)
    }

    /// Starts or stops openraft's timer for this group.
    pub(crate) fn tick(&self, on: bool) {
        if self.inner.ticks.swap(on, Ordering::Relaxed) != on {
            self.inner.raft.runtime_config().tick(on);
        }
    }

    /// The id of the group.
    #[must_use]
    pub fn id(&self) -> GroupId {
        self.inner.id
    }

    /// The id of the replica on this node.
    #[must_use]
    pub fn replica(&self) -> ReplicaId {
        self.inner.replica
    }

    pub(crate) fn shared(&self) -> &SharedState {
        &self.inner.shared
    }

    pub(crate) fn raft(&self) -> &Raft {
        &self.inner.raft
    }

    /// The leader and the owner, and their changes.
    #[must_use]
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.inner.leadership.clone()
    }

    /// Statistics of the newest checkpoint.
    #[must_use]
    pub fn checkpoint(&self) -> CheckpointStats {
        *self.inner.checkpointer.stats.borrow()
    }

    /// Number of rows in the newest checkpoint.
    #[must_use]
    pub fn checkpoint_rows(&self) -> u64 {
        self.inner.checkpointer.checkpoint.head().map_or(0, |head| head.scalars.rows())
    }

    /// Snapshots that this replica has sent and installed since the process started.
    #[must_use]
    pub fn snapshot_counts(&self) -> (u64, u64) {
        let counts = self.inner.shared.counts();
        (counts.sent.load(Ordering::Relaxed), counts.installed.load(Ordering::Relaxed))
    }

    /// Whether a peer is receiving a snapshot from this replica.
    pub(crate) fn is_sending_snapshot(&self) -> bool {
        self.inner.shared.counts().sending.load(Ordering::Relaxed) > 0
    }

    /// Number of entries in the local log.
    #[must_use]
    pub fn log_entries(&self) -> u64 {
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        let last = metrics.last_log_index.unwrap_or(0);
        last.saturating_sub(metrics.purged.map_or(0, |id| id.index))
    }

    /// Index of the last entry in the local log.
    pub(crate) fn last_index(&self) -> u64 {
        self.inner.raft.metrics().borrow_watched().last_log_index.unwrap_or(0)
    }

    /// The checkpoint file of this replica.
    pub(crate) fn file(&self) -> Checkpoint {
        self.inner.checkpointer.checkpoint.clone()
    }

    /// Writes a checkpoint and opens it for reading. It contains every entry that was applied before the call.
    pub(crate) async fn checkpoint_now(&self) -> Result<Reader, String> {
        if self.inner.stopped.load(Ordering::Acquire) {
            return Err(format!("the replica of group {} is stopped", self.inner.id));
        }
        self.inner.checkpointer.turn().await?;
        let checkpoint = self.file();
        let read = tokio::task::spawn_blocking(move || checkpoint.reader()).await;
        let read = read.map_err(|panicked| panicked.to_string())?;
        let nothing = || format!("group {} has applied nothing yet", self.inner.id);
        read.map_err(|error| error.to_string())?.ok_or_else(nothing)
    }

    /// Writes the whole state to a new checkpoint file.
    pub(crate) async fn rewrite_checkpoint(&self) -> Result<(), String> {
        if self.inner.stopped.load(Ordering::Acquire) {
            return Err("its replica is stopped".to_owned());
        }
        self.inner.checkpointer.write_in_turn(true).await
    }

    /// Effects of applied entries. Every replica sends them, but only the owner acts on them. A receiver that lags
    /// must read the state instead.
    #[must_use]
    pub fn effects(&self) -> broadcast::Receiver<Effect> {
        self.inner.shared.effects()
    }

    /// Replicates a command under an owner epoch and waits until it is applied. Callers encode the command, so that
    /// this runs in parallel and a batch only joins the bytes.
    #[boxed]
    pub async fn propose(&self, epoch: Epoch, proposal: Encoded) -> Result<Applied, ProposeError> {
        let group = self.inner.id;
        if !self.inner.fence.is_open() {
            return Err(ProposeError::NotLeader { group, leader: None });
        }
        let applied = self.inner.proposer.propose(epoch, proposal).await?;
        if self.inner.fence.is_open() { Ok(applied) } else { Err(ProposeError::Unknown { group }) }
    }

    /// The local state, which may be stale.
    pub fn view(&self) -> StateView<'_> {
        self.inner.shared.view()
    }

    /// Whether this node is the owner: it leads, and its epoch is committed.
    #[must_use]
    pub fn is_owner(&self) -> bool {
        self.inner.leadership.borrow().owned.is_some()
    }

    /// The node of the leader, as far as this replica knows.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        self.inner.leadership.borrow().leader
    }

    /// Whether this node leads, and a quorum answered it within two election timeouts.
    #[must_use]
    pub fn has_quorum(&self) -> bool {
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        let alone = metrics.membership_config.voter_ids().count() == 1;
        let acked = metrics
            .last_quorum_acked
            .as_ref()
            .is_some_and(|at| at.elapsed() < stretched(ANSWER_AGE_MAX));
        metrics.state == ServerState::Leader && (alone || acked)
    }

    /// Staleness of the local state: acknowledged writes of this last period may be missing. `None` if the replica
    /// has not heard from a leader since its start.
    #[must_use]
    pub fn age(&self) -> Option<Duration> {
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        if metrics.state != ServerState::Leader || !self.inner.fence.is_open() {
            return self
                .inner
                .leader_contact
                .news
                .age(metrics.last_applied.map_or(0, |id| id.index));
        }
        // While a majority follows this leader, no other leader can acknowledge writes.
        let alone = metrics.membership_config.voter_ids().count() == 1;
        let acked = metrics.last_quorum_acked.as_ref().map(|at| at.elapsed());
        if alone { Some(Duration::ZERO) } else { acked }
    }

    /// Index of the last applied entry.
    #[must_use]
    pub fn applied(&self) -> u64 {
        self.inner.raft.metrics().borrow_watched().last_applied.map_or(0, |id| id.index)
    }

    /// Index of the last entry that this replica knows to be committed.
    #[must_use]
    pub fn committed(&self) -> u64 {
        self.inner.raft.metrics().borrow_watched().local_committed.map_or(0, |id| id.index)
    }

    /// Waits until entry `index` is applied on this replica; `false` after `timeout`.
    #[boxed]
    pub async fn wait_applied(&self, index: u64, timeout: Duration) -> bool {
        let mut metrics = self.inner.raft.metrics();
        let applied = async {
            while metrics.borrow_and_update().last_applied.is_none_or(|id| id.index < index) {
                if metrics.changed().await.is_err() {
                    return false;
                }
            }
            true
        };
        tokio::time::timeout(timeout, applied).await.unwrap_or(false)
    }

    /// The replicas of the effective membership.
    #[must_use]
    pub fn members(&self) -> Vec<MemberView> {
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        let last = metrics.last_log_index.unwrap_or(0);
        let membership = metrics.membership_config.membership();
        let voters: Vec<u64> = membership.voter_ids().collect();
        let lag = |replica: u64| {
            let matched = metrics.replication.as_ref()?.get(&replica)?;
            Some(last.saturating_sub(matched.map_or(0, |id| id.index)))
        };
        let is_answering = |replica: u64| {
            let at = metrics.heartbeat.as_ref().and_then(|all| all.get(&replica)?.as_ref());
            at.is_some_and(|at| at.elapsed() < stretched(ANSWER_AGE_MAX))
        };
        let view = |(&replica, member): (&u64, &crate::types::Member)| MemberView {
            replica: ReplicaId(replica),
            node: member.node,
            voter: voters.contains(&replica),
            lag: lag(replica),
            is_answering: is_answering(replica),
        };
        membership.nodes().map(view).collect()
    }

    /// Whether the last membership change is committed and not joint.
    #[must_use]
    pub(crate) fn is_membership_committed(&self) -> bool {
        self.committed_membership_index().is_some()
    }

    /// Log index of the committed membership; `None` while a membership change is in progress.
    #[must_use]
    pub(crate) fn committed_membership_index(&self) -> Option<u64> {
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        let (committed, effective) =
            (&metrics.committed_membership_config, &metrics.membership_config);
        let whole = committed.log_id() == effective.log_id()
            && effective.membership().get_joint_config().len() == 1;
        whole.then(|| committed.log_id().map_or(0, |id| id.index))
    }

    /// The committed membership; `None` while a membership change is in progress.
    #[must_use]
    pub(crate) fn committed_membership(&self) -> Option<CommittedMembership> {
        let index = self.committed_membership_index()?;
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        let committed = &metrics.committed_membership_config;
        let membership = committed.membership();
        // Another membership may have been committed in the meantime.
        (committed.log_id().map_or(0, |id| id.index) == index).then(|| CommittedMembership {
            index,
            voting: membership.voter_ids().map(ReplicaId).collect(),
            members: membership.nodes().map(|(&id, _)| ReplicaId(id)).collect(),
        })
    }

    /// Whether a membership change was interrupted: its joint membership is committed, but the final one was never
    /// proposed.
    #[must_use]
    pub(crate) fn has_unfinished_change(&self) -> bool {
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        let effective = &metrics.membership_config;
        metrics.committed_membership_config.log_id() == effective.log_id()
            && effective.membership().get_joint_config().len() > 1
    }

    /// Transfers leadership to a replica that has caught up. Running proposals finish first, and new ones are
    /// rejected without effect, so no client gets an unknown outcome. Returns whether this replica has lost
    /// leadership.
    #[boxed]
    pub async fn transfer_leadership(&self, to: ReplicaId) -> bool {
        let _closed = self.inner.proposer.close(CLOSE_TIMEOUT).await;
        if let Err(error) = self.inner.raft.trigger().transfer_leader(to.0).await {
            debug!(group = %self.inner.id, %error, "leadership not transferred");
            return false;
        }
        let mut leadership = self.leadership();
        // Wait for the new leader, so that several transfers run one after another.
        let lost = leadership.wait_for(|now| now.owned.is_none() && now.leader.is_some());
        let handed = tokio::time::timeout(TRANSFER_TIMEOUT, lost).await;
        handed.is_ok_and(|seen| seen.is_ok())
    }
}

/// A membership that is committed.
#[derive(Clone, Debug)]
pub(crate) struct CommittedMembership {
    pub(crate) index: u64,
    pub(crate) voting: BTreeSet<ReplicaId>,
    pub(crate) members: BTreeSet<ReplicaId>,
}
