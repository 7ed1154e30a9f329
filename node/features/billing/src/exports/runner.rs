//! Sends the due exports of the shards that this node owns. Their timers stay due until a round has ended, so a new
//! owner repeats the stored events, and Stripe drops those that it has.

use std::time::Duration;

use base::{calendar, clock};
use protocol::prices::{Meter, Urgency};
use protocol::records::timers::Queue;
use protocol::{CommandTime, Name, TenantId, Time};
use tracing::warn;
use web::app::App;
use web::error::Problem;
use web::optimistic::replacing;
use web::reads;
use web::timers::{AfterRestore, Due, TimerQueue};

use super::series::{Series, priority};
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
/// Most stored events of one meter, so that the export fits a record. Further units wait in the ledger.
const EVENTS_MAX: usize = 16;
/// A round follows the end of a month by this time, in which the last day's storage is counted. Stripe waits an hour
/// for late usage.
const MONTH_END_MS: u64 = 60_000;

/// The tenant and the time of a round.
struct Round {
    tenant: TenantId,
    zone: Option<Name>,
    now: Time,
}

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
    let zone = app.fetch(reads::tenant(tenant)).await?.value.0.time_zone;
    let round = Round { tenant, zone, now: clock::now() };
    let totals = totals(app, tenant).await?;
    export.locate(app, tenant).await?;
    let stored_events = export.events.len();
    for meter in export.meters.clone() {
        let units = export.new_units(&totals, meter);
        if units > 0 && export.events.iter().all(|event| event.meter != meter) {
            round.add_events(app, &mut export, meter, units).await?;
        }
    }
    if export.events.len() > stored_events {
        let stored = app.propose_transaction(tenant, replacing(&export, version)?).await?;
        version = stored.written()?.versioned()?.version;
    }
    let wait = send_events(app, stripe, &mut export).await.min(WAIT_MAX);
    let pause_ms = if !export.events.is_empty() {
        every_ms.min(RETRY_MS)
    } else if export.meters.iter().any(|&meter| export.new_units(&totals, meter) > 0) {
        0
    } else {
        every_ms
    };
    let next_at = clock::now().plus_ms(pause_ms).min(round.after_month());
    export.next_at = next_at.max(clock::now().plus_ms(wait.as_millis() as u64));
    app.propose_transaction(tenant, replacing(&export, version)?).await?.written().map(drop)
}

/// Sends events until Stripe is busy, and returns the time for which it has asked to wait.
async fn send_events(app: &App, stripe: &Stripe, export: &mut Export) -> Duration {
    export.error = None;
    let mut events = std::mem::take(&mut export.events).into_iter();
    while let Some(event) = events.next() {
        let own = Series { meter: event.meter, urgency: event.urgency.unwrap_or_default() };
        let name = if export.apart.contains(&own) { own } else { Series::of(event.meter) }.name();
        let call = MeterEvent {
            identifier: &event.identifier,
            event_name: &format!("skep_{name}"),
            customer: export.customer.as_str(),
            value: event.value,
            at: event.at,
            priority: event.urgency.map(priority),
        };
        match stripe.on(app).meter(call).await {
            Ok(()) => *export.sent.entry(event.meter).or_default() += event.value,
            Err(failure) => {
                export.error = Some(format!("{name}: {failure}"));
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

impl Round {
    /// Makes events of the oldest new units of a meter.
    async fn add_events(
        &self,
        app: &App,
        export: &mut Export,
        meter: Meter,
        units: u64,
    ) -> Result<(), Problem> {
        let mut new = Vec::new();
        if let Some(position) = export.positions.get_mut(&meter) {
            new = position.read(app, self.tenant, meter).await?;
            new.truncate(EVENTS_MAX);
            new.iter().for_each(|&usage| position.take(usage));
        }
        let mut add = |value: u64, at: Time, urgency: Option<Urgency>| {
            let reached = export.reached.entry(meter).or_default();
            // A cluster that is restored from a backup makes the same identifier for units that it has sent since.
            let identifier = format!("{}-{meter}-{reached}", self.tenant);
            *reached += value;
            export.events.push(Event { identifier, meter, value, at, urgency });
        };
        // The ledger is not read during an upgrade, and a restore can bring back totals without their rows.
        if new.is_empty() {
            add(units, self.now, None);
        }
        for usage in new {
            let at = self.last_moment_of(usage.day.number).min(clock::now());
            add(usage.units, at, Some(usage.urgency));
        }
        Ok(())
    }

    fn last_moment_of(&self, day: u32) -> Time {
        let noon_in_utc = Time::of_day(day.into()).plus_ms(12 * 3_600_000);
        let offset_ms = i64::from(self.local(noon_in_utc).offset.now_s) * 1000;
        let noon = Time(noon_in_utc.0.saturating_add_signed(-offset_ms));
        Time(self.local(noon).day_ends().0.saturating_sub(1))
    }

    /// The time of the next round that follows the end of a month.
    fn after_month(&self) -> Time {
        self.local(Time(self.now.0.saturating_sub(MONTH_END_MS))).month_ends().plus_ms(MONTH_END_MS)
    }

    fn local(&self, time: Time) -> CommandTime {
        CommandTime { offset: calendar::offset(self.zone.as_ref(), time), ..CommandTime::at(time) }
    }
}

#[cfg(test)]
mod tests {
    use protocol::time::Month;

    use super::*;

    #[test]
    fn days_and_months_end_in_the_zone_of_the_tenant() {
        // The clocks of Berlin change on 31 March 2030.
        let april = Month { year: 2030, month: 4 }.start();
        for (zone, hours) in
            [("Europe/Berlin", 2), ("Pacific/Kiritimati", 14), ("America/Lima", -5)]
        {
            let midnight = Time(april.0.saturating_add_signed(-hours * 3_600_000));
            let round =
                Round { tenant: TenantId::CLUSTER, zone: Name::parse(zone).ok(), now: midnight };
            assert_eq!(round.last_moment_of(april.day() as u32 - 1).plus_ms(1), midnight, "{zone}");
            assert_eq!(round.after_month(), midnight.plus_ms(MONTH_END_MS), "{zone}");
        }
    }
}
