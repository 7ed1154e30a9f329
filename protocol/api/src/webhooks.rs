//! Webhooks and their deliveries in the HTTP API.

use protocol::outbox::Delivery;
use protocol::records::RecordKey;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::outbox::without_query;
use crate::records::{Resource, Versioned};

/// A URL that gets chosen events.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Webhook {
    pub id: u32,
    /// Without its query, which may contain a secret.
    pub url: String,
    pub events: Vec<String>,
    /// The names of its secret headers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub header_names: Vec<String>,
    /// `active` or `paused`.
    pub status: String,
    pub pause_reason: Option<String>,
    /// The user who has made it, or to whom it was handed over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// Verifies the signatures. Only the responses to the creation and to a rotation have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
    /// The end of the overlap of the last rotation. Until then, messages are also signed with the previous secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous_secret_expires_at: Option<String>,
    #[serde(flatten)]
    pub versioned: Versioned,
}

/// The response to the deletion of a webhook.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct DeletedWebhook {
    pub id: u32,
    pub deleted: bool,
}

/// One event for one webhook.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct WebhookDelivery {
    /// The `webhook-id` of all its attempts.
    pub id: String,
    /// Such as `job.completed`.
    pub event: String,
    /// `pending`, `delivered` or `failed`.
    pub status: String,
    /// Attempts since it was last queued.
    pub attempts: u32,
    /// Why the last attempt failed.
    pub error: Option<String>,
    pub created_at: String,
    /// Set after a failed attempt.
    pub next_attempt_at: Option<String>,
}

/// From a row of the history.
impl From<Delivery> for WebhookDelivery {
    fn from(Delivery { message, created_at, due, attempts, error, .. }: Delivery) -> Self {
        let status = match (due, &error) {
            (Some(_), _) => "pending",
            (None, None) => "delivered",
            (None, Some(_)) => "failed",
        };
        Self {
            id: message.id.to_string(),
            event: message.event.kind(),
            status: status.to_owned(),
            attempts,
            error,
            created_at: created_at.to_string(),
            next_attempt_at: due.filter(|_| attempts > 0).map(|due| due.to_string()),
        }
    }
}

impl Resource for protocol::webhooks::Webhook {
    type Shown = Webhook;

    fn show(self, versioned: Versioned) -> Webhook {
        Webhook {
            id: self.id.0,
            url: without_query(&self.url),
            events: self.events.iter().map(RecordKey::to_string).collect(),
            status: if self.paused.is_some() { "paused" } else { "active" }.to_owned(),
            header_names: self.sealed_headers.into_keys().collect(),
            pause_reason: self.paused,
            secret: None,
            owner: self.owner.map(|user| user.name.to_string()),
            previous_secret_expires_at: self
                .previous
                .map(|previous| previous.expires_at.to_string()),
            versioned,
        }
    }
}
