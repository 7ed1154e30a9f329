//! The accounts of tenants: their meters, the ledger, invoices and credits.
//!
//! Invariants: the sums of a running period are those of its billed rows. An account is brought up to the tenant's
//! day before each command of the tenant, and its day never goes back, also if the time zone does.

use std::collections::BTreeMap;

use protocol::billing::terms::Terms;
use protocol::billing::{
    Amount, Command, Credit, DAY_ROWS_MAX, Figures, Invoice, Item, RowId, Tallied, Tally,
};
use protocol::prices::{Counts, Meter, Rounding, Unit};
use protocol::time::Month;
use protocol::{CommandTime, Effect, JobId, KeyId, Outcome, Refusal, Reply, TenantId, Time};
use serde::{Deserialize, Serialize};

use super::limits::{self, Charge};
use super::paged::Paged;
use super::resident::Table;
use super::{Direction, StateMachine, tenants};

mod alerts;
pub(super) mod books;
mod days;
mod drafts;
mod invoices;
mod orders;
mod reports;
#[cfg(test)]
mod tests;

pub(super) use alerts::alert;
pub(super) use days::{advance, set_timer};
pub(super) use invoices::deposit;
pub(super) use orders::{Claim, Order, Wallet, Work, finish, quote, release, take};

/// The tables are empty until every node of the cluster knows them.
#[derive(Debug, Clone, Default)]
pub struct Tables {
    /// The time at which the shard began to keep accounts: one row or none.
    pub(super) began: Table<(), Time>,
    pub(super) accounts: Table<TenantId, Box<Account>>,
    pub(super) months: Table<(TenantId, Month), Monthly>,
    pub(super) rows: Paged<(TenantId, RowId), Amount>,
    pub(super) invoices: Paged<(TenantId, u64), Invoice>,
    pub(super) credits: Paged<(TenantId, u64), Credit>,
    /// The spending of API keys with a budget.
    pub(super) wallets: Paged<(TenantId, KeyId), Wallet>,
    /// The terms of the jobs without a final status.
    pub(super) claims: Table<(TenantId, JobId), Claim>,
    pub(super) books: books::Tables,
}

/// The state of a tenant's billing.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Account {
    /// The tenant's calendar day. Earlier days have paid their base fee and their storage.
    day: u64,
    /// An invoice has the base fee of this day already.
    is_day_billed: bool,
    period: Period,
    /// The units of jobs that have no result yet, at the highest surcharge among them. Only meters with tiers are here.
    pending: BTreeMap<Meter, (u64, Unit)>,
    totals: Counts,
    /// The number of the last credit.
    credits: u64,
}

/// The time since the last invoice. It lies in one month.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Period {
    number: u64,
    month: Month,
    starts_at: Time,
    /// Days whose base fee belongs to this period, also if it was 0.
    days: u64,
    rounding: Rounding,
    sums: BTreeMap<Item, Amount>,
}

/// A month of a tenant.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Monthly {
    figures: Figures,
    /// The highest threshold that was announced for each limit, in percent.
    alerted: BTreeMap<alerts::Watched, u8>,
}

impl Account {
    fn new(now: CommandTime) -> Self {
        Self {
            day: now.day(),
            is_day_billed: false,
            period: Period::new(1, now.month(), now.time),
            pending: BTreeMap::new(),
            totals: Counts::new(),
            credits: 0,
        }
    }
}

impl Period {
    fn new(number: u64, month: Month, starts_at: Time) -> Self {
        Self { number, month, starts_at, days: 0, rounding: Rounding::SumUp, sums: BTreeMap::new() }
    }
}

impl Tables {
    /// Whether the shard keeps accounts.
    #[must_use]
    pub fn is_active(&self) -> bool {
        !self.began.is_empty()
    }

    /// `None` in a shard that keeps no books, and in a meta group whose operator has set none.
    #[must_use]
    pub fn terms(&self) -> Option<&Terms> {
        self.books.terms.get(&())
    }

    /// The units of a meter in the month of the account.
    fn used(&self, tenant: TenantId, meter: Meter) -> u64 {
        let month = self.accounts.get(&tenant).map(|account| account.period.month);
        let monthly = month.and_then(|month| self.months.get(&(tenant, month)));
        monthly.and_then(|monthly| monthly.figures.meters.get(&meter)).copied().unwrap_or(0)
    }

