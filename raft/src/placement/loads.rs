//! Loads of the nodes after all running moves have ended.

use std::collections::{BTreeMap, BTreeSet};

use protocol::nodes::{ClusterMap, Node, REPLICAS, State};
use protocol::{GroupId, NodeId};

/// Factor that lets loads divided by weights be compared as integers.
const SCALE: u64 = 1_000_000;

/// Zone of a node; a node without a configured zone counts as a zone of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Zone<'a> {
    Named(&'a str),
    Own(NodeId),
}

pub(super) fn zone_of(node: &Node) -> Zone<'_> {
    node.zone().map_or(Zone::Own(node.id), Zone::Named)
}

/// Number of replicas or leaderships per node.
pub(super) struct NodeLoads<'a> {
    pub(super) map: &'a ClusterMap,
    up: &'a BTreeSet<NodeId>,
    has_regions: bool,
    load: BTreeMap<NodeId, u64>,
    /// The leader of the meta group, if leaderships are counted. That group weighs half as much as a shard.
    pub(super) lighter: Option<NodeId>,
}

impl<'a> NodeLoads<'a> {
    pub(super) fn new(map: &'a ClusterMap, up: &'a BTreeSet<NodeId>) -> Self {
        Self { map, up, has_regions: map.has_regions(), load: BTreeMap::new(), lighter: None }
    }

    pub(super) fn take(&mut self, node: NodeId) {
        *self.load.entry(node).or_default() += 1;
    }

    pub(super) fn give(&mut self, node: NodeId) {
        if let Some(load) = self.load.get_mut(&node) {
            *load -= 1;
        }
    }

    pub(super) fn load(&self, node: NodeId) -> u64 {
        self.load.get(&node).copied().unwrap_or(0)
    }

    /// The load of a node in half shards.
    fn halves(&self, node: NodeId) -> u64 {
        (2 * self.load(node)).saturating_sub(u64::from(self.lighter == Some(node)))
    }

    fn weight(&self, node: NodeId) -> u64 {
        self.map.nodes.get(&node).map_or(1, |node| u64::from(node.registration.weight.max(1)))
    }

    /// Decrease of the sum of `load² / weight` when the node has one less.
    pub(super) fn cost_decrease(&self, node: NodeId) -> u64 {
        self.halves(node).saturating_sub(1) * SCALE / self.weight(node)
    }

    /// Increase of the same sum when the node has one more.
    pub(super) fn cost_increase(&self, node: NodeId) -> u64 {
        (self.halves(node) + 1) * SCALE / self.weight(node)
    }

    pub(super) fn is_up(&self, node: NodeId) -> bool {
        self.up.contains(&node)
    }

    /// Nodes that may get more replicas or leaderships now.
    pub(super) fn candidates(&self) -> impl Iterator<Item = NodeId> {
        let takes = |node: &&Node| node.takes_more() && self.up.contains(&node.id);
        self.map.nodes.values().filter(takes).map(|node| node.id)
    }

    /// How urgently the replica of a shard should leave a node; from 2 on it must.
    pub(super) fn eviction_priority(&self, group: GroupId, node: NodeId) -> u8 {
        match self.map.nodes.get(&node) {
            None => 3,
            Some(node) if node.state == State::Removing || !self.map.may_vote(group, node.id) => 3,
            Some(node) if node.lost => 2,
            Some(node) => u8::from(!self.is_up(node.id)),
        }
    }

    /// Number of different zones of these nodes. If regions are defined, one more region outweighs all zones.
    pub(super) fn zones(&self, nodes: impl IntoIterator<Item = NodeId>) -> usize {
        let zone = |node| self.map.nodes.get(&node).map_or(Zone::Own(node), zone_of);
        let region = |node| self.map.region_of(node).filter(|_| self.has_regions);
        let zones: BTreeSet<_> = nodes.into_iter().map(|node| (region(node), zone(node))).collect();
        let regions: BTreeSet<_> = zones.iter().map(|(region, _)| region).collect();
        regions.len() * (REPLICAS + 1) + zones.len()
    }
}
