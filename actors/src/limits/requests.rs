//! Answers requests about leases, quota batches and limits. Each runs in a task of its own, which waits for the quorum
//! in place of the actor.

use protocol::limits::Command;
use protocol::peer::{LeaseId, OwnerRequest, OwnerResponse};
use protocol::{Refusal, Reply, TenantId};

use super::{HeldQuota as _, LeaseRequest, RateLimits};
use crate::leases::{NodeLease, Renewal};
use crate::owned_shard::OwnedShard;
use crate::owner_request::{OwnerError, OwnerResult};

pub(crate) async fn answer(
    owned: &OwnedShard,
    limits: &RateLimits,
    request: OwnerRequest,
) -> OwnerResult {
    if let OwnerRequest::Lease { worker, request_number, held, running } = request {
        // Only a leader that a quorum still follows may grant leases.
        owned.group.wait_read_index().await?;
        return match held {
            Some(id) => renew(owned, limits, NodeLease { worker, id }).await,
            None => open(limits, LeaseRequest { worker, request_number, running }).await,
        };
    }
    if let OwnerRequest::CloseLease { worker, lease } = request {
        return close(owned, limits, NodeLease { worker, id: lease }).await;
    }
    if let OwnerRequest::AcquireQuota { lease, tenant, command } = request {
        return acquire_quota(owned, limits, lease, tenant, command).await;
    }
    owned.read(&request).await
}

async fn renew(owned: &OwnedShard, limits: &RateLimits, lease: NodeLease) -> OwnerResult {
    match limits.renew(lease).await? {
        Renewal::Renewed => Ok(OwnerResponse::Lease { id: lease.id, fresh: false }),
        Renewal::Later => Err(OwnerError::Overloaded { group: owned.group.id() }),
        Renewal::Gone => Ok(OwnerResponse::NoLease),
    }
}

async fn open(limits: &RateLimits, request: LeaseRequest) -> OwnerResult {
    let id = limits.open(request).await?;
    Ok(OwnerResponse::Lease { id, fresh: true })
}

async fn close(owned: &OwnedShard, limits: &RateLimits, lease: NodeLease) -> OwnerResult {
    if limits.is_valid(lease).await? {
        owned.release(lease.worker, Vec::new()).await?;
        limits.close(lease);
    }
    Ok(OwnerResponse::Acknowledged)
}

async fn acquire_quota(
    owned: &OwnedShard,
    limits: &RateLimits,
    id: LeaseId,
    tenant: TenantId,
    command: Command,
) -> OwnerResult {
    let Command::AcquireQuota { worker, .. } = command else {
        return Ok(OwnerResponse::Refused(Refusal::NotFound));
    };
    if !limits.is_valid(NodeLease { worker, id }).await? {
        return Ok(OwnerResponse::NoLease);
    }
    let answer = owned.propose(protocol::Command::Limits(tenant, command)).await?;
    let OwnerResponse::Applied(applied) = answer else { return Ok(answer) };
    Ok(match applied.outcome {
        Ok(Reply::QuotaBatch(batch)) => OwnerResponse::QuotaBatch(batch),
        Ok(_) => OwnerResponse::Refused(Refusal::NotFound),
        Err(refusal) => OwnerResponse::Refused(refusal),
    })
}
