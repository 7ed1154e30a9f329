//! Regions: constraints on the nodes that may store and serve a shard. A region is defined once it has a shard.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{ClusterMap, Node, Placement, REPLICAS, Residence, State};
use crate::{Digest, GroupId, Name, NodeId, ReplicaId, TenantId};

/// The label that names the region of a node.
pub const REGION: &str = "region";
/// Bits of a tenant's id that are random, and decide its shard.
const RANDOM: u128 = 0x3fff_ffff_ffff_ffff;

/// A command that changes regions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RegionCommand {
    /// Adds shards to a region and sets its standby. Rejected unless it has `total` shards afterwards.
    Define { region: Name, standby: Option<Name>, added: BTreeSet<GroupId>, total: u32 },
    /// Adds the standby copy of a shard.
    AddCopy { group: GroupId, node: NodeId },
    /// Lets `to` serve these regions. A shard with a successor gives up all its other replicas at once. The others
    /// move replica by replica, and lose nothing.
    Promote { to: Name, regions: BTreeSet<Name>, successors: BTreeMap<GroupId, ReplicaId> },
}

impl Node {
    /// Value of the label [`REGION`], if there is one.
    #[must_use]
    pub fn region(&self) -> Option<&str> {
        self.label(REGION)
    }
}

impl ClusterMap {
    /// Whether any region is defined.
    #[must_use]
    pub fn has_regions(&self) -> bool {
        self.groups.values().any(|placement| placement.residence.is_some())
    }

    /// The defined regions, each with the residence of one of its shards.
    #[must_use]
    pub fn regions(&self) -> BTreeMap<&Name, &Residence> {
        let all = self.groups.values().filter_map(|placement| placement.residence.as_ref());
        all.map(|residence| (&residence.region, residence)).collect()
    }

    /// The shards of a region, or those without one.
    pub fn shards_in(&self, region: Option<&Name>) -> impl Iterator<Item = (GroupId, &Placement)> {
        self.shards().filter(move |(_, at)| at.residence.as_ref().map(|it| &it.region) == region)
    }

    #[must_use]
    pub fn residence(&self, group: GroupId) -> Option<&Residence> {
        self.groups.get(&group)?.residence.as_ref()
    }

    #[must_use]
    pub fn region_of(&self, node: NodeId) -> Option<&str> {
        self.nodes.get(&node)?.region()
    }

    /// The shards with parts of the [directory](TenantId::directory_of), which the tenants of all regions need.
    #[must_use]
    pub fn directory_shards(&self) -> BTreeSet<GroupId> {
        let parts = (0..=u8::MAX).map(|first| TenantId::directory_of(&Digest([first; 32])));
        parts.map(|part| self.shard_of(part)).collect()
    }

    /// Whether a node may have a voter of a group.
    #[must_use]
    pub fn may_vote(&self, group: GroupId, node: NodeId) -> bool {
        self.residence(group).is_none_or(|it| self.region_of(node) == Some(it.serving().as_str()))
    }

    /// Whether a node may have content of a group.
    #[must_use]
    pub fn may_store(&self, group: GroupId, node: NodeId) -> bool {
        let region = || self.region_of(node);
        self.residence(group).is_none_or(|it| region().is_some_and(|region| it.includes(region)))
    }

    /// Whether a node answers the requests and runs the tasks of a group. A cluster that was restored on a node without
    /// the label has no other place for them than its replicas.
    #[must_use]
    pub fn may_serve(&self, group: GroupId, node: NodeId) -> bool {
        self.may_vote(group, node)
            || self.replica_on(group, node).is_some()
                && !self.nodes.keys().any(|&other| self.may_vote(group, other))
    }

    /// Whether two nodes may score and cache for each other.
    #[must_use]
    pub fn are_near(&self, one: NodeId, other: NodeId) -> bool {
        !self.has_regions() || self.region_of(one) == self.region_of(other)
    }

    /// The number of voters that a shard should have.
    #[must_use]
    pub fn replicas_wanted(&self, group: GroupId) -> usize {
        let stays = |node: &&Node| node.state != State::Removing && self.may_vote(group, node.id);
        self.nodes.values().filter(stays).take(REPLICAS).count().max(1)
    }

    /// Whether every replica of a shard is where its content may be.
    #[must_use]
    pub fn is_resident(&self, group: GroupId) -> bool {
        let mut nodes = self.groups.get(&group).into_iter().flat_map(|at| at.replicas.values());
        nodes.all(|&node| self.may_store(group, node))
    }

    /// Draws the random half of an id again until it falls on a shard of a region, or on one without a region. The same
    /// half gives the same shard. `None` if there is no such shard.
    #[must_use]
    pub fn tenant_id_in(&self, region: Option<&Name>, first: TenantId) -> Option<TenantId> {
        let shards: BTreeSet<GroupId> = self.shards_in(region).map(|(group, _)| group).collect();
        let next = |&TenantId(id): &TenantId| {
            let digest = Digest::of((id & RANDOM).to_be_bytes()).0;
            Some(TenantId(id & !RANDOM | u128::from_be_bytes(*digest.first_chunk()?) & RANDOM))
        };
        let first = Some(first).filter(|_| !shards.is_empty());
        std::iter::successors(first, next).find(|&id| shards.contains(&self.shard_of(id)))
    }
}
