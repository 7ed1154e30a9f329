//! The facade `/apfa` for clients of APFA: advice, documents, search and the status of the index. Its modules have
//! the other routes.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Instant;

use api::anonymize::Sensitivity;
use api::search::{Citation, CitedAnswer};
use axum::http::StatusCode;
use documents::answers::{Ask, PASSAGES_DEFAULT, conversation};
use documents::search::{Hit, PASSAGES_MAX, Search, indexes, metering};
use documents::{Granted, old_ids, stored_document};
use jobs::anonymize::classify;
use protocol::TenantId;
use protocol::documents::search::{Mode, Scope};
use protocol::features::Feature;
use serde_json::{Value, json};
use web::app::App;
use web::auth::{Caller, DOCUMENTS_READ};
use web::error::{HttpResult, Problem};
use web::json::{FromShape, Json, Object, WithStored, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::query::{Consistency, FromQuery, Keyed, Parameters, Query, key, time};
use web::replies::IdempotentRequest;

use self::hits::{best, document_of, results};
use self::listing::shown;

mod account;
mod admin;
pub(crate) mod background;
mod checkout;
mod conversations;
mod hits;
mod listing;
mod probes;
mod sign_in;
mod sockets;
mod upload;

const QUERY_CHARS_MAX: usize = 500;
/// The beginning of a document that similar ones are compared with.
const SAMPLE_CHARS: usize = 1_000;
const ALL_TIME_MS: RangeInclusive<u64> = 0..=u64::MAX;

/// The routes of this facade.
pub(crate) fn operations() -> Operations {
    Operations::new()
        .merge(checkout::operations())
        .with(handler!(advice), Guards::closed_by(&[Feature::Answers]))
        .with(handler!(background::start), Guards::closed_by(&[Feature::Answers]))
        .with(handler!(background::progress), Guards::READ)
        .with(handler!(upload::upload), Guards::closed_by(&[Feature::Documents]))
        .with(handler!(upload::batch), Guards::closed_by(&[Feature::Documents]))
        .with(handler!(listing::list), Guards::READ)
        .with(handler!(get), Guards::READ)
        .with(handler!(status), Guards::READ)
        .with(handler!(find), Guards::READ)
        .with(handler!(similar), Guards::READ)
        .with(handler!(semantic), Guards::WRITE)
        .with(handler!(index_status), Guards::READ)
        .merge(account::operations())
        .merge(admin::operations())
        .merge(conversations::operations())
        .merge(probes::operations())
        .merge(sign_in::operations())
        .merge(sockets::operations())
}

request_schemas!(Advice = "ApfaAdvice", Semantic = "ApfaSearch");

/// The body with a question.
#[derive(Debug)]
struct Advice(Ask);

impl FromShape for Advice {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let conversation = object.optional("conversation_id", conversation);
        let question = object.required("query", |text| text.text(5..=QUERY_CHARS_MAX))?;
        Some(Self(Ask {
            search: Search::hybrid(question, Scope::default(), PASSAGES_DEFAULT),
            conversation,
        }))
    }
}

/// APFA: answer a question
#[utoipa::path(post, path = "/apfa/generate-advice", tag = "facades", operation_id = "apfa_advice",
    responses((status = 200, description = "`advice`, `sources`, `confidence_score` and timings", body = Value)))]
async fn advice(app: App, caller: Caller<DOCUMENTS_READ>, body: Json<Advice>) -> HttpResult {
    let demand = body.value.0.demand(&caller)?;
    let once = IdempotentRequest::new(&app, &caller, body.digests).demand(demand);
    let asked = classify(&body.value.0.search.query.question);
    let compute = async |grant| {
        let (admitted, draft) = body.value.0.retrieve(&app, &caller, grant, body.digests).await?;
        let answer = draft.finish(|_| {}).await;
        Ok(admitted.respond(StatusCode::OK, &advice_of(answer, asked)))
    };
    once.respond(compute).await
}

