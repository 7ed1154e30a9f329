//! Placement: pure functions that compute the next changes of the cluster map from the map and the set of
//! reachable nodes.
//!
//! Invariants: a shard moves one replica at a time and adds the new one first. Repeated planning ends, because
//! each change brings a shard into more zones or makes loads more even.

use std::collections::BTreeSet;

use protocol::nodes::{ClusterMap, Command, Node, State};
use protocol::{GroupId, NodeId, Refusal, ReplicaId};

use crate::state_machine::nodes::Tables;

mod leaders;
mod loads;
mod replicas;
mod standby;
#[cfg(test)]
mod tests;

/// Most changes in a forecast.
const FORECAST_MAX: usize = 2_000;

/// Number of voters in the meta group of a cluster with this many nodes; the other replicas are learners.
#[must_use]
pub fn meta_voters(nodes: usize) -> usize {
    match nodes {
        0..=2 => nodes,
        3 | 4 => 3,
        _ => 5,
    }
}

/// Number of voters that a group should have with the current number of nodes.
#[must_use]
pub fn voters_wanted(map: &ClusterMap, group: GroupId) -> usize {
    if !group.is_meta() {
        return map.replicas_wanted(group);
    }
    if map.has_regions() {
        return voters(map, group).len().max(1);
    }
    meta_voters(map.nodes.values().filter(|node| node.state != State::Removing).count()).max(1)
}

/// The replicas that should vote: in a shard all that stay but its standby copy, in the meta group a few.
#[must_use]
pub fn voters(map: &ClusterMap, group: GroupId) -> Vec<(ReplicaId, NodeId)> {
    let Some(placement) = map.groups.get(&group) else { return Vec::new() };
    let staying = placement.serving().filter(|(id, _)| !placement.leaving.contains(id));
    if group.is_meta() { meta_electorate(map, staying.collect()) } else { staying.collect() }
}

/// Selects the voters of the meta group. Active nodes are preferred to drained and lost ones, then new zones,
/// then replicas that vote already. With regions, those with few voters come before all but lost nodes.
fn meta_electorate(
    map: &ClusterMap,
    replicas: Vec<(ReplicaId, NodeId)>,
) -> Vec<(ReplicaId, NodeId)> {
    let voting = &map.groups[&GroupId::META].voting;
    let of = |node: &NodeId| map.nodes.get(node).filter(|node| node.state != State::Removing);
    let mut open: Vec<_> =
        replicas.into_iter().filter_map(|(id, node)| Some((id, of(&node)?))).collect();
    let mut chosen: Vec<(ReplicaId, NodeId)> = Vec::new();
    let mut zones = BTreeSet::new();
    let mut regions = Vec::new();
    let has_regions = map.has_regions();
    for _ in 0..meta_voters(open.len()) {
        let rank = |(_, (id, node)): &(usize, &(ReplicaId, &Node))| {
            let tired = if node.lost { 2 } else { u8::from(node.state != State::Active) };
            let crowded = zones.contains(&loads::zone_of(node));
            let neighbours =
                regions.iter().filter(|&&it| has_regions && it == node.region()).count();
            (node.lost, neighbours, tired, crowded, !voting.contains(id), *id)
        };
        let Some((at, _)) = open.iter().enumerate().min_by_key(rank) else { break };
        let (id, node) = open.remove(at);
        zones.insert(loads::zone_of(node));
        regions.push(node.region());
        chosen.push((id, node.id));
    }
    // Three voters in three regions survive the loss of one region; five do not if it has three of them.
    let has_majority =
        |region| regions.iter().filter(|&it| it == region).count() > regions.len() / 2;
    if has_regions && BTreeSet::from_iter(&regions).len() >= 3 && regions.iter().any(has_majority) {
        chosen.truncate(3);
    }
    chosen
}

/// The next changes of the map, the most urgent first; none if placement is as it should be. `up` contains the
/// reachable nodes.
#[must_use]
pub fn plan(map: &ClusterMap, up: &BTreeSet<NodeId>) -> Vec<Command> {
    let mut changes = replicas::changes(map, up);
    changes.extend(standby::changes(map, up, &changes));
    changes.extend(leaders::needed(map, up));
    let moving = map.shards().any(|(_, placement)| placement.is_moving());
    if changes.is_empty() && !moving {
        changes = leaders::even(map, up);
    } else {
        changes.extend(leaders::first(map, up));
    }
    changes.extend(leavers(map));
    changes
}

