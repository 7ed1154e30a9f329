//! Books what the provider says of a payment, in an event or in a response. Invariant: one transaction changes a payment
//! and books its money, and only if its customer is unchanged, so any number of reports count once.

use protocol::audit::RequestInfo;
use protocol::billing::books::{Change, Query, Report, Statement};
use protocol::billing::payments::{Dispute, Order, Payment, Source, Status};
use web::app::App;
use web::boxed;
use web::error::Problem;
use web::optimistic::{ATTEMPTS_MAX, contended};

use crate::booking::{self, Changes};
use crate::gateway::Notice;
use crate::provider::Provider;
use crate::stripe::events::{Reversal, method_of, notice_of_intent, payment_of};
use crate::stripe::{Client, Failure};

mod earlier;

/// The largest amount that Stripe takes: eight digits.
pub(crate) const AMOUNT_MINOR_MAX: u64 = 99_999_999;

/// Returns whether the notice has changed its payment.
#[boxed]
pub(crate) async fn apply(app: &App, notice: &Notice, call: &RequestInfo) -> Result<bool, Problem> {
    let tenant = Payment::tenant_of(&notice.payment_id).ok_or_else(Problem::not_found)?;
    for _ in 0..ATTEMPTS_MAX {
        let Some(statement) = booking::statement_if_kept(app, tenant).await? else {
            let Some(applied) = earlier::apply(app, tenant, notice, call).await? else { continue };
            return Ok(applied);
        };
        let stored = booking::payment(app, tenant, &notice.payment_id).await?;
        let Some(payment) = next_state(app, stored, notice)? else { return Ok(false) };
        let mut changes = Changes::of_payment(payment.clone(), "")?;
        if payment.status == Status::Confirmed {
            changes.of_books.extend(consequence(app, &statement, &payment).await?);
        }
        if changes.commit(app, &statement, Some(call)).await? {
            return Ok(true);
        }
    }
    Err(contended())
}

/// `None` if the notice is no news.
fn next_state(
    app: &App,
    stored: Option<Payment>,
    notice: &Notice,
) -> Result<Option<Payment>, Problem> {
    let mut payment = stored.or_else(|| forgotten(app, notice)).ok_or_else(Problem::not_found)?;
    if let Some(amount) = notice.amount_minor.filter(|&it| it != payment.order.amount_minor) {
        if !notice.any_amount
            || notice.status != Status::Confirmed
            || !(1..=AMOUNT_MINOR_MAX).contains(&amount)
        {
            return Err(Problem::invalid("/amount_minor", "is not the amount of the payment"));
        }
        payment.order.plan.take_if(|_| amount < payment.order.amount_minor);
        payment.order.amount_minor = amount;
    }
    // The session reports the end of a page. This may be the late event of a card that was tried before a debit.
    let is_of_page = notice.is_attempt && (payment.session.is_some() || payment.url.is_some());
    let is_news = payment.status.can_become(notice.status) && !is_of_page;
    let intent = notice.intent.clone().or_else(|| payment.intent.take());
    Ok(is_news.then(|| Payment {
        status: notice.status,
        failure: notice.failure.clone(),
        intent,
        ..payment
    }))
}

/// A payment at Stripe that a restore has lost. Its order is not known, so it pays the open invoices.
fn forgotten(app: &App, notice: &Notice) -> Option<Payment> {
    Provider::stripe(app)?;
    let has_money = matches!(notice.status, Status::Confirmed | Status::Processing);
    let amount_minor = notice.amount_minor.filter(|&amount| has_money && amount > 0)?;
    let order = Order { amount_minor, order_id: "unknown".to_owned(), ..Order::default() };
    let new = booking::new_payment(app, Payment::tenant_of(&notice.payment_id)?, order);
    Some(Payment { id: notice.payment_id.clone(), ..new })
}

