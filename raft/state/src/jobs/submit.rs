//! Submission of jobs: checks the limits of the tenant, reserves money, and creates retries of failed jobs.

use protocol::command::LimitedItem;
use protocol::jobs::{
    Counts, JOB_DOCUMENTS_MAX, Job, JobDetails, JobLifecycle, JobSpec, Priority, RetrySpec, Status,
    Task, TaskSpec, TaskState,
};
use protocol::limits::BillingContext;
use protocol::tenants::Tenant;
use protocol::usage::{Route, Usage};
use protocol::{CommandTime, Effect, JobId, Outcome, Refusal, Reply, TenantId};

use super::{Tables, find};
use crate::billing::{Claim, Order, Work};
use crate::limits::{self, Charge};
use crate::stored_bytes::Place;
use crate::{StateMachine, timers};

/// A job to be created, and the API key that pays for it.
pub(super) struct Submission {
    pub(super) id: JobId,
    pub(super) lifecycle: JobLifecycle,
    pub(super) tasks: Vec<TaskSpec>,
    pub(super) billing: BillingContext,
}

/// The lifecycle of a new job with these options.
pub(super) fn lifecycle(spec: JobSpec, now: CommandTime) -> JobLifecycle {
    let ready_at = spec.run_at.map_or(now.time, |run_at| run_at.max(now.time));
    let deadline = spec.deadline_ms.map(|ms| ready_at.plus_ms(ms));
    JobLifecycle { spec, deadline, ..JobLifecycle::default() }
}

pub(super) fn submit(
    machine: &mut StateMachine,
    now: CommandTime,
    tenant: TenantId,
    submission: Submission,
    effects: &mut Vec<Effect>,
) -> Outcome {
    let row = machine.tenants.admitted(tenant, now.time)?;
    let total = documents(&submission.tasks);
    check_documents(row, total)?;
    check_backlog(&machine.jobs, row, total)?;
    admit(machine, now, tenant, submission, total, effects)
}

/// Submits the failed documents of a job as a new job; the old job does not change. This counts as a request
/// but uses no units, because the first submission has spent the units of these documents without a result.
pub(super) fn retry(
    machine: &mut StateMachine,
    now: CommandTime,
    tenant: TenantId,
    of: JobId,
    retry_spec: RetrySpec,
    billing: BillingContext,
    effects: &mut Vec<Effect>,
) -> Outcome {
    let row = machine.tenants.admitted(tenant, now.time)?;
    let job = &*find(machine, tenant, of)?;
    if !matches!(job.status, Status::Failed | Status::Completed) {
        return Err(Refusal::JobEnded(job.status));
    }
    if let Some(job) = job.lifecycle.retried_as {
        return Err(Refusal::Retried { job });
    }
    let (total, failed) = (documents(&retry_spec.tasks), u64::from(job.counts.failed));
    if total == 0 || total != failed {
        return Err(Refusal::NothingFailed);
    }
    check_backlog(&machine.jobs, row, total)?;
    let spec = JobSpec { run_at: None, ..job.lifecycle.spec };
    let RetrySpec { id, tasks } = retry_spec;
    let details = job.lifecycle.details.as_ref();
    let details =
        details.map(|details| Box::new(JobDetails::new(details.profile.clone(), tasks.len())));
    let lifecycle = JobLifecycle { retry_of: Some(of), details, ..lifecycle(spec, now) };
    let submission = Submission { id, lifecycle, tasks, billing };
    let reply = admit(machine, now, tenant, submission, 0, effects)?;
    if let Some(job) = machine.jobs.get_mut(tenant, of) {
        job.lifecycle.retried_as = Some(id);
    }
    Ok(reply)
}

