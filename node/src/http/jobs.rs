//! `/v1/jobs`: documents that all nodes score in the background.

use actors::blobs::BlobError;
use actors::documents::{self, Document};
use actors::jobs::{WorkerLoad, task_documents};
use actors::pepper::Pepper;
use actors::work::workload;
use actors::{outbound, outbox};
use axum::extract::State;
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use bytes::Bytes;
use futures::StreamExt as _;
use protocol::api::{List, jobs as api};
use protocol::jobs::{
    Command, JOB_DOCUMENTS_MAX, Job, JobProfile, JobSpec, JobType, Priority, Status,
    TASK_ATTEMPTS_MAX, TaskSpec,
};
use protocol::models::Task as ModelTask;
use protocol::peer::{Filter, OwnerRequest, OwnerResponse};
use protocol::versions::ProtocolRange;
use protocol::{JobId, Name, Reply, TenantId, Time};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::app::{App, CommittedWrite, RoutedResponse};
use super::auth::{Caller, Idempotency, JOBS_READ, JOBS_WRITE};
use super::error::{Code, Limited, Outcome, Problem};
use super::json::{FromShape, Json, Object, request_schemas};
use super::models;
use super::openapi::ProblemResponse;
use super::query::{FromQuery, NoQuery, Order, Page, Parameters, Query, Read, Segments, time};
use super::scan::{self, Depth};

mod document;
mod events;
mod life;
mod poisoning;
mod records;
mod results;
mod summary;
mod tasks;

const LIST: &str = "/v1/jobs";
/// Longest time until a job starts: a year. A later time is a mistake.
const AHEAD_MS_MAX: u64 = 366 * 86_400_000;
/// Longest text in a filter, in characters.
const FILTER_CHARACTERS_MAX: usize = 200;
/// Longest label of a document, in characters.
const LABEL_CHARACTERS_MAX: usize = 1_000;
/// Task inputs that are stored at the same time.
const BLOBS_AT_ONCE: usize = 4;

pub use poisoning::Reports;
pub use summary::TaskTotals;
type Named = Result<Segments<(JobId,)>, Problem>;

/// The routes of this file.
pub fn routes() -> OpenApiRouter<App> {
    OpenApiRouter::new()
        .routes(routes!(submit, list))
        .routes(routes!(get))
        .routes(routes!(tasks::tasks))
        .routes(routes!(results::results))
        .routes(routes!(summary::summary))
        .routes(routes!(poisoning::report))
        .routes(routes!(document::document))
        .routes(routes!(events::events))
        .routes(routes!(life::cancel))
        .routes(routes!(life::pause))
        .routes(routes!(life::resume))
        .routes(routes!(life::retry))
        .routes(routes!(life::queue))
}

/// Body of `POST /v1/jobs`.
#[derive(Debug)]
struct Submit {
    profile: JobProfile,
    documents: Vec<Document>,
    spec: JobSpec,
    model: Option<Name>,
    depth: Option<Depth>,
}

request_schemas!(Submit = "SubmitJob");

impl FromShape for Submit {
    const BODY_BYTES_MAX: usize = scan::BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let kind = object.required("type", |kind| kind.one_of(JobType::NAMES));
        let documents = object.required("documents", |documents| {
            documents.excess_is_413().list(1..=JOB_DOCUMENTS_MAX as usize, |document| {
                document.named("NewDocument").object(labelled)
            })
        });
        if let Some(documents) = &documents {
            scan::note_repeated(object, "documents", documents);
        }
        let name = object.optional("name", |name| name.parsed(Name::parse));
        let words = priorities();
        let priority = object.optional("priority", |priority| priority.one_of(&words));
        let deadline_s = object.optional("deadline_s", |s| {
            let about = "Seconds after which the job is neither run nor billed";
            s.about(about).integer(1..=AHEAD_MS_MAX / 1000)
        });
        let run_at =
            object.optional("run_at", |at| at.about("Earliest start, within a year").parsed(ahead));
        let options = object.optional("options", |value| value.named("JobOptions").object(options));
        let (attempts_max, depth) = options.unwrap_or_default();
        let model = object.optional("model", |model| model.parsed(Name::parse));
        if model.is_some() && depth.is_some() {
            object.mistake("model", "cannot be given together with options.depth");
        }
        object.unsupported("inputs", "is not part of this build");
        let callback_url = object.optional("callback_url", |url| {
            let url = url.about("Gets a signed message when the job ends");
            url.example("https://receiver.example/jobs")
                .parsed(outbound::parse_url)
                .map(String::from)
        });
        let (kind, price_percent) = (kind?, workload::of(kind?).price_percent());
        let profile = JobProfile { kind, price_percent, name, callback_url };
        let spec = JobSpec {
            priority: priority.unwrap_or_default(),
            run_at,
            deadline_ms: deadline_s.map(|s| s * 1000),
            attempts_max: attempts_max.unwrap_or(TASK_ATTEMPTS_MAX),
            model: None,
        };
        Some(Self { profile, documents: documents?, spec, model, depth })
    }
}

