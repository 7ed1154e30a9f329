//! Quota batches: requests that a node may admit locally.
//!
//! The owner counts a batch against all limits of the tenant and the key before the node gets it. With its
//! next request, the node reports how much is `left`. Request numbers increase, so a late or repeated request
//! is rejected. If the node never got a batch, it does not report it as `left`.

use protocol::jobs::NodeInstance;
use protocol::limits::Policy;
use protocol::peer::QuotaBatch as Granted;
use protocol::{CommandTime, Effect, KeyId, Outcome, Refusal, Reply, TenantId, Time};
use serde::{Deserialize, Serialize};

use super::super::StateMachine;
use super::counters::{AccountLimits, LimitCounters};
use super::{ChargedAccounts, Row, Tables, account_limits, parties};

/// A batch gets at most this fraction of the remaining requests: a third.
const BATCH_SHARE_DIVISOR: u64 = 3;
/// A batch gets at least this fraction of the remaining requests (1/1024), even if the node asks for less.
/// Each batch costs a log entry, and such a small share does not matter to other nodes.
const BATCH_MIN: u64 = 1024;

/// The quota batch of a node for one API key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HeldQuota {
    /// Number of the node's latest request.
    number: u64,
    /// The most that the node can have left.
    pub(super) left: u64,
    minute: u64,
    /// Days of the tenant's and the key's windows. They can differ after a change of the time zone.
    days: [u64; 2],
}

/// A node's request for a quota batch, or the return of one.
#[derive(Debug, Clone, Copy)]
pub(super) struct QuotaRequest {
    pub(super) tenant: TenantId,
    pub(super) key: KeyId,
    pub(super) worker: NodeInstance,
    pub(super) number: u64,
    pub(super) left: u64,
    /// The node returns `left`.
    pub(super) ended: bool,
}

pub(super) fn grant(
    machine: &mut StateMachine,
    now: CommandTime,
    ask: QuotaRequest,
    want: u64,
    effects: &mut Vec<Effect>,
) -> Outcome {
    let tenant = machine.tenants.admitted(ask.tenant, now.time)?;
    let parties = parties(machine, tenant, Some(ask.key))?;
    let shadow = parties.limits.shadow;
    let tables = &mut machine.limits;
    for (row, limits) in &parties.of {
        tables.ledgers.row(*row).advance(limits, now);
    }
    let name = (ask.worker, ask.tenant, ask.key);
    let held = tables.held_quota.get(&name).copied();
    if held.is_some_and(|held| ask.number <= held.number) {
        return Err(Refusal::StaleQuotaRequest);
    }
    let windows = QuotaWindows::of(tables, &parties);
    let keeps = held.is_some_and(|held| windows.is_still_valid(&held, ask.left));
    let kept = if keeps && !ask.ended { ask.left } else { 0 };
    if let Some(held) = held {
        let back = if ask.ended { ask.left.min(held.left) } else { 0 };
        for ((row, limits), day) in parties.of.iter().zip(held.days) {
            let counters = tables.ledgers.row(*row);
            settle(counters, &held, day, held.left - kept - back, back);
            counters.put(limits, back);
        }
    }
    let rooms = remaining_by_policy(tables, &parties);
    let tightest = rooms.iter().filter(|(_, policy, _)| !shadow.has(*policy)).min().copied();
    let room = tightest.map_or(u64::MAX, |(room, ..)| room);
    let minimum = tightest.map_or(0, |(room, ..)| room / BATCH_MIN);
    let granted = want.max(minimum).min((room / BATCH_SHARE_DIVISOR).max(1)).min(room);
    let denied = tightest.filter(|_| granted == 0 && want > 0).and_then(|(_, policy, party)| {
        let (row, limits) = &parties.of[party];
        tables.ledgers.get(row)?.check(limits, policy, 1, now).err()
    });
    let shadowed = rooms.iter().filter(|(room, policy, _)| shadow.has(*policy) && *room < granted);
    effects.extend(shadowed.map(|&(_, policy, _)| Effect::Shadowed(policy)));
    lend(tables, &parties, granted);
    let tightest = tightest.and_then(|(_, policy, party)| {
        let (row, limits) = &parties.of[party];
        let states = tables.ledgers.get(row)?.states(limits, now);
        states.into_iter().find(|state| state.policy == policy)
    });
    let QuotaWindows { minute, days, .. } = windows;
    tables
        .held_quota
        .insert(name, HeldQuota { number: ask.number, left: kept + granted, minute, days });
    Ok(Reply::QuotaBatch(Granted {
        granted,
        voided: kept < ask.left,
        remaining: room - granted.min(room),
        tightest,
        denied: denied.map(Box::new),
        window_ms: windows.ends(now).map(|end| end.ms_since(now.time)),
    }))
}

