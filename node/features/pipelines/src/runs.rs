//! `/v1/runs`: starts, shows, cancels and retries the runs of pipelines.

use api::List;
use api::pipelines::{PipelineRun, RejectedDocument, RunStatus};
use api::records::DeletedRecord;
use axum::Extension;
use axum::http::header::LOCATION;
use axum::http::{HeaderValue, StatusCode};
use axum::response::IntoResponse as _;
use base::clock;
use jobs::copies::ErasedSource;
use jobs::runs::{Guard, NewInput, Pipeline, Run};
use protocol::documents::ExternalId;
use protocol::features::Feature;
use protocol::records::{Check, RecordId, RecordKey, Transaction, Write};
use protocol::{TenantId, Time};
use web::admission::Admitted;
use web::app::App;
use web::auth::{Caller, JOBS_READ, JOBS_WRITE};
use web::error::{Code, HttpResult, Problem, internal};
use web::grants::Viewpoint;
use web::idempotency::IdempotentWrite;
use web::json::{BodyDigests, Empty, FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::optimistic::{Cost, replacing};
use web::query::{Consistency, FromQuery, Keyed, Order, Page, Parameters, Query, Read, key};
use web::quoted::Quoted;
use web::{closed, memory};

use crate::definitions::check_caller;
use crate::options::ATTEMPTS_MAX;
use crate::{flow, progress};

const LIST: &str = "/v1/runs";
const ONE: &str = "/v1/runs/{id}";

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(start), Guards::closed_by(&[Feature::Pipelines]))
        .with(handler!(list), Guards::READ)
        .with(handler!(get), Guards::READ)
        .with(handler!(delete), Guards::WRITE)
        .with(handler!(rejected), Guards::READ)
        .with(handler!(cancel), Guards::WRITE)
        .with(handler!(retry), Guards::closed_by(&[Feature::Pipelines]))
}

/// Body of a request to start a run.
#[derive(Debug)]
struct Start(NewInput);

/// Body of a retry, with its field `force`.
#[derive(Debug)]
struct Retry(bool);

request_schemas!(Start = "StartRun", Retry = "RetryRun");

impl FromShape for Start {
    const BODY_BYTES_MAX: usize = 64 << 20;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        Some(Self(NewInput::read(object)))
    }
}

impl FromShape for Retry {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let about = "A step that has rejected too many documents completes without them; a store prunes beyond its guard";
        Some(Self(object.optional("force", |flag| flag.about(about).boolean()).unwrap_or(false)))
    }
}

/// Start a run of a pipeline
#[utoipa::path(post, path = "/v1/pipelines/{name}/runs", tag = "pipelines", operation_id = "pipelines_run",
    params(("name" = String, Path, description = "The pipeline")),
    responses((status = 202, description = "The run; it survives the loss of any node", body = PipelineRun)))]
async fn start(app: App, caller: Caller<JOBS_WRITE>, path: Keyed, body: Json<Start>) -> HttpResult {
    check_caller(&caller)?;
    closed::check(caller.key(), [Feature::Jobs].into_iter().collect())?;
    let write = caller.idempotent_write(body.digests);
    let name = key(path)?;
    let Start(input) = body.value;
    caller.check_size(0, body.digests.bytes)?;
    let (written, shown): (_, PipelineRun) =
        match caller.admit(&app, &write, input.demand()).await? {
            Admitted::Repeated(first) => {
                let sealed = first.replayed.clone().flatten().ok_or_else(|| internal(()))?;
                (*first, serde_json::from_str(&app.unseal(&write, &sealed)?).map_err(internal)?)
            }
            Admitted::Work(grant) => {
                let found = app.find::<Pipeline>(caller.tenant, name).await?;
                let (pipeline, _) = found.ok_or_else(Problem::not_found)?;
                pipeline.check_input(input.kind())?;
                let input = input.store(&app, &caller, grant, &pipeline).await?;
                let today = today(&app, caller.tenant).await?;
                let run = Run::new(pipeline, input, caller.key().map(|key| key.key), today);
                let decide = || async { Ok((replacing(&run, 0)?, run.shown())) };
                let terms = (StatusCode::ACCEPTED, Cost::Units(0));
                app.commit_decision(&caller, &write, terms, decide).await?
            }
        };
    let location = HeaderValue::try_from(format!("{LIST}/{}", shown.id)).map_err(internal)?;
    let mut response = written.respond(StatusCode::ACCEPTED, &shown);
    response.headers_mut().insert(LOCATION, location);
    Ok(response)
}

/// The date in the time zone of a tenant.
async fn today(app: &App, tenant: TenantId) -> Result<String, Problem> {
    let (tenant, _) = app.fetch(web::reads::tenant(tenant)).await?.value;
    let mut now = protocol::CommandTime::at(clock::now());
    now.offset = base::calendar::offset(tenant.time_zone.as_ref(), now.time);
    Ok(protocol::time::date(now.day()))
}

/// Query of the list.
#[derive(Debug)]
struct Listing {
    pipeline: Option<RecordKey>,
    page: Page,
}

