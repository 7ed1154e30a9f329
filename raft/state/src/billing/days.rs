//! Opens accounts and ends their days: the base fee, the storage, and the invoice at the end of a month.

use protocol::billing::{Amount, Item, RowId};
use protocol::prices::{CENT_MICROS, Meter, Rounding, Unit};
use protocol::records::timers::{Action, Timer, TimerId};
use protocol::tenants::{Status, Tenant};
use protocol::{CommandTime, TenantId, Time};

use super::books::Book;
use super::{Account, Period, Tables, invoices, orders};
use crate::{StateMachine, stored_bytes};

const MIB: u64 = 1 << 20;

/// Brings the account of a tenant up to its day. Only the tenant's commands change its stored bytes, and each comes
/// after this, so the bytes of now are those at the end of each day in between.
pub(crate) fn advance(machine: &mut StateMachine, tenant: TenantId, now: CommandTime) {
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
pub(crate) fn set_timer(machine: &mut StateMachine, tenant: TenantId, due: Time) {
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
    let evening = Time(end.0.saturating_sub(1));
    bill_base(machine, tenant, evening);
    let is_out = |it: &Tenant| it.standing.is_unpaid || it.plan_status(evening) == Status::Expired;
    if machine.billing.terms().is_none() || !machine.tenants.get(tenant).is_some_and(is_out) {
        let mib = machine.stored.content(tenant).div_ceil(MIB);
        orders::take_storage(machine, tenant, last_moment, mib);
    }
    let month = Time::of_day(day + 1).month();
    let is_last = month != last_moment.month();
    if is_last {
        super::alert(machine, tenant, last_moment);
        if let Some((id, amount)) =
            machine.tenants.get(tenant).and_then(|it| machine.billing.allowance(it))
        {
            machine.billing.enter(tenant, id, amount);
        }
    }
    let Some(account) = machine.billing.accounts.get(&tenant) else { return };
    let number = account.period.number;
    if is_last && !account.period.sums.is_empty() {
        invoices::close(machine, tenant, CommandTime { time: end, ..now });
    }
    let Some(account) = machine.billing.accounts.get_mut(&tenant) else { return };
    account.day = day + 1;
    account.is_day_billed = false;
    if is_last {
        account.period = Period::new(number + 1, month, end.max(account.period.starts_at));
        let subscription = machine.billing.books.customers.get(&tenant).map(|it| &it.subscription);
        if subscription.is_some_and(|it| it.next.is_some() || it.new_prices_from.is_some()) {
            Book::change(machine, tenant, |book| book.begin_month(month, end));
        }
    }
}

/// Bills the base fee of the account's day under the plan of this moment, unless an invoice has it already.
pub(super) fn bill_base(machine: &mut StateMachine, tenant: TenantId, at: Time) {
    let tables = &mut machine.billing;
    let Some(row) = machine.tenants.get(tenant) else { return };
    let Some(account) = tables.accounts.get(&tenant).filter(|it| !it.is_day_billed) else { return };
    if let Some((id, amount)) = tables.base_of_day(row, account, at) {
        tables.enter(tenant, id, amount);
    }
    let Some(account) = tables.accounts.get_mut(&tenant) else { return };
    account.is_day_billed = true;
    account.period.days += 1;
}

impl Tables {
    /// The row for the base fee that the day of an account still has to pay.
    pub(super) fn base_of_day(
        &self,
        tenant: &Tenant,
        account: &Account,
        at: Time,
    ) -> Option<(RowId, Amount)> {
        let is_free = match self.terms() {
            Some(_) => tenant.standing.is_unpaid || tenant.plan_status(at) != Status::Active,
            // Earlier releases bill the days of a trial.
            None => tenant.trial_ends_at.is_some_and(|end| end.day() < account.day),
        };
        account
            .fee(Item::Base, tenant.plan.pricing.base_minor)
            .filter(|_| !is_free && !account.is_day_billed)
    }

    /// A tenant that leaves a plan in the month in which it has bought it pays for the share of the included units
    /// that it has used, if that exceeds its share of the days. This row has the difference.
    pub(super) fn allowance(&self, tenant: &Tenant) -> Option<(RowId, Amount)> {
        let account = self.accounts.get(&tenant.id)?;
        let subscription = &self.books.customers.get(&tenant.id)?.subscription;
        subscription.next.as_ref()?;
        account.fee(Item::Allowance, self.excess_minor(tenant, account.period.month.days().end)?)
    }

    /// The worth of the included units that a tenant has used since a purchase in this month, less the fees of the days
    /// before `end_day`.
    pub(super) fn excess_minor(&self, tenant: &Tenant, end_day: u64) -> Option<u64> {
        let days = self.accounts.get(&tenant.id)?.period.month.days();
        let purchase = self.books.customers.get(&tenant.id)?.subscription.purchase.as_ref();
        let purchase = purchase.filter(|it| days.contains(&it.day))?;
        let fee = u128::from(tenant.plan.pricing.base_minor);
        let share = |part: u64, whole: u64| {
            (fee * u128::from(part.min(whole)) + u128::from(whole / 2)).checked_div(whole.into())
        };
        let by_units = tenant.plan.pricing.prices.iter().filter_map(|(meter, price)| {
            let before = purchase.used.get(meter).copied().unwrap_or(0);
            share(
                self.used(tenant.id, *meter).min(price.included).saturating_sub(before),
                price.included,
            )
        });
        let by_days = share(end_day.saturating_sub(purchase.day), days.end - days.start)?;
        let worth = by_units.max().unwrap_or(0) + u128::from(purchase.carried_minor);
        Some(worth.min(fee).saturating_sub(by_days) as u64)
    }
}

impl Account {
    fn fee(&self, item: Item, minor: u64) -> Option<(RowId, Amount)> {
        let id = RowId {
            item,
            day: self.day as u32,
            is_billed: true,
            ..RowId::first_of(self.period.number)
        };
        (minor > 0).then_some((id, Amount { quantity: 1, cached: 0, micros: minor * CENT_MICROS }))
    }
}
