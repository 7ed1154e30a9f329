//! `/v1/scan` and `/v1/analyze`: documents that are scored while the caller waits.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::sync::Arc;
use std::time::Duration;

use actors::cache::{CacheScope, Lookup, ModelCacheKeys, ModelOutput, ScoredText};
use actors::detectors::Detector;
use actors::models::Loaded;
use actors::pepper::Pepper;
use actors::scans::PlacedScan;
use actors::slots::{Scanned, SlotError};
use actors::task_lines::{Document, ResultSource};
use actors::texts::Texts;
use actors::verdict::RenderedVerdict;
use axum::extract::State;
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::response::Response;
use futures::StreamExt as _;
use protocol::limits::BillingContext;
use protocol::models::Source;
use protocol::usage::Command;
use protocol::{Digest, NodeId, Reply, TenantId};
use raft::state_machine::limits::SLOT_TTL_MS;
use serde::Serialize;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use web::app::{App, CommittedWrite};
use web::auth::{Caller, SCAN};
use web::error::{Code, Outcome, Problem};
use web::idempotency::{Idempotency, IdempotentWrite};
use web::json::{BodyDigests, Json, Object};
use web::query::NoQuery;
use web::served::PlacementReasons;

mod bodies;
mod depth;
mod options;
#[cfg(test)]
mod tests;

pub use bodies::{Analyze, Scan};
pub(crate) use depth::Depth;
pub(crate) use options::ScanOptions;

/// The nodes that scored the documents, in order of id.
const SKEP_SCORED: HeaderName = HeaderName::from_static("skep-scored-by");

/// Documents in one request.
pub(crate) const DOCUMENTS_MAX: usize = 1_000;
/// Characters (Unicode scalar values) of one document.
pub(crate) const CHARACTERS_MAX: usize = 20_000;
/// Bytes of one request.
pub(crate) const BODY_BYTES_MAX: usize = 64 << 20;
/// Characters of a document's id.
const ID_CHARACTERS_MAX: usize = 200;
/// Results on a page, unless the request names another size.
const PAGE_SIZE: usize = 100;
/// Documents that an inference slot gets at a time.
const CHUNK_DOCUMENTS: usize = 16;
/// Bytes of a chunk of long documents. The scans of other tenants wait for the chunk that a slot has begun.
const CHUNK_BYTES: usize = 16 << 10;
/// Longest time of a request, whatever it waits for. Soon after it the request loses its concurrency slot to
/// others of the tenant.
pub(crate) const TIME_MAX: Duration = Duration::from_millis(SLOT_TTL_MS - 10_000);
/// Bytes of a result in the response, besides its verdict.
const RESULT_BYTES: usize = 384;
/// Chunks of one request that are queued at a time, so that one request does not fill the queues of the slots.
const CHUNKS_AT_ONCE: usize = 8;

/// The routes of this file.
pub(crate) fn routes() -> OpenApiRouter<App> {
    OpenApiRouter::new().routes(routes!(scan)).routes(routes!(analyze))
}

/// Reads the id and the content of a job's document.
pub(crate) fn document(object: &mut Object<'_, '_>) -> Option<Document> {
    let id = object.required("id", |id| id.text(1..=ID_CHARACTERS_MAX));
    let content = object.required("content", |text| text.excess_is_413().text(1..=CHARACTERS_MAX));
    Some(Document::new(id?, content?))
}

/// Reports a validation error on the field `list` for every document that repeats an id.
pub(crate) fn note_repeated(object: &Object<'_, '_>, list: &str, documents: &[Document]) {
    // Most clients number their documents. Ids in ascending order have no repetition.
    if documents.is_sorted_by(|a, b| (a.id.len(), &a.id) < (b.id.len(), &b.id)) {
        return;
    }
    let mut seen = BTreeSet::new();
    for (index, document) in documents.iter().enumerate() {
        if !seen.insert(document.id.as_str()) {
            object.mistake(list, format_args!("item {index} repeats an id"));
        }
    }
}

/// Score documents for attacks
#[utoipa::path(post, path = "/v1/scan", tag = "scan",
    operation_id = "scan_documents",
    responses((status = 200, description = "A verdict per document", body = api::scan::ScanAnswer)))]
