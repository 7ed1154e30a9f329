//! `/v1/extract`: the main content of a page or a file, while the caller waits.

use api::extract::{Extraction, Format, Render};
use axum::http::StatusCode;
use base::grant::Grant;
use fetch::extract::{ExtractError, Options};
use fetch::outbound::parse_url;
use jobs::uploads::{File, file_bytes};
use protocol::admission::Demand;
use protocol::features::Feature;
use protocol::keys::Scope;
use protocol::prices::Meter;
use protocol::records::{RecordId, RecordKey};
use protocol::usage::Command;
use web::app::{App, CommittedWrite};
use web::auth::{Caller, SCAN};
use web::boxed;
use web::error::{Code, HttpResult, Problem};
use web::idempotency::IdempotentWrite;
use web::json::{FromShape, Item, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::replies::IdempotentRequest;

/// Largest request, and largest file.
const INPUT_BYTES_MAX: usize = 16 << 20;
const NODES_MAX: usize = 100_000;

pub fn operations() -> Operations {
    Operations::new().with(handler!(extract), Guards::closed_by(&[Feature::Extract]))
}

/// The page or file that a request names.
#[derive(Debug)]
enum Input {
    Url(String, Render),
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
        let render = object.optional("render", render).unwrap_or_default();
        // The inner option is `None` for a field that is present and wrong.
        let url = object.optional("url", |item| Some(url(item).map(|url| Input::Url(url, render))));
        if render == Render::Always && url.is_none() {
            object.mistake("render", "needs url");
        }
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
        Some(Self(
            input?,
            Options {
                format,
                max_nodes,
                confidence,
                all_links: false,
                frames: false,
                uses_cache: true,
            },
        ))
    }
}

/// Reads a URL into its normal form.
pub fn url(item: Item<'_, '_>) -> Option<String> {
    item.example("https://site.example/page").parsed(parse_url).map(String::from)
}

/// Reads the option `render`.
pub fn render(item: Item<'_, '_>) -> Option<Render> {
    item.about("Runs the scripts of a page; `auto` only if it has no text without them")
        .boolean_or(&[("auto", Render::Auto)])
}

/// The most units that a page can cost. Refuses `render: true` on a node without a renderer.
pub fn units_max(app: &App, render: Render) -> Result<usize, Problem> {
    match app.system.extractor.resolve(render) {
        Ok(render) => Ok(render.units_max() as usize),
        Err(error) => Err(Problem::invalid("/render", error.to_string())),
    }
}

pub(super) fn format(item: Item<'_, '_>) -> Option<Format> {
    item.about("`markdown` if absent").one_of(Format::NAMES)
}

/// Extract the main content of a page or a file
#[utoipa::path(post, path = "/v1/extract", tag = "extract",
    operation_id = "extract_content",
    responses((status = 200, description = "The content", body = Extraction),
        (status = 422, response = ProblemResponse)))]
async fn extract(app: App, caller: Caller<SCAN>, body: Json<Extract>) -> HttpResult {
    let Extract(input, options) = body.value;
    if matches!(input, Input::File(_)) && !caller.scopes().has(Scope::JobsRead) {
        return Err(Problem::scope_missing(Scope::JobsRead.name()));
    }
    caller.check_size(1, body.digests.bytes)?;
    let units = if let Input::Url(_, render) = input { units_max(&app, render)? } else { 1 };
    let write = caller.idempotent_write(body.digests);
    let upload = if let Input::File(id) = &input { RecordKey::parse(id).ok() } else { None };
    let compute = async |grant| {
        let page = page_of(&app, &caller, grant, input, options).await?;
        let charged = charge(&app, &caller, &write, &[&page]).await?;
        let mut response = charged.respond(StatusCode::OK, &page);
        if let Some(upload) = upload {
            response.extensions_mut().insert(RecordId::of::<File>(upload));
        }
        Ok(response)
    };
    let once = IdempotentRequest::new(&app, &caller, body.digests).demand(demand(units));
    once.respond(compute).await
}

async fn page_of(
    app: &App,
    caller: &Caller<SCAN>,
    grant: Grant,
    input: Input,
    options: Options,
) -> Result<Extraction, Problem> {
    let extractor = &app.system.extractor;
    let (page, pointer) = match input {
        Input::Url(url, render) => {
            (extractor.url_rendered(grant, &url, options, render).await, "/url")
        }
        Input::Html(html) => (
            extractor.bytes(grant, html.into(), "text/html; charset=utf-8", options).await,
            "/html",
        ),
        Input::File(id) => {
            let viewpoint = caller.viewpoint();
            let (file, named) = file_bytes(app, &viewpoint, &id, INPUT_BYTES_MAX).await?;
            let media_type = if named == Some(formats::Format::Html) { "text/html" } else { "" };
            (extractor.bytes(grant, file, media_type, options).await, "/file_id")
        }
    };
    count_failure(app, caller, page, pointer).await
}

/// Counts a page that has failed as a request, because it took a fetch or the time of a parser.
async fn count_failure(
    app: &App,
    caller: &Caller<SCAN>,
    page: Result<Extraction, ExtractError>,
    pointer: &'static str,
) -> Result<Extraction, Problem> {
    if page.as_ref().is_err_and(|error| !error.is_busy()) {
        caller.count_request(app).await?;
    }
    page.map_err(problem_at(pointer))
}

/// The demand of a request that extracts pages.
#[must_use]
pub fn demand(pages: usize) -> Demand {
    Demand { meter: Some(Meter::Pages), ..web::admission::documents(pages) }
}

/// Counts a request and its pages like a scan. It follows the work, so that pages which fail cost nothing.
#[boxed]
pub async fn charge(
    app: &App,
    caller: &Caller<SCAN>,
    write: &IdempotentWrite,
    pages: &[&Extraction],
) -> Result<CommittedWrite, Problem> {
    let (billing, _held) = caller.billing(app);
    let tokens = pages.iter().map(|page| page.tokens.extracted).sum();
    let pages: u32 = pages.iter().map(|page| page.units()).sum();
    let command = Command::Extract { pages, tokens, billing };
    let command = protocol::Command::Usage(caller.tenant, command);
    app.propose(caller.tenant, command, write, None, StatusCode::OK).await?.written()
}

/// The problem for an input at this place in the body.
pub fn problem_at(pointer: &'static str) -> impl Fn(ExtractError) -> Problem {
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
