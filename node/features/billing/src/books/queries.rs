//! The query strings of the routes that read the books.

use protocol::billing::books::{InvoiceFilter, Listed, Listing};
use protocol::billing::payments::Status;
use protocol::{TenantId, Time};
use web::query::{self, FromQuery, Order, Page, Parameters};

/// The rows of a list, and the page of them.
#[derive(Debug)]
pub(super) struct ListQuery {
    pub(super) listing: Listing,
    pub(super) page: Page,
}

#[derive(Debug)]
pub(super) struct InvoicesQuery(pub(super) ListQuery);

#[derive(Debug)]
pub(super) struct PaymentsQuery(pub(super) ListQuery);

#[derive(Debug)]
pub(super) struct EntriesQuery(pub(super) ListQuery);

#[derive(Debug)]
pub(super) struct CustomersQuery(pub(super) ListQuery);

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct TimeRange {
    pub(super) since: Option<Time>,
    pub(super) before: Option<Time>,
}

impl FromQuery for InvoicesQuery {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let words = [
            ("open", InvoiceFilter::Open),
            ("overdue", InvoiceFilter::Overdue),
            ("paid", InvoiceFilter::Paid),
            ("void", InvoiceFilter::Void),
        ];
        let status = parameters.one_of("status", &words);
        parameters.about("status", "`open` includes the overdue ones");
        let range = TimeRange::from_query(parameters)?;
        parameters.about("since", "Only those whose month begins at this time or later, in UTC");
        parameters.about("before", "Only those whose month begins before this time, in UTC");
        Some(Self(ListQuery::read(parameters, Listed::Invoices(status), range)))
    }
}

impl FromQuery for PaymentsQuery {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let status = parameters.one_of("status", &Status::ALL.map(|it| (it.name(), it)));
        let range = TimeRange::from_query(parameters)?;
        Some(Self(ListQuery::read(parameters, Listed::Payments(status), range)))
    }
}

impl FromQuery for EntriesQuery {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let range = TimeRange::from_query(parameters)?;
        Some(Self(ListQuery::read(parameters, Listed::Entries, range)))
    }
}

impl FromQuery for CustomersQuery {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        Some(Self(ListQuery::read(parameters, Listed::Balances, TimeRange::default())))
    }
}

impl FromQuery for TimeRange {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let since = parameters.parsed("since", query::time);
        let before = parameters.parsed("before", query::time);
        parameters.about("since", "Only those created at this time or later");
        parameters.about("before", "Only those created before this time");
        Some(Self { since, before })
    }
}

impl ListQuery {
    fn read(parameters: &mut Parameters<'_>, of: Listed, range: TimeRange) -> Self {
        let customer = parameters.parsed("customer", TenantId::parse);
        parameters.about("customer", "Only this tenant, also a deleted one");
        let page = Page::read(parameters);
        parameters.about("order", "Only `asc`: customer by customer, each with its oldest first");
        if page.order == Order::Descending {
            parameters.mistake("order", "must be asc");
        }
        Self { listing: Listing { customer, ..range.listing(of, page.limit) }, page }
    }
}

impl TimeRange {
    /// The first rows of all customers in this range.
    pub(super) fn listing(self, of: Listed, limit: usize) -> Listing {
        let Self { since, before } = self;
        Listing { of, customer: None, since, before, after: None, limit: limit as u32 }
    }
}
