//! Charges, reminds and suspends. Invariant: each of these follows a look at Stripe's own list of the customer's payments.
//! So neither a lost event, nor a failover, nor a restore charges twice or suspends somebody who has paid.

use protocol::Time;
use protocol::audit::RequestInfo;
use protocol::billing::books::{Change, Statement};
use protocol::billing::payments::{Dispute, Payment, Source, Status};
use serde_json::Value;
use web::app::App;
use web::boxed;
use web::error::{Code, Problem};

use super::RETRY_MS;
use crate::booking::{self, Changes};
use crate::gateway::Notice;
use crate::notices::unless_refused;
use crate::payments::pages;
use crate::provider::Provider;
use crate::stripe::Client;
use crate::stripe::events::{Reversal, id_of, notice_of_intent, payment_of};
use crate::{links, methods, notices};

/// No call to Stripe, and no payer on a page that has expired, is still at work after this time.
const SETTLING_MS: u64 = 300_000;
const RETRY_MS_MAX: u64 = 3_600_000;

/// Does the next thing that is due, and returns whether there was one.
#[boxed]
pub(super) async fn advance(
    app: &App,
    statement: &Statement,
    call: &RequestInfo,
) -> Result<bool, Problem> {
    let Statement { customer, now, .. } = statement;
    let is_due = |time: Option<Time>| time.is_some_and(|time| time <= *now);
    for page in statement.live.iter().filter(|it| is_outdated(app, statement, it)) {
        let mut changes = Changes::default();
        if pages::withdraw(app, page, &mut changes).await? {
            return changes.commit(app, statement, Some(call)).await.map(|_| true);
        }
    }
    if !is_due(next_date(app, statement)) && customer.processing_minor == 0 {
        return Ok(false);
    }
    if let Some(stripe) = Provider::stripe(app) {
        let intents = intents(stripe, statement).await?;
        if catch_up(app, stripe, statement, &intents, call).await? {
            return Ok(true);
        }
        if let Some(payment) = pending(statement).find(|it| it.is_charge()) {
            let notice = charge(stripe, statement, payment, intents).await?;
            return notices::apply(app, &notice, call).await.map(|_| true);
        }
        if is_due(reviews_at(statement)) && methods::catch_up(app, stripe, statement, call).await? {
            return Ok(true);
        }
    }
    let changes = if let Some(over) = pending(statement).find(|it| ends_at(it) <= *now) {
        Change::Forget(over.id.clone()).into()
    } else if let Some(method) =
        customer.method.clone().filter(|_| is_due(charges_at(app, statement)))
    {
        let new =
            booking::new_payment(app, statement.id, links::order_of_debts(app, statement).await?);
        Changes::of_payment(
            Payment {
                source: Source::Charge(method),
                customer: customer.provider_id.clone(),
                ..new
            },
            "",
        )?
    } else if is_due(reviews_at(statement)) {
        Changes::from(Change::Review)
    } else {
        return Ok(false);
    };
    changes.commit(app, statement, Some(call)).await.map(|_| true)
}

/// The time at which something is due. A debit is looked at once a day, in case its event is lost.
pub(super) fn next_date(app: &App, statement: &Statement) -> Option<Time> {
    let polls_at = (statement.customer.processing_minor > 0).then(|| statement.now.plus_days(1));
    let dates = [charges_at(app, statement), reviews_at(statement), polls_at];
    dates.into_iter().flatten().chain(pending(statement).map(ends_at)).min()
}

/// The pause grows with the time for which the work has been waiting.
pub(super) fn retry_date(statement: &Statement) -> Time {
    let Statement { customer, terms, now, .. } = statement;
    let begun = statement.live.iter().map(|it| it.created_at);
    let since = begun.chain(customer.charges_at(terms)).chain(reviews_at(statement)).min();
    now.plus_ms((now.ms_since(since.unwrap_or(*now)) / 4).clamp(RETRY_MS, RETRY_MS_MAX))
}

fn pending(statement: &Statement) -> impl Iterator<Item = &Payment> {
    statement.live.iter().filter(|it| it.status == Status::Pending)
}

fn ends_at(payment: &Payment) -> Time {
    if payment.is_charge() { Time(0) } else { payment.expires_at().plus_ms(SETTLING_MS) }
}

