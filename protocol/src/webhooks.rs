//! Webhooks: URLs of a tenant that get chosen events through the outbox. The state machine finds them by their index
//! entries and never reads their bodies.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::Time;
use crate::billing::entries::Kind;
use crate::documents::EVENT_TYPES;
use crate::keys::Scope;
use crate::outbox::{AUDIT_RECORDED, WebhookId};
use crate::people::UserId;
use crate::records::{Collection, IndexEntry, RecordKey};
use crate::versions::ProtocolRange;

pub const ANALYSIS_FINDING: &str = "analysis.finding";
pub const SCHEDULE_MISSED: &str = "schedule.missed";
pub const WATCH_CHANGED: &str = "watch.changed";
pub const WATCH_FAILED: &str = "watch.failed";
pub const USAGE_THRESHOLD: &str = "usage.threshold";
pub const INVOICE_CREATED: &str = "invoice.created";
pub const INVOICE_PAID: &str = "invoice.paid";
pub const PAYMENT_CONFIRMED: &str = "payment.confirmed";
pub const PIPELINE_COMPLETED: &str = "pipeline.completed";
pub const PIPELINE_FAILED: &str = "pipeline.failed";
pub const CLUSTER_RESTORED: &str = "cluster.restored";
pub const INCIDENT_OPENED: &str = "incident.opened";
pub const INCIDENT_ESCALATED: &str = "incident.escalated";
pub const INCIDENT_ACKNOWLEDGED: &str = "incident.acknowledged";
pub const INCIDENT_EXPECTED: &str = "incident.expected";
pub const INCIDENT_CLOSED: &str = "incident.closed";
pub const PLAN_CHANGED: &str = "plan.changed";
pub const FLAG_CHANGED: &str = "flag.changed";
/// An entry of any customer, in the feed of the operator's own tenant.
pub const BOOKS_ENTRY: &str = "books.entry";
/// The events of users and keys, which need the scope `keys:read`.
pub const OF_CREDENTIALS: [&str; 6] =
    ["user.created", "user.changed", "user.deleted", "key.created", "key.changed", "key.deleted"];
/// The events that a webhook can choose. All but the last are also in the feed.
pub const EVENTS: [&str; 51] = [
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
    EVENT_TYPES[0],
    EVENT_TYPES[1],
    EVENT_TYPES[2],
    EVENT_TYPES[3],
    PIPELINE_COMPLETED,
    PIPELINE_FAILED,
    CLUSTER_RESTORED,
    INCIDENT_OPENED,
    INCIDENT_ESCALATED,
    INCIDENT_ACKNOWLEDGED,
    INCIDENT_EXPECTED,
    INCIDENT_CLOSED,
    OF_CREDENTIALS[0],
    OF_CREDENTIALS[1],
    OF_CREDENTIALS[2],
    OF_CREDENTIALS[3],
    OF_CREDENTIALS[4],
    OF_CREDENTIALS[5],
    PLAN_CHANGED,
    FLAG_CHANGED,
    EVENT_TYPES[4],
    Kind::Voided.name(),
    Kind::Overdue.name(),
    Kind::Credited.name(),
    Kind::Reopened.name(),
    Kind::Granted.name(),
    Kind::Failed.name(),
    Kind::Refunded.name(),
    Kind::Disputed.name(),
    Kind::Won.name(),
    Kind::Lost.name(),
    Kind::Recovered.name(),
    Kind::Suspended.name(),
    Kind::Resumed.name(),
    Kind::Scheduled.name(),
    Kind::Cancelled.name(),
    Kind::Repriced.name(),
    Kind::TrialEnding.name(),
    BOOKS_ENTRY,
    AUDIT_RECORDED,
];
/// The number of events in this list that are older than the feed.
const EARLIER_EVENTS: usize = 11;

/// The scope that the reader of an event of a user, a key or a plan needs. Every caller may read flags.
#[must_use]
pub fn scope_of_account_event(kind: &str) -> Option<Scope> {
    if OF_CREDENTIALS.contains(&kind) {
        return Some(Scope::KeysRead);
    }
    (kind == PLAN_CHANGED || is_of_books(kind)).then_some(Scope::UsageRead)
}

fn is_of_books(kind: &str) -> bool {
    kind == BOOKS_ENTRY || Kind::NEW.iter().any(|it| it.name() == kind)
}

/// A webhook as it is stored.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Webhook {
    pub id: WebhookId,
    pub url: String,
    pub events: Vec<RecordKey>,
    /// Encrypted, because operators can export records.
    pub sealed_secret: String,
    /// The encrypted values of the headers that each message has, by their names in lower case.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sealed_headers: BTreeMap<String, String>,
    /// The reason, while the webhook is paused.
    pub paused: Option<String>,
    /// Set by a rotation with an overlap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<PreviousSecret>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<UserId>,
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

    /// The protocol version that its events need.
    #[must_use]
    pub fn protocol(&self) -> u16 {
        let is_of_account = |kind: &str| {
            OF_CREDENTIALS.contains(&kind) || [PLAN_CHANGED, FLAG_CHANGED].contains(&kind)
        };
        if self.events.iter().any(|event| is_of_books(event.as_str())) {
            return ProtocolRange::BOOKS;
        }
        if self.events.iter().any(|event| is_of_account(event.as_str())) {
            return ProtocolRange::SITES;
        }
        if self.events.iter().any(|event| event.as_str().starts_with("incident.")) {
            return ProtocolRange::INCIDENTS;
        }
        let is_new = |event: &RecordKey| EVENTS[EARLIER_EVENTS..].contains(&event.as_str());
        if self.events.iter().any(is_new) { ProtocolRange::FEED } else { ProtocolRange::WORKLOADS }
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
