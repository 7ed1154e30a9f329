//! Undelivered messages of all tenants of a shard. Invariant: of each destination with pending messages exactly the
//! first one has a due time and a row in `by_due`.

use std::borrow::Cow;

use protocol::command::LimitedItem;
use protocol::id::MessageId;
use protocol::outbox::{Command, DEAD_LETTER_MS, Delivery, MESSAGES_MAX, Message, Query, State};
use protocol::records::timers::{Action, Timer, TimerId};
use protocol::{Digest, Outcome, Refusal, Reply, TenantId, Time};
use serde::{Deserialize, Serialize};

use super::paged::Paged;
use super::resident::Table;
use super::{Direction, StateMachine};

/// The messages and their order.
#[derive(Debug, Clone, Default)]
pub struct Tables {
    pub(super) messages: Paged<(TenantId, (State, MessageId)), Delivery>,
    /// The pending messages by destination and position.
    pub(super) queues: Paged<(TenantId, (Digest, u64)), MessageId>,
    pub(super) by_due: Paged<(TenantId, (Time, MessageId)), ()>,
    /// Only tenants with messages have a row.
    pub(super) counts: Table<TenantId, Counts>,
}

/// Numbers of messages.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Counts {
    pub pending: u64,
    pub dead: u64,
    /// The last position that was given in a queue.
    position: u64,
}

impl Tables {
    /// The tenants with messages, from `first` on.
    pub fn tenants(&self, first: TenantId) -> impl Iterator<Item = (TenantId, Counts)> {
        self.counts.range(first..).map(|(&tenant, &counts)| (tenant, counts))
    }

    /// A tenant's messages whose attempt is due, at most one for each destination.
    pub fn due(&self, tenant: TenantId, now: Time) -> impl Iterator<Item = Cow<'_, Delivery>> {
        let keys = (tenant, (Time(0), MessageId(0)))..=(tenant, (now, MessageId(u128::MAX)));
        let due = self.by_due.range(keys, Direction::Ascending);
        due.filter_map(move |((_, (_, id)), _)| self.get(tenant, State::Pending, id))
    }

    /// The messages that a query selects, without its limit.
    pub fn select(
        &self,
        tenant: TenantId,
        query: &Query,
    ) -> impl Iterator<Item = Cow<'_, Delivery>> {
        let (key, direction) = (|id| (tenant, (query.state, id)), Direction::of(query.ascending));
        let keys =
            direction.bounds(key(MessageId(0)), key(MessageId(u128::MAX)), query.after.map(key));
        self.messages.range(keys, direction).map(|(_, delivery)| delivery)
    }

    /// Refuses a request that will cause a message if the tenant has too many.
    pub(super) fn check_room(&self, tenant: TenantId) -> Result<(), Refusal> {
        let got = self.counts.get(&tenant).map_or(0, |counts| counts.pending + counts.dead) + 1;
        if got > MESSAGES_MAX {
            return Err(Refusal::TooMany { what: LimitedItem::Messages, got, limit: MESSAGES_MAX });
        }
        Ok(())
    }

    /// Adds a message, unless one with its id is still here.
    pub(super) fn send(&mut self, tenant: TenantId, message: Message, now: Time) {
        if [State::Pending, State::Dead]
            .iter()
            .all(|&state| self.get(tenant, state, message.id).is_none())
        {
            self.enqueue(tenant, message, now, now);
        }
    }

    pub(super) fn remove(
        &mut self,
        tenant: TenantId,
        state: State,
        id: MessageId,
    ) -> Option<Delivery> {
        let delivery = self.messages.remove(&(tenant, (state, id)))?;
        let counts = self.counts.get_mut(&tenant)?;
        match state {
            State::Pending => counts.pending -= 1,
            State::Dead => counts.dead -= 1,
        }
        if counts.pending + counts.dead == 0 {
            self.counts.remove(&tenant);
        }
        Some(delivery)
    }

    fn get(&self, tenant: TenantId, state: State, id: MessageId) -> Option<Cow<'_, Delivery>> {
        self.messages.get(&(tenant, (state, id)))
    }

    fn enqueue(&mut self, tenant: TenantId, message: Message, created_at: Time, now: Time) {
        let (id, destination) = (message.id, message.destination());
        let is_first = self.first(tenant, destination).is_none();
        let counts = self.counts.row(tenant);
        counts.pending += 1;
        counts.position += 1;
        self.queues.insert((tenant, (destination, counts.position)), id);
        let delivery =
            Delivery { message, created_at, queued_at: now, due: None, attempts: 0, error: None };
        self.messages.insert((tenant, (State::Pending, id)), delivery);
        self.set_due(tenant, id, is_first.then_some(now));
    }

    /// Removes the first message of a destination. The next one is due at once.
    fn dequeue(&mut self, tenant: TenantId, id: MessageId, now: Time) -> Option<Delivery> {
        self.set_due(tenant, id, None);
        let delivery = self.remove(tenant, State::Pending, id)?;
        let destination = delivery.message.destination();
        let (position, _) = self.first(tenant, destination)?;
        self.queues.remove(&(tenant, (destination, position)));
        if let Some((_, next)) = self.first(tenant, destination) {
            self.set_due(tenant, next, Some(now));
        }
        Some(delivery)
    }

    /// Position and id of the first message of a destination.
    fn first(&self, tenant: TenantId, destination: Digest) -> Option<(u64, MessageId)> {
        let keys = (tenant, (destination, 0))..=(tenant, (destination, u64::MAX));
        let ((_, (_, position)), id) = self.queues.range(keys, Direction::Ascending).next()?;
        Some((position, *id))
    }

    fn set_due(&mut self, tenant: TenantId, id: MessageId, due: Option<Time>) {
        let Some(delivery) = self.messages.get_mut(&(tenant, (State::Pending, id))) else { return };
        if let Some(before) = std::mem::replace(&mut delivery.due, due) {
            self.by_due.remove(&(tenant, (before, id)));
        }
        if let Some(due) = due {
            self.by_due.insert((tenant, (due, id)), ());
        }
    }

    /// The message, if it is the first of its destination.
    fn attempted(&mut self, tenant: TenantId, id: MessageId) -> Result<&mut Delivery, Refusal> {
        let delivery = self.messages.get_mut(&(tenant, (State::Pending, id)));
        delivery.filter(|delivery| delivery.due.is_some()).ok_or(Refusal::NotFound)
    }
}

