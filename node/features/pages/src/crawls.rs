//! `/v1/crawls`: submits a job of the type `crawl`. The routes of jobs show and control it.

use api::jobs::Submitted;
use jobs::submission::{Submit, submitted};
use protocol::features::Feature;
use protocol::jobs::JobType;
use protocol::{JobId, Name};
use web::admission::Admitted;
use web::app::{App, CommittedWrite};
use web::auth::{Caller, JOBS_WRITE};
use web::boxed;
use web::error::{HttpResult, Problem};
use web::json::{BodyDigests, FromShape, Item, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};

use crate::workloads::crawl::{
    CONCURRENCY_MAX, DEPTH_MAX, PAGES_MAX, PATTERN_CHARS_MAX, PATTERNS_MAX, Rules,
};

use crate::extract::{self, problem_at};

pub fn operations() -> Operations {
    Operations::new().with(handler!(crawl), Guards::closed_by(&[Feature::Jobs, Feature::Extract]))
}

/// Body of `POST /v1/crawls`.
#[derive(Debug)]
struct Crawl(Submit);

request_schemas!(Crawl = "SubmitCrawl");

impl FromShape for Crawl {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let sitemaps = object.optional("sitemaps", |wanted| {
            wanted.about("Also fetch the pages that the sitemaps of the site list").boolean()
        });
        let frames = object.optional("frames", |wanted| {
            wanted.about("Also follow the frames inside of `noscript`").boolean()
        });
        let rules = Rules {
            url: object.required("url", extract::url).unwrap_or_default(),
            include: object.optional("include", patterns).unwrap_or_default(),
            exclude: object.optional("exclude", patterns).unwrap_or_default(),
            format: object.optional("format", extract::format).unwrap_or_default(),
            sitemaps: sitemaps.unwrap_or_default(),
            sitemap_url: object.optional("sitemap_url", extract::url),
            frames: frames.unwrap_or_default(),
            ..bounds(object, "max_depth", "max_pages")
        };
        let mut job = Submit::new(JobType::Crawl, vec![rules.document()]);
        job.profile.name = object.optional("name", |name| name.parsed(Name::parse));
        job.profile.callback_url = object.optional("callback_url", extract::url);
        Some(Self(job))
    }
}

/// Reads the numbers of a crawl, two of them from fields with these names.
pub fn bounds(object: &mut Object<'_, '_>, depth: &str, pages: &str) -> Rules {
    let depth = object.optional(depth, |depth| depth.about("2 if absent").integer(0..=DEPTH_MAX));
    let pages = object.optional(pages, |pages| pages.about("20 if absent").integer(1..=PAGES_MAX));
    let concurrency = object.optional("concurrency", |pages| {
        pages.about("Most pages at a time; 2 if absent").integer(1..=CONCURRENCY_MAX)
    });
    let rules = Rules::default();
    Rules {
        max_depth: depth.unwrap_or(rules.max_depth),
        max_pages: pages.unwrap_or(rules.max_pages),
        concurrency: concurrency.unwrap_or(rules.concurrency),
        ..rules
    }
}

fn patterns(list: Item<'_, '_>) -> Option<Vec<String>> {
    let list = list.about("Beginnings of paths; `*` is any text, and a last `$` is the end");
    list.list(0..=PATTERNS_MAX, |item| item.example("/docs/").parsed(pattern))
}

pub fn pattern(text: &str) -> Result<String, String> {
    if text.starts_with(['/', '*']) && text.chars().count() <= PATTERN_CHARS_MAX {
        return Ok(text.to_owned());
    }
    Err(format!("must begin with / or * and have at most {PATTERN_CHARS_MAX} characters"))
}

/// Crawl a site, as a job
#[utoipa::path(post, path = "/v1/crawls", tag = "extract",
    operation_id = "extract_crawl",
    responses((status = 202, description = "The job; it has a result for each page", body = Submitted)))]
async fn crawl(app: App, caller: Caller<JOBS_WRITE>, body: Json<Crawl>) -> HttpResult {
    let written = submit(&app, &caller, body.digests, body.value.0).await?;
    submitted(&app, caller.tenant, written)
}

/// Submits a job whose documents have URLs as their ids, unless one of them may not be fetched.
#[boxed]
pub async fn submit(
    app: &App,
    caller: &Caller<JOBS_WRITE>,
    body: BodyDigests,
    job: Submit,
) -> Result<CommittedWrite, Problem> {
    let write = caller.idempotent_write(body);
    caller.check_size(job.documents.len(), body.bytes)?;
    let grant = match caller.admit(app, &write, job.demand()).await? {
        Admitted::Work(grant) => grant,
        Admitted::Repeated(first) => return Ok(*first),
    };
    for document in &job.documents {
        let checked = app.system.outbound.check(&document.id).await;
        checked.map_err(|error| problem_at("/url")(error.into()))?;
    }
    let id = JobId(base::clock::new_id().as_u128());
    job.prepare(app, caller, grant).await?.propose(app, caller, id, &write).await
}
