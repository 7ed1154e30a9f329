//! A request to the owner of a group, and the errors when it gets no answer.

use base::shares::Busy;
use protocol::id::DocumentId;
use protocol::peer::{OwnerRequest, OwnerResponse};
use protocol::{GroupId, NodeId};
use raft::{ProposeError, ReadError};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

/// Why an owner did not answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum OwnerError {
    /// Nothing was changed.
    #[error("the node does not own group {group}")]
    NotOwner { group: GroupId, leader: Option<NodeId> },
    /// Nothing was changed.
    #[error("nobody owns group {group} at the moment")]
    NoLeader { group: GroupId },
    /// Nothing was changed.
    #[error("group {group} has no quorum")]
    NoQuorum { group: GroupId },
    /// Nothing was changed.
    #[error("too many requests wait for group {group}")]
    Overloaded { group: GroupId },
    /// Nothing was changed.
    #[error("the request is too large to be replicated")]
    TooLarge,
    /// The request may have been applied, or may still be.
    #[error("the outcome in group {group} is unknown")]
    Unknown { group: GroupId },
    /// A defect, such as a panic or a value that cannot be decoded. The log of the owner has the cause. Nothing was
    /// changed.
    #[error("the owner of group {group} failed; its log has the cause")]
    Internal { group: GroupId },
    /// Nothing was changed.
    #[error("the content of {document} is lost on every replica")]
    ContentLost { document: DocumentId },
    /// Nothing was changed.
    #[error("the request needs more than its time limit")]
    Deadline,
    /// Nothing was changed.
    #[error("the tenant uses its whole share of {pool}")]
    ShareUsed { pool: String, share: usize },
}

impl OwnerError {
    /// The error for a pool of the owner that had no room.
    pub(crate) fn busy(group: GroupId, busy: Busy) -> Self {
        match busy {
            Busy::Share { pool, share } => Self::ShareUsed { pool: pool.to_owned(), share },
            Busy::Pool { .. } => Self::Overloaded { group },
        }
    }

    /// Whether the request certainly changed nothing.
    #[must_use]
    pub fn is_not_applied(&self) -> bool {
        !matches!(self, Self::Unknown { .. })
    }

    /// The error for a panic, or for an answer that cannot be decoded. A change may have been applied before it.
    pub(crate) fn defect(group: GroupId, request: &OwnerRequest) -> Self {
        let lost = Self::response_lost(group, request);
        if lost.is_not_applied() { Self::Internal { group } } else { lost }
    }

    /// The error for a lost answer. A request that changes nothing may be sent again.
    pub(crate) fn response_lost(group: GroupId, request: &OwnerRequest) -> Self {
        use OwnerRequest::{AcquireQuota, ChangeDocuments, CompleteTask, PollTasks, Propose};
        let changes = matches!(
            request,
            Propose { .. }
                | OwnerRequest::ProposeWithBlobs(_)
                | ChangeDocuments(..)
                | CompleteTask { .. }
                | AcquireQuota { .. }
                | PollTasks { .. }
        );
        if changes { Self::Unknown { group } } else { Self::NoLeader { group } }
    }
}

impl From<ProposeError> for OwnerError {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::NotLeader { group, leader } => Self::NotOwner { group, leader },
            ProposeError::Overloaded { group } => Self::Overloaded { group },
            ProposeError::TooLarge { .. } => Self::TooLarge,
            ProposeError::Unknown { group } => Self::Unknown { group },
        }
    }
}

impl From<ReadError> for OwnerError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::NotLeader { group, leader } => Self::NotOwner { group, leader },
            ReadError::NoQuorum { group } => Self::NoQuorum { group },
        }
    }
}

/// The answer of an owner, or why there is none.
pub type OwnerResult = Result<OwnerResponse, OwnerError>;

/// A request in a mailbox, with the channel for its answer.
#[derive(Debug)]
pub struct PendingRequest {
    pub request: OwnerRequest,
    pub reply: oneshot::Sender<OwnerResult>,
}

impl PendingRequest {
    /// Whether the request changes jobs.
    #[must_use]
    pub fn is_of_jobs(&self) -> bool {
        matches!(&self.request, OwnerRequest::Propose { command, .. } if command.job().is_some())
    }

    /// Sends the answer. It does not matter if the caller has stopped waiting.
    pub fn answer(self, answered: OwnerResult) {
        send(self.reply, answered);
    }
}

/// Sends an answer to a caller that may have stopped waiting.
pub(crate) fn send<T>(reply: oneshot::Sender<T>, answered: T) {
    // An applied change stands, whether or not the caller still waits.
    let _ = reply.send(answered);
}
