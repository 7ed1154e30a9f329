//! Turns an event into one message for each webhook that has chosen it, in the log entry of the event.

use std::borrow::Cow;

use protocol::TenantId;
use protocol::outbox::{Delivery, Event, Message, Query, State, WebhookId};
use protocol::records::{self, Collection as _, RecordKey};
use protocol::webhooks::Webhook;

use super::{StateMachine, outbox};

const OVERFLOW: &str = "too many undelivered messages";
/// A webhook's history gets one failure for lack of room in this time, so that a full outbox does not fill the disk.
const OVERFLOW_PAUSE_MS: u64 = 60_000;

/// Never refuses, because the end of a job cannot be refused: a message without room is a failed delivery.
pub(super) fn publish(machine: &mut StateMachine, tenant: TenantId, event: &Event) {
    let now = machine.time;
    for webhook in subscribers(machine, tenant, event) {
        let last = newest(machine, tenant, webhook);
        // Earlier releases keep every failure, and they know no limit on stored bytes.
        let has_just_overflowed = machine.stored_bytes(tenant).is_some()
            && last.as_ref().is_some_and(|last| {
                last.error.as_deref() == Some(OVERFLOW)
                    && now.ms_since(last.created_at) < OVERFLOW_PAUSE_MS
            });
        let last = last.map(|last| last.message.id);
        let id = webhook.next_message(tenant, last, now);
        let message = Message { id, url: webhook.path(), event: event.clone() };
        if machine.outbox.has_room_for(tenant, &message) {
            machine.outbox.send(tenant, message, now);
        } else if !has_just_overflowed {
            let error = Some(OVERFLOW.to_owned());
            let failed = Delivery {
                message,
                created_at: now,
                queued_at: now,
                due: None,
                attempts: 0,
                error,
            };
            outbox::keep(machine, tenant, failed);
        }
    }
}

/// The last delivery in the history of a webhook.
pub(super) fn newest(
    machine: &StateMachine,
    tenant: TenantId,
    webhook: WebhookId,
) -> Option<Delivery> {
    let query = Query { state: State::History(webhook), after: None, limit: 1, ascending: false };
    machine.outbox.select(tenant, &query).next().map(Cow::into_owned)
}

fn subscribers(machine: &StateMachine, tenant: TenantId, event: &Event) -> Vec<WebhookId> {
    if !machine.records.has_any(tenant, Webhook::NAME) {
        return Vec::new();
    }
    let Ok(kind) = RecordKey::parse(&event.kind()) else { return Vec::new() };
    let query = records::Query {
        collection: Some(RecordKey::constant(Webhook::NAME)),
        index: Some(Webhook::by_event(kind)),
        after: None,
        limit: u32::MAX,
        ascending: true,
    };
    let found = machine.records.page(tenant, &query, usize::MAX).records;
    found.iter().filter_map(|(id, _)| id.key.as_str().parse().ok()).map(WebhookId).collect()
}
