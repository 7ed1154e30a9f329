//! Wakes the run of a pipeline when a job ends for which it waits.

use protocol::records::timers::{Action, Queue, Timer, TimerId};
use protocol::records::{Query, RecordKey};
use protocol::{JobId, TenantId, runs};

use crate::StateMachine;

/// Makes the timer of the run due. The record also gets a new version, because an owner that has read the job before
/// its end would otherwise replace the timer, and the run would wait for ever.
pub(crate) fn wake_run(machine: &mut StateMachine, tenant: TenantId, job: JobId) {
    if !machine.records.has_any(tenant, runs::COLLECTION) {
        return;
    }
    let collection = Some(RecordKey::constant(runs::COLLECTION));
    let index = Some(runs::awaiting(job));
    let query = Query { collection, index, after: None, limit: 1, ascending: true };
    let Some((id, run)) = machine.records.page(tenant, &query, 1).records.pop() else { return };
    let timer = Timer { due: machine.time, action: Action::Wake(Queue::Runs) };
    machine.timers.set(tenant, TimerId::Record(id.clone()), Some(timer));
    machine.records.put(tenant, id, run.content, machine.time);
}
