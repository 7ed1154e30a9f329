//! The client of Stripe: Checkout sessions, meter events, and the signatures of its webhooks. Invariant: each attempt of
//! a call has the same Idempotency-Key and the same parameters.

use std::time::Duration;

use axum::http::HeaderMap;
use base::clock::median_wall_clock;
use fetch::outbound::{Outbound, Request, Response};
use protocol::Time;
use serde::Deserialize;
use serde_json::Value;
use tracing::warn;
use web::error::Problem;

use crate::gateway::{self, Notice, Status};

/// The version of the `OpenAPI` document with which the tests check the requests.
const VERSION: &str = "2024-04-10";
/// Stripe charges no smaller amount.
pub(crate) const AMOUNT_MINOR_MIN: u64 = 50;
/// Stripe refuses a meter event that is older than 35 days.
const EVENT_AGE_MS_MAX: u64 = 34 * 86_400_000;
/// An event is refused if its signature is older or newer, as by Stripe's own libraries.
const TOLERANCE_S: u64 = 300;
const ATTEMPTS_MAX: u32 = 3;
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(8);
const FIRST_PAUSE: Duration = Duration::from_millis(500);
/// A call fails instead of waiting for a longer `Retry-After`.
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// The key in the metadata of a session that names its payment.
const PAYMENT: &str = "skep_payment";

/// An account at Stripe.
pub(crate) struct Stripe {
    pub(crate) api_base: String,
    pub(crate) api_key: String,
}

/// The reason for which a call has failed. It quotes nothing of the response, which may show a part of the API key.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    #[error("Stripe cannot be reached or is busy")]
    Unavailable { retry_after: Duration },
    #[error("the response is not one of Stripe: see payments.api_base")]
    Unexpected,
    #[error("Stripe has answered with the status {status} and the code {code}")]
    Refused { status: u16, code: String, is_duplicate: bool },
}

/// The fields of a Checkout session.
#[derive(Debug)]
pub(crate) struct Checkout<'a> {
    pub(crate) payment: &'a str,
    pub(crate) amount_minor: u64,
    pub(crate) title: &'a str,
    pub(crate) return_url: &'a str,
    pub(crate) expires_at: Time,
}

/// The fields of a meter event.
#[derive(Debug)]
pub(crate) struct MeterEvent<'a> {
    pub(crate) identifier: &'a str,
    pub(crate) event_name: &'a str,
    pub(crate) customer: &'a str,
    pub(crate) value: u64,
    pub(crate) at: Time,
}

impl Stripe {
    /// Creates a session, and returns the URL of its page.
    pub(crate) async fn checkout(
        &self,
        outbound: &Outbound,
        checkout: Checkout<'_>,
    ) -> Result<String, Failure> {
        let form = [
            ("mode", "payment"),
            ("client_reference_id", checkout.payment),
            (&format!("metadata[{PAYMENT}]"), checkout.payment),
            ("line_items[0][quantity]", "1"),
            ("line_items[0][price_data][currency]", "usd"),
            ("line_items[0][price_data][unit_amount]", &checkout.amount_minor.to_string()),
            ("line_items[0][price_data][product_data][name]", checkout.title),
            ("success_url", checkout.return_url),
            ("cancel_url", checkout.return_url),
            ("expires_at", &(checkout.expires_at.0 / 1000).to_string()),
        ];
        let session = self.post(outbound, "/v1/checkout/sessions", checkout.payment, &form).await?;
        session["url"].as_str().map(str::to_owned).ok_or(Failure::Unexpected)
    }

    /// Sends a meter event. Stripe keeps the failure of a key, so each round has its own, and the identifier makes sure
    /// that the event counts once.
    pub(crate) async fn meter(
        &self,
        outbound: &Outbound,
        event: MeterEvent<'_>,
    ) -> Result<(), Failure> {
        let oldest = median_wall_clock().0.saturating_sub(EVENT_AGE_MS_MAX);
        let form = [
            ("event_name", event.event_name),
            ("identifier", event.identifier),
            ("timestamp", &(event.at.0.max(oldest) / 1000).to_string()),
            ("payload[stripe_customer_id]", event.customer),
            ("payload[value]", &event.value.to_string()),
        ];
        let key = uuid::Uuid::now_v7().to_string();
        match self.post(outbound, "/v1/billing/meter_events", &key, &form).await {
            Ok(stored) if stored["identifier"] == event.identifier => Ok(()),
            Ok(_) => Err(Failure::Unexpected),
            Err(Failure::Refused { is_duplicate: true, .. }) => Ok(()),
            Err(failure) => Err(failure),
        }
    }

