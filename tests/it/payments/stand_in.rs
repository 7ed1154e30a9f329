//! A server of the test in the place of Stripe. Like Stripe, it refuses a used Idempotency-Key with other parameters,
//! and a meter event whose identifier it has. It repeats the first response of a key, and drops the key after a day.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use anyhow::Result;
use axum::Json;
use axum::extract::State;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use serde::Serialize;
use serde_json::{Value, json};
use tests::Options;
use tokio::net::TcpListener;
use tokio::sync::watch;

mod objects;
mod payers;
mod routes;

use objects::Objects;
pub(super) use payers::Bank;

pub(super) const API_KEY: &str = "sk_test_of_the_stand_in";
const KEY_LIFE: Duration = Duration::from_hours(24);

pub(crate) struct StandIn {
    address: String,
    account: Mutex<Account>,
    hold: watch::Sender<Option<Hold>>,
}

/// Calls that have their effect, and wait for their responses.
struct Hold {
    /// The beginning of their method and path.
    line: &'static str,
    is_reached: bool,
}

#[derive(Default)]
pub(super) struct Account {
    pub(super) calls: Vec<Call>,
    /// The values of the meter events, by identifier.
    pub(super) events: BTreeMap<String, u64>,
    pub(super) objects: Objects,
    faults: VecDeque<Fault>,
    keys: BTreeMap<String, UsedKey>,
}

struct UsedKey {
    body: String,
    at: jiff::Timestamp,
    reply: Option<Reply>,
}

#[derive(Clone)]
struct Reply {
    status: u16,
    body: Value,
}

/// A request that the server got.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Call {
    pub(super) method: String,
    /// With the query.
    pub(super) path: String,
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
        let server =
            Arc::new(Self { address, account: Mutex::default(), hold: watch::Sender::new(None) });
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

    /// Holds back the responses to calls such as `POST /v1/refunds`, until [`Self::release`].
    pub(super) fn hold(&self, line: &'static str) {
        self.hold.send_replace(Some(Hold { line, is_reached: false }));
    }

    /// Waits until a response is held back.
    pub(super) async fn held(&self) -> Result<()> {
        let mut hold = self.hold.subscribe();
        let reached = hold.wait_for(|it| it.as_ref().is_some_and(|it| it.is_reached));
        tokio::time::timeout(super::WITHIN, reached).await??;
        Ok(())
    }

    pub(super) fn release(&self) {
        self.hold.send_replace(None);
    }

    async fn pass_hold(&self, call: &Call) {
        let line = format!("{} {}", call.method, call.path);
        let is_held = self.hold.send_if_modified(|hold| {
            let Some(hold) = hold.as_mut().filter(|it| line.starts_with(it.line)) else {
                return false;
            };
            hold.is_reached = true;
            true
        });
        if is_held {
            self.hold.subscribe().wait_for(Option::is_none).await.expect("the sender lives");
        }
    }
}

impl Call {
    pub(super) fn field(&self, name: &str) -> String {
        self.fields().find(|(key, _)| key == name).map(|(_, value)| value).unwrap_or_default()
    }

    /// The parameters of the query, or else of the body.
    fn fields(&self) -> impl Iterator<Item = (String, String)> {
        let form = self.path.split_once('?').map_or(&*self.body, |(_, query)| query);
        url::form_urlencoded::parse(form.as_bytes()).into_owned()
    }

    pub(super) fn key(&self) -> Option<&String> {
        self.headers.get("idempotency-key")
    }
}

impl Account {
    /// `None` for a call that gets no response.
    fn receive(&mut self, call: &Call) -> Option<Response> {
        self.calls.push(call.clone());
        let at = self.objects.now();
        if let Some(key) = call.key()
            && self.keys.get(key).is_none_or(|used| used.at + KEY_LIFE <= at)
        {
            self.keys.insert(key.clone(), UsedKey { body: call.body.clone(), at, reply: None });
        }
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
        let used = call.key().and_then(|key| self.keys.get_mut(key));
        if used.as_ref().is_some_and(|used| used.body != call.body) {
            return error(400, "The key was first used with other parameters");
        }
        if call.path == "/v1/billing/meter_events" {
            return self.count(call);
        }
        let first = used.as_ref().and_then(|used| used.reply.clone());
        let reply = first.unwrap_or_else(|| self.objects.route(call));
        // Stripe stores no response to a call with invalid parameters.
        if let Some(used) = used.filter(|_| reply.status != 400) {
            used.reply = Some(reply.clone());
        }
        reply.response()
    }

    fn count(&mut self, call: &Call) -> Response {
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
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: String,
) -> Response {
    let headers = headers
        .iter()
        .filter_map(|(name, value)| Some((name.to_string(), value.to_str().ok()?.to_owned())));
    let call = Call {
        method: method.to_string(),
        path: uri.to_string(),
        headers: headers.collect(),
        body,
        at: Instant::now(),
    };
    let response = server.account().receive(&call);
    server.pass_hold(&call).await;
    match response {
        Some(response) => response,
        None => std::future::pending().await,
    }
}

fn error(status: u16, message: &str) -> Response {
    let body = json!({"error": {"type": "invalid_request_error", "message": message}});
    Reply { status, body }.response()
}

impl Reply {
    fn response(self) -> Response {
        (StatusCode::from_u16(self.status).expect("a status"), Json(self.body)).into_response()
    }
}
