//! The feed of a tenant and the positions of its readers in the HTTP API.

use protocol::GroupId;
use protocol::documents::Happening;
use protocol::feed::Entry;
use protocol::outbox::Event;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use utoipa::ToSchema;

use crate::records::Versioned;

/// An event of a tenant.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct FeedEvent {
    /// Counts the events of the tenant from 1, alike on every node. It jumps ahead after a restore.
    pub seq: u64,
    /// Such as `document.created`.
    #[serde(rename = "type")]
    pub kind: String,
    #[schema(format = DateTime)]
    pub timestamp: String,
    /// The same as in the message to a webhook.
    pub data: Value,
}

impl FeedEvent {
    /// An event of a shard as the API shows it.
    #[must_use]
    pub fn of(seq: u64, Entry { at, event }: &Entry, group: GroupId) -> Self {
        Self { seq, kind: event.kind(), timestamp: at.to_string(), data: data_of(event, group) }
    }
}

/// The `data` of an event. Mails and ranges of the audit have none of their own.
#[must_use]
pub fn data_of(event: &Event, group: GroupId) -> Value {
    match event {
        Event::JobEnded(job) => json!(crate::jobs::Job::of(job, group)),
        Event::Other { data, .. } => serde_json::from_str(data).unwrap_or(Value::Null),
        Event::Document(event) => {
            let mut data = json!({"id": event.id.to_string(), "version": event.version, "collection": event.collection});
            if let Happening::Refused { reason } = &event.happening {
                data["reason"] = reason.as_str().into();
            }
            data
        }
        Event::Mail { .. } | Event::Audit { .. } => Value::Null,
    }
}

/// A page of a feed.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct FeedPage {
    /// Always `list`.
    pub object: String,
    pub data: Vec<FeedEvent>,
    /// Whether there is another page, at `next_cursor`.
    pub has_more: bool,
    pub next_cursor: Option<String>,
    /// The `after` of the next request. It also passes the events that were left out.
    pub position: u64,
    /// The number of the tenant's newest event; 0 before the first.
    pub last_seq: u64,
}

/// The stored position of a reader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Consumer {
    pub name: String,
    /// The last event that the reader has handled.
    pub seq: u64,
    #[serde(flatten)]
    pub versioned: Versioned,
}
