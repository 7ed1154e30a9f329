//! The pages on which people pay. Invariant: at Stripe, a debt has at most one payment that can still take money.

use std::time::Duration;

use base::clock;
use protocol::TenantId;
use protocol::billing::books::Statement;
use protocol::billing::payments::{Order, Payment, Source, Status};
use web::app::App;
use web::boxed;
use web::error::Problem;
use web::optimistic::{ATTEMPTS_MAX, contended, replacing};

use super::Hints;
use crate::booking::{self, Changes, conflict};
use crate::provider::Provider;
use crate::stripe::Failure;

/// Stripe makes no page that lives for less than 30 minutes.
const LIFE_MS_MIN: u64 = 35 * 60_000;

/// A new payment. That of the signed gateway has its page already.
pub(crate) fn pending(
    app: &App,
    tenant: TenantId,
    order: Order,
    hints: &Hints,
) -> Result<Payment, Problem> {
    let provider = Provider::on(app)?;
    let payment = booking::new_payment(app, tenant, order);
    let page = provider.checkout_url.clone().filter(|_| provider.stripe.is_none());
    let url = page.map(|mut url| {
        let mut query = url.query_pairs_mut();
        query.append_pair("payment_id", &payment.id);
        query.append_pair("amount_minor", &payment.order.amount_minor.to_string());
        query.extend_pairs(hints);
        query.finish().to_string()
    });
    Ok(Payment { url, return_url: provider.return_url(app)?, ..payment })
}

/// Closes the other pages for the debt or the plan of a new payment. 409 if money for it is on its way.
#[boxed]
pub(crate) async fn make_way(
    app: &App,
    statement: &Statement,
    new: &Payment,
    changes: &mut Changes,
) -> Result<(), Problem> {
    for other in &statement.live {
        let is_under_way = other.is_charge() || other.status == Status::Processing;
        let buys_the_same = new.order.plan.is_some() && new.order.plan == other.order.plan;
        // The amount of a link leaves out what is processing.
        let is_deducted = new.source == Source::Link && other.status == Status::Processing;
        let is_rival = covers(other, new) || covers(new, other) || buys_the_same && is_under_way;
        if is_rival && !is_deducted && (is_under_way || !withdraw(app, other, changes).await?) {
            return Err(conflict(format!("the payment {} for it is under way", other.id)));
        }
    }
    Ok(())
}

/// A charge and a link also pay the invoices before the one that they name.
fn covers(one: &Payment, other: &Payment) -> bool {
    one.invoice()
        .zip(other.invoice())
        .is_some_and(|(own, other)| own == other || own > other && one.source != Source::Checkout)
}

/// Closes the page of a payment at Stripe, and returns `false` if somebody has paid on it.
pub(crate) async fn withdraw(
    app: &App,
    payment: &Payment,
    changes: &mut Changes,
) -> Result<bool, Problem> {
    let Some(stripe) = Provider::stripe(app) else { return Ok(true) };
    if let Some(session) = &payment.session
        && !stripe.expire(session).await?
    {
        return Ok(false);
    }
    let expired = Changes::of_payment(Payment { status: Status::Expired, ..payment.clone() }, "")?;
    changes.of_books.extend(expired.of_books);
    changes.of_tenant.extend(expired.of_tenant);
    Ok(true)
}

/// Gives a pending payment its Checkout session. Nobody learns the URL of a session that is not stored.
#[boxed]
pub(crate) async fn open(
    app: &App,
    tenant: TenantId,
    payment: Payment,
) -> Result<Payment, Problem> {
    let Some(stripe) = Provider::stripe(app) else { return Ok(payment) };
    let renew = |it: &mut Payment| {
        if it.expires_at().ms_since(clock::now()) < LIFE_MS_MIN {
            it.renewed_at = Some(clock::now());
        }
    };
    let payment = change_unopened(app, tenant, &payment.id, renew).await?;
    if !is_unopened(&payment) {
        return Ok(payment);
    }
    let _place = Provider::on(app)?.calls.take(tenant, 1, Duration::from_secs(2)).await?;
    let session = stripe.checkout(&payment).await;
    let store = |it: &mut Payment| match &session {
        Ok(session) => {
            it.session = session.id.clone();
            it.url = Some(session.url.clone());
        }
        Err(Failure::Refused { .. }) => it.status = Status::Failed,
        Err(Failure::Unavailable { .. } | Failure::Unexpected) => {}
    };
    let payment = change_unopened(app, tenant, &payment.id, store).await?;
    Ok(session.map(|_| payment)?)
}

fn is_unopened(payment: &Payment) -> bool {
    payment.url.is_none() && payment.status_at(clock::now()) == Status::Pending
}

/// Changes a payment that still waits for its page, and returns it as it is stored.
async fn change_unopened(
    app: &App,
    tenant: TenantId,
    id: &str,
    change: impl Fn(&mut Payment),
) -> Result<Payment, Problem> {
    for _ in 0..ATTEMPTS_MAX {
        let statement = booking::statement_if_kept(app, tenant).await?;
        let (stored, version) = super::find(app, tenant, id).await?;
        let mut next = stored.clone();
        change(&mut next);
        if !is_unopened(&stored) || next == stored {
            return Ok(stored);
        }
        let transaction = match statement {
            Some(statement) => Changes::of_payment(next.clone(), "")?.transaction(&statement),
            None => replacing(&next, version)?,
        };
        if booking::commit(app, tenant, transaction, None).await? {
            return Ok(next);
        }
    }
    Err(contended())
}
