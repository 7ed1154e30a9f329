//! `/v1/books/comparison`: checks the payments of the books against Stripe's payment intents, and the other way round.
//! Invariant: it changes nothing, and its result is complete or refused.

use std::collections::BTreeMap;
use std::time::Duration;

use api::books::BooksComparison;
use protocol::Time;
use protocol::billing::books::{self, Listed};
use protocol::billing::payments::{Payment, Source, Status};
use protocol::operators::Right;
use serde_json::Value;
use web::app::App;
use web::auth::Operator;
use web::boxed;
use web::error::{Code, Problem};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::query::Query;

use super::pages;
use super::pairs::Pair;
use super::queries::TimeRange;
use crate::booking::{self, conflict};
use crate::provider::Provider;
use crate::stripe::events::{id_of, payment_of};
use crate::stripe::{Client, Failure};

/// Of the books, and of Stripe with those of other systems.
const PAYMENTS_MAX: usize = 20_000;
/// The longest page that Stripe sends.
const PAGE_INTENTS: usize = 100;
/// The refusal must arrive before a client gives up.
const DURATION_MAX: Duration = Duration::from_secs(25);

pub(super) fn operations() -> Operations {
    Operations::new().with(handler!(compare), Guards::operator(Right::Read))
}

/// The payments that were read so far.
struct Comparison<'a> {
    app: &'a App,
    stripe: Client<'a>,
    currency: String,
    /// By the ids of the payments.
    pairs: BTreeMap<String, Pair>,
    /// Whether the books have a payment without the id of its intent, as earlier releases made them.
    needs_sessions: bool,
}

/// Compare the payments of the books with those of Stripe, in both directions
#[utoipa::path(get, path = "/v1/books/comparison", tag = "books", operation_id = "books_compare",
    params(Query<TimeRange>),
    responses((status = 200, description = "The sums and the differences", body = BooksComparison),
        (status = 409, response = ProblemResponse)))]
async fn compare(
    app: App,
    _: Operator,
    Query(range): Query<TimeRange>,
) -> Result<axum::Json<BooksComparison>, Problem> {
    let compared = tokio::time::timeout(DURATION_MAX, run(&app, range)).await;
    let too_slow = |_| too_large(&format!("takes more than {} seconds", DURATION_MAX.as_secs()));
    compared.map_err(too_slow)?.map(axum::Json)
}

#[boxed]
async fn run(app: &App, range: TimeRange) -> Result<BooksComparison, Problem> {
    let stripe = Provider::stripe(app)
        .ok_or_else(|| conflict("the comparison needs Stripe: see payments.provider"))?;
    let currency = app.system.router.terms().currency;
    let mut comparison =
        Comparison { app, stripe, currency, pairs: BTreeMap::new(), needs_sessions: false };
    comparison.read_books(range).await?;
    comparison.read_intents(range).await?;
    comparison.read_unlisted_intents().await?;
    Ok(comparison.finish())
}

