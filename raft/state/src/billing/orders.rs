//! Prices the work of a request, checks it against the limits of meters and the budget of its key, and counts it.
//!
//! Invariant: the spent money and the most that the units without a result can still cost fit into each budget. The
//! tier of a job's unit is known only with its result, so these units count as the next ones of their meter.

use protocol::billing::{Amount, Tallied};
use protocol::jobs::Job;
use protocol::keys::KeyBudget;
use protocol::limits::Policy;
use protocol::plans::Plan;
use protocol::prices::{CENT_MICROS, Meter, Unit};
use protocol::tenants::Tenant;
use protocol::time::Month;
use protocol::{CommandTime, JobId, KeyId, Refusal, TenantId};
use serde::{Deserialize, Serialize};

use super::Tables;
use super::alerts::{Level, Watched};
use crate::StateMachine;

/// The metered part of a request.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Order {
    /// It counts for the meter of requests.
    pub(crate) is_request: bool,
    pub(crate) work: Option<Work>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Work {
    Now {
        unit: Unit,
        quantity: u64,
        cached: u64,
    },
    /// Units of a job, which are paid with their results.
    Later {
        claim: Claim,
        quantity: u64,
    },
}

/// The terms under which a job was accepted.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Claim {
    unit: Unit,
    /// The most that a unit costs, whatever plan the tenant gets later.
    price_micros: u64,
    has_tiers: bool,
    budget: Option<KeyBudget>,
}

/// The money of an API key and its successors, in millionths of a US dollar.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Wallet {
    month: Month,
    pub(crate) spent: u64,
    /// The highest price of its units without a result.
    pub(crate) reserved: u64,
    alerted: u8,
}

/// The effect that an order would have.
#[derive(Debug, Clone, Default)]
pub(crate) struct Quote {
    /// The amount by which the spent and the reserved money of the tenant would grow.
    pub(crate) micros: u64,
    /// The refusal by the budget of the key.
    pub(crate) of_key: Option<Refusal>,
}

impl Order {
    /// A request with some work.
    pub(crate) fn of(work: Work) -> Self {
        Self { is_request: true, work: Some(work) }
    }

    fn parts(self) -> impl Iterator<Item = Work> {
        let request = self.is_request.then(|| Work::now(Unit::of(Meter::Requests), 1));
        request.into_iter().chain(self.work)
    }

    fn budget(self, machine: &StateMachine, of: Tallied) -> Option<KeyBudget> {
        match self.work {
            Some(Work::Later { claim, .. }) => claim.budget,
            Some(Work::Now { .. }) | None => budget_of(machine, of),
        }
    }
}

impl Work {
    pub(crate) fn now(unit: Unit, quantity: u64) -> Self {
        Self::Now { unit, quantity, cached: 0 }
    }
}

impl Claim {
    /// The terms for a new job of an API key.
    pub(crate) fn new(
        machine: &StateMachine,
        tenant: &Tenant,
        key: Option<KeyId>,
        unit: Unit,
    ) -> Self {
        let rate = tenant.plan.rate(unit);
        let budget = budget_of(machine, (tenant.id, key));
        Self { unit, price_micros: rate.highest_micros(), has_tiers: rate.price.is_some(), budget }
    }

    /// The terms of an open job. One that is older than the accounts has no row.
    pub(crate) fn of(tables: &Tables, tenant: TenantId, job: &Job) -> Self {
        tables.claims.get(&(tenant, job.id)).copied().unwrap_or_else(|| Self {
            unit: job.lifecycle.unit(),
            price_micros: job.price_micros,
            has_tiers: false,
            budget: None,
        })
    }
}

impl Tables {
    /// Remembers the terms of a new job.
    pub(crate) fn open_job(&mut self, tenant: TenantId, job: JobId, claim: Claim) {
        if self.is_active() {
            self.claims.insert((tenant, job), claim);
        }
    }

    /// The most that the units with tiers and without a result can cost.
    pub(crate) fn reserved(&self, tenant: &Tenant) -> u64 {
        let pending = self.accounts.get(&tenant.id).into_iter().flat_map(|it| it.pending.values());
        let cost = |&(count, unit): &(u64, Unit)| {
            tenant.plan.rate(unit).cost(self.used(tenant.id, unit.meter), count, 0)
        };
        pending.map(cost).fold(0, u64::saturating_add)
    }

    /// The wallet of a key in the month of the account.
    pub(crate) fn wallet(&self, tenant: TenantId, budget: KeyBudget) -> Wallet {
        let month = self.accounts.get(&tenant).map(|account| account.period.month);
        let month = month.unwrap_or(Month { year: 0, month: 0 });
        let stored = self.wallets.get(&(tenant, budget.wallet)).map(|wallet| *wallet);
        let reserved = stored.map_or(0, |wallet| wallet.reserved);
        let blank = Wallet { month, spent: 0, reserved, alerted: 0 };
        stored.filter(|wallet| wallet.month == month).unwrap_or(blank)
    }

