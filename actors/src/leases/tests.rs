//! Tests of the table of leases. The table is created at time 0.

use protocol::NodeId;

use super::*;

const WORKER: NodeInstance = NodeInstance { node: NodeId(2), incarnation: 1 };

fn table() -> Leases {
    Leases::new(Epoch(7), 0)
}

fn open(leases: &mut Leases, now_us: u64) -> NodeLease {
    NodeLease { worker: WORKER, id: leases.open(WORKER, now_us) }
}

#[test]
fn a_renewal_extends_a_lease() {
    let mut leases = table();
    let lease = open(&mut leases, 0);
    assert_eq!(leases.renew(lease, 1), Renewal::Renewed);
    assert!(leases.is_valid(lease, OWNER_LEASE_US));
}

#[test]
fn an_expired_lease_is_not_renewed() {
    let mut leases = table();
    let lease = open(&mut leases, 0);
    assert_eq!(leases.renew(lease, OWNER_LEASE_US), Renewal::Gone);
}

#[test]
fn a_lease_is_valid_only_for_its_node_and_epoch() {
    let mut leases = table();
    let lease = open(&mut leases, 0);
    let of_other_node = NodeLease { worker: NodeInstance { node: NodeId(3), ..WORKER }, ..lease };
    let of_other_epoch = NodeLease { id: LeaseId { epoch: Epoch(6), ..lease.id }, ..lease };
    let valid = [lease, of_other_node, of_other_epoch].map(|lease| leases.is_valid(lease, 0));
    assert_eq!(valid, [true, false, false]);
}

#[test]
fn a_new_lease_ends_the_earlier_one_of_its_node() {
    let mut leases = table();
    let earlier = open(&mut leases, 0);
    let newer = open(&mut leases, 0);
    assert_eq!([earlier, newer].map(|lease| leases.has_ended(lease, 0)), [true, false]);
}

#[test]
fn a_closed_lease_has_ended() {
    let mut leases = table();
    let lease = open(&mut leases, 0);
    leases.close(lease, 0);
    assert!(leases.has_ended(lease, 0));
}

#[test]
fn a_late_or_repeated_lease_request_is_rejected() {
    let mut leases = table();
    let newest = [5, 4, 5, 6].map(|request_number| leases.record_request(WORKER, request_number));
    assert_eq!(newest, [true, false, false, true]);
}

#[test]
fn a_lease_is_renewed_only_after_all_invalidations_are_confirmed() {
    let mut leases = table();
    let lease = open(&mut leases, 0);
    let frozen = [0, 1].map(|now_us| leases.freeze(lease, now_us).unwrap());
    let renewals = frozen.map(|frozen| {
        leases.thaw(frozen, Confirmation::Received);
        leases.renew(lease, 2)
    });
    assert_eq!(renewals, [Renewal::Later, Renewal::Renewed]);
}

#[test]
fn a_missing_confirmation_makes_a_lease_invalid() {
    let mut leases = table();
    let lease = open(&mut leases, 0);
    let frozen = leases.freeze(lease, 0).unwrap();
    leases.thaw(frozen, Confirmation::Missing);
    assert!(!leases.is_valid(lease, 0));
    assert_eq!(leases.renew(lease, 0), Renewal::Gone);
}

#[test]
fn a_later_invalidation_also_waits_for_a_node_that_did_not_confirm() {
    let mut leases = table();
    let lease = open(&mut leases, 0);
    let frozen = leases.freeze(lease, 0).unwrap();
    leases.thaw(frozen, Confirmation::Missing);
    assert_eq!(leases.freeze(lease, 1), Some(FrozenLease { lease, until_us: OWNER_LEASE_US }));
}

#[test]
fn a_node_that_did_not_confirm_keeps_its_quota_until_its_lease_expires() {
    let mut leases = table();
    let lease = open(&mut leases, NEW_OWNER_GRACE_US);
    let frozen = leases.freeze(lease, NEW_OWNER_GRACE_US).unwrap();
    leases.thaw(frozen, Confirmation::Missing);
    assert!(leases.without_lease(&[WORKER].into(), frozen.until_us - 1).is_empty());
    assert_eq!(leases.without_lease(&[WORKER].into(), frozen.until_us), [WORKER]);
}

#[test]
fn a_new_owner_gives_nodes_time_to_ask_for_a_lease() {
    let mut leases = table();
    assert!(leases.without_lease(&[WORKER].into(), NEW_OWNER_GRACE_US - 1).is_empty());
    assert_eq!(leases.without_lease(&[WORKER].into(), NEW_OWNER_GRACE_US), [WORKER]);
}
