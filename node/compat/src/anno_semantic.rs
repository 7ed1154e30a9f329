//! Anno's `/v1/semantic` routes over documents, search and answers. Its documents are those of the collection `anno`,
//! and their ids are their titles.

use std::collections::{BTreeMap, HashSet};

use api::search::Citation;
use axum::http::StatusCode;
use documents::answers::{Ask, conversation};
use documents::search::{Hit, PASSAGES_MAX, Search, metering, question};
use documents::{change_documents, redline};
use protocol::Digest;
use protocol::documents::search::Scope;
use protocol::documents::{Change, NewDocument, TEXT_CHARS_MAX};
use protocol::features::Feature;
use protocol::id::DocumentId;
use protocol::records::RecordKey;
use search::passages::sentences;
use serde_json::{Value, json};
use web::app::App;
use web::auth::{Caller, DOCUMENTS_READ, DOCUMENTS_WRITE};
use web::error::HttpResult;
use web::json::{FromShape, Json, Object, WithStored, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::replies::IdempotentRequest;

const COLLECTION: &str = "anno";
/// The levels of summaries. The first two are the default.
const LEVELS: [Level; 3] = [
    Level { name: "headline", sentences: 1 },
    Level { name: "paragraph", sentences: 3 },
    Level { name: "detailed", sentences: 8 },
];

/// The length of a summary.
#[derive(Clone, Copy, Debug)]
struct Level {
    name: &'static str,
    sentences: usize,
}

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(index), Guards::closed_by(&[Feature::Documents]))
        .with(handler!(find), Guards::WRITE)
        .with(handler!(rag), Guards::closed_by(&[Feature::Answers]))
}

request_schemas!(Index = "AnnoIndex", Semantic = "AnnoSearch", Rag = "AnnoRag");

/// The body with the documents to store or replace.
#[derive(Debug)]
struct Index(BTreeMap<DocumentId, NewDocument>);

impl FromShape for Index {
    const BODY_BYTES_MAX: usize = redline::BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let document = |object: &mut Object<'_, '_>| {
            let name = object.required("id", redline::id);
            let text = object.required("text", documents::text);
            documents::check_title(object, "id", name.as_deref());
            let content = object.optional("content", |content| {
                documents::text(content.about("Is stored after `text`, and searched with it"))
            });
            let metadata = documents::metadata(object, "metadata");
            let name = name?;
            let id = DocumentId(u128::from_be_bytes(*Digest::blake3(&name).0.first_chunk()?));
            let collection = Some(RecordKey::constant(COLLECTION));
            let mut text = text?;
            if let Some(content) = content.filter(|content| *content != text) {
                text = format!("{text}\n\n{content}");
                if text.chars().count() > TEXT_CHARS_MAX {
                    let detail =
                        format!("must have at most {TEXT_CHARS_MAX} characters with `text`");
                    object.mistake("content", detail);
                }
            }
            let new = NewDocument::new(id, text);
            Some((id, NewDocument { title: Some(name), collection, metadata, ..new }))
        };
        let all = object.required("documents", |all| {
            all.list(1..=redline::DOCUMENTS_MAX, |one| one.object(document))
        })?;
        Some(Self(all.into_iter().collect()))
    }
}

/// A search, and the lowest score of a hit.
#[derive(Debug)]
struct Semantic(Search, f32);

impl FromShape for Semantic {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        object.optional("sessionId", |id| {
            id.about("As in Anno, a search does not use it").text(1..=200)
        });
        Self::read(object)
    }
}

impl Semantic {
    /// Reads the fields that a search and a question have in common.
    fn read(object: &mut Object<'_, '_>) -> Option<Self> {
        let limit = object.optional("k", |k| k.integer(1..=20)).unwrap_or(5);
        let least = object.optional("minScore", |score| score.number(-1.0..=1.0)).unwrap_or(-1.0);
        let filter = documents::scopes::filter(object, "filter");
        let scope =
            Scope { collection: Some(RecordKey::constant(COLLECTION)), filter, documents: None };
        Some(Self(Search::hybrid(object.required("query", question)?, scope, limit), least as f32))
    }
}

/// The body of a question.
#[derive(Debug)]
struct Rag {
    ask: Ask,
    /// The lowest score of a hit.
    least: f32,
    levels: Vec<Level>,
}

impl FromShape for Rag {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let conversation = object.optional("sessionId", conversation);
        object.optional("skipCache", |flag| flag.about("Answers are never cached").boolean());
        let words = LEVELS.map(|level| (level.name, level));
        let levels = object.optional("summaryLevels", |levels| {
            levels.list(0..=LEVELS.len(), |level| level.one_of(&words))
        });
        let levels = levels.unwrap_or_else(|| LEVELS[..2].to_vec());
        let Semantic(search, least) = Semantic::read(object)?;
        Some(Self { ask: Ask { search, conversation }, least, levels })
    }
}

