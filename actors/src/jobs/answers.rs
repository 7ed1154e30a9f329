//! Answers requests about jobs from the state of the shard, and proposes the changes that they ask for.

use base::metrics::metrics;
use bytes::Bytes;
use protocol::admission::{Demand, Payer};
use protocol::audit::RequestInfo;
use protocol::idempotency::IdempotencyRecord;
use protocol::jobs::{self, Command, Counts, FailureCause, TaskResult, TaskState};
use protocol::peer::{BlobProposal, OwnerRequest, OwnerResponse, QueueView};
use protocol::versions::ProtocolRange;
use protocol::{JobId, Refusal, Reply, TenantId};
use raft::state_machine::StateMachine;
use tracing::info;

use crate::admission;
use crate::limits::fit;
use crate::owned_shard::OwnedShard;
use crate::owner_request::{OwnerError, OwnerResult};

use super::shed::shed;

/// Tenant, job, number of the task, and number of the attempt.
type Attempt = (TenantId, JobId, u32, u32);

pub(super) async fn answer(owned: &OwnedShard, request: OwnerRequest) -> OwnerResult {
    if let OwnerRequest::Propose { command, idempotency, request_info } = request {
        return propose(owned, &command, idempotency.as_ref(), request_info.as_deref(), &[]).await;
    }
    if let OwnerRequest::CompleteTask { tenant, job, task, attempt, result } = request {
        return finish(owned, (tenant, job, task, attempt), result).await;
    }
    if let OwnerRequest::FailTask { tenant, job, task, attempt, cause } = request {
        return fail(owned, (tenant, job, task, attempt), cause).await;
    }
    owned.read(&request).await
}

/// Proposes a submission or a result, and keeps its blobs out of the log if the state refuses them.
pub(crate) async fn propose_with_blobs(owned: &OwnedShard, proposal: &BlobProposal) -> OwnerResult {
    let BlobProposal { command, idempotency, request_info, blobs } = proposal;
    // The replica that has admitted the job may be behind.
    if let Some((tenant, demand)) = demand_of(proposal)
        && let refused @ OwnerResponse::Refused(_) =
            admission::decide(owned, tenant, &demand).await?
    {
        return Ok(refused);
    }
    // The job may have been erased.
    let has_ended = matches!(command.job(), Some((&tenant, &Command::Complete { job, .. }))
        if owned.group.view().jobs.get_open(tenant, job).is_none());
    let blobs = if has_ended { &[] } else { blobs.as_slice() };
    propose(owned, command, idempotency.as_ref(), request_info.as_deref(), blobs).await
}

fn demand_of(proposal: &BlobProposal) -> Option<(TenantId, Demand)> {
    let (tenant, Command::EnqueueWithDetails { profile, spec, tasks, billing, .. }) =
        proposal.command.job()?
    else {
        return None;
    };
    let demand = Demand {
        payer: Payer::Request(*billing),
        units: tasks.iter().map(|task| u64::from(task.documents)).sum(),
        bytes: tasks.iter().map(|task| task.input.bytes).sum(),
        idempotency: proposal.idempotency.clone(),
        ..Demand::of_job(profile, spec)
    };
    Some((*tenant, demand))
}

/// Proposes a command after the checks of the owner, and counts the job if the command ended it.
async fn propose(
    owned: &OwnedShard,
    command: &protocol::Command,
    idempotency: Option<&IdempotencyRecord>,
    note: Option<&RequestInfo>,
    blobs: &[Bytes],
) -> OwnerResult {
    if let Some(refusal) = fit::refuse(owned, command, idempotency).await? {
        return Ok(OwnerResponse::Refused(refusal));
    }
    if let Some(refusal) = shed(&owned.group.view(), command, idempotency) {
        return Ok(OwnerResponse::Refused(refusal));
    }
    let cancelled = if let protocol::Command::Job(tenant, Command::Cancel { job }) = command {
        Some((*tenant, *job))
    } else {
        None
    };
    // A job that had already ended is not counted again.
    let cancelled = cancelled.filter(|&(tenant, job)| {
        let view = owned.group.view();
        view.jobs.get_open(tenant, job).is_some()
    });
    let answered = owned.propose_with_blobs(command, idempotency, note, blobs).await;
    if let protocol::Command::Job(
        tenant,
        Command::Continue { job, .. } | Command::Complete { job, .. },
    ) = command
    {
        note_end_of(owned, *tenant, *job, &answered);
    }
    if let (Some((tenant, _)), Ok(OwnerResponse::Applied(applied))) = (cancelled, &answered)
        && let Ok(Reply::Job(job)) = &applied.outcome
    {
        note_end(owned, tenant, job.id, job.status, job.counts);
    }
    answered
}

