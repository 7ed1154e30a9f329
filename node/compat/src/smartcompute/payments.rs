//! The payment calls of `SmartCompute`. skep has no wallet and no exchange rate: these are on the page of the provider.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Extension;
use axum::extract::Request;
use axum::http::StatusCode;
use base::clock;
use billing::payments::{self, Hints, Order, Payment};
use billing::webhook::{self, Amount};
use protocol::Name;
use serde_json::{Value, json};
use web::app::App;
use web::auth::{Caller, KEYS_WRITE, USAGE_READ};
use web::context::Context;
use web::error::{HttpResult, Problem};
use web::json::{FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::query::{NoQuery, Segments};

pub(super) fn operations() -> Operations {
    Operations::new()
        .with(handler!(create), Guards::WRITE.while_suspended())
        .with(handler!(get), Guards::READ.while_suspended())
        .with(handler!(summary), Guards::READ.while_suspended())
        .with(handler!(event), Guards::OPEN)
}

#[derive(Debug)]
struct NewPayment {
    order: Order,
    hints: Hints,
}

request_schemas!(NewPayment = "SmartComputePayment");

impl FromShape for NewPayment {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let dollars = object.required("amount_usd", |amount| amount.number(0.01..=999_999.99));
        let order_id = object.required("order_id", |id| id.parsed(Name::parse));
        let mut hints = Hints::new();
        for name in ["currency", "customer_id"] {
            let hint =
                object.optional(name, |hint| hint.about("For the signed gateway").text(0..=200));
            hints.extend(hint.map(|hint| (name, hint)));
        }
        let amount_minor = (dollars? * 100.0).round() as u64;
        let order = Order { amount_minor, order_id: order_id?.to_string(), ..Order::default() };
        Some(Self { order, hints })
    }
}

/// `SmartCompute`: begin a payment
#[utoipa::path(post, path = "/smartcompute/create-payment", tag = "facades", operation_id = "smartcompute_create_payment",
    responses((status = 200, description = "`payment_id`, `status` and `url`", body = Value),
        (status = 409, response = ProblemResponse)))]
async fn create(
    app: App,
    payer: Caller<KEYS_WRITE>,
    Extension(context): Extension<Arc<Context>>,
    body: Json<NewPayment>,
) -> HttpResult {
    let NewPayment { order, hints } = body.value;
    let write = payer.idempotent_write(body.digests);
    payments::check_currency(&app, "/amount_usd", "USD")?;
    let (written, payment) =
        payments::place(&app, order, &hints, &payer, &write, StatusCode::OK).await?;
    let has_gateway_page = payment.url.is_some() && payment.session.is_none();
    if !has_gateway_page {
        for name in hints.keys() {
            context.note_ignored(&format!("/{name}"));
        }
    }
    Ok(written.respond(StatusCode::OK, &shown(payment)))
}

/// `SmartCompute`: one payment
#[utoipa::path(get, path = "/smartcompute/payment/{id}", tag = "facades", operation_id = "smartcompute_payment",
    params(("id" = String, Path, description = "The payment")),
    responses((status = 200, description = "`payment_id`, `status` and `url`", body = Value)))]
async fn get(
    app: App,
    caller: Caller<USAGE_READ>,
    path: Result<Segments<(String,)>, Problem>,
) -> Result<axum::Json<Value>, Problem> {
    Ok(axum::Json(shown(payments::find(&app, caller.tenant, &path?.0.0).await?.0)))
}

/// `SmartCompute`: the number of payments by status
#[utoipa::path(get, path = "/smartcompute/status/payments", tag = "facades", operation_id = "smartcompute_payments",
    responses((status = 200, description = "`total_payments` and `status_breakdown`", body = Value)))]
async fn summary(app: App, caller: Caller<USAGE_READ>) -> Result<axum::Json<Value>, Problem> {
    let all = app.all_records::<Payment>(caller.tenant, None).await?;
    let total = all.len();
    let mut counts = BTreeMap::<_, u64>::new();
    for (payment, _) in all {
        *counts.entry(status_of(&payments::shown(payment)).to_owned()).or_default() += 1;
    }
    Ok(axum::Json(
        json!({"total_payments": total, "status_breakdown": counts, "webhook_events": null,
        "timestamp": clock::now().to_string()}),
    ))
}

/// `SmartCompute`: an event of the payment provider, which need not repeat the amount
#[utoipa::path(post, path = "/smartcompute/webhook", tag = "provider", operation_id = "smartcompute_webhook",
    responses((status = 200, description = "`status` and `applied`", body = Value),
        (status = 401, response = ProblemResponse)))]
async fn event(
    app: App,
    Extension(context): Extension<Arc<Context>>,
    _: NoQuery,
    request: Request,
) -> Result<axum::Json<Value>, Problem> {
    let applied = webhook::handle(&app, &context, request, Amount::Optional).await?;
    Ok(axum::Json(json!({"status": "ok", "applied": applied})))
}

fn shown(payment: Payment) -> Value {
    let payment = payments::shown(payment);
    let dollars = (payment.currency == "USD").then_some(payment.amount_minor as f64 / 100.0);
    json!({"payment_id": payment.id, "status": status_of(&payment), "currency": payment.currency,
        "amount_usd": dollars, "expires_at": payment.expires_at, "url": payment.url,
        "wallet_address": null, "amount_crypto": null, "qr_code_url": null})
}

/// Clients of `SmartCompute` do not know `processing`, and wait only while a payment is `pending`.
fn status_of(payment: &api::billing::Payment) -> &str {
    if payment.status == "processing" { "pending" } else { &payment.status }
}
