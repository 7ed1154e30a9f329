//! Counters of the limits, quota batches of nodes, and concurrency slots.
//!
//! Invariants: `level + outstanding <= burst` in every token bucket, where `outstanding` is what nodes hold
//! in quota batches. `used + reserved <= limit` in every window, unless the limit was lowered. Monotonic
//! shard time refills the buckets, and the room of outstanding requests stays empty. So any interval admits
//! at most `burst + rate * time` requests.

use std::collections::BTreeSet;

use protocol::jobs::NodeInstance;
use protocol::limits::{Command, ConcurrencySlot, Policy, ReturnedQuota};
use protocol::plans::Limits;
use protocol::tenants::Tenant;
use protocol::{CommandTime, Effect, KeyId, MonotonicTime, Outcome, Refusal, Reply, TenantId};

use super::StateMachine;
use super::billing::{self, Order};
use super::resident::Table;

mod counters;
mod quota;
mod view;

use counters::AccountLimits;
pub(super) use counters::LimitCounters;
pub(super) use quota::HeldQuota;

/// Longest time that a request holds a concurrency slot. Afterwards it counts as ended, even without a release.
pub const SLOT_TTL_MS: u64 = 120_000;
/// Rows of counters that each command checks for removal.
const SWEPT: usize = 2;

/// The key of a set of counters: a tenant, or one of its API keys.
pub(super) type Row = (TenantId, Option<KeyId>);

/// Counters of tenants and API keys. A missing row equals unused limits.
#[derive(Debug, Clone, Default)]
pub struct Tables {
    pub(super) ledgers: Table<Row, LimitCounters>,
    pub(super) held_quota: Table<(NodeInstance, TenantId, KeyId), HeldQuota>,
    pub(super) slots: Table<(TenantId, ConcurrencySlot), MonotonicTime>,
    /// The last row of counters that was checked for removal.
    pub(super) swept: Option<Row>,
}

/// What one request uses of the limits.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Charge {
    pub(super) key: Option<KeyId>,
    pub(super) requests: u64,
    pub(super) units: u64,
    pub(super) order: Order,
    pub(super) slot: Option<ConcurrencySlot>,
    /// If set, only this limit is checked and used.
    pub(super) only: Option<Policy>,
}

impl Tables {
    /// Nodes that hold quota batches or concurrency slots.
    #[must_use]
    pub fn holders(&self) -> BTreeSet<NodeInstance> {
        let mut holders: BTreeSet<_> = self.slots.keys().map(|&(_, slot)| slot.worker).collect();
        let mut next = self.held_quota.keys().next();
        while let Some(&(worker, ..)) = next {
            holders.insert(worker);
            let last = (worker, TenantId(u128::MAX), KeyId(u32::MAX));
            let beyond = (std::ops::Bound::Excluded(last), std::ops::Bound::Unbounded);
            next = self.held_quota.range(beyond).map(|(name, _)| name).next();
        }
        holders
    }

    /// Requests in quota batches of all nodes, whether used or not.
    #[must_use]
    pub fn outstanding(&self) -> u64 {
        self.held_quota.values().map(|quota| quota.left).sum()
    }

    /// Reserved money of a tenant's jobs without tiers, in millionths of a US dollar.
    pub(super) fn reserved(&self, tenant: TenantId) -> u64 {
        self.ledgers.get(&(tenant, None)).map_or(0, |counters| counters.money)
    }

    /// Reserves money for documents without a result.
    pub(super) fn reserve(&mut self, tenant: TenantId, micros: u64) {
        if micros > 0 {
            self.ledgers.row((tenant, None)).money += micros;
        }
    }

    /// Releases reserved money, because the documents have a result or never get one.
    pub(super) fn settle(&mut self, tenant: TenantId, micros: u64) {
        if let Some(counters) = self.ledgers.get_mut(&(tenant, None)) {
            counters.money = counters.money.saturating_sub(micros);
        }
    }

    /// Removes rows of counters that equal a missing row.
    fn sweep(&mut self, limits: impl Fn(Row) -> Option<AccountLimits>, now: CommandTime) {
        for _ in 0..SWEPT {
            let from = self.swept.map_or(std::ops::Bound::Unbounded, std::ops::Bound::Excluded);
            let next = self.ledgers.range((from, std::ops::Bound::Unbounded)).next();
            let Some((&row, counters)) = next else {
                self.swept = None;
                return;
            };
            let blank = limits(row)
                .map_or(counters.outstanding == 0, |limits| counters.is_default(&limits, now));
            if blank {
                self.ledgers.remove(&row);
            }
            self.swept = Some(row);
        }
    }
}

/// The limits that apply to a request: those of the tenant and of the API key.
struct ChargedAccounts {
    limits: Limits,
    /// The tenant, then the key.
    of: Vec<(Row, AccountLimits)>,
}

