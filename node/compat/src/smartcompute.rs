//! `/smartcompute`: the analysis calls of `SmartCompute`, over [`analyses`]. A request is complete when it is
//! acknowledged, so the queue has only jobs of the type `analyze`.

use std::sync::Arc;

use analyses::sources::{FINDING, Kind, combined};
use analyses::{Analyze, Method, Optimize, Preferences, StoredAnalysis, Tuning, data};
use api::analyses::Analysis;
use axum::Extension;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use jiff::tz::Offset;
use protocol::Time;
use protocol::features::Feature;
use protocol::jobs::{JobType, Priority, Status};
use protocol::peer::Filter;
use protocol::records::{BadKey, Check, RecordId, RecordKey, Write};
use serde_json::{Value, json};
use web::app::App;
use web::auth::{Caller, JOBS_READ, JOBS_WRITE};
use web::context::Context;
use web::error::{HttpResult, Problem};
use web::json::{BodyDigests, FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::query::{Keyed, Segments};
use web::reads::{self, JobRange};

mod payments;
mod probes;

/// Keeps the ids and sources of these clients apart from those of `/v1`.
const PREFIX: &str = "smartcompute:";
const THREAT: &str = "threat_analysis";
const OPTIMIZATION: &str = "performance_optimization";
const PRIORITIES: [(&str, Priority); 4] = [
    ("low", Priority::Low),
    ("normal", Priority::Normal),
    ("high", Priority::High),
    ("critical", Priority::Urgent),
];
/// Open jobs that the status of the queue counts.
const JOBS_MAX: u32 = 1000;

pub(crate) fn operations() -> Operations {
    probes::operations()
        .merge(payments::operations())
        .with(handler!(analyze), Guards::closed_by(&[Feature::Analyses]))
        .with(handler!(status), Guards::READ)
        .with(handler!(queue), Guards::READ)
        .with(handler!(delete), Guards::WRITE)
}

struct Request {
    id: String,
    work: Work,
}

enum Work {
    Analyze(Analyze),
    Optimize(Optimize),
}

request_schemas!(Request = "SmartComputeRequest");

impl FromShape for Request {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let id = object.required("id", |id| id.text(1..=128));
        let types = [THREAT, "anomaly_detection", OPTIMIZATION].map(|name| (name, name));
        let name = object.required("type", |name| name.one_of(&types));
        let data = data(object);
        let priority =
            object.optional("priority", |word| word.one_of(&PRIORITIES)).unwrap_or_default();
        let metadata = object.optional("metadata", |metadata| {
            metadata.about("Its `source` names the baselines").json()
        });
        let at = object.optional("timestamp", |at| {
            at.about("The time of the event").example("2027-01-31T12:00:00Z").parsed(time)
        });
        let name = name?;
        let mut data = data?;
        let metadata = metadata.unwrap_or_default();
        let source = &metadata["source"];
        if !source.is_null() && !source.is_string() {
            object.mistake("metadata", "source must be a string");
        }
        let source = format!("{PREFIX}{name}:{}", source.as_str().unwrap_or("default"));
        let source = RecordKey::parse(&source)
            .map_err(|error| object.mistake("metadata", format!("source {error}")));
        let source = source.ok()?;
        if name == OPTIMIZATION {
            let preferences = preferences(object, &data)?;
            let work = Work::Optimize(Optimize { source, preferences, priority, at });
            return Some(Self { id: id?, work });
        }
        if let Some(at) = at {
            data.retain(|(name, _)| name != "at");
            data.push(("at".to_owned(), at.to_string().into()));
        }
        let kind = if name == THREAT { Kind::Threat } else { Kind::Anomaly };

        let work = Work::Analyze(Analyze { kind, source, data, priority });
        Some(Self { id: id?, work })
    }
}

/// The original writes its own times in UTC without an offset.
fn time(text: &str) -> Result<Time, &'static str> {
    let in_utc = || Offset::UTC.to_timestamp(text.parse().ok()?).ok();
    let at = text.parse::<jiff::Timestamp>().ok().or_else(in_utc);
    let unix_ms = at.and_then(|at| u64::try_from(at.as_millisecond()).ok());
    unix_ms.map(Time).ok_or("must be a time like 2027-01-31T12:00:00Z")
}

/// Reads the preferences in `data`, with the defaults of the original.
fn preferences(object: &Object<'_, '_>, data: &[(String, Value)]) -> Option<Preferences> {
    let share = |name: &str, default: f64| {
        let found = data.iter().find(|(field, value)| field == name && !value.is_null());
        let number = found.map_or(Some(default), |(_, value)| value.as_f64());
        let share = number.filter(|number| (0.0..=1.0).contains(number));
        if share.is_none() {
            object.mistake("data", format!("{name} must be a number, 0 to 1"));
        }
        share
    };
    let precision = share("precision_needed", 0.95);
    let speed = share("speed_priority", 0.5);
    Some(Preferences { precision: precision?, speed: speed? })
}

/// Submit an analysis; the same id replaces the earlier result
#[utoipa::path(post, path = "/smartcompute/analyze", tag = "facades",
    operation_id = "smartcompute_analyze",
    responses((status = 200, description = "`request_id`, `status` and `message`", body = Value)))]
