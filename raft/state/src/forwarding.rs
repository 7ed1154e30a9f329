//! Forwards the audit records of a tenant to the webhooks that have chosen them. Invariant: a webhook has at most one
//! such message pending, and its position moves only when that is delivered. So a slow receiver fills no outbox, and a
//! receiver that has failed for days misses no record.

use protocol::TenantId;
use protocol::id::MessageId;
use protocol::outbox::{AUDIT_RECORDED, Event, Message, WebhookId};
use protocol::records::{Collection as _, Content, RecordId, RecordKey};
use protocol::webhooks::Webhook;
use serde::{Deserialize, Serialize};

use super::resident::Table;
use super::{StateMachine, webhooks};

/// Audit records in one message. Replicas must agree on it.
const RECORDS_MAX: u64 = 500;

/// The positions, by tenant and number of the webhook.
#[derive(Debug, Clone, Default)]
pub(super) struct Tables {
    pub(super) positions: Table<(TenantId, u64), Position>,
}

/// The progress of one webhook.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Position {
    /// The number of the last record that the receiver has.
    delivered: u64,
    pending: Option<MessageId>,
    is_paused: bool,
}

/// Follows a write of a record; `None` is its deletion. A new webhook gets the records from its creation on.
pub(super) fn follow(
    machine: &mut StateMachine,
    tenant: TenantId,
    id: &RecordId,
    content: Option<&Content>,
) {
    let is_webhook = id.collection.as_str() == Webhook::NAME;
    let Some(number) = is_webhook.then(|| id.key.as_str().parse().ok()).flatten() else { return };
    let positions = &mut machine.forwarding.positions;
    let Some(content) = content else {
        positions.remove(&(tenant, number));
        return;
    };
    let is_active =
        content.indexes.contains(&Webhook::by_event(RecordKey::constant(AUDIT_RECORDED)));
    if let Some(position) = positions.get_mut(&(tenant, number)) {
        position.is_paused = !is_active;
    } else if is_active {
        let (delivered, _) = machine.audit.head(tenant);
        positions.insert((tenant, number), Position { delivered, pending: None, is_paused: false });
    }
}

/// Queues the next records for each webhook of the tenant that waits for none.
pub(super) fn send_next(machine: &mut StateMachine, tenant: TenantId) {
    let all = machine.forwarding.positions.range((tenant, 0)..=(tenant, u64::MAX));
    let idle = all.filter(|(_, position)| !position.is_paused && position.pending.is_none());
    let idle: Vec<_> = idle.map(|(&key, &position)| (key, position)).collect();
    for (key @ (_, number), position) in idle {
        let after = position.delivered.max(machine.audit.start(tenant).map_or(0, |it| it.seq));
        let last = machine.audit.head(tenant).0.min(after + RECORDS_MAX);
        if last <= after {
            continue;
        }
        let webhook = WebhookId(number as u32);
        let newest = webhooks::newest(machine, tenant, webhook).map(|it| it.message.id);
        let id = webhook.next_message(tenant, newest, machine.time);
        let message = Message { id, url: webhook.path(), event: Event::Audit { after, last } };
        machine.outbox.send(tenant, message, machine.time);
        machine.forwarding.positions.insert(key, Position { pending: Some(id), ..position });
    }
}

/// Notes that a message is no longer tried. The records of a failed one are sent again with the next record.
pub(super) fn end(
    machine: &mut StateMachine,
    tenant: TenantId,
    message: &Message,
    is_delivered: bool,
) {
    let (Event::Audit { last, .. }, Some(webhook)) = (&message.event, message.webhook()) else {
        return;
    };
    let position = machine.forwarding.positions.get_mut(&(tenant, webhook.0.into()));
    let Some(position) = position.filter(|it| it.pending == Some(message.id)) else { return };
    position.pending = None;
    if is_delivered {
        position.delivered = *last;
        send_next(machine, tenant);
    }
}
