//! `/v1/account` and `/v1/books/customers/{id}`: the billing account of a tenant, for itself and for the operator.

use api::customers::{BillingAccount, Offer};
use axum::http::StatusCode;
use protocol::TenantId;
use protocol::billing::books::{Change, Statement};
use protocol::billing::customers::Details;
use protocol::operators::Right;
use web::app::{App, CommittedWrite};
use web::auth::{Caller, KEYS_WRITE, Operator, USAGE_READ};
use web::error::{HttpResult, Outcome, Problem};
use web::idempotency::IdempotentWrite;
use web::json::{FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::query::Segments;

use crate::booking::{self, Changes};
use crate::notices::AMOUNT_MINOR_MAX;
use crate::provider::Provider;
use crate::reports::NamedTenant;
use crate::terms::PartyChange;

const OWN: &str = "/v1/account";
const NAMED: &str = "/v1/books/customers/{id}";

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(get), Guards::READ.while_suspended())
        .with(handler!(update), Guards::WRITE.while_suspended())
        .with(handler!(get_customer), Guards::operator(Right::Read))
        .with(handler!(update_customer), Guards::operator(Right::Tenants))
}

/// The fields that a tenant sets.
#[derive(Debug)]
struct Update {
    buyer: PartyChange,
    cap_minor: Option<Option<u64>>,
}

/// The fields that the operator sets.
#[derive(Debug)]
struct CustomerUpdate {
    buyer: PartyChange,
    tax_rate: Option<u32>,
    tax_note: Option<String>,
    collects: Option<bool>,
}

request_schemas!(Update = "UpdateBillingAccount");
request_schemas!(CustomerUpdate = "UpdateCustomer");

impl FromShape for Update {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let cap_minor = object.nullable("spending_cap_minor", |it| {
            it.about("The most that the usage of a month may cost").integer(0..=AMOUNT_MINOR_MAX)
        });
        Some(Self {
            buyer: object.optional("buyer", PartyChange::read).unwrap_or_default(),
            cap_minor,
        })
    }
}

impl FromShape for CustomerUpdate {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let percent =
            object.optional("tax_percent", |it| it.about("To four decimals").number(0.0..=100.0));
        Some(Self {
            buyer: object.optional("buyer", PartyChange::read).unwrap_or_default(),
            tax_rate: percent.map(|percent| (percent * 10_000.0).round() as u32),
            tax_note: object
                .optional("tax_note", |it| it.about("It stands beside the tax").text(0..=200)),
            collects: object.optional("collect", |it| {
                it.about("`false` exempts it from charges and suspensions").boolean()
            }),
        })
    }
}

/// The plan, the payment method and the debts of the tenant
#[utoipa::path(get, path = OWN, tag = "billing", operation_id = "account_get",
    responses((status = 200, description = "The account", body = BillingAccount)))]
async fn get(app: App, caller: Caller<USAGE_READ>) -> Result<axum::Json<BillingAccount>, Problem> {
    let account = shown(&app, caller.tenant).await?;
    account.plan.is_some().then_some(axum::Json(account)).ok_or_else(Problem::not_found)
}

/// Set the address for the next invoices, or cap the spending
#[utoipa::path(patch, path = OWN, tag = "billing", operation_id = "account_update",
    responses((status = 200, description = "The account", body = BillingAccount)))]
async fn update(app: App, caller: Caller<KEYS_WRITE>, body: Json<Update>) -> HttpResult {
    let decide = |statement: &Statement| {
        let old = statement.customer.details.clone();
        let details = Details { buyer: body.value.buyer.clone().over(old.buyer), ..old };
        let mut changes = Changes::from(Change::Details(Box::new(details)));
        changes.of_books.extend(body.value.cap_minor.map(Change::Cap));
        Ok(changes)
    };
    change(&app, caller.tenant, &caller.idempotent_write(body.digests), &decide).await
}

/// The account of a customer
#[utoipa::path(get, path = NAMED, tag = "books", operation_id = "books_customer",
    params(("id" = String, Path, description = "The tenant, also a deleted one")),
    responses((status = 200, description = "The account", body = BillingAccount)))]
async fn get_customer(
    app: App,
    _: Operator,
    path: NamedTenant,
) -> Result<axum::Json<BillingAccount>, Problem> {
    let Segments((tenant,)) = path?;
    shown(&app, tenant).await.map(axum::Json)
}

/// Set the tax rate and the address for the next invoices of a customer
#[utoipa::path(patch, path = NAMED, tag = "books", operation_id = "books_update_customer",
    params(("id" = String, Path, description = "The tenant, also a deleted one")),
    responses((status = 200, description = "The account", body = BillingAccount)))]
async fn update_customer(
    app: App,
    operator: Operator,
    path: NamedTenant,
    body: Json<CustomerUpdate>,
) -> HttpResult {
    let Segments((tenant,)) = path?;
    let new = &body.value;
    let decide = |statement: &Statement| {
        let old = statement.customer.details.clone();
        let details = Details {
            buyer: new.buyer.clone().over(old.buyer),
            tax_rate: new.tax_rate.unwrap_or(old.tax_rate),
            tax_note: new.tax_note.clone().unwrap_or(old.tax_note),
            is_exempt: new.collects.map_or(old.is_exempt, |it| !it),
        };
        Ok(Change::Details(Box::new(details)).into())
    };
    change(&app, tenant, &operator.idempotent_write(body.digests), &decide).await
}

/// Commits a change that follows from the statement alone, and answers with the account.
pub(crate) async fn change(
    app: &App,
    tenant: TenantId,
    write: &IdempotentWrite,
    decide: &(dyn Fn(&Statement) -> Result<Changes, Problem> + Sync),
) -> HttpResult {
    let written =
        booking::request(app, tenant, write, |it| std::future::ready(decide(&it))).await?;
    respond(app, tenant, written).await
}

pub(crate) async fn respond(app: &App, tenant: TenantId, written: CommittedWrite) -> HttpResult {
    booking::await_journal(app, tenant).await;
    let account = shown(app, tenant).await.map_err(|problem| problem.outcome(Outcome::Unknown))?;
    Ok(written.respond(StatusCode::OK, &account))
}

async fn shown(app: &App, tenant: TenantId) -> Result<BillingAccount, Problem> {
    let statement = booking::statement(app, tenant).await?;
    let mut account = BillingAccount::of(&statement);
    account.can_save_method = account.collect && Provider::stripe(app).is_some();
    account.payment_minor_min = Provider::on(app).ok().map(|provider| provider.payable(app, 0));
    if let Some(tenant) = statement.tenant.filter(|_| account.new_prices_from.is_some()) {
        app.sync_map().await?;
        account.new_prices = app.map()?.plans.get(&tenant.plan.name).map(Offer::of);
    }
    Ok(account)
}
