//! The feed of a tenant: its events, numbered from 1 in the order of the log entries that caused them.

use serde::{Deserialize, Serialize};

use crate::Time;
use crate::outbox::Event;

/// Days for which events are kept, unless the plan says otherwise.
pub const RETENTION_DAYS: u64 = 7;
/// Most tenants in one request for the ends of their feeds.
pub const ENDS_MAX: usize = 4_096;

/// An event and the shard time of its log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub at: Time,
    pub event: Event,
}

/// Selects a page of a feed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Query {
    /// The page begins next to this number, in its direction.
    pub after: u64,
    /// Leaves out earlier events.
    pub since: Option<Time>,
    /// An empty list selects all types.
    pub types: Vec<String>,
    pub limit: u32,
    /// The page ends with the event that reaches this size.
    pub bytes_max: u32,
    pub ascending: bool,
}

/// The answer to a [`Query`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    pub entries: Vec<(u64, Entry)>,
    /// The next page begins next to this number. Events that the query has left out count as read.
    pub position: u64,
    pub has_more: bool,
    /// The last number that is no longer kept. If the query begins among numbers that a restore has skipped, it is
    /// the last of these.
    pub dropped: u64,
    /// The number of the newest event; 0 before the first.
    pub last: u64,
}
