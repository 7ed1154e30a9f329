//! Answers reads of accounts, among them the preview of the running period under another plan.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use protocol::billing::{Amount, Figures, Invoice, Item, Query, Report, RowId};
use protocol::plans::Plan;
use protocol::prices::{CENT_MICROS, Counts, Meter};
use protocol::tenants::Tenant;
use protocol::{CommandTime, TenantId, Time};

use super::{Account, Period, Tables, days};
use crate::state_machine::{Direction, StateMachine, usage};

/// Most credits in a report.
const CREDITS_MAX: usize = 200;

impl StateMachine {
    /// The usage of a tenant. Its quota is `per_month` or the limit of documents, whichever has less left.
    #[must_use]
    pub fn usage_report(
        &self,
        tenant: &Tenant,
        period: protocol::usage::Period,
        now: CommandTime,
    ) -> protocol::usage::Report {
        let mut report = self.usage.report(tenant, period, now);
        let price = tenant.plan.pricing.prices.get(&Meter::Documents);
        if let Some(limit) = price.and_then(|price| price.limit) {
            let left = limit.saturating_sub(self.billing.taken(tenant.id, Meter::Documents));
            if report.remaining.is_none_or(|remaining| left < remaining) {
                report.limit = Some(limit);
                report.remaining = Some(left);
            }
        }
        report
    }

    /// The answer to a query; `None` if there is no such tenant or invoice.
    #[must_use]
    pub fn billing_report(
        &self,
        tenant: TenantId,
        query: &Query,
        now: CommandTime,
    ) -> Option<Report> {
        self.billing.report(self.tenants.get(tenant)?, &self.usage, query, now)
    }
}

impl Tables {
    fn report(
        &self,
        tenant: &Tenant,
        usage: &usage::Tables,
        query: &Query,
        now: CommandTime,
    ) -> Option<Report> {
        let id = tenant.id;
        // The account of a new tenant is opened a moment after its creation.
        let blank = Account::new(now);
        let account = self.accounts.get(&id).map_or(&blank, AsRef::as_ref);
        Some(match query {
            Query::Figures(period) => {
                let (first, last) = period.months(now.month());
                let mut sum = Figures::default();
                for (_, month) in self.months.range((id, first)..=(id, last)) {
                    add(&mut sum, &month.figures);
                }
                Report::Figures(sum)
            }
            Query::Totals => {
                Report::Figures(Figures { meters: account.totals.clone(), ..Figures::default() })
            }
            Query::Upcoming(plan) => {
                let other = plan.as_deref().map(|plan| self.rated(id, account, plan));
                let period = other.unwrap_or_else(|| running(tenant, account));
                Report::Invoice(self.draft(id, &period, now.time), Vec::new())
            }
            Query::Invoice(number) => {
                Report::Invoice(self.invoice(tenant, account, *number, now.time)?, Vec::new())
            }
            Query::Explained(number) => {
                let invoice = self.invoice(tenant, account, *number, now.time)?;
                let today =
                    days::base_of_day(tenant, account).filter(|(row, _)| row.period == *number);
                Report::Invoice(invoice, self.rows_of(id, *number).chain(today).collect())
            }
            Query::Invoices { after, limit, ascending } => {
                let direction = Direction::of(*ascending);
                let keys = direction.bounds((id, 0), (id, u64::MAX), after.map(|it| (id, it)));
                let page = self.invoices.range(keys, direction).take(*limit as usize);
                Report::Invoices(page.map(|(_, invoice)| invoice.into_owned()).collect())
            }
            Query::Ledger { after, limit } => {
                let [first, last] = [0, u64::MAX].map(|period| (id, RowId::first_of(period)));
                let keys = Direction::Ascending.bounds(first, last, after.map(|it| (id, it)));
                let stored = self.rows.range(keys, Direction::Ascending).take(*limit as usize);
                let mut rows: BTreeMap<_, _> =
                    stored.map(|((_, row), amount)| (row, *amount)).collect();
                let today = days::base_of_day(tenant, account);
                if let Some((row, amount)) = today.filter(|(row, _)| Some(*row) > *after) {
                    rows.entry(row).or_default().add(amount);
                }
                Report::Ledger(rows.into_iter().take(*limit as usize).collect())
            }
            Query::Credits => self.credit_report(id, now.time),
            Query::Months(count) => {
                let months = std::iter::successors(Some(now.month()), |it| Some(it.previous()));
                let of =
                    |month| (month, usage.months.get(&(id, month)).copied().unwrap_or_default());
                Report::Months(months.take((*count).into()).map(of).collect())
            }
        })
    }