/// Records the leader of the meta group in the map, so that the distribution of leaders includes it. Any node
/// may win the election of this group, unless an operator has pinned the leader to a node.
#[must_use]
pub fn meta_led_by(map: &ClusterMap, leader: NodeId) -> Option<Command> {
    let group = GroupId::META;
    let placement = map.groups.get(&group)?;
    let may_lead = map.nodes.get(&leader).is_some_and(Node::takes_more);
    let differs = placement.preferred != leader && !placement.pinned;
    (may_lead && differs).then_some(Command::SetPreferredLeader { group, node: leader })
}

/// Removes nodes in state `Removing` that have no replica of a shard and no vote in the meta group.
fn leavers(map: &ClusterMap) -> Vec<Command> {
    let empty = |node: &&Node| {
        let holds = map.groups.iter().any(|(group, placement)| {
            let here = |(id, at): (&ReplicaId, &NodeId)| {
                *at == node.id && (!group.is_meta() || placement.voting.contains(id))
            };
            placement.replicas.iter().any(here)
        });
        node.state == State::Removing && !holds
    };
    let leave = |node: &Node| Command::RemoveNode { node: node.id };
    map.nodes.values().filter(empty).map(leave).collect()
}

/// All changes that [`plan`] would make in sequence if each succeeded and no node joined or left.
#[must_use]
pub fn forecast(map: &ClusterMap, up: &BTreeSet<NodeId>) -> Vec<Command> {
    let mut book = Tables::of(map.clone());
    let mut all = Vec::new();
    while let Some(map) = book.map() {
        let changes = plan(map, up);
        let committed = pending_reports(map);
        if (changes.is_empty() && committed.is_empty()) || all.len() > FORECAST_MAX {
            break;
        }
        for change in changes {
            if book.attempt(change.clone()).is_ok() {
                all.push(change);
            }
        }
        for report in book.map().map(pending_reports).unwrap_or_default() {
            // Simulates the reports of the group leaders.
            let _ = book.attempt(report);
        }
    }
    all
}

/// The reports that group leaders would send after they have made all changes that the map wants.
fn pending_reports(map: &ClusterMap) -> Vec<Command> {
    let report = |(&group, placement): (&GroupId, &protocol::nodes::Placement)| {
        let voting: BTreeSet<_> = voters(map, group).into_iter().map(|(id, _)| id).collect();
        let stays = |id: &&ReplicaId| !placement.leaving.contains(id);
        let members = placement.replicas.keys().filter(stays).copied().collect();
        let due = placement.voting != voting || !placement.leaving.is_empty();
        due.then_some(Command::ReportMembership {
            group,
            index: placement.confirmed_index,
            voting,
            members,
        })
    };
    map.groups.iter().filter_map(report).collect()
}

/// Whether a node may be removed: each group in which it votes has a quorum now, and keeps one without the node
/// or with another node in its place.
pub fn removable(map: &ClusterMap, up: &BTreeSet<NodeId>, node: NodeId) -> Result<(), Refusal> {
    if !map.nodes.contains_key(&node) {
        return Err(Refusal::NotFound);
    }
    let stays = |other: &Node| other.id != node && other.state != State::Removing;
    if !map.nodes.values().any(stays) {
        return Err(Refusal::LastNode { node });
    }
    for (&group, placement) in &map.groups {
        let voters: Vec<NodeId> = placement.stable_replicas().map(|(_, at)| at).collect();
        if !voters.contains(&node) {
            continue;
        }
        let live = |nodes: &[NodeId]| nodes.iter().filter(|at| up.contains(at)).count();
        let enough = |left: usize, of: usize| {
            let needed = of / 2 + 1;
            let (left, needed) = (left as u64, needed as u64);
            if left < needed {
                return Err(Refusal::BreaksQuorum { group, left, needed });
            }
            Ok(())
        };
        enough(live(&voters), voters.len())?;
        let spare = map.nodes.values().any(|other| {
            let is_free = !voters.contains(&other.id) && map.may_vote(group, other.id);
            other.takes_more() && up.contains(&other.id) && is_free
        });
        let rest: Vec<NodeId> = voters.into_iter().filter(|at| *at != node).collect();
        enough(live(&rest) + usize::from(spare), rest.len() + usize::from(spare))?;
    }
    Ok(())
}
