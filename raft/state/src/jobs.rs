//! Jobs of all tenants of a shard. Invariants: `counts` never decrease; one result of each task takes effect,
//! and the same log entry counts its usage; `open` has exactly the jobs without a final status; the reserved
//! money of a tenant is the price of its documents without a result.

use std::borrow::Cow;
use std::collections::BTreeMap;

use protocol::id::MessageId;
use protocol::jobs::{Command, Job, JobDetails, JobLifecycle, Task, TaskState};
use protocol::outbox::{Event, Message};
use protocol::{CommandTime, Effect, JobId, Outcome, Refusal, TenantId};

use super::paged::Paged;
use super::resident::Table;
use super::table::Rows as _;
use super::{Direction, StateMachine, billing, feed, records, timers};

mod changes;
mod grow;
mod lifecycle;
mod retention;
mod run;
mod submit;

use changes::Changes;
pub(super) use retention::delete_old;
use submit::Submission;

/// The jobs, by tenant and id.
#[derive(Debug, Clone, Default)]
pub struct Tables {
    pub(super) jobs: Paged<(TenantId, JobId), Job>,
    pub(super) open: Table<(TenantId, JobId), ()>,
    /// Documents without a result, by tenant.
    pub(super) waiting: BTreeMap<TenantId, u64>,
    /// Latest changes, so that the owner need not read all jobs. Not part of the state.
    pub(super) changes: Changes,
}

impl Tables {
    /// A tenant's job.
    #[must_use]
    pub fn get(&self, tenant: TenantId, job: JobId) -> Option<Cow<'_, Job>> {
        self.jobs.get(&(tenant, job))
    }

    /// A job without a final status. Never reads the disk.
    #[must_use]
    pub fn get_open(&self, tenant: TenantId, job: JobId) -> Option<&Job> {
        self.jobs.get_pinned(&(tenant, job))
    }

    /// Jobs of a tenant by id, beginning with the one that follows `after`.
    pub fn of_tenant(
        &self,
        tenant: TenantId,
        after: Option<JobId>,
        direction: Direction,
    ) -> impl Iterator<Item = Cow<'_, Job>> {
        let after = after.map(|after| (tenant, after));
        let keys = direction.bounds((tenant, JobId(0)), (tenant, JobId(u128::MAX)), after);
        self.jobs.range(keys, direction).map(|(_, job)| job)
    }

    /// Jobs without a final status, with their tenants.
    pub fn open(&self) -> impl Iterator<Item = (TenantId, &Job)> {
        self.open.keys().filter_map(|key| self.jobs.get_pinned(key).map(|job| (key.0, job)))
    }

    /// Documents without a result, of all tenants.
    #[must_use]
    pub fn documents_waiting(&self) -> u64 {
        self.waiting.values().sum()
    }

    /// Documents without a result, of one tenant.
    #[must_use]
    pub fn waiting(&self, tenant: TenantId) -> u64 {
        self.waiting.get(&tenant).copied().unwrap_or(0)
    }

    /// Number of the latest change of a job, for [`Self::changed_since`].
    #[must_use]
    pub fn changed(&self) -> u64 {
        self.changes.newest()
    }

    /// Jobs that changed after change number `change`, some of them more than once. `None` if older changes
    /// were dropped; then the caller must read all open jobs.
    pub fn changed_since(
        &self,
        change: u64,
    ) -> Option<impl Iterator<Item = (TenantId, JobId)> + '_> {
        self.changes.since(change)
    }

    /// Reads the open jobs into memory after a checkpoint was opened.
    pub(super) fn restore(&mut self) {
        self.waiting.clear();
        self.changes.forget();
        for name @ (tenant, _) in self.open.keys() {
            self.jobs.pin(*name);
            let Some(job) = self.jobs.get_pinned(name) else { continue };
            let documents = documents_waiting(job);
            if documents > 0 {
                *self.waiting.entry(*tenant).or_default() += documents;
            }
        }
    }

    fn insert(&mut self, tenant: TenantId, job: Job) {
        let name = (tenant, job.id);
        *self.waiting.entry(tenant).or_default() += documents_waiting(&job);
        self.open.insert(name, ());
        self.changes.record(name);
        self.jobs.insert(name, job);
    }

    /// A job for modification. Records the change for the owner.
    fn get_mut(&mut self, tenant: TenantId, job: JobId) -> Option<&mut Job> {
        let found = self.jobs.get_mut(&(tenant, job));
        if found.is_some() {
            self.changes.record((tenant, job));
        }
        found
    }

    fn close(&mut self, tenant: TenantId, job: JobId) {
        self.open.remove(&(tenant, job));
    }

    fn no_longer_waiting(&mut self, tenant: TenantId, documents: u64) {
        if let Some(waiting) = self.waiting.get_mut(&tenant) {
            *waiting = waiting.saturating_sub(documents);
        }
    }
}

