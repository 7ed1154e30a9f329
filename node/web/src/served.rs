//! The origin of a response: the owner, the log entry, and the nodes that scored it.

use std::collections::BTreeMap;
use std::time::Duration;

use actors::scans::ScanPlacementReason;
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use protocol::NodeId;

/// The id that the server gives to a request.
pub const X_REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

/// The owner that processed the request.
pub const SKEP_OWNER: HeaderName = HeaderName::from_static("skep-owner");

/// `shard:index` of the log entry of a write.
pub const SKEP_INDEX: HeaderName = HeaderName::from_static("skep-index");

/// Staleness in milliseconds: the response may lack writes that were acknowledged within this time.
pub const SKEP_STALENESS: HeaderName = HeaderName::from_static("skep-staleness-ms");

/// Marks the response to a request that repeats an earlier one with the same Idempotency-Key.
pub const IDEMPOTENT_REPLAYED: HeaderName = HeaderName::from_static("idempotent-replayed");

/// The node that processed a request, and the log index of a write. A handler puts it into the response's
/// extensions (`Extension(Served { .. })`), and the context layer turns it into headers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Served {
    /// Node id of the owner.
    pub owner: Option<String>,
    /// `shard:index`, on writes.
    pub index: Option<String>,
    /// Staleness of the response, if the caller accepts stale reads.
    pub staleness: Option<Duration>,
}

impl Served {
    /// The owner of a request that changed nothing.
    pub fn by(owner: Option<NodeId>) -> Self {
        Self { owner: owner.map(|owner| owner.to_string()), ..Self::default() }
    }

    /// Adds the headers that are known.
    pub fn write(&self, headers: &mut HeaderMap) {
        for (name, value) in [(SKEP_OWNER, &self.owner), (SKEP_INDEX, &self.index)] {
            let value = value.as_deref().and_then(|value| HeaderValue::from_str(value).ok());
            if let Some(value) = value {
                headers.insert(name, value);
            }
        }
        if let Some(staleness) = self.staleness {
            headers.insert(SKEP_STALENESS, HeaderValue::from(staleness.as_millis() as u64));
        }
    }
}

/// Response extension of a write that has no audit record in the log.
#[derive(Debug, Clone, Copy)]
pub struct NotInLog;

/// Response extension beside [`NotInLog`]: the audit record is never merged into the count of a similar one.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Unmerged;

/// The nodes that scored documents of a request, each with the reason for its last choice. A response extension
/// for the access line.
#[derive(Debug, Clone, Default)]
pub struct PlacementReasons(pub BTreeMap<NodeId, ScanPlacementReason>);

impl std::fmt::Display for PlacementReasons {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for (number, (node, reason)) in self.0.iter().enumerate() {
            write!(f, "{}{node}: {reason}", if number == 0 { "" } else { "; " })?;
        }
        Ok(())
    }
}