/// The windows that a batch is valid for.
#[derive(Debug, Clone, Copy)]
struct QuotaWindows {
    minute: u64,
    days: [u64; 2],
    by_minute: bool,
    by_day: bool,
}

impl QuotaWindows {
    fn of(tables: &Tables, parties: &ChargedAccounts) -> Self {
        let counters = |party: &(Row, AccountLimits)| {
            tables.ledgers.get(&party.0).copied().unwrap_or_default()
        };
        let [tenant, key] =
            [&parties.of[0], parties.of.last().unwrap_or(&parties.of[0])].map(counters);
        Self {
            minute: tenant.minute.number,
            days: [tenant.day.number, key.day.number],
            by_minute: parties.of.iter().any(|(_, limits)| limits.per_minute.is_some()),
            by_day: parties.of.iter().any(|(_, limits)| limits.per_day.is_some()),
        }
    }

    /// Whether the node may keep `left`. A batch expires with its window, whose end the node knows. A node
    /// cannot keep more than it was granted.
    fn is_still_valid(&self, held: &HeldQuota, left: u64) -> bool {
        (!self.by_minute || held.minute == self.minute)
            && (!self.by_day || held.days == self.days)
            && left <= held.left
    }

    /// End of the window that ends first.
    fn ends(&self, now: CommandTime) -> Option<Time> {
        match (self.by_minute, self.by_day) {
            (true, _) => Some(now.minute_ends()),
            (false, true) => Some(now.day_ends()),
            (false, false) => None,
        }
    }
}

/// Remaining requests of each limit of the tenant and the key.
fn remaining_by_policy(
    tables: &mut Tables,
    parties: &ChargedAccounts,
) -> Vec<(u64, Policy, usize)> {
    let mut rooms = Vec::new();
    for (party, (row, limits)) in parties.of.iter().enumerate() {
        let counters = tables.ledgers.row(*row);
        rooms.extend(
            counters.remaining_by_policy(limits).map(|(room, policy)| (room, policy, party)),
        );
    }
    rooms
}

/// Counts a batch against all limits of the tenant and the key.
fn lend(tables: &mut Tables, parties: &ChargedAccounts, granted: u64) {
    for (row, _) in &parties.of {
        let counters = tables.ledgers.row(*row);
        counters.take(granted);
        counters.outstanding += granted;
        counters.minute.reserved += granted;
        counters.day.reserved += granted;
    }
}

/// Ends a batch: `spent` requests were used and `back` were returned. The counters must be refilled first.
fn settle(counters: &mut LimitCounters, held: &HeldQuota, day: u64, spent: u64, back: u64) {
    counters.outstanding = counters.outstanding.saturating_sub(spent + back);
    counters.minute.settle(held.minute, spent, back);
    counters.day.settle(day, spent, back);
}

/// Applies the return of a batch. Does nothing if the batch was returned before, or if the node has made a
/// later request.
pub(super) fn return_batch(machine: &mut StateMachine, now: CommandTime, ask: QuotaRequest) {
    let name = (ask.worker, ask.tenant, ask.key);
    let held = machine.limits.held_quota.get(&name).copied();
    let Some(held) = held.filter(|held| ask.number == held.number) else { return };
    let back = ask.left.min(held.left);
    for (row, day) in [(ask.tenant, None), (ask.tenant, Some(ask.key))].into_iter().zip(held.days) {
        let limits = account_limits(machine, row).unwrap_or_default();
        // As in [`expire_batches`], the next request of the tenant starts new windows.
        let counters = machine.limits.ledgers.row(row);
        counters.refill(&limits, now);
        settle(counters, &held, day, held.left - back, back);
        counters.put(&limits, back);
    }
    machine.limits.held_quota.remove(&name);
}

/// Lease expiry: takes back all batches of a node. Token buckets can refill their room; in the windows, the
/// requests stay reserved, because the node may have used them.
pub(super) fn expire_batches(machine: &mut StateMachine, now: CommandTime, worker: NodeInstance) {
    let from = (worker, TenantId(0), KeyId(0));
    let of_worker = |((of, ..), _): &(&(NodeInstance, TenantId, KeyId), &HeldQuota)| *of == worker;
    let rows: Vec<_> = machine
        .limits
        .held_quota
        .range(from..)
        .take_while(of_worker)
        .map(|(name, quota)| (*name, *quota))
        .collect();
    for (name, held) in rows {
        let (_, tenant, key) = name;
        for row in [(tenant, None), (tenant, Some(key))] {
            let limits: AccountLimits = account_limits(machine, row).unwrap_or_default();
            // The time zone of these tenants is not known here. The next request of a tenant starts new windows.
            let Some(counters) = machine.limits.ledgers.get_mut(&row) else { continue };
            counters.refill(&limits, now);
            counters.outstanding = counters.outstanding.saturating_sub(held.left);
        }
        machine.limits.held_quota.remove(&name);
    }
}
