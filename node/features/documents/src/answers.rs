//! `POST /v1/answers`: answers a question from a tenant's documents, with citations. Sentences of the documents decide
//! whether there is an answer. The operator's language model, if there is one, only writes it.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Instant;

use actors::admission::Grant;
use api::search::{AnswerTimings, Citation, CitedAnswer, ConversationTurn};
use axum::body::Body;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use futures::{StreamExt as _, stream};
use protocol::admission::Demand;
use protocol::documents::Unit;
use protocol::keys::Scope;
use protocol::records::RecordKey;
use search::answer::{self, Candidates, Sentence, Source};
use search::vectors::cosine;
use serde_json::json;
use tracing::warn;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use web::admission::storing;
use web::app::{App, CommittedWrite};
use web::auth::{Caller, JOBS_READ};
use web::error::Problem;
use web::event_stream::{self, StreamPermit, event};
use web::idempotency::Idempotency;
use web::json::{BodyDigests, FromShape, Item, Json, Object, request_schemas};
use web::query::NoQuery;
use web::records::internal;
use web::replies::{Keeper, Once, Step};

use crate::search::{Hit, Retrieved, Search, question, tags};

mod conversations;
mod model;

pub use model::LanguageModel;

pub const PASSAGES_DEFAULT: usize = 8;
const PASSAGES_MAX: usize = 50;
const NO_ANSWER: &str = "The documents do not say.";

/// The routes of answers and conversations.
pub fn routes() -> OpenApiRouter<App> {
    OpenApiRouter::new().routes(routes!(create)).merge(conversations::routes())
}

/// A question, and where its answer is looked for.
#[derive(Debug)]
pub struct Ask {
    pub search: Search,
    pub conversation: Option<RecordKey>,
}

/// Body of `POST /v1/answers`.
#[derive(Debug)]
struct Request {
    ask: Ask,
    is_streamed: bool,
}

request_schemas!(Request = "Question");

impl FromShape for Request {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let limit = object.optional("k", |k| {
            k.about("Passages that are read; 8 if absent").integer(1..=PASSAGES_MAX)
        });
        let stream = object
            .optional("stream", |flag| flag.about("Answer with server-sent events").boolean());
        let conversation = object.optional("conversation_id", conversation);
        let tags = tags(object);
        let search = Search::hybrid(
            object.required("question", question)?,
            tags,
            limit.unwrap_or(PASSAGES_DEFAULT),
        );
        Some(Self { ask: Ask { search, conversation }, is_streamed: stream.unwrap_or(false) })
    }
}

pub fn conversation(item: Item<'_, '_>) -> Option<RecordKey> {
    item.about("A name of your choice. Questions with the same one share their context. Needs `jobs:write`")
        .example("chat-1")
        .parsed(RecordKey::parse)
}

/// Answer a question from the documents
#[utoipa::path(post, path = "/v1/answers", tag = "answers", operation_id = "answers_create",
    responses((status = 200, body = CitedAnswer,
        description = "The answer. With `stream`, events `delta` with a `text`, then `done` with the answer")))]
async fn create(
    State(app): State<App>,
    caller: Caller<JOBS_READ>,
    _: NoQuery,
    idempotency: Idempotency,
    body: Json<Request>,
) -> Result<Response, Problem> {
    let Request { ask, is_streamed } = body.value;
    let once = Once::new(&app, &caller, &idempotency, body.digests).demand(ask.demand(&caller)?);
    let retrieve = |grant| Box::pin(ask.retrieve(&app, &caller, grant, &idempotency, body.digests));
    if !is_streamed {
        let compute = async |grant| {
            let (admitted, draft) = retrieve(grant).await?;
            Ok(admitted.respond(StatusCode::OK, &Box::pin(draft.finish(|_| {})).await))
        };
        return once.respond(compute).await;
    }
    let place = app.streams.enter(caller.tenant)?;
    match Box::pin(once.admit()).await? {
        Step::Compute(keeper) => {
            let (admitted, draft) = retrieve(keeper.grant).await?;
            Ok(admitted.complete(streamed(draft, keeper, place)))
        }
        Step::Repeat(first, answer) => {
            let answer: serde_json::Value = serde_json::from_slice(&answer).map_err(internal)?;
            let events =
                [event(1, "delta", &json!({"text": answer["answer"]})), event(2, "done", &answer)];
            let events = stream::iter(events.into_iter().flatten()).map(Ok::<_, Infallible>);
            Ok(first.complete(event_stream::of(Body::from_stream(events))))
        }
    }
}