pub(super) fn apply(
    machine: &mut StateMachine,
    now: CommandTime,
    tenant: TenantId,
    command: Command,
    effects: &mut Vec<Effect>,
) -> Outcome {
    match command {
        Command::Submit { id, priority, tasks, billing } => {
            let submission = Submission { id, lifecycle: priority.into(), tasks, billing };
            submit::submit(machine, now, tenant, submission, effects)
        }
        Command::Enqueue { id, spec, tasks, billing } => {
            let submission =
                Submission { id, lifecycle: submit::lifecycle(spec, now), tasks, billing };
            submit::submit(machine, now, tenant, submission, effects)
        }
        Command::EnqueueWithDetails { id, profile, spec, tasks, billing } => {
            let details = Some(Box::new(JobDetails::new(profile, tasks.len())));
            let lifecycle = JobLifecycle { details, ..submit::lifecycle(spec, now) };
            let submission = Submission { id, lifecycle, tasks, billing };
            submit::submit(machine, now, tenant, submission, effects)
        }
        Command::Retry { job, retry, billing } => {
            submit::retry(machine, now, tenant, job, retry, billing, effects)
        }
        Command::Lease { job, task, worker } => run::lease(machine, now, tenant, job, task, worker),
        Command::Complete { job, task, attempt, result } => {
            // The worker has capacity for another task.
            effects.push(Effect::Dispatch);
            run::complete(machine, now, tenant, (job, task, attempt), result, None)
        }
        Command::Continue { job, task, attempt, result, next } => {
            let attempt = (job, task, attempt);
            grow::complete_and_add(machine, now, tenant, attempt, (result, next), effects)
        }
        Command::Fail { job, task, attempt, cause } => {
            run::fail(machine, now, tenant, (job, task, attempt), cause)
        }
        Command::Expire { job } => lifecycle::expire(machine, now, tenant, job),
        Command::Delete { job } => retention::delete(machine, tenant, job),
        Command::Erase { job, placeholder } => retention::erase(machine, tenant, job, placeholder),
        Command::Cancel { job } => lifecycle::cancel(machine, now, tenant, job),
        Command::Pause { job } => lifecycle::pause(machine, now, tenant, job),
        Command::Resume { job } => lifecycle::resume(machine, now, tenant, job, effects),
    }
}

/// Removes the open jobs of a tenant that is being deleted.
pub(super) fn remove_open(machine: &mut StateMachine, tenant: TenantId) {
    for name in machine.jobs.open.keys_of(tenant, usize::MAX) {
        let job = machine.jobs.jobs.remove(&name);
        if let Some(deadline) = job.and_then(|job| timers::deadline(tenant, &job)) {
            machine.timers.by_due.remove(&deadline);
        }
    }
    machine.jobs.waiting.remove(&tenant);
    machine.jobs.changes.forget();
}

fn find(machine: &StateMachine, tenant: TenantId, job: JobId) -> Result<Cow<'_, Job>, Refusal> {
    machine.tenants.get(tenant).ok_or(Refusal::NoTenant)?;
    machine.jobs.get(tenant, job).ok_or(Refusal::NotFound)
}

fn has_ended(task: &Task) -> bool {
    matches!(task.state, TaskState::Done(_) | TaskState::Failed)
}

fn documents_waiting(job: &Job) -> u64 {
    let waits = job.tasks.iter().filter(|task| !has_ended(task));
    waits.map(|task| u64::from(task.documents)).sum()
}

/// Releases the reserved money and backlog of documents that now have a result or never get one. If the job has
/// ended, the messages to its callback and to webhooks are written.
fn release(machine: &mut StateMachine, tenant: TenantId, job: JobId, documents: u64) {
    let Some(of) = machine.jobs.get(tenant, job) else { return };
    let claim = billing::Claim::of(&machine.billing, tenant, &of);
    if of.status.is_terminal() {
        if let Some(deadline) = timers::deadline(tenant, &of) {
            machine.timers.by_due.remove(&deadline);
        }
        let url = of.lifecycle.profile().callback_url.clone();
        let event = Event::JobEnded(Box::new(of.without_tasks()));
        feed::publish(machine, tenant, event.clone());
        records::wake_run(machine, tenant, job);
        if let Some(url) = url {
            machine.outbox.send(tenant, Message { id: MessageId(job.0), url, event }, machine.time);
        }
        machine.jobs.close(tenant, job);
        machine.usage.days.close_job(tenant, job);
        machine.billing.claims.remove(&(tenant, job));
    }
    machine.jobs.no_longer_waiting(tenant, documents);
    billing::release(machine, tenant, claim, documents);
}

#[cfg(test)]
mod tests;