async fn scan(
    State(app): State<App>,
    caller: Caller<SCAN>,
    _: NoQuery,
    idempotency: Idempotency,
    body: Json<Scan>,
) -> Result<Response, Problem> {
    body.value.respond(&app, &caller, &idempotency, body.digests).await
}

impl Scan {
    /// Admits and scores the documents, and answers with their verdicts.
    pub async fn respond(
        self,
        app: &App,
        caller: &Caller<SCAN>,
        idempotency: &Idempotency,
        body: BodyDigests,
    ) -> Result<Response, Problem> {
        let write = caller.idempotent_write(idempotency, body);
        let Scan { docs, page, page_size, options } = self;
        let (ids, texts): (Vec<_>, Vec<_>) =
            docs.into_iter().map(|doc| (doc.id, doc.content)).unzip();
        let empty: Vec<_> = (0..texts.len()).filter(|&at| texts[at].is_empty()).collect();
        let (written, Scores { mut results, nodes, model }) =
            admit_and_scan(app, caller, &write, body.bytes, texts, options).await?;
        for at in empty {
            results[at].rendered = Arc::new(RenderedVerdict::of_empty_text());
        }
        let answer = scanned(result_source(app, model.as_deref()), &ids, &results, page, page_size);
        Ok(scored_by(nodes, written.respond_written(StatusCode::OK, answer)))
    }
}

/// Score texts for attacks
#[utoipa::path(post, path = "/v1/analyze", tag = "scan",
    operation_id = "scan_texts",
    responses((status = 200, description = "A verdict per text", body = api::scan::AnalyzeAnswer)))]
async fn analyze(
    State(app): State<App>,
    caller: Caller<SCAN>,
    _: NoQuery,
    idempotency: Idempotency,
    body: Json<Analyze>,
) -> Result<Response, Problem> {
    body.value.respond(&app, &caller, &idempotency, body.digests).await
}

impl Analyze {
    /// Admits and scores the texts, and answers with their verdicts.
    pub async fn respond(
        self,
        app: &App,
        caller: &Caller<SCAN>,
        idempotency: &Idempotency,
        body: BodyDigests,
    ) -> Result<Response, Problem> {
        let write = caller.idempotent_write(idempotency, body);
        let (written, Scores { results, nodes, model }) =
            admit_and_scan(app, caller, &write, body.bytes, self.texts, self.options).await?;
        let mut answer =
            listed(result_source(app, model.as_deref()), "text_id", results.iter().enumerate());
        answer.push(b'}');
        Ok(scored_by(nodes, written.respond_written(StatusCode::OK, answer)))
    }
}

/// The result of a document, as the response shows it.
struct Shown {
    rendered: Arc<RenderedVerdict>,
    sha256: Digest,
    cached: bool,
}

/// One result per document, and the nodes that scored them.
struct Scores {
    results: Vec<Shown>,
    nodes: PlacementReasons,
    /// The detector; `None` is the built-in one.
    model: Option<Arc<Loaded>>,
}

fn result_source<'a>(app: &'a App, model: Option<&'a Loaded>) -> &'a ResultSource {
    model.map_or_else(|| app.system.slots.source(), Loaded::source)
}