/// The queue of a tenant; `known` has the values that only the coordinator knows.
pub(super) async fn queue(owned: &OwnedShard, tenant: TenantId, known: QueueView) -> OwnerResult {
    let view = owned.group.read().await.map_err(OwnerError::from)?;
    let Some(row) = view.tenants.get(tenant) else {
        return Ok(OwnerResponse::Refused(Refusal::NoTenant));
    };
    let limits = row.limits();
    Ok(OwnerResponse::Queue(QueueView {
        documents: view.jobs.waiting(tenant),
        weight: row.weight(),
        max_running: limits.max_running,
        max_backlog: limits.max_backlog,
        ..known
    }))
}

/// Attempts whose results are no longer needed: the job has ended, or the task is not leased under this attempt.
pub(super) fn unwanted(view: &StateMachine, tasks: &[Attempt]) -> Vec<Attempt> {
    let is_wanted = |&&(tenant, job, number, attempt): &&Attempt| {
        let job = view.jobs.get_open(tenant, job);
        let task = job.and_then(|job| job.tasks.get(number as usize));
        task.is_some_and(|task| {
            task.attempt == attempt && matches!(task.state, TaskState::Leased(_))
        })
    };
    tasks.iter().filter(|task| !is_wanted(task)).copied().collect()
}

async fn finish(
    owned: &OwnedShard,
    (tenant, job, task, attempt): Attempt,
    result: TaskResult,
) -> OwnerResult {
    let command = Command::Complete { job, task, attempt, result };
    let answered = owned.propose(protocol::Command::Job(tenant, command)).await;
    note_end_of(owned, tenant, job, &answered);
    answered
}

/// Records a failed attempt.
pub(super) async fn fail(
    owned: &OwnedShard,
    (tenant, job, task, attempt): Attempt,
    cause: FailureCause,
) -> OwnerResult {
    if !owned.supports_protocol(ProtocolRange::JOB_LIFECYCLE) {
        // The protocol version in use has no command for it: the lease expires instead.
        return Ok(OwnerResponse::Acknowledged);
    }
    metrics().task_failures.with_label_values(&[cause.fault.name()]).inc();
    info!(%job, task, attempt, %cause, "attempt failed");
    let command = Command::Fail { job, task, attempt, cause };
    let answered = owned.propose(protocol::Command::Job(tenant, command)).await;
    note_end_of(owned, tenant, job, &answered);
    answered
}

/// Counts the job if the answer says that it has ended.
pub(crate) fn note_end_of(
    owned: &OwnedShard,
    tenant: TenantId,
    job: JobId,
    answered: &OwnerResult,
) {
    if let Ok(OwnerResponse::Applied(applied)) = answered
        && let Ok(Reply::Completed { status, counts }) = &applied.outcome
    {
        note_end(owned, tenant, job, *status, *counts);
    }
}

fn note_end(
    owned: &OwnedShard,
    tenant: TenantId,
    job: JobId,
    status: jobs::Status,
    counts: Counts,
) {
    if !status.is_terminal() {
        return;
    }
    metrics().jobs_completed.with_label_values(&[status.name()]).inc();
    let began = owned.group.view().jobs.get(tenant, job).map(|job| job.created_at);
    let took_ms = began.map_or(0, |began| owned.clock.now().ms_since(began));
    metrics().job_seconds.observe(took_ms as f64 / 1000.0);
    info!(%job, status = status.name(), done = counts.done, failed = counts.failed, "job ended");
}
