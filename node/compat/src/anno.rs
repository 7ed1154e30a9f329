//! `/anno`: extraction, crawls and search in the shapes that clients of Anno expect.

use api::extract::{ContentNode, Extraction};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, StatusCode};
use axum::routing::{get, post};
use base::grant::Grant;
use fetch::extract::{ExtractError, Format, Options, Render, TENANT_BROWSERS_MAX};
use futures::StreamExt as _;
use pages::extract;
use protocol::Digest;
use protocol::features::Feature;
use serde_json::{Value, json};
use web::app::App;
use web::auth::{Caller, SCAN};
use web::error::{Code, HttpResult, Problem};
use web::idempotency::IdempotentWrite;
use web::json::{BodyDigests, FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::replies::IdempotentRequest;

mod crawl_status;
mod jobs;
mod probes;
mod stream;
mod tenant;
mod watches;

const BATCH_URLS: std::ops::RangeInclusive<usize> = 1..=10;
const NDJSON: &str = "application/x-ndjson";
/// The routes that drive a browser. They only refuse, so the API document leaves them out.
const BROWSER_ROUTES: [&str; 8] = [
    "/anno/v1/interact",
    "/anno/v1/interact/observe",
    "/anno/v1/interact/page-state",
    "/anno/v1/interact/screenshot",
    "/anno/v1/session/auth",
    "/anno/v1/workflow",
    "/anno/v1/workflow/parse",
    "/anno/v1/workflow/validate",
];
const NO_BROWSER: &str = "skep does no browser automation: it only reads pages";

/// The operations of this module.
pub(crate) fn operations() -> Operations {
    let mut own = Operations::new()
        .with(handler!(fetch), Guards::closed_by(&[Feature::Extract]))
        .with(handler!(batch), Guards::closed_by(&[Feature::Extract]));
    for path in BROWSER_ROUTES {
        let refusal = post(|| async { Problem::new(Code::Validation).detail(NO_BROWSER) });
        own = own.undescribed(path, refusal, Guards::OPEN);
    }
    own.undescribed(
        "/anno/v1/content/stream",
        get(stream::open),
        Guards::closed_by(&[Feature::Extract]),
    )
    .merge(jobs::operations())
    .merge(probes::operations())
    .merge(tenant::operations())
    .merge(watches::operations())
}

/// The body that fetches one page, read as a batch of one.
#[derive(Debug)]
struct Fetch(Batch);

/// The body that fetches several pages.
#[derive(Debug)]
struct Batch {
    urls: Vec<String>,
    max_nodes: usize,
    parallel: usize,
    uses_cache: bool,
    render: Render,
}

request_schemas!(Fetch = "AnnoFetch");
request_schemas!(Batch = "AnnoBatchFetch");

impl FromShape for Fetch {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let url = object.required("url", extract::url);
        Batch::with_options(url.map(|url| vec![url]), object).map(Self)
    }
}

impl FromShape for Batch {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        // The route checks the number, because the original refuses a wrong one with 400.
        let urls = object.required("urls", |urls| {
            urls.about("From 1 to 10").list(0..=10 * *BATCH_URLS.end(), extract::url)
        });
        Self::with_options(urls, object)
    }
}

impl Batch {
    fn with_options(urls: Option<Vec<String>>, object: &mut Object<'_, '_>) -> Option<Self> {
        let inner = object.optional("options", |options| {
            options.named("AnnoFetchOptions").object(|options| Some(FetchOptions::read(options)))
        });
        let inner = inner.unwrap_or_default();
        // The command line of Anno puts the options beside the URL.
        let outer = FetchOptions::read(object);
        Some(Self {
            urls: urls?,
            max_nodes: inner.max_nodes.or(outer.max_nodes).unwrap_or(60),
            parallel: inner.parallel.or(outer.parallel).unwrap_or(3),
            uses_cache: inner.uses_cache.or(outer.uses_cache).unwrap_or(true),
            render: inner.render.or(outer.render).unwrap_or_default(),
        })
    }

