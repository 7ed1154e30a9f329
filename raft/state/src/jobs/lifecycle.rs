//! Cancelling, pausing, resuming and expiring jobs.

use protocol::jobs::{FailureCause, FailureCode, Job, Status, TaskState};
use protocol::{CommandTime, Effect, JobId, Outcome, Refusal, Reply, TenantId};

use super::{documents_waiting, find, has_ended, release, run};
use crate::StateMachine;

/// Cancels a job and releases the reservation for its documents without a result. Later results are rejected.
pub(super) fn cancel(
    machine: &mut StateMachine,
    now: CommandTime,
    tenant: TenantId,
    id: JobId,
) -> Outcome {
    let job = &*find(machine, tenant, id)?;
    if job.status == Status::Cancelled {
        return Ok(job_reply(job));
    }
    if job.status.is_terminal() {
        return Err(Refusal::JobEnded(job.status));
    }
    let documents = documents_waiting(job);
    let job = machine.jobs.get_mut(tenant, id).ok_or(Refusal::NotFound)?;
    job.status = Status::Cancelled;
    job.updated_at = now.time;
    clear_backoffs(job);
    job.record_event();
    let reply = job_reply(job);
    release(machine, tenant, id, documents);
    Ok(reply)
}

/// Drops the backoff of all tasks. Dead letters keep their causes.
fn clear_backoffs(job: &mut Job) {
    let tasks = &job.tasks;
    let is_dead = |number: u32| {
        tasks.get(number as usize).is_some_and(|task| task.state == TaskState::Failed)
    };
    job.lifecycle.failed_attempts.retain(|&number, _| is_dead(number));
}

pub(super) fn pause(
    machine: &mut StateMachine,
    now: CommandTime,
    tenant: TenantId,
    id: JobId,
) -> Outcome {
    let job = &*find(machine, tenant, id)?;
    if !matches!(job.status, Status::Queued | Status::Running) {
        return Err(Refusal::JobEnded(job.status));
    }
    let job = machine.jobs.get_mut(tenant, id).ok_or(Refusal::NotFound)?;
    job.status = Status::Paused;
    job.updated_at = now.time;
    job.record_event();
    Ok(job_reply(job))
}

pub(super) fn resume(
    machine: &mut StateMachine,
    now: CommandTime,
    tenant: TenantId,
    id: JobId,
    effects: &mut Vec<Effect>,
) -> Outcome {
    let job = &*find(machine, tenant, id)?;
    if job.status != Status::Paused {
        return Err(Refusal::JobEnded(job.status));
    }
    let job = machine.jobs.get_mut(tenant, id).ok_or(Refusal::NotFound)?;
    let begun = job.tasks.iter().any(|task| task.attempt > 0);
    job.status = if begun { Status::Running } else { Status::Queued };
    job.updated_at = now.time;
    job.record_event();
    effects.push(Effect::Dispatch);
    Ok(job_reply(job))
}

/// Ends a job whose deadline has passed. Tasks without a result become dead letters.
pub(super) fn expire(
    machine: &mut StateMachine,
    now: CommandTime,
    tenant: TenantId,
    id: JobId,
) -> Outcome {
    let job = &*find(machine, tenant, id)?;
    if job.status.is_terminal() {
        return Err(Refusal::JobEnded(job.status));
    }
    let Some(deadline) = job.lifecycle.deadline.filter(|&deadline| now.time >= deadline) else {
        return Ok(Reply::Done);
    };
    let documents = documents_waiting(job);
    let job = machine.jobs.get_mut(tenant, id).ok_or(Refusal::NotFound)?;
    clear_backoffs(job);
    for task in job.tasks.iter_mut().filter(|task| !has_ended(task)) {
        task.state = TaskState::Failed;
        job.counts.failed += task.documents;
    }
    job.updated_at = now.time;
    let detail = format!("{documents} documents had no result at {deadline}");
    job.lifecycle.failure = Some(FailureCause::new(FailureCode::DeadlineExceeded, &detail));
    run::finish_if_complete(job);
    let (status, counts) = (job.status, job.counts);
    release(machine, tenant, id, documents);
    Ok(Reply::Completed { status, counts })
}

fn job_reply(job: &Job) -> Reply {
    Reply::Job(Box::new(job.without_tasks()))
}