/// Charges the request, reserves the highest price of the job, and queues its tasks.
fn admit(
    machine: &mut StateMachine,
    now: CommandTime,
    tenant: TenantId,
    submission: Submission,
    units: u64,
    effects: &mut Vec<Effect>,
) -> Outcome {
    let Submission { id, lifecycle, tasks, billing } = submission;
    let row = machine.tenants.admitted(tenant, now.time)?;
    if machine.jobs.get(tenant, id).is_some() {
        return Err(Refusal::Exists);
    }
    let total = documents(&tasks);
    let metered = billing.key.is_some();
    if lifecycle.profile().callback_url.is_some() {
        machine.outbox.check_room(tenant)?;
    }
    let rate = row.plan.rate(lifecycle.unit());
    let [price_micros, cached_price_micros] =
        if metered { [rate.highest_micros(), rate.highest_cached_micros()] } else { [0, 0] };
    let bytes = tasks.iter().map(|task| task.input.bytes).sum();
    if metered {
        machine.room(tenant).check(bytes)?;
        let BillingContext { key, slot } = billing;
        let claim = Claim::new(machine, row, key, lifecycle.unit());
        let order = Order::of(Work::Later { claim, quantity: total });
        let charge = Charge { key, requests: 1, units, order, slot, only: None };
        let cost_micros = limits::charge(machine, tenant, now, &charge, effects)?;
        machine.billing.open_job(tenant, id, claim);
        let used = Usage { calls: 1, units, cost_micros, ..Usage::default() };
        machine.usage.add(tenant, now, (key, Route::Job), &used);
        machine.usage.days.open_job(tenant, id, key);
    }
    let mut job = Job {
        id,
        lifecycle,
        status: Status::Queued,
        price_micros,
        cached_price_micros,
        metered,
        created_at: now.time,
        updated_at: now.time,
        counts: Counts { total: total as u32, ..Counts::default() },
        tasks: tasks.into_iter().map(queued).collect(),
        events: Vec::new(),
    };
    job.record_event();
    if let Some(deadline) = timers::deadline(tenant, &job) {
        machine.timers.by_due.insert(deadline, ());
    }
    machine.jobs.insert(tenant, job.clone());
    machine.stored.change(tenant, &Place::Job(id), bytes as i64);
    effects.push(Effect::Dispatch);
    Ok(Reply::Job(Box::new(job)))
}

pub(super) fn queued(TaskSpec { input, documents }: TaskSpec) -> Task {
    Task { input, documents, attempt: 0, state: TaskState::Queued }
}

fn documents(tasks: &[TaskSpec]) -> u64 {
    tasks.iter().map(|task| u64::from(task.documents)).sum()
}

pub(super) fn check_documents(tenant: &Tenant, documents: u64) -> Result<(), Refusal> {
    let own = tenant.limits().max_documents.unwrap_or(u64::MAX);
    let limit = own.min(u64::from(JOB_DOCUMENTS_MAX));
    if documents > limit {
        return Err(Refusal::TooMany { what: LimitedItem::Documents, got: documents, limit });
    }
    Ok(())
}

fn check_backlog(tables: &Tables, tenant: &Tenant, documents: u64) -> Result<(), Refusal> {
    let waiting = tables.waiting(tenant.id);
    let limit = tenant.limits().max_backlog;
    if let Some(limit) = limit.filter(|&limit| waiting + documents > limit) {
        return Err(Refusal::BacklogFull { waiting, limit });
    }
    Ok(())
}

impl Tables {
    /// Refuses documents that do not fit into the backlog. Its last quarter is kept for more than low priority.
    pub fn check_backlog_of(
        &self,
        tenant: &Tenant,
        priority: Priority,
        documents: u64,
    ) -> Result<(), Refusal> {
        check_backlog(self, tenant, documents)?;
        let waiting = self.waiting(tenant.id);
        let most = tenant.limits().max_backlog.filter(|_| priority == Priority::Low);
        match most.map(for_low) {
            Some(limit) if waiting + documents > limit => {
                Err(Refusal::BacklogFull { waiting, limit })
            }
            Some(_) | None => Ok(()),
        }
    }
}

/// Part of a backlog limit that low-priority jobs may fill.
fn for_low(most: u64) -> u64 {
    most - most / 4
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quarter_is_kept_where_there_is_one() {
        assert_eq!(
            [0, 1, 3, 4, 100, u64::MAX].map(for_low),
            [0, 1, 3, 3, 75, u64::MAX / 4 * 3 + 3]
        );
    }
}
