//! `/v1/books`: the invoices, payments, entries and balances of all tenants, also of deleted ones.

use api::List;
use api::billing::{Invoice, Payment};
use api::books::{BookCustomer, BookEntry, BookInvoice, BookPayment, BooksSummary};
use axum::Json;
use axum::http::HeaderMap;
use protocol::TenantId;
use protocol::billing::books::{self, Report, Summary, Value};
use protocol::operators::Right;
use web::app::App;
use web::auth::Operator;
use web::error::{HttpResult, Problem, internal};
use web::operations::{Guards, Operations, handler};
use web::query::{Query, Segments};

use self::queries::{CustomersQuery, EntriesQuery, InvoicesQuery, PaymentsQuery};
use crate::{booking, reports};

mod comparison;
mod pages;
mod pairs;
mod queries;

const INVOICES: &str = "/v1/books/invoices";
const PAYMENTS: &str = "/v1/books/payments";
const ENTRIES: &str = "/v1/books/entries";
const CUSTOMERS: &str = "/v1/books/customers";

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(summary), Guards::operator(Right::Monitor))
        .with(handler!(invoices), Guards::operator(Right::Read))
        .with(handler!(payments), Guards::operator(Right::Read))
        .with(handler!(entries), Guards::operator(Right::Read))
        .with(handler!(customers), Guards::operator(Right::Read))
        .with(handler!(invoice), Guards::operator(Right::Read))
        .merge(comparison::operations())
}

/// The revenue, the debts and the payments of all customers, in total and by month
#[utoipa::path(get, path = "/v1/books", tag = "books", operation_id = "books_summary",
    responses((status = 200, description = "The sums", body = BooksSummary)))]
async fn summary(app: App, _: Operator) -> Result<Json<BooksSummary>, Problem> {
    let mut all = Summary::default();
    for report in booking::of_all_shards(&app, &books::Query::Summary).await? {
        let Report::Summary(of_shard) = report else { return Err(internal(())) };
        all.add(&of_shard);
    }
    Ok(Json(BooksSummary::of(&app.system.router.terms().currency, all)))
}

/// The closed invoices of all customers
#[utoipa::path(get, path = INVOICES, tag = "books", operation_id = "books_invoices",
    params(Query<InvoicesQuery>),
    responses((status = 200, description = "A page", body = List<BookInvoice>)))]
async fn invoices(
    app: App,
    _: Operator,
    Query(InvoicesQuery(query)): Query<InvoicesQuery>,
) -> Result<Json<List<BookInvoice>>, Problem> {
    pages::page(&app, INVOICES, query).await?.respond(|row| {
        let Value::Invoice { invoice, is_overdue } = row.value else { return None };
        let shown = Invoice::of(row.customer, &invoice);
        Some(BookInvoice::of(row.customer, row.name, shown, is_overdue))
    })
}

/// The payments of all customers
#[utoipa::path(get, path = PAYMENTS, tag = "books", operation_id = "books_payments",
    params(Query<PaymentsQuery>),
    responses((status = 200, description = "A page", body = List<BookPayment>)))]
async fn payments(
    app: App,
    _: Operator,
    Query(PaymentsQuery(query)): Query<PaymentsQuery>,
) -> Result<Json<List<BookPayment>>, Problem> {
    let now = base::clock::now();
    pages::page(&app, PAYMENTS, query).await?.respond(|row| {
        let Value::Payment(payment) = row.value else { return None };
        // The provider's page can show the customer's saved payment methods.
        let payment = Payment { url: None, ..Payment::of(*payment, now) };
        Some(BookPayment { tenant_id: row.customer.to_string(), tenant_name: row.name, payment })
    })
}

/// The changes of the money and the plans of all customers
#[utoipa::path(get, path = ENTRIES, tag = "books", operation_id = "books_entries",
    params(Query<EntriesQuery>),
    responses((status = 200, description = "A page", body = List<BookEntry>)))]
async fn entries(
    app: App,
    _: Operator,
    Query(EntriesQuery(query)): Query<EntriesQuery>,
) -> Result<Json<List<BookEntry>>, Problem> {
    let currency = app.system.router.terms().currency;
    pages::page(&app, ENTRIES, query).await?.respond(|row| {
        let Value::Entry(entry) = row.value else { return None };
        Some(BookEntry::of(row.customer, &row.name, &currency, entry))
    })
}

/// The balances of all customers
#[utoipa::path(get, path = CUSTOMERS, tag = "books", operation_id = "books_customers",
    params(Query<CustomersQuery>),
    responses((status = 200, description = "A page", body = List<BookCustomer>)))]
async fn customers(
    app: App,
    _: Operator,
    Query(CustomersQuery(query)): Query<CustomersQuery>,
) -> Result<Json<List<BookCustomer>>, Problem> {
    let currency = app.system.router.terms().currency;
    pages::page(&app, CUSTOMERS, query).await?.respond(|row| {
        let Value::Balance(balance) = row.value else { return None };
        Some(BookCustomer::of(row.customer, row.name, &currency, &balance))
    })
}

/// One invoice of a customer; a page for printing with `Accept: text/html`
#[utoipa::path(get, path = "/v1/books/customers/{id}/invoices/{invoice}", tag = "books",
    operation_id = "books_invoice",
    params(("id" = String, Path, description = "The tenant, also a deleted one"),
        ("invoice" = String, Path, description = "Its id or its number")),
    responses((status = 200, description = "The invoice", body = Invoice)))]
async fn invoice(
    app: App,
    _: Operator,
    path: Result<Segments<(TenantId, String)>, Problem>,
    headers: HeaderMap,
) -> HttpResult {
    let Segments((tenant, name)) = path?;
    let found = reports::named_invoice(&app, tenant, &name).await?;
    crate::invoices::show(&app, tenant, &found, &headers).await
}
