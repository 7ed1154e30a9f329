//! Cluster events, as a list and as they happen (operator).

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::following::Following;
use crate::lenient::optional_text;
use crate::{Answer, Call, Client, ClientError, List};

const EVENTS: &str = "/admin/v1/events";
/// Time without a line after which a stream is opened again. Nodes send one every 10 s.
const SILENCE_MAX: Duration = Duration::from_secs(25);

/// An event in the life of the cluster. Each kind has some of the fields after `kind`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Serialize)]
pub struct ClusterEvent {
    /// Number of the event, the same on every node.
    pub id: u64,
    pub at: String,
    /// `node_joined`, `node_up`, `node_down`, `node_state`, `shard_opened`, `replica_moved`, `protocol_raised` or
    /// `copy_promoted`.
    pub kind: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incarnation: Option<u64>,
    /// The new state of the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "optional_text")]
    pub shard: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<u64>,
    /// Milliseconds for which the shard had no owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gap_ms: Option<u64>,
    /// `joined` or `left`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub direction: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protocol_version: Option<u16>,
}

/// Filter of cluster events. An empty or missing field is no condition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EventFilter {
    pub kinds: Vec<String>,
    /// Happened at this time or later, in RFC 3339.
    pub since: Option<String>,
}

impl EventFilter {
    fn call(&self) -> Call {
        let kinds = Some(self.kinds.join(",")).filter(|kinds| !kinds.is_empty());
        Call::get(EVENTS).query("kind", kinds).query("since", self.since.as_ref())
    }
}

impl Client {
    /// Lists cluster events, the newest first.
    pub async fn cluster_events(
        &self,
        filter: &EventFilter,
        limit: Option<u32>,
        cursor: Option<&str>,
    ) -> Result<Answer<List<ClusterEvent>>, ClientError> {
        let call = filter.call().query("order", Some("desc"));
        self.json(call.query("limit", limit).query("cursor", cursor)).await
    }

    /// Follows cluster events: first the stored ones after event `after`, then new ones as they happen.
    pub fn follow_cluster_events(&self, filter: EventFilter, after: u64) -> ClusterEvents {
        ClusterEvents { stream: Following::new(self, SILENCE_MAX), filter, last: after }
    }
}

/// A stream of cluster events. When its node ends, it continues at another one.
#[derive(Debug)]
pub struct ClusterEvents {
    stream: Following,
    filter: EventFilter,
    last: u64,
}

impl ClusterEvents {
    /// Waits for the next event.
    pub async fn next(&mut self) -> Result<ClusterEvent, ClientError> {
        self.stream.next(|| self.filter.call(), &mut self.last).await
    }
}
