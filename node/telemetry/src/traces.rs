//! Traces: the spans of sampled requests, sent to an OpenTelemetry collector by OTLP over HTTP.
//!
//! A separate thread sends them in batches. If the collector is slow or unreachable, spans are dropped and requests do
//! not wait.

use std::sync::OnceLock;
use std::time::Duration;

use axum::http::{HeaderMap, Method, StatusCode};
use base::trace::SCOPE;
use futures::future::Either;
use opentelemetry::trace::{
    FutureExt as _, SpanBuilder, SpanKind, Status, TraceContextExt as _, Tracer as _,
    TracerProvider as _, WithContext,
};
use opentelemetry::{Context, KeyValue, global};
use opentelemetry_otlp::{ExporterBuildError, WithExportConfig as _};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{Sampler, SdkTracer, SdkTracerProvider};

use crate::trace_context::Trace;

/// Path of traces on a collector, as OTLP defines it.
const PATH: &str = "/v1/traces";
/// Longest wait for the collector.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(5);
/// Time for the last batch when the node stops.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

static TRACER: OnceLock<SdkTracer> = OnceLock::new();

/// Sends the remaining spans when it is dropped. Keep it until the end of `main`.
#[derive(Debug)]
pub struct TracesGuard(SdkTracerProvider);

impl Drop for TracesGuard {
    fn drop(&mut self) {
        // The process is ending, so spans that are still unsent after the timeout are lost.
        let _ = self.0.shutdown_with_timeout(SHUTDOWN_TIMEOUT);
    }
}

/// Starts tracing. A request follows its caller's sampling decision; without one, `sampled_per_mille` of 1,000 requests
/// are traced.
pub fn start(endpoint: &str, sampled_per_mille: u32) -> Result<TracesGuard, ExporterBuildError> {
    let url = format!("{}{PATH}", endpoint.trim_end_matches('/').trim_end_matches(PATH));
    // The exporter's HTTPS client needs a default crypto provider. An error means that one is already installed.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let exporter = opentelemetry_otlp::SpanExporter::builder()
        .with_http()
        .with_endpoint(url)
        .with_timeout(EXPORT_TIMEOUT)
        .build()?;
    let ratio = Sampler::TraceIdRatioBased(f64::from(sampled_per_mille) / 1000.0);
    let version = KeyValue::new("service.version", env!("CARGO_PKG_VERSION"));
    let provider = SdkTracerProvider::builder()
        .with_sampler(Sampler::ParentBased(Box::new(ratio)))
        .with_resource(
            Resource::builder().with_service_name("skep").with_attribute(version).build(),
        )
        .with_batch_exporter(exporter)
        .build();
    global::set_tracer_provider(provider.clone());
    // A process starts tracing only once, so the tracer is still unset.
    let _ = TRACER.set(provider.tracer(SCOPE));
    Ok(TracesGuard(provider))
}

/// The span of a request that is traced.
#[derive(Debug, Clone)]
pub struct RequestSpan(Context);

impl RequestSpan {
    /// Continues the caller's trace or begins one. The span is `None` if the request is not traced.
    pub fn begin(headers: &HeaderMap, method: &Method, route: &str) -> (Trace, Option<Self>) {
        let Some(tracer) = TRACER.get() else { return (Trace::read(headers), None) };
        let mut parent = Context::new();
        if let Some(sent) = Trace::sent(headers) {
            parent = parent.with_remote_span_context(sent.span_context());
        }
        let builder = SpanBuilder::from_name(format!("{method} {route}"))
            .with_kind(SpanKind::Server)
            .with_attributes([
                KeyValue::new("http.request.method", method.to_string()),
                KeyValue::new("http.route", route.to_owned()),
            ]);
        let context = parent.with_span(tracer.build_with_context(builder, &parent));
        let trace = Trace::of(context.span().span_context());
        let is_sampled = context.span().is_recording();
        (trace, is_sampled.then_some(Self(context)))
    }

    /// Runs the handler, whose own spans become children of this one.
    pub fn run<F: Future>(span: Option<&Self>, handler: F) -> Either<F, WithContext<F>> {
        match span {
            Some(Self(context)) => Either::Right(handler.with_context(context.clone())),
            None => Either::Left(handler),
        }
    }

    /// Ends the span with what is known about the request by then.
    pub fn end(self, status: StatusCode, attributes: impl IntoIterator<Item = KeyValue>) {
        let span = self.0.span();
        span.set_attribute(KeyValue::new("http.response.status_code", i64::from(status.as_u16())));
        span.set_attributes(attributes);
        if status.is_server_error() {
            span.set_status(Status::error(""));
        }
        span.end();
    }
}
