//! `/v1/extract`: the main content of a page or a file, while the caller waits.

use actors::extract::{ExtractError, Options};
use actors::key_cache::SpendOutcome;
use actors::outbound::parse_url;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use protocol::api::extract::{Extraction, Format};
use protocol::usage::{Cached, Command};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::app::{App, CommittedWrite, refused};
use super::auth::{Caller, Idempotency, SCAN};
use super::error::{Code, Problem};
use super::idempotency::IdempotentWrite;
use super::json::{FromShape, Item, Json, Object, request_schemas};
use super::openapi::ProblemResponse;
use super::query::NoQuery;

mod replay;

/// Largest request, and largest file.
const INPUT_BYTES_MAX: usize = 16 << 20;
const NODES_MAX: usize = 100_000;

/// The routes of this file.
pub fn routes() -> OpenApiRouter<App> {
    OpenApiRouter::new().routes(routes!(extract))
}

/// The page or file that a request names.
#[derive(Debug)]
enum Input {
    Url(String),
    Html(String),
    File(String),
}

/// Body of `POST /v1/extract`.
#[derive(Debug)]
struct Extract(Input, Options);

request_schemas!(Extract = "ExtractContent");

impl FromShape for Extract {
    const BODY_BYTES_MAX: usize = INPUT_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        // The inner option is `None` for a field that is present and wrong.
        let url = object.optional("url", |item| Some(url(item).map(Input::Url)));
        let html =
            object.optional("html", |html| Some(html.text(1..=INPUT_BYTES_MAX).map(Input::Html)));
        let file = object.optional("file_id", |id| Some(id.text(1..=200).map(Input::File)));
        let format = object.optional("format", format).unwrap_or_default();
        let max_nodes = object.optional("max_nodes", |max| {
            max.about("Most headings, paragraphs and other blocks").integer(1..=NODES_MAX)
        });
        let confidence = object.optional("confidence", |wanted| {
            wanted.about("`false` saves the second extractor").boolean()
        });
        let confidence = confidence.unwrap_or(true);
        let mut inputs = [url, html, file].into_iter().flatten();
        let (Some(input), None) = (inputs.next(), inputs.next()) else {
            object.mistake("url", "exactly one of url, html and file_id is required");
            return None;
        };
        Some(Self(input?, Options { format, max_nodes, confidence, all_links: false }))
    }
}

/// Reads a URL into its normal form.
pub(super) fn url(item: Item<'_, '_>) -> Option<String> {
    item.example("https://site.example/page").parsed(parse_url).map(String::from)
}

pub(super) fn format(item: Item<'_, '_>) -> Option<Format> {
    item.about("`markdown` if absent").one_of(Format::NAMES)
}

/// Extract the main content of a page or a file
#[utoipa::path(post, path = "/v1/extract", tag = "extract",
    operation_id = "extract_content",
    responses((status = 200, description = "The content", body = Extraction),
        (status = 422, response = ProblemResponse)))]
async fn extract(
    State(app): State<App>,
    caller: Caller<SCAN>,
    _: NoQuery,
    idempotency: Idempotency,
    body: Json<Extract>,
) -> Result<Response, Problem> {
    let write = caller.idempotent_write(&idempotency, body.digests);
    precheck(&app, &caller, &write, 1, body.digests.bytes)?;
    let (Extract(input, options), tenant) = (body.value, caller.tenant);
    let (mut kept_as, mut is_fetched) = (None, false);
    let extractor = &app.system.extractor;
    let page = match input {
        Input::Url(url) => {
            kept_as = replay::key(&app, &write, body.digests)?;
            match replay::find(&app, tenant, kept_as.clone()).await? {
                Some(first) => first,
                None => {
                    is_fetched = true;
                    Box::pin(fetch(&app, &caller, &url, options)).await?
                }
            }
        }
        Input::Html(html) => {
            let page =
                extractor.bytes(tenant, html.into(), "text/html; charset=utf-8", options).await;
            Box::pin(count_failure(&app, &caller, page, "/html")).await?
        }
        Input::File(id) => {
            let (file, named) = app.file_bytes(tenant, &id, INPUT_BYTES_MAX).await?;
            let media_type = if named == Some(formats::Format::Html) { "text/html" } else { "" };
            let page = extractor.bytes(tenant, file, media_type, options).await;
            Box::pin(count_failure(&app, &caller, page, "/file_id")).await?
        }
    };
    let written = charge(&app, &caller, &write, &[&page], is_fetched).await?;
    if let Some(key) = kept_as.filter(|_| written.replayed.is_none()) {
        Box::pin(replay::keep(&app, tenant, key, &page)).await;
    }
    Ok(written.respond(StatusCode::OK, &page))
}

