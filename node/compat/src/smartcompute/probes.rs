//! The routes of `SmartCompute` that need no credential: health and metrics.

use axum::Json;
use axum::extract::State;
use serde_json::{Value, json};
use web::app::App;
use web::error::HttpResult;
use web::metrics::Alias;
use web::operations::{Guards, Operations, handler};
use web::query::NoQuery;

const METRICS: &[Alias] = &[
    Alias { native: "analyses_total", foreign: "smartcompute_analysis_requests_total" },
    Alias { native: "analysis_anomaly_score", foreign: "smartcompute_anomaly_score" },
    Alias {
        native: "analysis_duration_seconds",
        foreign: "smartcompute_analysis_duration_seconds",
    },
    Alias { native: "analysis_threats_total", foreign: "smartcompute_threat_detections_total" },
    Alias { native: "api_request_duration_seconds", foreign: "http_request_duration_seconds" },
    Alias { native: "api_requests_total", foreign: "http_requests_total" },
    Alias { native: "build_info", foreign: "smartcompute_app_info_info" },
    Alias { native: "errors_total", foreign: "smartcompute_errors_total" },
    Alias { native: "job_queue_depth", foreign: "smartcompute_analysis_queue_size" },
    Alias { native: "proposal_duration_seconds", foreign: "database_query_duration_seconds" },
];
const LABELS: &[Alias] = &[
    Alias { native: "code", foreign: "error_type" },
    Alias { native: "route", foreign: "endpoint" },
    Alias { native: "type", foreign: "analysis_type" },
];

pub(super) fn operations() -> Operations {
    Operations::new()
        .with(handler!(health), Guards::OPEN.at_every_version())
        .with(handler!(metrics), Guards::OPEN.at_every_version())
}

/// How is this node, for clients of `SmartCompute`
#[utoipa::path(get, path = "/smartcompute/health", tag = "operations",
    operation_id = "operations_smartcompute_health",
    responses((status = 200, description = "The fields of `/health`, and an empty queue", body = Value)))]
async fn health(app: App, query: NoQuery) -> Json<Value> {
    let Json(health) = web::health::health(State(app.http_state.clone()), query).await;
    let mut fields = json!(health);
    // A request of this interface is complete when it is acknowledged.
    fields["queue_size"] = 0.into();
    fields["processing_jobs"] = 0.into();
    Json(fields)
}

/// Metrics of this node under the names of `SmartCompute`
#[utoipa::path(get, path = "/smartcompute/metrics", tag = "operations",
    operation_id = "operations_smartcompute_metrics",
    responses((status = 200, description = "Prometheus text format", body = String, content_type = "text/plain")))]
async fn metrics(app: App, _: NoQuery) -> HttpResult {
    app.http_state.metrics.page_as(METRICS, LABELS)
}
