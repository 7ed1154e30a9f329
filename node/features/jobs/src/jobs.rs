//! `/v1/jobs`: documents that all nodes score in the background.

use api::List;
use axum::routing::MethodFilter;
use protocol::documents::search::History;
use protocol::features::Feature;
use protocol::jobs::{Job, JobType, Status};
use protocol::peer::Filter;
use protocol::{JobId, Name, Time};
use web::app::App;
use web::auth::{Caller, JOBS_READ};
use web::error::{Code, HttpResult, Problem};
use web::history::{Listing, Rows, Words};
use web::json::fields::priorities;
use web::operations::{Guards, Operations, handler};
use web::query::{FromQuery, Order, Page, Parameters, Query, Read, Segments, time};
use web::reads::{self, JobPage, JobRange};
use web::signed;

mod backlog;
mod document;
pub mod estimate;
pub mod events;
pub mod inputs;
mod life;
pub mod pages;
mod poisoning;
pub(crate) mod quarantine;
pub mod result_lines;
pub mod results;
pub mod submission;
mod summary;
mod tasks;
pub(crate) mod unique;

const LIST: &str = "/v1/jobs";
/// Longest text in a filter, in characters.
const FILTER_CHARACTERS_MAX: usize = 200;
/// Longest label of a document, in characters.
const LABEL_CHARACTERS_MAX: usize = 1_000;
/// Task inputs that are stored at the same time.
const BLOBS_AT_ONCE: usize = 4;

pub use poisoning::Reports;
pub use summary::TaskTotals;
/// The job id in the request path.
pub type Named = Result<Segments<(JobId,)>, Problem>;

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(submission::submit), Guards::closed_by(&[Feature::Jobs]))
        .with(handler!(list), Guards::READ)
        .with(handler!(get), Guards::READ)
        .with(handler!(life::delete), Guards::WRITE)
        .with(handler!(tasks::tasks), Guards::READ)
        .with(handler!(results::results), Guards::READ)
        .with(handler!(summary::summary), Guards::READ)
        .with(handler!(poisoning::report), Guards::READ)
        .with(handler!(document::document), Guards::READ)
        .with(handler!(events::events), Guards::READ)
        .with(handler!(estimate::get), Guards::READ)
        .with(handler!(life::cancel), Guards::WRITE)
        .with(handler!(life::pause), Guards::WRITE)
        .with(handler!(life::resume), Guards::closed_by(&[Feature::Jobs]))
        .with(handler!(life::retry), Guards::closed_by(&[Feature::Jobs]))
        .with(handler!(life::queue), Guards::MONITOR)
        .with(handler!(quarantine::list), Guards::READ)
        .with(handler!(quarantine::summary), Guards::READ)
        .with(handler!(quarantine::release), Guards::closed_by(&[Feature::Jobs]))
        .with(handler!(quarantine::confirm), Guards::closed_by(&[Feature::Jobs]))
        .with(handler!(results::download), Guards::OPEN)
        .undescribed(results::SIGNED, signed::refusing(MethodFilter::PUT), Guards::OPEN)
}

/// The problem for a blob that is intact but has unexpected content, which is a defect.
pub fn unread(_: impl std::error::Error) -> Problem {
    Problem::new(Code::Internal)
}

/// Query of `GET /v1/jobs`: filters and the parameters of every list.
struct JobsQuery {
    page: Page,
    words: Option<Words>,
    filter: Filter,
    kind: Option<JobType>,
    name: Option<Name>,
}

impl FromQuery for JobsQuery {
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
        Some(Self {
            page,
            words: Words::read(parameters),
            filter: Filter { statuses, priority, since, until, error },
            kind,
            name,
        })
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
    params(Query<Read<JobsQuery>>),
    responses((status = 200, body = List<api::jobs::Job>,
        description = "A page. A filter that holds for few of many jobs may fill it in part, or not \
            at all: `next_cursor` goes on")))]
async fn list(
    app: App,
    caller: Caller<JOBS_READ>,
    Query(Read { query, consistency }): Query<Read<JobsQuery>>,
) -> HttpResult {
    let JobsQuery { page, words, filter, kind, name } = query;
    let tenant = caller.tenant;
    let ascending = page.order == Order::Ascending;
    let has_details = name.is_some() || kind.is_some();
    let app = &app;
    let page = &page;
    let words = words.as_ref();
    let listing = Listing { app, tenant, list: History::Jobs, page, words, consistency };
    let rows = listing.rows_per_read();
    let read = |after: Option<u128>| {
        let range = JobRange { tenant, after: after.map(JobId), limit: rows as u32, ascending };
        let name = name.clone();
        let filter = filter.clone();
        async move {
            let fetched = if has_details {
                app.fetch_with(reads::find_jobs_by_details(range, filter, kind, name), consistency)
                    .await?
            } else if filter == Filter::default() {
                let read = reads::jobs(JobRange { limit: range.limit + 1, ..range });
                app.fetch_with(read, consistency).await?.map(|jobs| first_page(jobs, rows))
            } else {
                app.fetch_with(reads::find_jobs(range, filter), consistency).await?
            };
            let group = fetched.group;
            Ok(fetched.map(|JobPage { jobs, next }| {
                let shown = jobs.iter().map(|job| (job.id.0, api::jobs::Job::of(job, group)));
                Rows { rows: shown.collect(), last: next.map(|job| job.0) }
            }))
        }
    };
    listing.respond(LIST, read).await
}

/// The first `rows` jobs. A further job shows that the list continues.
fn first_page(mut jobs: Vec<Job>, rows: usize) -> JobPage {
    let more = jobs.len() > rows;
    jobs.truncate(rows);
    let next = jobs.last().filter(|_| more).map(|job| job.id);
    JobPage { jobs, next }
}

/// One job
#[utoipa::path(get, path = "/v1/jobs/{id}", tag = "jobs",
    operation_id = "jobs_get",
    params(("id" = String, Path, description = "The job"), Query<Read<()>>),
    responses((status = 200, description = "The job", body = api::jobs::Job)))]
async fn get(
    app: App,
    caller: Caller<JOBS_READ>,
    path: Named,
    Query(Read { query: (), consistency }): Query<Read<()>>,
) -> HttpResult {
    let Segments((job,)) = path?;
    let fetched = app.fetch_with(reads::job(caller.tenant, job), consistency).await?;
    Ok(fetched.render(|job, group| api::jobs::Job::of(&job, group)))
}

/// The end of a record that belongs to a job. The additional day is for the job to run.
pub fn kept_until<const S: u8>(caller: &Caller<S>) -> Option<Time> {
    let days = caller.key()?.tenant.limits().retention_days?;
    Some(base::clock::now().plus_ms(days.saturating_add(1).saturating_mul(86_400_000)))
}
