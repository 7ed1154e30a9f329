//! Tests of the key cache: spending of quota batches, expiry of leases and windows, and invalidation.

use std::sync::Arc;
use std::time::Duration;

use protocol::keys::Scopes;
use protocol::limits::{Policy, Scope};
use protocol::owner::Epoch;
use protocol::peer::{AdmissionMode, Caller, KeyView, LeaseId, QuotaBatch};
use protocol::plans::{BuiltInPlan, Overrides};
use protocol::tenants::{Status, Tenant};
use protocol::{KeyId, Name, NodeId, Time};

use super::lease::NODE_LEASE;
use super::terms::tests::state;
use super::*;

const GROUP: GroupId = GroupId(3);

fn worker(node: u64) -> NodeInstance {
    NodeInstance { node: NodeId(node), incarnation: 1 }
}

fn view(tenant: u128, ends_ms: Option<u64>) -> KeyView {
    let tenant = Tenant {
        id: TenantId(tenant),
        name: Name::parse("acme").unwrap(),
        plan: BuiltInPlan::Enterprise.plan(),
        overrides: Overrides::default(),
        domain: None,
        time_zone: None,
        model: None,
        region: None,
        suspended: false,
        created_at: Time(0),
        updated_at: Time(0),
        trial_ends_at: None,
        standing: Default::default(),
        version: 1,
        ip_allow: Default::default(),
    };
    let caller = Caller {
        tenant,
        status: Status::Active,
        key: KeyId(1),
        key_name: "first".to_owned(),
        key_prefix: "sk_live_…abcd".to_owned(),
        scopes: Scopes::all(),
    };
    KeyView {
        caller,
        admission: AdmissionMode::QuotaBatches,
        limits: Vec::new(),
        ends_ms,
        restrictions: Default::default(),
    }
}

fn lease(asked_us: u64) -> Arc<GroupLease> {
    let lease = Arc::new(GroupLease::new(GROUP));
    lease.extend(LeaseId { epoch: Epoch(1), number: 1 }, Some(NodeId(1)), asked_us);
    lease
}

fn quota_batch(granted: u64) -> QuotaBatch {
    QuotaBatch {
        granted,
        voided: false,
        remaining: 0,
        tightest: None,
        denied: None,
        window_ms: None,
    }
}

fn pass(tenant: u128, lease: &Arc<GroupLease>) -> Arc<CachedKey> {
    pass_of(Digest([tenant as u8; 32]), tenant, lease)
}

fn pass_of(digest: Digest, tenant: u128, lease: &Arc<GroupLease>) -> Arc<CachedKey> {
    let (view, lease) = (view(tenant, None), Arc::clone(lease));
    let policies = Arc::new(LimitPolicies::of(&view.limits));
    Arc::new(CachedKey::new(view, policies, digest, lease, clock::boot_us()))
}

fn receive(key: &CachedKey, batch: &QuotaBatch, asked_us: u64) {
    key.receive(batch, 1, asked_us, asked_us);
}

#[test]
fn concurrent_requests_spend_each_unit_of_a_quota_batch_once() {
    let key = pass(1, &lease(clock::boot_us()));
    receive(&key, &quota_batch(10_000), clock::boot_us());
    let spent: u64 = std::thread::scope(|scope| {
        let spenders: Vec<_> = (0..4)
            .map(|_| scope.spawn(|| (0..6_000).filter(|_| key.spend(1).is_some()).count() as u64))
            .collect();
        spenders.into_iter().map(|spender| spender.join().unwrap()).sum()
    });
    assert_eq!((spent, key.remaining()), (10_000, 0));
}

#[test]
fn nothing_is_admitted_by_a_lease_that_is_over() {
    let over = clock::boot_us() - NODE_LEASE.as_micros() as u64;
    let key = pass(1, &lease(over));
    receive(&key, &quota_batch(5), clock::boot_us());
    assert!(key.spend(1).is_none());
    // After a renewal the rest of the quota batch is valid again: the owner has kept it reserved.
    key.lease.extend(LeaseId { epoch: Epoch(1), number: 1 }, None, clock::boot_us());
    assert!(key.spend(1).is_some());
    key.revoke();
    assert!(key.spend(1).is_none());
}

#[test]
fn the_end_of_a_window_voids_its_quota_batch() {
    let key = pass(1, &lease(clock::boot_us()));
    let windowed = QuotaBatch { window_ms: Some(1_000), ..quota_batch(5) };
    receive(&key, &windowed, clock::boot_us() - 950_001);
    assert!(key.spend(1).is_none());
    receive(&key, &windowed, clock::boot_us());
    assert!(key.spend(1).is_some());
}