fn parties(
    machine: &StateMachine,
    tenant: &Tenant,
    key: Option<KeyId>,
) -> Result<ChargedAccounts, Refusal> {
    let limits = tenant.limits();
    let mut of = Vec::with_capacity(2);
    of.push(((tenant.id, None), AccountLimits::of_tenant(&limits)));
    if let Some(id) = key {
        let own = own_limits(machine, tenant.id, id, &limits).ok_or(Refusal::NotFound)?;
        of.push(((tenant.id, Some(id)), own));
    }
    Ok(ChargedAccounts { limits, of })
}

fn account_limits(machine: &StateMachine, (tenant, key): Row) -> Option<AccountLimits> {
    let limits = machine.tenants.get(tenant)?.limits();
    match key {
        None => Some(AccountLimits::of_tenant(&limits)),
        Some(key) => own_limits(machine, tenant, key, &limits),
    }
}

/// The limits of an API key or a user; `None` for a revoked key.
fn own_limits(
    machine: &StateMachine,
    tenant: TenantId,
    id: KeyId,
    limits: &Limits,
) -> Option<AccountLimits> {
    match id.of_api_key() {
        Some(id) => Some(AccountLimits::of_key(limits, machine.keys.get(tenant, id)?)),
        None => Some(AccountLimits::of_user(limits)),
    }
}

impl StateMachine {
    /// The most that a tenant's units without a result can still cost, in millionths of a US dollar.
    pub(super) fn reserved(&self, tenant: &Tenant) -> u64 {
        self.limits.reserved(tenant.id).saturating_add(self.billing.reserved(tenant))
    }
}

/// The monthly limits and budgets that reject a request. The limit of a meter has no shadow mode, so it is the error.
fn check_month(
    machine: &StateMachine,
    tenant: &Tenant,
    now: CommandTime,
    charge: &Charge,
) -> Result<Vec<(Policy, Refusal)>, Refusal> {
    let quote = billing::quote(machine, tenant, charge.key, charge.order, now)?;
    let units = machine.usage.check(tenant, wanted(charge, Policy::PerMonth, charge.units), now);
    let money = machine.usage.check_budget(tenant, machine.reserved(tenant), quote.micros, now);
    let all = [
        (Policy::PerMonth, units.err()),
        (Policy::Budget, money.err()),
        (Policy::Budget, quote.of_key),
    ];
    Ok(all.into_iter().filter_map(|(policy, refusal)| Some((policy, refusal?))).collect())
}

/// Checks a request against all limits and counts it. If a limit rejects it, nothing is counted. Returns the cost of
/// its finished work, which the caller adds to the usage.
pub(super) fn charge(
    machine: &mut StateMachine,
    tenant: TenantId,
    now: CommandTime,
    charge: &Charge,
    effects: &mut Vec<Effect>,
) -> Result<u64, Refusal> {
    let tenant = machine.tenants.admitted(tenant, now.time)?;
    let parties = parties(machine, tenant, charge.key)?;
    let id = tenant.id;
    let of_month = check_month(machine, tenant, now, charge)?;
    let tables = &mut machine.limits;
    for (row, limits) in &parties.of {
        tables.ledgers.row(*row).advance(limits, now);
    }
    let mut refused = tables.check(&parties, charge, now);
    refused.extend(of_month);
    refused.extend(tables.check_slots(id, &parties.limits, charge, now));
    let shadow = parties.limits.shadow;
    if let Some((_, refusal)) = refused.iter().find(|(policy, _)| !shadow.has(*policy)) {
        return Err(refusal.clone());
    }
    effects.extend(refused.iter().map(|&(policy, _)| Effect::Shadowed(policy)));
    tables.spend(&parties, charge);
    if let Some(slot) = charge.slot.filter(|_| parties.limits.concurrency.is_some()) {
        let until = MonotonicTime(now.monotonic.0.saturating_add(SLOT_TTL_MS));
        tables.slots.insert((id, slot), until);
    }
    Ok(billing::take(machine, (id, charge.key), charge.order))
}

/// Refuses a request as [`charge`] would, and counts nothing.
pub(super) fn try_charge(
    machine: &StateMachine,
    tenant: TenantId,
    now: CommandTime,
    charge: &Charge,
) -> Result<(), Refusal> {
    let tenant = machine.tenants.admitted(tenant, now.time)?;
    let parties = parties(machine, tenant, charge.key)?;
    // The checks advance the counters and drop old slots, so they get a copy of the tenant's rows.
    let mut tables = Tables::default();
    for (row, limits) in &parties.of {
        let mut counters = machine.limits.ledgers.get(row).copied().unwrap_or_default();
        counters.advance(limits, now);
        tables.ledgers.insert(*row, counters);
    }
    for (slot, until) in machine.limits.of_tenant(tenant.id) {
        tables.slots.insert((tenant.id, slot), until);
    }
    let mut refused = tables.check(&parties, charge, now);
    refused.extend(check_month(machine, tenant, now, charge)?);
    refused.extend(tables.check_slots(tenant.id, &parties.limits, charge, now));
    let first = refused.into_iter().find(|(policy, _)| !parties.limits.shadow.has(*policy));
    first.map_or(Ok(()), |(_, refusal)| Err(refusal))
}

