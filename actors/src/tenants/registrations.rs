//! The tenants whose keys each node may have cached. Invariant: a node has only the registrations of its newest lease,
//! because it empties its key cache before it asks for a new one.

use std::collections::{BTreeMap, BTreeSet};

use protocol::TenantId;
use protocol::jobs::NodeInstance;
use protocol::peer::Invalidation;

use crate::leases::NodeLease;

/// The registrations of all key caches for one shard.
#[derive(Debug, Default)]
pub(super) struct Registrations {
    caches: BTreeMap<NodeInstance, Cache>,
}

/// Result of a registration.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Registration {
    Added,
    /// Added as the first of its lease. `others` are the registered leases of other nodes, which may have ended.
    FirstOfLease {
        others: Vec<NodeLease>,
    },
    /// Not added: a newer lease of the node has replaced this one.
    Replaced,
}

#[derive(Debug)]
struct Cache {
    lease: NodeLease,
    tenants: BTreeSet<TenantId>,
}

impl Registrations {
    /// Registers a tenant. All leases must come from one table, which numbers them in ascending order.
    pub(super) fn add(&mut self, lease: NodeLease, tenant: TenantId) -> Registration {
        if let Some(cache) = self.caches.get_mut(&lease.worker) {
            if cache.lease == lease {
                cache.tenants.insert(tenant);
                return Registration::Added;
            }
            if cache.lease.id.number > lease.id.number {
                return Registration::Replaced;
            }
        }
        self.caches.insert(lease.worker, Cache { lease, tenants: BTreeSet::from([tenant]) });
        let leases = self.caches.values().map(|cache| cache.lease);
        Registration::FirstOfLease { others: leases.filter(|&other| other != lease).collect() }
    }

    /// Drops the registrations of leases that have ended.
    pub(super) fn forget(&mut self, ended: &[NodeLease]) {
        self.caches.retain(|_, cache| !ended.contains(&cache.lease));
    }

    /// The leases under which nodes may have cached keys that the invalidation names.
    pub(super) fn holders(&self, invalidation: Invalidation) -> Vec<NodeLease> {
        let holds = |cache: &&Cache| {
            invalidation.tenant.is_none_or(|tenant| cache.tenants.contains(&tenant))
        };
        self.caches.values().filter(holds).map(|cache| cache.lease).collect()
    }
}

#[cfg(test)]
mod tests {
    use protocol::owner::Epoch;
    use protocol::peer::LeaseId;

    use super::*;
    use crate::limits::tests::worker;

    const ALL: Invalidation = Invalidation { tenant: None };

    fn lease(node: u64, number: u64) -> NodeLease {
        NodeLease { worker: worker(node), id: LeaseId { epoch: Epoch(7), number } }
    }

    fn of(tenant: u128) -> Invalidation {
        Invalidation { tenant: Some(TenantId(tenant)) }
    }

    fn two_nodes() -> Registrations {
        let mut registrations = Registrations::default();
        registrations.add(lease(1, 1), TenantId(5));
        registrations.add(lease(2, 2), TenantId(6));
        registrations
    }

    #[test]
    fn an_invalidation_of_a_tenant_names_only_its_holders() {
        assert_eq!(two_nodes().holders(of(6)), [lease(2, 2)]);
    }

    #[test]
    fn an_invalidation_of_all_tenants_names_every_holder() {
        assert_eq!(two_nodes().holders(ALL), [lease(1, 1), lease(2, 2)]);
    }

    #[test]
    fn a_new_lease_drops_the_tenants_of_the_earlier_one() {
        let mut registrations = two_nodes();
        registrations.add(lease(1, 3), TenantId(7));
        assert!(registrations.holders(of(5)).is_empty());
    }

    #[test]
    fn a_late_registration_leaves_those_of_a_newer_lease() {
        let mut registrations = two_nodes();
        assert_eq!(registrations.add(lease(2, 1), TenantId(7)), Registration::Replaced);
        assert_eq!(registrations.holders(of(6)), [lease(2, 2)]);
    }

    #[test]
    fn forgetting_a_lease_spares_a_newer_one_of_its_node() {
        let mut registrations = two_nodes();
        registrations.add(lease(1, 3), TenantId(5));
        registrations.forget(&[lease(1, 1), lease(2, 2)]);
        assert_eq!(registrations.holders(ALL), [lease(1, 3)]);
    }
}
