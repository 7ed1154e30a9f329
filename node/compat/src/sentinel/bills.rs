//! `SentinelDF`'s `/v1/billing`. A subscription or a charge gives the page on which to pay. Fields that are named after
//! dollars and cents have the currency of the cluster.

use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use billing::payments::{self, Hints, Order};
use billing::provider::Provider;
use billing::reports;
use protocol::TenantId;
use protocol::billing::{self as account, Invoice, Item, Report, Status};
use protocol::id::InvoiceId;
use protocol::plans::Plan;
use protocol::prices::{CENT_MICROS, Meter, Unit};
use protocol::time::Month;
use protocol::usage::{Period, Usage};
use serde_json::{Map, Value, json};
use web::app::App;
use web::auth::{Caller, KEYS_WRITE, USAGE_READ};
use web::error::{HttpResult, Problem, internal};
use web::json::{Empty, Json};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::query::{FromQuery, NoQuery, Parameters, Query, Segments};
use web::reads;

use crate::checkout::{Tier, buy};

/// The newest months and invoices that these calls look at.
const MONTHS_MAX: u16 = 120;
const INVOICES_MAX: u32 = 1_000;

pub(super) fn operations() -> Operations {
    Operations::new()
        .with(handler!(usage), Guards::READ.while_suspended())
        .with(handler!(history), Guards::READ.while_suspended())
        .with(handler!(pricing), Guards::OPEN)
        .with(handler!(subscribe), Guards::WRITE.while_suspended())
        .with(handler!(charge), Guards::WRITE.while_suspended())
        .with(handler!(invoice), Guards::READ.while_suspended())
}

/// The usage of this month and its quota
#[utoipa::path(get, path = "/sentineldf/v1/billing/usage", tag = "facades", operation_id = "sentineldf_billing_usage",
    responses((status = 200, description = "`current_usage`, `quota` and `subscription_tier`", body = Value)))]
async fn usage(app: App, caller: Caller<USAGE_READ>) -> Result<axum::Json<Value>, Problem> {
    let (tenant, _) = app.fetch(reads::tenant(caller.tenant)).await?.value;
    let report = app.fetch(reads::usage(tenant.id, Period::CurrentMonth)).await?.value;
    let total = report.limit.or_else(|| quota_of(&tenant.plan)).unwrap_or(api::keys::UNLIMITED);
    let used = report.usage.units;
    let percent = (used as f64 / total.max(1) as f64 * 1000.0).round() / 10.0;
    let current = months(&app, tenant.id, 1).await?.first().map(|month| shown(&app, month));
    Ok(axum::Json(json!({
        "current_usage": current, "subscription_tier": tenant.plan.name(),
        "quota": {"total": total, "used": used, "remaining": total.saturating_sub(used), "percent_used": percent},
        "projected": {"calls": null, "cost_dollars": null},
    })))
}

#[derive(Debug)]
struct Months(u16);

impl FromQuery for Months {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let count = parameters.integer("months", 1..=MONTHS_MAX.into()).unwrap_or(6);
        parameters.about("months", "6 if absent");
        Some(Self(count as u16))
    }
}

/// The usage of the newest months
#[utoipa::path(get, path = "/sentineldf/v1/billing/usage/history", tag = "facades",
    operation_id = "sentineldf_billing_history", params(Query<Months>),
    responses((status = 200, description = "`history` and `subscription_tier`", body = Value)))]
async fn history(
    app: App,
    caller: Caller<USAGE_READ>,
    Query(Months(count)): Query<Months>,
) -> Result<axum::Json<Value>, Problem> {
    let (tenant, _) = app.fetch(reads::tenant(caller.tenant)).await?.value;
    let history: Value =
        months(&app, tenant.id, count).await?.iter().map(|month| shown(&app, month)).collect();
    Ok(axum::Json(json!({"history": history, "subscription_tier": tenant.plan.name()})))
}

/// The plans that tenants may buy
#[utoipa::path(get, path = "/sentineldf/v1/billing/pricing", tag = "operations",
    operation_id = "operations_sentineldf_pricing",
    responses((status = 200, description = "`tiers` and `currency`", body = Value)))]
async fn pricing(app: App, _: NoQuery) -> Result<axum::Json<Value>, Problem> {
    let currency = app.system.router.terms().currency;
    let tier = |plan: &Plan| {
        let overage =
            api::whole_units(plan.rate(Unit::of(Meter::Documents)).highest_micros(), &currency);
        let quota = quota_of(plan).map_or_else(|| "unlimited".into(), Value::from);
        let fee = whole(&app, plan.pricing.base_minor);
        (
            plan.name().to_owned(),
            json!({"monthly_fee": fee, "quota": quota, "overage_per_call": overage}),
        )
    };
    let tiers: Map<_, _> = Provider::offers(&app)?.iter().map(tier).collect();
    Ok(axum::Json(json!({"tiers": tiers, "currency": currency})))
}

/// Buy a plan. The tenant gets it when the payment is confirmed
#[utoipa::path(post, path = "/sentineldf/v1/billing/subscribe", tag = "facades", operation_id = "sentineldf_subscribe",
    responses((status = 200, description = "`subscription` with its `checkout_url`", body = Value),
        (status = 409, response = ProblemResponse)))]
