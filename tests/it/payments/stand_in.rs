//! A server of the test in the place of Stripe. Like Stripe, it refuses a used Idempotency-Key with other parameters,
//! and a meter event whose identifier it has.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Instant;

use anyhow::Result;
use axum::Json;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use serde::Serialize;
use serde_json::json;
use tests::Options;
use tokio::net::TcpListener;

pub(super) const API_KEY: &str = "sk_test_of_the_stand_in";

pub(crate) struct StandIn {
    address: String,
    account: Mutex<Account>,
}

#[derive(Default)]
pub(super) struct Account {
    pub(super) calls: Vec<Call>,
    /// The values of the meter events, by identifier.
    pub(super) events: BTreeMap<String, u64>,
    faults: VecDeque<Fault>,
}

/// A request that the server got.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Call {
    path: String,
    pub(super) headers: BTreeMap<String, String>,
    pub(super) body: String,
    #[serde(skip)]
    pub(super) at: Instant,
}

/// A response in the place of the usual one.
#[derive(Clone, Copy)]
pub(super) enum Fault {
    /// This status, with an error that quotes the API key.
    Status(u16),
    /// The same with a header.
    Header(u16, &'static str, &'static str),
    /// The call has its effect, and gets no response.
    Silence,
}

impl StandIn {
    pub(crate) async fn start() -> Result<Arc<Self>> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?.to_string();
        let server = Arc::new(Self { address, account: Mutex::default() });
        let router = axum::Router::new().fallback(answer).with_state(Arc::clone(&server));
        tokio::spawn(axum::serve(listener, router).into_future());
        Ok(server)
    }

    /// Makes this server the provider of a cluster.
    pub(crate) fn settings(&self, options: Options) -> Options {
        options
            .set("payments.provider=stripe")
            .set(&format!("payments.api_base=http://{}", self.address))
            .set(&format!("payments.api_key={API_KEY}"))
            .set(&format!("payments.webhook_secret={}", super::SECRET))
    }

    pub(super) fn account(&self) -> MutexGuard<'_, Account> {
        self.account.lock().expect("no panic")
    }

    /// Sets the responses to the next calls, and returns the number of calls so far.
    pub(super) fn fail(&self, faults: &[Fault]) -> usize {
        let mut account = self.account();
        account.faults = faults.iter().copied().collect();
        account.calls.len()
    }

    pub(super) fn calls_since(&self, count: usize) -> Vec<Call> {
        self.account().calls[count..].to_vec()
    }
}

impl Call {
    pub(super) fn field(&self, name: &str) -> String {
        let found = url::form_urlencoded::parse(self.body.as_bytes()).find(|(key, _)| key == name);
        found.map(|(_, value)| value.into_owned()).unwrap_or_default()
    }

    pub(super) fn key(&self) -> Option<&String> {
        self.headers.get("idempotency-key")
    }
}

impl Account {
    /// `None` for a call that gets no response.
    fn receive(&mut self, call: &Call) -> Option<Response> {
        self.calls.push(call.clone());
        let quote = format!("Invalid API Key provided: {API_KEY}");
        match self.faults.pop_front() {
            Some(Fault::Status(status)) => Some(error(status, &quote)),
            Some(Fault::Header(status, name, value)) => {
                Some(([(name, value)], error(status, &quote)).into_response())
            }
            Some(Fault::Silence) => {
                self.carry_out(call);
                None
            }
            None => Some(self.carry_out(call)),
        }
    }

    fn carry_out(&mut self, call: &Call) -> Response {
        if call.headers.get("authorization") != Some(&format!("Bearer {API_KEY}")) {
            return error(401, "Invalid API Key provided");
        }
        if self.calls.iter().any(|other| other.key() == call.key() && other.body != call.body) {
            return error(400, "The key was first used with other parameters");
        }
        if call.path == "/v1/checkout/sessions" {
            let url = format!("https://checkout.example/{}", call.field("client_reference_id"));
            return Json(json!({"object": "checkout.session", "url": url})).into_response();
        }
        let identifier = call.field("identifier");
        if self.events.contains_key(&identifier) {
            let message = format!("An event already exists with identifier {identifier}.");
            return ([("stripe-should-retry", "false")], error(400, &message)).into_response();
        }
        self.events.insert(identifier.clone(), call.field("payload[value]").parse().unwrap_or(0));
        Json(json!({"object": "billing.meter_event", "identifier": identifier})).into_response()
    }
}

async fn answer(
    State(server): State<Arc<StandIn>>,
    uri: Uri,
    headers: HeaderMap,
    body: String,
) -> Response {
    let headers = headers
        .iter()
        .filter_map(|(name, value)| Some((name.to_string(), value.to_str().ok()?.to_owned())));
    let call = Call { path: uri.to_string(), headers: headers.collect(), body, at: Instant::now() };
    let response = server.account().receive(&call);
    match response {
        Some(response) => response,
        None => std::future::pending().await,
    }
}

fn error(status: u16, message: &str) -> Response {
    let body = json!({"error": {"type": "invalid_request_error", "message": message}});
    (StatusCode::from_u16(status).expect("a status"), Json(body)).into_response()
}