pub(super) fn apply(machine: &mut StateMachine, tenant: TenantId, command: Command) -> Outcome {
    machine.tenants.get(tenant).ok_or(Refusal::NoTenant)?;
    let (outbox, now) = (&mut machine.outbox, machine.time);
    match command {
        Command::Delivered(id) => {
            outbox.attempted(tenant, id)?;
            outbox.dequeue(tenant, id, now);
        }
        Command::Failed { id, error, pause_ms } => {
            let delivery = outbox.attempted(tenant, id)?;
            delivery.attempts += 1;
            delivery.error = Some(error);
            if let Some(pause_ms) = pause_ms {
                outbox.set_due(tenant, id, Some(now.plus_ms(pause_ms)));
            } else if let Some(dead) = outbox.dequeue(tenant, id, now) {
                outbox.messages.insert((tenant, (State::Dead, id)), dead);
                outbox.counts.row(tenant).dead += 1;
                let expiry =
                    Timer { due: now.plus_ms(DEAD_LETTER_MS), action: Action::DropDeadLetter(id) };
                machine.timers.set(tenant, TimerId::DeadLetter(id), Some(expiry));
            }
        }
        Command::Retry(id) => {
            if let Some(dead) = outbox.remove(tenant, State::Dead, id) {
                outbox.enqueue(tenant, dead.message, dead.created_at, now);
                machine.timers.set(tenant, TimerId::DeadLetter(id), None);
            } else if outbox.attempted(tenant, id).is_ok() {
                outbox.set_due(tenant, id, Some(now));
            }
            let delivery = outbox.get(tenant, State::Pending, id).ok_or(Refusal::NotFound)?;
            return Ok(Reply::Delivery(Box::new(delivery.into_owned())));
        }
    }
    Ok(Reply::Done)
}
