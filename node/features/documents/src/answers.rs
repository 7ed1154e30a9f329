//! `POST /v1/answers`: answers a question from a tenant's documents, with citations. Every answer rests on sentences
//! of the documents, also if the operator's language model writes it.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Instant;

use api::search::{CitedAnswer, ConversationTurn};
use axum::body::Body;
use axum::http::StatusCode;
use axum::response::Response;
use base::grant::Grant;
use base::metrics::metrics;
use futures::{StreamExt as _, stream};
use protocol::Time;
use protocol::admission::Demand;
use protocol::features::Feature;
use protocol::id::AnswerId;
use protocol::keys::Scope;
use protocol::prices::Meter;
use protocol::records::RecordKey;
use search::answer;
use tracing::warn;
use web::admission::storing;
use web::app::{App, CommittedWrite};
use web::auth::{Caller, DOCUMENTS_READ};
use web::boxed;
use web::error::{HttpResult, Problem, internal};
use web::event_stream::{self, StreamPermit};
use web::grants::Viewpoint;
use web::json::{BodyDigests, FromShape, Item, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::quoted::Quoted;
use web::replies::{IdempotentRequest, ReplySlot, Step};

use self::events::AnswerEventData;
use crate::scopes;
use crate::search::{Purpose, Retrieved, Search, question};

mod completion;
pub(crate) mod conversations;
mod events;
mod extract;
pub(crate) mod feedback;
pub mod log;
mod model;
mod notices;
mod outage;
mod prompt;
mod write;

pub use conversations::{Thread, Turn};
pub use feedback::{RATINGS, rating_of, set_rating};
pub use model::LanguageModel;

pub const PASSAGES_DEFAULT: usize = 8;
const PASSAGES_MAX: usize = 50;
/// Documents of earlier turns that a turn names. Without a limit, the list would grow with each turn.
const INHERITED_MAX: usize = 100;
const SUBJECT_CHARS_MAX: usize = 256;
const NO_ANSWER: &str = "The documents do not say.";

/// The routes of answers, conversations and feedback.
pub fn operations() -> Operations {
    Operations::new()
        .with(handler!(create), Guards::closed_by(&[Feature::Answers]))
        .merge(conversations::operations())
        .merge(feedback::operations())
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
    subject: Option<String>,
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
        let subject = object.optional("subject", |subject| {
            subject
                .about("The subject of flags for the log of questions; the user if absent")
                .text(1..=SUBJECT_CHARS_MAX)
        });
        let scope = scopes::of_body(object);
        let search = Search::hybrid(
            object.required("question", question)?,
            scope,
            limit.unwrap_or(PASSAGES_DEFAULT),
        );
        Some(Self {
            ask: Ask { search, conversation },
            is_streamed: stream.unwrap_or(false),
            subject,
        })
    }
}

pub fn conversation(item: Item<'_, '_>) -> Option<RecordKey> {
    item.about("A name of your choice. Questions with the same one share their context. Needs `documents:write`")
        .example("chat-1")
        .parsed(RecordKey::parse)
}

/// Answer a question from the documents
#[utoipa::path(post, path = "/v1/answers", tag = "answers", operation_id = "answers_create",
    responses((status = 200,
        content((CitedAnswer = "application/json"), (AnswerEventData = "text/event-stream")),
        description = "The answer. With `stream`, events `delta` with a `text`, then `done` with the answer")))]
async fn create(app: App, caller: Caller<DOCUMENTS_READ>, body: Json<Request>) -> HttpResult {
    let Request { ask, is_streamed, subject } = body.value;
    let once = IdempotentRequest::new(&app, &caller, body.digests).demand(ask.demand(&caller)?);
    let retrieve = |grant| Box::pin(ask.retrieve(&app, &caller, grant, body.digests));
    if !is_streamed {
        let compute = async |grant| {
            let (admitted, draft) = retrieve(grant).await?;
            let draft = Draft { flag_subject: subject, ..draft };
            Ok(admitted.respond(StatusCode::OK, &draft.finish(|_| {}).await))
        };
        return once.respond(compute).await;
    }
    let place = app.streams.enter(caller.tenant)?;
    match once.admit().await? {
        Step::Compute(mut slot) => {
            let (admitted, draft) = retrieve(slot.grant).await?;
            slot.quoted = admitted.quoted.clone();
            let draft = Draft { flag_subject: subject, ..draft };
            Ok(admitted.complete(streamed(draft, slot, place)))
        }
        Step::Repeat(first, answer) => {
            let answer: serde_json::Value = serde_json::from_slice(&answer).map_err(internal)?;
            let delta = AnswerEventData::delta(answer["answer"].as_str().unwrap_or_default());
            let events = [delta.render(1), AnswerEventData::Done(answer).render(2)];
            let events = stream::iter(events.into_iter().flatten()).map(Ok::<_, Infallible>);
            Ok(first.complete(event_stream::of(Body::from_stream(events))))
        }
    }
}

