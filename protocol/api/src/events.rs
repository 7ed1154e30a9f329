//! Cluster events in the HTTP API.

use protocol::events::{Change, Event};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An event in the life of the cluster. The fields after `kind` are there if the kind has them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClusterEvent {
    /// Number of the event, the same on every node. Later events have larger numbers.
    pub id: u64,
    /// When it happened, on the clock of the node that noticed it.
    #[schema(format = DateTime)]
    pub at: String,
    /// `node_joined`, `node_up`, `node_down`, `node_state`, `shard_opened`, `replica_moved`, `protocol_raised` or
    /// `copy_promoted`.
    pub kind: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// Of `node_up` and `node_down`: the start of the node that was up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub incarnation: Option<u64>,
    /// Of `node_state`: `active`, `draining`, `drained`, `removing`, `removed` or `lost`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<String>,
    /// Of `shard_opened`, `replica_moved` and `copy_promoted`; 0 is the meta group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shard: Option<u32>,
    /// Of `shard_opened`: the epoch of the new owner.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub epoch: Option<u64>,
    /// Of `shard_opened`: milliseconds without an owner. Missing if the new owner is the only voter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gap_ms: Option<u64>,
    /// Of `replica_moved`: `joined` or `left`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub direction: Option<String>,
    /// Of `protocol_raised`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol_version: Option<u16>,
}

impl ClusterEvent {
    /// The event with this number.
    #[must_use]
    pub fn of(id: u64, event: &Event) -> Self {
        let kind = event.change.kind().to_owned();
        let shown = Self { id, at: event.at.to_string(), kind, ..Self::default() };
        match event.change {
            Change::NodeJoined { node } => Self { node: Some(node.to_string()), ..shown },
            Change::NodeUp { node, incarnation } | Change::NodeDown { node, incarnation } => {
                Self { node: Some(node.to_string()), incarnation: Some(incarnation), ..shown }
            }
            Change::NodeState { node, state } => {
                Self { node: Some(node.to_string()), state: Some(state.name().to_owned()), ..shown }
            }
            Change::ShardOpened { group, node, epoch, gap_ms } => Self {
                node: Some(node.to_string()),
                shard: Some(group.0),
                epoch: Some(epoch.0),
                gap_ms,
                ..shown
            },
            Change::ReplicaMoved { group, node, direction } => Self {
                node: Some(node.to_string()),
                shard: Some(group.0),
                direction: Some(direction.name().to_owned()),
                ..shown
            },
            Change::CopyPromoted { group, node } => {
                Self { node: Some(node.to_string()), shard: Some(group.0), ..shown }
            }
            Change::ProtocolRaised { version } => Self { protocol_version: Some(version), ..shown },
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::events::{Direction, KINDS, NodeState};
    use protocol::nodes::State;
    use protocol::owner::Epoch;
    use protocol::{GroupId, NodeId, Time};

    use super::*;

    #[test]
    fn an_event_has_the_fields_of_its_kind_and_no_others() {
        let (node, group) = (NodeId(2), GroupId(7));
        let changes = [
            (Change::NodeJoined { node }, r#""node":"n2""#),
            (Change::NodeUp { node, incarnation: 3 }, r#""node":"n2","incarnation":3"#),
            (Change::NodeDown { node, incarnation: 3 }, r#""node":"n2","incarnation":3"#),
            (
                Change::NodeState { node, state: NodeState::Is(State::Draining) },
                r#""node":"n2","state":"draining""#,
            ),
            (
                Change::ShardOpened { group, node, epoch: Epoch(812), gap_ms: Some(950) },
                r#""node":"n2","shard":7,"epoch":812,"gap_ms":950"#,
            ),
            (
                Change::ReplicaMoved { group, node, direction: Direction::Left },
                r#""node":"n2","shard":7,"direction":"left""#,
            ),
            (Change::ProtocolRaised { version: 6 }, r#""protocol_version":6"#),
            (Change::CopyPromoted { group, node }, r#""node":"n2","shard":7"#),
        ];
        for ((change, fields), kind) in changes.into_iter().zip(KINDS) {
            let event = ClusterEvent::of(9, &Event { at: Time(0), change });
            let json = serde_json::to_string(&event).unwrap();
            let at = Time(0);
            assert_eq!(json, format!(r#"{{"id":9,"at":"{at}","kind":"{kind}",{fields}}}"#));
        }
    }
}
