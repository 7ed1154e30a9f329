//! Undelivered messages in the HTTP API.

use protocol::outbox::Delivery;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A message that has not been delivered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OutboxMessage {
    /// The `webhook-id` of its attempts.
    pub id: String,
    /// Such as `job.completed`.
    pub event: String,
    /// Without its query, which may contain a secret. For a webhook, its path in this API.
    pub url: String,
    pub attempts: u32,
    /// Why the last attempt failed.
    pub error: Option<String>,
    pub created_at: String,
    /// `null` for a dead letter, and while the message waits for earlier ones.
    pub next_attempt_at: Option<String>,
}

impl From<Delivery> for OutboxMessage {
    fn from(Delivery { message, created_at, due, attempts, error, .. }: Delivery) -> Self {
        Self {
            id: message.id.to_string(),
            event: message.event.kind(),
            url: without_query(&message.url),
            attempts,
            error,
            created_at: created_at.to_string(),
            next_attempt_at: due.map(|due| due.to_string()),
        }
    }
}

/// A URL as responses show it: its query may contain a secret.
#[must_use]
pub fn without_query(url: &str) -> String {
    url.split('?').next().unwrap_or_default().to_owned()
}
