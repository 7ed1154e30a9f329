//! The client of Stripe. Invariant: each attempt of a call has the same Idempotency-Key and the same parameters.

use std::time::Duration;

use fetch::outbound::{Outbound, Request, Response};
use serde_json::Value;
use tracing::warn;
use web::app::App;
use web::boxed;
use web::error::{Code, Outcome, Problem};

mod calls;
mod declines;
pub(crate) mod events;
mod meters;
mod refunds;

pub(crate) use calls::Setup;
pub(crate) use meters::MeterEvent;
pub(crate) use refunds::Refund;

/// The version of the `OpenAPI` document with which the tests check the requests. `2026-12-16.endive` has no
/// `payment_method_types`.
const VERSION: &str = "2024-04-10";
/// The first version that has the paths under `/v2`.
const VERSION_OF_V2: &str = "2024-09-30.acacia";
const ATTEMPTS_MAX: u32 = 3;
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(8);
const FIRST_PAUSE: Duration = Duration::from_millis(500);
/// A call fails instead of waiting for a longer `Retry-After`.
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// The keys of skep in the metadata of Stripe's objects.
const PAYMENT: &str = "skep_payment";
const REFUND: &str = "skep_refund";
pub(crate) const TENANT: &str = "skep_tenant";
pub(crate) const PLAN: &str = "skep_plan";
pub(crate) const BEGUN_AT: &str = "skep_begun_at";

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

/// An account with the connections of a node.
#[derive(Clone, Copy)]
pub(crate) struct Client<'a> {
    account: &'a Stripe,
    outbound: &'a Outbound,
}

/// A response that no further attempt would change.
struct Answer {
    status: u16,
    json: Value,
}

impl Stripe {
    pub(crate) fn on<'a>(&'a self, app: &'a App) -> Client<'a> {
        Client { account: self, outbound: &app.system.outbound }
    }
}

impl From<Failure> for Problem {
    fn from(failure: Failure) -> Self {
        let problem = match failure {
            Failure::Refused { .. } => Self::new(Code::Conflict),
            Failure::Unavailable { .. } | Failure::Unexpected => {
                Self::new(Code::NotReady).outcome(Outcome::Unknown)
            }
        };
        problem.detail(failure.to_string())
    }
}

impl Client<'_> {
    pub(crate) async fn get(&self, path: &str, query: &[(&str, &str)]) -> Result<Value, Failure> {
        self.send(path, None, query).await?.accepted()
    }

    async fn post(&self, path: &str, key: &str, form: &[(&str, &str)]) -> Result<Value, Failure> {
        self.send(path, Some(key), form).await?.accepted()
    }

    /// A call with an Idempotency-Key is a `POST`. Empty parameters are left out.
    #[boxed]
    async fn send(
        &self,
        path: &str,
        key: Option<&str>,
        form: &[(&str, &str)],
    ) -> Result<Answer, Failure> {
        let form = url::form_urlencoded::Serializer::new(String::new())
            .extend_pairs(form.iter().filter(|(_, value)| !value.is_empty()))
            .finish();
        let query =
            if key.is_none() && !form.is_empty() { format!("?{form}") } else { String::new() };
        let version = if path.starts_with("/v2/") { VERSION_OF_V2 } else { VERSION };
        let mut request = Request {
            url: &format!("{}{path}{query}", self.account.api_base),
            headers: vec![
                ("authorization", format!("Bearer {}", self.account.api_key)),
                ("stripe-version", version.to_owned()),
            ],
            body: key.map(|_| form.into()),
            reads_body: true,
        };
        if let Some(key) = key {
            request.headers.push(("content-type", "application/x-www-form-urlencoded".to_owned()));
            request.headers.push(("idempotency-key", key.to_owned()));
        }
        let mut retry_after = Duration::ZERO;
        for attempt in 1..=ATTEMPTS_MAX {
            retry_after = match self.outbound.send_trusted(&request, ATTEMPT_TIMEOUT).await {
                Ok(response) if !should_retry(&response) => {
                    let json = serde_json::from_slice(&response.body).unwrap_or_default();
                    return Ok(Answer { status: response.status, json });
                }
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

impl Answer {
    fn accepted(self) -> Result<Value, Failure> {
        let Self { status, json } = self;
        if (200..300).contains(&status) {
            return Ok(json);
        }
        let code = code_of(&json["error"]);
        let exists =
            json["error"]["message"].as_str().is_some_and(|it| it.contains("already exists"));
        warn!(status, code, "Stripe refused a call");
        Err(Failure::Refused {
            status,
            is_duplicate: exists || code == "duplicate_meter_event",
            code,
        })
    }
}

/// The most exact code of an error.
fn code_of(error: &Value) -> String {
    let code = ["decline_code", "code", "type"]
        .into_iter()
        .find_map(|name| error[name].as_str())
        .unwrap_or("none");
    code.chars().filter(|it| it.is_ascii_lowercase() || *it == '_').take(64).collect()
}