fn priorities() -> [(&'static str, Priority); 4] {
    let all = [Priority::Low, Priority::Normal, Priority::High, Priority::Urgent];
    all.map(|priority| (priority.name(), priority))
}

fn labelled(object: &mut Object<'_, '_>) -> Option<Document> {
    let document = scan::document(object);
    let label = object.optional("label", |label| {
        label
            .about("Its class or answer in a data set, for the report of the job")
            .text(1..=LABEL_CHARACTERS_MAX)
    });
    Some(Document { label, ..document? })
}

/// The attempts of each task, and the depth.
fn options(object: &mut Object<'_, '_>) -> Option<(Option<u32>, Option<Depth>)> {
    let max = object.optional("max_attempts", |max| {
        max.about("Attempts of each task").integer(1..=TASK_ATTEMPTS_MAX)
    });
    Some((max, Depth::read(object)))
}

/// A time within a year. A time in the past means at once.
fn ahead(text: &str) -> Result<Time, &'static str> {
    let at = time(text)?;
    let ahead = at.ms_since(actors::clock::wall());
    if ahead <= AHEAD_MS_MAX { Ok(at) } else { Err("must be within a year") }
}

/// Submit documents
#[utoipa::path(post, path = LIST, tag = "jobs",
    operation_id = "jobs_submit",
    responses((status = 202, description = "Accepted; it survives the loss of any node",
        body = api::Submitted)))]
async fn submit(
    State(app): State<App>,
    caller: Caller<JOBS_WRITE>,
    _: NoQuery,
    idempotency: Idempotency,
    body: Json<Submit>,
) -> Result<Response, Problem> {
    let write = caller.idempotent_write(&idempotency, body.digests);
    let Submit { profile, documents, spec, model, depth } = body.value;
    caller.check_size(documents.len(), body.digests.bytes)?;
    let tenant = caller.key().map(|key| &key.tenant);
    let model = match depth {
        Some(depth) => depth.model(&app, tenant).await?,
        None => models::chosen(&app, tenant, model.as_ref()).await?,
    };
    let spec = JobSpec { model, ..spec };
    if write.key.is_none() {
        caller.check_exhausted(&app, documents.len())?;
    }
    if !spec.is_plain() {
        app.check_protocol(ProtocolRange::JOB_LIFECYCLE)?;
    }
    check_profile(&app, &profile, &spec, &documents).await?;
    let count = documents.len() as u64;
    let tasks = store(&app, &caller, documents, &spec).await?;
    let (billing, _held) = caller.billing(&app);
    let id = JobId(uuid::Uuid::now_v7().as_u128());
    let command = if app.check_protocol(ProtocolRange::JOB_DETAILS).is_ok() {
        Command::EnqueueWithDetails { id, profile, spec, tasks, billing }
    } else if spec.is_plain() {
        Command::Submit { id, priority: spec.priority, tasks, billing }
    } else {
        Command::Enqueue { id, spec, tasks, billing }
    };
    let command = protocol::Command::Job(caller.tenant, command);
    let response = app.propose(caller.tenant, command, &write, None, StatusCode::ACCEPTED).await?;
    let written = response
        .written()
        .map_err(|full| full.limit(|limit| estimate_retry_after(&app, limit, count)))?;
    submitted(&app, caller.tenant, written)
}

/// Refuses a job that its type cannot run, or whose callback may not be called.
async fn check_profile(
    app: &App,
    profile: &JobProfile,
    spec: &JobSpec,
    documents: &[Document],
) -> Result<(), Problem> {
    if *profile != JobProfile::default() {
        app.check_protocol(ProtocolRange::JOB_DETAILS)?;
    }
    let map = app.map()?;
    let model = spec.model.and_then(|id| map.models.find(id));
    let version = model.and_then(|(_, model)| model.versions.get(&model.target?.version));
    let task = version.map_or(ModelTask::Detector, |version| version.task);
    let checked = workload::of(profile.kind).check(task, documents);
    checked.map_err(|invalid| Problem::invalid(&invalid.pointer, invalid.detail))?;
    let Some(url) = &profile.callback_url else { return Ok(()) };
    let checked = app.system.outbound.check(url).await;
    checked.map_err(|error| Problem::invalid("/callback_url", error.to_string()))
}