/// The answer is computed while the client reads, and ends when the client hangs up.
fn streamed(draft: Draft, keeper: Keeper, place: StreamPermit) -> Response {
    // The length of an answer bounds the channel.
    let (sender, events) = futures::channel::mpsc::unbounded();
    let write = async move {
        let app = draft.app.clone();
        let is_first = !draft.is_repeated;
        let answer = Box::pin(
            draft.finish(|text| drop(sender.unbounded_send(("delta", json!({"text": text}))))),
        )
        .await;
        let answer = json!(answer);
        if is_first {
            Box::pin(keeper.keep(&app, answer.to_string().into())).await;
        }
        drop((sender.unbounded_send(("done", answer)), place));
        None
    };
    let events =
        events.enumerate().map(|(number, (name, data))| event(number as u64 + 1, name, &data));
    let events = stream::select(stream::once(write), events).filter_map(std::future::ready);
    event_stream::of(Body::from_stream(events.map(Ok::<_, Infallible>)))
}

/// An admitted question with its passages.
#[derive(Debug)]
pub struct Draft {
    app: App,
    grant: Grant,
    question: String,
    /// The question, or the earlier one that it follows up.
    subject: String,
    earlier: Vec<ConversationTurn>,
    conversation: Option<RecordKey>,
    is_repeated: bool,
    pub found: Retrieved,
    began: Instant,
}

impl Ask {
    /// A question in a conversation is stored and pushes out an earlier one, so it needs the scope to write.
    pub fn demand(&self, caller: &Caller<JOBS_READ>) -> Result<Demand, Problem> {
        if self.conversation.is_none() {
            return Ok(Demand::default());
        }
        if !caller.scopes().has(Scope::JobsWrite) {
            return Err(Problem::scope_missing(Scope::JobsWrite.name()));
        }
        Ok(storing(self.search.question.len() as u64))
    }

    pub async fn retrieve(
        self,
        app: &App,
        caller: &Caller<JOBS_READ>,
        grant: Grant,
        idempotency: &Idempotency,
        body: BodyDigests,
    ) -> Result<(CommittedWrite, Draft), Problem> {
        let Self { search, conversation } = self;
        let began = Instant::now();
        let earlier = match &conversation {
            Some(name) => conversations::read(app, caller.tenant, name).await?.0,
            None => Vec::new(),
        };
        let question = search.question.clone();
        let asked = earlier.iter().map(|turn| turn.question.as_str());
        let subject = answer::subject(asked.chain([question.as_str()]));
        let query = answer::in_context(&question, &subject);
        let (admitted, found) = Search { question: query, with_outlines: true, ..search }
            .run_counted(app, caller, grant, idempotency, body)
            .await?;
        let is_repeated = admitted.replayed.is_some();
        let conversation = conversation.filter(|_| !is_repeated);
        Ok((
            admitted,
            Draft {
                app: app.clone(),
                grant,
                question,
                subject,
                earlier,
                conversation,
                is_repeated,
                found,
                began,
            },
        ))
    }
}

impl Draft {
    /// Writes the answer, and passes on its parts as they arrive.
    pub async fn finish(self, emit: impl Fn(&str) + Send + Sync) -> CitedAnswer {
        let mut answer = self.extract().await;
        let elapsed = || self.began.elapsed().as_millis() as u64;
        answer.timings.retrieval_ms = elapsed();
        match self
            .app
            .features
            .get::<Arc<LanguageModel>>()
            .filter(|_| answer.confidence >= answer::MODEL_SUPPORT_MIN)
        {
            None => emit(&answer.answer),
            // A repeated request is not counted, so it must not cost the operator anything.
            Some(_) if self.is_repeated => {
                answer.fallback = Some("the request is a repetition".to_owned())
            }
            Some(model) => {
                if let Err(error) = self.write_with(model, &mut answer, &emit).await {
                    warn!(%error, "the language model gave no answer");
                    answer.fallback = Some(error.to_string());
                }
                answer.timings.model_ms = elapsed() - answer.timings.retrieval_ms;
            }
        }
        if let Some(name) = &self.conversation {
            let turn =
                ConversationTurn { question: self.question.clone(), answer: answer.answer.clone() };
            if let Err(problem) = conversations::append(&self.app, self.grant, name, turn).await {
                warn!(code = ?problem.code(), "turn of a conversation not stored");
            }
        }
        answer.timings.total_ms = elapsed();
        answer
    }

