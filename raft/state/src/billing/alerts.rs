//! Announces that a tenant has used a half, four fifths or all of a monthly limit. Invariant: each threshold of a limit
//! is announced once in a month.

use protocol::limits::Policy;
use protocol::outbox::Event;
use protocol::prices::{CENT_MICROS, Meter};
use protocol::time::Month;
use protocol::webhooks::USAGE_THRESHOLD;
use protocol::{CommandTime, KeyId, TenantId};
use serde::{Deserialize, Serialize};

use crate::{StateMachine, feed};

const PERCENTS: [u8; 3] = [50, 80, 100];

/// A monthly limit of a tenant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Watched {
    Budget,
    PerMonth,
    Meter(Meter),
}

/// The use of a limit. A budget is in millionths of a US dollar.
#[derive(Debug, Clone, Copy)]
pub(super) struct Level {
    pub(super) of: Watched,
    pub(super) used: u64,
    pub(super) limit: u64,
}

/// The data of the event. Replicas must write it alike, so its fields never change.
#[derive(Serialize)]
struct Threshold {
    policy: &'static str,
    percent: u8,
    used: u64,
    limit: u64,
    period: String,
    key_id: Option<u32>,
}

impl Level {
    /// The highest threshold that is reached; 0 if none is.
    pub(super) fn reached(self) -> u8 {
        let is_reached = |&percent: &u8| {
            self.used > 0
                && u128::from(self.used) * 100 >= u128::from(self.limit) * u128::from(percent)
        };
        PERCENTS.into_iter().rev().find(is_reached).unwrap_or(0)
    }

    /// Publishes the reached thresholds above one.
    pub(super) fn announce(
        self,
        machine: &mut StateMachine,
        (tenant, key): (TenantId, Option<KeyId>),
        month: Month,
        above: u8,
    ) {
        let (policy, unit) = match self.of {
            Watched::Budget => (Policy::Budget.name(), CENT_MICROS),
            Watched::PerMonth => (Policy::PerMonth.name(), 1),
            Watched::Meter(meter) => (meter.name(), 1),
        };
        let is_new = |percent: &u8| (above + 1..=self.reached()).contains(percent);
        for percent in PERCENTS.into_iter().filter(is_new) {
            let data = Threshold {
                policy,
                percent,
                used: self.used.div_ceil(unit),
                limit: self.limit / unit,
                period: month.to_string(),
                key_id: key.map(|key| key.0),
            };
            if let Ok(event) = Event::new(USAGE_THRESHOLD, &data) {
                feed::publish(machine, tenant, event);
            }
        }
    }
}

/// Announces the thresholds that the limits of a tenant have newly reached.
pub(crate) fn alert(machine: &mut StateMachine, tenant: TenantId, now: CommandTime) {
    let Some(account) = machine.billing.accounts.get(&tenant) else { return };
    let month = account.period.month;
    // After a change of the time zone, the tenant may be in the previous month again for some hours.
    if month != now.month() {
        return;
    }
    for level in levels(machine, tenant, month) {
        let of_month = machine.billing.months.get(&(tenant, month));
        let alerted = of_month.and_then(|it| it.alerted.get(&level.of)).copied().unwrap_or(0);
        if level.reached() > alerted {
            machine.billing.months.row((tenant, month)).alerted.insert(level.of, level.reached());
            level.announce(machine, (tenant, None), month, alerted);
        }
    }
}

fn levels(machine: &StateMachine, tenant: TenantId, month: Month) -> Vec<Level> {
    let Some(row) = machine.tenants.get(tenant) else { return Vec::new() };
    let limits = row.limits();
    let usage = machine.usage.months.get(&(tenant, month)).copied().unwrap_or_default();
    let budget = limits.budget.map(|cents| cents.saturating_mul(CENT_MICROS));
    let of_meters = row.plan.pricing.prices.iter().map(|(&meter, price)| {
        (Watched::Meter(meter), machine.billing.used(tenant, meter), price.limit)
    });
    let others = [
        (Watched::Budget, usage.cost_micros, budget),
        (Watched::PerMonth, usage.units, limits.per_month),
    ];
    let all = others.into_iter().chain(of_meters);
    all.filter_map(|(of, used, limit)| Some(Level { of, used, limit: limit? })).collect()
}
