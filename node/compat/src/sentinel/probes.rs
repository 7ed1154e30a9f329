//! The routes of `SentinelDF` that need no credential: name, health, configuration and metrics.

use std::sync::LazyLock;
use std::time::Instant;

use actors::verdict::QUARANTINE_AT;
use axum::Json;
use serde_json::{Value, json};
use web::app::App;
use web::error::HttpResult;
use web::metrics::Alias;
use web::operations::{Guards, Operations, handler};
use web::query::NoQuery;

const METRICS: &[Alias] = &[
    Alias { native: "api_active_requests", foreign: "sentineldf_api_active_requests" },
    Alias {
        native: "api_request_duration_seconds",
        foreign: "sentineldf_api_request_duration_seconds",
    },
    Alias { native: "api_requests_total", foreign: "sentineldf_api_requests_total" },
    Alias { native: "build_info", foreign: "sentineldf_system_info" },
    Alias { native: "cache_hits_total", foreign: "sentineldf_cache_hits_total" },
    Alias { native: "cache_misses_total", foreign: "sentineldf_cache_misses_total" },
    Alias { native: "cache_size_bytes", foreign: "sentineldf_cache_size_bytes" },
    Alias { native: "documents_scanned_total", foreign: "sentineldf_documents_scanned_total" },
    Alias { native: "errors_total", foreign: "sentineldf_errors_total" },
    Alias {
        native: "inference_duration_seconds",
        foreign: "sentineldf_inference_duration_seconds",
    },
    Alias {
        native: "job_processing_duration_seconds",
        foreign: "sentineldf_job_processing_duration_seconds",
    },
    Alias { native: "job_queue_depth", foreign: "sentineldf_job_queue_depth" },
    Alias { native: "jobs_completed_total", foreign: "sentineldf_jobs_completed_total" },
    Alias { native: "proposal_duration_seconds", foreign: "sentineldf_db_query_duration_seconds" },
    Alias { native: "rate_limit_hits_total", foreign: "sentineldf_rate_limit_hits_total" },
    Alias { native: "worker_active_tasks", foreign: "sentineldf_worker_active_tasks" },
    Alias {
        native: "worker_task_duration_seconds",
        foreign: "sentineldf_worker_task_duration_seconds",
    },
];
const LABELS: &[Alias] = &[
    Alias { native: "route", foreign: "endpoint" },
    Alias { native: "code", foreign: "error_type" },
];

static STARTED: LazyLock<Instant> = LazyLock::new(Instant::now);

/// The routes of this file. The uptime counts from this call.
pub(super) fn operations() -> Operations {
    LazyLock::force(&STARTED);
    Operations::new()
        .with(handler!(root), Guards::OPEN.at_every_version())
        .with(handler!(health), Guards::OPEN.at_every_version())
        .with(handler!(config), Guards::OPEN.at_every_version())
        .with(handler!(metrics), Guards::OPEN.at_every_version())
}

/// The name of the service, for clients of `SentinelDF`
#[utoipa::path(get, path = "/sentineldf/", tag = "operations", operation_id = "operations_sentineldf_root",
    responses((status = 200, description = "`service`, `version`, `status` and `docs`", body = Value)))]
async fn root(_: NoQuery) -> Json<Value> {
    let version = env!("CARGO_PKG_VERSION");
    Json(
        json!({"service": "SentinelDF API", "version": version, "status": "running", "docs": "/docs/"}),
    )
}

/// How is this node, for clients of `SentinelDF`
#[utoipa::path(get, path = "/sentineldf/health", tag = "operations", operation_id = "operations_sentineldf_health",
    responses((status = 200, description = "`status` is `ok` or `degraded`", body = Value)))]
async fn health(app: App, _: NoQuery) -> Json<Value> {
    let is_ready = app.http_state.status.checks().iter().all(|check| check.ok);
    let status = if is_ready { "ok" } else { "degraded" };
    Json(json!({
        "status": status, "uptime_seconds": STARTED.elapsed().as_secs_f64(),
        "version": env!("CARGO_PKG_VERSION"), "timestamp": base::clock::now().to_string(),
        "python_version": "", "installed": [],
    }))
}

/// The risk from which a document is quarantined
#[utoipa::path(get, path = "/sentineldf/config", tag = "operations", operation_id = "operations_sentineldf_config",
    responses((status = 200, description = "`risk_quarantine_threshold`", body = Value)))]
async fn config(_: NoQuery) -> Json<Value> {
    Json(
        json!({"risk_quarantine_threshold": QUARANTINE_AT, "heuristic_weight": null, "embedding_weight": null}),
    )
}

/// Metrics of this node under the names of `SentinelDF`
#[utoipa::path(get, path = "/sentineldf/metrics", tag = "operations", operation_id = "operations_sentineldf_metrics",
    responses((status = 200, description = "Prometheus text format", body = String, content_type = "text/plain")))]
async fn metrics(app: App, _: NoQuery) -> HttpResult {
    app.http_state.metrics.page_as(METRICS, LABELS)
}
