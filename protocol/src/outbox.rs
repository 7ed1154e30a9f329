//! The outbox: messages to URLs of tenants, and mail. A message is written in the log entry of its cause and removed after its
//! delivery, so it arrives at least once. A destination, which is a tenant and a URL, gets its messages in order.

use serde::{Deserialize, Serialize};

use crate::id::MessageId;
use crate::jobs::Job;
use crate::{Digest, TenantId, Time};

mod document;

pub use document::{DocumentEvent, EVENT_TYPES, Happening};

/// With this many undelivered messages, a tenant's requests that would add more are refused.
pub const MESSAGES_MAX: u64 = 100_000;
/// How long a dead letter is kept.
pub const DEAD_LETTER_MS: u64 = 30 * 24 * 60 * 60 * 1000;
/// How long a delivery stays in the history of its webhook after it has ended.
pub const HISTORY_MS: u64 = 7 * 24 * 60 * 60 * 1000;
/// The type of the messages with audit records.
pub const AUDIT_RECORDED: &str = "audit.recorded";
const WEBHOOKS: &str = "/v1/webhooks/";

/// A webhook of one tenant: a small integer, counted from 1, never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct WebhookId(pub u32);

impl WebhookId {
    /// The webhook of an id that [`Self::next_message`] has made.
    #[must_use]
    pub fn of_message(id: MessageId) -> Self {
        Self(id.0 as u32)
    }

    /// Its path in the API.
    #[must_use]
    pub fn path(self) -> String {
        format!("{WEBHOOKS}{}", self.0)
    }

    /// An id after `last`, made without random numbers: 48 bits of time, a counter of 16, 32 of the tenant, and the
    /// webhook.
    #[must_use]
    pub fn next_message(self, tenant: TenantId, last: Option<MessageId>, now: Time) -> MessageId {
        let order = u128::from(now.0 << 16).max(last.map_or(0, |last| (last.0 >> 64) + 1));
        MessageId(order << 64 | u128::from(tenant.0 as u32) << 32 | u128::from(self.0))
    }
}

/// A message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// The receiver sees the same id in every attempt.
    pub id: MessageId,
    /// For a webhook its [`WebhookId::path`]: the owner reads URL and secret from the record for each attempt.
    pub url: String,
    pub event: Event,
}

impl Message {
    /// The webhook that gets the message; `None` for a callback.
    #[must_use]
    pub fn webhook(&self) -> Option<WebhookId> {
        self.url.strip_prefix(WEBHOOKS)?.parse().ok().map(WebhookId)
    }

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
    Other {
        kind: String,
        data: String,
    },
    /// An encrypted mail, which goes to the SMTP server and not to the URL.
    Mail {
        kind: String,
        sealed: String,
    },
    Document(Box<DocumentEvent>),
    /// The audit records after one number, up to another. The owner reads them for each attempt.
    Audit {
        after: u64,
        last: u64,
    },
}

impl Event {
    /// An event with the JSON of `data`.
    pub fn new(kind: &str, data: &impl Serialize) -> serde_json::Result<Self> {
        Ok(Self::Other { kind: kind.to_owned(), data: serde_json::to_string(data)? })
    }

    /// The type of the event, such as `job.completed`.
    #[must_use]
    pub fn kind(&self) -> String {
        match self {
            Self::JobEnded(job) => format!("job.{}", job.status.name()),
            Self::Other { kind, .. } | Self::Mail { kind, .. } => kind.clone(),
            Self::Document(event) => event.kind().to_owned(),
            Self::Audit { .. } => AUDIT_RECORDED.to_owned(),
        }
    }

    /// About the size of the encoded event. Replicas must agree on it.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        let extra = match self {
            Self::JobEnded(job) => {
                512 + job.lifecycle.profile().callback_url.as_ref().map_or(0, String::len)
            }
            Self::Other { data, .. } | Self::Mail { sealed: data, .. } => data.len(),
            Self::Document(event) => event.extra_bytes(),
            Self::Audit { .. } => 0,
        };
        48 + extra as u64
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
    /// A copy in the history of a webhook. It has a due time while the message is pending, and afterwards an error
    /// unless it was delivered.
    History(WebhookId),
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
    /// Puts a dead letter or a past delivery of a webhook at the end of its queue, or ends the pause of a pending
    /// message.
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
