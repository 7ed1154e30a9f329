//! `/v1/scan` and `/v1/analyze`: documents that are scored while the caller waits.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::sync::Arc;
use std::time::Duration;

use actors::models::Loaded;
use actors::task_lines::{Document, ResultSource};
use actors::verdict::RenderedVerdict;
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::response::Response;
use protocol::{Digest, NodeId};
use raft::state_machine::limits::SLOT_TTL_MS;
use serde::Serialize;
use web::app::App;
use web::auth::{Caller, SCAN};
use web::boxed;
use web::error::HttpResult;
use web::json::{BodyDigests, Json, Object};
use web::operations::{Guards, Operations, handler};
use web::served::PlacementReasons;

mod bodies;
mod depth;
mod options;
mod scoring;
pub mod screening;
#[cfg(test)]
mod tests;

pub use bodies::{Analyze, Scan};
pub(crate) use depth::Depth;
pub(crate) use options::ScanOptions;
use scoring::{Group, Scores, Shown, admit_and_scan};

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
/// Longest time of a request, whatever it waits for. Soon after it the request loses its concurrency slot to
/// others of the tenant.
pub(crate) const TIME_MAX: Duration = Duration::from_millis(SLOT_TTL_MS - 10_000);
/// Bytes of a result in the response, besides its verdict.
const RESULT_BYTES: usize = 384;

pub(crate) fn operations() -> Operations {
    Operations::new().with(handler!(scan), Guards::WRITE).with(handler!(analyze), Guards::WRITE)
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
async fn scan(app: App, caller: Caller<SCAN>, body: Json<Scan>) -> HttpResult {
    body.value.respond(&app, &caller, body.digests).await
}

impl Scan {
    /// Admits and scores the documents, and answers with their verdicts.
    #[boxed]
    pub async fn respond(self, app: &App, caller: &Caller<SCAN>, body: BodyDigests) -> HttpResult {
        let write = caller.idempotent_write(body);
        let Scan { docs, page, page_size, options } = self;
        let (ids, texts): (Vec<_>, Vec<_>) =
            docs.into_iter().map(|doc| (doc.id, doc.content)).unzip();
        let empty: Vec<_> = (0..texts.len()).filter(|&at| texts[at].is_empty()).collect();
        let groups = vec![Group { source: options.source.unwrap_or_default(), texts }];
        let (written, Scores { mut results, nodes, model }) =
            admit_and_scan(app, caller, &write, body.bytes, groups, options.depth).await?;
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
async fn analyze(app: App, caller: Caller<SCAN>, body: Json<Analyze>) -> HttpResult {
    body.value.respond(&app, &caller, body.digests).await
}

impl Analyze {
    /// Admits and scores the texts, and answers with their verdicts.
    #[boxed]
    pub async fn respond(self, app: &App, caller: &Caller<SCAN>, body: BodyDigests) -> HttpResult {
        let write = caller.idempotent_write(body);
        let Self { texts, options } = self;
        let groups = vec![Group { source: options.source.unwrap_or_default(), texts }];
        let (written, Scores { results, nodes, model }) =
            admit_and_scan(app, caller, &write, body.bytes, groups, options.depth).await?;
        let mut answer =
            listed(result_source(app, model.as_deref()), "text_id", results.iter().enumerate());
        answer.push(b'}');
        Ok(scored_by(nodes, written.respond_written(StatusCode::OK, answer)))
    }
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
