//! Timers of all tenants of a shard. Invariant: `by_due` has one entry for each timer and for each deadline of an open
//! job.

use protocol::jobs::Job;
use protocol::records::RecordId;
use protocol::records::timers::{Action, Queue, Timer, TimerId};
use protocol::{CommandTime, Effect, Outcome, Refusal, Reply, TenantId, Time};

use super::base::Direction;
use super::paged::Paged;
use super::table::Rows as _;
use super::{StateMachine, audit, billing, feed, jobs, records, stored_bytes, tenants};

/// Due time, tenant and id of a timer.
pub(super) type Due = (Time, TenantId, TimerId);

/// The timers by id and by due time.
#[derive(Debug, Clone, Default)]
pub struct Tables {
    pub(super) timers: Paged<(TenantId, TimerId), Timer>,
    pub(super) by_due: Paged<Due, ()>,
}

impl Tables {
    /// The time of the next timer. Never reads the disk.
    #[must_use]
    pub fn next_due(&self) -> Option<Time> {
        self.by_due.first_key().map(|&(due, ..)| due)
    }

    /// The timers that are due at `now`, oldest first.
    pub fn due(&self, now: Time) -> impl Iterator<Item = (TenantId, TimerId)> {
        let end = (now.plus_ms(1), TenantId(0), TimerId::TrialEnd);
        self.by_due.range(..end, Direction::Ascending).map(|((_, tenant, id), _)| (tenant, id))
    }

    /// The records whose timers in a queue are due at `now`, oldest first.
    pub fn woken(&self, queue: Queue, now: Time) -> impl Iterator<Item = (TenantId, RecordId)> {
        let key = |time| (queue.position(time), TenantId(0), TimerId::TrialEnd);
        self.records_in(key(Time(0))..key(now.plus_ms(1)))
    }

    /// The first tenant after `after` that has resting timers in a queue.
    #[must_use]
    pub fn next_resting(&self, queue: Queue, after: TenantId) -> Option<TenantId> {
        let first = TenantId(after.0.checked_add(1)?);
        self.resting_from(queue, first).next().map(|(tenant, _)| tenant)
    }

    /// The records with resting timers in a queue, by tenant, from `first` on.
    pub fn resting_from(
        &self,
        queue: Queue,
        first: TenantId,
    ) -> impl Iterator<Item = (TenantId, RecordId)> {
        let key = |time, tenant| (queue.position(time), tenant, TimerId::TrialEnd);
        self.records_in(key(Queue::RESTING, first)..key(Queue::RESTING.plus_ms(1), TenantId(0)))
    }

    fn records_in(&self, keys: std::ops::Range<Due>) -> impl Iterator<Item = (TenantId, RecordId)> {
        self.by_due.range(keys, Direction::Ascending).filter_map(|((_, tenant, timer), _)| {
            let TimerId::Record(id) = timer else { return None };
            Some((tenant, id))
        })
    }

    /// Sets or cancels a timer.
    pub(super) fn set(&mut self, tenant: TenantId, id: TimerId, timer: Option<Timer>) {
        if let Some(before) = self.timers.remove(&(tenant, id.clone())) {
            self.by_due.remove(&(before.position(), tenant, id.clone()));
        }
        if let Some(timer) = timer {
            self.by_due.insert((timer.position(), tenant, id.clone()), ());
            self.timers.insert((tenant, id), timer);
        }
    }

    /// Cancels up to `most` timers of a tenant, and returns their number.
    pub(super) fn cancel_all(&mut self, tenant: TenantId, most: usize) -> usize {
        let keys = self.timers.keys_of(tenant, most);
        for (_, id) in &keys {
            self.set(tenant, id.clone(), None);
        }
        keys.len()
    }
}

/// The entry of an open job in `by_due`.
pub(super) fn deadline(tenant: TenantId, job: &Job) -> Option<Due> {
    Some((job.lifecycle.deadline?, tenant, TimerId::JobDeadline(job.id)))
}

/// Removes a due timer and performs its action. A second proposal for the same firing finds no timer.
pub(super) fn fire(
    machine: &mut StateMachine,
    (index, now): (u64, CommandTime),
    tenant: TenantId,
    id: TimerId,
    effects: &mut Vec<Effect>,
) -> Outcome {
    let timer = machine.timers.timers.get(&(tenant, id.clone()));
    let timer =
        timer.filter(|timer| timer.position() <= now.time).ok_or(Refusal::NotFound)?.into_owned();
    machine.timers.set(tenant, id, None);
    match timer.action {
        Action::EndTrial => audit::append_trial_end(machine, index, tenant),
        Action::DeleteOldJobs { after } => jobs::delete_old(machine, tenant, after),
        Action::DropDeadLetter(id) => machine.outbox.forget(tenant, id),
        // The state machine never fires these timers: the owner's node polls them with `woken`.
        Action::Wake(_) => {}
        Action::CountStored => stored_bytes::count(machine, tenant),
        Action::DropOldAudit { days } => audit::drop_old(machine, tenant, days),
        Action::EndDay => billing::set_timer(machine, tenant, now.day_ends()),
        Action::DropOldEvents => feed::drop_old(machine, tenant),
        Action::Purge => tenants::purge(machine, tenant),
        Action::Transact(transaction) => {
            return records::transact(machine, now, tenant, *transaction, effects);
        }
    }
    Ok(Reply::Done)
}