fn wanted(charge: &Charge, policy: Policy, amount: u64) -> u64 {
    if charge.only.is_none_or(|only| only == policy) { amount } else { 0 }
}

impl Tables {
    /// The limits on requests that reject this one.
    fn check(
        &self,
        parties: &ChargedAccounts,
        charge: &Charge,
        now: CommandTime,
    ) -> Vec<(Policy, Refusal)> {
        let mut refused = Vec::new();
        for (row, limits) in &parties.of {
            let Some(counters) = self.ledgers.get(row) else { continue };
            for (policy, _) in limits.policies() {
                let amount = wanted(charge, policy, charge.requests);
                if amount > 0
                    && let Err(refusal) = counters.check(limits, policy, amount, now)
                {
                    refused.push((policy, refusal));
                }
            }
        }
        refused
    }

    fn spend(&mut self, parties: &ChargedAccounts, charge: &Charge) {
        for (row, limits) in &parties.of {
            let Some(counters) = self.ledgers.get_mut(row) else { continue };
            for (policy, _) in limits.policies() {
                counters.spend(policy, wanted(charge, policy, charge.requests));
            }
        }
    }

    fn check_slots(
        &mut self,
        tenant: TenantId,
        limits: &Limits,
        charge: &Charge,
        now: CommandTime,
    ) -> Option<(Policy, Refusal)> {
        let limit = limits.concurrency.filter(|_| charge.slot.is_some())?;
        let over: Vec<_> =
            self.of_tenant(tenant).filter(|(_, end)| now.monotonic >= *end).collect();
        for (slot, _) in over {
            self.slots.remove(&(tenant, slot));
        }
        let running = self.of_tenant(tenant).count() as u64;
        let full = running >= limit;
        full.then_some((Policy::Concurrency, Refusal::Concurrency { limit, running }))
    }

    fn of_tenant(
        &self,
        tenant: TenantId,
    ) -> impl Iterator<Item = (ConcurrencySlot, MonotonicTime)> {
        let from = (tenant, ConcurrencySlot { worker: NodeInstance::LEAST, number: 0 });
        let rows = self.slots.range(from..).take_while(move |((of, _), _)| *of == tenant);
        rows.map(|(&(_, slot), &until)| (slot, until))
    }
}

pub(super) fn apply(
    machine: &mut StateMachine,
    now: CommandTime,
    tenant: TenantId,
    command: Command,
    effects: &mut Vec<Effect>,
) -> Outcome {
    let outcome = match command {
        Command::Check { key, units, policy } => {
            check(machine, now, tenant, key, units, policy, effects)
        }
        Command::AcquireQuota { key, worker, number, left, ended, requested } => {
            let ask = quota::QuotaRequest { tenant, key, worker, number, left, ended };
            quota::grant(machine, now, ask, requested, effects)
        }
        Command::Release { slot } => {
            machine.limits.slots.remove(&(tenant, slot));
            Ok(Reply::Done)
        }
    };
    let mut tables = std::mem::take(&mut machine.limits);
    tables.sweep(|row| account_limits(machine, row), now);
    machine.limits = tables;
    outcome
}

fn check(
    machine: &mut StateMachine,
    now: CommandTime,
    tenant: TenantId,
    key: KeyId,
    units: u64,
    policy: Option<Policy>,
    effects: &mut Vec<Effect>,
) -> Outcome {
    let spends = Charge {
        key: Some(key),
        requests: units,
        units: if policy == Some(Policy::PerMonth) { units } else { 0 },
        only: policy,
        order: Order { is_request: true, work: None },
        slot: None,
    };
    let micros = charge(machine, tenant, now, &spends, effects)?;
    machine.usage.add_other_cost(tenant, now, Some(key), micros);
    if spends.units > 0 {
        machine.usage.spend(tenant, now, spends.units);
    }
    Ok(Reply::Limits(Box::new(
        machine.limits_view(tenant, Some(key), now).ok_or(Refusal::NotFound)?,
    )))
}

/// Applies the return of unused quota batches.
pub(super) fn return_quota(
    machine: &mut StateMachine,
    now: CommandTime,
    worker: NodeInstance,
    returned: &[ReturnedQuota],
) -> Outcome {
    for &ReturnedQuota { tenant, key, number, left } in returned {
        quota::return_batch(
            machine,
            now,
            quota::QuotaRequest { tenant, key, worker, number, left, ended: true },
        );
    }
    Ok(Reply::Done)
}

/// Lease expiry: takes back the quota batches and slots of a node.
pub(super) fn expire_lease(
    machine: &mut StateMachine,
    now: CommandTime,
    worker: NodeInstance,
    running: &[u64],
) -> Outcome {
    quota::expire_batches(machine, now, worker);
    let stays = |slot: &ConcurrencySlot| {
        slot.worker != worker || running.binary_search(&slot.number).is_ok()
    };
    machine.limits.slots.remove_where(|(_, slot)| !stays(slot));
    Ok(Reply::Done)
}

#[cfg(test)]
mod tests;
