//! Deletes finished jobs, on request or after the `retention_days` of their tenant. Their blobs go with the next
//! garbage collection.

use protocol::jobs::Blob;
use protocol::records::timers::{Action, Timer, TimerId};
use protocol::{JobId, Outcome, Refusal, Reply, TenantId};

use crate::stored_bytes::{self, Place};
use crate::{Direction, StateMachine};

const HOUR_MS: u64 = 60 * 60 * 1000;
/// Jobs that one log entry reads.
const JOBS_MAX: usize = 256;

/// Deletes old jobs among those that follow `after`, and sets the timer for the next ones or for the next hour.
pub(crate) fn delete_old(machine: &mut StateMachine, tenant: TenantId, after: Option<JobId>) {
    let days = machine.tenants.get(tenant).and_then(|tenant| tenant.limits().retention_days);
    let Some(days) = days else { return };
    let now = machine.time;
    let is_old = |time| now.ms_since(time) >= days.saturating_mul(24 * HOUR_MS);
    // Ids sort by the time of the submission.
    let jobs = machine.jobs.of_tenant(tenant, after, Direction::Ascending).take(JOBS_MAX);
    let jobs: Vec<(JobId, bool)> = jobs
        .take_while(|job| is_old(job.created_at))
        .map(|job| (job.id, job.status.is_terminal() && is_old(job.updated_at)))
        .collect();
    for &(id, _) in jobs.iter().filter(|(_, is_expired)| *is_expired) {
        remove(machine, tenant, id);
    }
    let after = jobs.get(JOBS_MAX - 1).map(|&(id, _)| id);
    let due = if after.is_some() { now } else { now.plus_ms(HOUR_MS) };
    let timer = Timer { due, action: Action::DeleteOldJobs { after } };
    machine.timers.set(tenant, TimerId::Retention, Some(timer));
}

/// Deletes a job that has ended.
pub(super) fn delete(machine: &mut StateMachine, tenant: TenantId, id: JobId) -> Outcome {
    let status = super::find(machine, tenant, id)?.status;
    if !status.is_terminal() {
        return Err(Refusal::JobEnded(status));
    }
    remove(machine, tenant, id);
    Ok(Reply::Done)
}

/// Drops the documents of a job that has ended, and its results unless there is a placeholder for the documents.
pub(super) fn erase(
    machine: &mut StateMachine,
    tenant: TenantId,
    id: JobId,
    placeholder: Option<Blob>,
) -> Outcome {
    let status = super::find(machine, tenant, id)?.status;
    if !status.is_terminal() {
        return Err(Refusal::JobEnded(status));
    }
    let job = machine.jobs.get_mut(tenant, id).ok_or(Refusal::NotFound)?;
    let before = stored_bytes::of_job(job);
    match placeholder {
        Some(placeholder) => job.tasks.iter_mut().for_each(|task| task.input = placeholder),
        None => job.tasks.clear(),
    }
    let growth = stored_bytes::of_job(job) - before;
    machine.stored.change(tenant, &Place::Job(id), growth);
    Ok(Reply::Done)
}

fn remove(machine: &mut StateMachine, tenant: TenantId, id: JobId) {
    if let Some(job) = machine.jobs.jobs.remove(&(tenant, id)) {
        machine.stored.change(tenant, &Place::Job(id), -stored_bytes::of_job(&job));
    }
    machine.jobs.changes.record((tenant, id));
}