/// The plan that a confirmed payment buys, or the payment method that it saves.
async fn consequence(
    app: &App,
    statement: &Statement,
    payment: &Payment,
) -> Result<Option<Change>, Problem> {
    if let Some(name) = &payment.order.plan {
        app.sync_map().await?;
        return Ok(app.map()?.plans.get(name).map(|plan| Change::Buy(Box::new(plan.clone()))));
    }
    // With a payment method a trial would become a paid plan, which this payer has not asked for.
    let has_plan = statement
        .tenant
        .as_ref()
        .is_some_and(|it| it.plan_status(statement.now) == protocol::tenants::Status::Active);
    let saves = payment.source == Source::Link
        && has_plan
        && payment.created_at > statement.customer.method_at;
    let Some((stripe, intent)) =
        Provider::stripe(app).zip(payment.intent.as_ref()).filter(|_| saves)
    else {
        return Ok(None);
    };
    // The money counts also while Stripe cannot be asked. The next declined charge then sends another link.
    let method = stripe.intent(intent).await.ok().and_then(|it| method_of(&it));
    Ok(method.map(|method| Change::Method { method: Some(method), at: payment.created_at }))
}

/// Books the refunds and disputes that Stripe has for an intent now, because their events come in any order. `said`
/// counts only if Stripe refuses to show it. Returns whether anything has changed.
#[boxed]
pub(crate) async fn reverse(
    app: &App,
    stripe: Client<'_>,
    intent: &str,
    said: Reversal,
    call: &RequestInfo,
) -> Result<bool, Problem> {
    let id = payment_of_intent(app, stripe, intent).await?;
    let tenant = Payment::tenant_of(&id).ok_or_else(Problem::not_found)?;
    for _ in 0..ATTEMPTS_MAX {
        let statement = booking::statement(app, tenant).await?;
        let stored = booking::payment(app, tenant, &id).await?;
        let fetched = unless_refused(stripe.intent(intent).await)?;
        let Some(stored) = stored.filter(|it| it.status == Status::Confirmed) else {
            let notice = fetched.and_then(|it| notice_of_intent(&it, &statement.terms.currency));
            let notice = notice.filter(|it| it.status == Status::Confirmed);
            apply(
                app,
                &notice.ok_or_else(|| booking::conflict("the payment is not confirmed yet"))?,
                call,
            )
            .await?;
            continue;
        };
        let next = match fetched {
            Some(fetched) => stripe.reversal(&fetched).await?.applied_to(&stored),
            None => only_forwards(&stored, said.applied_to(&stored)),
        };
        if next == stored {
            return Ok(false);
        }
        let next = Payment { intent: Some(intent.to_owned()), ..next };
        if Changes::of_payment(next, "")?.commit(app, &statement, Some(call)).await? {
            return Ok(true);
        }
    }
    Err(contended())
}

fn only_forwards(stored: &Payment, said: Payment) -> Payment {
    let dispute = stored.dispute.filter(|&it| it != Dispute::Open).or(said.dispute);
    Payment { refunded_minor: said.refunded_minor.max(stored.refunded_minor), dispute, ..said }
}

async fn payment_of_intent(app: &App, stripe: Client<'_>, intent: &str) -> Result<String, Problem> {
    for report in booking::of_all_shards(app, &Query::Intent(intent.to_owned())).await? {
        if let Report::Payment(Some(payment)) = report {
            return Ok(payment.id);
        }
    }
    if let Some(id) = unless_refused(stripe.intent(intent).await)?.as_ref().and_then(payment_of) {
        return Ok(id);
    }
    unless_refused(stripe.session_of(intent).await)?
        .as_ref()
        .and_then(payment_of)
        .ok_or_else(Problem::not_found)
}

/// A restricted API key may lack the right to read.
pub(crate) fn unless_refused<T>(result: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match result {
        Err(Failure::Refused { status: 403 | 404, .. }) => Ok(None),
        other => other.map(Some),
    }
}