    /// Fetches and charges the pages. `arrange` turns the events of each page into the lines of the response.
    async fn answer(
        &self,
        (app, caller): (&App, &Caller<SCAN>),
        body: BodyDigests,
        arrange: impl FnOnce(Vec<Vec<Value>>) -> Vec<Value>,
    ) -> HttpResult {
        caller.check_size(self.urls.len(), body.bytes)?;
        let write = caller.idempotent_write(body);
        let units = self.urls.len() * extract::units_max(app, self.render)?;
        let once = IdempotentRequest::new(app, caller, body).demand(extract::demand(units));
        once.media_type(NDJSON)
            .respond(|grant| self.fetch(app, caller, grant, &write, arrange))
            .await
    }

    async fn fetch(
        &self,
        app: &App,
        caller: &Caller<SCAN>,
        grant: Grant,
        write: &IdempotentWrite,
        arrange: impl FnOnce(Vec<Vec<Value>>) -> Vec<Value>,
    ) -> HttpResult {
        let format = Format::Nodes;
        let max_nodes = Some(self.max_nodes);
        let options = Options {
            format,
            max_nodes,
            confidence: true,
            all_links: false,
            frames: false,
            uses_cache: self.uses_cache,
        };
        let pages = futures::stream::iter(self.urls.clone()).map(|url| async move {
            let began = base::clock::now().0;
            let page = app.system.extractor.url_rendered(grant, &url, options, self.render).await;
            (page.as_ref().map_or_else(failure, |page| events(page, began)), page)
        });
        // A page that waited too long for a browser would fail the whole batch.
        let parallel = if self.render.is_off() {
            self.parallel
        } else {
            self.parallel.min(TENANT_BROWSERS_MAX)
        };
        let (events, pages): (Vec<_>, Vec<_>) = pages.buffered(parallel).unzip().await;
        // A stored response with this error would answer every repetition of the request.
        if let Some(busy) =
            pages.iter().filter_map(|page| page.as_ref().err()).find(|error| error.is_busy())
        {
            return Err(extract::problem_at("/url")(busy.clone()));
        }
        let pages: Vec<&Extraction> = pages.iter().flatten().collect();
        let written = extract::charge(app, caller, write, &pages).await?;
        let lines: String = arrange(events).iter().map(|line| line.to_string() + "\n").collect();
        let mut response = written.respond_written(StatusCode::OK, lines.into());
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(NDJSON));
        Ok(response)
    }
}

/// The options of a fetch that a request has given.
#[derive(Debug, Default)]
struct FetchOptions {
    max_nodes: Option<usize>,
    parallel: Option<usize>,
    uses_cache: Option<bool>,
    render: Option<Render>,
}

impl FetchOptions {
    fn read(object: &mut Object<'_, '_>) -> Self {
        let uses_cache = object.optional("useCache", |flag| {
            flag.about("Unless `false`, the server is only asked whether the page changed")
                .boolean()
        });
        let render = object.optional("render", extract::render);
        object.unsupported("headers", "skep sends its own headers");
        object.unsupported("userAgent", "skep sends its own headers");
        Self {
            max_nodes: object.optional("maxNodes", |nodes| nodes.integer(1..=100)),
            parallel: object.optional("parallel", |pages| pages.integer(1..=5)),
            uses_cache,
            render,
        }
    }
}

/// Reads a flag of which skep supports one value.
fn only(object: &mut Object<'_, '_>, name: &str, supported: bool) {
    if object.optional(name, |flag| flag.boolean()) == Some(!supported) {
        object.mistake(name, format_args!("only {supported} is supported"));
    }
}

/// Fetch a page
#[utoipa::path(post, path = "/anno/v1/content/fetch", tag = "facades",
    operation_id = "anno_fetch",
    responses((status = 200, content_type = NDJSON, body = String,
        description = "Lines `metadata`, `confidence`, `node`, `provenance` and `done`, or one `error`")))]
async fn fetch(app: App, caller: Caller<SCAN>, body: Json<Fetch>) -> HttpResult {
    body.value.0.answer((&app, &caller), body.digests, |pages| pages.concat()).await
}

