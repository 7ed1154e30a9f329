//! `POST /openai/v1/rerank`: orders texts by how well they fit a question, in the shape that Cohere and Jina use.

use axum::http::StatusCode;
use documents::search::{metering, question, sent_texts};
use protocol::models::RERANKER;
use protocol::windows::CHARACTERS_MAX;
use serde::Serialize;
use utoipa::ToSchema;
use web::app::App;
use web::auth::{Caller, SCAN};
use web::error::{HttpResult, Problem};
use web::json::{FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::replies::IdempotentRequest;

use crate::messages::Content;

/// Texts of one request.
const TEXTS_MAX: usize = 100;

/// Body of the request.
#[derive(Debug)]
pub(super) struct Rerank {
    question: String,
    documents: Vec<Content>,
    top_n: usize,
    returns_documents: bool,
}

request_schemas!(Rerank = "OpenAiRerank");

impl FromShape for Rerank {
    const BODY_BYTES_MAX: usize = crate::messages::BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let question = object.required("query", question);
        let documents = object.required("documents", |all| {
            let all = all.about("Texts, or objects with the field `text`").excess_is_413();
            all.list(1..=TEXTS_MAX, |one| one.json().map(Content::of))
        });
        let top_n = object.optional("top_n", |count| count.integer(1..=1_000_000));
        let returns_documents = object.optional("return_documents", |flag| flag.boolean());
        Some(Self {
            question: question?,
            documents: documents?,
            top_n: top_n.unwrap_or(TEXTS_MAX),
            returns_documents: returns_documents.unwrap_or(false),
        })
    }
}

#[derive(Debug, Serialize, ToSchema)]
struct OpenAiRanking {
    model: &'static str,
    /// The best first.
    results: Vec<OpenAiRank>,
}

#[derive(Debug, Serialize, ToSchema)]
struct OpenAiRank {
    index: usize,
    /// From 0 to 1.
    relevance_score: f32,
    #[serde(skip_serializing_if = "Option::is_none")]
    document: Option<OpenAiRanked>,
}

#[derive(Debug, Serialize, ToSchema)]
struct OpenAiRanked {
    text: String,
}

/// Order texts by their relevance to a question
#[utoipa::path(post, path = "/openai/v1/rerank", tag = "openai", operation_id = "openai_rerank",
    responses((status = 200, description = "The texts, by their position", body = OpenAiRanking),
        (status = 409, response = ProblemResponse)))]
pub(super) async fn rerank(app: App, caller: Caller<SCAN>, body: Json<Rerank>) -> HttpResult {
    let Rerank { question, documents, top_n, returns_documents } = body.value;
    let texts = texts_of(&documents)?;
    let write = caller.idempotent_write(body.digests);
    let compute = async |grant| {
        let (written, scores) =
            sent_texts::rerank(&app, &caller, &write, grant, &question, &texts).await?;
        let rank = |(index, relevance_score): (usize, f32)| OpenAiRank {
            index,
            relevance_score,
            document: returns_documents.then(|| OpenAiRanked { text: texts[index].clone() }),
        };
        let mut results: Vec<_> = scores.into_iter().enumerate().map(rank).collect();
        results.sort_by(|a, b| b.relevance_score.total_cmp(&a.relevance_score));
        results.truncate(top_n);
        Ok(written.respond(StatusCode::OK, &OpenAiRanking { model: RERANKER, results }))
    };
    let once = IdempotentRequest::new(&app, &caller, body.digests).demand(metering::demand());
    once.respond(compute).await
}

fn texts_of(documents: &[Content]) -> Result<Vec<String>, Problem> {
    let mut texts = Vec::new();
    for (index, document) in documents.iter().enumerate() {
        let text = document.joined();
        if document.has_other_parts || text.chars().count() > CHARACTERS_MAX {
            let detail = format!("must be a text of at most {CHARACTERS_MAX} characters");
            return Err(Problem::invalid(format!("/documents/{index}"), detail));
        }
        texts.push(text);
    }
    Ok(texts)
}