    /// Lets a budget that was raised announce its levels again.
    pub(crate) fn reset_alerts(&mut self, tenant: TenantId, budget: KeyBudget) {
        let wallet = self.wallet(tenant, budget);
        let limit = budget.cents.saturating_mul(CENT_MICROS);
        let alerted = Level { of: Watched::Budget, used: wallet.spent, limit }.reached();
        if alerted < wallet.alerted {
            self.wallets.insert((tenant, budget.wallet), Wallet { alerted, ..wallet });
        }
    }

    /// The units that count against the limit of a meter.
    pub(super) fn taken(&self, tenant: TenantId, meter: Meter) -> u64 {
        self.used(tenant, meter) + self.pending(tenant, meter).map_or(0, |(count, _)| count)
    }

    fn pending(&self, tenant: TenantId, meter: Meter) -> Option<(u64, Unit)> {
        self.accounts.get(&tenant)?.pending.get(&meter).copied()
    }
}

fn budget_of(machine: &StateMachine, (tenant, key): Tallied) -> Option<KeyBudget> {
    machine.keys.get(tenant, key?)?.overrides.budget
}

/// The pending units of a meter after more were added.
fn joined(plan: &Plan, pending: Option<(u64, Unit)>, quantity: u64, unit: Unit) -> (u64, Unit) {
    let (count, earlier) = pending.unwrap_or((0, unit));
    let is_dearer = plan.rate(unit).highest_micros() > plan.rate(earlier).highest_micros();
    (count + quantity, if is_dearer { unit } else { earlier })
}

/// Prices an order, or refuses it for the limit of a meter.
pub(crate) fn quote(
    machine: &StateMachine,
    tenant: &Tenant,
    key: Option<KeyId>,
    order: Order,
    now: CommandTime,
) -> Result<Quote, Refusal> {
    let tables = &machine.billing;
    let plan = &tenant.plan;
    let retry_after_ms = now.month_ends().ms_since(now.time);
    let mut quote = Quote::default();
    let mut of_key = 0_u64;
    for work in order.parts() {
        let (Work::Now { unit, quantity, .. }
        | Work::Later { claim: Claim { unit, .. }, quantity }) = work;
        let rate = plan.rate(unit);
        let used = tables.used(tenant.id, unit.meter);
        let pending = tables.pending(tenant.id, unit.meter);
        let taken = tables.taken(tenant.id, unit.meter);
        if let Some(limit) = rate.price.and_then(|price| price.limit)
            && quantity > 0
            && taken + quantity > limit
        {
            let meter = unit.meter;
            return Err(Refusal::Meter {
                meter,
                limit,
                used: taken,
                requested: quantity,
                retry_after_ms,
            });
        }
        let bound = |used: u64, pending: Option<(u64, Unit)>| {
            pending.map_or(0, |(count, unit)| plan.rate(unit).cost(used, count, 0))
        };
        let (own, after) = match work {
            Work::Now { cached, .. } => {
                let cost = rate.cost(used, quantity, cached);
                (cost, cost.saturating_add(bound(used + quantity, pending)))
            }
            Work::Later { claim, .. } => {
                let most = quantity.saturating_mul(claim.price_micros);
                if claim.has_tiers {
                    (most, bound(used, Some(joined(plan, pending, quantity, unit))))
                } else {
                    (most, most.saturating_add(bound(used, pending)))
                }
            }
        };
        of_key = of_key.saturating_add(own);
        quote.micros = quote.micros.saturating_add(after.saturating_sub(bound(used, pending)));
    }
    if let Some(budget) = order.budget(machine, (tenant.id, key)).filter(|_| of_key > 0) {
        let wallet = tables.wallet(tenant.id, budget);
        let limit = budget.cents.saturating_mul(CENT_MICROS);
        let used = wallet.spent.saturating_add(wallet.reserved);
        let refusal = Refusal::Budget { limit, used, requested: of_key, retry_after_ms };
        quote.of_key = (used.saturating_add(of_key) > limit).then_some(refusal);
    }
    Ok(quote)
}

/// Counts an order that the limits have accepted. Returns the cost of the work that is done.
pub(crate) fn take(machine: &mut StateMachine, of: Tallied, order: Order) -> u64 {
    let (tenant, _) = of;
    let budget = order.budget(machine, of);
    let mut spent = 0_u64;
    let mut reserved = 0;
    for work in order.parts() {
        match work {
            Work::Now { unit, quantity, cached } => {
                let amount = Amount { quantity, cached, micros: u64::MAX };
                spent = spent.saturating_add(count_at_most(machine, of, unit, amount));
            }
            Work::Later { claim, quantity } => {
                reserved = quantity.saturating_mul(claim.price_micros);
                reserve(machine, tenant, claim, quantity);
            }
        }
    }
    if let Some(budget) = budget.filter(|_| spent > 0 || reserved > 0) {
        change_wallet(machine, of, budget, |wallet| {
            wallet.spent = wallet.spent.saturating_add(spent);
            wallet.reserved = wallet.reserved.saturating_add(reserved);
        });
    }
    spent
}