    /// Counts units on the day of the account. `billing` is `None` if the plan has no price for them.
    fn count(
        &mut self,
        (tenant, key): Tallied,
        unit: Unit,
        amount: Amount,
        billing: Option<Rounding>,
    ) {
        let Some(account) = self.accounts.get_mut(&tenant).filter(|_| amount.quantity > 0) else {
            return;
        };
        *account.totals.entry(unit.meter).or_default() += amount.quantity;
        if billing == Some(Rounding::LinesHalfUp) {
            account.period.rounding = Rounding::LinesHalfUp;
        }
        let meters = &mut self.months.row((tenant, account.period.month)).figures.meters;
        *meters.entry(unit.meter).or_default() += amount.quantity;
        let id = RowId {
            item: Item::Usage(unit.meter),
            day: account.day as u32,
            key: key.and_then(KeyId::of_api_key),
            unit: Some(unit),
            is_billed: billing.is_some(),
            period: account.period.number,
        };
        self.enter(tenant, id, amount);
    }

    /// Adds to a row of the running period.
    fn enter(&mut self, tenant: TenantId, mut id: RowId, amount: Amount) {
        if let Some(account) = self.accounts.get_mut(&tenant).filter(|_| id.is_billed) {
            account.period.sums.entry(id.item).or_default().add(amount);
        }
        if let Some(row) = self.rows.get_mut(&(tenant, id)) {
            return row.add(amount);
        }
        let first = RowId { item: id.item, day: id.day, ..RowId::first_of(id.period) };
        let of_day = (tenant, first)..(tenant, RowId { day: id.day + 1, ..first });
        if self.rows.range(of_day, Direction::Ascending).nth(DAY_ROWS_MAX - 1).is_some() {
            id.key = None;
        }
        let mut row = self.rows.get(&(tenant, id)).unwrap_or_default().into_owned();
        row.add(amount);
        self.rows.insert((tenant, id), row);
    }

    /// Counts the tallies of a node. They stay free, also if the plan has got a price since the work was done.
    pub(super) fn tally(&mut self, tallies: Vec<(Tallied, Tally)>) -> Outcome {
        for (of @ (tenant, _), Tally { requests, searches, resources }) in tallies {
            let Some(account) = self.accounts.get(&tenant) else { continue };
            self.months.row((tenant, account.period.month)).figures.resources.add(resources);
            for (meter, quantity) in [(Meter::Requests, requests), (Meter::Searches, searches)] {
                self.count(of, Unit::of(meter), Amount { quantity, ..Amount::default() }, None);
            }
        }
        Ok(Reply::Done)
    }
}

/// Begins to keep accounts. The timer of each tenant opens its account, because only that knows the time zone.
pub(super) fn begin(machine: &mut StateMachine) {
    if !machine.billing.is_active() {
        machine.upgrade();
        machine.billing.began.insert((), machine.time);
        tenants::set_timers_where(machine, |_| true);
    }
}

/// Opens the account for a command that needs it. The owner may not know the new protocol version yet.
fn ensure_account(machine: &mut StateMachine, tenant: TenantId, now: CommandTime) {
    begin(machine);
    advance(machine, tenant, now);
}

pub(super) fn apply(
    machine: &mut StateMachine,
    now: CommandTime,
    tenant: TenantId,
    command: Command,
    effects: &mut Vec<Effect>,
) -> Outcome {
    machine.tenants.get(tenant).ok_or(Refusal::NoTenant)?;
    ensure_account(machine, tenant, now);
    match command {
        Command::Search { key, is_request } => {
            let order = Order { is_request, ..Order::of(Work::now(Unit::of(Meter::Searches), 1)) };
            let charge = Charge { key: Some(key), order, ..Charge::default() };
            let micros = limits::charge(machine, tenant, now, &charge, effects)?;
            machine.usage.add_other_cost(tenant, now, Some(key), micros);
            Ok(Reply::Done)
        }
        Command::Close => {
            days::bill_base(machine, tenant, now.time);
            let invoice = invoices::close(machine, tenant, now).ok_or(Refusal::NoTenant)?;
            Ok(Reply::Invoice(Box::new(invoice)))
        }
        Command::Credit { amount_minor, expires_at, reason } => {
            invoices::grant(machine, tenant, amount_minor, expires_at, reason)
        }
    }
}