fn sources_of(citations: &[Citation]) -> Value {
    let sources = citations.iter().map(|it| {
        json!({"document_id": it.document_id, "title": it.title, "excerpt": it.text, "relevance_score": it.score})
    });
    sources.collect()
}

/// `asked` is the class of the question.
fn advice_of(answer: CitedAnswer, asked: Sensitivity) -> Value {
    let time = answer.timings;
    // There are no agents, no cache of answers and no detection of bias, so their fields are empty.
    json!({
        "advice": answer.with_warning(), "sources": sources_of(&answer.citations), "confidence_score": answer.confidence,
        "processing_time_ms": time.total_ms, "was_cached": false, "cache_hit_rate": 0, "agent_trace": [],
        "performance_metrics": {"total_latency_ms": time.total_ms, "rag_retrieval_ms": time.retrieval_ms,
            "llm_inference_ms": time.model_ms, "cache_lookup_ms": 0, "agent_coordination_ms": 0},
        "bias_detection_results": {}, "classification": asked.max(classify(&answer.answer)),
        "withheld": answer.withheld, "notice": answer.notice, "unsupported": answer.unsupported,
    })
}

/// APFA: one document
#[utoipa::path(get, path = "/apfa/documents/{id}", tag = "facades", operation_id = "apfa_document",
    params(("id" = String, Path, description = "The document")),
    responses((status = 200, description = "The document without its text", body = Value)))]
async fn get(
    app: App,
    Granted(caller): Granted<DOCUMENTS_READ>,
    path: Keyed<String>,
) -> Result<axum::Json<Value>, Problem> {
    let viewpoint = caller.viewpoint();
    let name = key(path)?;
    let id = old_ids::resolve(&app, &caller, &name).await?;
    let (document, _) = stored_document(&app, &viewpoint, id, Consistency::Linearizable).await?;
    viewpoint.record_read(&app, &document, Consistency::Linearizable).await?;
    let mut body = shown(&document);
    body["id"] = json!(name);
    body["document_id"] = json!(name);
    Ok(axum::Json(body))
}

/// APFA: the processing of a document
#[utoipa::path(get, path = "/apfa/documents/{id}/status", tag = "facades", operation_id = "apfa_document_status",
    params(("id" = String, Path, description = "The document")),
    responses((status = 200, description = "The document without its text", body = Value)))]
async fn status(
    app: App,
    caller: Granted<DOCUMENTS_READ>,
    path: Keyed<String>,
) -> Result<axum::Json<Value>, Problem> {
    get(app, caller, path).await
}

/// Query of the search for documents.
#[derive(Debug)]
struct SearchQuery {
    search: Search,
    offset: usize,
    limit: usize,
    least: f32,
    created_ms: RangeInclusive<u64>,
}

impl FromQuery for SearchQuery {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let query = parameters.required("query", |text| match text.chars().count() {
            1..=QUERY_CHARS_MAX => Ok(text.to_owned()),
            _ => Err(format!("must have 1 to {QUERY_CHARS_MAX} characters")),
        });
        let least = parameters.parsed("similarity_threshold", threshold);
        let created_ms = period_ms(parameters);
        let offset = parameters.integer("offset", 0..=PASSAGES_MAX as u64).unwrap_or(0) as usize;
        let limit = parameters.integer("limit", 1..=PASSAGES_MAX as u64).unwrap_or(10) as usize;
        let filter = ["document_type", "source"]
            .map(|name| parameters.text(name).map(|value| (name, value)));
        for (name, about) in [
            ("query", "Words or a question"),
            ("similarity_threshold", "The lowest `relevance_score`; 0.5 if absent"),
            ("offset", "Results that are left out"),
            ("limit", "10 if absent"),
            ("document_type", "A field of the metadata; an upload has the extension of its file"),
            ("source", "A field of the metadata; an upload has `manual`"),
        ] {
            parameters.about(name, about);
        }
        let filter = Value::from_iter(filter.into_iter().flatten());
        let scope = Scope { filter: Some(filter.to_string()), ..Scope::default() };
        Some(Self {
            search: Search::hybrid(query?, scope, PASSAGES_MAX),
            offset,
            limit,
            least: least.unwrap_or(0.5),
            created_ms,
        })
    }
}

