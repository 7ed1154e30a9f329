//! Usage of all tenants of a shard. Invariant: each committed result is counted once, in its own log entry.

use protocol::limits::{BillingContext, Policy};
use protocol::prices::{CENT_MICROS, Meter, Unit};
use protocol::tenants::Tenant;
use protocol::time::Month;
use protocol::usage::{Cached, Command, Period, Report, Route, Usage};
use protocol::{CommandTime, Effect, KeyId, Outcome, Refusal, Reply, TenantId};

use super::StateMachine;
use super::billing::{Order, Work};
use super::limits::{self, Charge};
use super::resident::Table;

pub mod days;

/// Usage by tenant and month, and by day.
#[derive(Debug, Clone, Default)]
pub struct Tables {
    pub(super) months: Table<(TenantId, Month), Usage>,
    pub days: days::Days,
}

impl Tables {
    /// Usage of a tenant in a period, and the remaining units of the current month.
    #[must_use]
    pub fn report(&self, tenant: &Tenant, period: Period, now: CommandTime) -> Report {
        let (first, last) = period.months(now.month());
        let mut usage = Usage::default();
        for (_, month) in self.months.range((tenant.id, first)..=(tenant.id, last)) {
            usage.add(month);
        }
        let limit = tenant.limits().per_month;
        let spent = self.spent(tenant.id, now.month());
        Report {
            usage,
            limit,
            remaining: limit.map(|limit| limit.saturating_sub(spent)),
            resets_at: now.month_ends(),
        }
    }

    fn spent(&self, tenant: TenantId, month: Month) -> u64 {
        self.months.get(&(tenant, month)).map_or(0, |usage| usage.units)
    }

    /// Rejects units that exceed the monthly limit.
    pub(super) fn check(
        &self,
        tenant: &Tenant,
        units: u64,
        now: CommandTime,
    ) -> Result<(), Refusal> {
        let Some(limit) = tenant.limits().per_month else { return Ok(()) };
        let used = self.spent(tenant.id, now.month());
        if units > 0 && used.saturating_add(units) > limit {
            let resets_at = now.month_ends();
            let policy = Policy::PerMonth;
            let retry_after_ms = resets_at.ms_since(now.time);
            let requested = units;
            return Err(Refusal::Quota {
                policy,
                limit,
                used,
                requested,
                resets_at,
                retry_after_ms,
            });
        }
        Ok(())
    }

    /// Rejects a price that exceeds the monthly budget, minus what is `reserved`.
    pub(super) fn check_budget(
        &self,
        tenant: &Tenant,
        reserved: u64,
        micros: u64,
        now: CommandTime,
    ) -> Result<(), Refusal> {
        let Some(limit) = tenant.limits().budget else { return Ok(()) };
        let limit = limit.saturating_mul(CENT_MICROS);
        let used = self.cost(tenant.id, now).saturating_add(reserved);
        if micros > 0 && used.saturating_add(micros) > limit {
            let retry_after_ms = now.month_ends().ms_since(now.time);
            return Err(Refusal::Budget { limit, used, requested: micros, retry_after_ms });
        }
        Ok(())
    }

    /// Money spent in the current month, in millionths of a US dollar.
    pub(super) fn cost(&self, tenant: TenantId, now: CommandTime) -> u64 {
        self.months.get(&(tenant, now.month())).map_or(0, |usage| usage.cost_micros)
    }

    /// Counts units of the month without other usage.
    pub(super) fn spend(&mut self, tenant: TenantId, now: CommandTime, units: u64) {
        self.months.row((tenant, now.month())).add(&Usage { units, ..Usage::default() });
    }

    /// Counts the cost of work that is neither a scan nor a job.
    pub(super) fn add_other_cost(
        &mut self,
        tenant: TenantId,
        now: CommandTime,
        key: Option<KeyId>,
        cost_micros: u64,
    ) {
        if cost_micros > 0 {
            self.add(tenant, now, (key, Route::Other), &Usage { cost_micros, ..Usage::default() });
        }
    }

    /// Counts usage of an API key by a kind of request.
    pub(super) fn add(
        &mut self,
        tenant: TenantId,
        now: CommandTime,
        by: (Option<KeyId>, Route),
        usage: &Usage,
    ) {
        self.months.row((tenant, now.month())).add(usage);
        self.days.add(tenant, now, by, &usage.into());
    }
}

pub(super) fn apply(
    machine: &mut StateMachine,
    now: CommandTime,
    tenant: TenantId,
    command: Command,
    effects: &mut Vec<Effect>,
) -> Outcome {
    let (meter, documents, cached, tokens, billing) = match command {
        Command::Approve { billing } => {
            let request =
                Command::Scan { documents: 0, cached: Cached::default(), tokens: 0, billing };
            return apply(machine, now, tenant, request, effects)
                .map(|_| Reply::Approved(now.time));
        }
        Command::Scan { documents, cached, tokens, billing } => {
            (Meter::Documents, documents, cached, tokens, billing)
        }
        Command::Extract { pages, tokens, billing } => {
            (Meter::Pages, pages, Cached::default(), tokens, billing)
        }
    };
    machine.tenants.admitted(tenant, now.time)?;
    let BillingContext { key: key @ Some(_), slot } = billing else {
        return Ok(Reply::Scanned(cached));
    };
    let units = u64::from(documents);
    let hits = u64::from(cached.count()).min(units);
    let order = Order::of(Work::Now { unit: Unit::of(meter), quantity: units, cached: hits });
    let charge = Charge { key, requests: 1, units, order, slot, only: None };
    let cost_micros = limits::charge(machine, tenant, now, &charge, effects)?;
    let used = Usage { calls: 1, documents: units, cached: hits, tokens, cost_micros, units };
    machine.usage.add(tenant, now, (key, Route::Scan), &used);
    Ok(Reply::Scanned(cached))
}
