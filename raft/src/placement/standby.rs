//! Placement of standby copies: one for each shard of a region with a standby, evenly distributed there.

use std::collections::BTreeSet;

use protocol::nodes::{ClusterMap, Command, RegionCommand, State};
use protocol::{GroupId, NodeId};

use super::loads::NodeLoads;

/// Adds missing copies and removes those that cannot stay. Shards with one of the `planned` changes wait.
pub(super) fn changes(
    map: &ClusterMap,
    up: &BTreeSet<NodeId>,
    planned: &[Command],
) -> Vec<Command> {
    let mut loads = NodeLoads::new(map, up);
    map.shards().filter_map(|(_, at)| at.copy()).for_each(|(_, node)| loads.take(node));
    let mut changes = Vec::new();
    for (group, placement) in map.shards() {
        let Some(residence) = &placement.residence else { continue };
        if placement.is_moving() || planned.iter().any(|change| moves(change, group)) {
            continue;
        }
        let follows =
            |node| residence.following().is_some_and(|it| map.region_of(node) == Some(it.as_str()));
        let free = loads
            .candidates()
            .filter(|&node| follows(node) && map.replica_on(group, node).is_none());
        let best = free.min_by_key(|&node| (loads.cost_increase(node), node));
        if let Some((replica, node)) = placement.copy() {
            // A copy on a lost node is better than none, because the node may return.
            let goes = |at: &protocol::nodes::Node| {
                at.state == State::Removing || at.lost && best.is_some()
            };
            if !follows(node) || map.nodes.get(&node).is_none_or(goes) {
                changes.push(Command::RemoveReplica { group, replica });
            }
        } else if let Some(node) = best
            && placement.serving().all(|(_, voter)| map.may_vote(group, voter))
        {
            loads.take(node);
            changes.push(Command::Region(RegionCommand::AddCopy { group, node }));
        }
    }
    changes
}

fn moves(change: &Command, shard: GroupId) -> bool {
    matches!(change, Command::AddReplica { group, .. } | Command::RemoveReplica { group, .. } if *group == shard)
}
