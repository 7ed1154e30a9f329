//! `/v1/books/customers/{id}/corrections`: the operator voids or lowers an invoice, or books money that has come or gone.

use api::customers::BillingAccount;
use protocol::billing::books::{Change, Statement};
use protocol::billing::payments::{self, Order, Payment, Source};
use protocol::billing::{Invoice, Status};
use protocol::operators::Right;
use protocol::{Digest, Name, TenantId};
use web::app::App;
use web::auth::Operator;
use web::error::{Code, HttpResult, Problem};
use web::idempotency::IdempotentWrite;
use web::json::{FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::query::Segments;

use crate::account;
use crate::booking::{self, Changes, conflict};
use crate::payments::cents;
use crate::provider::Provider;
use crate::reports::{self, NamedTenant};
use crate::stripe::Refund;
use crate::stripe::events::Reversal;

pub(crate) fn operations() -> Operations {
    Operations::new().with(handler!(correct), Guards::operator(Right::Tenants))
}

#[derive(Debug)]
struct Correction {
    kind: Kind,
    invoice: Option<String>,
    payment: Option<String>,
    amount_minor: Option<u64>,
    reason: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Void,
    Credit,
    Payment,
    Refund,
}

request_schemas!(Correction = "CorrectBooks");

impl FromShape for Correction {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let kinds = [
            ("void", Kind::Void),
            ("credit", Kind::Credit),
            ("payment", Kind::Payment),
            ("refund", Kind::Refund),
        ];
        let kind = object.required("type", |it| it.one_of(&kinds));
        let invoice =
            object.optional("invoice", |it| it.about("Its id or its number").text(1..=64));
        let payment = object.optional("payment", |it| it.about("For a refund").text(1..=64));
        let amount_minor = object.optional("amount_minor", cents);
        let reason =
            object.required("reason", |it| it.about("The customer sees it").parsed(Name::parse));
        Some(Self { kind: kind?, invoice, payment, amount_minor, reason: reason?.to_string() })
    }
}

/// Void or credit an invoice, book a payment by hand, or refund one. The default amount is all that is left
#[utoipa::path(post, path = "/v1/books/customers/{id}/corrections", tag = "books", operation_id = "books_correct",
    params(("id" = String, Path, description = "The tenant, also a deleted one")),
    responses((status = 200, description = "The account", body = BillingAccount),
        (status = 409, response = ProblemResponse)))]
async fn correct(
    app: App,
    operator: Operator,
    path: NamedTenant,
    body: Json<Correction>,
) -> HttpResult {
    let write = operator.idempotent_write(body.digests);
    let Segments((tenant,)) = path?;
    let correction = body.value;
    correction.check()?;
    // A repetition gets the first response, although less may be left to refund by now.
    let written = match app.replay_or(Problem::not_found(), tenant, &write).await {
        Err(problem) if problem.code() == Code::NotFound => {
            Box::pin(correction.refund_at_stripe(&app, tenant, &write)).await?;
            booking::request(&app, tenant, &write, |it| Box::pin(correction.changes(&app, it)))
                .await?
        }
        first => first?,
    };
    account::respond(&app, tenant, written).await
}

impl Correction {
    fn check(&self) -> Result<(), Problem> {
        let is_refund = self.kind == Kind::Refund;
        let is_advance = self.kind == Kind::Payment && self.amount_minor.is_some();
        let (pointer, detail) = if self.payment.is_some() != is_refund {
            ("/payment", "is needed for a refund, and only for that")
        } else if self.invoice.is_some() == is_refund && !is_advance {
            ("/invoice", if is_refund { "does not go with a refund" } else { "is missing" })
        } else if self.kind == Kind::Void && self.amount_minor.is_some() {
            ("/amount_minor", "does not go with void; a credit lowers an invoice")
        } else {
            return Ok(());
        };
        Err(Problem::invalid(pointer, detail))
    }