/// Estimates when the backlog has room for the documents. It assumes that the cluster has no other work, because
/// submissions of others cannot be foreseen.
fn estimate_retry_after(app: &App, limited: &mut Limited, documents: u64) {
    const WAIT_MS: std::ops::RangeInclusive<f64> = 1_000.0..=3_600_000.0;
    if limited.policy != "max_backlog" {
        return;
    }
    let per_s: f64 = app.system.workers.loads().values().map(WorkerLoad::documents_per_s).sum();
    let waiting = limited.limit.saturating_sub(limited.remaining);
    let over = (waiting + documents).saturating_sub(limited.limit);
    let wait_ms = |documents: u64| {
        let ms = documents as f64 * 1000.0 / per_s.max(0.001);
        ms.clamp(*WAIT_MS.start(), *WAIT_MS.end()) as u64
    };
    limited.retry_after_ms = wait_ms(over);
    limited.reset_s = wait_ms(waiting.max(over)).div_ceil(1000);
}

/// The response to a submission or a retry.
fn submitted(app: &App, tenant: TenantId, written: CommittedWrite) -> Result<Response, Problem> {
    let Reply::Job(job) = written.reply.clone() else { return Err(Problem::new(Code::Internal)) };
    let (map, url) = (app.map()?, job.lifecycle.profile().callback_url.as_ref());
    let body = api::Submitted {
        id: job.id.to_string(),
        status: job.status.name().to_owned(),
        status_url: format!("{LIST}/{}", job.id),
        documents: job.counts.total,
        tasks: job.tasks.len() as u32,
        retry_of: job.lifecycle.retry_of.map(|of| of.to_string()),
        callback_secret: url
            .map(|url| outbox::secret(&Pepper::new(&map.secrets.pepper), tenant, url)),
    };
    let location = HeaderValue::from_str(&body.status_url);
    let mut response = written.respond(StatusCode::ACCEPTED, &body);
    if let Ok(location) = location {
        response.headers_mut().insert(axum::http::header::LOCATION, location);
    }
    Ok(response)
}

/// Splits the documents into tasks and stores each as a blob. Content never enters the log, and the job is
/// acknowledged only when a quorum has its blobs.
async fn store(
    app: &App,
    caller: &Caller<JOBS_WRITE>,
    documents: Vec<Document>,
    spec: &JobSpec,
) -> Result<Vec<TaskSpec>, Problem> {
    let group = app.map()?.shard_of(caller.tenant);
    let pace =
        spec.model.map_or_else(|| app.system.workers.pace(), |model| app.system.models.pace(model));
    let size = task_documents(documents.len(), spec.priority, pace);
    let inputs: Vec<(u32, Bytes)> =
        documents.chunks(size).map(|chunk| (chunk.len() as u32, documents::lines(chunk))).collect();
    drop(documents);
    let puts = inputs.into_iter().map(|(documents, content)| async move {
        let input = app.system.blobs.put(group, caller.tenant, content).await?;
        Ok::<_, BlobError>(TaskSpec { input, documents })
    });
    let mut stored = futures::stream::iter(puts).buffered(BLOBS_AT_ONCE);
    let mut tasks = Vec::new();
    while let Some(task) = stored.next().await {
        tasks.push(task.map_err(|error| unstored(&error))?);
    }
    Ok(tasks)
}

/// The problem for content that could not be stored or read.
pub(super) fn unstored(error: &BlobError) -> Problem {
    let code = match error {
        error if error.is_full() => Code::DiskFull,
        BlobError::TooLarge { .. } => Code::TooLarge,
        BlobError::NoQuorum { .. } | BlobError::Missing(_) => Code::NoQuorum,
        BlobError::NoMap => Code::NotReady,
        BlobError::Full { .. } | BlobError::Disk(_) => Code::Internal,
    };
    // No log entry was proposed.
    Problem::new(code).detail(error.to_string()).outcome(Outcome::NotApplied)
}

/// The problem for a blob that is intact but has unexpected content, which is a defect.
fn unread(_: impl std::error::Error) -> Problem {
    Problem::new(Code::Internal)
}

/// Query of `GET /v1/jobs`: filters and the parameters of every list.
struct Wanted {
    page: Page,
    filter: Filter,
    kind: Option<JobType>,
    name: Option<Name>,
}