async fn analyze(
    app: App,
    caller: Caller<JOBS_WRITE>,
    Extension(context): Extension<Arc<Context>>,
    body: Json<Request>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let Request { id, work } = body.value;
    let key = key(&id).map_err(|error| Problem::invalid("/id", error.to_string()))?;
    let written = match work {
        Work::Analyze(analyze) => {
            let (written, analysis) =
                analyze.run(&app, &caller, key, &write, StatusCode::OK).await?;
            for ignored in analysis.assessment.ignored {
                context.note_ignored(&format!("/data/{}", ignored.field));
            }
            written
        }
        Work::Optimize(optimize) => optimize.run(&app, &caller, key, &write).await?,
    };
    let message = format!("Analysis request {id} queued for processing");
    Ok(written.respond(
        StatusCode::OK,
        &json!({"request_id": id, "status": "queued", "message": message}),
    ))
}

/// The result of an analysis
#[utoipa::path(get, path = "/smartcompute/status/{id}", tag = "facades",
    operation_id = "smartcompute_status",
    params(("id" = String, Path, description = "The request")),
    responses((status = 200, description = "The request with its `result`", body = Value)))]
async fn status(app: App, caller: Caller<JOBS_READ>, path: Keyed<String>) -> HttpResult {
    let Segments((id,)) = path?;
    let found = app.find(caller.tenant, key(&id).map_err(|_| Problem::not_found())?).await?;
    let (StoredAnalysis { analysis, processing_ms, tuning, .. }, _) =
        found.ok_or_else(Problem::not_found)?;
    let mut result = tuning.map_or_else(|| finding(&analysis), recommendation);
    result["processing_time_ms"] = processing_ms.into();
    let confidence = tuning.is_none().then_some(analysis.assessment.confidence);
    let body = json!({
        "request_id": id, "type": analysis.source.split(':').nth(1), "status": analysis.status, "result": result,
        "processing_time_ms": processing_ms, "timestamp": analysis.at, "completed_at": analysis.created_at,
        "confidence": confidence,
    });
    Ok(axum::Json(body).into_response())
}

fn finding(Analysis { kind, assessment, .. }: &Analysis) -> Value {
    let is_threat = kind == Kind::Threat.name();
    // These clients know no `learning`, and expect the weights of rules from the first event on.
    let score = if is_threat { combined(&assessment.indicators) } else { assessment.score };
    let reasons = assessment.indicators.iter().filter(|one| is_threat || one.weight >= FINDING);
    let names: Vec<_> = reasons.map(|indicator| &indicator.name).collect();
    json!({
        format!("{kind}_detected"): score >= FINDING, format!("{kind}_score"): score, "indicators": names,
        "analysis_type": format!("{kind}_detection"), "verdict": assessment.verdict, "ignored": assessment.ignored,
    })
}

/// Speed and accuracy depend on the caller's texts, which this request lacks, so it has no figures for them.
fn recommendation(Tuning { method, is_thorough, is_reranked }: Tuning) -> Value {
    let depth = if is_thorough { "thorough" } else { "fast" };
    let mode = if method == Method::FastApproximation { "text" } else { "hybrid" };
    json!({
        "method": method, "speedup": null, "accuracy": null, "optimization_applied": false,
        "recommended": {"scan": {"options": {"depth": depth}}, "search": {"mode": mode, "rerank": is_reranked}},
    })
}

/// The tenant's open jobs of the type `analyze`
#[utoipa::path(get, path = "/smartcompute/queue/status", tag = "facades",
    operation_id = "smartcompute_queue",
    responses((status = 200, description = "`queue_size`, `processing_jobs` and `next_jobs`", body = Value)))]
async fn queue(app: App, caller: Caller<JOBS_READ>) -> HttpResult {
    let range = JobRange { tenant: caller.tenant, after: None, limit: JOBS_MAX, ascending: false };
    let filter = Filter { statuses: vec![Status::Queued, Status::Running], ..Filter::default() };
    let read = reads::find_jobs_by_details(range, filter, Some(JobType::Analyze), None);
    Ok(app.fetch(read).await?.render(|page, _| {
        let (mut queued, running): (Vec<_>, Vec<_>) =
            page.jobs.iter().partition(|job| job.status == Status::Queued);
        queued.sort_by_key(|job| job.priority());
        let next = queued.iter().rev().take(5);
        let next: Value =
            next.map(|job| json!({"id": job.id.to_string(), "type": "analyze"})).collect();
        json!({"queue_size": queued.len(), "processing_jobs": running.len(), "next_jobs": next})
    }))
}

/// Delete the result of an analysis
#[utoipa::path(delete, path = "/smartcompute/jobs/{id}", tag = "facades",
    operation_id = "smartcompute_delete",
    params(("id" = String, Path, description = "The request")),
    responses((status = 200, description = "A `message`", body = Value)))]
async fn delete(app: App, caller: Caller<JOBS_WRITE>, path: Keyed<String>) -> HttpResult {
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    let Segments((id,)) = path?;
    let record = RecordId::of::<StoredAnalysis>(key(&id).map_err(|_| Problem::not_found())?);
    let checks = vec![(record.clone(), Check::Exists)];
    let written = app.transact(&caller, checks, vec![Write::Delete(record)], &write).await?;
    Ok(written.respond(StatusCode::OK, &json!({"message": format!("Job result {id} deleted")})))
}

fn key(id: &str) -> Result<RecordKey, BadKey> {
    RecordKey::parse(&format!("{PREFIX}{id}"))
}