impl FromQuery for Listing {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let pipeline = parameters.parsed("pipeline", RecordKey::parse);
        parameters.about("pipeline", "Only the runs of this one");
        Some(Self { pipeline, page: Page::read(parameters) })
    }
}

/// Runs of the tenant, without the progress of their open jobs
#[utoipa::path(get, path = LIST, tag = "runs", operation_id = "runs_list",
    params(Query<Read<Listing>>),
    responses((status = 200, description = "A page", body = List<PipelineRun>)))]
async fn list(
    app: App,
    caller: Caller<JOBS_READ>,
    Query(Read { query: Listing { pipeline, page }, consistency }): Query<Read<Listing>>,
) -> HttpResult {
    let page = Read { query: page, consistency };
    app.list_records::<Run>(caller.tenant, pipeline.map(Run::of_pipeline), page).await
}

/// One run, with the present counts of its steps
#[utoipa::path(get, path = ONE, tag = "runs", operation_id = "runs_get",
    params(("id" = String, Path, description = "The run")),
    responses((status = 200, description = "The run", body = PipelineRun)))]
async fn get(app: App, caller: Caller<JOBS_READ>, path: Keyed) -> HttpResult {
    let id = RecordId::of::<Run>(key(path)?);
    let (record, served) = app.record(caller.tenant, id, Consistency::Linearizable).await?;
    let run = record.value().map_err(internal)?;
    let shown = progress::shown(&app, caller.tenant, &run).await?;
    Ok((Extension(served), axum::Json(shown)).into_response())
}

/// The documents that the steps of a run have quarantined or failed
#[utoipa::path(get, path = "/v1/runs/{id}/rejected", tag = "runs", operation_id = "runs_rejected",
    params(("id" = String, Path, description = "The run"), Query<Page>),
    responses((status = 200, description = "A page, in the order of the steps", body = List<RejectedDocument>)))]
async fn rejected(
    app: App,
    caller: Caller<JOBS_READ>,
    path: Keyed,
    Query(page): Query<Page>,
) -> Result<axum::Json<List<RejectedDocument>>, Problem> {
    let (run, _) = find(&app, caller.tenant, &key(path)?).await?;
    let cursors = app.cursors()?;
    let scope = format!("{} {}", caller.tenant, run.id);
    let cursor = page.after(&cursors, &scope, "rejected")?.and_then(|bytes| bytes.try_into().ok());
    let skipped = cursor.map_or(0, u32::from_be_bytes) as usize;
    let bytes: u64 = run.steps.iter().filter_map(|step| step.rejected).map(|blob| blob.bytes).sum();
    let _memory = memory::for_read(caller.tenant, bytes as usize).await?;
    let mut all = Vec::new();
    for step in &run.steps {
        all.extend(flow::rejected(&app, caller.tenant, step).await?);
    }
    if page.order == Order::Descending {
        all.reverse();
    }
    let end = skipped + page.limit;
    let next = (end < all.len())
        .then(|| page.next(&cursors, &scope, "rejected", &(end as u32).to_be_bytes()));
    let viewpoint = caller.viewpoint();
    let mut shown = Vec::new();
    for mut rejected in all.into_iter().take(end).skip(skipped) {
        // The document might have been stored with a restriction.
        if viewpoint.limited_to().is_some()
            || is_erased(&app, caller.tenant, &run, &rejected).await?
        {
            rejected.passages.clear();
            rejected.sha256 = None;
        }
        if !is_hidden(&app, &viewpoint, &run, &rejected.id).await? {
            shown.push(rejected);
        }
    }
    Ok(axum::Json(List::new(shown, next)))
}

/// Whether the passages of a document quote the source of an erased one.
async fn is_erased(
    app: &App,
    tenant: TenantId,
    run: &Run,
    rejected: &RejectedDocument,
) -> Result<bool, Problem> {
    for key in run.external_keys(&rejected.id) {
        if !rejected.passages.is_empty() && app.find::<ErasedSource>(tenant, key).await?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether a run stores the input with this id as a document that the caller does not see.
async fn is_hidden(app: &App, viewpoint: &Viewpoint, run: &Run, id: &str) -> Result<bool, Problem> {
    let Some(reader) = viewpoint.reader() else { return Ok(false) };
    let mut collections = run
        .steps
        .iter()
        .filter_map(|step| RecordKey::parse(step.definition.options.collection.as_deref()?).ok());
    if collections.any(|name| reader.reach.closes(Some(&name))) {
        return Ok(true);
    }
    for key in run.external_keys(id) {
        let Some((external, _)) = app.find::<ExternalId>(viewpoint.tenant, key).await? else {
            continue;
        };
        if !viewpoint.sees_all(app, &Quoted([external.document.to_string()].into())).await? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Cancel a run that is running or has failed, and erase its inputs; documents that it has stored stay
#[utoipa::path(post, path = "/v1/runs/{id}/cancel", tag = "runs", operation_id = "runs_cancel",
    params(("id" = String, Path, description = "The run")),
    responses((status = 200, description = "It is cancelled", body = PipelineRun),
        (status = 409, response = ProblemResponse)))]
async fn cancel(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed,
    body: Json<Empty>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let cancel = |run: &mut Run, now| {
        if run.status == RunStatus::Completed {
            return Err(conflict("the run has completed"));
        }
        run.cancel(now);
        Ok(())
    };
    change(&app, &caller, path, &write, (StatusCode::OK, Cost::Free), cancel).await
}

/// Repeat what has failed in a run; from now on it counts for the key of this request
#[utoipa::path(post, path = "/v1/runs/{id}/retry", tag = "runs", operation_id = "runs_retry",
    params(("id" = String, Path, description = "The run, which has failed")),
    responses((status = 202, description = "It is running", body = PipelineRun),
        (status = 409, response = ProblemResponse)))]