/// The answer is computed while the client reads, and ends when the client hangs up.
fn streamed(draft: Draft, slot: ReplySlot, place: StreamPermit) -> Response {
    // The length of an answer bounds the channel.
    let (sender, events) = futures::channel::mpsc::unbounded();
    let write = async move {
        let app = draft.app.clone();
        let is_first = !draft.is_repeated;
        let answer =
            draft.finish(|text| drop(sender.unbounded_send(AnswerEventData::delta(text)))).await;
        // Through its text, because `json!` would widen the scores to other digits than a whole response has.
        let json = serde_json::to_vec(&answer).unwrap_or_default();
        let answer = serde_json::from_slice(&json).unwrap_or_default();
        if is_first {
            slot.keep(&app, json.into()).await;
        }
        drop((sender.unbounded_send(AnswerEventData::Done(answer)), place));
        None
    };
    // The body is read after the handler has returned, and stores a turn and a kept response.
    let write = blobs::operation(write);
    let events = events.enumerate().map(|(number, data)| data.render(number as u64 + 1));
    let events = stream::select(stream::once(write), events).filter_map(std::future::ready);
    event_stream::of(Body::from_stream(events.map(Ok::<_, Infallible>)))
}

/// An admitted question with its passages.
#[derive(Debug)]
pub struct Draft {
    id: AnswerId,
    app: App,
    viewpoint: Viewpoint,
    grant: Grant,
    question: String,
    /// The question without its typing errors.
    corrected: String,
    /// The same, or the earlier one that it follows up.
    subject: String,
    /// The turns that the caller still sees.
    earlier: Vec<ConversationTurn>,
    /// The documents of these turns.
    earlier_quoted: Quoted,
    conversation: Option<RecordKey>,
    is_repeated: bool,
    /// The question is about only some of the documents.
    is_filtered: bool,
    pub found: Retrieved,
    began: Instant,
    asked_at: Time,
    /// Whether the question goes into the log.
    keeps_log: bool,
    flag_subject: Option<String>,
}

impl Ask {
    /// A question in a conversation is stored and pushes out an earlier one, so it needs the scope to write.
    pub fn demand(&self, caller: &Caller<DOCUMENTS_READ>) -> Result<Demand, Problem> {
        let meter = Some(Meter::Answers);
        if self.conversation.is_none() {
            return Ok(Demand { meter, ..Demand::default() });
        }
        if !caller.scopes().has(Scope::DocumentsWrite) {
            return Err(Problem::scope_missing(Scope::DocumentsWrite.name()));
        }
        Ok(Demand { meter, ..storing(self.search.query.question.len() as u64) })
    }

    #[boxed]
    pub async fn retrieve(
        self,
        app: &App,
        caller: &Caller<DOCUMENTS_READ>,
        grant: Grant,
        body: BodyDigests,
    ) -> Result<(CommittedWrite, Draft), Problem> {
        self.retrieve_after(Vec::new(), app, caller, grant, body).await
    }

