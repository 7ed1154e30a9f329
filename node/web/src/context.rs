//! The outermost HTTP layer. It gives each request an id and a trace, renders errors as problem+json, adds the common
//! headers, updates the metrics and writes the access log.
//!
//! Invariant: every response has `X-Request-Id` and `traceparent`. Every response with a status of 400 or more is
//! problem+json, even if the framework made it, unless it is a [`ProtocolError`]. Caches may store a response only if
//! its handler says so.

use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use actors::audit::Auditor;
use axum::Router;
use axum::body::{Body, HttpBody as _, to_bytes};
use axum::extract::{MatchedPath, Request, State};
use axum::http::header::{CACHE_CONTROL, CONTENT_LENGTH, VARY, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, Method, StatusCode};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use base::metrics::metrics;
use base::shares::{in_turns, over_bytes};
use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::ready;
use futures::stream::once;
use opentelemetry::KeyValue;
use protocol::audit::{Call, CallWithResponse, RequestInfo, secrets};
use protocol::id::base62_of_u128;
use protocol::versions::ProtocolRange;
use protocol::{Digest, KeyId};
use raft::boxed;
use telemetry::traces::RequestSpan;
use tracing::error;

use crate::error::{Code, InLog, Problem};
use crate::foreign::{Ignored, Interface, ProtocolError};
use crate::front_door::{Client, FrontDoor};
use crate::headers::{self, IDEMPOTENCY_KEY, SKEP_NODE, TRACEPARENT, Trace, X_REQUEST_ID};
use crate::metrics::Metrics;
use crate::served::{IDEMPOTENT_REPLAYED, NotInLog, Served, Unmerged};
use crate::status::Status;

mod access;
mod caller;

pub use caller::CallerIdentity;

/// Route label of requests that match no route; the raw path is never a label.
const UNMATCHED: &str = "unmatched";
/// Stands in the audit for the actor of an unknown key, and for an unknown address.
const UNKNOWN: &str = "unknown";
const CLIENT_ID_CHARS_MAX: usize = 64;

/// The parts of the node that the layer uses.
#[derive(Clone)]
pub struct HttpState {
    /// Metrics of requests.
    pub metrics: Arc<Metrics>,
    /// Node id and readiness.
    pub status: Arc<dyn Status>,
    /// Writes audit records of refusals and reads; `None` without a cluster.
    pub auditor: Option<Auditor>,
    /// Proxies, origins and the limit on failed authentications.
    pub front_door: Arc<FrontDoor>,
}

impl std::fmt::Debug for HttpState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HttpState").finish_non_exhaustive()
    }
}

/// Data about a request for its handler; in the request's extensions, as an [`Arc`].
#[derive(Debug)]
pub struct Context {
    /// `req_…`, also in `X-Request-Id`.
    pub request_id: Arc<str>,
    /// The trace that this call belongs to.
    pub trace: Trace,
    /// When the head of the request had arrived.
    pub started: Instant,
    line: Line,
    client: Client,
    /// The protocol version that was active when the request arrived; `None` without a cluster map.
    pub(crate) protocol: Option<u16>,
    /// A 401 does not count as a failed authentication.
    is_excused: AtomicBool,
    caller: OnceLock<CallerIdentity>,
    /// SHA-256 of the body, once it is read.
    pub body: OnceLock<Digest>,
    /// Present if unknown fields and parameters are ignored instead of refused.
    pub ignored: Option<Ignored>,
    interface: Option<&'static Interface>,
}

impl Context {
    fn new(request: &Request, trace: Trace, http_state: &HttpState) -> Self {
        let client = Client::of(request, &http_state.front_door.proxies);
        let interface = Interface::of(http_state.front_door.interfaces, request.uri().path());
        Self {
            request_id: request_id().into(),
            trace,
            started: Instant::now(),
            line: Line::of(request),
            protocol: http_state.status.wire().active,
            client,
            is_excused: AtomicBool::new(false),
            caller: OnceLock::new(),
            body: OnceLock::new(),
            ignored: interface.map(|_| Ignored::default()),
            interface,
        }
    }

    /// The address and the user agent of the client, also behind trusted proxies.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Names a part of the request in `Skep-Ignored`, by its JSON pointer.
    pub fn note_ignored(&self, pointer: &str) {
        if let Some(ignored) = &self.ignored {
            ignored.note(pointer);
        }
    }

