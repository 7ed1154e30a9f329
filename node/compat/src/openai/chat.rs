//! `POST /openai/v1/chat/completions`: the answer to the last message, from the tenant's documents.
//!
//! Invariant: a stream has only the checked answer, because this protocol cannot take back text that it has sent.

use std::sync::Arc;

use actors::texts::words;
use api::search::{Citation, CitedAnswer, ConversationTurn};
use axum::Extension;
use axum::body::Body;
use axum::http::StatusCode;
use documents::answers::{Ask, PASSAGES_DEFAULT};
use documents::search::{QUESTION_CHARS_MAX, Search};
use protocol::documents::search::Scope;
use protocol::records::RecordKey;
use serde::Serialize;
use serde_json::{Value, json};
use utoipa::ToSchema;
use web::app::App;
use web::auth::{Caller, DOCUMENTS_READ};
use web::context::Context;
use web::error::{HttpResult, Problem};
use web::event_stream::{self, EVENT_STREAM};
use web::json::{FromShape, Json, Object, request_schemas};
use web::replies::IdempotentRequest;

use super::OpenAiUsage;
use crate::messages::{self, Message, Role};

/// The model that answers from all documents. `documents:NAME` answers from one collection.
pub(super) const MODEL: &str = "documents";
/// Earlier turns that give a question its context.
const TURNS_MAX: usize = 10;

/// Body of the request.
#[derive(Debug)]
pub(super) struct Chat {
    collection: Option<RecordKey>,
    messages: Vec<Message>,
    is_streamed: bool,
    /// A stream ends with a chunk that has the usage.
    streams_usage: bool,
}

request_schemas!(Chat = "OpenAiChat");

impl FromShape for Chat {
    const BODY_BYTES_MAX: usize = messages::BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let collection = object.required("model", |model| {
            model.about("`documents` or `documents:COLLECTION`").example(MODEL).parsed(collection)
        });
        let messages = object.required("messages", Message::list);
        let is_streamed = object.optional("stream", |flag| flag.boolean());
        let streams_usage = object.optional("stream_options", |options| {
            options.object(|options| options.optional("include_usage", |flag| flag.boolean()))
        });
        object.unsupported("function_call", "no function is ever called");
        object.optional("modalities", |all| all.list(1..=1, |one| one.one_of(&[("text", ())])));
        object.optional("n", |count| count.integer(1..=1));
        object.optional("response_format", |format| {
            format.object(|format| format.required("type", |kind| kind.one_of(&[("text", ())])))
        });
        object.optional("tool_choice", |choice| {
            choice.about("No tool is ever called").one_of(&[("none", ()), ("auto", ())])
        });
        Some(Self {
            collection: collection?,
            messages: messages?,
            is_streamed: is_streamed.unwrap_or(false),
            streams_usage: streams_usage.unwrap_or(false),
        })
    }
}

/// The collection that the name of a model selects.
fn collection(model: &str) -> Result<Option<RecordKey>, &'static str> {
    const WRONG: &str = "must be `documents` or `documents:COLLECTION`";
    match model.split_once(':') {
        None if model == MODEL => Ok(None),
        Some((MODEL, name)) => RecordKey::parse(name).map(Some).map_err(|_| WRONG),
        _ => Err(WRONG),
    }
}

#[derive(Debug, Serialize, ToSchema)]
struct OpenAiCompletion {
    /// Names the answer in feedback.
    id: String,
    object: &'static str,
    created: u64,
    model: String,
    choices: Vec<OpenAiChoice>,
    usage: OpenAiUsage,
    citations: Vec<Citation>,
    /// Sentences of a language model that no passage supports.
    unsupported: Vec<String>,
}

#[derive(Debug, Serialize, ToSchema)]
struct OpenAiChoice {
    index: usize,
    message: OpenAiMessage,
    finish_reason: &'static str,
}

#[derive(Debug, Serialize, ToSchema)]
struct OpenAiMessage {
    role: &'static str,
    content: String,
}

/// Answer the last message of a chat from the documents
#[utoipa::path(post, path = "/openai/v1/chat/completions", tag = "openai", operation_id = "openai_chat",
    responses((status = 200,
        content((OpenAiCompletion = "application/json"), (Value = "text/event-stream")),
        description = "The answer. With `stream`, its chunks and then `[DONE]`")))]