async fn fetch(
    app: &App,
    caller: &Caller<SCAN>,
    url: &str,
    options: Options,
) -> Result<Extraction, Problem> {
    caller.check_exhausted(app, 1)?;
    let page = app.system.extractor.url(caller.tenant, url, options).await;
    count_failure(app, caller, page, "/url").await
}

/// Counts a page that has failed as a request, because it took a fetch or the time of a parser.
async fn count_failure(
    app: &App,
    caller: &Caller<SCAN>,
    page: Result<Extraction, ExtractError>,
    pointer: &'static str,
) -> Result<Extraction, Problem> {
    if page.as_ref().is_err_and(|error| !error.is_busy()) {
        count_request(app, caller).await?;
    }
    page.map_err(problem_at(pointer))
}

/// Refuses a request before its work if this node knows that the limits would refuse it afterwards.
pub(super) fn precheck<const S: u8>(
    app: &App,
    caller: &Caller<S>,
    write: &IdempotentWrite,
    pages: usize,
    bytes: u64,
) -> Result<(), Problem> {
    caller.check_size(pages, bytes)?;
    // A repeated request gets its first response, whatever is left.
    if write.key.is_some() { Ok(()) } else { caller.check_exhausted(app, pages) }
}

/// Counts a request and its pages like a scan. It follows the work, so that pages which fail cost nothing.
pub(super) async fn charge(
    app: &App,
    caller: &Caller<SCAN>,
    write: &IdempotentWrite,
    pages: &[&Extraction],
    is_fetched: bool,
) -> Result<CommittedWrite, Problem> {
    let (billing, _held) = caller.billing(app);
    let tokens = pages.iter().map(|page| page.tokens.extracted).sum();
    let command =
        Command::Scan { documents: pages.len() as u32, cached: Cached::default(), tokens, billing };
    let command = protocol::Command::Usage(caller.tenant, command);
    let written = app.propose(caller.tenant, command, write, None, StatusCode::OK).await?.written();
    if is_fetched && !written.as_ref().is_ok_and(|written| written.replayed.is_none()) {
        // The response stands; a refusal stops the next fetch.
        let _ = count_request(app, caller).await;
    }
    written
}

/// Counts work that is not charged. After a refusal this node knows the limit, and refuses before it fetches.
async fn count_request(app: &App, caller: &Caller<SCAN>) -> Result<(), Problem> {
    let Some(key) = caller.key() else { return Ok(()) };
    let outcome = Box::pin(app.system.key_cache.spend_at_owner(key, 1, None)).await;
    let SpendOutcome::Refused(refusal) = outcome else { return Ok(()) };
    Err(refused(*refusal))
}

/// The problem for an input at this place in the body.
pub(super) fn problem_at(pointer: &'static str) -> impl Fn(ExtractError) -> Problem {
    move |error| {
        if let ExtractError::ShareUsed { pool, share } = error {
            Problem::share_used(pool, share)
        } else if error == ExtractError::Busy {
            Problem::new(Code::Overloaded).detail(error.to_string())
        } else if pointer == "/url" {
            Problem::fetch_failed(error.reason(), error.to_string())
        } else {
            Problem::invalid(pointer, error.to_string())
        }
    }
}