    /// Keeps a 401 of this request from counting against its source.
    pub(crate) fn excuse_failure(&self) {
        self.is_excused.store(true, Ordering::Relaxed);
    }

    /// Sets the caller for the access line and the audit; the credential check calls it once.
    pub fn set_caller(&self, known: CallerIdentity) {
        // After a second credential check, the first result stays.
        let _ = self.caller.set(known);
    }

    /// The caller, once the credential is checked.
    pub fn caller(&self) -> Option<&CallerIdentity> {
        self.caller.get()
    }

    /// The request as the audit records it. `status` is that of the response.
    pub fn request_info(
        &self,
        actor: String,
        key: Option<KeyId>,
        body: Digest,
        status: StatusCode,
    ) -> RequestInfo {
        let Line { method, path, idempotent } = self.line.clone();
        let Client { address, user_agent } = &self.client;
        // Operators' requests are audited at every version, and older nodes cannot decode a user agent.
        let has_user_agent = self.protocol >= Some(ProtocolRange::OLDEST_SERVED);
        RequestInfo {
            request: self.request_id.to_string(),
            actor,
            key,
            method,
            path,
            address: address.map_or_else(|| UNKNOWN.to_owned(), |address| address.to_string()),
            body,
            status: status.as_u16(),
            ms: u32::try_from(self.started.elapsed().as_millis()).unwrap_or(u32::MAX),
            idempotent,
            user_agent: if has_user_agent { user_agent.clone() } else { String::new() },
            details: Vec::new(),
        }
    }
}

/// Completes a route table: adds the fallbacks for unknown paths and methods, then this layer. Call it last;
/// routes that are added later have neither.
pub fn complete(router: Router, http_state: HttpState) -> Router {
    let router = router.fallback(unknown_path).method_not_allowed_fallback(unknown_method);
    layered(router, http_state)
}

/// Adds only this layer, to a router with fallbacks of its own.
pub fn layered(router: Router, http_state: HttpState) -> Router {
    router.layer(from_fn_with_state(Arc::new(http_state), around))
}

/// A new request id: time-ordered, so that logs of several nodes sort.
pub fn request_id() -> String {
    // Uses the random numbers of this thread: `Uuid::now_v7` asks the kernel each time.
    let id = uuid::Builder::from_unix_timestamp_millis(base::clock::now().0, &rand::random());
    ["req_", &base62_of_u128(id.into_uuid().as_u128())].concat()
}

async fn unknown_path(method: Method, request: Request) -> Response {
    // `OPTIONS *` asks about the server, not about a path.
    if method == Method::OPTIONS && request.uri().path() == "*" {
        return StatusCode::NO_CONTENT.into_response();
    }
    Problem::not_found().into_response()
}

/// The response to an unknown method of a known path. axum adds the header `Allow` outside of this layer.
async fn unknown_method(method: Method) -> Response {
    match method {
        Method::OPTIONS => StatusCode::NO_CONTENT.into_response(),
        _ => Problem::new(Code::MethodNotAllowed).into_response(),
    }
}

