//! The owner's side of leases: which nodes cache keys of which tenants, and their invalidation.
//!
//! Invariant: a change is acknowledged only after every node that caches keys of the tenant has dropped them, or its
//! lease has expired. A new owner does not know the leases of its predecessor, so it waits until all of them must
//! have expired. It knows that time: a quorum confirmed those leases before they were granted, and the voters that
//! elected the new owner reported when they last heard from a leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

use futures::future::join_all;
use protocol::jobs::NodeInstance;
use protocol::owner::Epoch;
use protocol::peer::{Invalidation, LeaseId};
use protocol::{GroupId, TenantId};

use crate::clock;
use crate::key_cache::{KeyCache, OWNER_LEASE};
use crate::metrics::metrics;

/// Time in which a new owner takes back nothing from nodes without a lease. Every live node that runs requests asks
/// for a lease within this time, even if it lost the lease of the predecessor.
const NEW_OWNER_GRACE: Duration = Duration::from_secs(2);

/// The leases that an owner has granted in one epoch.
#[derive(Debug)]
pub(crate) struct Leases {
    group: GroupId,
    epoch: Epoch,
    /// Time at which every lease of an earlier owner has expired.
    exclusive_from_us: u64,
    /// End of the [`NEW_OWNER_GRACE`].
    grace_ends_us: u64,
    key_cache: KeyCache,
    state: Mutex<State>,
    /// Held while a lease is opened, because the node's earlier quota is freed first.
    pub(crate) opening: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct State {
    last: u64,
    /// Number of the newest request of each node for a new lease.
    request_numbers: BTreeMap<NodeInstance, u64>,
    /// Tenants with changes whose proposers stopped waiting, so it is unknown whether they are committed. `None`
    /// stands for all tenants.
    undecided: BTreeSet<Option<TenantId>>,
    leases: BTreeMap<NodeInstance, Lease>,
}

/// The lease of one node, and the tenants whose keys that node may have cached.
#[derive(Debug)]
struct Lease {
    number: u64,
    until_us: u64,
    tenants: BTreeSet<TenantId>,
    /// Invalidations that wait for this node; meanwhile the lease is not renewed.
    invalidations: u32,
    /// The node did not confirm an invalidation. It may use what it holds until the lease expires; the lease is not
    /// renewed.
    spoilt: bool,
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

impl Leases {
    /// `since_leader` is the time for which no earlier owner can have had a quorum.
    pub(crate) fn new(
        group: GroupId,
        epoch: Epoch,
        since_leader: Duration,
        key_cache: KeyCache,
    ) -> Self {
        let left = OWNER_LEASE.saturating_sub(since_leader);
        let now_us = clock::boot_us();
        let exclusive_from_us = now_us + left.as_micros() as u64;
        let grace_ends_us = now_us + NEW_OWNER_GRACE.max(left).as_micros() as u64;
        let (state, opening) = (Mutex::default(), tokio::sync::Mutex::default());
        Self { group, epoch, exclusive_from_us, grace_ends_us, key_cache, state, opening }
    }

    /// Whether this is the newest request of a node for a new lease. A request that arrives late or twice would void
    /// what the node got since.
    pub(crate) fn is_newest(&self, worker: NodeInstance, request_number: u64) -> bool {
        let mut state = self.state();
        let newest = state.request_numbers.entry(worker).or_default();
        let newer = request_number > *newest;
        *newest = request_number.max(*newest);
        newer
    }

    /// Opens a new lease; an earlier lease of the node ends.
    pub(crate) fn open(&self, worker: NodeInstance) -> LeaseId {
        let mut state = self.state();
        state.last += 1;
        let number = state.last;
        let lease = Lease {
            number,
            until_us: ends(),
            tenants: BTreeSet::new(),
            invalidations: 0,
            spoilt: false,
        };
        state.leases.insert(worker, lease);
        LeaseId { epoch: self.epoch, number }
    }

    /// Renews a valid lease. The caller has confirmed with a quorum that it is still the owner.
    pub(crate) fn renew(&self, worker: NodeInstance, id: LeaseId) -> Renewal {
        let mut state = self.state();
        let Some(lease) = self.lease(&mut state, worker, id) else { return Renewal::Gone };
        if lease.invalidations > 0 {
            return Renewal::Later;
        }
        lease.until_us = lease.until_us.max(ends());
        Renewal::Renewed
    }

    pub(crate) fn close(&self, worker: NodeInstance, id: LeaseId) {
        let mut state = self.state();
        if self.lease(&mut state, worker, id).is_some() {
            state.leases.remove(&worker);
        }
    }

    /// Records that the node is about to get data of the tenant. False without a valid lease.
    pub(crate) fn record(&self, worker: NodeInstance, id: LeaseId, tenant: TenantId) -> bool {
        let mut state = self.state();
        let Some(lease) = self.lease(&mut state, worker, id) else { return false };
        lease.tenants.insert(tenant);
        true
    }

    /// Whether the lease is valid.
    pub(crate) fn holds(&self, worker: NodeInstance, id: LeaseId) -> bool {
        self.lease(&mut self.state(), worker, id).is_some()
    }