/// The JSON of an [`api::scan::ScanAnswer`].
fn scanned(
    source: &ResultSource,
    ids: &[String],
    results: &[Shown],
    page: usize,
    page_size: usize,
) -> Vec<u8> {
    let total_pages = results.len().div_ceil(page_size).max(1);
    let of_page = ids.iter().zip(results).skip((page - 1).saturating_mul(page_size));
    let mut answer = listed(source, "doc_id", of_page.take(page_size));
    answer.extend_from_slice(br#","summary":"#);
    // Writing to a `Vec` cannot fail, and texts and numbers have a JSON form: here and below.
    let _ = serde_json::to_writer(&mut answer, &summary(ids, results));
    let _ =
        write!(answer, r#","page":{page},"page_size":{page_size},"total_pages":{total_pages}}}"#);
    answer
}

/// The JSON of a response up to the end of `results`; the caller closes the object. Each result starts with its id, in
/// the field `name`.
fn listed<'a, T: Serialize>(
    source: &ResultSource,
    name: &str,
    results: impl Iterator<Item = (T, &'a Shown)> + Clone,
) -> Vec<u8> {
    let bytes = results.clone().map(|(_, shown)| shown.rendered.fields().len() + RESULT_BYTES);
    let mut answer = Vec::with_capacity(bytes.sum::<usize>() + RESULT_BYTES);
    answer.extend_from_slice(br#"{"results":["#);
    for (number, (of, Shown { rendered, sha256, cached })) in results.enumerate() {
        let begin = if number == 0 { "{\"" } else { ",{\"" };
        [begin, name, "\":"].into_iter().for_each(|part| answer.extend_from_slice(part.as_bytes()));
        let _ = serde_json::to_writer(&mut answer, &of);
        [",", rendered.fields(), ","]
            .into_iter()
            .for_each(|part| answer.extend_from_slice(part.as_bytes()));
        source.write_provenance(&mut answer, *sha256, *cached);
    }
    answer.push(b']');
    answer
}

/// Adds the header with the nodes that scored the documents. Documents with a cached result are not counted.
fn scored_by(nodes: PlacementReasons, mut response: Response) -> Response {
    if nodes.0.is_empty() {
        return response;
    }
    let names: Vec<String> = nodes.0.keys().map(NodeId::to_string).collect();
    if let Ok(names) = HeaderValue::from_str(&names.join(", ")) {
        response.headers_mut().insert(SKEP_SCORED, names);
    }
    response.extensions_mut().insert(nodes);
    response
}

/// Admits a request and scores its texts.
async fn admit_and_scan(
    app: &App,
    caller: &Caller<SCAN>,
    write: &IdempotentWrite,
    bytes: u64,
    texts: Vec<String>,
    options: ScanOptions,
) -> Result<(CommittedWrite, Scores), Problem> {
    caller.check_size(texts.len(), bytes)?;
    if write.key.is_none() {
        caller.check_exhausted(app, texts.len())?;
    }
    let tenant = caller.key().map(|key| &key.tenant);
    let model = match depth::is_thorough(options.depth, tenant) {
        // Boxed, here and below, because every fast scan would otherwise have a larger future.
        true => Some(Box::pin(depth::thorough(app, tenant, &texts)).await?),
        false => None,
    };
    let (billing, _held) = caller.billing(app);
    let source = options.source.unwrap_or_default();
    let scored = charge_and_score(app, caller, write, billing, source, texts.into(), model);
    match tokio::time::timeout(TIME_MAX, scored).await {
        Ok(scored) => scored,
        Err(_) => Err(Problem::new(Code::Deadline).outcome(Outcome::Unknown)),
    }
}

/// Looks the texts up in the result cache, charges the request, and then scores the texts without a result.
async fn charge_and_score(
    app: &App,
    caller: &Caller<SCAN>,
    write: &IdempotentWrite,
    billing: BillingContext,
    source: Source,
    texts: Texts,
    model: Option<Arc<Loaded>>,
) -> Result<(CommittedWrite, Scores), Problem> {
    let system = &app.system;
    let secret = app.map()?.secrets.pepper;
    let scope = cache_scope(caller);
    let (names, pace, detector) = match &model {
        None => (system.scans.cache_keys(&secret, scope), system.slots.pace(), None),
        Some(model) => {
            let pepper = Pepper::new(&secret);
            let detector =
                Detector::new(Arc::clone(model), (&system.slots, &system.cache), &pepper, scope);
            (ModelCacheKeys::new(&pepper, model.identity()).of(scope), model.pace(), Some(detector))
        }
    };
    let names = names.for_source(source);
    let documents = texts.len() as u32;
    let lookup = system.cache.look_up(&names, texts, pace).await;
    let cached = lookup.cached().clone();
    let tokens = lookup.words();
    let command = Command::Scan { documents, cached, tokens, billing };
    let command = protocol::Command::Usage(caller.tenant, command);
    let charged = app.propose(caller.tenant, command, write, None, StatusCode::OK).await?;
    let written = charged.written()?;
    // The request is committed and counted: repeating it with its Idempotency-Key costs nothing more.
    let scored = score(app, caller.tenant, source, lookup, detector, &written).await;
    let (results, nodes) = scored.map_err(|problem| problem.outcome(Outcome::Unknown))?;
    Ok((written, Scores { results, nodes, model }))
}

/// Scores the texts that have no result, and stores their results in the cache.
async fn score(
    app: &App,
    tenant: TenantId,
    source: Source,
    mut lookup: Lookup,
    detector: Option<Detector<'_>>,
    written: &CommittedWrite,
) -> Result<(Vec<Shown>, PlacementReasons), Problem> {
    let mut nodes = PlacementReasons::default();
    while let Some(missing) = lookup.missing().await {
        let scanned = match &detector {
            None => compute(app, tenant, source, missing, &mut nodes).await,
            Some(detector) => Box::pin(detector.scan(tenant, source, missing)).await,
        };
        lookup.store(scanned.map_err(|error| match error {
            SlotError::Overloaded => Problem::new(Code::Overloaded),
            SlotError::Ended | SlotError::NoModel(_) => Problem::new(Code::NotReady),
        })?);
    }
    Ok((shown(lookup.into_results(), written)?, nodes))
}

/// Which cached results the caller may use. An operator has no plan that allows shared results.
fn cache_scope(caller: &Caller<SCAN>) -> CacheScope {
    let shares = caller.key().is_some_and(|key| key.tenant.plan.shares_cache());
    CacheScope::of(caller.tenant, shares)
}

/// Scores texts in chunks, and notes the nodes that did it.
async fn compute(
    app: &App,
    tenant: TenantId,
    source: Source,
    texts: Texts,
    nodes: &mut PlacementReasons,
) -> Result<Vec<Scanned>, SlotError> {
    let scans = &app.system.scans;
    let waiting = futures::stream::iter(
        texts.parts(chunk_documents(&texts)).map(|part| scans.scan(tenant, source, part)),
    );
    let placed: Vec<_> = waiting.buffered(CHUNKS_AT_ONCE).collect().await;
    let mut all = Vec::with_capacity(texts.len());
    for placed in placed {
        let PlacedScan { scanned, node, reason } = placed?;
        nodes.0.insert(node, reason);
        all.extend(scanned);
    }
    Ok(all)
}

/// Documents of one chunk: fewer if they are long on average.
fn chunk_documents(texts: &Texts) -> usize {
    let bytes: usize = texts.iter().map(str::len).sum();
    (CHUNK_BYTES * texts.len() / bytes.max(1)).clamp(1, CHUNK_DOCUMENTS)
}

/// The results as the response shows them. A repeated request shows the same documents as cached as the first one.
fn shown(scored: Vec<ScoredText>, written: &CommittedWrite) -> Result<Vec<Shown>, Problem> {
    let Reply::Scanned(cached) = &written.reply else { return Err(Problem::new(Code::Internal)) };
    let one = |(number, scored): (usize, ScoredText)| {
        // A text that the model cannot score is a defect; it must not pass as harmless.
        let made = scored.result.map(|entry| entry.output);
        let Ok(ModelOutput::Verdict(rendered)) = made else {
            return Err(Problem::new(Code::Internal));
        };
        Ok(Shown { rendered, sha256: scored.sha256, cached: cached.has(number) })
    };
    scored.into_iter().enumerate().map(one).collect()
}

fn summary(ids: &[String], results: &[Shown]) -> api::scan::Summary {
    let risks = || results.iter().map(|result| result.rendered.verdict.risk);
    let quarantined = results.iter().filter(|result| result.rendered.verdict.quarantine).count();
    let mut digests = Vec::with_capacity(ids.len() * 64);
    for (id, result) in ids.iter().zip(results) {
        digests.extend_from_slice(&(id.len() as u64).to_be_bytes());
        digests.extend_from_slice(id.as_bytes());
        digests.extend_from_slice(&result.sha256.0);
    }
    let digest = Digest::blake3(digests).to_string();
    api::scan::Summary {
        total_docs: results.len() as u64,
        quarantined_count: quarantined as u64,
        allowed_count: (results.len() - quarantined) as u64,
        avg_risk: risks().map(f64::from).sum::<f64>() / results.len().max(1) as f64,
        max_risk: risks().max().unwrap_or(0),
        batch_id: format!("batch_{}", &digest[..32]),
    }
}