impl FromQuery for Wanted {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let page = Page::read(parameters);
        let statuses = Status::ALL.map(|status| (status.name(), status));
        let statuses = parameters.some_of("status", &statuses);
        let priority = parameters.one_of("priority", &priorities());
        let kind = parameters.one_of("type", JobType::NAMES);
        let since = parameters.parsed("since", time);
        let until = parameters.parsed("until", time);
        let error = parameters.parsed("error", short_text);
        let name = parameters.parsed("name", |text| Name::parse(text.trim()));
        parameters.about("name", "Part of the name, in any case");
        parameters.about("since", "Submitted then or later");
        parameters.about("until", "Submitted before");
        parameters.about("error", "Text in what is told of the failure");
        let statuses = statuses.unwrap_or_default();
        Some(Self { page, filter: Filter { statuses, priority, since, until, error }, kind, name })
    }
}

/// The text of a filter.
fn short_text(text: &str) -> Result<String, String> {
    match text.chars().count() {
        1..=FILTER_CHARACTERS_MAX => Ok(text.to_owned()),
        _ => Err(format!("must be 1 to {FILTER_CHARACTERS_MAX} characters")),
    }
}

/// Jobs of the tenant
#[utoipa::path(get, path = LIST, tag = "jobs",
    operation_id = "jobs_list",
    params(Query<Read<Wanted>>),
    responses((status = 200, body = List<api::Job>,
        description = "A page. A filter that holds for few of many jobs may fill it in part, or not \
            at all: `next_cursor` goes on")))]
async fn list(
    State(app): State<App>,
    caller: Caller<JOBS_READ>,
    Query(Read { query: Wanted { page, filter, kind, name }, consistency }): Query<Read<Wanted>>,
) -> Result<Response, Problem> {
    let scope = caller.tenant.to_string();
    let cursors = app.cursors()?;
    let after = page.after(&cursors, &scope, LIST)?;
    let after = after.and_then(|bytes| bytes.try_into().ok()).map(u128::from_be_bytes).map(JobId);
    let (tenant, ascending) = (caller.tenant, page.order == Order::Ascending);
    // Before the upgrade every job is a scan.
    let has_types = app.check_protocol(ProtocolRange::JOB_DETAILS).is_ok();
    let kind = kind.filter(|&kind| has_types || kind != JobType::Scan);
    let request = if name.is_some() || kind.is_some() {
        app.check_protocol(ProtocolRange::JOB_DETAILS)?;
        let (limit, filter) = (page.limit as u32, Box::new(filter));
        OwnerRequest::FindJobsByDetails { name, kind, tenant, after, limit, ascending, filter }
    } else if filter == Filter::default() {
        OwnerRequest::Jobs { tenant, after, limit: page.limit as u32 + 1, ascending }
    } else {
        app.check_protocol(ProtocolRange::JOB_LIFECYCLE)?;
        let (limit, filter) = (page.limit as u32, Box::new(filter));
        OwnerRequest::FindJobs { tenant, after, limit, ascending, filter }
    };
    app.read(tenant, request, consistency).await?.render(|answer, group| {
        let (jobs, last) = if let OwnerResponse::JobPage { jobs, next } = answer {
            (jobs, next)
        } else if let OwnerResponse::Jobs(mut jobs) = answer {
            let more = jobs.len() > page.limit;
            jobs.truncate(page.limit);
            let last = jobs.last().filter(|_| more).map(|job| job.id);
            (jobs, last)
        } else {
            return None;
        };
        let next = last.map(|job| page.next(&cursors, &scope, LIST, &job.0.to_be_bytes()));
        Some(List::new(jobs.iter().map(|job| api::Job::of(job, group)).collect(), next))
    })
}

/// One job
#[utoipa::path(get, path = "/v1/jobs/{id}", tag = "jobs",
    operation_id = "jobs_get",
    params(("id" = String, Path, description = "The job"), Query<Read<()>>),
    responses((status = 200, description = "The job", body = api::Job),
        (status = 404, response = ProblemResponse)))]
async fn get(
    State(app): State<App>,
    caller: Caller<JOBS_READ>,
    path: Named,
    Query(Read { query: (), consistency }): Query<Read<()>>,
) -> Result<Response, Problem> {
    let Segments((job,)) = path?;
    let response =
        app.read(caller.tenant, OwnerRequest::Job(caller.tenant, job), consistency).await?;
    response.render(|answer, group| {
        let OwnerResponse::Job(job) = answer else { return None };
        Some(api::Job::of(&job, group))
    })
}

/// The job in a response of the owner.
fn job_of(response: RoutedResponse) -> Result<Job, Problem> {
    let OwnerResponse::Job(job) = response.known()? else {
        return Err(Problem::new(Code::Internal));
    };
    Ok(*job)
}