    /// Nodes among `holders` that have no lease any more, although the state still lists quota or slots for them.
    pub(crate) fn without_lease(&self, holders: &BTreeSet<NodeInstance>) -> Vec<NodeInstance> {
        let now_us = clock::boot_us();
        if now_us < self.grace_ends_us {
            return Vec::new();
        }
        let mut state = self.state();
        state.leases.retain(|_, lease| now_us < lease.until_us);
        holders.iter().copied().filter(|holder| !state.leases.contains_key(holder)).collect()
    }

    /// Records a change that may be committed after its proposer stopped waiting.
    pub(crate) fn mark_undecided(&self, tenant: Option<TenantId>) {
        self.state().undecided.insert(tenant);
    }

    /// Takes the tenants of [`Self::mark_undecided`], to invalidate their keys when the changes are decided.
    pub(crate) fn take_undecided(&self) -> BTreeSet<Option<TenantId>> {
        std::mem::take(&mut self.state().undecided)
    }

    /// Invalidates the cached keys of a tenant, or of all tenants. Returns when no node holds one that is older than
    /// this call.
    pub(crate) async fn invalidate(&self, tenant: Option<TenantId>) {
        let timer = metrics().invalidation_seconds.start_timer();
        let begun_us = clock::boot_us();
        let holders: Vec<(NodeInstance, u64, u64)> = {
            let mut state = self.state();
            let holds = |lease: &Lease| tenant.is_none_or(|tenant| lease.tenants.contains(&tenant));
            let live = state.leases.iter_mut();
            let live = live.filter(|(_, lease)| begun_us < lease.until_us && holds(lease));
            let frozen = live.map(|(&worker, lease)| {
                lease.invalidations += 1;
                (worker, lease.number, lease.until_us)
            });
            frozen.collect()
        };
        join_all(holders.into_iter().map(|holder| self.invalidate_on(holder, tenant))).await;
        wait_until(self.exclusive_from_us).await;
        timer.observe_duration();
    }

    async fn invalidate_on(
        &self,
        (worker, number, until_us): (NodeInstance, u64, u64),
        tenant: Option<TenantId>,
    ) {
        let left = Duration::from_micros(until_us.saturating_sub(clock::boot_us()));
        let dropped = self.key_cache.invalidate_on(worker, self.group, Invalidation { tenant });
        let confirmed = tokio::time::timeout(left, dropped).await.unwrap_or(false);
        self.invalidated(worker, number, confirmed);
        if !confirmed {
            wait_until(until_us).await;
        }
    }

    fn invalidated(&self, worker: NodeInstance, number: u64, confirmed: bool) {
        let mut state = self.state();
        let lease = state.leases.get_mut(&worker).filter(|lease| lease.number == number);
        let Some(lease) = lease else { return };
        lease.invalidations -= 1;
        lease.spoilt |= !confirmed;
    }

    /// Returns when nodes without a lease have had time to ask for one.
    #[cfg(test)]
    pub(crate) async fn wait_for_grace(&self) {
        wait_until(self.grace_ends_us).await;
    }

    fn lease<'a>(
        &self,
        state: &'a mut State,
        worker: NodeInstance,
        id: LeaseId,
    ) -> Option<&'a mut Lease> {
        let now_us = clock::boot_us();
        let lease = state.leases.get_mut(&worker)?;
        let known = id.epoch == self.epoch && id.number == lease.number;
        (known && !lease.spoilt && now_us < lease.until_us).then_some(lease)
    }

    fn state(&self) -> std::sync::MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(|_| std::process::abort())
    }
}

fn ends() -> u64 {
    clock::boot_us() + OWNER_LEASE.as_micros() as u64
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

#[cfg(test)]
mod tests {
    use protocol::NodeId;

    use super::*;

    #[tokio::test]
    async fn a_node_that_did_not_confirm_holds_what_it_holds_until_its_time_is_over() {
        let me = NodeInstance { node: NodeId(1), incarnation: 1 };
        let other = NodeInstance { node: NodeId(2), incarnation: 1 };
        let leases = Leases::new(GroupId(3), Epoch(7), Duration::ZERO, KeyCache::new(me));
        leases.invalidate(None).await;
        let id = leases.open(other);
        leases.state().leases.get_mut(&other).unwrap().invalidations = 1;
        leases.invalidated(other, id.number, false);
        assert!(!leases.holds(other, id) && leases.renew(other, id) == Renewal::Gone);
        assert!(leases.without_lease(&[other].into()).is_empty(), "it may still spend");
        wait_until(clock::boot_us() + OWNER_LEASE.as_micros() as u64).await;
        assert_eq!(leases.without_lease(&[other].into()), [other]);
    }

    #[tokio::test]
    async fn a_live_node_has_time_to_report_its_requests_after_any_time_without_a_leader() {
        let [me, other] = [1, 2].map(|node| NodeInstance { node: NodeId(node), incarnation: 1 });
        let leases = Leases::new(GroupId(3), Epoch(7), OWNER_LEASE, KeyCache::new(me));
        assert!(leases.without_lease(&[other].into()).is_empty());
        leases.wait_for_grace().await;
        assert_eq!(leases.without_lease(&[other].into()), [other]);
    }

    #[test]
    fn a_late_or_repeated_lease_request_is_rejected() {
        let me = NodeInstance { node: NodeId(1), incarnation: 1 };
        let leases = Leases::new(GroupId(3), Epoch(7), Duration::ZERO, KeyCache::new(me));
        let newest = [5, 4, 5, 6].map(|request_number| leases.is_newest(me, request_number));
        assert_eq!(newest, [true, false, false, true]);
    }
}
