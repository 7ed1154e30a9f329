//! APFA's health and metrics, which need no credential, and the refusals of what skep does not do.

use axum::Json;
use axum::http::HeaderName;
use axum::http::header::CONTENT_TYPE;
use axum::routing::any;
use prometheus::TextEncoder;
use prometheus::proto::{Metric, MetricFamily};
use serde_json::{Value, json};
use web::app::App;
use web::error::{Code, Problem, internal};
use web::operations::{Guards, Operations, handler};
use web::query::NoQuery;
use web::status::Check;

const PREFIX: &str = "/apfa";
/// The name of a metric of skep, and its name in APFA.
const METRICS: [(&str, &str); 7] = [
    ("skep_api_active_requests", "apfa_active_requests"),
    ("skep_api_request_duration_seconds", "apfa_response_time_seconds"),
    ("skep_api_requests_total", "apfa_requests_total"),
    ("skep_auth_failures_total", "apfa_auth_failure_total"),
    ("skep_cache_hits_total", "apfa_cache_hits_total"),
    ("skep_cache_misses_total", "apfa_cache_misses_total"),
    ("skep_errors_total", "apfa_errors_total"),
];
/// Why skep refuses some paths. They are no operations of the API document.
const REFUSED: [(&str, &[&str]); 5] = [
    ("skep has no market data", &["/apfa/market/{*rest}"]),
    (
        "skep does not have this stream: GET /v1/events has the events of a tenant",
        &["/apfa/ws/{*rest}", "/apfa/metrics/stream"],
    ),
    (
        "skep does not verify mail addresses: sign in",
        &["/apfa/register/resend-verification", "/apfa/register/verify/{token}"],
    ),
    ("skep does not rate or rewrite financial questions", &["/apfa/query/{*rest}"]),
    ("skep has no agents", &["/apfa/agents/retriever/{*rest}"]),
];

pub(super) fn operations() -> Operations {
    let mut routes = Operations::new()
        .with(handler!(health), Guards::OPEN.at_every_version())
        .with(handler!(agents), Guards::OPEN.at_every_version())
        .with(handler!(metrics), Guards::OPEN.at_every_version());
    for (reason, paths) in REFUSED {
        for path in paths {
            // The frontend repeats a request after a 5xx, and a 404 cannot have a reason.
            let refusal = any(async move || Problem::new(Code::Gone).detail(reason));
            routes = routes.undescribed(path, refusal, Guards::OPEN);
        }
    }
    routes
}

/// APFA: how is this node
#[utoipa::path(get, path = "/apfa/health", tag = "operations", operation_id = "operations_apfa_health",
    responses((status = 200, description = "`overall_status`, and the checks of `/health` as `components`", body = Value)))]
async fn health(app: App, _: NoQuery) -> Json<Value> {
    let checks = app.http_state.status.checks();
    let components = checks.iter().map(|check| {
        json!({"component": check.name, "status": status_of(std::slice::from_ref(check)),
            "metadata": {"detail": check.detail}})
    });
    let degraded = checks.iter().filter(|check| !check.ok).map(|check| check.name);
    Json(json!({
        "overall_status": status_of(&checks), "timestamp": base::clock::now().to_string(),
        "components": components.collect::<Value>(), "degraded_components": degraded.collect::<Value>(),
        "failed_components": [], "unknown_components": [], "not_configured_components": [],
    }))
}

/// APFA: the health of this node; skep has no agents
#[utoipa::path(get, path = "/apfa/agents/status", tag = "operations", operation_id = "operations_apfa_agents",
    responses((status = 200, description = "`overall_system_health`, and no `agents`", body = Value)))]
async fn agents(app: App, _: NoQuery) -> Json<Value> {
    Json(json!({"overall_system_health": status_of(&app.http_state.status.checks()), "agents": [],
        "response_time_ms": null, "timestamp": base::clock::now().to_string()}))
}

fn status_of(checks: &[Check]) -> &'static str {
    if checks.iter().all(|check| check.ok) { "healthy" } else { "degraded" }
}

/// APFA: metrics of this node under APFA's names
#[utoipa::path(get, path = "/apfa/metrics", tag = "operations", operation_id = "operations_apfa_metrics",
    responses((status = 200, description = "Prometheus text format", body = String, content_type = "text/plain")))]
async fn metrics(
    app: App,
    _: NoQuery,
) -> Result<([(HeaderName, &'static str); 1], String), Problem> {
    let families: Vec<_> =
        app.http_state.metrics.gather().into_iter().filter_map(renamed).collect();
    let text = TextEncoder::new().encode_to_string(&families).map_err(internal)?;
    Ok(([(CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text))
}

fn renamed(mut family: MetricFamily) -> Option<MetricFamily> {
    let (_, name) = METRICS.iter().find(|(own, _)| *own == family.name())?;
    family.set_name((*name).to_owned());
    let series: Vec<_> = family.take_metric().into_iter().filter_map(relabelled).collect();
    // The encoder refuses a metric without series.
    if series.is_empty() {
        return None;
    }
    family.set_metric(series);
    Some(family)
}

/// A series with APFA's labels; `None` if it counts a route outside of the prefix.
fn relabelled(mut series: Metric) -> Option<Metric> {
    let mut labels = series.take_label();
    for label in &mut labels {
        if label.name() == "route" {
            let endpoint = label.value().strip_prefix(PREFIX)?.to_owned();
            label.set_name("endpoint".to_owned());
            label.set_value(endpoint);
        } else if label.name() == "code" {
            label.set_name("type".to_owned());
        }
    }
    series.set_label(labels);
    Some(series)
}
