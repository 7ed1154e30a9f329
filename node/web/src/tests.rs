//! Tests of the operations routes and of what all routes have in common, without a network.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::body::Body;
use axum::http::{HeaderValue, Request, Response};
use axum::{Extension, Router, routing};
use http_body_util::BodyExt as _;
use serde_json::Value;
use tower::ServiceExt as _;

use crate::context::{HttpState, complete};
use crate::error::{Code, Problem};
use crate::metrics::Metrics;
use crate::query::{FromSegment, NoQuery, Segments};
use crate::served::Served;
use crate::status::{Check, Status};
use crate::{docs, health};

/// A stub of [`Status`] whose readiness the test sets.
#[derive(Default)]
struct Node {
    ready: AtomicBool,
}

impl Status for Node {
    fn node(&self) -> Option<HeaderValue> {
        Some(HeaderValue::from_static("2"))
    }

    fn checks(&self) -> Vec<Check> {
        let ok = self.ready.load(Ordering::Relaxed);
        vec![Check { name: "model_warm", ok, detail: "loading".to_owned() }]
    }
}

struct Number;

impl FromSegment for Number {
    fn from_segment(segment: &str) -> Option<Self> {
        segment.parse::<u64>().ok().map(|_| Self)
    }
}

async fn thing(_: Segments<(Number,)>, _: NoQuery) -> (Extension<Served>, &'static str) {
    let served =
        Served { owner: Some("3".to_owned()), index: Some("4:17".to_owned()), ..Served::default() };
    (Extension(served), "thing")
}

fn panics() -> &'static str {
    panic!("on purpose")
}

fn app() -> (Router, Arc<Node>) {
    let node = Arc::new(Node::default());
    let http_state = edge(node.clone());
    let table = health::operations().merge(docs::operations());
    let (router, _) = docs::publish(table, &[]).unwrap();
    let router = router
        .route("/things/{id}", routing::get(thing).post(thing))
        .route("/panics", routing::get(async || panics()))
        .route("/plain", routing::get(async || (axum::http::StatusCode::BAD_GATEWAY, "text")))
        .route("/no", routing::get(async || Problem::unauthenticated()))
        .route("/scope", routing::get(async || Problem::scope_missing("scan")))
        .route("/stored", routing::get(async || ([("cache-control", "private, max-age=60")], "")));
    (complete(router.with_state(http_state.clone()), http_state), node)
}

fn edge(status: Arc<Node>) -> HttpState {
    let metrics = Arc::new(Metrics::new().unwrap());
    HttpState { metrics, status, auditor: None, front_door: Arc::default() }
}

async fn call(method: &str, path: &str) -> (Response<()>, String) {
    let request = Request::builder().method(method).uri(path).body(Body::empty()).unwrap();
    split(app().0.oneshot(request).await.unwrap()).await
}

async fn split(response: Response<Body>) -> (Response<()>, String) {
    let (parts, body) = response.into_parts();
    let bytes = body.collect().await.unwrap().to_bytes();
    (Response::from_parts(parts, ()), String::from_utf8_lossy(&bytes).into_owned())
}

fn header<'r>(response: &'r Response<()>, name: &str) -> &'r str {
    response.headers().get(name).map_or("", |value| value.to_str().unwrap())
}

async fn check_problem(method: &str, path: &str, status: u16, code: &str) -> Response<()> {
    let (response, body) = call(method, path).await;
    assert_eq!(response.status(), status, "{method} {path}: {body}");
    assert_eq!(header(&response, "content-type"), "application/problem+json");
    let body: Value = serde_json::from_str(&body).unwrap();
    assert_eq!((&body["code"], &body["status"]), (&code.into(), &status.into()));
    assert_eq!(body["request_id"], header(&response, "x-request-id"));
    assert_eq!(body["instance"], path.split('?').next().unwrap());
    assert!(header(&response, "traceparent").starts_with("00-"));
    assert_eq!(header(&response, "skep-node"), "2");
    response
}

