//! Answers reads of the books.

use std::borrow::Cow;
use std::ops::Bound;

use protocol::billing::books::{
    Balance, InvoiceFilter, Listed, ListedRow, Listing, Page, Position, Query, Report, Statement,
    Summary, Value,
};
use protocol::billing::customers::{Customer, Sums};
use protocol::billing::payments::Payment;
use protocol::billing::terms::Terms;
use protocol::billing::{Invoice, Status};
use protocol::records::{PAGE_BYTES_MAX, RecordKey};
use protocol::{CommandTime, Digest, TenantId, Time, codec};

use crate::{Direction, StateMachine};

/// Rows that one query looks at.
const SEARCHED_MAX: usize = 5_000;

/// The books of a shard at one time.
struct Reader<'a> {
    machine: &'a StateMachine,
    terms: &'a Terms,
    now: Time,
}

impl StateMachine {
    /// `None` if the shard keeps no books, or knows no such customer.
    pub(in crate::billing) fn books_report(
        &self,
        id: TenantId,
        query: &Query,
        now: CommandTime,
    ) -> Option<Report> {
        let reader = Reader { machine: self, terms: self.billing.terms()?, now: now.time };
        let books = &self.billing.books;
        Some(match query {
            Query::Statement => {
                Report::Statement(Box::new(reader.statement(id, now.month_ends())?))
            }
            Query::Payment(payment) => Report::Payment(books.payment(id, payment).map(Box::new)),
            Query::Intent(intent) => {
                let id = books.intents.get(&Digest::of(intent));
                let payment =
                    id.and_then(|id| books.payment(Payment::tenant_of(id.as_str())?, id.as_str()));
                Report::Payment(payment.map(Box::new))
            }
            Query::List(listing) => Report::Page(reader.page(listing)),
            Query::Summary => Report::Summary(reader.summary()),
        })
    }
}

