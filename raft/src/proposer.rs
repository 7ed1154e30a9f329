//! Combines proposals into log entries without a timer: while one entry is being committed, the next proposals
//! are queued.
//!
//! The first proposal in an idle queue starts a task that commits entries until the queue is empty. The task
//! runs on the runtime of the callers and first lets all other ready tasks run, so that an entry also contains
//! their proposals: on a busy node an entry costs more than a proposal.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use openraft::errors::{ClientWriteError, RaftError};
use protocol::command::{ENTRY_BYTES_MAX, Encoded, PROPOSALS_MAX};
use protocol::owner::Epoch;
use protocol::{Applied, Entry, GroupId, NodeId, codec};
use tokio::sync::{RwLock, RwLockWriteGuard, oneshot};
use tokio::time::Instant;
use tracing::debug;

use crate::group::ProposeError;
use crate::types::{Payload, Raft};

/// Most queued proposals per group; further ones are rejected at once.
const QUEUE_MAX: usize = 4096;
/// A proposal without an outcome after this time is reported as unknown.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Queues the proposals of one group and commits them in batches.
#[derive(Debug)]
pub(crate) struct Proposer {
    group: GroupId,
    line: Arc<ProposalQueue>,
    /// Each running proposal holds a read lock.
    gate: RwLock<()>,
}

/// Queued proposals of a group, in order of arrival.
struct ProposalQueue {
    group: GroupId,
    raft: Raft,
    queue: Mutex<Queue>,
}

#[derive(Default)]
struct Queue {
    waiting: VecDeque<Waiting>,
    /// A task is committing the proposals, and will check the queue again before it ends.
    served: bool,
}

/// A queued proposal, and the channel for its outcome.
struct Waiting {
    epoch: Epoch,
    proposal: Encoded,
    since: Instant,
    outcome: oneshot::Sender<Result<Applied, ProposeError>>,
}

impl Proposer {
    pub(crate) fn new(group: GroupId, raft: Raft) -> Self {
        let line = ProposalQueue { group, raft, queue: Mutex::default() };
        Self { group, line: Arc::new(line), gate: RwLock::new(()) }
    }

    pub(crate) async fn propose(
        &self,
        epoch: Epoch,
        proposal: Encoded,
    ) -> Result<Applied, ProposeError> {
        let (group, bytes) = (self.group, proposal.bytes());
        if bytes > codec::FRAME_BYTES_MAX / 2 {
            return Err(ProposeError::TooLarge { bytes });
        }
        // The gate is closed during a leadership transfer: the caller must ask the next leader.
        let not_leader = ProposeError::NotLeader { group, leader: None };
        let _under_way = self.gate.try_read().map_err(|_| not_leader)?;
        let (outcome, applied) = oneshot::channel();
        let waiting = Waiting { epoch, proposal, since: Instant::now(), outcome };
        if !self.line.join(waiting)? {
            tokio::spawn(Arc::clone(&self.line).serve());
        }
        applied.await.unwrap_or(Err(ProposeError::Unknown { group }))
    }

    /// Rejects new proposals while the returned guard exists. Returns after the running proposals have ended, or
    /// without a guard after `timeout`.
    pub(crate) async fn close(&self, timeout: Duration) -> Option<RwLockWriteGuard<'_, ()>> {
        tokio::time::timeout(timeout, self.gate.write()).await.ok()
    }
}

impl std::fmt::Debug for ProposalQueue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "proposals of group {}", self.group)
    }
}

impl ProposalQueue {
    /// Adds a proposal. Returns whether a task is already committing the queue; if not, the caller must start one.
    fn join(&self, waiting: Waiting) -> Result<bool, ProposeError> {
        let mut queue = self.queue();
        if queue.waiting.len() >= QUEUE_MAX {
            return Err(ProposeError::Overloaded { group: self.group });
        }
        queue.waiting.push_back(waiting);
        Ok(std::mem::replace(&mut queue.served, true))
    }

    async fn serve(self: Arc<Self>) {
        loop {
            // The runtime continues this task when no other is ready, or after some tens of others.
            tokio::task::yield_now().await;
            let batch = self.take();
            if batch.is_empty() {
                return;
            }
            let mut rest = batch.into_iter().peekable();
            while rest.peek().is_some() {
                let (epoch, proposals, callers) = collect(self.group, &mut rest);
                if !callers.is_empty() {
                    commit(self.group, &self.raft, epoch, &proposals, callers).await;
                }
            }
        }
    }

    /// Takes the oldest proposals. If there are none, the task that commits the queue must end.
    fn take(&self) -> Vec<Waiting> {
        let mut queue = self.queue();
        let count = queue.waiting.len().min(PROPOSALS_MAX);
        queue.served = count > 0;
        queue.waiting.drain(..count).collect()
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(|_| std::process::abort())
    }
}

/// The reply channels of the proposals in one log entry.
type Callers = Vec<oneshot::Sender<Result<Applied, ProposeError>>>;

/// Takes proposals of one epoch until the entry is full. The first proposal always fits.
fn collect(
    group: GroupId,
    rest: &mut std::iter::Peekable<std::vec::IntoIter<Waiting>>,
) -> (Epoch, Vec<Encoded>, Callers) {
    let (mut epoch, mut bytes) = (Epoch::default(), 0usize);
    let (mut proposals, mut callers) = (Vec::new(), Vec::new());
    while let Some(next) = rest.peek() {
        let size = next.proposal.bytes();
        let first = callers.is_empty();
        let fits = first || (next.epoch == epoch && bytes.saturating_add(size) <= ENTRY_BYTES_MAX);
        if !fits {
            break;
        }
        let Some(waiting) = rest.next() else { break };
        if waiting.since.elapsed() >= PROPOSE_TIMEOUT {
            // The proposal never reached the log.
            let _ = waiting.outcome.send(Err(ProposeError::Overloaded { group }));
            continue;
        }
        bytes = bytes.saturating_add(size);
        epoch = waiting.epoch;
        proposals.push(waiting.proposal);
        callers.push(waiting.outcome);
    }
    (epoch, proposals, callers)
}

async fn commit(
    group: GroupId,
    raft: &Raft,
    epoch: Epoch,
    proposals: &[Encoded],
    callers: Callers,
) {
    let outcome = match Entry::encode(epoch, proposals) {
        Ok(bytes) => write(group, raft, Bytes::from(bytes)).await,
        Err(_) => Err(ProposeError::TooLarge { bytes: codec::FRAME_BYTES_MAX }),
    };
    match outcome {
        Ok(applied) => {
            for (caller, applied) in callers.into_iter().zip(applied) {
                // The caller may have timed out; the command is applied anyway.
                let _ = caller.send(Ok(applied));
            }
        }
        Err(error) => {
            for caller in callers {
                // The caller may have timed out.
                let _ = caller.send(Err(error.clone()));
            }
        }
    }
}

async fn write(group: GroupId, raft: &Raft, bytes: Bytes) -> Result<Vec<Applied>, ProposeError> {
    let written = tokio::time::timeout(PROPOSE_TIMEOUT, raft.client_write(Payload(bytes))).await;
    let error = match written {
        Ok(Ok(response)) => return Ok(response.data.applied),
        Ok(Err(error)) => error,
        Err(_) => return Err(ProposeError::Unknown { group }),
    };
    debug!(%group, %error, "entry not committed");
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => {
            let leader: Option<NodeId> = forward.leader_node.map(|member| member.node);
            Err(ProposeError::NotLeader { group, leader })
        }
        RaftError::APIError(_) | RaftError::Fatal(_) => Err(ProposeError::Unknown { group }),
    }
}
