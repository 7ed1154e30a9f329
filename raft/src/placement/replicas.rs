//! Placement of the replicas of shards: enough replicas, none on nodes that are being removed, in different
//! zones, and evenly distributed. Among equal choices, two nodes share as few shards as possible, so that their loss
//! stops few.

use std::collections::{BTreeMap, BTreeSet};

use protocol::nodes::{ClusterMap, Command, Placement, State};
use protocol::{GroupId, NodeId};

use super::loads::NodeLoads;

/// Most shards that get a missing replica at the same time, because each new replica copies a log.
const REPAIRS_MAX: usize = 16;
/// Most shards that move at the same time to balance the load.
const MOVES_MAX: usize = 4;
/// A move that leaves the loads as they are must take this many shards from pairs of nodes that share too many.
const SPREAD_MIN: i64 = 3;

pub(super) fn changes(map: &ClusterMap, up: &BTreeSet<NodeId>) -> Vec<Command> {
    let mut changes: Vec<Command> = map.shards().flat_map(|(id, at)| vain(map, id, at)).collect();
    let mut look = ReplicaPlan::new(map, up);
    changes.extend(look.excess());
    let moving = map.shards().filter(|(_, placement)| placement.is_moving()).count();
    changes.extend(look.repairs(REPAIRS_MAX.saturating_sub(moving)));
    if changes.is_empty() {
        changes = look.moves(moving);
    }
    changes
}

/// Removes new replicas that do not vote yet from nodes that are lost or being removed.
fn vain(map: &ClusterMap, group: GroupId, placement: &Placement) -> Vec<Command> {
    let gone = |node: &NodeId| {
        map.nodes.get(node).is_none_or(|node| node.lost || node.state == State::Removing)
    };
    let joining = placement.serving().filter(|(id, node)| {
        let is_new = !placement.voting.contains(id) && placement.successor().is_none();
        is_new && !placement.leaving.contains(id) && gone(node)
    });
    joining.map(|(replica, _)| Command::RemoveReplica { group, replica }).collect()
}

/// Locations of the replicas and loads of the nodes after all running moves have ended.
struct ReplicaPlan<'a> {
    loads: NodeLoads<'a>,
    /// The nodes of each shard after the running moves.
    hosts: BTreeMap<GroupId, BTreeSet<NodeId>>,
    /// Surplus replicas that will be removed.
    victims: BTreeMap<GroupId, NodeId>,
    /// Number of shards on both nodes of a pair, in either order.
    pairs: BTreeMap<(NodeId, NodeId), i64>,
}

impl<'a> ReplicaPlan<'a> {
    fn new(map: &'a ClusterMap, up: &'a BTreeSet<NodeId>) -> Self {
        let mut look = Self {
            loads: NodeLoads::new(map, up),
            hosts: BTreeMap::new(),
            victims: BTreeMap::new(),
            pairs: BTreeMap::new(),
        };
        for (group, placement) in map.shards() {
            let hosts = placement.serving().filter(|(id, _)| !placement.leaving.contains(id));
            look.hosts.insert(group, BTreeSet::new());
            hosts.for_each(|(_, node)| look.add(group, node));
        }
        let groups: Vec<GroupId> = look.hosts.keys().copied().collect();
        groups.into_iter().for_each(|group| look.choose_victim(group));
        look
    }

    fn add(&mut self, group: GroupId, node: NodeId) {
        self.count_pairs(group, node, 1);
        self.hosts.entry(group).or_default().insert(node);
        self.loads.take(node);
    }

    fn remove(&mut self, group: GroupId, node: NodeId) {
        self.count_pairs(group, node, -1);
        self.hosts.entry(group).or_default().remove(&node);
        self.loads.give(node);
    }

    fn count_pairs(&mut self, group: GroupId, node: NodeId, change: i64) {
        for &other in self.hosts[&group].iter().filter(|&&other| other != node) {
            *self.pairs.entry((node, other)).or_default() += change;
            *self.pairs.entry((other, node)).or_default() += change;
        }
    }

    /// The shards that a node shares with each of the others, summed up.
    fn shared(&self, node: NodeId, others: impl IntoIterator<Item = NodeId>) -> i64 {
        others.into_iter().filter_map(|other| self.pairs.get(&(node, other))).sum()
    }

    /// Selects the replica to remove from a shard that has too many.
    fn choose_victim(&mut self, group: GroupId) {
        let hosts = &self.hosts[&group];
        if hosts.len() <= self.target_voters(group) {
            return;
        }
        let worth = |&&node: &&NodeId| {
            let zones = self.loads.zones(hosts.iter().copied().filter(|at| *at != node));
            let urgency = self.loads.eviction_priority(group, node);
            let shared = self.shared(node, hosts.iter().copied());
            (urgency, zones, self.loads.cost_decrease(node), shared, node)
        };
        let Some(&victim) = hosts.iter().max_by_key(worth) else { return };
        self.remove(group, victim);
        self.victims.insert(group, victim);
    }

