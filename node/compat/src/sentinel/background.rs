//! The asynchronous API of `SentinelDF`: a scan of uploaded files is a job with other names.

use actors::jobs::WorkerLoad;
use axum::Extension;
use axum::http::{Method, StatusCode};
use axum::response::IntoResponse as _;
use jobs::inputs::Inputs;
use jobs::submission::{Submit, callback_secret, callback_url};
use jobs::{Named, copies, kept_until, result_lines, results, unread};
use protocol::features::Feature;
use protocol::jobs::{Blob, Job, JobType, Status};
use protocol::records::timers::Timer;
use protocol::records::{Collection, IndexEntry, RecordId, RecordKey, Write};
use protocol::{JobId, Reply, TenantId, Time};
use serde::{Deserialize, Serialize};
use web::admission::Admitted;
use web::app::{App, CommittedWrite};
use web::auth::{Caller, JOBS_READ, JOBS_WRITE};
use web::error::{Code, HttpResult, Problem};
use web::json::fields::priorities;
use web::json::{FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::query::{Query, Read, Segments};
use web::reads::{self, Fetched};
use web::signed::Origin;

pub(super) fn operations() -> Operations {
    status_route()
        .with(handler!(scan), Guards::closed_by(&[Feature::Jobs]))
        .with(handler!(scan_below_prefix), Guards::closed_by(&[Feature::Jobs]))
}

/// The route that is the same with and without the prefix.
pub(super) fn status_route() -> Operations {
    Operations::new().with(handler!(status), Guards::READ)
}

const STATUS: &str = "/v1/scan/status/{id}";
const RESULT_URL_MS: u64 = 3_600_000;

/// Body of `POST /v1/scan/async`.
#[derive(Debug)]
struct ScanFiles {
    job: String,
    inputs: Inputs,
    submit: Submit,
}

request_schemas!(ScanFiles = "ScanFiles");

impl FromShape for ScanFiles {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let job = object
            .required("job_id", |job| job.about("As `POST /v1/uploads` gave it").text(1..=200));
        let inputs = object.required("file_ids", Inputs::read);
        let mut submit = Submit::new(JobType::Scan, Vec::new());
        submit.spec.priority =
            object.optional("priority", |word| word.one_of(&priorities())).unwrap_or_default();
        submit.profile.callback_url = callback_url(object);
        Some(Self { job: job?, inputs: inputs?, submit })
    }
}

/// The files of a job, if some of them count as more than one document.
#[derive(Serialize, Deserialize)]
pub(crate) struct JobFiles {
    job: RecordKey,
    /// For each file, the number of documents up to its end.
    ends: Vec<u32>,
    expires_at: Option<Time>,
}

impl Collection for JobFiles {
    const NAME: &'static str = "job_files";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 10_000_000;

    fn key(&self) -> RecordKey {
        self.job.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        Vec::new()
    }

    fn blobs(&self) -> Vec<Blob> {
        Vec::new()
    }

    fn timer(&self) -> Option<Timer> {
        self.expires_at.map(|at| RecordId::of::<Self>(self.key()).expiry(at))
    }
}

/// Scan uploaded files in the background
#[utoipa::path(post, path = "/v1/scan/async", tag = "scan",
    operation_id = "scan_files",
    responses((status = 202, description = "Accepted as the job `job_id`", body = api::uploads::AsyncScan),
        (status = 404, response = ProblemResponse), (status = 409, response = ProblemResponse)))]
async fn scan(app: App, caller: Caller<JOBS_WRITE>, body: Json<ScanFiles>) -> HttpResult {
    submit_files(app, caller, body).await
}

/// Scan uploaded files in the background, with the status of `SentinelDF`
#[utoipa::path(post, path = "/sentineldf/v1/scan/async", tag = "facades",
    operation_id = "sentineldf_scan_files",
    responses((status = 200, description = "Accepted as the job `job_id`", body = api::uploads::AsyncScan),
        (status = 404, response = ProblemResponse), (status = 409, response = ProblemResponse)))]
async fn scan_below_prefix(
    app: App,
    caller: Caller<JOBS_WRITE>,
    body: Json<ScanFiles>,
) -> HttpResult {
    let mut response = submit_files(app, caller, body).await?;
    *response.status_mut() = StatusCode::OK;
    Ok(response)
}