    async fn post(
        &self,
        outbound: &Outbound,
        path: &str,
        idempotency_key: &str,
        form: &[(&str, &str)],
    ) -> Result<Value, Failure> {
        let body = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(form).finish();
        let request = Request {
            url: &format!("{}{path}", self.api_base),
            headers: vec![
                ("authorization", format!("Bearer {}", self.api_key)),
                ("content-type", "application/x-www-form-urlencoded".to_owned()),
                ("idempotency-key", idempotency_key.to_owned()),
                ("stripe-version", VERSION.to_owned()),
            ],
            body: Some(body.into()),
            reads_body: true,
        };
        let mut retry_after = Duration::ZERO;
        for attempt in 1..=ATTEMPTS_MAX {
            retry_after = match outbound.send_trusted(&request, ATTEMPT_TIMEOUT).await {
                Ok(response) if !should_retry(&response) => return outcome(path, &response),
                Ok(response) => response.retry_after().unwrap_or_default(),
                Err(error) => {
                    warn!(path, %error, "Stripe did not answer");
                    Duration::ZERO
                }
            };
            let backoff =
                FIRST_PAUSE.mul_f64(f64::from(1 << attempt) * rand::random_range(0.25..=0.5));
            let pause = backoff.max(retry_after);
            if attempt == ATTEMPTS_MAX || pause > PAUSE_MAX {
                break;
            }
            tokio::time::sleep(pause).await;
        }
        Err(Failure::Unavailable { retry_after })
    }
}

fn should_retry(response: &Response) -> bool {
    let advice = response.headers.get("stripe-should-retry");
    advice.map_or(matches!(response.status, 409 | 429 | 500..), |advice| advice == "true")
}

fn outcome(path: &str, response: &Response) -> Result<Value, Failure> {
    let status = response.status;
    let json: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    if (200..300).contains(&status) {
        return Ok(json);
    }
    let error = &json["error"];
    let code = error["code"].as_str().or_else(|| error["type"].as_str()).unwrap_or("none");
    let code: String =
        code.chars().filter(|it| it.is_ascii_lowercase() || *it == '_').take(64).collect();
    let exists = error["message"].as_str().is_some_and(|it| it.contains("already exists"));
    warn!(path, status, code, "Stripe refused a call");
    Err(Failure::Refused { status, is_duplicate: exists || code == "duplicate_meter_event", code })
}

#[derive(Deserialize)]
struct Event {
    #[serde(rename = "type")]
    kind: String,
    #[serde(default)]
    data: Value,
}

/// Checks and reads an event. `None` for one that is about no payment of skep.
pub(crate) fn notice(
    secret: &str,
    headers: &HeaderMap,
    body: &[u8],
    now: Time,
) -> Result<Option<Notice>, Problem> {
    let header = headers.get("stripe-signature").and_then(|value| value.to_str().ok());
    if !header.is_some_and(|header| is_signed(secret, header, body, now)) {
        return Err(gateway::wrong_signature());
    }
    let Event { kind, data } = gateway::parse(body)?;
    let session = &data["object"];
    let status = match kind.strip_prefix("checkout.session.") {
        // A bank transfer completes its session before the money arrives.
        Some("completed") if session["payment_status"] != "paid" => Status::Pending,
        Some("completed" | "async_payment_succeeded") => Status::Confirmed,
        Some("async_payment_failed") => Status::Failed,
        Some("expired") => Status::Expired,
        _ => return Ok(None),
    };
    // A payment link lets the payer choose `client_reference_id`, but not the metadata.
    let Some(payment) = session["metadata"][PAYMENT].as_str() else { return Ok(None) };
    let amount_minor = Some(cents_of(session).unwrap_or(0));
    Ok(Some(Notice { payment_id: payment.to_owned(), status, amount_minor }))
}

/// The total of a session in US cents. Older versions of the API show a session in the currency of the payer, and its
/// price beside it.
fn cents_of(session: &Value) -> Option<u64> {
    let conversion = &session["currency_conversion"];
    if conversion["source_currency"] == "usd" {
        return conversion["amount_total"].as_u64();
    }
    session["amount_total"].as_u64().filter(|_| session["currency"] == "usd")
}

/// While a secret is being replaced, the header has a signature for each.
fn is_signed(secret: &str, header: &str, body: &[u8], now: Time) -> bool {
    let values = |name| header.split(',').filter_map(move |part| part.trim().strip_prefix(name));
    let Some(time) = values("t=").next() else { return false };
    let is_fresh = time.parse().is_ok_and(|time: u64| time.abs_diff(now.0 / 1000) <= TOLERANCE_S);
    let parts = [time.as_bytes(), b".", body];
    is_fresh && values("v1=").take(8).any(|hex| gateway::is_signature(secret, &parts, hex))
}
