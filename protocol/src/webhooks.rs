//! Webhooks: URLs of a tenant that get chosen events through the outbox. The state machine finds them by their index
//! entries and never reads their bodies.

use serde::{Deserialize, Serialize};

use crate::Time;
use crate::outbox::WebhookId;
use crate::records::{Collection, IndexEntry, RecordKey};

pub const ANALYSIS_FINDING: &str = "analysis.finding";
pub const SCHEDULE_MISSED: &str = "schedule.missed";
pub const WATCH_CHANGED: &str = "watch.changed";
pub const WATCH_FAILED: &str = "watch.failed";
pub const USAGE_THRESHOLD: &str = "usage.threshold";
pub const INVOICE_CREATED: &str = "invoice.created";
pub const INVOICE_PAID: &str = "invoice.paid";
pub const PAYMENT_CONFIRMED: &str = "payment.confirmed";
/// The events that a webhook can choose.
pub const EVENTS: [&str; 11] = [
    "job.completed",
    "job.failed",
    "job.cancelled",
    ANALYSIS_FINDING,
    SCHEDULE_MISSED,
    WATCH_CHANGED,
    WATCH_FAILED,
    USAGE_THRESHOLD,
    INVOICE_CREATED,
    INVOICE_PAID,
    PAYMENT_CONFIRMED,
];

/// A webhook as it is stored.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Webhook {
    pub id: WebhookId,
    pub url: String,
    pub events: Vec<RecordKey>,
    /// Encrypted, because operators can export records.
    pub sealed_secret: String,
    /// The reason, while the webhook is paused.
    pub paused: Option<String>,
    /// Set by a rotation with an overlap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<PreviousSecret>,
}

/// The secret that a rotation has replaced. Until it expires, messages are signed with it too.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PreviousSecret {
    pub sealed_secret: String,
    pub expires_at: Time,
}

impl Webhook {
    /// Keys sort as the numbers do.
    #[must_use]
    pub fn key_of(id: WebhookId) -> RecordKey {
        RecordKey::of_id(format_args!("{:010}", id.0))
    }

    /// The index entry of the webhooks that get an event.
    #[must_use]
    pub fn by_event(value: RecordKey) -> IndexEntry {
        IndexEntry { index: RecordKey::constant("event"), value }
    }
}

impl Collection for Webhook {
    const NAME: &'static str = "webhooks";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 32;

    fn key(&self) -> RecordKey {
        Self::key_of(self.id)
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        self.events.iter().filter(|_| self.paused.is_none()).cloned().map(Self::by_event).collect()
    }
}