async fn around(
    State(http_state): State<Arc<HttpState>>,
    mut request: Request,
    next: Next,
) -> Response {
    let method = request.method().clone();
    let route = request.extensions().get::<MatchedPath>().cloned();
    let route = route.as_ref().map_or(UNMATCHED, MatchedPath::as_str);
    let (trace, span) = RequestSpan::begin(request.headers(), &method, route);
    let context = Arc::new(Context::new(&request, trace, &http_state));
    let page_access = http_state.front_door.cors.access(&request);
    let path = request.uri().path().to_owned();
    let client_id = request.headers().get(X_REQUEST_ID).map(printable);
    let request_bytes = request.body().size_hint().lower();
    let has_token = headers::has_bearer(request.headers());
    request.extensions_mut().insert(Arc::clone(&context));

    let tenant = || context.caller().map(|caller| caller.tenant);
    let active = http_state.metrics.request_began();
    // A panic is a defect, but the client still gets a problem.
    let (answer, busy) = if let Some(preflight) = page_access.preflight(&request) {
        (Ok(preflight), Duration::ZERO)
    } else {
        let handler = RequestSpan::run(span.as_ref(), blobs::operation(next.run(request)));
        in_turns(tenant, AssertUnwindSafe(handler).catch_unwind()).await
    };
    drop(active);
    let response = answer.unwrap_or_else(|_panic| {
        error!(%method, route, request_id = %context.request_id, "handler panicked");
        Problem::new(Code::Internal).into_response()
    });
    let response = match context.caller() {
        Some(caller) => {
            caller.spend(busy, request_bytes, &response);
            let has_failed = response.status().is_server_error();
            base::tallies::measures::request(caller.tenant, context.started.elapsed(), has_failed);
            crate::memory::counted(response, caller.tenant, &method).await
        }
        None => response,
    };
    let response = count_failure(response, &http_state, &context);
    let mut response = rendered(response, &path, &context, &method);
    if let Some(challenge) = challenge(&response, has_token) {
        response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static(challenge));
    }
    if let Some(auditor) = &http_state.auditor
        && needs_audit(auditor, &context.line, &response)
    {
        let bytes = response.body().size_hint().lower() as usize;
        response = over_bytes(tenant(), bytes, Box::pin(audit(auditor, &context, response))).await;
    }
    decorate(&mut response, &http_state, &context);
    if let Some(interface) = context.interface {
        (interface.decorate)(response.headers_mut(), client_id.as_deref());
    }
    page_access.announce(response.headers_mut());

    let took = context.started.elapsed();
    http_state.metrics.request_ended(&method, route, response.status(), took);
    access::access_line(route, &response, took, &context, client_id.as_deref());
    if let Some(span) = span {
        end(span, &response, &http_state, &context);
    }
    response
}

/// The parts of the request line that the audit records.
#[derive(Debug, Clone)]
struct Line {
    method: String,
    path: String,
    idempotent: bool,
}

impl Line {
    fn of(request: &Request) -> Self {
        let path = request.uri().path_and_query().map_or("", |path| path.as_str());
        Self {
            method: printable_text(request.method().as_str()),
            path: secrets::masked_target(path),
            idempotent: request.headers().contains_key(IDEMPOTENCY_KEY),
        }
    }
}

/// Counts a 401 of any route against its source, and replaces it with 429 if the source has had too many.
fn count_failure(response: Response, http_state: &HttpState, context: &Context) -> Response {
    if response.status() != StatusCode::UNAUTHORIZED {
        return response;
    }
    metrics().auth_failures.inc();
    let limiter = &http_state.front_door.limiter;
    let source = limiter.source(context.client.address);
    match source.filter(|_| !context.is_excused.load(Ordering::Relaxed)) {
        Some(source) => limiter.count(source).map(|()| response).into_response(),
        None => response,
    }
}

/// Whether this layer must write an audit record: for refusals, for reads if the settings select them, and for
/// writes without a record in the log.
fn needs_audit(auditor: &Auditor, line: &Line, response: &Response) -> bool {
    let status = response.status();
    let extensions = response.extensions();
    let committed = extensions.get::<InLog>().is_some()
        || extensions.get::<Served>().is_some_and(|served| served.index.is_some());
    let is_answered = status.is_success() || status == StatusCode::NOT_MODIFIED;
    let is_read = || line.method == "GET" && is_answered && auditor.records_reads();
    extensions.get::<NotInLog>().is_some()
        || (!committed && (status.is_client_error() || is_read()))
}

async fn audit(auditor: &Auditor, context: &Context, response: Response) -> Response {
    let known = context.caller();
    let status = response.status();
    let has_failed_often = status == StatusCode::TOO_MANY_REQUESTS
        && response.extensions().get::<NotInLog>().is_some();
    if known.is_none() && status != StatusCode::UNAUTHORIZED && !has_failed_often {
        // The credential was not checked, so the caller is unknown.
        return response;
    }
    let (response, digest) = hashed(response).await;
    let request_info = context.caller_info(status);
    let code = response.extensions().get::<Code>();
    let code = code.map_or("ok", |code| code.meaning().name).to_owned();
    let replayed = response.headers().contains_key(IDEMPOTENT_REPLAYED);
    let call = CallWithResponse {
        call: Call { request_info, code, replayed, count: 1 },
        response: digest,
    };
    let is_unmerged = response.extensions().get::<Unmerged>().is_some();
    match known {
        Some(known) if is_unmerged => auditor.enqueue_unmerged(known.tenant, call),
        Some(known) => auditor.enqueue(known.tenant, call),
        None => auditor.enqueue_unknown_key(call),
    }
    response
}

