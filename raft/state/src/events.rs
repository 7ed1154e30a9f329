//! Cluster events. The state machine records changes of the cluster map itself; nodes report what the map does not
//! show. Invariant: the table has the newest [`EVENTS_MAX`] events, with consecutive numbers.

use std::collections::{BTreeMap, BTreeSet};

use protocol::events::{Change, Direction, EVENTS_MAX, Event, NodeState};
use protocol::nodes::{ClusterMap, Node};
use protocol::versions::ProtocolRange;
use protocol::{GroupId, NodeId, Time};

use super::resident::Table;

#[cfg(test)]
mod tests;

/// The events by number; empty in all groups except the meta group.
#[derive(Debug, Clone, Default)]
pub struct Tables {
    pub(super) events: Table<u64, Event>,
}

/// Whether a node was up when this was last recorded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Presence {
    pub is_up: bool,
    /// The incarnation that was up.
    pub incarnation: u64,
}

impl Tables {
    /// The events by number.
    #[must_use]
    pub fn rows(&self) -> &BTreeMap<u64, Event> {
        &self.events
    }

    /// Number of the newest event; 0 if there is none.
    #[must_use]
    pub fn last(&self) -> u64 {
        self.events.last_key_value().map_or(0, |(&id, _)| id)
    }

    /// The recorded presence of each node.
    #[must_use]
    pub fn presences(&self) -> BTreeMap<NodeId, Presence> {
        let presence = |event: &Event| match event.change {
            Change::NodeUp { node, incarnation } => {
                Some((node, Presence { is_up: true, incarnation }))
            }
            Change::NodeDown { node, incarnation } => {
                Some((node, Presence { is_up: false, incarnation }))
            }
            Change::NodeJoined { .. }
            | Change::NodeState { .. }
            | Change::ShardOpened { .. }
            | Change::ReplicaMoved { .. }
            | Change::CopyPromoted { .. }
            | Change::ProtocolRaised { .. } => None,
        };
        self.events.values().filter_map(presence).collect()
    }

    /// Stores reported events. A node repeats a report whose outcome it does not know.
    pub(super) fn report(&mut self, events: Vec<Event>) {
        for event in events {
            if !self.is_known(&event.change) {
                self.push(event);
            }
        }
    }

    fn is_known(&self, change: &Change) -> bool {
        let presence = |node: &NodeId| self.presences().get(node).copied();
        match *change {
            Change::NodeUp { node, incarnation } => presence(&node).is_some_and(|known| {
                let is_older = incarnation < known.incarnation;
                is_older || (known.is_up && incarnation == known.incarnation)
            }),
            Change::NodeDown { node, incarnation } => {
                presence(&node).is_some_and(|known| !known.is_up || incarnation < known.incarnation)
            }
            Change::ShardOpened { group, epoch, .. } => self.events.values().any(|event| {
                matches!(event.change, Change::ShardOpened { group: of, epoch: at, .. }
                    if (of, at) == (group, epoch))
            }),
            Change::NodeJoined { .. }
            | Change::NodeState { .. }
            | Change::ReplicaMoved { .. }
            | Change::CopyPromoted { .. }
            | Change::ProtocolRaised { .. } => false,
        }
    }

    /// Records how an entry has changed the cluster map, from the protocol version on in which all nodes know
    /// events.
    pub(super) fn record(&mut self, at: Time, before: &MapSummary, after: &MapSummary) {
        if after.protocol_version >= ProtocolRange::CLUSTER_EVENTS {
            before.changes(after).into_iter().for_each(|change| self.push(Event { at, change }));
        }
    }

    fn push(&mut self, event: Event) {
        self.events.insert(self.last() + 1, event);
        while self.events.len() > EVENTS_MAX {
            let Some((&oldest, _)) = self.events.first_key_value() else { return };
            self.events.remove(&oldest);
        }
    }

    /// Deletes the events of the old cluster when a backup is restored: its log indexes count again.
    pub fn reset_for_restore(&mut self) {
        self.events.remove_range(..);
    }
}

/// The parts of a cluster map whose changes are events.
#[derive(Debug, Default)]
pub(super) struct MapSummary {
    protocol_version: u16,
    nodes: BTreeMap<NodeId, NodeState>,
    voters: BTreeSet<(GroupId, NodeId)>,
    successors: BTreeSet<(GroupId, NodeId)>,
}

impl MapSummary {
    pub(super) fn of(map: Option<&ClusterMap>) -> Self {
        let Some(map) = map else { return Self::default() };
        let voters = map.groups.iter().flat_map(|(&group, placement)| {
            let votes = placement.replicas.iter().filter(|(id, _)| placement.voting.contains(id));
            votes.map(move |(_, &node)| (group, node))
        });
        let state = |(&id, node): (&NodeId, &Node)| {
            (id, if node.lost { NodeState::Lost } else { NodeState::Is(node.state) })
        };
        Self {
            protocol_version: map.protocol_version,
            nodes: map.nodes.iter().map(state).collect(),
            voters: voters.collect(),
            successors: map
                .shards()
                .filter_map(|(group, at)| Some((group, at.successor()?.1)))
                .collect(),
        }
    }

    fn changes(&self, after: &Self) -> Vec<Change> {
        let mut changes = Vec::new();
        for (&node, &state) in &after.nodes {
            match self.nodes.get(&node) {
                None => changes.push(Change::NodeJoined { node }),
                Some(&before) if before != state => changes.push(Change::NodeState { node, state }),
                Some(_) => {}
            }
        }
        if self.nodes.is_empty() {
            // The cluster was created with all its replicas.
            return changes;
        }
        let moved = |direction| {
            move |&(group, node): &(GroupId, NodeId)| Change::ReplicaMoved {
                group,
                node,
                direction,
            }
        };
        let promoted = after.successors.difference(&self.successors);
        changes.extend(promoted.map(|&(group, node)| Change::CopyPromoted { group, node }));
        changes.extend(after.voters.difference(&self.voters).map(moved(Direction::Joined)));
        changes.extend(self.voters.difference(&after.voters).map(moved(Direction::Left)));
        let gone = self.nodes.keys().filter(|node| !after.nodes.contains_key(node));
        changes.extend(gone.map(|&node| Change::NodeState { node, state: NodeState::Removed }));
        if after.protocol_version != self.protocol_version {
            changes.push(Change::ProtocolRaised { version: after.protocol_version });
        }
        changes
    }
}