#[test]
fn the_end_of_a_window_is_asked_for_ahead_until_it_is_near_and_then_waited_for() {
    let key = pass(1, &lease(clock::boot_us()));
    let asked_us = clock::boot_us();
    let windowed = |ms: u64| QuotaBatch { window_ms: Some(ms), ..quota_batch(100) };
    receive(&key, &windowed(1_000), asked_us);
    assert_eq!(key.window_over_in(asked_us + 960_000), Some(Duration::from_millis(40)));
    assert_eq!(key.window_over_in(asked_us + 940_000), None, "the slab is good");
    assert_eq!(key.window_over_in(asked_us + 1_000_000), None, "the window is over");
    assert!(key.spend(1).is_some() && !key.is_ending());
    receive(&key, &windowed(1_000), clock::boot_us() - 860_000);
    assert!(key.spend(1).is_some() && key.is_ending());
    receive(&key, &windowed(49), clock::boot_us() - 30_000);
    assert!(key.spend(1).is_some() && !key.is_ending());
    receive(&key, &quota_batch(100), clock::boot_us());
    assert!(key.spend(1).is_some() && !key.is_ending());
}

#[test]
fn a_view_that_was_invalidated_on_its_way_is_not_cached() {
    let key_cache = KeyCache::new(worker(1));
    let lease = lease(clock::boot_us());
    for tenant in [Some(TenantId(1)), None] {
        let fence = key_cache.inner.table.fence(GROUP, TenantId(1));
        key_cache.invalidate(GROUP, Invalidation { tenant });
        assert!(key_cache.inner.table.insert(fence, pass(1, &lease)).is_none());
    }
    let fence = key_cache.inner.table.fence(GROUP, TenantId(1));
    let first = key_cache.inner.table.insert(fence, pass(1, &lease)).unwrap();
    // Of two keys that were fetched at once, the first serves both.
    let second = key_cache.inner.table.insert(fence, pass(1, &lease)).unwrap();
    assert!(Arc::ptr_eq(&first, &second));
    assert_eq!(key_cache.held(), 1);
}

#[test]
fn invalidations_of_other_tenants_and_groups_do_not_hold_a_view_up() {
    let key_cache = KeyCache::new(worker(1));
    let fence = key_cache.inner.table.fence(GROUP, TenantId(1));
    key_cache.invalidate(GROUP, Invalidation { tenant: Some(TenantId(9)) });
    key_cache.invalidate(GroupId(4), Invalidation { tenant: None });
    assert!(key_cache.inner.table.insert(fence, pass(1, &lease(clock::boot_us()))).is_some());
}

#[test]
fn digests_that_agree_in_the_bytes_of_the_table_are_not_mistaken() {
    let key_cache = KeyCache::new(worker(1));
    let lease = lease(clock::boot_us());
    let (one, mut other) = ([7; 32], [7; 32]);
    other[8] = 8;
    let first = pass_of(Digest(one), 1, &lease);
    let table = &key_cache.inner.table;
    assert!(table.insert(0, Arc::clone(&first)).is_some());
    assert!(table.get(&Digest(other)).is_none());
    let second = table.insert(0, pass_of(Digest(other), 2, &lease)).unwrap();
    assert!(Arc::ptr_eq(&second, &table.get(&Digest(other)).unwrap()));
    // The first key was evicted, and its quota will be returned.
    assert!(first.is_revoked() && table.get(&Digest(one)).is_none());
    assert_eq!(table.take_evicted().len(), 1);
}

#[test]
fn cached_keys_share_equal_limits_up_to_a_bound() {
    let key_cache = KeyCache::new(worker(1));
    let share = |limit: u64| {
        key_cache.inner.table.share(LimitPolicies::of(&[state(
            Policy::PerDay,
            Scope::Tenant,
            limit,
        )]))
    };
    let first = share(0);
    assert!(Arc::ptr_eq(&first, &share(0)));
    (1..10_000).for_each(|number| drop(share(number)));
    assert!(Arc::ptr_eq(&first, &share(0)), "what is used is kept");
}

#[tokio::test]
async fn only_invalidated_keys_are_dropped() {
    let key_cache = KeyCache::new(worker(1));
    let lease = lease(clock::boot_us());
    let keys: Vec<_> = (1..=3).map(|tenant| pass(tenant, &lease)).collect();
    for key in &keys {
        assert!(key_cache.inner.table.insert(0, Arc::clone(key)).is_some());
    }
    key_cache.invalidate(GroupId(4), Invalidation { tenant: None });
    assert_eq!(key_cache.held(), 3);
    key_cache.invalidate(GROUP, Invalidation { tenant: Some(TenantId(2)) });
    let dead: Vec<_> = keys.iter().map(|key| key.is_revoked()).collect();
    assert_eq!(dead, [false, true, false]);
    key_cache.invalidate(GROUP, Invalidation { tenant: None });
    assert_eq!(key_cache.held(), 0);
}
