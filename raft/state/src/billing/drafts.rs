//! Makes the invoice that a period would have: its parties, its tax, its unit prices, and the credits that pay it.

use std::collections::BTreeMap;

use protocol::billing::{Amount, Booked, Credit, Invoice, Item, RowId, UnitPrice};
use protocol::plans::Plan;
use protocol::prices::Counts;
use protocol::tenants::Tenant;
use protocol::{CommandTime, TenantId, Time};

use super::{Period, Tables};

/// An invoice, and the amounts that credits pay of it, by their numbers.
pub(super) struct Draft {
    pub(super) invoice: Invoice,
    pub(super) credits: Vec<(u64, u64)>,
}

type Rows = BTreeMap<RowId, Amount>;

impl Tables {
    /// The draft of a period that ends at a time, with rows that its ledger does not have yet.
    pub(super) fn draft(
        &self,
        tenant: &Tenant,
        period: &Period,
        unentered: &[(RowId, Amount)],
        end: CommandTime,
    ) -> Draft {
        let mut period = period.clone();
        let mut rows = self.rows_without_keys(tenant.id, period.number);
        for &(id, amount) in unentered {
            period.sums.entry(id.item).or_default().add(amount);
            rows.entry(id).or_default().add(amount);
        }
        let mut invoice = period.draft(end.time);
        invoice.booked = self.particulars(tenant, &invoice, &rows).map(Box::new);
        let mut usable: Vec<_> =
            self.credits_of(tenant.id).filter(|credit| credit.remaining_minor > 0).collect();
        usable.sort_by_key(|credit| (credit.expires_at.unwrap_or(Time(u64::MAX)), credit.number));
        let mut credits = Vec::new();
        for credit in usable {
            let reach = reach_minor(&credit, &invoice, &period, &rows, end);
            let part = reach.saturating_sub(invoice.credit_minor).min(credit.remaining_minor);
            invoice.credit_minor += part;
            credits.extend((part > 0).then_some((credit.number, part)));
        }
        Draft { invoice, credits }
    }

    pub(super) fn rows_without_keys(&self, tenant: TenantId, period: u64) -> Rows {
        let mut rows = Rows::new();
        for (id, amount) in self.rows_of(tenant, period) {
            rows.entry(RowId { key: None, ..id }).or_default().add(amount);
        }
        rows
    }

    fn particulars(&self, tenant: &Tenant, invoice: &Invoice, rows: &Rows) -> Option<Booked> {
        let terms = self.terms()?;
        let mut details =
            self.books.customers.get(&tenant.id).map(|it| it.details.clone()).unwrap_or_default();
        // An invoice is kept for good, so it has no address of a person.
        details.buyer.email.clear();
        if details.buyer.name.is_empty() {
            details.buyer.name = tenant.name.to_string();
        }
        Some(Booked {
            currency: terms.currency.clone(),
            seller: terms.seller.clone(),
            footer: terms.footer.clone(),
            plan: Some(tenant.plan.name.to_string()),
            rates: unit_prices(&tenant.plan, rows, self.used_before(tenant.id, rows)),
            tax_minor: tax_minor(invoice.subtotal_minor(), details.tax_rate),
            details,
            ..Booked::default()
        })
    }

    /// The units that earlier periods of the month have taken from the tiers.
    pub(super) fn used_before(&self, tenant: TenantId, rows: &Rows) -> Counts {
        let mut used = Counts::new();
        for (unit, amount) in rows.iter().filter_map(|(id, amount)| Some((id.unit?, amount))) {
            let count = used.entry(unit.meter).or_insert_with(|| self.used(tenant, unit.meter));
            *count = count.saturating_sub(amount.quantity);
        }
        used
    }
}

/// Rounded half up, once for an invoice.
fn tax_minor(subtotal_minor: u64, millionths: u32) -> u64 {
    ((u128::from(subtotal_minor) * u128::from(millionths) + 500_000) / 1_000_000) as u64
}

/// The part of an invoice that a credit may pay: the days up to its expiry. Without books it is all or nothing.
fn reach_minor(
    credit: &Credit,
    invoice: &Invoice,
    period: &Period,
    rows: &Rows,
    end: CommandTime,
) -> u64 {
    let Some(expiry) = credit.expires_at.filter(|&at| at < invoice.ends_at) else {
        return invoice.gross_minor();
    };
    let Some(booked) = invoice.booked.as_ref().filter(|_| expiry > invoice.starts_at) else {
        return 0;
    };
    let last_day = CommandTime { time: Time(expiry.0 - 1), ..end }.day();
    let mut early = Period { sums: BTreeMap::new(), ..*period };
    for (id, &amount) in rows.iter().filter(|(id, _)| id.is_billed && u64::from(id.day) <= last_day)
    {
        early.sums.entry(id.item).or_default().add(amount);
    }
    let subtotal = early.draft(expiry).subtotal_minor();
    (subtotal + tax_minor(subtotal, booked.details.tax_rate)).min(invoice.gross_minor())
}

/// The ledger has sums, and no prices. Each row gets those of the plan if they give its sum.
fn unit_prices(plan: &Plan, rows: &Rows, mut used: Counts) -> Vec<UnitPrice> {
    let mut exact = BTreeMap::<(Item, u64), u64>::new();
    let mut others = BTreeMap::<Item, Amount>::new();
    for (id, &amount) in rows {
        let Amount { quantity, cached, micros } = amount;
        let Some(unit) = id.unit else {
            *exact.entry((id.item, micros / quantity.max(1))).or_default() += quantity;
            continue;
        };
        let before = used.entry(unit.meter).or_default();
        let rate = plan.rate(unit);
        if id.is_billed && rate.cost(*before, quantity, cached) == micros {
            for (price, units) in rate.units_by_price(*before, quantity, cached) {
                *exact.entry((id.item, price)).or_default() += units;
            }
        } else if id.is_billed {
            others.entry(id.item).or_default().add(amount);
        }
        *before += quantity;
    }
    let exact = exact.into_iter().map(|((item, unit_micros), quantity)| UnitPrice {
        item,
        quantity,
        unit_micros,
        is_average: false,
    });
    let others = others.into_iter().map(|(item, Amount { quantity, micros, .. })| UnitPrice {
        item,
        quantity,
        unit_micros: micros / quantity.max(1),
        is_average: true,
    });
    exact.chain(others).collect()
}
