//! A traced request has the spans of every node that took part, in a collector that speaks OTLP.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use axum::body::Bytes;
use axum::http::StatusCode;
use axum::routing::post;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::Span;
use prost::Message as _;
use tests::raw::Request;
use tests::{Cluster, Options, Probe, until};
use tokio::net::TcpListener;

/// The exporter sends a batch every five seconds.
const EXPORTED_WITHIN: Duration = Duration::from_secs(20);
const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";

/// The spans that a collector has received.
type Spans = Arc<Mutex<Vec<Span>>>;

fn locked(spans: &Spans) -> MutexGuard<'_, Vec<Span>> {
    spans.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Starts a collector; returns its address and the spans that arrive.
async fn collector() -> Result<(String, Spans)> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);
    let spans = Spans::default();
    let received = Arc::clone(&spans);
    let take = async move |body: Bytes| {
        let Ok(request) = ExportTraceServiceRequest::decode(body) else {
            return StatusCode::BAD_REQUEST;
        };
        let resources = request.resource_spans.into_iter();
        let scopes = resources.flat_map(|resource| resource.scope_spans);
        locked(&received).extend(scopes.flat_map(|scope| scope.spans));
        StatusCode::OK
    };
    let router = axum::Router::new().route("/v1/traces", post(take));
    tokio::spawn(async move { axum::serve(listener, router).await });
    Ok((url, spans))
}

#[tier::faults]
async fn a_request_that_its_caller_traces_is_followed_to_the_owner() -> Result<()> {
    let (url, spans) = collector().await?;
    let options = Options::default()
        .patient()
        .set(&format!("traces.endpoint={url}"))
        .set("traces.sampled_per_mille=0");
    let cluster = Cluster::start(3, options).await?;
    let key = &cluster.tenant()?.api_key;
    let body = r#"{"docs": [{"id": "a", "content": "a text of this test"}]}"#;
    for node in 0..3 {
        let parent = format!("00-{TRACE}-00f067aa0ba902b{node}-01");
        let request = Request::post("/v1/scan").bearer(key).header("traceparent", parent);
        let answer = request.json(body).send(&cluster.url(node)).await?;
        ensure!(answer.status == 200, "{}", answer.text());
        let sent = answer.header("traceparent").context("no trace")?;
        ensure!(sent.starts_with(&format!("00-{TRACE}-")) && sent.ends_with("-01"), "{sent}");
        // The caller does not trace this one.
        Request::get("/v1/me").bearer(key).send(&cluster.url(node)).await?;
    }
    let by_name =
        until("the spans of the owner and of two other nodes", EXPORTED_WITHIN, async || {
            let mut by_name: BTreeMap<String, usize> = BTreeMap::new();
            for span in locked(&spans).iter() {
                *by_name.entry(span.name.clone()).or_default() += 1;
            }
            let whole = by_name.get("POST /v1/scan") == Some(&3)
                && by_name.get("serve owner request") >= Some(&2)
                && by_name.get("propose") >= Some(&3)
                && by_name.get("score") >= Some(&1);
            Ok(if whole { Probe::Done(by_name) } else { Probe::NotYet(format!("{by_name:?}")) })
        })
        .await?;
    ensure!(!by_name.contains_key("GET /v1/me"), "{by_name:?}");
    let spans = locked(&spans);
    let ids: Vec<&[u8]> = spans.iter().map(|span| &*span.span_id).collect();
    for span in spans.iter() {
        ensure!(hex(&span.trace_id) == TRACE, "a span of another trace: {span:?}");
        let is_request = span.name == "POST /v1/scan";
        ensure!(is_request || ids.contains(&&*span.parent_span_id), "no parent: {span:?}");
    }
    Ok(())
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
