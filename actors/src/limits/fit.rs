//! Refuses requests that can never fit into the limits of a tenant, however long the caller waits.
//!
//! The owner checks this before it proposes, because replicas must decide alike whatever build wrote an entry.

use protocol::idempotency::IdempotencyRecord;
use protocol::jobs::{self, Status, TaskSpec};
use protocol::peer::never_fits;
use protocol::records::Admission;
use protocol::{Command, KeyId, Refusal, TenantId, tenants, usage};
use raft::state_machine::StateMachine;

use crate::owned_shard::OwnedShard;
use crate::owner_request::OwnerError;

/// The refusal of a command that can never fit. A repeated request gets its first response instead.
pub(crate) async fn refuse(
    owned: &OwnedShard,
    command: &Command,
    idempotency: Option<&IdempotencyRecord>,
) -> Result<Option<Refusal>, OwnerError> {
    let is_refused = look(owned, &owned.group.view(), command, idempotency).is_some();
    if !is_refused {
        return Ok(None);
    }
    // Another node may own the shard by now, and the tenant may have another plan, so this read confirms the refusal.
    let view = owned.group.read().await?;
    Ok(look(owned, &view, command, idempotency))
}

fn look(
    owned: &OwnedShard,
    view: &StateMachine,
    command: &Command,
    idempotency: Option<&IdempotencyRecord>,
) -> Option<Refusal> {
    let (tenant, key, documents) = taken(view, command)?;
    let now = owned.stamp(view, tenant);
    let status = view.tenants.get(tenant)?.status(now.time);
    let may_work = matches!(status, tenants::Status::Trial | tenants::Status::Active);
    let is_repeated =
        || idempotency.is_some_and(|idempotency| view.idempotency.find(idempotency).is_some());
    let refusal = never_fits(&view.limits_report(tenant, Some(key), now)?.states, documents);
    refusal.filter(|_| may_work && !is_repeated())
}

/// Tenant and key that pay for a command, and the number of documents that it adds to the month.
fn taken(view: &StateMachine, command: &Command) -> Option<(TenantId, KeyId, u64)> {
    use jobs::Command::{Enqueue, EnqueueWithDetails, Retry, Submit};
    if let Command::Usage(
        tenant,
        usage::Command::Scan { documents, billing, .. }
        | usage::Command::Extract { pages: documents, billing, .. },
    ) = command
    {
        return Some((*tenant, billing.key?, u64::from(*documents)));
    }
    if let Command::Transact(tenant, transaction) = command
        && let Admission::Request { billing, units } = transaction.admission
    {
        return Some((*tenant, billing.key?, units));
    }
    let (tenant, command) = command.job()?;
    if let Submit { tasks, billing, .. }
    | Enqueue { tasks, billing, .. }
    | EnqueueWithDetails { tasks, billing, .. } = command
    {
        return Some((*tenant, billing.key?, documents(tasks)));
    }
    let Retry { job, billing, .. } = command else { return None };
    // A retry that the state does not allow is refused for that reason, before any limit.
    let job = view.jobs.get(*tenant, *job)?;
    let has_failed = job.counts.failed > 0 && job.lifecycle.retried_as.is_none();
    let may_retry = has_failed && matches!(job.status, Status::Failed | Status::Completed);
    Some((*tenant, billing.key.filter(|_| may_retry)?, 0))
}

fn documents(tasks: &[TaskSpec]) -> u64 {
    tasks.iter().map(|task| u64::from(task.documents)).sum()
}