#[tokio::test]
async fn unknown_paths_and_tricks_are_404() {
    for path in [
        "/",
        "/nothing",
        "/livez/",
        "//livez",
        "/livez//",
        "/./livez",
        "/x/../livez",
        "/%6civez",
        "/livez%00",
        "/LIVEZ",
        "/things/",
        "/things/%2e%2e",
        "/things/..",
        "/things/1/",
        "/things/%00",
        "/things/%c0%af",
        "/things/%ff",
        "/things/1%2f2",
        "/problems/nothing",
        "/docs/nothing.js",
        "/docs/../livez",
    ] {
        check_problem("GET", path, 404, "not_found").await;
    }
}

#[tokio::test]
async fn a_wrong_method_is_405_with_allow_and_options_is_204() {
    let response = check_problem("DELETE", "/things/1", 405, "method_not_allowed").await;
    assert_eq!(header(&response, "allow"), "GET,HEAD,POST");
    check_problem("BREW", "/livez", 405, "method_not_allowed").await;
    check_problem("TRACE", "/openapi.json", 405, "method_not_allowed").await;
    let (response, body) = call("OPTIONS", "/livez").await;
    assert_eq!((response.status().as_u16(), body.as_str()), (204, ""));
    assert_eq!(header(&response, "allow"), "GET,HEAD");
}

#[tokio::test]
async fn head_is_get_without_a_body() {
    for (path, status) in [
        ("/livez", 200),
        ("/nothing", 404),
        ("/no", 401),
        ("/things/1?limti=1", 400),
        ("/panics", 500),
    ] {
        let (_, whole) = call("GET", path).await;
        let (response, body) = call("HEAD", path).await;
        assert_eq!((response.status().as_u16(), body.as_str()), (status, ""), "{path}");
        assert_eq!(header(&response, "content-length"), whole.len().to_string(), "{path}");
    }
}

#[tokio::test]
async fn unknown_parameters_are_400_on_every_get_route_of_operations() {
    for path in
        ["/livez", "/readyz", "/health", "/version", "/metrics", "/openapi.json", "/problems/gone"]
    {
        check_problem("GET", &format!("{path}?limti=1"), 400, "malformed").await;
    }
}