async fn subscribe(app: App, payer: Caller<KEYS_WRITE>, body: Json<Tier>) -> HttpResult {
    let (written, payment) = buy(&app, &payer, body).await?;
    let subscription = json!({"subscription_id": payment.id, "status": payment.status, "checkout_url": payment.url});
    let fields = json!({"success": true, "subscription": subscription, "new_tier": payment.plan, "new_quota": null});
    Ok(written.respond(StatusCode::OK, &fields))
}

/// Begin the payment of the oldest open invoice
#[utoipa::path(post, path = "/sentineldf/v1/billing/charge", tag = "facades", operation_id = "sentineldf_charge",
    responses((status = 200, description = "`charged`, `reason` and `checkout_url`", body = Value),
        (status = 409, response = ProblemResponse)))]
async fn charge(app: App, payer: Caller<KEYS_WRITE>, body: Json<Empty>) -> HttpResult {
    let tenant = payer.tenant;
    let all = invoices(&app, tenant).await?;
    let Some(open) = all.iter().rfind(|invoice| invoice.status == Status::Open) else {
        return Ok(
            axum::Json(json!({"charged": false, "reason": "no invoice is open"})).into_response()
        );
    };
    let id = InvoiceId::of(tenant, open.number).to_string();
    let order = Order {
        amount_minor: Provider::on(&app)?.payable(&app, open.due_minor()),
        order_id: id.clone(),
        invoice: Some(id),
        plan: None,
    };
    let write = payer.idempotent_write(body.digests);
    let (written, payment) =
        payments::place(&app, order, &Hints::new(), &payer, &write, StatusCode::OK).await?;
    let payment = payments::shown(payment);
    let fields = json!({"charged": false, "reason": "the payment waits at checkout_url", "checkout_url": payment.url,
        "payment_id": payment.id, "amount_dollars": whole(&app, payment.amount_minor)});
    Ok(written.respond(StatusCode::OK, &fields))
}

/// The charges of a month: those of its invoices that are not void, before tax and credits
#[utoipa::path(get, path = "/sentineldf/v1/billing/invoice/{year}/{month}", tag = "facades",
    operation_id = "sentineldf_invoice",
    params(("year" = u32, Path, description = "The year"), ("month" = u32, Path, description = "1 to 12")),
    responses((status = 200, description = "`invoice` with `usage` and `charges`", body = Value)))]
async fn invoice(
    app: App,
    caller: Caller<USAGE_READ>,
    path: Result<Segments<(u32, u32)>, Problem>,
) -> Result<axum::Json<Value>, Problem> {
    let Segments((year, number)) = path?;
    let (tenant, _) = app.fetch(reads::tenant(caller.tenant)).await?.value;
    let months = months(&app, tenant.id, MONTHS_MAX).await?;
    let found =
        months.iter().find(|(month, _)| month.year == year && u32::from(month.month) == number);
    let found = found.ok_or_else(Problem::not_found)?;
    let mut all = invoices(&app, tenant.id).await?;
    all.push(reports::invoice(&app, tenant.id, account::Query::Upcoming(None)).await?.0);
    all.retain(|it| it.month == found.0 && it.status != Status::Void);
    let lines = || all.iter().flat_map(|it| &it.lines);
    let total: u64 = lines().map(|line| line.amount_minor).sum();
    let base: u64 =
        lines().filter(|line| line.item == Item::Base).map(|line| line.amount_minor).sum();
    Ok(axum::Json(json!({"invoice": {
        "year": year, "month": number, "usage": shown(&app, found),
        "user": {"email": null, "company": tenant.name.as_str(), "tier": tenant.plan.name()},
        "charges": {"base_fee": whole(&app, base), "overage_fee": whole(&app, total - base), "total": whole(&app, total)},
    }})))
}

async fn months(app: &App, tenant: TenantId, count: u16) -> Result<Vec<(Month, Usage)>, Problem> {
    let Report::Months(months) =
        reports::report(app, tenant, account::Query::Months(count)).await?
    else {
        return Err(internal(()));
    };
    Ok(months)
}

/// The newest invoice first.
async fn invoices(app: &App, tenant: TenantId) -> Result<Vec<Invoice>, Problem> {
    let query = account::Query::Invoices { after: None, limit: INVOICES_MAX, ascending: false };
    reports::invoices(app, tenant, query).await
}

/// The documents that a month of a plan includes or allows.
fn quota_of(plan: &Plan) -> Option<u64> {
    let price = plan.pricing.prices.get(&Meter::Documents);
    let included = price.map(|price| price.included).filter(|&included| included > 0);
    included.or_else(|| price?.limit).or(plan.limits.per_month)
}

fn shown(app: &App, (month, usage): &(Month, Usage)) -> Value {
    let cents = usage.cost_micros.div_ceil(CENT_MICROS);
    json!({"year": month.year, "month": month.month, "total_calls": usage.calls, "total_documents": usage.documents,
        "total_tokens": usage.tokens, "total_cost_cents": cents, "total_cost_dollars": whole(app, cents)})
}

fn whole(app: &App, minor: u64) -> f64 {
    api::whole_units(minor.saturating_mul(CENT_MICROS), &app.system.router.terms().currency)
}
