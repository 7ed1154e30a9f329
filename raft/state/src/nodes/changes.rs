//! Changes of placement and of the state of nodes. Invariants: a node has at most one replica of a group; a
//! shard changes one replica at a time; a voter is removed only if enough other voters are left.

use std::collections::BTreeSet;

use protocol::nodes::{ClusterMap, Placement, State};
use protocol::{GroupId, NodeId, Outcome, Refusal, ReplicaId, Reply};

use super::host;

pub(super) fn add_replica(map: &mut ClusterMap, group: GroupId, node: NodeId) -> Outcome {
    let state = map.nodes.get(&node).ok_or(Refusal::NotFound)?.state;
    let placement = map.groups.get(&group).ok_or(Refusal::NotFound)?;
    if map.replica_on(group, node).is_some() {
        return Err(Refusal::Exists);
    }
    if state == State::Removing {
        return Err(Refusal::NodeIs { node, state });
    }
    if placement.is_moving() {
        return Err(Refusal::Moving { group });
    }
    Ok(Reply::Replica(host(map, group, node)))
}

/// Marks a replica of a shard for removal. Replicas of the meta group are only removed together with their node.
pub(super) fn remove_replica(map: &mut ClusterMap, group: GroupId, replica: ReplicaId) -> Outcome {
    let needed = map.replicas_wanted(group);
    let placement = map.groups.get_mut(&group).filter(|_| !group.is_meta());
    let placement = placement.ok_or(Refusal::NotFound)?;
    if !placement.replicas.contains_key(&replica) {
        return Err(Refusal::NotFound);
    }
    if placement.leaving.contains(&replica) {
        return Ok(Reply::Done);
    }
    if placement.voting.contains(&replica) || placement.successor().is_some() {
        if placement.is_moving() {
            return Err(Refusal::Moving { group });
        }
        let left = placement.stable_replicas().filter(|(id, _)| *id != replica).count();
        if left < needed {
            let (left, needed) = (left as u64, needed as u64);
            return Err(Refusal::BreaksQuorum { group, left, needed });
        }
    }
    placement.leaving.insert(replica);
    placement.epoch += 1;
    Ok(Reply::Done)
}

/// Marks a damaged replica for removal. Its data is lost already, so one other voter is enough.
pub(super) fn lose_replica(map: &mut ClusterMap, group: GroupId, replica: ReplicaId) -> Outcome {
    let placement = map.groups.get_mut(&group).ok_or(Refusal::NotFound)?;
    if !placement.replicas.contains_key(&replica) {
        return Err(Refusal::NotFound);
    }
    if placement.leaving.contains(&replica) {
        return Ok(Reply::Done);
    }
    if placement.stable_replicas().all(|(id, _)| id == replica) {
        return Err(Refusal::BreaksQuorum { group, left: 0, needed: 1 });
    }
    placement.leaving.insert(replica);
    placement.epoch += 1;
    Ok(Reply::Done)
}

pub(super) fn confirm(
    map: &mut ClusterMap,
    group: GroupId,
    index: u64,
    voting: &BTreeSet<ReplicaId>,
    members: &BTreeSet<ReplicaId>,
) -> Outcome {
    let placement = map.groups.get_mut(&group).ok_or(Refusal::NotFound)?;
    // The voters from before a promotion are no longer in the map, and their log may be longer.
    let is_superseded = placement.residence.is_some()
        && voting.iter().any(|id| !placement.replicas.contains_key(id));
    if index < placement.confirmed_index || is_superseded {
        return Err(Refusal::Exists);
    }
    let gone: Vec<ReplicaId> = placement.leaving.difference(members).copied().collect();
    for replica in gone {
        placement.leaving.remove(&replica);
        placement.replicas.remove(&replica);
    }
    if let Some(residence) = &mut placement.residence {
        // A copy votes after an offline recovery from it.
        residence
            .copy
            .take_if(|copy| !placement.replicas.contains_key(copy) || voting.contains(copy));
    }
    let known = |id: &&ReplicaId| placement.replicas.contains_key(id);
    placement.voting = voting.iter().filter(known).copied().collect();
    placement.confirmed_index = index;
    placement.epoch += 1;
    Ok(Reply::Done)
}

pub(super) fn prefer(map: &mut ClusterMap, group: GroupId, node: NodeId) -> Outcome {
    map.replica_on(group, node).ok_or(Refusal::NoVoter { group, node })?;
    set_preferred(map, group, node, false)
}

pub(super) fn pin(map: &mut ClusterMap, group: GroupId, node: NodeId) -> Outcome {
    let at = map.nodes.get(&node).ok_or(Refusal::NotFound)?;
    let placement = map.groups.get(&group).ok_or(Refusal::NotFound)?;
    if at.state != State::Active {
        return Err(Refusal::NodeIs { node, state: at.state });
    }
    if !placement.stable_replicas().any(|(_, at)| at == node) {
        return Err(Refusal::NoVoter { group, node });
    }
    set_preferred(map, group, node, true)
}

fn set_preferred(map: &mut ClusterMap, group: GroupId, node: NodeId, pinned: bool) -> Outcome {
    let placement = map.groups.get_mut(&group).ok_or(Refusal::NotFound)?;
    *placement = Placement {
        preferred: node,
        pinned,
        epoch: placement.epoch + 1,
        ..std::mem::take(placement)
    };
    Ok(Reply::Done)
}

pub(super) fn set_state(map: &mut ClusterMap, node: NodeId, wanted: State) -> Outcome {
    let others = map.nodes.values().filter(|at| at.id != node && at.state != State::Removing);
    let others = others.count();
    let rest = map.nodes.values().filter(|at| at.id != node && at.state == State::Active).count();
    let at = map.nodes.get_mut(&node).ok_or(Refusal::NotFound)?;
    let state = match (at.state, wanted) {
        (State::Removing, State::Active | State::Draining | State::Drained)
        | (State::Active, State::Drained) => {
            return Err(Refusal::NodeIs { node, state: at.state });
        }
        (_, State::Removing) if others == 0 => return Err(Refusal::LastNode { node }),
        // No other node could lead its groups.
        (State::Active, State::Draining) if rest == 0 => return Err(Refusal::LastNode { node }),
        // A repeated drain keeps a drained node drained.
        (State::Drained, State::Draining) => State::Drained,
        (_, wanted) => wanted,
    };
    at.state = state;
    Ok(Reply::Node(Box::new(at.clone())))
}

pub(super) fn remove_node(map: &mut ClusterMap, node: NodeId) -> Outcome {
    let state = map.nodes.get(&node).ok_or(Refusal::NotFound)?.state;
    if state != State::Removing {
        return Err(Refusal::NodeIs { node, state });
    }
    let meta = map.replica_on(GroupId::META, node);
    let holds = map.groups.iter().flat_map(|(group, placement)| {
        let held = placement.replicas.iter().filter(|(_, at)| **at == node);
        held.map(move |(id, _)| (group.is_meta(), placement.voting.contains(id)))
    });
    // A learner of the meta group is allowed, because the node learns of its own removal through it.
    let replicas = holds.filter(|&(is_meta, votes)| !is_meta || votes).count() as u64;
    if replicas > 0 {
        return Err(Refusal::NodeHolds { node, replicas });
    }
    map.nodes.remove(&node);
    if let (Some(meta), Some(placement)) = (meta, map.groups.get_mut(&GroupId::META)) {
        placement.replicas.remove(&meta);
        placement.epoch += 1;
    }
    Ok(Reply::Done)
}
