//! `/v1/payments`: a tenant pays an invoice, buys a plan or adds a credit. The record comes first and the call to the
//! provider after it, so no event can name a payment that skep does not know.

use std::collections::BTreeMap;

use api::List;
use axum::http::StatusCode;
use base::clock;
pub use protocol::billing::payments::{Order, Payment};
use protocol::billing::{self, terms};
use protocol::records::{self, Collection, RecordKey};
use protocol::{Name, TenantId};
use web::app::{App, CommittedWrite};
use web::auth::{Caller, KEYS_WRITE, USAGE_READ};
use web::error::{Code, HttpResult, Limited, Problem};
use web::idempotency::IdempotentWrite;
use web::json::{FromShape, Item, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::optimistic::{Cost, replacing};
use web::query::{Page, Query, Read, Segments};
use web::{boxed, reads};

use crate::booking::{self, Changes, conflict};
use crate::notices::AMOUNT_MINOR_MAX;
use crate::provider::Provider;
use crate::reports;

pub(crate) mod pages;

const HOUR_MS: u64 = 3_600_000;
/// Payments that a tenant may begin in an hour. No limit of the plan counts them, so that it can always pay.
const HOURLY_MAX: u32 = 60;

/// Further parameters for the page of the signed gateway, by their names.
pub type Hints = BTreeMap<&'static str, String>;

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(create), Guards::WRITE.while_suspended())
        .with(handler!(list), Guards::READ.while_suspended())
        .with(handler!(get), Guards::READ.while_suspended())
}

/// A payment of a tenant with its version; 404 if there is none.
#[boxed]
pub async fn find(app: &App, tenant: TenantId, id: &str) -> Result<(Payment, u64), Problem> {
    let key = RecordKey::parse(id).map_err(|_| Problem::not_found())?;
    app.find(tenant, key).await?.ok_or_else(Problem::not_found)
}

/// A payment as the API shows it now.
#[must_use]
pub fn shown(payment: Payment) -> api::billing::Payment {
    api::billing::Payment::of(payment, clock::now())
}

/// Reads an amount of money.
pub(crate) fn cents(item: Item<'_, '_>) -> Option<u64> {
    item.about("In cents").integer(1..=AMOUNT_MINOR_MAX)
}

/// Body of `POST /v1/payments`.
#[derive(Debug)]
struct Create {
    order: Order,
    currency: String,
}

request_schemas!(Create = "CreatePayment");

impl FromShape for Create {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let amount_minor = object.required("amount_minor", cents);
        let currency = object.required("currency", |it| {
            it.about("That of the cluster").example("USD").parsed(terms::currency)
        });
        let order_id = object
            .required("order_id", |id| id.about("A reference of your choice").parsed(Name::parse));
        let invoice = object.optional("invoice", |id| {
            id.about("An open invoice with this amount due; else the oldest ones are paid")
                .text(1..=64)
        });
        let plan = object.optional("plan", |plan| {
            plan.about(
                "A plan on offer with this base fee. The tenant gets it with the confirmation",
            )
            .parsed(Name::parse)
        });
        let order =
            Order { amount_minor: amount_minor?, order_id: order_id?.to_string(), invoice, plan };
        Some(Self { order, currency: currency? })
    }
}

/// The order for the first month of a plan; `None` if the plan is not on offer.
#[boxed]
pub async fn order_of_plan(app: &App, name: &str) -> Result<Option<Order>, Problem> {
    let provider = Provider::on(app)?;
    app.sync_map().await?;
    let plan = Provider::offers(app)?.into_iter().find(|plan| plan.name() == name);
    Ok(plan.map(|plan| Order {
        amount_minor: provider.payable(app, plan.pricing.base_minor),
        order_id: format!("plan {name}"),
        invoice: None,
        plan: Some(plan.name),
    }))
}

/// 422 unless the cluster has this currency.
pub fn check_currency(app: &App, pointer: &str, currency: &str) -> Result<(), Problem> {
    let own = app.system.router.terms().currency;
    if currency == own { Ok(()) } else { Err(Problem::invalid(pointer, format!("must be {own}"))) }
}

/// Creates a payment. A repeated request also repeats the call to the provider, if the first one has failed.
#[boxed]
pub async fn place(
    app: &App,
    order: Order,
    hints: &Hints,
    caller: &Caller<KEYS_WRITE>,
    write: &IdempotentWrite,
    status: StatusCode,
) -> Result<(CommittedWrite, Payment), Problem> {
    let tenant = caller.tenant;
    Provider::on(app)?;
    let decide = || async {
        let statement = booking::statement_if_kept(app, tenant).await?;
        check(app, tenant, &order).await?;
        let payment = pages::pending(app, tenant, order.clone(), hints)?;
        let Some(statement) = statement else { return Ok((replacing(&payment, 0)?, payment)) };
        let payment = Payment { customer: statement.customer.provider_id.clone(), ..payment };
        let mut changes = Changes::of_payment(payment.clone(), "")?;
        pages::make_way(app, &statement, &payment, &mut changes).await?;
        Ok((changes.transaction(&statement), payment))
    };
    // The first request with this Idempotency-Key may have paid the invoice, or have a page that must stay open.
    let (written, payment): (_, Payment) =
        match app.first_decision(Problem::not_found(), tenant, write).await {
            Err(problem) if problem.code() == Code::NotFound => {
                Box::pin(app.commit_decision(caller, write, (status, Cost::Free), decide)).await?
            }
            first => first?,
        };
    Ok((written, pages::open(app, tenant, payment).await?))
}

