//! Webhooks in exports and imports. One arrives paused and with a new secret, which only a rotation replaces by a
//! known one.

use protocol::records::Collection as _;
use protocol::webhooks::{EVENTS, Webhook};
use web::error::Problem;
use web::portable::{ImportContext, Kind, require};

use super::{LastId, NewSecret};

pub(crate) fn kinds() -> [Kind; 2] {
    let last = Kind::new(|last: &mut LastId, _| require(last.0 < u32::MAX / 2, "value"));
    [last, Kind::new(check).cleaned(remove_secrets)]
}

fn remove_secrets(webhook: &mut Webhook) {
    webhook.sealed_secret.clear();
    webhook.sealed_headers.clear();
    webhook.previous = None;
}

fn check(webhook: &mut Webhook, import: &mut ImportContext<'_>) -> Result<(), Problem> {
    let events = &webhook.events;
    let are_known = events.iter().all(|event| EVENTS.contains(&event.as_str()));
    require(are_known && (1..=EVENTS.len()).contains(&events.len()), "events")?;
    import.app.check_protocol(webhook.protocol())?;
    import.calls(&webhook.url)?;
    let id = webhook.id.0;
    import.needs(LastId::default().key(), move |last: &LastId| (1..=last.0).contains(&id));
    webhook.sealed_secret = NewSecret::new(import.app, import.tenant, None)?.sealed;
    webhook.previous = None;
    webhook.sealed_headers.clear();
    webhook.paused = Some("imported: rotate its secret, then resume it".to_owned());
    Ok(())
}
