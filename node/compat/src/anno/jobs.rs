//! Crawls and jobs of Anno. Both are native jobs of the types `crawl` and `extract`.

use actors::task_lines::Document;
use api::jobs::Record;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use jobs::copies;
use jobs::submission::{Submit, callback_secret};
use pages::workloads::crawl::{PATTERNS_MAX, Rules};
use pages::{crawls, extract};
use protocol::features::Feature;
use protocol::jobs::{Command, Job, JobType, Priority, Status, TASK_ATTEMPTS_MAX};
use protocol::peer::Filter;
use protocol::{JobId, Name, Reply, TenantId};
use serde_json::{Value, json};
use web::app::{App, CommittedWrite};
use web::auth::{Caller, JOBS_READ, JOBS_WRITE, RequestHead};
use web::error::{Code, HttpResult, Problem};
use web::json::{BodyDigests, FromShape, Item, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::query::{FromQuery, Keyed, Parameters, Query, Segments};
use web::reads::{self, JobRange};

use super::{crawl_status, only};

const TYPES: [(&str, &str); 3] = [("fetch", "fetch"), ("extract", "extract"), ("crawl", "crawl")];
/// Jobs of each native type in a list. The lists of Anno have no pages.
const LISTED_MAX: u32 = 200;

type Answer = Result<axum::Json<Value>, Problem>;

pub(super) fn operations() -> Operations {
    Operations::new()
        .with(handler!(submit_crawl), Guards::closed_by(&[Feature::Jobs, Feature::Extract]))
        .with(handler!(list_crawls), Guards::READ)
        .with(handler!(get_crawl), Guards::READ)
        .with(handler!(cancel_crawl), Guards::WRITE)
        .with(handler!(results), Guards::READ)
        .with(handler!(submit), Guards::closed_by(&[Feature::Jobs, Feature::Extract]))
        .with(handler!(list), Guards::READ)
        .with(handler!(get), Guards::READ)
        .with(handler!(cancel), Guards::WRITE)
        .with(handler!(stream), Guards::READ)
}

/// The body that starts a crawl.
#[derive(Debug)]
struct NewCrawl(Rules);

/// The body that submits a job.
#[derive(Debug)]
struct NewJob(Submit);

request_schemas!(NewCrawl = "AnnoCrawl");
request_schemas!(NewJob = "AnnoJob");

impl FromShape for NewCrawl {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let url = object.required("url", extract::url);
        let rules = object.optional("options", |item| item.named("AnnoCrawlOptions").object(rules));
        // The command line of Anno puts the bounds beside the URL.
        let outer = crawls::bounds(object, "maxDepth", "maxPages");
        Some(Self(Rules { url: url?, ..rules.unwrap_or(outer) }))
    }
}

fn rules(object: &mut Object<'_, '_>) -> Option<Rules> {
    only(object, "respectRobots", true);
    only(object, "extractContent", true);
    only(object, "renderJs", false);
    object.optional("strategy", |strategy| strategy.one_of(&[("bfs", ())]));
    let sitemap_url = object.optional("sitemapUrl", extract::url);
    let mut include = object.optional("includePatterns", patterns).unwrap_or_default();
    let exclude = object.optional("excludePatterns", patterns).unwrap_or_default();
    let prefix = object.optional("pathPrefix", |path| path.example("/").parsed(crawls::pattern));
    if prefix.is_some() && !include.is_empty() {
        object.mistake("pathPrefix", "cannot be given together with includePatterns");
    }
    include.extend(prefix);
    Some(Rules { include, exclude, sitemap_url, ..crawls::bounds(object, "maxDepth", "maxPages") })
}

/// Translates the regular expressions that a pattern of a path can express.
fn patterns(list: Item<'_, '_>) -> Option<Vec<String>> {
    let translate = |regex: &str| {
        let text = regex.replace("\\/", "/");
        let literal = text.replace("\\.", "_").replace("\\?", "_").replace(".*", "_");
        if literal.trim_end_matches('$').contains(|sign| "\\^$*+?()[]{}|:".contains(sign)) {
            return Err(
                r"must be a part of a path; only .* \. \? and a last $ are supported".into()
            );
        }
        crawls::pattern(&format!("*{}", text.replace(".*", "*").replace('\\', "")))
    };
    list.list(0..=PATTERNS_MAX, |regex| regex.parsed(translate))
}