fn reserve(machine: &mut StateMachine, tenant: TenantId, claim: Claim, quantity: u64) {
    if !claim.has_tiers {
        return machine.limits.reserve(tenant, quantity * claim.price_micros);
    }
    let Some(row) = machine.tenants.get(tenant) else { return };
    let pending = machine.billing.pending(tenant, claim.unit.meter);
    if let Some(account) = machine.billing.accounts.get_mut(&tenant) {
        account.pending.insert(claim.unit.meter, joined(&row.plan, pending, quantity, claim.unit));
    }
}

/// Frees the reservation for units of a job that now have a result or never get one.
pub(crate) fn release(machine: &mut StateMachine, tenant: TenantId, claim: Claim, quantity: u64) {
    let micros = quantity.saturating_mul(claim.price_micros);
    if !claim.has_tiers {
        machine.limits.settle(tenant, micros);
    } else if let Some(account) = machine.billing.accounts.get_mut(&tenant) {
        if let Some((count, _)) = account.pending.get_mut(&claim.unit.meter) {
            *count = count.saturating_sub(quantity);
        }
        account.pending.retain(|_, (count, _)| *count > 0);
    }
    if let Some(budget) = claim.budget {
        let free = |wallet: &mut Wallet| wallet.reserved = wallet.reserved.saturating_sub(micros);
        change_wallet(machine, (tenant, None), budget, free);
    }
}

/// Counts the results of a task, and returns their cost. `amount` has their price at the job's submission, which tiers
/// can only lower.
pub(crate) fn finish(machine: &mut StateMachine, of: Tallied, claim: Claim, amount: Amount) -> u64 {
    let mut micros = amount.micros;
    if claim.has_tiers {
        micros = count_at_most(machine, of, claim.unit, amount);
    } else if let Some(row) = machine.tenants.get(of.0) {
        let billing = (claim.price_micros > 0).then(|| row.plan.rounding());
        machine.billing.count(of, claim.unit, amount, billing);
    }
    if let Some(budget) = claim.budget {
        let spend = |wallet: &mut Wallet| wallet.spent = wallet.spent.saturating_add(micros);
        change_wallet(machine, of, budget, spend);
    }
    micros
}

/// Counts the storage of a day. It cannot be refused, so the part that does not fit into the budget is free.
pub(super) fn take_storage(
    machine: &mut StateMachine,
    tenant: TenantId,
    now: CommandTime,
    mib: u64,
) {
    let Some(row) = machine.tenants.get(tenant) else { return };
    // Without the tenant's own cap, with which it could store for nothing.
    let limits = row.overrides.over(&row.plan);
    let taken = machine.usage.cost(tenant, now).saturating_add(machine.reserved(row));
    let budget = limits.budget.filter(|_| !limits.shadow.has(Policy::Budget));
    let left = |cents: u64| cents.saturating_mul(CENT_MICROS).saturating_sub(taken);
    let amount = Amount { quantity: mib, cached: 0, micros: budget.map_or(u64::MAX, left) };
    let micros = count_at_most(machine, (tenant, None), Unit::of(Meter::StoredMibDays), amount);
    machine.usage.add_other_cost(tenant, now, None, micros);
}

/// Counts units at the prices of the plan, but for no more than the `micros` of `most`. Returns their cost.
fn count_at_most(machine: &mut StateMachine, of: Tallied, unit: Unit, most: Amount) -> u64 {
    let Some(row) = machine.tenants.get(of.0) else { return 0 };
    let rate = row.plan.rate(unit);
    let used = machine.billing.used(of.0, unit.meter);
    let micros = rate.cost(used, most.quantity, most.cached).min(most.micros);
    let billing = rate.is_billed().then(|| row.plan.rounding());
    machine.billing.count(of, unit, Amount { micros, ..most }, billing);
    micros
}

fn change_wallet(
    machine: &mut StateMachine,
    of: Tallied,
    budget: KeyBudget,
    change: impl FnOnce(&mut Wallet),
) {
    let mut wallet = machine.billing.wallet(of.0, budget);
    change(&mut wallet);
    let limit = budget.cents.saturating_mul(CENT_MICROS);
    let level = Level { of: Watched::Budget, used: wallet.spent, limit };
    level.announce(machine, of, wallet.month, wallet.alerted);
    wallet.alerted = wallet.alerted.max(level.reached());
    machine.billing.wallets.insert((of.0, budget.wallet), wallet);
}
