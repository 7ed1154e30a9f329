//! The replicas of one group in the cluster map.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::codec::Carrier;
use crate::{Name, NodeId, ReplicaId};

/// The nodes that should have the replicas of a group. The leader changes the Raft membership to match.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Placement {
    pub replicas: BTreeMap<ReplicaId, NodeId>,
    /// Replicas that were voters in the membership that the leader reported last.
    pub voting: BTreeSet<ReplicaId>,
    /// Replicas to be removed. One is dropped when the leader has reported a membership without it; only then
    /// may its node delete its data.
    pub leaving: BTreeSet<ReplicaId>,
    /// Log index of the membership that was reported last.
    pub confirmed_index: u64,
    /// The node that should lead, if it is up and has the whole log.
    pub preferred: NodeId,
    /// An operator chose the preferred node; balancing does not change it.
    pub pinned: bool,
    /// Number of changes of this placement.
    pub epoch: u64,
    /// Set for a shard of a region.
    pub residence: Option<Residence>,
}

impl Placement {
    /// Voters that are not to be removed.
    pub fn stable_replicas(&self) -> impl Iterator<Item = (ReplicaId, NodeId)> {
        let stays = |id: &ReplicaId| self.voting.contains(id) && !self.leaving.contains(id);
        self.replicas.iter().filter(move |(id, _)| stays(id)).map(|(&id, &node)| (id, node))
    }

    /// Whether a replica is being added or removed.
    #[must_use]
    pub fn is_moving(&self) -> bool {
        !self.leaving.is_empty() || self.serving().any(|(id, _)| !self.voting.contains(&id))
    }

    /// All replicas but the standby copy.
    pub fn serving(&self) -> impl Iterator<Item = (ReplicaId, NodeId)> {
        let copy = self.copy().map(|(id, _)| id);
        self.replicas.iter().map(|(&id, &node)| (id, node)).filter(move |(id, _)| Some(*id) != copy)
    }

    /// The replica in the standby region, which does not vote.
    #[must_use]
    pub fn copy(&self) -> Option<(ReplicaId, NodeId)> {
        let copy = self.residence.as_ref()?.copy?;
        Some((copy, *self.replicas.get(&copy)?))
    }

    /// The only replica after a promotion, until it has reported that it votes.
    #[must_use]
    pub fn successor(&self) -> Option<(ReplicaId, NodeId)> {
        self.serving().next().filter(|_| self.residence.is_some() && self.voting.is_empty())
    }
}

// The released bytes have no residence. `pinned` carries it, because a `bool` is encoded like an `Option<()>`.
impl Serialize for Placement {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let Self {
            replicas,
            voting,
            leaving,
            confirmed_index,
            preferred,
            pinned,
            epoch,
            residence,
        } = self;
        let carrier = Carrier::of(pinned.then_some(&()), residence);
        (replicas, voting, leaving, confirmed_index, preferred, carrier, epoch).serialize(to)
    }
}

impl<'de> Deserialize<'de> for Placement {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let (replicas, voting, leaving, confirmed_index, preferred, carrier, epoch) =
            Deserialize::deserialize(from)?;
        let (pinned, residence) = Carrier::<(), _>::parts(carrier);
        let pinned = pinned.is_some();
        Ok(Self { replicas, voting, leaving, confirmed_index, preferred, pinned, epoch, residence })
    }
}

/// The regions in which a shard may be.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Residence {
    /// The region of its tenants.
    pub region: Name,
    pub standby: Option<Name>,
    /// The standby serves, and the region itself has the copy.
    pub is_promoted: bool,
    /// See [`Placement::copy`].
    pub copy: Option<ReplicaId>,
}

impl Residence {
    /// The region whose nodes vote and work.
    #[must_use]
    pub fn serving(&self) -> &Name {
        self.standby.as_ref().filter(|_| self.is_promoted).unwrap_or(&self.region)
    }

    /// The region that has the copy.
    #[must_use]
    pub fn following(&self) -> Option<&Name> {
        if self.is_promoted { Some(&self.region) } else { self.standby.as_ref() }
    }

    /// Whether this is the region or its standby.
    #[must_use]
    pub fn includes(&self, region: &str) -> bool {
        self.standby.iter().chain([&self.region]).any(|name| name.as_str() == region)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::{decode, encode};

    #[test]
    fn a_placement_without_a_region_keeps_its_bytes_and_one_with_a_region_is_read_back() {
        for pinned in [false, true] {
            let mut placement =
                Placement { preferred: NodeId(2), pinned, epoch: 9, ..Placement::default() };
            let none = Vec::<u8>::new();
            assert_eq!(
                encode(&placement),
                encode(&(&none, &none, &none, 0_u64, 2_u64, pinned, 9_u64))
            );
            let region = Name::parse("eu").unwrap();
            placement.residence =
                Some(Residence { region, standby: None, is_promoted: false, copy: None });
            assert_eq!(decode(&encode(&placement).unwrap()), Ok(placement));
        }
    }
}
