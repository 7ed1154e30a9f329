//! The health and the metrics of a node under the names of Anno. No credential, no data of tenants.

use axum::extract::State;
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;
use web::app::App;
use web::error::{Problem, internal};
use web::health;
use web::operations::{Guards, Operations, handler};
use web::query::NoQuery;

const REQUESTS: &str = "skep_api_requests_total";

/// The fields of `/health`, and those of Anno.
#[derive(Serialize, ToSchema)]
struct AnnoHealth {
    #[serde(flatten)]
    native: health::Health,
    #[serde(flatten)]
    unmeasured: AnnoStatistics,
}

/// The sections of Anno's health with figures that skep does not measure. All are `null`.
#[derive(Default, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct AnnoStatistics {
    metrics: Value,
    cache: Value,
    robots: Value,
    rate_limit: Value,
    http: Value,
    summary: Value,
}

/// A counter of Anno that is the sum of series of a native counter.
struct Counter {
    name: &'static str,
    native: &'static str,
    /// The values of the label `route`; empty for all series.
    routes: &'static [&'static str],
}

const COUNTERS: [Counter; 5] = [
    Counter {
        name: "anno_fetch_total",
        native: REQUESTS,
        routes: &["/anno/v1/content/fetch", "/anno/v1/content/batch-fetch"],
    },
    Counter {
        name: "anno_ai_rag_queries_total",
        native: REQUESTS,
        routes: &["/anno/v1/semantic/rag"],
    },
    Counter {
        name: "anno_ai_vector_searches_total",
        native: REQUESTS,
        routes: &["/anno/v1/semantic/search", "/anno/v1/semantic/rag"],
    },
    Counter {
        name: "anno_security_auth_failures_total",
        native: "skep_auth_failures_total",
        routes: &[],
    },
    Counter {
        name: "anno_security_rate_limit_exceeded_total",
        native: "skep_rate_limit_hits_total",
        routes: &[],
    },
];

pub(super) fn operations() -> Operations {
    Operations::new()
        .with(handler!(status), Guards::OPEN.at_every_version())
        .with(handler!(metrics), Guards::OPEN.at_every_version())
}

/// How is this node, for clients of Anno
#[utoipa::path(get, path = "/anno/health", tag = "operations", operation_id = "operations_anno_health",
    responses((status = 200, description = "The fields of `/health`, and those of Anno as `null`", body = AnnoHealth)))]
async fn status(app: App, query: NoQuery) -> axum::Json<AnnoHealth> {
    let native = health::health(State(app.http_state.clone()), query).await.0;
    AnnoHealth { native, unmeasured: AnnoStatistics::default() }.into()
}

/// Metrics of this node under the names of Anno
#[utoipa::path(get, path = "/anno/metrics", tag = "operations", operation_id = "operations_anno_metrics",
    responses((status = 200, description = "Prometheus text format", body = String, content_type = "text/plain")))]
async fn metrics(app: App, _: NoQuery) -> Result<String, Problem> {
    let page = app.http_state.metrics.render().map_err(internal)?;
    Ok(COUNTERS.iter().map(|counter| counter.render(&page)).collect())
}

impl Counter {
    /// The lines of this counter, from the page of native metrics.
    fn render(&self, page: &str) -> String {
        let value = |line: &str| {
            let rest =
                line.strip_prefix(self.native).filter(|rest| rest.starts_with(['{', ' ']))?;
            let (labels, value) = rest.rsplit_once(' ')?;
            let has = |route: &&str| labels.contains(&format!("route=\"{route}\""));
            let is_counted = self.routes.is_empty() || self.routes.iter().any(has);
            value.parse::<u64>().ok().filter(|_| is_counted)
        };
        let sum: u64 = page.lines().filter_map(value).sum();
        format!("# TYPE {0} counter\n{0} {sum}\n", self.name)
    }
}
