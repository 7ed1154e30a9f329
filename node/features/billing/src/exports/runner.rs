//! Sends the due exports of the shards that this node owns. Their timers stay due until a round has ended, so a new
//! owner repeats the stored events, and Stripe drops those that it has.

use std::time::Duration;

use actors::clock;
use futures::{StreamExt as _, stream};
use protocol::TenantId;
use protocol::prices::Counts;
use protocol::records::timers::Queue;
use tracing::warn;
use web::app::App;
use web::error::Problem;
use web::optimistic::replacing;

use super::{Event, Export, totals};
use crate::provider::Provider;
use crate::stripe::{Failure, MeterEvent, Stripe};

/// Longest time until a due export is noticed.
const INTERVAL: Duration = Duration::from_secs(1);
/// Tenants whose events are sent at a time, and those of one search.
const AT_ONCE: usize = 8;
const DUE_MAX: usize = 256;
/// Longest pause after a failure. Stripe remembers the identifier of an event for a day.
const RETRY_MS: u64 = 300_000;
/// Longest `Retry-After` that is followed.
const WAIT_MAX: Duration = Duration::from_secs(3600);

/// Runs until the future is dropped, and rests during the hold of a restored cluster.
pub(crate) async fn run(app: App) {
    let provider = Provider::on(&app).ok();
    let Some((provider, stripe)) = provider.and_then(|it| Some((it, it.stripe.as_ref()?))) else {
        return std::future::pending().await;
    };
    loop {
        tokio::time::sleep(INTERVAL).await;
        if app.system.host.active_since().is_none() {
            continue;
        }
        let app = &app;
        let rounds = stream::iter(due(app)).for_each_concurrent(AT_ONCE, |tenant| async move {
            if let Err(problem) = round(app, stripe, tenant, provider.export_every_ms).await {
                warn!(%tenant, reason = problem.message(), "meters not exported");
            }
        });
        rounds.await;
    }
}

fn due(app: &App) -> Vec<TenantId> {
    let mut found = Vec::new();
    for group in app.system.host.groups().iter().filter(|group| group.is_owner()) {
        let view = group.view();
        let woken = view.timers.woken(Queue::MeterExports, clock::now()).take(DUE_MAX);
        found.extend(woken.map(|(tenant, _)| tenant));
    }
    found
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
        match stripe.meter(&app.system.outbound, call).await {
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