/// Fetch several pages
#[utoipa::path(post, path = "/anno/v1/content/batch-fetch", tag = "facades",
    operation_id = "anno_batch_fetch",
    responses((status = 200, content_type = NDJSON, body = String,
        description = "The lines of each page, each in a `source_event`")))]
async fn batch(app: App, caller: Caller<SCAN>, body: Json<Batch>) -> HttpResult {
    let Batch { urls, parallel, .. } = &body.value;
    if !BATCH_URLS.contains(&urls.len()) {
        return Err(Problem::malformed("a batch has from 1 to 10 URLs"));
    }
    let arrange = |pages: Vec<Vec<Value>>| {
        let totals = json!({"totalUrls": urls.len(), "parallelism": parallel});
        let mut lines = vec![event("batch_start", &totals)];
        for (index, (url, mut events)) in urls.iter().zip(pages).enumerate() {
            lines.push(event("source_start", &json!({"url": url, "index": index})));
            // An `error` among the events would make the client drop the other pages.
            let error = events.pop_if(|last| last["type"] == "error");
            let inner = events.iter().map(|one| json!({"url": url, "index": index, "event": one}));
            lines.extend(inner.map(|payload| event("source_event", &payload)));
            let status = if error.is_some() { "error" } else { "success" };
            let error = error.as_ref().map(|error| &error["payload"]["message"]);
            let end = json!({"url": url, "index": index, "status": status, "error": error});
            lines.push(event("source_end", &end));
        }
        lines.push(event("batch_end", &totals));
        lines
    };
    body.value.answer((&app, &caller), body.digests, arrange).await
}

fn event(kind: &str, payload: &Value) -> Value {
    json!({"type": kind, "payload": payload})
}

fn failure(error: &ExtractError) -> Vec<Value> {
    vec![event("error", &json!({"message": error.to_string(), "code": error.reason()}))]
}

fn events(page: &Extraction, began_ms: u64) -> Vec<Value> {
    let source = &page.source;
    let warning = placeholder_warning(page);
    let nodes = Vec::from_iter(page.nodes.iter().flatten().chain(&warning));
    let metadata = json!({
        "url": source.url, "finalUrl": source.final_url, "status": 200, "contentType": source.content_type,
        "fetchTimestamp": began_ms, "durationMs": base::clock::now().0.saturating_sub(began_ms),
        "fromCache": source.not_modified, "rendered": source.rendered, "title": page.title, "unread": page.unread,
    });
    let confidence = json!({"overallConfidence": page.confidence});
    let provenance = json!({
        "algorithm": "sha256", "contentHash": source.sha256, "checksum": source.sha256, "nodeCount": nodes.len(),
    });
    let done = json!({
        "nodes": nodes.len(), "truncated": page.truncated, "title": page.title, "byline": page.byline,
        "tokens": page.tokens,
    });
    let mut events = vec![event("metadata", &metadata), event("confidence", &confidence)];
    events.extend(nodes.into_iter().enumerate().map(node));
    events.extend([event("provenance", &provenance), event("done", &done)]);
    events
}

/// Clients print only the nodes, so without this one a placeholder would pass for the page.
fn placeholder_warning(page: &Extraction) -> Option<ContentNode> {
    let scripts = page.unread.iter().find(|unread| unread.part == "scripts")?;
    let text = format!("[This page was not read in full: {}]", scripts.reason);
    Some(ContentNode { kind: "paragraph".to_owned(), level: None, text })
}

fn node((order, ContentNode { kind, level, text }): (usize, &ContentNode)) -> Value {
    let tag = match kind.as_str() {
        "heading" => &format!("h{}", level.unwrap_or(1)),
        "list_item" => "li",
        "quote" => "blockquote",
        "code" => "pre",
        "table" => "table",
        _ => "p",
    };
    let id = format!("node-{order}");
    let hash = Digest::of(text).to_string();
    event(
        "node",
        &json!({"id": id, "hash": hash, "order": order, "kind": kind, "type": kind, "tag": tag, "text": text}),
    )
}