/// Anno: store or replace documents
#[utoipa::path(post, path = "/anno/v1/semantic/index", tag = "facades", operation_id = "anno_semantic_index",
    responses((status = 202, description = "`status` and `count`", body = Value)))]
async fn index(app: App, caller: Caller<DOCUMENTS_WRITE>, body: Json<Index>) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let count = body.value.0.len();
    caller.check_size(count, body.digests.bytes)?;
    let change = Change::Create(body.value.0.into_values().collect());
    let (written, _) =
        change_documents(&app, &caller, change, &write, StatusCode::ACCEPTED).await?;
    Ok(written.respond(StatusCode::ACCEPTED, &json!({"status": "indexed", "count": count})))
}

/// Anno: find documents, each with its best passage
#[utoipa::path(post, path = "/anno/v1/semantic/search", tag = "facades", operation_id = "anno_semantic_search",
    responses((status = 200, description = "`results` with `id`, `content`, `score`, `metadata`", body = Value)))]
async fn find(app: App, caller: Caller<DOCUMENTS_READ>, body: Json<Semantic>) -> HttpResult {
    let compute = async |admitted| {
        let Semantic(mut search, least) = body.value;
        let mut seen = HashSet::new();
        let limit = std::mem::replace(&mut search.query.limit, PASSAGES_MAX);
        let (charged, found) = search.run_counted(&app, &caller, admitted, body.digests).await?;
        let hits = found
            .hits
            .iter()
            .filter(|hit| hit.score >= least && seen.insert(&hit.document_id))
            .take(limit);
        let results = hits.map(|hit| {
            let fields = json!({"id": hit.title, "content": hit.text, "score": hit.score,
                "quarantined": hit.quarantined});
            WithStored::new(fields, "metadata", &hit.metadata)
        });
        Ok(charged.respond(
            StatusCode::OK,
            &WithStored::new(json!({}), "results", results.collect::<Vec<_>>()),
        ))
    };
    metering::respond(&app, &caller, body.digests, compute).await
}

/// Anno: answer a question
#[utoipa::path(post, path = "/anno/v1/semantic/rag", tag = "facades", operation_id = "anno_semantic_rag",
    responses((status = 200, description = "`answer`, `citations` and `summaries`", body = Value)))]
async fn rag(app: App, caller: Caller<DOCUMENTS_READ>, body: Json<Rag>) -> HttpResult {
    let Rag { ask, least, levels } = body.value;
    let once = IdempotentRequest::new(&app, &caller, body.digests).demand(ask.demand(&caller)?);
    let compute = async |grant| {
        let (admitted, mut draft) = ask.retrieve(&app, &caller, grant, body.digests).await?;
        draft.found.hits.retain(|hit| hit.score >= least);
        let summaries = summaries(&draft.found.hits, &levels);
        let urls: BTreeMap<String, String> = draft.found.hits.iter().filter_map(url_of).collect();
        let answer = draft.finish(|_| {}).await;
        let cite = |it: &Citation| {
            json!({"id": it.title, "score": it.score, "text": it.text, "excerpt": it.text,
                "url": urls.get(&it.document_id)})
        };
        let citations: Value = answer.citations.iter().map(cite).collect();
        let body = json!({"answer": answer.with_warning(), "citations": citations, "summaries": summaries,
            "_cached": false, "withheld": answer.withheld, "notice": answer.notice, "unsupported": answer.unsupported});
        Ok(admitted.respond(StatusCode::OK, &body))
    };
    once.respond(compute).await
}

/// For each level, the first sentences of the best passages. A quarantined passage is left out, as in an answer.
fn summaries(hits: &[Hit], levels: &[Level]) -> BTreeMap<&'static str, String> {
    let mut seen = HashSet::new();
    let mut all = Vec::new();
    for hit in hits.iter().filter(|hit| !hit.quarantined) {
        let own = sentences(&hit.text).map(|bytes| &hit.text[bytes]);
        all.extend(own.filter(|sentence| seen.insert(*sentence)));
    }
    let summary = |level: &Level| (level.name, all[..level.sentences.min(all.len())].join(" "));
    levels.iter().map(summary).collect()
}

/// The document of a hit, and the `url` in its metadata.
fn url_of(hit: &Hit) -> Option<(String, String)> {
    let metadata: Value = serde_json::from_str(hit.metadata.get()).ok()?;
    Some((hit.document_id.clone(), metadata.get("url")?.as_str()?.to_owned()))
}
