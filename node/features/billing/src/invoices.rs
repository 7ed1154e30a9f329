//! `/v1/invoices`: the bills of a tenant, the running one, and the usage behind each line.

use std::collections::BTreeMap;

use api::List;
use api::billing::{Invoice, MeterDay};
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use protocol::billing::{self, Amount, Command, Item, RowId};
use protocol::operators::Right;
use protocol::time::{self, Month};
use protocol::{Name, Reply, TenantId};
use web::app::App;
use web::auth::{Caller, Operator, USAGE_READ};
use web::error::{HttpResult, Problem, internal};
use web::json::{Empty, Json};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::query::{FromQuery, Keyed, Order, Page, Parameters, Query, Segments};

use crate::provider::Provider;
use crate::reports::{self, NamedTenant, number_of};

mod page;

const ALL: &str = "/v1/invoices";

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(list), Guards::READ.while_suspended())
        .with(handler!(upcoming), Guards::READ.while_suspended())
        .with(handler!(get), Guards::READ.while_suspended())
        .with(handler!(usage), Guards::READ.while_suspended())
        .with(handler!(line_usage), Guards::READ.while_suspended())
        .with(handler!(close), Guards::operator(Right::Tenants))
}

/// The invoices of closed periods, oldest first
#[utoipa::path(get, path = ALL, tag = "billing", operation_id = "invoices_list",
    params(Query<Page>),
    responses((status = 200, description = "A page", body = List<Invoice>)))]
async fn list(
    app: App,
    caller: Caller<USAGE_READ>,
    Query(page): Query<Page>,
) -> Result<axum::Json<List<Invoice>>, Problem> {
    let cursors = app.cursors()?;
    let scope = caller.tenant.to_string();
    let after = page.after(&cursors, &scope, ALL)?.and_then(|bytes| bytes.try_into().ok());
    let query = billing::Query::Invoices {
        after: after.map(u64::from_be_bytes),
        limit: page.limit as u32 + 1,
        ascending: page.order == Order::Ascending,
    };
    let mut invoices = reports::invoices(&app, caller.tenant, query).await?;
    let has_more = invoices.len() > page.limit;
    invoices.truncate(page.limit);
    let last = invoices.last().filter(|_| has_more);
    let next = last.map(|last| page.next(&cursors, &scope, ALL, &last.number.to_be_bytes()));
    let shown = invoices.iter().map(|invoice| Invoice::of(caller.tenant, invoice)).collect();
    Ok(axum::Json(List::new(shown, next)))
}

/// Query of the running invoice.
#[derive(Debug)]
struct Preview(Option<Name>);

impl FromQuery for Preview {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let plan = parameters.parsed("plan", Name::parse);
        parameters.about("plan", "Shows the usage of the period at the prices of this plan");
        Some(Self(plan))
    }
}

/// The invoice that closing the period now would give
#[utoipa::path(get, path = "/v1/invoices/upcoming", tag = "billing", operation_id = "invoices_upcoming",
    params(Query<Preview>),
    responses((status = 200, description = "A draft", body = Invoice),
        (status = 404, response = ProblemResponse)))]
async fn upcoming(
    app: App,
    caller: Caller<USAGE_READ>,
    Query(Preview(name)): Query<Preview>,
    headers: HeaderMap,
) -> HttpResult {
    let mut plan = None;
    if let Some(name) = name {
        // Any other plan may have the special prices of another customer. Only operators have no key.
        if caller.key().is_some_and(|key| key.tenant.plan.name != name)
            && !Provider::lists(&app, &name)
        {
            return Err(Problem::not_found());
        }
        app.sync_map().await?;
        plan = Some(Box::new(app.map()?.plans.get(&name).ok_or_else(Problem::not_found)?.clone()));
    }
    respond(&app, caller.tenant, billing::Query::Upcoming(plan), &headers).await
}

/// One invoice; a page for printing with `Accept: text/html`
#[utoipa::path(get, path = "/v1/invoices/{id}", tag = "billing", operation_id = "invoices_get",
    params(("id" = String, Path, description = "The invoice")),
    responses((status = 200, description = "The invoice", body = Invoice)))]
async fn get(
    app: App,
    caller: Caller<USAGE_READ>,
    path: Keyed<String>,
    headers: HeaderMap,
) -> HttpResult {
    let number = number_of(caller.tenant, &path?.0.0)?;
    respond(&app, caller.tenant, billing::Query::Invoice(number), &headers).await
}

async fn respond(
    app: &App,
    tenant: TenantId,
    query: billing::Query,
    headers: &HeaderMap,
) -> HttpResult {
    let (invoice, _) = reports::invoice(app, tenant, query).await?;
    show(app, tenant, &invoice, headers).await
}

