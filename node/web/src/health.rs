//! Probes of a node: is it alive, is it ready, does it take traffic, and which version is it. No credential, no secrets.

use axum::Json;
use axum::extract::{FromRef, State};
use axum::http::HeaderName;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use raft::boxed;
use serde::Serialize;
use utoipa::ToSchema;

use crate::context::HttpState;
use crate::error::{Code, Problem};
use crate::operations::{Guards, Operations, handler};
use crate::query::{FromQuery, NoQuery, Parameters, Query};
use crate::report::{ProtocolVersions, Report};
use crate::status::Check;

const TEXT: &str = "text/plain; version=0.0.4; charset=utf-8";
/// Renamed checks: the name, and the earlier name, under which responses list them, too.
const EARLIER_CHECKS: [(&str, &str); 1] = [("not_stopping", "staying")];

/// Response of `/readyz`; only `?verbose` adds fields to the status. For a node that is not ready, the problem has
/// these fields in its member `report`.
#[derive(Debug, Serialize, ToSchema)]
pub struct Ready {
    /// Always `ready`: a node that is not ready responds with a problem.
    status: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    checks: Option<Vec<Check>>,
    #[serde(flatten)]
    report: Option<Report>,
}

/// Response of `/health`, with all fields that existing clients read.
#[derive(Debug, Serialize, ToSchema)]
pub struct Health {
    /// `healthy` or `degraded`.
    status: &'static str,
    /// Whether `/readyz` responds with 200, for older clients.
    ready: bool,
    service: &'static str,
    version: &'static str,
    #[serde(with = "rfc3339")]
    #[schema(value_type = String, format = DateTime)]
    timestamp: jiff::Timestamp,
    checks: Vec<Check>,
}

/// Response of `/version`.
#[derive(Debug, Serialize, ToSchema)]
pub struct Version {
    name: &'static str,
    version: &'static str,
    /// The protocol versions of the cluster and of this build.
    protocol_versions: ProtocolVersions,
    /// Earlier name of `protocol_versions`.
    #[schema(deprecated)]
    wire: ProtocolVersions,
    /// Time on the node's clock.
    #[serde(with = "rfc3339")]
    #[schema(value_type = String, format = DateTime)]
    time: jiff::Timestamp,
}

/// Query of `/readyz`: whether to include the report of the node.
struct Verbose(bool);

impl FromQuery for Verbose {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let verbose = parameters.flag("verbose");
        parameters.about("verbose", "List each check, and how the node is");
        Some(Self(verbose))
    }
}

/// The routes of this file. They also serve as the example for describing a handler.
pub fn operations<S: Clone + Send + Sync + 'static>() -> Operations<S>
where
    HttpState: FromRef<S>,
{
    Operations::new()
        .with(handler!(livez), Guards::OPEN.at_every_version())
        .with(handler!(readyz), Guards::OPEN.at_every_version())
        .with(handler!(trafficz), Guards::OPEN.at_every_version())
        .with(handler!(health), Guards::OPEN.at_every_version())
        .with(handler!(version), Guards::OPEN.at_every_version())
        .with(handler!(metrics), Guards::OPEN.at_every_version())
}

/// Is the process alive
#[utoipa::path(get, path = "/livez", tag = "operations",
    operation_id = "operations_livez", responses(
    (status = 200, description = "The process answers", body = String, content_type = "text/plain"),
))]
async fn livez(_: NoQuery) -> &'static str {
    "ok\n"
}

/// Does this node take work
#[utoipa::path(get, path = "/readyz", tag = "operations",
    operation_id = "operations_readyz",
    params(Query<Verbose>),
    responses(
        (status = 200, description = "Ready", body = Ready),
        (status = 503, response = crate::openapi::ProblemResponse),
    ))]
async fn readyz(State(http_state): State<HttpState>, query: Query<Verbose>) -> Response {
    let checks = http_state.status.checks();
    let Query(Verbose(verbose)) = query;
    let report = || http_state.status.report().filter(|_| verbose);
    if let Err(problem) = all_hold(&checks) {
        // The report matters most when the node is not ready.
        let report = report().and_then(|report| serde_json::to_value(report).ok());
        return problem.report(report).into_response();
    }
    let checks = verbose.then(|| under_all_names(checks));
    Json(Ready { status: "ready", checks, report: report() }).into_response()
}

/// Should a load balancer send requests to this node
#[utoipa::path(get, path = "/trafficz", tag = "operations",
    operation_id = "operations_trafficz",
    responses(
        (status = 200, description = "Yes, even if some shards lack a leader", body = String,
            content_type = "text/plain"),
        (status = 503, response = crate::openapi::ProblemResponse),
    ))]
async fn trafficz(
    State(http_state): State<HttpState>,
    _: NoQuery,
) -> Result<&'static str, Problem> {
    all_hold(&http_state.status.traffic_checks()).map(|()| "ok\n")
}

fn all_hold(checks: &[Check]) -> Result<(), Problem> {
    let failed = checks.iter().filter(|check| !check.ok);
    let failed: Vec<_> = failed.map(|check| format!("{}: {}", check.name, check.detail)).collect();
    if failed.is_empty() {
        return Ok(());
    }
    Err(Problem::new(Code::NotReady).detail(failed.join("; ")))
}

fn under_all_names(mut checks: Vec<Check>) -> Vec<Check> {
    for (name, earlier) in EARLIER_CHECKS {
        let renamed = checks.iter().find(|check| check.name == name).cloned();
        checks.extend(renamed.map(|check| Check { name: earlier, ..check }));
    }
    checks
}

/// How is this node
#[utoipa::path(get, path = "/health", tag = "operations",
    operation_id = "operations_health", responses(
    (status = 200, description = "The node answers; `status` says how it is", body = Health),
))]
#[boxed]
pub async fn health(State(http_state): State<HttpState>, _: NoQuery) -> Json<Health> {
    let checks = http_state.status.checks();
    let ready = checks.iter().all(|check| check.ok);
    Json(Health {
        status: if ready { "healthy" } else { "degraded" },
        ready,
        service: "skep",
        version: env!("CARGO_PKG_VERSION"),
        timestamp: jiff::Timestamp::now(),
        checks: under_all_names(checks),
    })
}

/// Which build is this
#[utoipa::path(get, path = "/version", tag = "operations",
    operation_id = "operations_version", responses(
    (status = 200, description = "Name, version, versions of the wire, and the clock", body = Version),
))]
async fn version(State(http_state): State<HttpState>, _: NoQuery) -> Json<Version> {
    let versions = http_state.status.wire();
    Json(Version {
        name: "skep",
        version: env!("CARGO_PKG_VERSION"),
        protocol_versions: versions,
        wire: versions,
        time: jiff::Timestamp::now(),
    })
}

mod rfc3339 {
    use jiff::Timestamp;
    use serde::Serializer;

    /// Milliseconds and `Z`, like all times of the API.
    pub(super) fn serialize<S: Serializer>(
        at: &Timestamp,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&format_args!("{at:.3}"))
    }
}

/// Metrics of this node for Prometheus
#[utoipa::path(get, path = "/metrics", tag = "operations",
    operation_id = "operations_metrics", responses(
    (status = 200, description = "Prometheus text format", body = String, content_type = "text/plain"),
))]
async fn metrics(
    State(http_state): State<HttpState>,
    _: NoQuery,
) -> Result<([(HeaderName, &'static str); 1], String), Problem> {
    let failed = |_cause| Problem::new(Code::Internal);
    let text = http_state.metrics.render().map_err(failed)?;
    Ok(([(CONTENT_TYPE, TEXT)], text))
}
