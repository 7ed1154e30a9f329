//! `POST /v1/payments/webhook`: the provider reports on payments.

use std::sync::Arc;

use api::billing::PaymentEventReceipt;
use axum::Extension;
use axum::extract::Request;
use axum::http::StatusCode;
use base::clock;
use protocol::audit::RequestInfo;
use protocol::{Digest, TenantId};
use web::app::App;
use web::context::Context;
use web::error::{Code, Problem};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};

use web::query::NoQuery;
use web::{body, boxed};

use crate::booking::{self, ACTOR};
use crate::payments::Payment;
use crate::provider::Provider;
use crate::stripe::Client;
use crate::stripe::events::Event;
use crate::{exports, gateway, methods, notices};

const BODY_BYTES_MAX: usize = 256 << 10;

pub(crate) fn operations() -> Operations {
    Operations::new().with(handler!(receive), Guards::OPEN)
}

/// Receive an event of the payment provider; its signature takes the place of a credential
#[utoipa::path(post, path = "/v1/payments/webhook", tag = "provider", operation_id = "payments_webhook",
    responses((status = 200, description = "The event needs no repetition", body = PaymentEventReceipt),
        (status = 401, response = ProblemResponse), (status = 422, response = ProblemResponse)))]
async fn receive(
    app: App,
    Extension(context): Extension<Arc<Context>>,
    _: NoQuery,
    request: Request,
) -> Result<axum::Json<PaymentEventReceipt>, Problem> {
    let applied = handle(&app, &context, request, Amount::Required).await?;
    Ok(axum::Json(PaymentEventReceipt { applied }))
}

/// Whether an event of the signed gateway must repeat the amount of its payment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Amount {
    Required,
    Optional,
}

/// Checks and applies an event, and returns whether it has changed a payment.
#[boxed]
pub async fn handle(
    app: &App,
    context: &Context,
    request: Request,
    amount: Amount,
) -> Result<bool, Problem> {
    let provider = Provider::on(app)?;
    let (head, body) = request.into_parts();
    let body = body::read(TenantId::CLUSTER, &head.headers, body, BODY_BYTES_MAX).await?.bytes;
    let secret = &provider.webhook_secret;
    let call = context.request_info(ACTOR.to_owned(), None, Digest::of(&body), StatusCode::OK);
    let Some(stripe) = Provider::stripe(app) else {
        let notice = gateway::notice(secret, &head.headers, &body)?;
        if amount == Amount::Required && notice.amount_minor.is_none() {
            return Err(Problem::invalid("/amount_minor", "is missing"));
        }
        let applied = notices::apply(app, &notice, &call).await?;
        // Unlike Stripe, a gateway cannot be asked after a restore.
        if let Some(tenant) = Payment::tenant_of(&notice.payment_id) {
            booking::await_journal(app, tenant).await;
        }
        return Ok(applied);
    };
    let event = Event::read(secret, &head.headers, &body, clock::median_wall_clock())?;
    match apply(app, stripe, &event, &call).await {
        // Stripe would repeat the event for days, and sends those of all clusters that share the account.
        Err(problem) if problem.code() == Code::NotFound => {
            let object = event.data["object"]["id"].as_str();
            tracing::warn!(kind = event.kind, object, "event of an unknown payment ignored");
            Ok(false)
        }
        applied => applied,
    }
}

async fn apply(
    app: &App,
    stripe: Client<'_>,
    event: &Event,
    call: &RequestInfo,
) -> Result<bool, Problem> {
    if let Some(report) = event.meter_report() {
        return exports::rejections::apply(app, stripe, &report).await;
    }
    if let Some(setup) = event.setup() {
        return methods::save(app, &stripe.setup_intent(&setup).await?, call).await;
    }
    if let Some((intent, said)) = event.reversal() {
        return notices::reverse(app, stripe, &intent, said, call).await;
    }
    let Some(notice) = event.notice(&app.system.router.terms().currency) else { return Ok(false) };
    notices::apply(app, &notice, call).await
}