fn threshold(text: &str) -> Result<f32, &'static str> {
    let least = text.parse::<f32>().ok();
    least.filter(|least| (0.0..=1.0).contains(least)).ok_or("must be a number from 0 to 1")
}

/// The period of `date_from` and `date_to`.
fn period_ms(parameters: &mut Parameters<'_>) -> RangeInclusive<u64> {
    let from = parameters.parsed("date_from", |text| date_ms(text, "T00:00:00Z"));
    let to = parameters.parsed("date_to", |text| date_ms(text, "T23:59:59.999Z"));
    parameters.about("date_from", "The earliest day or time");
    parameters.about("date_to", "The latest day or time");
    from.unwrap_or(0)..=to.unwrap_or(u64::MAX)
}

/// Reads a time or a day. Both are in UTC unless they have an offset.
fn date_ms(text: &str, time_of_day: &str) -> Result<u64, &'static str> {
    let at = ["", "Z", time_of_day].iter().find_map(|rest| time(&format!("{text}{rest}")).ok());
    at.map(|at| at.0).ok_or("must be a day like 2027-01-31, or a time")
}

/// The hits in documents that were created in a period.
async fn created_in(
    app: &App,
    tenant: TenantId,
    mut hits: Vec<Hit>,
    period_ms: RangeInclusive<u64>,
) -> Result<Vec<Hit>, Problem> {
    if period_ms == ALL_TIME_MS {
        return Ok(hits);
    }
    let ids: BTreeSet<String> = hits.iter().map(|hit| hit.document_id.clone()).collect();
    for id in ids {
        let document = document_of(app, tenant, &id).await?;
        if document.is_none_or(|document| !period_ms.contains(&document.created_at.0)) {
            hits.retain(|hit| hit.document_id != id);
        }
    }
    Ok(hits)
}

/// APFA: find documents
#[utoipa::path(get, path = "/apfa/documents/search", tag = "facades", operation_id = "apfa_search",
    params(Query<SearchQuery>),
    responses((status = 200, description = "`results` and `total_results`", body = Value)))]
async fn find(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    Query(SearchQuery { search, offset, limit, least, created_ms }): Query<SearchQuery>,
) -> HttpResult {
    let admitted = metering::Admitted::of_get(&app, &caller).await?;
    let viewpoint = caller.viewpoint();
    let query = search.query.question.clone();
    let began = Instant::now();
    let hits = search.run(&app, &viewpoint, admitted.grant()).await?.hits;
    let hits = created_in(&app, caller.tenant, hits, created_ms).await?;
    let all = best(hits, least);
    let page = all.get(offset..all.len().min(offset + limit)).unwrap_or_default();
    let page = results(&app, caller.tenant, page).await?;
    let charged = admitted.charge_get(&app, &caller).await?;
    let fields = json!({"query": query, "total_results": all.len(), "page": offset / limit + 1,
        "page_size": limit, "search_time_ms": began.elapsed().as_secs_f64() * 1e3});
    Ok(charged.respond(StatusCode::OK, &WithStored::new(fields, "results", page)))
}

/// Query of the search for similar documents.
#[derive(Debug)]
struct Similar {
    limit: usize,
    least: f32,
}

impl FromQuery for Similar {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let limit = parameters.integer("limit", 1..=PASSAGES_MAX as u64).unwrap_or(10) as usize;
        let least = parameters.parsed("similarity_threshold", threshold).unwrap_or(0.7);
        parameters.about("limit", "10 if absent");
        parameters.about("similarity_threshold", "The lowest cosine; 0.7 if absent");
        Some(Self { limit, least })
    }
}

/// APFA: documents with a similar meaning
#[utoipa::path(get, path = "/apfa/documents/{id}/similar", tag = "facades", operation_id = "apfa_similar",
    params(("id" = String, Path, description = "The document"), Query<Similar>),
    responses((status = 200, description = "`similar_documents` and `total_results`", body = Value)))]
