//! `/v1/account/payment-method`: a tenant saves a way to pay on a page of Stripe. skep keeps its id and its last digits.

use std::time::Duration;

use actors::outbox::Mail;
use api::customers::{BillingAccount, SetupPage};
use axum::http::StatusCode;
use base::clock;
use protocol::audit::RequestInfo;
use protocol::billing::books::{Change, Statement};
use protocol::{Name, TenantId, Time};
use serde_json::Value;
use web::app::App;
use web::auth::{Caller, KEYS_WRITE};
use web::boxed;
use web::error::{HttpResult, Problem};
use web::json::{BodyDigests, FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::optimistic::{ATTEMPTS_MAX, Cost, contended};

use crate::booking::{self, Changes, conflict};
use crate::notices::unless_refused;
use crate::provider::Provider;
use crate::stripe::events::{id_of, method_of};
use crate::stripe::{BEGUN_AT, Client, PLAN, Setup, TENANT};
use crate::{account, subscription};

const PATH: &str = "/v1/account/payment-method";
/// A request keeps its place among the calls to Stripe for so long. No limit of a plan counts it, and all tenants share
/// Stripe's rate limit.
const PLACE_TIME: Duration = Duration::from_secs(1);

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(begin), Guards::WRITE.while_suspended())
        .with(handler!(remove), Guards::WRITE.while_suspended())
}

#[derive(Debug)]
struct Begin {
    plan: Option<Name>,
}

request_schemas!(Begin = "SavePaymentMethod");

impl FromShape for Begin {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        Some(Self {
            plan: object.optional("plan", |it| {
                it.about("A plan on offer, which is chosen when the method is saved")
                    .parsed(Name::parse)
            }),
        })
    }
}

/// Begin to save a payment method, to which all later invoices are charged
#[utoipa::path(post, path = PATH, tag = "billing", operation_id = "account_save_method",
    responses((status = 201, description = "The page for a person", body = SetupPage),
        (status = 409, response = ProblemResponse)))]
async fn begin(app: App, caller: Caller<KEYS_WRITE>, body: Json<Begin>) -> HttpResult {
    let tenant = caller.tenant;
    let statement = booking::statement(&app, tenant).await?;
    subscription::subscriber(&statement)?;
    let provider = Provider::on(&app)?;
    let stripe =
        Provider::stripe(&app).ok_or_else(|| conflict("the payment provider is not Stripe"))?;
    let plan = body.value.plan.as_ref().map(Name::as_str);
    app.sync_map().await?;
    plan.map(|name| subscription::offered(&app, &statement, name)).transpose()?;
    let place = provider.calls.take(tenant, 1, 2 * PLACE_TIME).await?;
    let setup = Setup {
        tenant,
        customer: &customer(&app, stripe, tenant).await?,
        currency: &statement.terms.currency,
        plan,
        return_url: &provider.return_url(&app)?,
        at: clock::now(),
    };
    let page = SetupPage { url: stripe.setup(setup).await?.url };
    tokio::spawn(async move {
        tokio::time::sleep(PLACE_TIME).await;
        drop(place);
    });
    let write = caller.idempotent_write(body.digests);
    let decide = || async { Ok((protocol::records::Transaction::default(), page.clone())) };
    let (written, page) =
        app.commit_decision(&caller, &write, (StatusCode::CREATED, Cost::Free), decide).await?;
    Ok(written.respond(StatusCode::CREATED, &page))
}

/// Charge the payment method no more. The plan and its invoices go on
#[utoipa::path(delete, path = PATH, tag = "billing", operation_id = "account_remove_method",
    responses((status = 200, description = "The account", body = BillingAccount)))]
async fn remove(app: App, caller: Caller<KEYS_WRITE>) -> HttpResult {
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    account::change(&app, caller.tenant, &write, &|it| {
        Ok(Change::Method { method: None, at: it.now }.into())
    })
    .await
}

/// The id of a tenant's customer at Stripe, which is made at its first use.
pub(crate) async fn customer(
    app: &App,
    stripe: Client<'_>,
    tenant: TenantId,
) -> Result<String, Problem> {
    let mut made = None;
    for _ in 0..ATTEMPTS_MAX {
        let statement = booking::statement(app, tenant).await?;
        match (&statement.customer.provider_id, &made) {
            (Some(id), _) => return Ok(id.clone()),
            (None, None) => {
                made = Some(stripe.create_customer(tenant, &statement.customer.name).await?)
            }
            (None, Some(id)) => {
                Changes::from(Change::ProviderId(id.clone())).commit(app, &statement, None).await?;
            }
        }
    }
    Err(contended())
}

/// Saves a payment method whose events are lost, and returns whether there was one.
#[boxed]
pub(crate) async fn catch_up(
    app: &App,
    stripe: Client<'_>,
    statement: &Statement,
    call: &RequestInfo,
) -> Result<bool, Problem> {
    let Some(customer) = statement.customer.provider_id.as_deref() else { return Ok(false) };
    let list = stripe.get("/v1/setup_intents", &[("customer", customer)]).await;
    let list = unless_refused(list)?.unwrap_or_default();
    let is_news = |setup: &&Value| {
        setup["status"] == "succeeded" && begun_at(setup) > Some(statement.customer.method_at)
    };
    let newest = list["data"].as_array().into_iter().flatten().find(is_news).and_then(id_of);
    let Some(id) = newest else { return Ok(false) };
    save(app, &stripe.setup_intent(&id).await?, call).await
}

/// Saves the payment method of a setup intent, and returns whether it is news.
pub(crate) async fn save(app: &App, setup: &Value, call: &RequestInfo) -> Result<bool, Problem> {
    let tenant = setup["metadata"][TENANT].as_str().and_then(|it| TenantId::parse(it).ok());
    let tenant = tenant.ok_or_else(Problem::not_found)?;
    app.sync_map().await?;
    for _ in 0..ATTEMPTS_MAX {
        let statement = booking::statement(app, tenant).await?;
        let Some(changes) = saving(app, &statement, setup) else { return Ok(false) };
        if changes.commit(app, &statement, Some(call)).await? {
            return Ok(true);
        }
    }
    Err(contended())
}

fn saving(app: &App, statement: &Statement, setup: &Value) -> Option<Changes> {
    let customer = &statement.customer;
    let at = begun_at(setup)?;
    let provider_id = id_of(&setup["customer"])?;
    let is_foreign = customer.provider_id.as_ref().is_some_and(|own| *own != provider_id);
    if setup["status"] != "succeeded"
        || at <= customer.method_at
        || is_foreign
        || statement.tenant.is_none()
    {
        return None;
    }
    let method = &setup["payment_method"];
    let mut details = Box::new(customer.details.clone());
    if let Some(address) = method["billing_details"]["email"].as_str()
        && details.buyer.email.is_empty()
        && Mail::is_address(address)
    {
        details.buyer.email = address.to_owned();
    }
    let mut of_books = vec![
        Change::ProviderId(provider_id),
        Change::Details(details),
        Change::Method { method: Some(method_of(setup)?), at },
    ];
    let plan = setup["metadata"][PLAN]
        .as_str()
        .and_then(|name| subscription::offered(app, statement, name).ok());
    of_books.extend(plan.map(|plan| Change::Choose(Box::new(plan))));
    Some(Changes { of_books, of_tenant: Vec::new() })
}

fn begun_at(setup: &Value) -> Option<Time> {
    setup["metadata"][BEGUN_AT].as_str()?.parse().ok().map(Time)
}