async fn submit_files(app: App, caller: Caller<JOBS_WRITE>, body: Json<ScanFiles>) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let ScanFiles { job: job_id, mut inputs, mut submit } = body.value;
    let id = JobId::parse(&job_id).map_err(|_| Problem::not_found())?;
    inputs.upload = Some(id);
    submit.inputs = Some(inputs);
    let grant = match caller.admit(&app, &write, submit.demand()).await? {
        Admitted::Work(grant) => grant,
        Admitted::Repeated(first) => return accepted(&app, caller.tenant, job_id, *first),
    };
    let mut prepared = match submit.prepare(&app, &caller, grant).await {
        Ok(prepared) => prepared,
        Err(problem) => {
            let first = app.replay_or(problem, caller.tenant, &write).await?;
            return accepted(&app, caller.tenant, job_id, first);
        }
    };
    let ends = prepared.files.ends.clone();
    if ends.last() != Some(&(ends.len() as u32)) {
        let files = JobFiles {
            job: RecordKey::parse(&job_id).map_err(unread)?,
            ends,
            expires_at: kept_until(&caller),
        };
        prepared.files.changes.main.writes.push(Write::put(&files).map_err(unread)?);
    }
    let written = prepared.propose(&app, &caller, id, &write).await?;
    accepted(&app, caller.tenant, job_id, written)
}

fn accepted(app: &App, tenant: TenantId, job_id: String, written: CommittedWrite) -> HttpResult {
    let Reply::Job(job) = &written.reply else { return Err(Code::Internal.into()) };
    let per_s: f64 =
        app.system.workers.near_loads().values().map(WorkerLoad::documents_per_s).sum();
    let body = api::uploads::AsyncScan {
        status: status_name(job.status).to_owned(),
        estimated_time_seconds: (f64::from(job.counts.total) / per_s.max(1.0)).ceil() as u64,
        status_url: STATUS.replace("{id}", &job_id),
        callback_secret: callback_secret(app, tenant, job)?,
        job_id,
    };
    Ok(written.respond(StatusCode::ACCEPTED, &body))
}

/// Progress of a scan of files, and the URL of its results
#[utoipa::path(get, path = STATUS, tag = "scan",
    operation_id = "scan_status",
    params(("id" = String, Path, description = "The job"), Query<Read<()>>),
    responses((status = 200, description = "The status", body = api::uploads::AsyncScanStatus)))]
async fn status(
    app: App,
    caller: Caller<JOBS_READ>,
    origin: Origin,
    path: Named,
    Query(Read { query: (), consistency }): Query<Read<()>>,
) -> HttpResult {
    let Segments((id,)) = path?;
    let tenant = caller.tenant;
    let Fetched { value: job, served, .. } =
        app.fetch_with(reads::job(tenant, id), consistency).await?;
    let job_id = id.to_string();
    let files = RecordId::of::<JobFiles>(RecordKey::parse(&job_id).map_err(unread)?);
    let ends = match app.record(tenant, files, consistency).await {
        Err(problem) if problem.code() == Code::NotFound => (1..=job.counts.total).collect(),
        found => found?.0.value::<JobFiles>().map_err(unread)?.ends,
    };
    let until = base::clock::now().plus_ms(RESULT_URL_MS);
    let result_url = origin.sign(
        &app,
        &Method::GET,
        &results::SIGNED.replace("{id}", &job_id),
        tenant,
        until,
    )?;
    let cause = job
        .lifecycle
        .failure
        .as_ref()
        .filter(|_| job.status == Status::Failed)
        .map(ToString::to_string);
    let has_results =
        job.status.is_terminal() && copies::may_read(&app, &caller.viewpoint(), id).await?;
    let status = status_name(job.status);
    let body = api::uploads::AsyncScanStatus {
        job_id,
        status: status.to_owned(),
        progress: job.progress(),
        files_processed: processed(&job, &ends),
        files_total: ends.len() as u32,
        result_url: has_results.then_some(result_url),
        created_at: job.created_at.to_string(),
        updated_at: job.updated_at.to_string(),
        error: cause.or_else(|| (status == "failed").then(|| job.status.name().to_owned())),
    };
    Ok((Extension(served), axum::Json(body)).into_response())
}

fn status_name(status: Status) -> &'static str {
    match status {
        Status::Queued | Status::Paused => "pending",
        Status::Running => "processing",
        Status::Completed => "completed",
        Status::Failed | Status::Cancelled => "failed",
    }
}

/// Number of files whose documents all have a result.
fn processed(job: &Job, ends: &[u32]) -> u32 {
    let mut has_ended = vec![false; job.counts.total as usize];
    for (first, end, _) in result_lines::ended(job) {
        has_ended[first as usize..end as usize].fill(true);
    }
    let files = [0]
        .iter()
        .chain(ends)
        .zip(ends)
        .filter_map(|(&first, &end)| has_ended.get(first as usize..end as usize));
    files.filter(|documents| !documents.contains(&false)).count() as u32
}