    /// The answer that consists of sentences of the passages.
    pub async fn extract(&self) -> CitedAnswer {
        let Retrieved { hits, weights, encoder, .. } = &self.found;
        let candidates = Candidates::new(&self.question, &self.subject, weights, &self.sources());
        let mut cosines = Vec::new();
        if let &Some(encoder) = encoder {
            let texts = candidates.texts();
            let texts: Vec<&str> = texts.iter().map(String::as_str).collect();
            match self.app.system.indexes.encoders.embed(self.grant, encoder, &texts).await {
                Ok(vectors) => {
                    cosines.extend(vectors.iter().skip(1).map(|it| cosine(&vectors[0], it)))
                }
                Err(error) => warn!(%error, "sentences are chosen by their words alone"),
            }
        }
        let (chosen, confidence) = candidates.choose(&cosines);
        let citations: Vec<_> =
            chosen.iter().map(|sentence| cite(&hits[sentence.source], sentence)).collect();
        let sentences: Vec<_> = citations.iter().map(|citation| citation.text.as_str()).collect();
        let answer = if sentences.is_empty() { NO_ANSWER.to_owned() } else { sentences.join(" ") };
        let answered_by = "extractive".to_owned();
        let timings = AnswerTimings::default();
        CitedAnswer {
            answer,
            citations,
            unsupported: Vec::new(),
            confidence,
            answered_by,
            fallback: None,
            timings,
        }
    }

    async fn write_with(
        &self,
        model: &LanguageModel,
        answer: &mut CitedAnswer,
        emit: &(dyn Fn(&str) + Sync),
    ) -> Result<(), model::Failure> {
        // A passage with instructions for a model stays out of the prompt, also if an earlier answer quotes it.
        let sources = self.sources();
        let passages = sources.iter().map(model::passage);
        let answers = self.earlier.iter().map(|turn| turn.answer.clone());
        let texts: Vec<String> = passages.chain(answers).collect();
        let verdicts = self
            .app
            .system
            .slots
            .scan(self.grant.tenant(), texts.into())
            .await
            .map_err(|_| model::Failure::Busy)?;
        let is_harmless =
            |at: usize| matches!(verdicts.get(at), Some(Ok(verdict)) if !verdict.quarantine);
        let (hits, sources): (Vec<_>, Vec<_>) = (0..sources.len())
            .filter(|&at| is_harmless(at))
            .map(|at| (&self.found.hits[at], sources[at]))
            .unzip();
        let turns = (self.found.hits.len()..).zip(&self.earlier);
        let earlier: Vec<ConversationTurn> =
            turns.filter(|(at, _)| is_harmless(*at)).map(|(_, turn)| turn.clone()).collect();
        let text = model
            .write(
                &self.app.system.outbound,
                self.grant.tenant(),
                &earlier,
                &self.question,
                &sources,
                emit,
            )
            .await?;
        answer.citations.clear();
        for (claim, support) in answer::check_claims(&text, &sources) {
            match support {
                Some(sentence) => answer.citations.push(cite(hits[sentence.source], &sentence)),
                None if text[claim.clone()] == *NO_ANSWER => {}
                None => answer.unsupported.push(text[claim].to_owned()),
            }
        }
        (answer.answer, answer.answered_by) = (text, "model".to_owned());
        Ok(())
    }

    fn sources(&self) -> Vec<Source<'_>> {
        let all = self.found.hits.iter().zip(&self.found.outlines);
        all.map(|(hit, outline)| Source {
            title: hit.title.as_deref().unwrap_or_default(),
            outline,
            text: &hit.text,
        })
        .collect()
    }
}

fn cite(hit: &Hit, sentence: &Sentence) -> Citation {
    let [start, end] = [sentence.bytes.start, sentence.bytes.end]
        .map(|at| hit.start + Unit::Char.count(&hit.text[..at]));
    let document_id = hit.document_id.clone();
    let title = hit.title.clone();
    let text = hit.text[sentence.bytes.clone()].to_owned();
    Citation {
        document_id,
        version: hit.version,
        title,
        start,
        end,
        text,
        score: sentence.support,
        source: sentence.source + 1,
    }
}

/// Whether the operator has configured a language model.
pub fn has_language_model(app: &App) -> bool {
    app.feature::<LanguageModel>().is_ok()
}