pub(super) async fn complete(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    Extension(context): Extension<Arc<Context>>,
    body: Json<Chat>,
) -> HttpResult {
    let chat = body.value;
    let question = chat.question()?;
    if chat.messages.iter().any(|message| matches!(message.role, Role::System | Role::Other)) {
        context.note_ignored("/messages/*");
    }
    let prompt_words = words(&question);
    let scope = Scope::of_collection(chat.collection.clone());
    let ask = Ask { search: Search::hybrid(question, scope, PASSAGES_DEFAULT), conversation: None };
    let demand = ask.demand(&caller)?;
    let compute = async |grant| {
        let earlier = chat.earlier_turns();
        let (written, draft) =
            ask.retrieve_after(earlier, &app, &caller, grant, body.digests).await?;
        let completion = chat.completion(draft.finish(|_| {}).await, prompt_words);
        if !chat.is_streamed {
            return Ok(written.respond(StatusCode::OK, &completion));
        }
        Ok(written.complete(event_stream::of(Body::from(chat.events(&completion)))))
    };
    let once = IdempotentRequest::new(&app, &caller, body.digests).demand(demand);
    let once = if chat.is_streamed { once.media_type(EVENT_STREAM) } else { once };
    once.respond(compute).await
}

impl Chat {
    /// The position of the question. Some chat pages put a system message after it.
    fn last_turn(&self) -> Option<usize> {
        self.messages.iter().rposition(|message| message.role != Role::System)
    }

    fn question(&self) -> Result<String, Problem> {
        let at = self.last_turn().filter(|&at| self.messages[at].role == Role::User);
        let at =
            at.ok_or_else(|| Problem::invalid("/messages", "must end with a user's message"))?;
        let content = &self.messages[at].content;
        let question = content.joined();
        let characters = question.trim().chars().count();
        if content.has_other_parts
            || characters == 0
            || question.chars().count() > QUESTION_CHARS_MAX
        {
            let detail = format!("must be a text of 1 to {QUESTION_CHARS_MAX} characters");
            return Err(Problem::invalid(format!("/messages/{at}/content"), detail));
        }
        Ok(question)
    }

    /// The latest questions before the last one, each with its answer and shortened.
    fn earlier_turns(&self) -> Vec<ConversationTurn> {
        let mut turns: Vec<ConversationTurn> = Vec::new();
        for message in &self.messages[..self.last_turn().unwrap_or(0)] {
            let text = message.content.joined().chars().take(QUESTION_CHARS_MAX).collect();
            if message.role == Role::User {
                turns.push(ConversationTurn { question: text, answer: String::new() });
            } else if let (Role::Assistant, Some(turn)) = (message.role, turns.last_mut()) {
                turn.answer = text;
            }
        }
        turns.split_off(turns.len().saturating_sub(TURNS_MAX))
    }

    fn completion(&self, answer: CitedAnswer, prompt_words: u64) -> OpenAiCompletion {
        let usage = OpenAiUsage::of(prompt_words, words(&answer.answer));
        let message = OpenAiMessage { role: "assistant", content: answer.with_warning() };
        OpenAiCompletion {
            id: answer.id,
            object: "chat.completion",
            created: base::clock::now().0 / 1_000,
            model: (self.collection.as_ref())
                .map_or_else(|| MODEL.to_owned(), |name| format!("{MODEL}:{name}")),
            choices: vec![OpenAiChoice { index: 0, message, finish_reason: "stop" }],
            usage,
            citations: answer.citations,
            unsupported: answer.unsupported,
        }
    }

    /// A completion as server-sent events.
    fn events(&self, completion: &OpenAiCompletion) -> String {
        let chunk = |choices: Value| {
            json!({
                "id": completion.id,
                "object": "chat.completion.chunk",
                "created": completion.created,
                "model": completion.model,
                "choices": choices,
            })
        };
        let message = &completion.choices[0].message;
        let text = chunk(json!([{"index": 0, "delta": message, "finish_reason": null}]));
        let mut end = chunk(json!([{"index": 0, "delta": {}, "finish_reason": "stop"}]));
        end["citations"] = json!(completion.citations);
        end["unsupported"] = json!(completion.unsupported);
        let mut events = format!("data: {text}\n\ndata: {end}\n\n");
        if self.streams_usage {
            let mut usage = chunk(json!([]));
            usage["usage"] = json!(completion.usage);
            events.push_str(&format!("data: {usage}\n\n"));
        }
        events + "data: [DONE]\n\n"
    }
}
