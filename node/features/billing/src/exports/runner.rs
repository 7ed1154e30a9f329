//! Sends the due exports of the shards that this node owns. Their timers stay due until a round has ended, so a new
//! owner repeats the stored events, and Stripe drops those that it has.

use std::time::Duration;

use base::clock;
use protocol::TenantId;
use protocol::prices::Counts;
use protocol::records::timers::Queue;
use tracing::warn;
use web::app::App;
use web::error::Problem;
use web::optimistic::replacing;
use web::timers::{AfterRestore, Due, TimerQueue};

use super::{Event, Export, totals};
use crate::provider::Provider;
use crate::stripe::{Failure, MeterEvent, Stripe};

/// A node sends the events of eight tenants at a time.
pub(crate) const TIMERS: TimerQueue = TimerQueue {
    queue: Queue::MeterExports,
    running_max: 2,
    after_restore: AfterRestore::Waits,
    step: |due| Box::pin(step(due)),
};
/// Longest pause after a failure. Stripe remembers the identifier of an event for a day.
const RETRY_MS: u64 = 300_000;
/// Longest `Retry-After` that is followed.
const WAIT_MAX: Duration = Duration::from_secs(3600);

async fn step(Due { app, tenant, .. }: Due) -> Result<Duration, Problem> {
    let provider = Provider::on(&app).ok();
    let Some((provider, stripe)) = provider.and_then(|it| Some((it, it.stripe.as_ref()?))) else {
        return Ok(WAIT_MAX);
    };
    let sent = round(&app, stripe, tenant, provider.export_every_ms).await;
    sent.inspect_err(|problem| warn!(%tenant, reason = problem.message(), "meters not exported"))?;
    Ok(Duration::ZERO)
}

async fn round(app: &App, stripe: &Stripe, tenant: TenantId, every_ms: u64) -> Result<(), Problem> {
    let Some((mut export, mut version)) = Export::find(app, tenant).await? else { return Ok(()) };
    if add_events(&mut export, tenant, &totals(app, tenant).await?) {
        let stored = app.propose_transaction(tenant, replacing(&export, version)?).await?;
        version = stored.written()?.versioned()?.version;
    }
    let wait = send_events(app, stripe, &mut export).await.min(WAIT_MAX);
    let pause_ms = if export.events.is_empty() { every_ms } else { every_ms.min(RETRY_MS) };
    export.next_at = clock::now().plus_ms(pause_ms.max(wait.as_millis() as u64));
    app.propose_transaction(tenant, replacing(&export, version)?).await?.written().map(drop)
}

/// Sends events until Stripe is busy, and returns the time for which it has asked to wait.
async fn send_events(app: &App, stripe: &Stripe, export: &mut Export) -> Duration {
    export.error = None;
    let mut events = std::mem::take(&mut export.events).into_iter();
    while let Some(event) = events.next() {
        let call = MeterEvent {
            identifier: &event.identifier,
            event_name: &format!("skep_{}", event.meter),
            customer: export.customer.as_str(),
            value: event.value,
            at: event.at,
        };
        match stripe.on(app).meter(call).await {
            Ok(()) => *export.sent.entry(event.meter).or_default() += event.value,
            Err(failure) => {
                export.error = Some(format!("{}: {failure}", event.meter));
                export.events.push(event);
                if let Failure::Unavailable { retry_after } = failure {
                    export.events.extend(events);
                    return retry_after;
                }
            }
        }
    }
    Duration::ZERO
}

/// Makes events of the new units, and returns whether there were any.
fn add_events(export: &mut Export, tenant: TenantId, totals: &Counts) -> bool {
    let before = export.events.len();
    for meter in export.meters.clone() {
        let value = export.new_units(totals, meter);
        if value > 0 && export.events.iter().all(|event| event.meter != meter) {
            let reached = export.reached.entry(meter).or_default();
            // A cluster that is restored from a backup makes the same identifier for units that it has sent since.
            let identifier = format!("{tenant}-{meter}-{reached}");
            *reached += value;
            export.events.push(Event { identifier, meter, value, at: clock::now() });
        }
    }
    export.events.len() > before
}