#[tokio::test]
async fn framework_answers_and_panics_become_problems() {
    let (response, body) = call("GET", "/plain").await;
    assert_eq!(header(&response, "content-type"), "application/problem+json", "{body}");
    let (response, body) = call("GET", "/panics").await;
    assert_eq!(response.status(), 500);
    assert!(body.contains("\"outcome\":\"unknown\"") && !body.contains("on purpose"), "{body}");
    let response = check_problem("GET", "/no", 401, "unauthenticated").await;
    assert_eq!(header(&response, "www-authenticate"), r#"Bearer realm="skep""#);
}

#[tokio::test]
async fn a_challenge_says_what_was_wrong_with_a_token() {
    for (path, authorization, challenge) in [
        ("/no", "Bearer sk_live_x", r#"Bearer realm="skep", error="invalid_token""#),
        ("/no", "Basic dTpw", r#"Bearer realm="skep""#),
        ("/scope", "Bearer sk_live_x", r#"Bearer realm="skep", error="insufficient_scope""#),
        ("/things/1", "Bearer sk_live_x", ""),
    ] {
        let request = Request::get(path).header("authorization", authorization);
        let response = app().0.oneshot(request.body(Body::empty()).unwrap()).await.unwrap();
        let (response, _) = split(response).await;
        assert_eq!(header(&response, "www-authenticate"), challenge, "{path} {authorization}");
    }
}

#[tokio::test]
async fn no_cache_may_store_an_answer_unless_its_handler_says_so() {
    let by_caller = "Authorization, X-API-Key, X-Tenant-Id";
    for (path, cache_control) in [
        ("/things/1", "no-store"),
        ("/no", "no-store"),
        ("/nothing", "no-store"),
        ("/panics", "no-store"),
        ("/metrics", "no-store"),
        ("/docs/", "no-store"),
        ("/stored", "private, max-age=60"),
    ] {
        let (response, _) = call("GET", path).await;
        assert_eq!(header(&response, "cache-control"), cache_control, "{path}");
        let vary = response.headers().get_all("vary").iter().next_back().unwrap();
        assert_eq!(vary, by_caller, "{path}");
    }
}

#[tokio::test]
async fn the_headers_name_the_owner_that_decided() {
    let (response, body) = call("GET", "/things/1").await;
    assert_eq!(body, "thing");
    assert_eq!(header(&response, "skep-owner"), "3");
    assert_eq!(header(&response, "skep-index"), "4:17");
    assert_eq!(header(&response, "x-request-id").len(), 26);
}

#[tokio::test]
async fn readiness_follows_the_checks() {
    let response = check_problem("GET", "/readyz", 503, "not_ready").await;
    assert_eq!(header(&response, "retry-after"), "1");
    let (router, node) = app();
    node.ready.store(true, Ordering::Relaxed);
    let request = Request::get("/readyz?verbose").body(Body::empty()).unwrap();
    let (response, body) = split(router.oneshot(request).await.unwrap()).await;
    assert_eq!(response.status(), 200);
    assert!(body.contains("model_warm"), "{body}");
    let (_, body) = call("GET", "/health").await;
    let body: Value = serde_json::from_str(&body).unwrap();
    assert_eq!((&body["status"], &body["ready"]), (&"degraded".into(), &false.into()));
    let timestamp = body["timestamp"].as_str().unwrap();
    assert!(timestamp.ends_with('Z') && timestamp.len() == 24, "{timestamp}");
}

#[tokio::test]
async fn metrics_count_by_template_and_never_by_path() {
    let (router, _) = app();
    for path in ["/things/1", "/things/2", "/secret-path"] {
        let request = Request::get(path).body(Body::empty()).unwrap();
        router.clone().oneshot(request).await.unwrap();
    }
    let request = Request::get("/metrics").body(Body::empty()).unwrap();
    let (response, text) = split(router.oneshot(request).await.unwrap()).await;
    assert!(header(&response, "content-type").starts_with("text/plain; version=0.0.4"));
    for line in [
        "skep_api_requests_total{method=\"GET\",route=\"/things/{id}\",status=\"200\"} 2",
        "skep_api_requests_total{method=\"GET\",route=\"unmatched\",status=\"404\"} 1",
        "skep_api_active_requests 1",
        "skep_errors_total{code=\"507\"} 0",
    ] {
        assert!(text.contains(line), "{line} in {text}");
    }
    assert!(!text.contains("secret-path") && !text.contains("/things/1"));
}

#[tokio::test]
async fn the_document_is_openapi_3_1_and_has_the_routes_of_operations() {
    let (response, body) = call("GET", "/openapi.json").await;
    assert_eq!(header(&response, "content-type"), "application/json");
    let document: Value = serde_json::from_str(&body).unwrap();
    assert!(document["openapi"].as_str().unwrap().starts_with("3.1"));
    let paths = document["paths"].as_object().unwrap();
    for path in ["/livez", "/readyz", "/metrics", "/openapi.json", "/docs/", "/problems/{code}"] {
        assert!(paths.contains_key(path), "{path}");
    }
    assert!(document["components"]["schemas"]["Problem"]["properties"]["request_id"].is_object());
}

#[tokio::test]
async fn the_pages_come_out_of_the_binary() {
    let (response, _) = call("GET", "/docs").await;
    assert_eq!((response.status().as_u16(), header(&response, "location")), (303, "/docs/"));
    let (response, page) = call("GET", "/docs/").await;
    assert_eq!(response.status(), 200);
    assert!(header(&response, "content-security-policy").starts_with("default-src 'self'"));
    let (_, start) = call("GET", "/docs/swagger-initializer.js").await;
    for text in [&page, &start] {
        assert!(!text.contains("http://") && !text.contains("https://"), "{text}");
        assert!(!text.contains("src=\"//"));
    }
    assert!(start.contains("/openapi.json"), "{start}");
    assert!(start.contains("\"validatorUrl\": \"none\""), "{start}");
    let (response, script) = call("GET", "/docs/swagger-ui-bundle.js").await;
    assert_eq!((response.status().as_u16(), script.len() > 1_000_000), (200, true));
}

#[tokio::test]
async fn every_problem_has_its_page() {
    for code in Code::ALL {
        let (response, body) = call("GET", &format!("/problems/{}", code.meaning().name)).await;
        assert_eq!(response.status(), 200);
        assert!(body.contains("advice"));
    }
}
