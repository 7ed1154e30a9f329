//! APFA's checkout, its page for managing bills, and its address for the events of Stripe.

use std::sync::Arc;

use axum::Extension;
use axum::extract::Request;
use axum::http::StatusCode;
use billing::provider::Provider;
use billing::webhook::{self, Amount};
use serde_json::{Value, json};
use web::app::App;
use web::auth::{Caller, KEYS_WRITE, USAGE_READ};
use web::context::Context;
use web::error::{HttpResult, Problem};
use web::json::{Empty, Json};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::query::NoQuery;

use crate::checkout::{Tier, buy};

pub(super) fn operations() -> Operations {
    Operations::new()
        .with(handler!(checkout), Guards::WRITE.while_suspended())
        .with(handler!(portal), Guards::WRITE.while_suspended())
        .with(handler!(event), Guards::OPEN)
}

/// APFA: buy a plan
#[utoipa::path(post, path = "/apfa/api/billing/checkout", tag = "facades", operation_id = "apfa_checkout",
    responses((status = 200, description = "`checkout_url`", body = Value), (status = 409, response = ProblemResponse)))]
async fn checkout(app: App, payer: Caller<KEYS_WRITE>, body: Json<Tier>) -> HttpResult {
    let (written, payment) = buy(&app, &payer, body).await?;
    Ok(written
        .respond(StatusCode::OK, &json!({"checkout_url": payment.url, "payment_id": payment.id})))
}

/// APFA: the page with the invoices, which is that of the console
#[utoipa::path(post, path = "/apfa/api/billing/portal", tag = "facades", operation_id = "apfa_portal",
    responses((status = 200, description = "`portal_url`", body = Value)))]
async fn portal(
    app: App,
    _: Caller<USAGE_READ>,
    _: Json<Empty>,
) -> Result<axum::Json<Value>, Problem> {
    Ok(axum::Json(json!({"portal_url": Provider::on(&app)?.console(&app)?})))
}

/// APFA: an event of the payment provider
#[utoipa::path(post, path = "/apfa/api/billing/webhook", tag = "provider", operation_id = "apfa_webhook",
    responses((status = 200, description = "`status` and `applied`", body = Value),
        (status = 401, response = ProblemResponse)))]
async fn event(
    app: App,
    Extension(context): Extension<Arc<Context>>,
    _: NoQuery,
    request: Request,
) -> Result<axum::Json<Value>, Problem> {
    let applied = webhook::handle(&app, &context, request, Amount::Required).await?;
    Ok(axum::Json(json!({"status": "ok", "applied": applied})))
}