async fn retry(app: App, caller: Caller<JOBS_WRITE>, path: Keyed, body: Json<Retry>) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let Retry(is_forced) = body.value;
    let retry = |run: &mut Run, now| {
        if run.status != RunStatus::Failed {
            return Err(conflict("only a run that has failed can be retried"));
        }
        // The erasure begins when the run is due, and takes several log entries.
        if run.input.is_none() || run.due.is_none_or(|due| due <= now) {
            return Err(conflict("the inputs of the run are erased: start a new run"));
        }
        for step in run.steps.iter_mut().filter(|step| step.status == RunStatus::Failed) {
            if is_forced && step.is_stopped_by_gate {
                step.status = RunStatus::Completed;
            } else if step.attempts >= ATTEMPTS_MAX {
                return Err(conflict(&format!("a step has had {ATTEMPTS_MAX} attempts")));
            } else {
                step.status = RunStatus::Pending;
                step.ended_at = None;
            }
            step.error = None;
        }
        run.status = RunStatus::Running;
        run.ended_at = None;
        run.begun_at = None;
        if is_forced && run.guard == Guard::Tripped {
            run.guard = Guard::Lifted;
        }
        run.key = caller.key().map(|key| key.key).or(run.key);
        Ok(())
    };
    change(&app, &caller, path, &write, (StatusCode::ACCEPTED, Cost::Units(0)), retry).await
}

/// Changes a run, and makes it due.
async fn change(
    app: &App,
    caller: &Caller<JOBS_WRITE>,
    path: Keyed,
    write: &IdempotentWrite,
    terms @ (status, _): (StatusCode, Cost),
    change: impl Fn(&mut Run, Time) -> Result<(), Problem>,
) -> HttpResult {
    check_caller(caller)?;
    let id = key(path)?;
    let decide = || async {
        let (mut run, version) = find(app, caller.tenant, &id).await?;
        let now = clock::now();
        change(&mut run, now)?;
        run.due = Some(now);
        Ok((replacing(&run, version)?, run.shown()))
    };
    let (written, shown) = match app.commit_decision(caller, write, terms, decide).await {
        // The first request with this Idempotency-Key may have caused the conflict.
        Err(problem) if problem.code() == Code::Conflict => {
            let first = app.first_decision(Problem::not_found(), caller.tenant, write).await;
            first.map_err(|other| if other.code() == Code::NotFound { problem } else { other })?
        }
        committed => committed?,
    };
    Ok(written.respond(status, &shown))
}

/// Delete a run whose inputs are erased
#[utoipa::path(delete, path = ONE, tag = "runs", operation_id = "runs_delete",
    params(("id" = String, Path, description = "The run")),
    responses((status = 200, description = "It is deleted", body = DeletedRecord),
        (status = 409, response = ProblemResponse)))]
async fn delete(app: App, caller: Caller<JOBS_WRITE>, path: Keyed) -> HttpResult {
    check_caller(&caller)?;
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    let id = key(path)?;
    let decide = || async {
        let (run, version) = find(&app, caller.tenant, &id).await?;
        if run.input.is_some() {
            return Err(conflict(match run.status == RunStatus::Cancelled {
                true => "the inputs of the run are being erased: try again in a moment",
                false => "the run still has its inputs: cancel it first",
            }));
        }
        let record = RecordId::of::<Run>(run.id);
        let checks = vec![(record.clone(), Check::Unchanged(version))];
        Ok((
            Transaction { checks, writes: vec![Write::Delete(record)], ..Transaction::default() },
            (),
        ))
    };
    let (written, ()) =
        app.commit_decision(&caller, &write, (StatusCode::OK, Cost::Free), decide).await?;
    Ok(written.respond(StatusCode::OK, &DeletedRecord { id: id.to_string(), deleted: true }))
}

async fn find(app: &App, tenant: TenantId, id: &RecordKey) -> Result<(Run, u64), Problem> {
    app.find(tenant, id.clone()).await?.ok_or_else(Problem::not_found)
}

fn conflict(detail: &str) -> Problem {
    Problem::new(Code::Conflict).detail(detail)
}