    fn target_voters(&self, group: GroupId) -> usize {
        self.loads.map.replicas_wanted(group)
    }

    fn is_moving(&self, group: GroupId) -> bool {
        self.loads.map.groups[&group].is_moving()
    }

    fn excess(&self) -> Vec<Command> {
        let remove = |(&group, &node): (&GroupId, &NodeId)| {
            let replica = self.loads.map.replica_on(group, node)?;
            (!self.is_moving(group)).then_some(Command::RemoveReplica { group, replica })
        };
        self.victims.iter().filter_map(remove).collect()
    }

    /// Adds replicas to shards that have too few, or that have one on a node where it cannot stay.
    fn repairs(&mut self, most: usize) -> Vec<Command> {
        let mut changes = Vec::new();
        for (group, hosts) in self.hosts.clone() {
            let doomed = |node: &NodeId| self.loads.eviction_priority(group, *node) >= 2;
            let lacks = hosts.len() < self.target_voters(group) || hosts.iter().any(doomed);
            if changes.len() >= most || !lacks || self.victims.contains_key(&group) {
                continue;
            }
            let lasting: Vec<NodeId> = hosts.iter().copied().filter(|node| !doomed(node)).collect();
            let free = self.loads.candidates().filter(|&node| self.is_free(group, node));
            let worth = |&node: &NodeId| {
                let zones = self.loads.zones(lasting.iter().copied().chain([node]));
                let shared = self.shared(node, lasting.iter().copied());
                (std::cmp::Reverse(zones), self.loads.cost_increase(node), shared, node)
            };
            let Some(node) = free.min_by_key(worth) else { continue };
            if self.is_moving(group) {
                continue;
            }
            self.add(group, node);
            changes.push(Command::AddReplica { group, node });
        }
        changes
    }

    fn is_free(&self, group: GroupId, node: NodeId) -> bool {
        self.loads.map.replica_on(group, node).is_none() && self.loads.map.may_vote(group, node)
    }

    /// The moves that improve the balance most; each is evaluated after the previous ones.
    fn moves(&mut self, moving: usize) -> Vec<Command> {
        let mut changes = Vec::new();
        let mut moved = BTreeSet::new();
        while moving + changes.len() < MOVES_MAX {
            let Some(Step { group, from, to, zones, gain, .. }) = self.best_move(&moved) else {
                break;
            };
            // A move for the spread alone has no other beside it, which could make it useless.
            if (zones, gain) == (0, 0) && moving + changes.len() > 0 {
                break;
            }
            moved.insert(group);
            self.remove(group, from);
            self.add(group, to);
            changes.push(Command::AddReplica { group, node: to });
        }
        changes
    }

    fn best_move(&self, moved: &BTreeSet<GroupId>) -> Option<Step> {
        let mut best: Option<Step> = None;
        let takers: Vec<NodeId> = self.loads.candidates().collect();
        for (&group, hosts) in &self.hosts {
            let whole = hosts.len() == self.target_voters(group)
                && hosts.iter().all(|&at| self.loads.is_up(at));
            if !whole || moved.contains(&group) || self.is_moving(group) {
                continue;
            }
            for &to in takers.iter().filter(|to| self.is_free(group, **to)) {
                for &from in hosts {
                    let step = self.weigh(group, hosts, from, to);
                    let helps = step.worth() >= (0, 0, SPREAD_MIN);
                    if helps && best.as_ref().is_none_or(|best| step.worth() > best.worth()) {
                        best = Some(step);
                    }
                }
            }
        }
        best
    }

    fn weigh(&self, group: GroupId, hosts: &BTreeSet<NodeId>, from: NodeId, to: NodeId) -> Step {
        let after = hosts.iter().copied().filter(|at| *at != from).chain([to]);
        let zones = self.loads.zones(after) as i64;
        let zones = zones - self.loads.zones(hosts.iter().copied()) as i64;
        let gain = self.loads.cost_decrease(from) as i64 - self.loads.cost_increase(to) as i64;
        let staying = || hosts.iter().copied().filter(|at| *at != from);
        let spread =
            self.shared(from, staying()) - staying().count() as i64 - self.shared(to, staying());
        Step { group, from, to, zones, gain, spread }
    }
}

/// A possible move of a replica from one node to another.
struct Step {
    group: GroupId,
    from: NodeId,
    to: NodeId,
    /// Increase of the number of zones.
    zones: i64,
    /// Decrease of the load imbalance.
    gain: i64,
    /// Decrease of the imbalance of the shards that pairs of nodes share.
    spread: i64,
}

impl Step {
    fn worth(&self) -> (i64, i64, i64) {
        (self.zones, self.gain, self.spread)
    }
}
