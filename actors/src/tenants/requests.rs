//! Answers requests about the tenants and keys of a shard. Each runs in a task of its own, which waits for the quorum
//! and for other nodes in place of the actor.

use base::clock;
use protocol::audit::RequestInfo;
use protocol::idempotency::IdempotencyRecord;
use protocol::peer::{Invalidation, OwnerRequest, OwnerResponse};
use protocol::{Command, TenantId};

use super::Tenants;
use super::callers::{self, Credential};
use crate::leases::{NodeLease, OWNER_LEASE_US, wait_until};
use crate::owned_shard::{OwnedShard, invalidation_of};
use crate::owner_request::{OwnerError, OwnerResult};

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
        let lease = NodeLease { worker, id: lease };
        return look_up(owned, tenants, lease, tenant, Credential::Key(digest)).await;
    }
    if let OwnerRequest::LookUpSession { worker, lease, tenant, session } = request {
        let lease = NodeLease { worker, id: lease };
        return look_up(owned, tenants, lease, tenant, Credential::Session(session)).await;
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
    let answered = owned.replicate(command, idempotency, request_info, &[]).await;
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

/// Looks up a credential for a node with a lease. A known one needs no quorum: while the lease is valid, no other owner
/// has acknowledged a change that takes rights away. An unknown one needs it, because another owner may have created it.
async fn look_up(
    owned: &OwnedShard,
    tenants: &Tenants,
    lease: NodeLease,
    tenant: TenantId,
    credential: Credential,
) -> OwnerResult {
    // Registered before the state is read, so that a later change invalidates the answer.
    if !tenants.register(lease, tenant).await? {
        return Ok(OwnerResponse::NoLease);
    }
    let known = callers::find(owned, &owned.group.view(), tenant, &credential);
    if let Some(known) = known {
        return Ok(known);
    }
    let view = owned.group.read().await?;
    Ok(callers::find(owned, &view, tenant, &credential).unwrap_or(OwnerResponse::Unknown))
}