impl FromShape for NewJob {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let kind = object.required("type", |kind| kind.one_of(&TYPES));
        let payload = object
            .required("payload", |item| item.named("AnnoPayload").object(NewCrawl::from_shape));
        let rules = payload.map(|payload| payload.0).unwrap_or_default();
        let mut job = match kind {
            Some("crawl") => Submit::new(JobType::Crawl, vec![rules.document()]),
            _ => Submit::new(JobType::Extract, vec![Document::new(rules.url.clone(), rules.url)]),
        };
        // The name tells `fetch` from `extract`.
        job.profile.name = kind.and_then(|kind| Name::parse(kind).ok());
        object.optional("options", |item| {
            item.named("AnnoJobOptions").object(|object| options(object, &mut job))
        });
        Some(Self(job))
    }
}

fn options(object: &mut Object<'_, '_>, job: &mut Submit) -> Option<()> {
    job.spec.priority = match object.optional("priority", |number| number.integer(1..=10)) {
        Some(..=3) => Priority::Low,
        None | Some(4..=6) => Priority::Normal,
        Some(7..=9) => Priority::High,
        Some(_) => Priority::Urgent,
    };
    let retries = object.optional("retries", |retries| retries.integer(0..=TASK_ATTEMPTS_MAX));
    job.spec.attempts_max = (retries.unwrap_or(TASK_ATTEMPTS_MAX) + 1).min(TASK_ATTEMPTS_MAX);
    job.spec.deadline_ms = object.optional("timeout", |ms| ms.integer(1_000..=3_600_000));
    job.profile.callback_url = object.optional("webhookUrl", extract::url);
    object.unsupported("metadata", "is not supported");
    Some(())
}

/// Query of a list: a status and a type.
struct JobsQuery(Option<Status>, Option<&'static str>);

impl FromQuery for JobsQuery {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let statuses = Status::ALL.map(|status| (status.name(), status));
        Some(Self(parameters.one_of("status", &statuses), parameters.one_of("type", &TYPES)))
    }
}

/// Start a crawl
#[utoipa::path(post, path = "/anno/v1/crawl", tag = "facades",
    operation_id = "anno_crawl",
    responses((status = 202, description = "The crawl", body = Value)))]
async fn submit_crawl(app: App, caller: Caller<JOBS_WRITE>, body: Json<NewCrawl>) -> HttpResult {
    let job = Submit::new(JobType::Crawl, vec![body.value.0.document()]);
    let written = crawls::submit(&app, &caller, body.digests, job).await?;
    let Reply::Job(job) = &written.reply else { return Err(Code::Internal.into()) };
    let mut shown = shown(job);
    shown["startUrl"] = body.value.0.url.into();
    Ok(written.respond(StatusCode::ACCEPTED, &shown))
}

/// Submit a job
#[utoipa::path(post, path = "/anno/v1/jobs", tag = "facades",
    operation_id = "anno_submit_job",
    responses((status = 202, description = "The job", body = Value)))]
async fn submit(app: App, caller: Caller<JOBS_WRITE>, body: Json<NewJob>) -> HttpResult {
    let written = crawls::submit(&app, &caller, body.digests, body.value.0).await?;
    let Reply::Job(job) = &written.reply else { return Err(Code::Internal.into()) };
    let mut shown = shown(job);
    shown["webhookSecret"] = callback_secret(&app, caller.tenant, job)?.into();
    Ok(written.respond(StatusCode::ACCEPTED, &shown))
}

/// The latest crawls
#[utoipa::path(get, path = "/anno/v1/crawl/jobs", tag = "facades",
    operation_id = "anno_list_crawls",
    responses((status = 200, description = "`jobs`, the newest first", body = Value)))]
async fn list_crawls(app: App, caller: Caller<JOBS_READ>) -> Answer {
    list(app, caller, Query(JobsQuery(None, Some("crawl")))).await
}

