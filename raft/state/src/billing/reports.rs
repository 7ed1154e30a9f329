//! Answers reads of accounts, among them the preview of the running period under another plan.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use protocol::billing::{Amount, Figures, Invoice, Item, Query, Report, RowId};
use protocol::plans::Plan;
use protocol::prices::{CENT_MICROS, Meter};
use protocol::tenants::Tenant;
use protocol::{CommandTime, TenantId, Time};

use super::{Account, Period, Tables};
use crate::{Direction, StateMachine, usage};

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
        if let Query::Books(query) = query {
            return self.books_report(tenant, query, now).map(Report::Books);
        }
        // A closed invoice outlives its tenant.
        if let Query::Invoice(number) = query
            && let Some(invoice) = self.billing.invoices.get(&(tenant, *number))
        {
            return Some(Report::Invoice(invoice.into_owned(), Vec::new()));
        }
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
            Query::Books(_) => return None,
            Query::Upcoming(None) => Report::Invoice(
                self.invoice(tenant, account, account.period.number, now)?,
                Vec::new(),
            ),
            Query::Upcoming(Some(plan)) => {
                let mut invoice =
                    self.draft(tenant, &self.rated(id, account, plan), &[], now).invoice;
                if let Some(booked) = &mut invoice.booked {
                    booked.plan = Some(plan.name.to_string());
                    booked.rates.clear();
                }
                Report::Invoice(invoice, Vec::new())
            }
            Query::Invoice(number) => {
                Report::Invoice(self.invoice(tenant, account, *number, now)?, Vec::new())
            }
            Query::Explained(number) => {
                let invoice = self.invoice(tenant, account, *number, now)?;
                let fees = self
                    .unentered(tenant, account, now.time)
                    .into_iter()
                    .filter(|(row, _)| row.period == *number);
                Report::Invoice(invoice, self.rows_of(id, *number).chain(fees).collect())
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
                let today = self.base_of_day(tenant, account, now.time);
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
        now: CommandTime,
    ) -> Option<Invoice> {
        if number == account.period.number {
            return Some(
                self.draft(
                    tenant,
                    &account.period,
                    &self.unentered(tenant, account, now.time),
                    now,
                )
                .invoice,
            );
        }
        self.invoices.get(&(tenant.id, number)).map(std::borrow::Cow::into_owned)
    }

    /// The fees that the running period will get.
    fn unentered(&self, tenant: &Tenant, account: &Account, now: Time) -> Vec<(RowId, Amount)> {
        self.base_of_day(tenant, account, now).into_iter().chain(self.allowance(tenant)).collect()
    }

    pub(super) fn rows_of(
        &self,
        tenant: TenantId,
        period: u64,
    ) -> impl Iterator<Item = (RowId, Amount)> {
        let keys = (tenant, RowId::first_of(period))..(tenant, RowId::first_of(period + 1));
        self.rows.range(keys, Direction::Ascending).map(|((_, id), amount)| (id, *amount))
    }

    /// The running period at the prices of a plan, day by day. Earlier periods of the month have taken the first tiers.
    fn rated(&self, tenant: TenantId, account: &Account, plan: &Plan) -> Period {
        let rows = self.rows_of(tenant, account.period.number).collect();
        let mut used = self.used_before(tenant, &rows);
        let mut sums = BTreeMap::<Item, Amount>::new();
        let days = account.period.days + u64::from(!account.is_day_billed);
        let base_micros = days * plan.pricing.base_minor * CENT_MICROS;
        if base_micros > 0 {
            sums.insert(Item::Base, Amount { quantity: days, cached: 0, micros: base_micros });
        }
        for (unit, amount) in rows.into_iter().filter_map(|(id, amount)| Some((id.unit?, amount))) {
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

fn add(sum: &mut Figures, month: &Figures) {
    for (&meter, count) in &month.meters {
        *sum.meters.entry(meter).or_default() += count;
    }
    sum.resources.add(month.resources);
    sum.invoiced_minor += month.invoiced_minor;
    sum.paid_minor += month.paid_minor;
}
