//! The rights that a webhook needs. Creating, changing and deleting it, and sending its messages again, need the same.

use protocol::documents::EVENT_TYPES;
use protocol::keys::Scope;
use protocol::outbox::{AUDIT_RECORDED, WebhookId};
use protocol::records::RecordKey;
use protocol::webhooks::{Webhook, scope_of_account_event};
use web::app::App;
use web::auth::{Caller, JOBS_WRITE};
use web::error::Problem;

/// 403 for a caller who may not get these events.
pub(crate) fn check_events(
    caller: &Caller<JOBS_WRITE>,
    events: &[RecordKey],
) -> Result<(), Problem> {
    let has_audit = events.iter().any(|event| event.as_str() == AUDIT_RECORDED);
    if has_audit && !caller.scopes().has(Scope::AuditRead) {
        return Err(Problem::scope_missing(Scope::AuditRead.name()));
    }
    for event in events {
        if let Some(scope) = scope_of_account_event(event.as_str())
            && !caller.scopes().has(scope)
        {
            return Err(Problem::scope_missing(scope.name()));
        }
    }
    if events.iter().any(|event| EVENT_TYPES.contains(&event.as_str())) {
        // A webhook also gets the events of restricted documents.
        caller.viewpoint().check_unlimited()?;
    }
    Ok(())
}

/// 403 for a caller who could not have created the webhook. Its events never change, and its id is not used again.
pub(crate) async fn check_control(
    app: &App,
    caller: &Caller<JOBS_WRITE>,
    id: WebhookId,
) -> Result<(), Problem> {
    match app.find::<Webhook>(caller.tenant, Webhook::key_of(id)).await? {
        Some((webhook, _)) => check_events(caller, &webhook.events),
        None => Ok(()),
    }
}