    /// Like [`Self::retrieve`], for a client that keeps the earlier turns itself.
    #[boxed]
    pub async fn retrieve_after(
        self,
        mut earlier: Vec<ConversationTurn>,
        app: &App,
        caller: &Caller<DOCUMENTS_READ>,
        grant: Grant,
        body: BodyDigests,
    ) -> Result<(CommittedWrite, Draft), Problem> {
        let Self { mut search, conversation } = self;
        let began = Instant::now();
        let asked_at = base::clock::now();
        let id = feedback::new_id(app, caller.tenant, asked_at)?;
        let viewpoint = caller.viewpoint();
        let turns = match &conversation {
            Some(name) => conversations::visible(app, &viewpoint, name).await?,
            None => None,
        };
        let turns = turns.unwrap_or_default();
        let earlier_quoted = conversations::quoted_in(&turns);
        earlier.extend(turns.into_iter().map(Turn::shown));
        let question = search.query.question.clone();
        let is_filtered = search.scope != Default::default();
        let asked = earlier.iter().map(|turn| turn.question.as_str());
        let subject = answer::subject(asked.chain([question.as_str()]));
        search.query.question = answer::in_context(&question, &subject);
        let (mut admitted, mut found) = Search { purpose: Purpose::Answer, ..search }
            .run_as(Meter::Answers, app, caller, grant, body)
            .await?;
        let corrections = &mut found.remarks.corrections;
        corrections.retain(extract::is_slip);
        let corrected = extract::corrected(&question, corrections);
        let subject = extract::corrected(&subject, corrections);
        admitted.quoted.0.extend(earlier_quoted.0.iter().cloned());
        let is_repeated = admitted.replayed.is_some();
        // The questions of an operator are not those of the tenant.
        let retention = caller.key().map(|key| key.tenant.limits().questions_retention_days);
        let keeps_log = !is_repeated && retention.is_some_and(|days| days != Some(0));
        Ok((
            admitted,
            Draft {
                id,
                app: app.clone(),
                viewpoint,
                grant,
                question,
                corrected,
                subject,
                earlier,
                earlier_quoted,
                conversation,
                is_repeated,
                is_filtered,
                found,
                began,
                asked_at,
                keeps_log,
                flag_subject: None,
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
        answer.id = self.id.to_string();
        // The model is asked whatever the confidence, because it understands a question in other words.
        let model = self.app.features.get::<Arc<LanguageModel>>();
        match model.filter(|_| !self.found.hits.is_empty()) {
            None => emit(&answer.answer),
            Some(model) => {
                if let Err(fallback) = self.write_with(model, &mut answer, &emit).await {
                    metrics().answer_fallbacks.with_label_values(&[fallback.cause()]).inc();
                    answer.fallback = Some(fallback.to_string());
                }
                answer.timings.model_ms = elapsed() - answer.timings.retrieval_ms;
            }
        }
        if let Some(name) = &self.conversation {
            let turn = Turn {
                question: self.question.clone(),
                answer: answer.answer.clone(),
                id: Some(answer.id.clone()),
                at: Some(base::clock::now()),
                citations: answer.citations.clone(),
                quoted: self.quoted_by(&answer),
            };
            // The first attempt of a repeated request had another id, and may have ended before it stored its turn.
            let is_stored = |kept: &Turn| {
                kept.id == turn.id || (self.is_repeated && kept.question == turn.question)
            };
            let Self { app, viewpoint, grant, .. } = &self;
            let appended = conversations::append(app, viewpoint, *grant, name, &turn, is_stored);
            if let Err(problem) = appended.await {
                warn!(code = ?problem.code(), "turn of a conversation not stored");
                answer.conversation_error = Some(problem.message().to_owned());
            }
        }
        answer.timings.total_ms = elapsed();
        let outcome = if answer.citations.is_empty() { "unanswered" } else { "answered" };
        metrics().answers.with_label_values(&[outcome]).inc();
        if let Err(problem) = log::add(&self, &answer).await {
            warn!(code = ?problem.code(), "question not logged");
        }
        answer
    }

    /// The documents that an answer cites or names. A sentence of a language model that has no citation may stem from anything
    /// in its prompt.
    fn quoted_by(&self, answer: &CitedAnswer) -> Quoted {
        if answer.unsupported.is_empty() {
            let cited = answer.citations.iter().map(|it| &it.document_id);
            let named = answer.withheld_sources.iter().map(|it| &it.document_id);
            return Quoted(cited.chain(named).cloned().collect());
        }
        let mut quoted = self.found.documents();
        quoted.0.extend(self.earlier_quoted.0.iter().take(INHERITED_MAX).cloned());
        quoted
    }
}

/// Whether the operator has configured a language model.
pub fn has_language_model(app: &App) -> bool {
    app.feature::<LanguageModel>().is_ok()
}
