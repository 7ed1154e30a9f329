//! Changes of regions. Invariants: a shard never leaves its region, and all shards of a region have the same standby.

use std::collections::{BTreeMap, BTreeSet};

use protocol::nodes::{ClusterMap, Placement, RegionCommand, Residence};
use protocol::{GroupId, Name, NodeId, Outcome, Refusal, ReplicaId, Reply};

use super::changes;

pub(super) fn change(map: &mut ClusterMap, command: RegionCommand) -> Outcome {
    match command {
        RegionCommand::Define { region, standby, added, total } => {
            define(map, &region, standby.as_ref(), &added, total)
        }
        RegionCommand::AddCopy { group, node } => add_copy(map, group, node),
        RegionCommand::Promote { to, regions, successors } => {
            promote(map, &to, &regions, &successors)
        }
    }
}

fn define(
    map: &mut ClusterMap,
    region: &Name,
    standby: Option<&Name>,
    added: &BTreeSet<GroupId>,
    total: u32,
) -> Outcome {
    let free: BTreeSet<GroupId> = map.shards_in(None).map(|(group, _)| group).collect();
    let own: BTreeSet<GroupId> = map.shards_in(Some(region)).map(|(group, _)| group).collect();
    let promoted =
        map.regions().get(region).filter(|it| it.is_promoted).map(|it| it.standby.clone());
    let loses_its_voters = promoted.as_ref().is_some_and(|serving| serving.as_ref() != standby);
    if !added.is_subset(&free) || own.len() + added.len() != total as usize || loses_its_voters {
        return Err(Refusal::Changed);
    }
    for (_, placement) in
        map.groups.iter_mut().filter(|(id, _)| own.contains(id) || added.contains(id))
    {
        placement.residence = Some(Residence {
            region: region.clone(),
            standby: standby.cloned(),
            is_promoted: promoted.is_some(),
            copy: placement.copy().map(|(copy, _)| copy),
        });
        placement.epoch += 1;
    }
    Ok(Reply::Done)
}

fn add_copy(map: &mut ClusterMap, group: GroupId, node: NodeId) -> Outcome {
    let residence = map.residence(group).ok_or(Refusal::NotFound)?;
    let follows = residence.following().is_some_and(|it| map.region_of(node) == Some(it.as_str()));
    if !follows || residence.copy.is_some() {
        return Err(Refusal::Changed);
    }
    let reply = changes::add_replica(map, group, node)?;
    let copy = map.replica_on(group, node);
    if let Some(residence) = map.groups.get_mut(&group).and_then(|at| at.residence.as_mut()) {
        residence.copy = copy;
    }
    Ok(reply)
}

fn promote(
    map: &mut ClusterMap,
    to: &Name,
    regions: &BTreeSet<Name>,
    successors: &BTreeMap<GroupId, ReplicaId>,
) -> Outcome {
    let defined = map.regions();
    let may_move = |region| defined.get(region).is_some_and(|it| it.includes(to.as_str()));
    let may_succeed = |(group, replica): (&GroupId, &ReplicaId)| {
        let node = map.groups.get(group).and_then(|at| at.replicas.get(replica));
        node.is_some_and(|&node| map.region_of(node) == Some(to.as_str()))
    };
    if !regions.iter().all(may_move) || !successors.iter().all(may_succeed) {
        return Err(Refusal::Changed);
    }
    for (group, placement) in &mut map.groups {
        let residence = placement.residence.as_mut().filter(|it| regions.contains(&it.region));
        let Some(residence) = residence else { continue };
        let successor = successors.get(group).and_then(|id| placement.replicas.get_key_value(id));
        if residence.serving() != to || successor.is_some() {
            // The copy is now a new replica like any other.
            residence.copy = None;
        }
        residence.is_promoted = residence.region != *to;
        placement.epoch += 1;
        if let Some((&replica, &node)) = successor {
            *placement = Placement {
                replicas: [(replica, node)].into(),
                preferred: node,
                epoch: placement.epoch,
                residence: placement.residence.take(),
                ..Placement::default()
            };
        }
    }
    Ok(Reply::Done)
}
