//! `POST /v1/payments/webhook`: the provider reports on payments. Invariant: one transaction confirms a payment and
//! deposits its money, and only if the record is unchanged, so any number of events count once.

use std::sync::Arc;

use api::billing::PaymentEventReceipt;
use axum::Extension;
use axum::extract::Request;
use axum::http::StatusCode;
use base::clock;
use protocol::audit::RequestInfo;
use protocol::outbox::Event;
use protocol::records::{Deposit, RecordKey, Transaction, Write};
use protocol::webhooks::PAYMENT_CONFIRMED;
use protocol::{Command, Digest, Name, TenantId, tenants};
use web::app::App;
use web::context::Context;
use web::error::{Code, Problem, internal};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::optimistic::{ATTEMPTS_MAX, contended, replacing};
use web::query::NoQuery;
use web::{body, boxed};

use crate::gateway::{self, Notice, Status};
use crate::payments::{Order, Payment};
use crate::provider::Provider;
use crate::{reports, stripe};

const BODY_BYTES_MAX: usize = 256 << 10;
/// The name of the provider in the audit.
const ACTOR: &str = "payments";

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
    let notice = match provider.stripe {
        Some(_) => stripe::notice(secret, &head.headers, &body, clock::median_wall_clock())?,
        None => Some(gateway::notice(secret, &head.headers, &body)?),
    };
    let Some(notice) = notice else { return Ok(false) };
    if amount == Amount::Required && notice.amount_minor.is_none() {
        return Err(Problem::invalid("/amount_minor", "is missing"));
    }
    let call = context.request_info(ACTOR.to_owned(), None, Digest::of(&body), StatusCode::OK);
    let is_stripe = provider.stripe.is_some();
    match apply(app, &notice, is_stripe, &call).await {
        // Stripe would repeat the event for days, and sends those of all clusters that share the account.
        Err(problem) if problem.code() == Code::NotFound && is_stripe => {
            tracing::warn!(payment = notice.payment_id, "event of an unknown payment ignored");
            Ok(false)
        }
        applied => applied,
    }
}

/// Returns whether the notice has changed its payment.
async fn apply(
    app: &App,
    notice: &Notice,
    is_stripe: bool,
    call: &RequestInfo,
) -> Result<bool, Problem> {
    let tenant = Payment::tenant_of(&notice.payment_id).ok_or_else(Problem::not_found)?;
    let group = app.map()?.shard_of(tenant);
    for _ in 0..ATTEMPTS_MAX {
        let (stored, _) = app.fetch(web::reads::tenant(tenant)).await?.value;
        let (payment, version) = match Payment::find(app, tenant, &notice.payment_id).await {
            Err(problem) if problem.code() == Code::NotFound && is_stripe => {
                (forgotten(notice).ok_or(problem)?, 0)
            }
            found => found?,
        };
        if notice.amount_minor.is_some_and(|amount| amount != payment.order.amount_minor) {
            return Err(Problem::invalid("/amount_minor", "is not the amount of the payment"));
        }
        let transaction = match (payment.status, notice.status) {
            (Status::Pending | Status::Failed | Status::Expired, Status::Confirmed) => {
                if let Some(plan) = &payment.order.plan
                    && !change_plan(app, &stored, plan, call).await?
                {
                    continue;
                }
                confirmation(tenant, payment, version)?
            }
            (Status::Pending, status @ (Status::Failed | Status::Expired)) => {
                replacing(&Payment { status, ..payment }, version)?
            }
            _ => return Ok(false),
        };
        let command = Command::Transact(tenant, Box::new(transaction));
        let proposed =
            app.propose_without_key(group, command, Some(Box::new(call.clone()))).await?;
        if !proposed.is_changed() {
            return proposed.written().map(|_| true);
        }
    }
    Err(contended())
}

/// The payment of a paid session that began after the backup from which this cluster was restored. Its order is lost,
/// so its money becomes a credit.
fn forgotten(notice: &Notice) -> Option<Payment> {
    let is_paid = notice.status == Status::Confirmed;
    let amount_minor = notice.amount_minor.filter(|&amount| is_paid && amount > 0)?;
    Some(Payment {
        id: RecordKey::parse(&notice.payment_id).ok()?,
        status: Status::Pending,
        order: Order { amount_minor, order_id: "unknown".to_owned(), invoice: None, plan: None },
        url: None,
        return_url: String::new(),
        created_at: clock::now(),
        confirmed_at: None,
    })
}

fn confirmation(tenant: TenantId, payment: Payment, version: u64) -> Result<Transaction, Problem> {
    let confirmed_at = Some(clock::now());
    let payment = Payment { status: Status::Confirmed, confirmed_at, ..payment };
    let mut transaction = replacing(&payment, version)?;
    let deposit = Deposit {
        amount_minor: payment.order.amount_minor,
        invoice: payment.order.invoice.as_ref().and_then(|id| reports::number_of(tenant, id).ok()),
        reason: format!("payment {}", payment.id),
    };
    let event = Event::new(PAYMENT_CONFIRMED, &payment.shown()).map_err(internal)?;
    transaction.writes.extend([Write::Publish(event), Write::Deposit(deposit)]);
    Ok(transaction)
}

/// Returns `false` if the tenant has changed since it was read, which was before its payment. So a slow copy of an event
/// cannot bring back a plan. The confirmation comes afterwards: after a failure in between, the provider repeats its event.
async fn change_plan(
    app: &App,
    tenant: &tenants::Tenant,
    name: &Name,
    call: &RequestInfo,
) -> Result<bool, Problem> {
    app.sync_map().await?;
    let map = app.map()?;
    let Some(plan) = map.plans.get(name).filter(|_| tenant.plan.name != *name) else {
        return Ok(true);
    };
    let change = tenants::Command::SetPlan { plan: Box::new(plan.clone()), overrides: None };
    let bound = tenants::Command::Bound { version: tenant.version, change: Box::new(change) };
    let command = Command::Tenant(tenant.id, bound);
    let call = Some(Box::new(call.clone()));
    match app.propose_without_key(map.shard_of(tenant.id), command, call).await?.written() {
        Err(problem) if problem.code() == Code::PreconditionFailed => Ok(false),
        written => written.map(|_| true),
    }
}
