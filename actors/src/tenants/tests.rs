//! Tests of registrations and invalidations with both actors. Node 1 is the owner; other nodes never confirm.

use std::time::Instant;

use super::*;
use crate::leases::Renewal;
use crate::limits::tests::{Fixture, GROUP, worker};

const TENANT: TenantId = TenantId(5);
const OF_TENANT: Invalidation = Invalidation { tenant: Some(TENANT) };
const OF_ALL: Invalidation = Invalidation { tenant: None };

async fn start(fixture: &Fixture, since_last_lease: Duration) -> Tenants {
    let (actor, _) = Actor::spawn(None, TenantActor, Start { since_last_lease }).await.unwrap();
    Tenants::new(GROUP, actor, fixture.limits.clone(), KeyCache::new(worker(1)))
}

/// An owner whose predecessor has no leases any more, and a node that caches keys of [`TENANT`].
struct Registered {
    fixture: Fixture,
    tenants: Tenants,
    lease: NodeLease,
}

async fn registered(node: u64) -> Registered {
    let mut fixture = Fixture::start().await;
    let tenants = start(&fixture, OWNER_LEASE).await;
    let lease = fixture.open(worker(node)).await;
    assert_eq!(tenants.register(lease, TENANT).await, Ok(true));
    Registered { fixture, tenants, lease }
}

#[tokio::test]
async fn a_node_that_confirms_an_invalidation_keeps_its_lease() {
    let Registered { fixture, tenants, lease } = registered(1).await;
    tenants.invalidate(OF_TENANT).await.unwrap();
    assert_eq!(fixture.limits.renew(lease).await, Ok(Renewal::Renewed));
}

#[tokio::test]
async fn an_invalidation_waits_until_the_lease_of_a_silent_node_has_ended() {
    let Registered { fixture, tenants, lease } = registered(2).await;
    tenants.invalidate(OF_TENANT).await.unwrap();
    assert_eq!(fixture.limits.ended(vec![lease]).await, Ok(vec![lease]));
}

#[tokio::test]
async fn an_invalidation_skips_a_node_that_caches_only_other_tenants() {
    let Registered { fixture, tenants, lease } = registered(2).await;
    tenants.invalidate(Invalidation { tenant: Some(TenantId(6)) }).await.unwrap();
    assert_eq!(fixture.limits.renew(lease).await, Ok(Renewal::Renewed));
}

#[tokio::test]
async fn a_slow_invalidation_delays_no_registration() {
    let Registered { mut fixture, tenants, lease: silent } = registered(2).await;
    let invalidating = tenants.clone();
    let invalidation = tokio::spawn(async move { invalidating.invalidate(OF_TENANT).await });
    while fixture.limits.is_valid(silent).await.unwrap() {
        tokio::task::yield_now().await;
    }
    let lease = fixture.open(worker(1)).await;
    assert_eq!(tenants.register(lease, TENANT).await, Ok(true));
    assert!(!invalidation.is_finished());
}

#[tokio::test]
async fn a_closed_lease_registers_nothing() {
    let Registered { fixture, tenants, lease } = registered(2).await;
    fixture.limits.close(lease);
    assert_eq!(tenants.register(lease, TENANT).await, Ok(false));
}

#[tokio::test]
async fn a_new_lease_drops_the_registrations_of_ended_ones() {
    let Registered { mut fixture, tenants, lease: ended } = registered(2).await;
    fixture.limits.close(ended);
    let lease = fixture.open(worker(3)).await;
    tenants.register(lease, TENANT).await.unwrap();
    let holders = tenants.actor.call(|reply| Message::Invalidate(OF_ALL, reply)).await.unwrap();
    assert_eq!(holders.leases, [lease]);
}

#[tokio::test]
async fn an_invalidation_fails_without_the_actor_of_the_leases() {
    let Registered { fixture, tenants, .. } = registered(2).await;
    fixture.kill().await;
    let error = OwnerError::NotOwner { group: GROUP, leader: None };
    assert_eq!(tenants.invalidate(OF_TENANT).await, Err(error));
}

#[tokio::test]
async fn a_restarted_actor_waits_for_a_whole_lease() {
    let fixture = Fixture::start().await;
    let begun = Instant::now();
    start(&fixture, Duration::ZERO).await.invalidate(OF_ALL).await.unwrap();
    // The boot clock is read in whole microseconds.
    assert!(begun.elapsed() + Duration::from_micros(1) >= OWNER_LEASE);
}

#[tokio::test]
async fn a_new_owner_waits_only_for_the_rest_of_earlier_leases() {
    const LEFT: Duration = Duration::from_millis(100);
    let fixture = Fixture::start().await;
    let begun = Instant::now();
    start(&fixture, OWNER_LEASE - LEFT).await.invalidate(OF_ALL).await.unwrap();
    let took = begun.elapsed() + Duration::from_micros(1);
    assert!((LEFT..OWNER_LEASE).contains(&took), "{took:?}");
}

#[tokio::test]
async fn undecided_changes_of_a_tenant_share_one_invalidation() {
    let tenants = start(&Fixture::start().await, OWNER_LEASE).await;
    tenants.mark_undecided(OF_TENANT);
    tenants.mark_undecided(OF_TENANT);
    assert_eq!(tenants.take_undecided().await, Ok(vec![OF_TENANT]));
}

#[tokio::test]
async fn an_undecided_change_wakes_the_task_that_waits_for_one() {
    let tenants = start(&Fixture::start().await, OWNER_LEASE).await;
    let (reply, taken) = tokio::sync::oneshot::channel();
    tenants.actor.cast(Message::TakeUndecided(reply));
    tenants.mark_undecided(OF_ALL);
    assert_eq!(taken.await, Ok(vec![OF_ALL]));
}
