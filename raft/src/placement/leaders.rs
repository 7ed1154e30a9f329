//! Placement of leaders: on nodes that may lead, balanced by weight.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use protocol::nodes::{ClusterMap, Command, Placement};
use protocol::{GroupId, NodeId};

use super::loads::NodeLoads;

/// Most leadership transfers per step for balance, because each interrupts a shard briefly.
const HANDOVERS_MAX: usize = 8;

/// Selects a new preferred node for groups whose current one may no longer lead.
pub(super) fn needed(map: &ClusterMap, up: &BTreeSet<NodeId>) -> Vec<Command> {
    let mut loads = leader_loads(map, up);
    let mut changes = Vec::new();
    for (&group, placement) in &map.groups {
        let able = able(map, placement);
        if able.contains(&placement.preferred) {
            continue;
        }
        let best =
            able.into_iter().min_by_key(|&node| (!up.contains(&node), loads.cost_increase(node)));
        let Some(node) = best else { continue };
        loads.take(node);
        changes.push(Command::SetPreferredLeader { group, node });
    }
    changes
}

/// Gives a shard to each node that could lead but leads none, even while replicas still move, so that a new
/// node is used at once.
pub(super) fn first(map: &ClusterMap, up: &BTreeSet<NodeId>) -> Vec<Command> {
    let mut loads = leader_loads(map, up);
    let idle: Vec<NodeId> = loads.candidates().filter(|&node| loads.load(node) == 0).collect();
    let mut changes = Vec::new();
    for node in idle {
        let can = |placement: &Placement| {
            let able = able(map, placement);
            !placement.pinned && able.contains(&node) && able.contains(&placement.preferred)
        };
        let most = map
            .shards()
            .filter(|(_, placement)| can(placement))
            .map(|(group, placement)| {
                (loads.cost_decrease(placement.preferred), group, placement.preferred)
            })
            .max();
        let Some((relief, group, from)) = most else { continue };
        if relief > loads.cost_increase(node) {
            loads.give(from);
            loads.take(node);
            changes.push(Command::SetPreferredLeader { group, node });
        }
    }
    changes
}

/// Moves leaderships from nodes with many to nodes with few. Where no direct transfer is possible, it uses a
/// chain of transfers over several shards.
pub(super) fn even(map: &ClusterMap, up: &BTreeSet<NodeId>) -> Vec<Command> {
    let mut loads = leader_loads(map, up);
    let mut preferred: BTreeMap<GroupId, NodeId> =
        map.shards().map(|(group, placement)| (group, placement.preferred)).collect();
    let mut changes = BTreeMap::new();
    while changes.len() < HANDOVERS_MAX {
        let Some(chain) = best_chain(&loads, &preferred) else { break };
        for (group, to) in chain {
            if let Some(from) = preferred.insert(group, to) {
                loads.give(from);
            }
            loads.take(to);
            changes.insert(group, to);
        }
    }
    changes.into_iter().map(|(group, node)| Command::SetPreferredLeader { group, node }).collect()
}

/// Number of leaderships per node after all nodes have followed the map. The meta group counts as half a
/// shard. With equal weights, its leader therefore leads as many shards as the least loaded node.
fn leader_loads<'a>(map: &'a ClusterMap, up: &'a BTreeSet<NodeId>) -> NodeLoads<'a> {
    let mut loads = NodeLoads::new(map, up);
    map.groups.values().for_each(|placement| loads.take(placement.preferred));
    loads.lighter = map.groups.get(&GroupId::META).map(|meta| meta.preferred);
    loads
}

/// Nodes with a voting replica of the group that may lead it. While it moves to a region, those there come first.
fn able(map: &ClusterMap, placement: &Placement) -> BTreeSet<NodeId> {
    let takes = |node: &NodeId| map.nodes.get(node).is_some_and(|node| node.takes_more());
    let mut able: BTreeSet<_> =
        placement.stable_replicas().map(|(_, node)| node).filter(takes).collect();
    let serving = placement.residence.as_ref().map(|it| it.serving().as_str());
    let serves = |node: &NodeId| serving.is_some() && map.region_of(*node) == serving;
    if able.iter().any(serves) {
        able.retain(serves);
    }
    able
}

/// Leadership transfers that together improve the balance: each is a group and its new leader.
type Chain = Vec<(GroupId, NodeId)>;

/// The chain of transfers from the most loaded node to the least loaded node that it can reach.
fn best_chain(loads: &NodeLoads<'_>, preferred: &BTreeMap<GroupId, NodeId>) -> Option<Chain> {
    let mut sources: Vec<NodeId> = preferred.values().copied().collect();
    sources.sort_by_key(|&node| (std::cmp::Reverse(loads.cost_decrease(node)), node));
    sources.dedup();
    sources.into_iter().find_map(|from| chain_from(loads, preferred, from))
}

fn chain_from(
    loads: &NodeLoads<'_>,
    preferred: &BTreeMap<GroupId, NodeId>,
    from: NodeId,
) -> Option<Chain> {
    let mut reached: BTreeMap<NodeId, (GroupId, NodeId)> = BTreeMap::new();
    let mut open = VecDeque::from([from]);
    while let Some(node) = open.pop_front() {
        for (&group, _) in preferred.iter().filter(|(_, at)| **at == node) {
            let placement = &loads.map.groups[&group];
            if placement.pinned {
                continue;
            }
            for to in able(loads.map, placement).into_iter().filter(|to| loads.is_up(*to)) {
                if to != from && !reached.contains_key(&to) {
                    reached.insert(to, (group, node));
                    open.push_back(to);
                }
            }
        }
    }
    let best = reached.keys().copied().min_by_key(|&node| (loads.cost_increase(node), node))?;
    if loads.cost_decrease(from) <= loads.cost_increase(best) {
        return None;
    }
    let mut chain = Vec::new();
    let mut at = best;
    while at != from {
        let (group, before) = reached[&at];
        chain.push((group, at));
        at = before;
    }
    Some(chain)
}
