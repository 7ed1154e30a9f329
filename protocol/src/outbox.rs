//! The outbox: messages to URLs of tenants. A message is written in the log entry of its cause and removed after its
//! delivery, so it arrives at least once. A destination, which is a tenant and a URL, gets its messages in order.

use serde::{Deserialize, Serialize};

use crate::id::MessageId;
use crate::jobs::Job;
use crate::{Digest, Time};

/// With this many undelivered messages, a tenant's requests that would add more are refused.
pub const MESSAGES_MAX: u64 = 100_000;
/// How long a dead letter is kept.
pub const DEAD_LETTER_MS: u64 = 30 * 24 * 60 * 60 * 1000;

/// A message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// The receiver sees the same id in every attempt.
    pub id: MessageId,
    pub url: String,
    pub event: Event,
}

impl Message {
    /// Identifies the destination among those of the tenant.
    #[must_use]
    pub fn destination(&self) -> Digest {
        Digest::blake3(&self.url)
    }
}

/// The event that a message reports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// The job has a final status.
    JobEnded(Box<Job>),
    /// An event of a transaction, with its data in JSON.
    Other { kind: String, data: String },
}

impl Event {
    /// The type of the event, such as `job.completed`.
    #[must_use]
    pub fn kind(&self) -> String {
        match self {
            Self::JobEnded(job) => format!("job.{}", job.status.name()),
            Self::Other { kind, .. } => kind.clone(),
        }
    }
}

/// A message that has not been delivered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delivery {
    pub message: Message,
    pub created_at: Time,
    /// When it entered the queue of its destination: at its creation, or at the last retry of the dead letter.
    pub queued_at: Time,
    /// Time of the next attempt. Only the first message of a destination has one.
    pub due: Option<Time>,
    /// Failed attempts since `queued_at`.
    pub attempts: u32,
    pub error: Option<String>,
}

/// Whether a message is still tried.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum State {
    Pending,
    Dead,
}

/// A command for the outbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    Delivered(MessageId),
    /// Without a pause until the next attempt, the message becomes a dead letter.
    Failed {
        id: MessageId,
        error: String,
        pause_ms: Option<u64>,
    },
    /// Puts a dead letter at the end of its queue, or ends the pause of a pending message.
    Retry(MessageId),
}

/// Selects a page of a tenant's undelivered messages, by id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Query {
    pub state: State,
    pub after: Option<MessageId>,
    pub limit: u32,
    pub ascending: bool,
}