async fn check(app: &App, tenant: TenantId, order: &Order) -> Result<(), Problem> {
    let provider = Provider::on(app)?;
    let mut amounts = Vec::new();
    if let Some(id) = &order.invoice {
        let query = billing::Query::Invoice(reports::number_of(tenant, id)?);
        let (invoice, _) = reports::invoice(app, tenant, query).await?;
        if invoice.status != billing::Status::Open {
            return Err(conflict(format!(
                "the status of the invoice is {}",
                invoice.status.name()
            )));
        }
        // Programs of earlier releases send the total, also if a credit has paid a part since.
        amounts.extend(
            [invoice.due_minor(), invoice.total_minor()].map(|it| provider.payable(app, it)),
        );
    }
    if let Some(plan) = &order.plan {
        let offer = order_of_plan(app, plan.as_str()).await?.filter(|_| amounts.is_empty());
        let wrong =
            || Problem::invalid("/plan", "must be on offer, and the payment without an invoice");
        amounts.push(offer.ok_or_else(wrong)?.amount_minor);
    }
    if let Some(due) = amounts.first().filter(|_| !amounts.contains(&order.amount_minor)) {
        return Err(Problem::invalid("/amount_minor", format!("must be {due}")));
    }
    let least = provider.payable(app, order.amount_minor);
    if order.amount_minor < least {
        return Err(Problem::invalid(
            "/amount_minor",
            format!("the provider takes at least {least} cents"),
        ));
    }
    check_rate(app, tenant).await
}

/// 429 if the tenant has begun too many payments in the last hour. Their keys sort by time.
pub(crate) async fn check_rate(app: &App, tenant: TenantId) -> Result<(), Problem> {
    let collection = Some(RecordKey::constant(Payment::NAME));
    let query = records::Query {
        collection,
        index: None,
        after: None,
        limit: HOURLY_MAX,
        ascending: false,
    };
    let newest = app.fetch(reads::records(tenant, query)).await?.value.records;
    let Some((_, oldest)) = newest.get(HOURLY_MAX as usize - 1) else { return Ok(()) };
    let retry_after_ms = oldest.created_at.plus_ms(HOUR_MS).ms_since(clock::now());
    if retry_after_ms == 0 {
        return Ok(());
    }
    let policy = "payments".to_owned();
    let reset_s = retry_after_ms.div_ceil(1000);
    let limited =
        Limited { policy, limit: HOURLY_MAX.into(), remaining: 0, reset_s, retry_after_ms };
    Err(Problem::limited(Code::RateLimited, limited))
}

/// Begin a payment; 409 if the cluster has no provider
#[utoipa::path(post, path = "/v1/payments", tag = "billing", operation_id = "payments_create",
    responses((status = 201, description = "The payment", body = api::billing::Payment),
        (status = 409, response = ProblemResponse)))]
async fn create(app: App, payer: Caller<KEYS_WRITE>, body: Json<Create>) -> HttpResult {
    let write = payer.idempotent_write(body.digests);
    check_currency(&app, "/currency", &body.value.currency)?;
    let (written, payment) =
        place(&app, body.value.order, &Hints::new(), &payer, &write, StatusCode::CREATED).await?;
    Ok(written.respond(StatusCode::CREATED, &shown(payment)))
}

/// The payments of the tenant, oldest first
#[utoipa::path(get, path = "/v1/payments", tag = "billing", operation_id = "payments_list",
    params(Query<Read<Page>>),
    responses((status = 200, description = "A page", body = List<api::billing::Payment>)))]
async fn list(app: App, caller: Caller<USAGE_READ>, Query(page): Query<Read<Page>>) -> HttpResult {
    let show = |_, record: records::Record| record.value().ok().map(shown);
    app.record_page(caller.tenant, (Some(Payment::NAME), None), page, show).await
}

/// One payment
#[utoipa::path(get, path = "/v1/payments/{id}", tag = "billing", operation_id = "payments_get",
    params(("id" = String, Path, description = "The payment")),
    responses((status = 200, description = "The payment", body = api::billing::Payment)))]
async fn get(
    app: App,
    caller: Caller<USAGE_READ>,
    path: Result<Segments<(String,)>, Problem>,
) -> Result<axum::Json<api::billing::Payment>, Problem> {
    Ok(axum::Json(shown(find(&app, caller.tenant, &path?.0.0).await?.0)))
}