impl Comparison<'_> {
    async fn read_books(&mut self, range: TimeRange) -> Result<(), Problem> {
        let listing = range.listing(Listed::Payments(Some(Status::Confirmed)), PAYMENTS_MAX + 1);
        let rows = pages::rows(self.app, listing).await?;
        if rows.len() > PAYMENTS_MAX {
            return Err(too_large(&format!("has more than {PAYMENTS_MAX} payments in the books")));
        }
        for row in rows {
            if let books::Value::Payment(payment) = row.value
                && payment.source != Source::Manual
            {
                self.needs_sessions |= payment.intent.is_none();
                self.pairs
                    .insert(payment.id.clone(), Pair { booked: Some(*payment), ..Pair::default() });
            }
        }
        Ok(())
    }

    async fn read_intents(&mut self, range: TimeRange) -> Result<(), Problem> {
        let since = seconds(range.since);
        let before = seconds(range.before);
        let limit = PAGE_INTENTS.to_string();
        let mut after = String::new();
        for _ in 0..PAYMENTS_MAX / PAGE_INTENTS {
            let query = [
                ("expand[0]", "data.latest_charge"),
                ("limit", limit.as_str()),
                ("created[gte]", since.as_str()),
                ("created[lt]", before.as_str()),
                ("starting_after", after.as_str()),
            ];
            let page = self.stripe.get("/v1/payment_intents", &query).await?;
            let intents = page["data"].as_array().ok_or(Failure::Unexpected)?;
            for intent in intents {
                if intent["status"] == "succeeded"
                    && let Some(id) = self.find_payment(intent).await?
                {
                    self.add_intent(id, intent).await?;
                }
            }
            if page["has_more"] != true {
                return Ok(());
            }
            after = intents.last().and_then(id_of).ok_or(Failure::Unexpected)?;
        }
        Err(too_large(&format!("has more than {PAYMENTS_MAX} payment intents at Stripe")))
    }

    /// A payment in the range can have an intent that was created after it, that has no metadata, or that has failed.
    async fn read_unlisted_intents(&mut self) -> Result<(), Problem> {
        let unmatched: Vec<Payment> = self
            .pairs
            .values()
            .filter(|pair| pair.at_provider.is_empty())
            .filter_map(|pair| pair.booked.clone())
            .collect();
        for payment in unmatched {
            let Some(intent) = payment.intent else { continue };
            match self.stripe.intent(&intent).await {
                Err(Failure::Refused { status: 404, .. }) => {}
                found => self.add_intent(payment.id, &found?).await?,
            }
        }
        Ok(())
    }

    /// The id of an intent's payment, which then has a pair. `None` if it belongs to another system or another cluster.
    async fn find_payment(&mut self, intent: &Value) -> Result<Option<String>, Problem> {
        let mut named = payment_of(intent);
        if named.is_none() && self.needs_sessions {
            let intent = id_of(intent).ok_or(Failure::Unexpected)?;
            named = payment_of(&self.stripe.session_of(&intent).await?);
        }
        let Some(id) = named else { return Ok(None) };
        let Some(tenant) = Payment::tenant_of(&id) else { return Ok(None) };
        if !self.pairs.contains_key(&id) {
            if booking::statement_if_kept(self.app, tenant).await?.is_none() {
                return Ok(None);
            }
            let booked = match booking::payment(self.app, tenant, &id).await {
                // A deleted tenant has no records.
                Err(problem) if problem.code() == Code::NotFound => None,
                found => found?,
            };
            self.pairs.insert(id.clone(), Pair { booked, ..Pair::default() });
        }
        Ok(Some(id))
    }

    async fn add_intent(&mut self, id: String, intent: &Value) -> Result<(), Problem> {
        let pair = self.pairs.entry(id.clone()).or_default();
        let mut payment = Payment { id, intent: id_of(intent), ..Payment::default() };
        payment.order.amount_minor = match &pair.booked {
            // Stripe has converted the price into the currency of the payer.
            Some(booked) if intent["currency"] != self.currency.to_lowercase() => {
                booked.order.amount_minor
            }
            Some(_) | None => intent["amount"].as_u64().ok_or(Failure::Unexpected)?,
        };
        if intent["status"] == "succeeded" {
            payment.status = Status::Confirmed;
            payment = self.stripe.reversal(intent).await?.applied_to(&payment);
        }
        pair.at_provider.push(payment);
        Ok(())
    }

    fn finish(self) -> BooksComparison {
        let mut result = BooksComparison {
            currency: self.currency,
            payments: 0,
            books_minor: 0,
            provider_minor: 0,
            differences: Vec::new(),
        };
        for pair in self.pairs.values() {
            pair.add_to(&mut result);
        }
        result
    }
}

/// The client leaves out an empty parameter.
fn seconds(time: Option<Time>) -> String {
    time.map(|at| (at.0 / 1000).to_string()).unwrap_or_default()
}

fn too_large(cause: &str) -> Problem {
    conflict(format!("the comparison {cause}: choose a shorter time with `since` and `before`"))
}
