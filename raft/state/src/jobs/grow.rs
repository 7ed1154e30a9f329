//! Jobs that find their documents while they run. A new task is charged like those of the submission.

use protocol::jobs::{FailureCause, FailureCode, TaskResult, TaskSpec};
use protocol::usage::{Route, Usage};
use protocol::{CommandTime, Effect, JobId, Outcome, Refusal, TenantId};

use super::run::{self, Attempt};
use super::{find, submit};
use crate::StateMachine;
use crate::billing::{Claim, Order, Work};
use crate::limits::{self, Charge};
use crate::stored_bytes::Place;

/// Stores a result and adds the next task. If the limits refuse the task, the result stays and the job fails.
pub(super) fn complete_and_add(
    machine: &mut StateMachine,
    now: CommandTime,
    tenant: TenantId,
    attempt: Attempt,
    (result, next): (TaskResult, TaskSpec),
    effects: &mut Vec<Effect>,
) -> Outcome {
    let cause = |refusal: Refusal| FailureCause::new(FailureCode::TaskFailed, &refusal.to_string());
    run::check_result(&*find(machine, tenant, attempt.0)?, now, attempt, &result)?;
    if let Err(refusal) = machine.tenants.admitted(tenant, now.time) {
        // A suspended tenant cannot be charged. The task runs again when the tenant is resumed.
        return run::fail(machine, now, tenant, attempt, cause(refusal));
    }
    effects.push(Effect::Dispatch);
    let fits = machine.room(tenant).check(result.output.bytes + next.input.bytes);
    let added = fits.and_then(|()| add(machine, now, (tenant, attempt.0), next, effects));
    let failure = added.err().map(cause);
    run::complete(machine, now, tenant, attempt, result, failure)
}

fn add(
    machine: &mut StateMachine,
    now: CommandTime,
    (tenant, id): (TenantId, JobId),
    next: TaskSpec,
    effects: &mut Vec<Effect>,
) -> Result<(), Refusal> {
    let job = machine.jobs.get_open(tenant, id).ok_or(Refusal::NotFound)?;
    let units = u64::from(next.documents);
    let row = machine.tenants.admitted(tenant, now.time)?;
    submit::check_documents(row, u64::from(job.counts.total) + units)?;
    if job.metered {
        let work = Work::Later { claim: Claim::of(&machine.billing, tenant, job), quantity: units };
        let order = Order { is_request: false, work: Some(work) };
        let charge = Charge { units, order, ..Charge::default() };
        limits::charge(machine, tenant, now, &charge, effects)?;
        let payer = machine.usage.days.payer(tenant, id);
        machine.usage.add(tenant, now, (payer, Route::Job), &Usage { units, ..Usage::default() });
    }
    machine.stored.change(tenant, &Place::Job(id), next.input.bytes as i64);
    *machine.jobs.waiting.entry(tenant).or_default() += units;
    let job = machine.jobs.get_mut(tenant, id).ok_or(Refusal::NotFound)?;
    job.tasks.push(submit::queued(next));
    job.counts.total += next.documents;
    if let Some(details) = &mut job.lifecycle.details {
        details.tasks += 1;
    }
    Ok(())
}