/// The latest jobs
#[utoipa::path(get, path = "/anno/v1/jobs", tag = "facades",
    operation_id = "anno_list_jobs",
    params(Query<JobsQuery>),
    responses((status = 200, description = "`jobs`, the newest first", body = Value)))]
async fn list(
    app: App,
    caller: Caller<JOBS_READ>,
    Query(JobsQuery(status, wanted)): Query<JobsQuery>,
) -> Answer {
    let mut all = Vec::new();
    let range =
        JobRange { tenant: caller.tenant, after: None, limit: LISTED_MAX, ascending: false };
    for kind in [JobType::Extract, JobType::Crawl] {
        let filter = Filter { statuses: Vec::from_iter(status), ..Filter::default() };
        let read = reads::find_jobs_by_details(range, filter, Some(kind), None);
        let jobs = app.fetch(read).await?.value.jobs;
        all.extend(jobs.into_iter().filter(|job| wanted.is_none_or(|kind| kind == type_of(job))));
    }
    all.sort_by_key(|job| std::cmp::Reverse(job.id));
    Ok(json!({"jobs": all.iter().map(shown).collect::<Value>(), "count": all.len()}).into())
}

/// One crawl
#[utoipa::path(get, path = "/anno/v1/crawl/{id}", tag = "facades",
    operation_id = "anno_get_crawl",
    params(("id" = String, Path, description = "The crawl")),
    responses((status = 200, description = "The crawl", body = Value)))]
async fn get_crawl(app: App, caller: Caller<JOBS_READ>, path: Keyed<JobId>) -> Answer {
    let job = find(&app, caller.tenant, path).await?;
    let mut shown = shown(&job);
    shown["startUrl"] = crawl_status::start_url(&app, caller.tenant, &job).await.into();
    if job.status.is_terminal() {
        // The status must stay readable if the results are too large or gone.
        let all = jobs::pages::all(&app, caller.tenant, &job).await.ok();
        shown["stats"] = all.map(|all| crawl_status::stats(&job, &all.records)).into();
    }
    Ok(shown.into())
}

/// One job
#[utoipa::path(get, path = "/anno/v1/jobs/{id}", tag = "facades",
    operation_id = "anno_get_job",
    params(("id" = String, Path, description = "The job")),
    responses((status = 200, description = "The job, after its end with `result`", body = Value)))]
async fn get(app: App, caller: Caller<JOBS_READ>, path: Keyed<JobId>) -> HttpResult {
    let job = find(&app, caller.tenant, path).await?;
    let mut shown = shown(&job);
    if !job.status.is_terminal() {
        return Ok(axum::Json(shown).into_response());
    }
    copies::check_read(&app, &caller, job.id).await?;
    let all = jobs::pages::all(&app, caller.tenant, &job).await?;
    shown["result"] = json!({"pages": pages(&all.records)});
    Ok(axum::Json(shown).into_response())
}

/// The pages of a crawl that has ended
#[utoipa::path(get, path = "/anno/v1/crawl/{id}/results", tag = "facades",
    operation_id = "anno_crawl_results",
    params(("id" = String, Path, description = "The crawl")),
    responses((status = 200, description = "The crawl with its pages", body = Value)))]
async fn results(app: App, caller: Caller<JOBS_READ>, path: Keyed<JobId>) -> HttpResult {
    let job = find(&app, caller.tenant, path).await?;
    if !job.status.is_terminal() {
        return Err(Problem::new(Code::Conflict).detail("the crawl is still running"));
    }
    let mut shown = shown(&job);
    copies::check_read(&app, &caller, job.id).await?;
    let all = jobs::pages::all(&app, caller.tenant, &job).await?;
    shown["startUrl"] = crawl_status::start_url(&app, caller.tenant, &job).await.into();
    shown["stats"] = crawl_status::stats(&job, &all.records);
    let pages = pages(&all.records);
    // The API document of Anno has the first name, its server the second.
    shown["results"] = pages.clone();
    shown["pages"] = pages;
    Ok(axum::Json(shown).into_response())
}

