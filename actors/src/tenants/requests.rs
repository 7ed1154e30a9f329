//! Answers requests about the tenants and keys of a shard. Each runs in a task of its own, which waits for the quorum
//! and for other nodes in place of the actor.

use protocol::audit::RequestInfo;
use protocol::idempotency::IdempotencyRecord;
use protocol::keys::Key;
use protocol::peer::{AdmissionMode, Caller, Invalidation, KeyView, OwnerRequest, OwnerResponse};
use protocol::plans::Limits;
use protocol::tenants::Status;
use protocol::{Command, Digest, TenantId};
use raft::state_machine::StateMachine;

use super::Tenants;
use crate::clock;
use crate::leases::{NodeLease, OWNER_LEASE_US, wait_until};
use crate::owned_shard::{OwnedShard, invalidation_of};
use crate::owner_request::{OwnerError, OwnerResult};

/// Token buckets with a smaller burst are not divided into quota batches.
const BATCH_BURST_MIN: u64 = 32;
/// Quotas with a smaller limit are not divided into quota batches.
const BATCH_WINDOW_MIN: u64 = 256;

pub(crate) async fn answer(
    owned: &OwnedShard,
    tenants: &Tenants,
    request: OwnerRequest,
) -> OwnerResult {
    if let OwnerRequest::Propose { command, idempotency, request_info } = request {
        let request_info = request_info.as_deref();
        return propose(owned, tenants, &command, idempotency.as_ref(), request_info).await;
    }
    if let OwnerRequest::LookUpKey { worker, lease, tenant, digest } = request {
        return look_up_key(owned, tenants, NodeLease { worker, id: lease }, tenant, digest).await;
    }
    owned.read(&request).await
}

/// Replicates a command. One that changes rights is answered after all nodes have dropped the keys that it invalidates.
pub(super) async fn propose(
    owned: &OwnedShard,
    tenants: &Tenants,
    command: &Command,
    idempotency: Option<&IdempotencyRecord>,
    request_info: Option<&RequestInfo>,
) -> OwnerResult {
    let answered = owned.replicate(command, idempotency, request_info).await;
    let Some(invalidation) = invalidation_of(command) else { return answered };
    match &answered {
        // Also after a refusal or a repeated request: the first one may not have been acknowledged.
        Ok(_) => invalidate(owned, tenants, invalidation).await?,
        Err(OwnerError::Unknown { .. }) => tenants.mark_undecided(invalidation),
        Err(_) => {}
    }
    answered
}

/// Invalidates the keys of a committed change, even if the actors have ended since it was proposed.
async fn invalidate(
    owned: &OwnedShard,
    tenants: &Tenants,
    invalidation: Invalidation,
) -> Result<(), OwnerError> {
    if tenants.invalidate(invalidation).await.is_ok() {
        return Ok(());
    }
    if owned.is_current() {
        // The actors have failed. Their successors in this epoch may have answered a lookup before the commit.
        return Err(OwnerError::Unknown { group: owned.group.id() });
    }
    // The leases of this epoch are no longer renewed, and the next owner starts from a state with the change.
    wait_until(clock::boot_us() + OWNER_LEASE_US).await;
    Ok(())
}

/// Looks up a key for a node with a lease. A known key needs no quorum: while the lease is valid, no other owner has
/// acknowledged a change that takes rights away. An unknown key needs one, because another owner may have created it.
async fn look_up_key(
    owned: &OwnedShard,
    tenants: &Tenants,
    lease: NodeLease,
    tenant: TenantId,
    digest: Digest,
) -> OwnerResult {
    // Registered before the state is read, so that a later change invalidates the answer.
    if !tenants.register(lease, tenant).await? {
        return Ok(OwnerResponse::NoLease);
    }
    let known = authenticate(owned, &owned.group.view(), tenant, digest);
    if known != OwnerResponse::Unknown {
        return Ok(known);
    }
    let view = owned.group.read().await?;
    Ok(authenticate(owned, &view, tenant, digest))
}

fn authenticate(
    owned: &OwnedShard,
    view: &StateMachine,
    tenant: TenantId,
    digest: Digest,
) -> OwnerResponse {
    let now = owned.clock.now();
    let Some(row) = view.tenants.get(tenant) else { return OwnerResponse::Unknown };
    let Some(key) = view.keys.find(tenant, digest, now) else { return OwnerResponse::Unknown };
    let status = row.status(now);
    let trial_ends = row.trial_ends_at.filter(|_| status == Status::Trial);
    let ends = [trial_ends, key.expires_at].into_iter().flatten().min();
    let limits = view.limits_report(tenant, Some(key.id), owned.stamp(view, tenant));
    OwnerResponse::KeyView(Box::new(KeyView {
        admission: admission(&row.limits(), key),
        limits: limits.map(|limits| limits.states).unwrap_or_default(),
        // Shard time may run 5% faster than the node's clock.
        ends_ms: ends.map(|end| end.ms_since(now) / 20 * 19),
        caller: Caller {
            tenant: row.clone(),
            status,
            key: key.id,
            key_name: key.name.to_string(),
            key_prefix: key.prefix.clone(),
            scopes: key.scopes,
        },
    }))
}

/// Selects how requests of a key are admitted. Small limits are not divided: the quota that one node holds would be
/// missing on the others.
fn admission(limits: &Limits, key: &Key) -> AdmissionMode {
    let of_key = key.limits(limits);
    let burst = |rate: Option<u64>, burst: Option<u64>| rate.map(|rate| burst.unwrap_or(rate));
    let buckets = [burst(limits.rate, limits.burst), burst(of_key.rate, of_key.burst)];
    let windows = [limits.per_minute, limits.per_day, of_key.per_minute, of_key.per_day];
    let buckets = buckets.into_iter().flatten().min();
    let windows = windows.into_iter().flatten().min();
    match (buckets, windows) {
        (None, None) => AdmissionMode::Unlimited,
        (Some(bucket), _) if bucket < BATCH_BURST_MIN => AdmissionMode::Owner,
        (_, Some(window)) if window < BATCH_WINDOW_MIN => AdmissionMode::Owner,
        _ => AdmissionMode::QuotaBatches,
    }
}
