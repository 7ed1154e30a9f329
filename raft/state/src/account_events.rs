//! The events of users, keys and plans. They follow from the details of an entry's audit record, which earlier releases
//! never get, so replicas of all releases apply an entry alike.

use protocol::TenantId;
use protocol::audit::details::{Action, Detail};
use protocol::outbox::Event;
use serde::Serialize;

use super::{StateMachine, feed};

/// The data of an event. Replicas must write it alike, so it never changes.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum Subject<'a> {
    Id(u32),
    Name(&'a str),
}

/// Publishes the changes of a command that has succeeded.
pub(super) fn publish(machine: &mut StateMachine, tenant: TenantId, details: &[Detail]) {
    for event in details.iter().filter_map(event_of) {
        feed::publish(machine, tenant, event);
    }
}

fn event_of(detail: &Detail) -> Option<Event> {
    let (noun, name) = detail.target.split_once(':')?;
    let subject = match noun {
        "user" | "plan" => Subject::Name(name),
        "key" => Subject::Id(name.parse().ok()?),
        _ => return None,
    };
    match detail.action {
        Action::Created | Action::Changed | Action::Deleted => {
            Event::new(&format!("{noun}.{}", detail.action.name()), &subject).ok()
        }
        Action::Read | Action::SignInFailed => None,
    }
}
