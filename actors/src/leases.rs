//! The table of the leases that an owner has granted to the key caches of nodes. It has no clock: callers pass the time
//! of the boot clock.
//!
//! Invariants: a lease that has ended never becomes valid again. A frozen lease is not renewed, so an invalidation
//! knows how long it has to wait for a silent node.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::clock;
use protocol::jobs::NodeInstance;
use protocol::owner::Epoch;
use protocol::peer::LeaseId;

use crate::key_cache::OWNER_LEASE;

#[cfg(test)]
mod tests;

/// [`OWNER_LEASE`] in the unit of the boot clock.
pub(crate) const OWNER_LEASE_US: u64 = OWNER_LEASE.as_micros() as u64;
/// Time in which a new owner takes back nothing from nodes without a lease. Every live node that runs requests asks
/// for a lease within this time, even if it lost the lease of the predecessor.
const NEW_OWNER_GRACE_US: u64 = 2_000_000;
// Until a lease of the predecessor has expired, its node may spend quota.
const _: () = assert!(NEW_OWNER_GRACE_US >= OWNER_LEASE_US);

/// The leases that one actor has granted.
#[derive(Debug)]
pub(crate) struct Leases {
    epoch: Epoch,
    /// End of the [`NEW_OWNER_GRACE_US`].
    grace_ends_us: u64,
    /// Number of the newest lease.
    last_number: u64,
    /// Number of the newest request of each node for a new lease.
    request_numbers: BTreeMap<NodeInstance, u64>,
    leases: BTreeMap<NodeInstance, Lease>,
}

/// Names a lease and the node that holds it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct NodeLease {
    pub(crate) worker: NodeInstance,
    pub(crate) id: LeaseId,
}

/// A lease that is not renewed until [`Leases::thaw`], and the time at which it expires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FrozenLease {
    pub(crate) lease: NodeLease,
    pub(crate) until_us: u64,
}

/// Result of a request to renew a lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Renewal {
    Renewed,
    /// Not now: an invalidation is under way.
    Later,
    /// The lease does not exist.
    Gone,
}

/// Whether a node has confirmed an invalidation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Confirmation {
    Received,
    Missing,
}

#[derive(Debug)]
struct Lease {
    id: LeaseId,
    until_us: u64,
    /// Invalidations that wait for this node; meanwhile the lease is frozen.
    invalidations: u32,
    /// The node did not confirm an invalidation. It may use what it holds until the lease expires; the lease is not
    /// renewed.
    is_spoilt: bool,
}

impl Leases {
    pub(crate) fn new(epoch: Epoch, now_us: u64) -> Self {
        Self {
            epoch,
            grace_ends_us: now_us + NEW_OWNER_GRACE_US,
            last_number: 0,
            request_numbers: BTreeMap::new(),
            leases: BTreeMap::new(),
        }
    }

    /// Records a request of a node for a new lease, and returns whether it is the newest. A request that arrives late
    /// or twice would void what the node got since.
    pub(crate) fn record_request(&mut self, worker: NodeInstance, request_number: u64) -> bool {
        let newest = self.request_numbers.entry(worker).or_default();
        let is_newest = request_number > *newest;
        *newest = request_number.max(*newest);
        is_newest
    }

    /// Opens a new lease; an earlier lease of the node ends.
    pub(crate) fn open(&mut self, worker: NodeInstance, now_us: u64) -> LeaseId {
        self.last_number += 1;
        let id = LeaseId { epoch: self.epoch, number: self.last_number };
        let until_us = now_us + OWNER_LEASE_US;
        self.leases.insert(worker, Lease { id, until_us, invalidations: 0, is_spoilt: false });
        id
    }

    /// Renews a valid lease. The caller has confirmed with a quorum that it is still the owner.
    pub(crate) fn renew(&mut self, lease: NodeLease, now_us: u64) -> Renewal {
        let Some(held) = self.find_mut(lease).filter(|held| held.is_valid(now_us)) else {
            return Renewal::Gone;
        };
        if held.invalidations > 0 {
            return Renewal::Later;
        }
        held.until_us = held.until_us.max(now_us + OWNER_LEASE_US);
        Renewal::Renewed
    }

    pub(crate) fn close(&mut self, lease: NodeLease, now_us: u64) {
        if self.is_valid(lease, now_us) {
            self.leases.remove(&lease.worker);
        }
    }

    /// Whether the node may get keys and quota under this lease.
    pub(crate) fn is_valid(&self, lease: NodeLease, now_us: u64) -> bool {
        self.find(lease).is_some_and(|held| held.is_valid(now_us))
    }

    /// Whether the node has stopped using what it got under this lease.
    pub(crate) fn has_ended(&self, lease: NodeLease, now_us: u64) -> bool {
        self.find(lease).is_none_or(|held| now_us >= held.until_us)
    }

    /// Stops the renewal of a lease for one invalidation. `None` if the lease has ended.
    pub(crate) fn freeze(&mut self, lease: NodeLease, now_us: u64) -> Option<FrozenLease> {
        let held = self.find_mut(lease).filter(|held| now_us < held.until_us)?;
        held.invalidations += 1;
        Some(FrozenLease { lease, until_us: held.until_us })
    }

    /// Ends one [`Self::freeze`].
    pub(crate) fn thaw(&mut self, frozen: FrozenLease, confirmation: Confirmation) {
        let Some(held) = self.find_mut(frozen.lease) else { return };
        held.invalidations -= 1;
        held.is_spoilt |= confirmation == Confirmation::Missing;
    }

    /// Nodes among `holders` that have no lease any more, although the state still lists quota or slots for them.
    pub(crate) fn without_lease(
        &mut self,
        holders: &BTreeSet<NodeInstance>,
        now_us: u64,
    ) -> Vec<NodeInstance> {
        if now_us < self.grace_ends_us {
            return Vec::new();
        }
        self.leases.retain(|_, lease| now_us < lease.until_us);
        holders.iter().copied().filter(|holder| !self.leases.contains_key(holder)).collect()
    }

    fn find(&self, lease: NodeLease) -> Option<&Lease> {
        self.leases.get(&lease.worker).filter(|held| held.id == lease.id)
    }

    fn find_mut(&mut self, lease: NodeLease) -> Option<&mut Lease> {
        self.leases.get_mut(&lease.worker).filter(|held| held.id == lease.id)
    }
}

impl Lease {
    fn is_valid(&self, now_us: u64) -> bool {
        !self.is_spoilt && now_us < self.until_us
    }
}

/// Waits on the clock that also runs while the machine is suspended, because leases are measured on it.
pub(crate) async fn wait_until(until_us: u64) {
    loop {
        let left = until_us.saturating_sub(clock::boot_us());
        if left == 0 {
            return;
        }
        tokio::time::sleep(Duration::from_micros(left)).await;
    }
}