    async fn changes(&self, app: &App, statement: Box<Statement>) -> Result<Changes, Problem> {
        let tenant = statement.id;
        if let Some(payment) = self.confirmed_payment(app, tenant).await? {
            let refunded = match Provider::stripe(app).zip(payment.intent.as_ref()) {
                Some((stripe, intent)) => {
                    stripe.reversal(&stripe.intent(intent).await?).await?.applied_to(&payment)
                }
                None => Payment {
                    refunded_minor: payment.refunded_minor + self.part_of(payment.kept_minor())?,
                    ..payment
                },
            };
            return Changes::of_payment(refunded, &self.reason);
        }
        let Some(name) = &self.invoice else { return self.by_hand(app, tenant, None) };
        let invoice = reports::named_invoice(app, tenant, name).await?;
        let reason = self.reason.clone();
        match (self.kind, invoice.status) {
            (Kind::Void, Status::Open | Status::Paid(_)) => {
                Ok(Change::Void { invoice: invoice.number, reason }.into())
            }
            (Kind::Credit, Status::Open) => Ok(Change::Credit {
                invoice: invoice.number,
                amount_minor: self.part_of(invoice.due_minor())?,
                reason,
            }
            .into()),
            (Kind::Payment, Status::Open) => self.by_hand(app, tenant, Some(&invoice)),
            (_, status) => Err(conflict(format!("the status of the invoice is {}", status.name()))),
        }
    }

    fn by_hand(
        &self,
        app: &App,
        tenant: TenantId,
        invoice: Option<&Invoice>,
    ) -> Result<Changes, Problem> {
        let order = Order {
            amount_minor: self
                .amount_minor
                .unwrap_or_else(|| invoice.map_or(0, Invoice::due_minor)),
            order_id: self.reason.clone(),
            invoice: invoice.map(|it| protocol::id::InvoiceId::of(tenant, it.number).to_string()),
            plan: None,
        };
        let payment = Payment {
            status: payments::Status::Confirmed,
            source: Source::Manual,
            ..booking::new_payment(app, tenant, order)
        };
        Changes::of_payment(payment, &self.reason)
    }

    /// Gives the money back, if it came through Stripe. If the node ends after this, Stripe's event books it.
    async fn refund_at_stripe(
        &self,
        app: &App,
        tenant: TenantId,
        write: &IdempotentWrite,
    ) -> Result<(), Problem> {
        let payment =
            self.confirmed_payment(app, tenant).await?.filter(|it| it.source != Source::Manual);
        let Some((stripe, payment)) = Provider::stripe(app).zip(payment) else { return Ok(()) };
        let earlier = || {
            conflict(
                "an earlier release has taken this payment: refund it at Stripe, whose event books it",
            )
        };
        let intent = payment.intent.as_ref().ok_or_else(earlier)?;
        let part = self.part_of(payment.kept_minor())?;
        let fetched = stripe.intent(intent).await?;
        // The intent may be in the currency of the payer.
        let whole = fetched["amount"].as_u64().unwrap_or(payment.order.amount_minor);
        let attempt =
            write.key.clone().unwrap_or_else(|| format!("{} {part}", payment.refunded_minor));
        let key = Digest::of(format!("{} {attempt}", payment.id)).to_string();
        let refund = Refund { intent, amount: part * whole / payment.order.amount_minor, key };
        // Without an Idempotency-Key, a request can only repeat a refund that is not booked yet.
        let at_stripe = Reversal::of_charge(&fetched["latest_charge"]).applied_to(&payment);
        let may_repeat = write.key.is_some() || at_stripe.refunded_minor > payment.refunded_minor;
        if may_repeat && stripe.has_refund(&refund).await? {
            return Ok(());
        }
        Ok(stripe.refund(&refund).await?)
    }

    async fn confirmed_payment(
        &self,
        app: &App,
        tenant: TenantId,
    ) -> Result<Option<Payment>, Problem> {
        let Some(id) = &self.payment else { return Ok(None) };
        app.check_protocol(protocol::versions::ProtocolRange::BOOKS)?;
        let payment = booking::payment(app, tenant, id).await?.ok_or_else(Problem::not_found)?;
        if payment.status != payments::Status::Confirmed {
            return Err(conflict(format!(
                "the status of the payment is {}",
                payment.status.name()
            )));
        }
        Ok(Some(payment))
    }

    fn part_of(&self, left_minor: u64) -> Result<u64, Problem> {
        let part = self.amount_minor.unwrap_or(left_minor);
        (1..=left_minor)
            .contains(&part)
            .then_some(part)
            .ok_or_else(|| conflict(format!("amount_minor may be at most {left_minor}")))
    }
}
