//! Undelivered messages of all tenants of a shard. Invariant: of each destination with pending messages exactly the
//! first one has a due time and a row in `by_due`.

use std::borrow::Cow;

use protocol::command::LimitedItem;
use protocol::id::MessageId;
use protocol::outbox::{
    Command, DEAD_LETTER_MS, Delivery, HISTORY_MS, MESSAGES_MAX, Message, Query, State, WebhookId,
};
use protocol::records::timers::{Action, Timer, TimerId};
use protocol::{Digest, Outcome, Refusal, Reply, TenantId, Time};
use serde::{Deserialize, Serialize};

use super::paged::Paged;
use super::resident::Table;
use super::{Direction, StateMachine, forwarding};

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

/// Numbers of pending messages and of dead letters.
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
        let got = self.count(tenant) + 1;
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

    /// Receivers that fail may fill only half of the outbox, so that the others still get their messages.
    pub(super) fn has_room_for(&self, tenant: TenantId, message: &Message) -> bool {
        let first = self.first(tenant, message.destination());
        let first = first.and_then(|(_, id)| self.get(tenant, State::Pending, id));
        let is_failing = first.is_some_and(|first| first.attempts > 0);
        self.count(tenant) < if is_failing { MESSAGES_MAX / 2 } else { MESSAGES_MAX }
    }

    /// Removes a dead letter or a past delivery.
    pub(super) fn forget(&mut self, tenant: TenantId, id: MessageId) {
        self.remove(tenant, State::Dead, id);
        self.messages.remove(&(tenant, (State::History(WebhookId::of_message(id)), id)));
    }

    fn count(&self, tenant: TenantId) -> u64 {
        self.counts.get(&tenant).map_or(0, |counts| counts.pending + counts.dead)
    }

    fn remove(&mut self, tenant: TenantId, state: State, id: MessageId) -> Option<Delivery> {
        let delivery = self.messages.remove(&(tenant, (state, id)))?;
        let counts = self.counts.get_mut(&tenant)?;
        match state {
            State::Pending => counts.pending -= 1,
            State::Dead => counts.dead -= 1,
            State::History(_) => {}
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
        if let Some(webhook) = delivery.message.webhook() {
            let copy = Delivery { due: due.or(Some(delivery.queued_at)), ..delivery.clone() };
            self.messages.insert((tenant, (State::History(webhook), id)), copy);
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
            outbox.attempted(tenant, id)?.attempts += 1;
            let delivered = outbox.dequeue(tenant, id, now);
            if let Some(delivered) = delivered.filter(|it| it.message.webhook().is_some()) {
                forwarding::end(machine, tenant, &delivered.message, true);
                keep(machine, tenant, Delivery { error: None, ..delivered });
            }
        }
        Command::Failed { id, error, pause_ms } => {
            let delivery = outbox.attempted(tenant, id)?;
            delivery.attempts += 1;
            delivery.error = Some(error);
            if let Some(pause_ms) = pause_ms {
                outbox.set_due(tenant, id, Some(now.plus_ms(pause_ms)));
            } else if let Some(dead) = outbox.dequeue(tenant, id, now) {
                forwarding::end(machine, tenant, &dead.message, false);
                keep(machine, tenant, dead);
            }
        }
        Command::Retry(id) => {
            let past = outbox.get(tenant, State::History(WebhookId::of_message(id)), id);
            let past = past.filter(|past| past.due.is_none()).map(Cow::into_owned);
            if past.is_some() {
                outbox.check_room(tenant)?;
            }
            if let Some(ended) = past.or_else(|| outbox.remove(tenant, State::Dead, id)) {
                outbox.enqueue(tenant, ended.message, ended.created_at, now);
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

/// Keeps a message that is no longer tried: in the history of its webhook, or else as a dead letter.
pub(super) fn keep(machine: &mut StateMachine, tenant: TenantId, delivery: Delivery) {
    let (state, kept_ms) = if let Some(webhook) = delivery.message.webhook() {
        (State::History(webhook), HISTORY_MS)
    } else {
        machine.outbox.counts.row(tenant).dead += 1;
        (State::Dead, DEAD_LETTER_MS)
    };
    let id = delivery.message.id;
    machine.outbox.messages.insert((tenant, (state, id)), delivery);
    let expiry = Timer { due: machine.time.plus_ms(kept_ms), action: Action::DropDeadLetter(id) };
    machine.timers.set(tenant, TimerId::DeadLetter(id), Some(expiry));
}