/// A response with the SHA-256 of its body; the hash is zero for a streamed body.
#[boxed]
pub async fn hashed(response: Response) -> (Response, Digest) {
    let (parts, body) = response.into_parts();
    let Some(size) = body.size_hint().exact() else {
        return (Response::from_parts(parts, body), Digest([0; 32]));
    };
    let (body, digest) = match to_bytes(body, usize::try_from(size).unwrap_or(usize::MAX)).await {
        Ok(bytes) => {
            let digest = Digest::of(&bytes);
            (Body::from(bytes), digest)
        }
        // The client sees the body break off, as without this layer.
        Err(error) => (Body::from_stream(once(ready(Err::<Bytes, _>(error)))), Digest([0; 32])),
    };
    (Response::from_parts(parts, body), digest)
}

/// Turns the problem of a handler, or an error of the framework, into problem+json.
fn rendered(mut response: Response, path: &str, context: &Context, method: &Method) -> Response {
    let problem = response.extensions_mut().remove::<Problem>();
    let status = response.status();
    let problem = match problem {
        Some(problem) => problem,
        None if response.extensions().get::<ProtocolError>().is_some() => return response,
        None if status.is_client_error() || status.is_server_error() => {
            Problem::new(Code::of_status(status))
        }
        None => return response,
    };
    let problem = problem.through(context.interface);
    let code = problem.code();
    let mut answer = problem.respond(path, &context.request_id);
    answer.extensions_mut().insert(code);
    if method == Method::HEAD {
        // The length is that of the response to GET.
        let length = answer.body().size_hint().lower();
        answer.headers_mut().insert(CONTENT_LENGTH, HeaderValue::from(length));
        *answer.body_mut() = Body::empty();
    }
    answer
}

/// The header `WWW-Authenticate`: the required credential, and what was wrong with the token (RFC 6750, section
/// 3).
fn challenge(response: &Response, has_token: bool) -> Option<&'static str> {
    let code = *response.extensions().get::<Code>()?;
    if code == Code::ScopeMissing {
        return Some(r#"Bearer realm="skep", error="insufficient_scope""#);
    }
    let refused = r#"Bearer realm="skep", error="invalid_token""#;
    let asked = if has_token { refused } else { r#"Bearer realm="skep""# };
    (code == Code::Unauthenticated).then_some(asked)
}

fn decorate(response: &mut Response, http_state: &HttpState, context: &Context) {
    let served = response.extensions_mut().remove::<Served>().unwrap_or_default();
    let headers = response.headers_mut();
    served.write(headers);
    if let Some(ignored) = &context.ignored {
        ignored.announce(headers);
    }
    headers.entry(CACHE_CONTROL).or_insert(headers::NOT_STORED);
    headers.append(VARY, headers::BY_CALLER);
    if let Ok(id) = HeaderValue::from_str(&context.request_id) {
        headers.insert(X_REQUEST_ID, id);
    }
    headers.insert(TRACEPARENT, context.trace.header());
    if let Some(node) = http_state.status.node() {
        headers.insert(SKEP_NODE, node);
    }
}

/// Ends the span of a traced request.
fn end(span: RequestSpan, response: &Response, http_state: &HttpState, context: &Context) {
    let mut attributes = vec![KeyValue::new("skep.request_id", context.request_id.to_string())];
    let node = http_state.status.node();
    let node = node.as_ref().and_then(|node| node.to_str().ok());
    attributes.extend(node.map(|node| KeyValue::new("skep.node", node.to_owned())));
    let caller = context.caller();
    attributes.extend(caller.map(|known| KeyValue::new("skep.tenant", known.tenant.to_string())));
    span.end(response.status(), attributes);
}

fn printable(value: &HeaderValue) -> String {
    printable_text(&String::from_utf8_lossy(value.as_bytes()))
}

/// Text of a client for the log: shortened, and with dots in place of unprintable characters.
fn printable_text(text: &str) -> String {
    text.chars()
        .take(CLIENT_ID_CHARS_MAX)
        .map(|character| if character.is_ascii_graphic() { character } else { '.' })
        .collect()
}
