//! Keeps the last quarter of a tenant's backlog limit for jobs of more than low priority.
//!
//! The owner checks this before it proposes, because replicas must decide alike whatever build wrote an entry. So
//! low-priority jobs that arrive together may all see the same room. The state machine enforces the limit itself.

use protocol::idempotency::IdempotencyRecord;
use protocol::jobs::{Command, Priority, TaskSpec};
use protocol::{Refusal, TenantId};
use raft::state_machine::StateMachine;

/// The refusal of a low-priority job that would fit only into the reserved quarter.
pub(super) fn shed(
    view: &StateMachine,
    command: &protocol::Command,
    idempotency: Option<&IdempotencyRecord>,
) -> Option<Refusal> {
    let (tenant, command) = command.job()?;
    let (priority, tasks) = submitted(view, *tenant, command)?;
    let tenant = view.tenants.get(*tenant).filter(|_| priority == Priority::Low)?;
    let is_repeated =
        || idempotency.is_some_and(|idempotency| view.idempotency.find(idempotency).is_some());
    let documents: u64 = tasks.iter().map(|task| u64::from(task.documents)).sum();
    // The state machine itself refuses a job that fits at no priority.
    view.jobs.check_backlog_of(tenant, Priority::Normal, documents).ok()?;
    view.jobs.check_backlog_of(tenant, priority, documents).err().filter(|_| !is_repeated())
}

/// The priority and the tasks of a new job.
fn submitted<'a>(
    view: &StateMachine,
    tenant: TenantId,
    command: &'a Command,
) -> Option<(Priority, &'a [TaskSpec])> {
    match command {
        Command::Submit { priority, tasks, .. } => Some((*priority, tasks)),
        Command::Enqueue { spec, tasks, .. } | Command::EnqueueWithDetails { spec, tasks, .. } => {
            Some((spec.priority, tasks))
        }
        Command::Retry { job, retry, .. } => {
            Some((view.jobs.get(tenant, *job)?.priority(), &retry.tasks))
        }
        Command::Lease { .. }
        | Command::Complete { .. }
        | Command::Continue { .. }
        | Command::Fail { .. }
        | Command::Expire { .. }
        | Command::Cancel { .. }
        | Command::Delete { .. }
        | Command::Erase { .. }
        | Command::Pause { .. }
        | Command::Resume { .. } => None,
    }
}