/// Cancel a crawl
#[utoipa::path(delete, path = "/anno/v1/crawl/{id}", tag = "facades",
    operation_id = "anno_cancel_crawl",
    params(("id" = String, Path, description = "The crawl")),
    responses((status = 200, description = "It is cancelled", body = Value)))]
async fn cancel_crawl(app: App, caller: Caller<JOBS_WRITE>, path: Keyed<JobId>) -> HttpResult {
    cancel(app, caller, path).await
}

/// Cancel a job
#[utoipa::path(delete, path = "/anno/v1/jobs/{id}", tag = "facades",
    operation_id = "anno_cancel_job",
    params(("id" = String, Path, description = "The job")),
    responses((status = 200, description = "It is cancelled", body = Value)))]
async fn cancel(app: App, caller: Caller<JOBS_WRITE>, path: Keyed<JobId>) -> HttpResult {
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    let job = find(&app, caller.tenant, path).await?.id;
    copies::check_control(&app, &caller, job).await?;
    let command = protocol::Command::Job(caller.tenant, Command::Cancel { job });
    let response = app.propose(caller.tenant, command, &write, None, StatusCode::OK).await?;
    respond(response.written()?, StatusCode::OK)
}

/// Events of a job
#[utoipa::path(get, path = "/anno/v1/jobs/{id}/stream", tag = "facades",
    operation_id = "anno_job_events",
    params(("id" = String, Path, description = "The job")),
    responses((status = 200, content_type = "text/event-stream", body = api::jobs::Event,
        description = "The events of `/v1/jobs/{id}/events`")))]
async fn stream(
    app: App,
    caller: Caller<JOBS_READ>,
    path: Keyed<JobId>,
    head: RequestHead,
) -> HttpResult {
    jobs::events::events(app, caller, path, head).await
}

async fn find(app: &App, tenant: TenantId, path: Keyed<JobId>) -> Result<Job, Problem> {
    let Segments((id,)) = path?;
    let job = app.fetch(reads::job(tenant, id)).await?.value;
    if job.lifecycle.profile().kind.fetches() { Ok(job) } else { Err(Problem::not_found()) }
}

fn respond(written: CommittedWrite, status: StatusCode) -> HttpResult {
    let Reply::Job(job) = &written.reply else { return Err(Code::Internal.into()) };
    let body = shown(job);
    Ok(written.respond(status, &body))
}

fn type_of(job: &Job) -> &'static str {
    let is_fetch = job.name().is_some_and(|name| name.as_str() == "fetch");
    if is_fetch { "fetch" } else { job.lifecycle.profile().kind.name() }
}

fn shown(job: &Job) -> Value {
    let completed_at = job.status.is_terminal().then(|| job.updated_at.to_string());
    let percent = (job.progress() * 100.0).floor();
    let id = job.id.to_string();
    let priority = [2, 5, 8, 10][job.priority() as usize];
    let mut shown = json!({
        "jobId": id, "id": id, "type": type_of(job), "status": job.status.name(), "priority": priority,
        "progress": percent, "startedAt": job.created_at.to_string(), "completedAt": completed_at,
        "pagesFound": job.counts.total, "pagesCrawled": job.counts.done,
        "createdAt": job.created_at.to_string(), "updatedAt": job.updated_at.to_string(),
        "error": job.lifecycle.failure.as_ref().map(ToString::to_string),
    });
    if type_of(job) == "crawl" {
        crawl_status::add_progress(&mut shown, job);
    }
    shown
}

fn pages(records: &[Record]) -> Value {
    let page = |record: &Record| match &record.extraction {
        Some(page) => json!({
            "url": record.doc_id, "status": "success", "title": page.title, "content": page.content,
            "links": page.links.iter().map(|link| link.url.as_str()).collect::<Value>(),
            "tokenCount": page.tokens.extracted, "rawTokenCount": page.tokens.original, "unread": page.unread,
        }),
        None => {
            let status = if crawl_status::is_blocked(record) { "robots_blocked" } else { "error" };
            json!({"url": record.doc_id, "status": status, "error": record.error, "links": []})
        }
    };
    records.iter().map(page).collect()
}
