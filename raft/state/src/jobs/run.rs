//! Leases, results and failed attempts of tasks. A failed task is leased again until it becomes a dead letter.

use protocol::billing::Amount;
use protocol::command::LimitedItem;
use protocol::jobs::{
    Assignment, FailedAttempt, FailureCause, FailureCode, Job, NodeInstance, Status, Task,
    TaskResult, TaskState, Work, backoff_ms,
};
use protocol::usage::{Route, Usage};
use protocol::{CommandTime, JobId, Outcome, Refusal, Reply, TenantId};

use super::{find, has_ended, release};
use crate::StateMachine;
use crate::billing::{self, Claim};
use crate::stored_bytes::Place;

/// Job id, task number and attempt number.
pub(super) type Attempt = (JobId, u32, u32);

pub(super) fn lease(
    machine: &mut StateMachine,
    now: CommandTime,
    tenant: TenantId,
    id: JobId,
    number: u32,
    worker: NodeInstance,
) -> Outcome {
    let shares_cache = machine.tenants.admitted(tenant, now.time)?.plan.shares_cache();
    let job = &*find(machine, tenant, id)?;
    if job.status.is_terminal() || job.status == Status::Paused {
        return Err(Refusal::JobEnded(job.status));
    }
    check_deadline(job, now)?;
    if has_ended(task_of(job, number)?) {
        return Err(Refusal::TaskDone);
    }
    let attempts_max = job.lifecycle.spec.attempts_max;
    let job = machine.jobs.get_mut(tenant, id).ok_or(Refusal::NotFound)?;
    let task = job.tasks.get_mut(number as usize).ok_or(Refusal::NotFound)?;
    job.updated_at = now.time;
    if task.attempt >= attempts_max {
        return Ok(move_to_dead_letters(machine, tenant, id, number));
    }
    task.attempt += 1;
    let before = task.state;
    task.state = TaskState::Leased(worker);
    let profile = job.lifecycle.profile();
    let work = Work { kind: profile.kind, model: job.lifecycle.spec.model, source: profile.source };
    job.status = Status::Running;
    let (attempt, input, documents) = (task.attempt, task.input, task.documents);
    if let Some(details) = &mut job.lifecycle.details {
        details.record_lease(number, worker.node, lost(before));
    }
    job.record_event();
    Ok(Reply::Leased(Assignment {
        tenant,
        job: id,
        task: number,
        attempt,
        input,
        documents,
        shares_cache,
        work,
    }))
}

/// The cause of the failed attempt if a task is leased again without a report of its worker.
fn lost(before: TaskState) -> Option<FailureCause> {
    let TaskState::Leased(worker) = before else { return None };
    let detail = format!("{} gave no result", worker.node);
    Some(FailureCause::new(FailureCode::WorkerLost, &detail))
}

/// Stores a result. With a `failure`, the job fails if this was its last task.
pub(super) fn complete(
    machine: &mut StateMachine,
    now: CommandTime,
    tenant: TenantId,
    attempt @ (id, number, _): Attempt,
    result: TaskResult,
    failure: Option<FailureCause>,
) -> Outcome {
    let job = &*find(machine, tenant, id)?;
    let documents = check_result(job, now, attempt, &result)?;
    let (prices, metered) = ((job.price_micros, job.cached_price_micros), job.metered);
    let claim = Claim::of(&machine.billing, tenant, job);
    let job = machine.jobs.get_mut(tenant, id).ok_or(Refusal::NotFound)?;
    if let Some(task) = job.tasks.get_mut(number as usize) {
        task.state = TaskState::Done(result);
    }
    job.counts.done += result.done;
    job.counts.failed += result.failed;
    let cached = result.cached.min(result.done);
    job.counts.cached += cached;
    job.updated_at = now.time;
    job.lifecycle.failed_attempts.remove(&number);
    if failure.is_some() && job.tasks.iter().all(has_ended) {
        (job.status, job.lifecycle.failure) = (Status::Failed, failure);
        job.record_event();
    } else {
        finish_if_complete(job);
    }
    let (status, counts) = (job.status, job.counts);
    machine.stored.change(tenant, &Place::Job(id), result.output.bytes as i64);
    let payer = machine.usage.days.payer(tenant, id);
    release(machine, tenant, id, documents);
    if metered {
        let quantity = u64::from(result.done);
        let cached = u64::from(cached);
        let micros = (quantity - cached) * prices.0 + cached * prices.1;
        let amount = Amount { quantity, cached, micros };
        let used = Usage {
            documents: quantity,
            cached,
            tokens: result.tokens,
            cost_micros: billing::finish(machine, (tenant, payer), claim, amount),
            ..Usage::default()
        };
        machine.usage.add(tenant, now, (payer, Route::Job), &used);
    }
    Ok(Reply::Completed { status, counts })
}