async fn similar(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    path: Keyed<String>,
    Query(Similar { limit, least }): Query<Similar>,
) -> HttpResult {
    let viewpoint = caller.viewpoint();
    let name = key(path)?;
    let id = old_ids::resolve(&app, &caller, &name).await?;
    let (document, _) = stored_document(&app, &viewpoint, id, Consistency::Linearizable).await?;
    let admitted = metering::Admitted::of_get(&app, &caller).await?;
    let read =
        documents::history::text_at(&app, caller.tenant, &document, document.version).await?;
    let question = read.text.chars().take(SAMPLE_CHARS).collect();
    drop(read);
    let id = document.id.to_string();
    let mut search = Search::hybrid(question, Scope::default(), PASSAGES_MAX);
    search.query.mode = Mode::Vector;
    let mut hits = search.run(&app, &viewpoint, admitted.grant()).await?.hits;
    let charged = admitted.charge_get(&app, &caller).await?;
    hits.retain(|hit| hit.document_id != id);
    let mut found = best(hits, least);
    found.truncate(limit);
    let found = results(&app, caller.tenant, &found).await?;
    let fields = json!({"document_id": name, "total_results": found.len(),
        "similarity_threshold": (f64::from(least) * 1e6).round() / 1e6});
    Ok(charged.respond(StatusCode::OK, &WithStored::new(fields, "similar_documents", found)))
}

/// A search, and the number of results.
#[derive(Debug)]
struct Semantic(Search, usize);

impl FromShape for Semantic {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        object.optional("ranking_algorithm", |name| name.one_of(&[("relevance", ())]));
        let limit = object.optional("top_k", |k| k.integer(1..=PASSAGES_MAX)).unwrap_or(10);
        let scope =
            Scope { filter: documents::scopes::filter(object, "filters"), ..Scope::default() };
        let is_given = object.may_have("search_terms") || object.may_have("query");
        let terms = object.optional("search_terms", |all| {
            all.about("This or `query` is required")
                .list(1..=20, |term| term.text(1..=QUERY_CHARS_MAX))
        });
        let query = object.optional("query", |text| text.text(1..=QUERY_CHARS_MAX));
        if !is_given {
            object.mistake("search_terms", "is required");
        }
        let words: Vec<_> = terms.into_iter().flatten().chain(query).collect();
        Some(Self(Search::hybrid(words.join(" "), scope, PASSAGES_MAX), limit))
    }
}

/// APFA: find documents by terms
#[utoipa::path(post, path = "/apfa/documents/semantic-search", tag = "facades", operation_id = "apfa_semantic_search",
    responses((status = 200, description = "`results` and `total_results`", body = Value)))]
async fn semantic(app: App, caller: Caller<DOCUMENTS_READ>, body: Json<Semantic>) -> HttpResult {
    let compute = async |admitted| {
        let Semantic(search, limit) = body.value;
        let (charged, found) = search.run_counted(&app, &caller, admitted, body.digests).await?;
        let mut hits = best(found.hits, 0.0);
        hits.truncate(limit);
        let results = results(&app, caller.tenant, &hits).await?;
        let fields = json!({"total_results": results.len()});
        Ok(charged.respond(StatusCode::OK, &WithStored::new(fields, "results", results)))
    };
    metering::respond(&app, &caller, body.digests, compute).await
}

/// APFA: the status of the index
#[utoipa::path(get, path = "/apfa/admin/index/status", tag = "facades", operation_id = "apfa_index_status",
    responses((status = 200, description = "The active index, and all as in `/v1/indexes`", body = Value)))]
async fn index_status(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
) -> Result<axum::Json<Value>, Problem> {
    let all = indexes::status(&app, &caller.viewpoint()).await?;
    let active = all.iter().find(|index| index.kind == "vector").cloned().unwrap_or_default();
    let status = if all.iter().any(|index| index.pending > 0) { "building" } else { "ready" };
    Ok(axum::Json(
        json!({"status": status, "index_version": active.generation, "vector_count": active.passages,
        "indexes": all}),
    ))
}