impl Reader<'_> {
    fn statement(&self, id: TenantId, month_ends_at: Time) -> Option<Statement> {
        let books = &self.machine.billing.books;
        let tenant = self.machine.tenants.get(id).cloned();
        let customer = match books.customers.get(&id) {
            Some(customer) => (**customer).clone(),
            None => Customer { name: tenant.as_ref()?.name.to_string(), ..Customer::default() },
        };
        let live = customer.live.iter().filter_map(|payment| books.payment(id, payment)).collect();
        let balance = self.balance(id, &customer);
        Some(Statement {
            id,
            customer,
            tenant,
            terms: self.terms.clone(),
            live,
            balance,
            now: self.now,
            month_ends_at,
        })
    }

    fn summary(&self) -> Summary {
        let mut all = Summary::default();
        for (&id, customer) in self.machine.billing.books.customers.iter() {
            let balance = self.balance(id, customer);
            let has_money = balance.sums != Sums::default()
                || !customer.live.is_empty()
                || self.machine.billing.credits_of(id).next().is_some();
            all.add(&Summary { balance, months: customer.months.clone(), has_money });
        }
        all
    }

    fn balance(&self, id: TenantId, customer: &Customer) -> Balance {
        let tenant = self.machine.tenants.get(id);
        let overdue: Vec<_> =
            customer.overdue(self.terms, self.now).map(|(_, debt)| debt.amount_minor).collect();
        Balance {
            sums: customer.months.values().copied().fold(Sums::default(), Sums::plus),
            overdue_minor: overdue.iter().sum(),
            processing_minor: customer.processing_minor,
            prepaid_minor: customer.prepaid.values().sum(),
            overdue_invoices: overdue.len() as u64,
            customers: 1,
            suspended: tenant.is_some_and(|it| it.standing.is_unpaid).into(),
            deleted: tenant.is_none().into(),
        }
    }

    fn page(&self, listing: &Listing) -> Page {
        let first = listing
            .customer
            .max(listing.after.as_ref().map(|it| it.customer))
            .unwrap_or(TenantId(0));
        let customers = self.machine.billing.books.customers.range(first..);
        let customers =
            customers.take_while(|(id, _)| listing.customer.is_none_or(|only| only == **id));
        let rows = customers.flat_map(|(&id, customer)| {
            let after = listing.after.as_ref().filter(|after| after.customer == id);
            self.values(listing.of, id, customer, after).map(move |value| ListedRow {
                customer: id,
                name: customer.name.clone(),
                value,
            })
        });
        let mut page = Page::default();
        let mut bytes = 0;
        for (searched, row) in rows.enumerate() {
            if page.rows.len() >= listing.limit.max(1) as usize
                || bytes >= PAGE_BYTES_MAX
                || searched == SEARCHED_MAX
            {
                return page;
            }
            page.next = Some(row.position());
            if is_selected(listing, &row.value) {
                bytes += codec::encode(&row).map_or(PAGE_BYTES_MAX, |row| row.len());
                page.rows.push(row);
            }
        }
        Page { next: None, ..page }
    }

    fn values<'s>(
        &'s self,
        of: Listed,
        id: TenantId,
        customer: &'s Customer,
        after: Option<&Position>,
    ) -> Box<dyn Iterator<Item = Value> + 's> {
        let tables = &self.machine.billing;
        let first = after.map_or(0, |after| after.number.saturating_add(1));
        let numbers = (id, first)..=(id, u64::MAX);
        let overdue: Vec<_> =
            customer.overdue(self.terms, self.now).map(|(number, _)| number).collect();
        let invoice = move |it: Cow<'_, Invoice>| Value::Invoice {
            is_overdue: overdue.contains(&it.number),
            invoice: it.into_owned(),
        };
        match of {
            Listed::Invoices(Some(InvoiceFilter::Open | InvoiceFilter::Overdue)) => {
                let open = customer.debts.range(first..);
                Box::new(
                    open.filter_map(move |(&number, _)| tables.invoices.get(&(id, number)))
                        .map(invoice),
                )
            }
            Listed::Invoices(_) => Box::new(
                tables
                    .invoices
                    .range(numbers, Direction::Ascending)
                    .map(move |(_, it)| invoice(it)),
            ),
            Listed::Entries => Box::new(
                tables
                    .books
                    .entries
                    .range(numbers, Direction::Ascending)
                    .map(|(_, it)| Value::Entry(it.into_owned())),
            ),
            Listed::Payments(_) => {
                let after =
                    after.and_then(|after| RecordKey::parse(&after.id).ok()).unwrap_or_default();
                let keys = (Bound::Excluded((id, after)), Bound::Included((id, RecordKey::end())));
                Box::new(
                    tables
                        .books
                        .payments
                        .range(keys, Direction::Ascending)
                        .map(|(_, it)| Value::Payment(Box::new(it.into_owned()))),
                )
            }
            Listed::Balances => Box::new(
                after.is_none().then(|| Value::Balance(self.balance(id, customer))).into_iter(),
            ),
        }
    }
}

fn is_selected(listing: &Listing, value: &Value) -> bool {
    let is_within = |at: Time| {
        listing.since.is_none_or(|since| since <= at)
            && listing.before.is_none_or(|before| at < before)
    };
    match value {
        Value::Invoice { invoice, is_overdue } => {
            let status = match invoice.status {
                Status::Draft | Status::Open => InvoiceFilter::Open,
                Status::Paid(_) => InvoiceFilter::Paid,
                Status::Void => InvoiceFilter::Void,
            };
            let filters = [None, Some(status), is_overdue.then_some(InvoiceFilter::Overdue)];
            filters.map(Listed::Invoices).contains(&listing.of) && is_within(invoice.month.start())
        }
        Value::Payment(it) => {
            [None, Some(it.status)].map(Listed::Payments).contains(&listing.of)
                && is_within(it.created_at)
        }
        Value::Entry(entry) => is_within(entry.at),
        Value::Balance(_) => true,
    }
}