/// An invoice as JSON, or as a page if the request prefers that.
pub(crate) async fn show(
    app: &App,
    tenant: TenantId,
    invoice: &billing::Invoice,
    headers: &HeaderMap,
) -> HttpResult {
    let mut invoice = Invoice::of(tenant, invoice);
    if !web::headers::prefers(headers, "text/html") {
        return Ok(axum::Json(invoice).into_response());
    }
    // An invoice has no buyer until its shard keeps books.
    if invoice.buyer.name.is_empty() {
        let (tenant, _) = app.fetch(web::reads::tenant(tenant)).await?.value;
        invoice.buyer.name = tenant.name.to_string();
    }
    Ok(page::of(&invoice))
}

/// All meters of an invoice's period by day, also those without a price
#[utoipa::path(get, path = "/v1/invoices/{id}/usage", tag = "billing", operation_id = "invoices_usage",
    params(("id" = String, Path, description = "The invoice, or `upcoming`")),
    responses((status = 200, description = "All of them", body = List<MeterDay>)))]
async fn usage(
    app: App,
    caller: Caller<USAGE_READ>,
    path: Keyed<String>,
) -> Result<axum::Json<List<MeterDay>>, Problem> {
    let (invoice, rows) = explained(&app, caller.tenant, &path?.0.0).await?;
    let rows = rows.into_iter().map(|(id, amount)| (RowId { key: None, ..id }, amount));
    Ok(axum::Json(by_day(invoice.month, rows)))
}

/// A line of an invoice by day and key
#[utoipa::path(get, path = "/v1/invoices/{id}/lines/{line}/usage", tag = "billing",
    operation_id = "invoices_line_usage",
    params(("id" = String, Path, description = "The invoice, or `upcoming`"),
        ("line" = u32, Path, description = "The number of the line, from 0")),
    responses((status = 200, description = "All of them", body = List<MeterDay>)))]
async fn line_usage(
    app: App,
    caller: Caller<USAGE_READ>,
    path: Result<Segments<(String, String)>, Problem>,
) -> Result<axum::Json<List<MeterDay>>, Problem> {
    let Segments((id, line)) = path?;
    let (invoice, rows) = explained(&app, caller.tenant, &id).await?;
    let line = line.parse().ok().and_then(|line: usize| invoice.lines.get(line));
    let item = line.ok_or_else(Problem::not_found)?.item;
    let rows = rows.into_iter().filter(|(id, _)| id.item == item && id.is_billed);
    Ok(axum::Json(by_day(invoice.month, rows)))
}

async fn explained(
    app: &App,
    tenant: TenantId,
    id: &str,
) -> Result<(billing::Invoice, Vec<(RowId, Amount)>), Problem> {
    let number = match id {
        "upcoming" => reports::invoice(app, tenant, billing::Query::Upcoming(None)).await?.0.number,
        id => number_of(tenant, id)?,
    };
    reports::invoice(app, tenant, billing::Query::Explained(number)).await
}

/// Adds up the rows of each meter, day and key.
fn by_day(month: Month, rows: impl Iterator<Item = (RowId, Amount)>) -> List<MeterDay> {
    let mut sums = BTreeMap::<_, Amount>::new();
    for (id, amount) in rows {
        sums.entry((id.item, id.day, id.key)).or_default().add(amount);
    }
    let shown = sums.into_iter().map(|((item, day, key), amount): ((Item, _, _), _)| MeterDay {
        meter: item.name().to_owned(),
        date: time::date(day.into()),
        key_id: key.map(|key| key.0),
        quantity: amount.quantity,
        amount_micros: amount.micros.div_ceil(item.divisor(month)),
    });
    List::new(shown.collect(), None)
}

/// Close the running period now. Tiers and limits go on until the month ends
#[utoipa::path(post, path = "/v1/tenants/{id}/invoices", tag = "tenants", operation_id = "invoices_close",
    params(("id" = String, Path, description = "The tenant")),
    responses((status = 201, description = "The invoice", body = Invoice)))]
async fn close(app: App, operator: Operator, path: NamedTenant, body: Json<Empty>) -> HttpResult {
    let write = operator.idempotent_write(body.digests);
    let Segments((tenant,)) = path?;
    let written = reports::create(&app, tenant, Command::Close, &write).await?;
    let Reply::Invoice(invoice) = &written.reply else { return Err(internal(())) };
    let shown = Invoice::of(tenant, invoice);
    Ok(written.respond(StatusCode::CREATED, &shown))
}
