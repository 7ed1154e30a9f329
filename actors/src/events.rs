//! Reports cluster events that the cluster map does not show: a group has a new owner, or a node stopped answering or
//! answers again.
//!
//! Owners report their own epochs. The leader of the meta group compares which nodes it reaches with the recorded
//! events, so a new leader continues where the former one ended. An idle cluster reports nothing.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use protocol::events::{Change, Event, REPORT_MAX};
use protocol::jobs::NodeInstance;
use protocol::nodes::{ClusterMap, Command};
use protocol::owner::Owner;
use protocol::versions::ProtocolRange;
use protocol::{GroupId, NodeId, Time};
use raft::state_machine::events::Presence;
use raft::{Group, NodeHost};
use tokio::sync::mpsc;
use tracing::{debug, warn};

use crate::remote::{PeerState, PeerTransport};

/// Interval between two reports. The shards of a failed node change owners within a second, so few reports contain
/// them all.
const INTERVAL: Duration = Duration::from_millis(400);
/// Time without contact after which a node counts as down. A shorter loss of a connection is no event.
const DOWN_AFTER: Duration = Duration::from_secs(1);

/// The epochs that this node has opened and not yet reported. Clones share the queue.
#[derive(Clone, Debug)]
pub(crate) struct OpenedEpochs(mpsc::Sender<Event>);

impl OpenedEpochs {
    /// Reports that this node is the new owner of a group.
    pub(crate) fn push(&self, group: &Group, owner: Owner) {
        // Zero if the replica had no election, because it is the only voter.
        let gap = Some(group.since_previous_leader(owner.term)).filter(|gap| !gap.is_zero());
        let change = Change::ShardOpened {
            group: group.id(),
            node: owner.node,
            epoch: owner.epoch,
            gap_ms: gap.map(|gap| gap.as_millis() as u64),
        };
        if self.0.try_send(Event { at: base::clock::now(), change }).is_err() {
            warn!(group = %group.id(), epoch = owner.epoch.0, "too many events wait: one is lost");
        }
    }
}

/// Starts to report events. The transport is set when the node is connected.
pub(crate) fn start(
    host: &Arc<NodeHost>,
    me: NodeInstance,
    transport: &Arc<OnceLock<Arc<dyn PeerTransport>>>,
) -> OpenedEpochs {
    // A node alone opens all groups at once.
    let (opened, queue) = mpsc::channel(REPORT_MAX + protocol::nodes::SHARDS_MAX as usize);
    let (host, transport) = (Arc::clone(host), Arc::clone(transport));
    let recorded = (0, BTreeMap::new());
    tokio::spawn(Reporter { host, me, transport, queue, recorded }.run());
    OpenedEpochs(opened)
}

/// State of the task that sends events to the meta group.
struct Reporter {
    host: Arc<NodeHost>,
    me: NodeInstance,
    transport: Arc<OnceLock<Arc<dyn PeerTransport>>>,
    queue: mpsc::Receiver<Event>,
    /// The recorded presence of the nodes, and the number of the newest event at that time.
    recorded: (u64, BTreeMap<NodeId, Presence>),
}

impl Reporter {
    async fn run(mut self) {
        let mut ticks = raft::ticks::ticks(INTERVAL);
        let mut opened = Vec::new();
        loop {
            ticks.tick().await;
            let map = self.host.map().borrow().clone();
            // The first epochs of a new cluster are older than its map.
            let Some(map) = map else { continue };
            while opened.len() < REPORT_MAX
                && let Ok(event) = self.queue.try_recv()
            {
                opened.push(event);
            }
            if map.protocol_version < ProtocolRange::CLUSTER_EVENTS {
                opened.clear();
                continue;
            }
            let mut events = self.presence_changes(&map);
            events.extend(&opened);
            if events.is_empty() {
                continue;
            }
            match self.host.propose_meta(Command::ReportEvents(events)).await {
                Ok(_) => opened.clear(),
                // The meta group may have no leader now. It recognises events that it has stored already.
                Err(error) => debug!(%error, "events not reported"),
            }
        }
    }

    /// The nodes whose presence differs from the recorded one, if this node leads the meta group.
    fn presence_changes(&mut self, map: &ClusterMap) -> Vec<Event> {
        let meta = self.host.group(GroupId::META).filter(Group::is_owner);
        let (Some(meta), Some(transport)) = (meta, self.transport.get()) else {
            return Vec::new();
        };
        let view = meta.view();
        if view.events.last() != self.recorded.0 {
            self.recorded = (view.events.last(), view.events.presences());
        }
        drop(view);
        let mut states = transport.states().borrow().clone();
        let incarnation = self.me.incarnation;
        states.insert(self.me.node.0, PeerState::Up { incarnation });
        let change = |&node: &NodeId| {
            let recorded = self.recorded.1.get(&node).copied();
            presence_change(node, recorded, *states.get(&node.0)?)
        };
        map.nodes.keys().filter_map(change).collect()
    }
}

/// The event that explains the difference between the recorded and the actual state of a node. A node that was never
/// up has only joined.
fn presence_change(node: NodeId, recorded: Option<Presence>, state: PeerState) -> Option<Event> {
    let is_up = recorded.is_some_and(|recorded| recorded.is_up);
    let known = recorded.map_or(0, |recorded| recorded.incarnation);
    let (change, ago) = match state {
        PeerState::Up { incarnation } if !is_up || known < incarnation => {
            (Change::NodeUp { node, incarnation }, Duration::ZERO)
        }
        PeerState::Down { since } if is_up && since.elapsed() >= DOWN_AFTER => {
            (Change::NodeDown { node, incarnation: known }, since.elapsed())
        }
        PeerState::Up { .. } | PeerState::Down { .. } => return None,
    };
    let at = base::clock::now().0.saturating_sub(ago.as_millis() as u64);
    Some(Event { at: Time(at), change })
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;

    #[test]
    fn a_node_is_reported_when_its_state_differs_from_the_recorded_one() {
        let node = NodeId(2);
        let long = Instant::now().checked_sub(2 * DOWN_AFTER).unwrap();
        let (silent, cut) =
            (PeerState::Down { since: long }, PeerState::Down { since: Instant::now() });
        let up = |incarnation| PeerState::Up { incarnation };
        let recorded = |is_up, incarnation| Some(Presence { is_up, incarnation });
        let event_of =
            |recorded, state| presence_change(node, recorded, state).map(|event| event.change);
        let is_up = |incarnation| Some(Change::NodeUp { node, incarnation });
        assert_eq!(event_of(None, up(1)), is_up(1));
        assert_eq!(event_of(None, silent), None, "it has only joined");
        assert_eq!(event_of(recorded(true, 1), up(1)), None);
        assert_eq!(event_of(recorded(true, 1), up(2)), is_up(2), "a fast restart");
        assert_eq!(event_of(recorded(true, 1), cut), None);
        let is_down = Some(Change::NodeDown { node, incarnation: 1 });
        assert_eq!(event_of(recorded(true, 1), silent), is_down);
        assert_eq!(event_of(recorded(false, 1), silent), None);
        assert_eq!(event_of(recorded(false, 1), up(1)), is_up(1));
    }
}