/// Refuses a result that is late or incomplete; returns the number of its documents.
pub(super) fn check_result(
    job: &Job,
    now: CommandTime,
    (_, number, attempt): Attempt,
    result: &TaskResult,
) -> Result<u64, Refusal> {
    let limit = u64::from(attempted(job, number, attempt)?.documents);
    check_deadline(job, now)?;
    let got = u64::from(result.done + result.failed);
    if got != limit {
        return Err(Refusal::TooMany { what: LimitedItem::Documents, got, limit });
    }
    Ok(got)
}

/// Records a failed attempt. The task is retried after a backoff, or becomes a dead letter after its last attempt.
pub(super) fn fail(
    machine: &mut StateMachine,
    now: CommandTime,
    tenant: TenantId,
    (id, number, attempt): Attempt,
    cause: FailureCause,
) -> Outcome {
    let job = &*find(machine, tenant, id)?;
    let task = attempted(job, number, attempt)?;
    if !matches!(task.state, TaskState::Leased(_)) {
        return Err(Refusal::StaleAttempt { got: attempt, newest: task.attempt + 1 });
    }
    let was_last = attempt >= job.lifecycle.spec.attempts_max;
    let job = machine.jobs.get_mut(tenant, id).ok_or(Refusal::NotFound)?;
    job.updated_at = now.time;
    job.lifecycle.failure = Some(cause.clone());
    if let Some(details) = &mut job.lifecycle.details {
        details.record_failure(number, &cause);
    }
    let not_before = now.time.plus_ms(backoff_ms(id, number, attempt));
    job.lifecycle.failed_attempts.insert(number, FailedAttempt { not_before, cause });
    if was_last {
        return Ok(move_to_dead_letters(machine, tenant, id, number));
    }
    if let Some(task) = job.tasks.get_mut(number as usize) {
        task.state = TaskState::Queued;
    }
    let (status, counts) = (job.status, job.counts);
    Ok(Reply::AttemptFailed { not_before: Some(not_before), status, counts })
}

/// Makes a task a dead letter. It keeps the cause of its last failed attempt.
fn move_to_dead_letters(
    machine: &mut StateMachine,
    tenant: TenantId,
    id: JobId,
    number: u32,
) -> Reply {
    let Some(job) = machine.jobs.get_mut(tenant, id) else { return Reply::Done };
    let mut documents = 0;
    if let Some(task) = job.tasks.get_mut(number as usize) {
        task.state = TaskState::Failed;
        documents = task.documents;
    }
    job.counts.failed += documents;
    finish_if_complete(job);
    let (status, counts) = (job.status, job.counts);
    release(machine, tenant, id, u64::from(documents));
    Reply::Completed { status, counts }
}

fn task_of(job: &Job, number: u32) -> Result<&Task, Refusal> {
    job.tasks.get(number as usize).ok_or(Refusal::NotFound)
}

/// Finds the task of an attempt. Rejects an attempt that is not the newest, and tasks and jobs that have ended.
fn attempted(job: &Job, number: u32, attempt: u32) -> Result<&Task, Refusal> {
    let task = task_of(job, number)?;
    if has_ended(task) {
        return Err(Refusal::TaskDone);
    }
    if job.status.is_terminal() {
        return Err(Refusal::JobEnded(job.status));
    }
    if attempt != task.attempt {
        return Err(Refusal::StaleAttempt { got: attempt, newest: task.attempt });
    }
    Ok(task)
}

fn check_deadline(job: &Job, now: CommandTime) -> Result<(), Refusal> {
    let passed = job.lifecycle.deadline.is_some_and(|deadline| now.time >= deadline);
    if passed { Err(Refusal::Expired) } else { Ok(()) }
}

/// Ends the job if all its tasks have ended, and appends an event.
pub(super) fn finish_if_complete(job: &mut Job) {
    if !job.tasks.iter().all(has_ended) {
        return job.record_event();
    }
    let broken = job.tasks.iter().any(|task| matches!(task.state, TaskState::Failed));
    job.status = if broken { Status::Failed } else { Status::Completed };
    if !broken {
        // All failed attempts were followed by a successful one.
        job.lifecycle.failure = None;
    }
    job.record_event();
}