    fn invoice(
        &self,
        tenant: &Tenant,
        account: &Account,
        number: u64,
        now: Time,
    ) -> Option<Invoice> {
        if number == account.period.number {
            return Some(self.draft(tenant.id, &running(tenant, account), now));
        }
        self.invoices.get(&(tenant.id, number)).map(std::borrow::Cow::into_owned)
    }

    fn draft(&self, tenant: TenantId, period: &Period, now: Time) -> Invoice {
        let invoice = period.draft(now);
        let credit_minor = self.credits_for(tenant, &invoice).iter().map(|(_, part)| part).sum();
        Invoice { credit_minor, ..invoice }
    }

    fn rows_of(&self, tenant: TenantId, period: u64) -> impl Iterator<Item = (RowId, Amount)> {
        let keys = (tenant, RowId::first_of(period))..(tenant, RowId::first_of(period + 1));
        self.rows.range(keys, Direction::Ascending).map(|((_, id), amount)| (id, *amount))
    }

    /// The running period at the prices of a plan, day by day. Earlier periods of the month have taken the first tiers.
    fn rated(&self, tenant: TenantId, account: &Account, plan: &Plan) -> Period {
        let rows = self.rows_of(tenant, account.period.number);
        let rows: Vec<_> = rows.filter_map(|(id, amount)| Some((id.unit?, amount))).collect();
        let mut used = Counts::new();
        for (unit, amount) in &rows {
            *used.entry(unit.meter).or_insert_with(|| self.used(tenant, unit.meter)) -=
                amount.quantity;
        }
        let mut sums = BTreeMap::<Item, Amount>::new();
        let days = account.period.days + u64::from(!account.is_day_billed);
        let base_micros = days * plan.pricing.base_minor * CENT_MICROS;
        if base_micros > 0 {
            sums.insert(Item::Base, Amount { quantity: days, cached: 0, micros: base_micros });
        }
        for (unit, amount) in rows {
            let rate = plan.rate(unit);
            let before = used.entry(unit.meter).or_default();
            let micros = rate.cost(*before, amount.quantity, amount.cached);
            *before += amount.quantity;
            if rate.is_billed() {
                sums.entry(Item::Usage(unit.meter)).or_default().add(Amount { micros, ..amount });
            }
        }
        Period { rounding: plan.rounding(), sums, ..account.period }
    }

    fn credit_report(&self, tenant: TenantId, at: Time) -> Report {
        let mut credits: Vec<_> =
            self.credits_of(tenant).map(std::borrow::Cow::into_owned).collect();
        let balance_minor = credits.iter().map(|credit| credit.available_minor(at)).sum();
        credits.sort_by_key(|credit| (credit.available_minor(at) == 0, Reverse(credit.number)));
        let has_more = credits.len() > CREDITS_MAX;
        credits.truncate(CREDITS_MAX);
        Report::Credits { balance_minor, credits, has_more, at }
    }
}

/// The running period with the base fee of today.
fn running(tenant: &Tenant, account: &Account) -> Period {
    let mut period = account.period.clone();
    if let Some((id, amount)) = days::base_of_day(tenant, account) {
        period.sums.entry(id.item).or_default().add(amount);
    }
    period
}

fn add(sum: &mut Figures, month: &Figures) {
    for (&meter, count) in &month.meters {
        *sum.meters.entry(meter).or_default() += count;
    }
    sum.resources.add(month.resources);
    sum.invoiced_minor += month.invoiced_minor;
    sum.paid_minor += month.paid_minor;
}