/// No charge begins while somebody may be paying an invoice on a page.
fn charges_at(app: &App, statement: &Statement) -> Option<Time> {
    let is_free =
        Provider::stripe(app).is_some() && pending(statement).all(|it| it.order.invoice.is_none());
    statement.customer.charges_at(&statement.terms).filter(|_| is_free)
}

fn reviews_at(statement: &Statement) -> Option<Time> {
    statement.customer.reviews_at(&statement.terms, statement.tenant.as_ref()?)
}

/// Whether an open page is for an invoice that is settled, or that a newer payment method is to pay.
fn is_outdated(app: &App, Statement { customer, now, .. }: &Statement, payment: &Payment) -> bool {
    let is_open = payment.session.is_some()
        && payment.status_at(*now) == Status::Pending
        && Provider::stripe(app).is_some();
    let has_newer_method = customer.method.is_some() && customer.method_at > payment.created_at;
    is_open
        && payment.invoice().is_some_and(|it| has_newer_method || !customer.debts.contains_key(&it))
}

/// Sends a stored charge, unless Stripe has it or it is no longer wanted.
async fn charge(
    stripe: Client<'_>,
    statement: &Statement,
    payment: &Payment,
    intents: Vec<Value>,
) -> Result<Notice, Problem> {
    let Statement { customer, terms, now, .. } = statement;
    if let Some(intent) =
        intents.into_iter().find(|it| payment_of(it).as_ref() == Some(&payment.id))
    {
        return Ok(stripe.conclude(payment, intent).await?);
    }
    let is_owed =
        customer.is_collected(terms) && customer.chargeable_minor() >= payment.order.amount_minor;
    if let Source::Charge(method) = &payment.source
        && customer.method.as_ref() == Some(method)
        && is_owed
    {
        return Ok(stripe.charge(payment, method).await?);
    }
    if now.ms_since(payment.created_at) < SETTLING_MS {
        return Err(booking::conflict("an outdated charge may still be on its way to Stripe"));
    }
    Ok(Notice { payment_id: payment.id.clone(), status: Status::Expired, ..Notice::default() })
}

/// The newest intents of a customer. Its list lacks those of pages from before it had an id at Stripe.
#[boxed]
async fn intents(stripe: Client<'_>, statement: &Statement) -> Result<Vec<Value>, Problem> {
    let mut intents = match &statement.customer.provider_id {
        Some(id) => stripe.intents_of(id).await?,
        None => Vec::new(),
    };
    for payment in statement.live.iter().filter(|it| it.customer.is_none()) {
        let Some(session) = &payment.session else { continue };
        let path = format!("/v1/checkout/sessions/{session}");
        let session = unless_refused(stripe.get(&path, &[]).await)?.unwrap_or_default();
        if let Some(id) = id_of(&session["payment_intent"]) {
            intents.extend(unless_refused(stripe.intent(&id).await)?);
        }
    }
    Ok(intents)
}

/// Books all that Stripe knows and the books do not, and returns whether there was anything.
async fn catch_up(
    app: &App,
    stripe: Client<'_>,
    statement: &Statement,
    intents: &[Value],
    call: &RequestInfo,
) -> Result<bool, Problem> {
    let mut has_news = false;
    for intent in intents.iter().rev() {
        let notice = notice_of_intent(intent, &statement.terms.currency);
        let Some(mut notice) =
            notice.filter(|it| Payment::tenant_of(&it.payment_id) == Some(statement.id))
        else {
            continue;
        };
        let stored =
            booking::payment(app, statement.id, &notice.payment_id).await?.unwrap_or_default();
        // The list is newer than the statement, so this failure is that of the debit.
        notice.is_attempt &=
            !statement.live.iter().any(|it| it.id == stored.id && it.status == Status::Processing);
        if stored.status.can_become(notice.status) {
            has_news |= match notices::apply(app, &notice, call).await {
                Err(problem) if problem.code() == Code::NotFound => false,
                applied => applied?,
            };
        }
        let charge = &intent["latest_charge"];
        let is_behind = Reversal::of_charge(charge).refunded != stored.refunded_minor
            || charge["disputed"] == true && stored.dispute.is_none_or(|it| it == Dispute::Open);
        if let Some(id) = notice.intent.filter(|_| notice.status == Status::Confirmed && is_behind)
        {
            has_news |= notices::reverse(app, stripe, &id, Reversal::default(), call).await?;
        }
    }
    Ok(has_news)
}
