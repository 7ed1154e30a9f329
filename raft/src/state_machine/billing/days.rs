//! Opens accounts and ends their days: the base fee, the storage, and the invoice at the end of a month.

use protocol::billing::{Amount, Item, RowId};
use protocol::prices::{CENT_MICROS, Meter, Rounding, Unit};
use protocol::records::timers::{Action, Timer, TimerId};
use protocol::tenants::Tenant;
use protocol::{CommandTime, TenantId, Time};

use super::{Account, Period, invoices, orders};
use crate::state_machine::{StateMachine, stored_bytes};

const MIB: u64 = 1 << 20;

/// Brings the account of a tenant up to its day. Only the tenant's commands change its stored bytes, and each comes
/// after this, so the bytes of now are those at the end of each day in between.
pub(in crate::state_machine) fn advance(
    machine: &mut StateMachine,
    tenant: TenantId,
    now: CommandTime,
) {
    match machine.billing.accounts.get(&tenant).map(|account| account.day) {
        Some(day) if day >= now.day() => return,
        Some(day) => (day..now.day()).for_each(|day| end_day(machine, tenant, day, now)),
        None if machine.billing.is_active() && machine.tenants.get(tenant).is_some() => {
            open(machine, tenant, now);
        }
        None => return,
    }
    set_timer(machine, tenant, now.day_ends());
}

/// Sets the timer that makes an idle account advance.
pub(in crate::state_machine) fn set_timer(machine: &mut StateMachine, tenant: TenantId, due: Time) {
    if machine.billing.is_active() {
        machine.timers.set(tenant, TimerId::Billing, Some(Timer { due, action: Action::EndDay }));
    }
}

/// The first invoice also has the usage of the month from before the account.
fn open(machine: &mut StateMachine, tenant: TenantId, now: CommandTime) {
    machine.billing.accounts.insert(tenant, Box::new(Account::new(now)));
    stored_bytes::begin(machine, tenant);
    let Some(&usage) = machine.usage.months.get(&(tenant, now.month())) else { return };
    let requests = Amount { quantity: usage.calls, ..Amount::default() };
    machine.billing.count((tenant, None), Unit::of(Meter::Requests), requests, None);
    let micros = usage.cost_micros;
    let documents = Amount { quantity: usage.documents, cached: usage.cached, micros };
    let billing = (micros > 0).then_some(Rounding::SumUp);
    machine.billing.count((tenant, None), Unit::of(Meter::Documents), documents, billing);
}

fn end_day(machine: &mut StateMachine, tenant: TenantId, day: u64, now: CommandTime) {
    let offset_ms = i64::from(now.offset.now_s) * 1000;
    let end = Time(Time::of_day(day + 1).0.saturating_add_signed(-offset_ms)).min(now.time);
    let last_moment =
        CommandTime { time: Time(Time::of_day(day + 1).0 - 1), ..CommandTime::default() };
    bill_base(machine, tenant);
    let mib = machine.stored.content(tenant).div_ceil(MIB);
    orders::take_storage(machine, tenant, last_moment, mib);
    let month = Time::of_day(day + 1).month();
    let is_last = month != last_moment.month();
    if is_last {
        super::alert(machine, tenant, last_moment);
    }
    let Some(account) = machine.billing.accounts.get(&tenant) else { return };
    let number = account.period.number;
    if is_last && !account.period.sums.is_empty() {
        invoices::close(machine, tenant, end);
    }
    let Some(account) = machine.billing.accounts.get_mut(&tenant) else { return };
    account.day = day + 1;
    account.is_day_billed = false;
    if is_last {
        account.period = Period::new(number + 1, month, end.max(account.period.starts_at));
    }
}

/// Bills the base fee of the account's day under the plan of this moment, unless an invoice has it already.
pub(super) fn bill_base(machine: &mut StateMachine, tenant: TenantId) {
    let Some(row) = machine.tenants.get(tenant) else { return };
    let Some(account) = machine.billing.accounts.get_mut(&tenant) else { return };
    if account.is_day_billed {
        return;
    }
    let base = base_of_day(row, account);
    account.is_day_billed = true;
    account.period.days += 1;
    if let Some((id, amount)) = base {
        machine.billing.enter(tenant, id, amount);
    }
}

/// The row for the base fee that the day of an account still has to pay. Days after a trial are free.
pub(super) fn base_of_day(tenant: &Tenant, account: &Account) -> Option<(RowId, Amount)> {
    let base_minor = tenant.plan.pricing.base_minor;
    let is_over = tenant.trial_ends_at.is_some_and(|end| end.day() < account.day);
    if base_minor == 0 || is_over || account.is_day_billed {
        return None;
    }
    let first = RowId::first_of(account.period.number);
    let id = RowId { item: Item::Base, day: account.day as u32, is_billed: true, ..first };
    Some((id, Amount { quantity: 1, cached: 0, micros: base_minor * CENT_MICROS }))
}
