//! `POST /openai/v1/chat/completions`: the answer to the last message, from the tenant's documents.

use std::sync::Arc;

use axum::Extension;
use serde::Serialize;
use serde_json::{Value, json};
use utoipa::ToSchema;
use web::app::App;
use web::auth::{Caller, DOCUMENTS_READ};
use web::context::Context;
use web::error::HttpResult;
use web::json::{FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;

use super::dialogue::{self, Answered, Dialogue, OpenAiEvidence, Reply};
use super::sources::OpenAiLink;
use super::{OpenAiUsage, models};
use crate::messages::{self, Message};

/// Body of the request.
#[derive(Debug)]
pub(super) struct Chat {
    dialogue: Dialogue,
    /// A stream ends with a chunk that has the usage.
    streams_usage: bool,
}

request_schemas!(Chat = "OpenAiChat");

impl FromShape for Chat {
    const BODY_BYTES_MAX: usize = messages::BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let model = object.required("model", models::answering);
        let messages = object.required("messages", Message::list);
        let is_streamed = object.optional("stream", |flag| flag.boolean());
        let streams_usage = object.optional("stream_options", |options| {
            options.object(|options| options.optional("include_usage", |flag| flag.boolean()))
        });
        object.unsupported("function_call", "no function is ever called");
        object.optional("modalities", |all| all.list(1..=1, |one| one.one_of(&[("text", ())])));
        object.optional("n", |count| count.integer(1..=1));
        object.optional("response_format", dialogue::text_format);
        object.optional("tool_choice", dialogue::tool_choice);
        let dialogue = Dialogue {
            model: model?,
            messages: messages?,
            pointer: "/messages",
            is_streamed: is_streamed.unwrap_or(false),
        };
        Some(Self { dialogue, streams_usage: streams_usage.unwrap_or(false) })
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
    #[serde(flatten)]
    evidence: OpenAiEvidence,
    #[serde(skip)]
    streams_usage: bool,
}

#[derive(Debug, Serialize, ToSchema)]
struct OpenAiChoice {
    index: usize,
    message: OpenAiMessage,
    /// Always `null`.
    logprobs: Option<Value>,
    finish_reason: &'static str,
}

#[derive(Debug, Serialize, ToSchema)]
struct OpenAiMessage {
    role: &'static str,
    /// The answer, a warning about it if there is one, and a list of its sources.
    content: String,
    /// Always `null`.
    refusal: Option<String>,
    annotations: Vec<OpenAiChatAnnotation>,
}

#[derive(Debug, Serialize, ToSchema)]
struct OpenAiChatAnnotation {
    r#type: &'static str,
    url_citation: OpenAiLink,
}

/// Answer the last message of a chat from the documents
#[utoipa::path(post, path = "/openai/v1/chat/completions", tag = "openai", operation_id = "openai_chat",
    responses((status = 200,
        content((OpenAiCompletion = "application/json"), (Value = "text/event-stream")),
        description = "The answer. With `stream`, its chunks and then `[DONE]`"),
        (status = 404, response = ProblemResponse)))]
pub(super) async fn complete(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    Extension(context): Extension<Arc<Context>>,
    body: Json<Chat>,
) -> HttpResult {
    let Chat { dialogue, streams_usage } = body.value;
    dialogue.note_ignored(&context);
    let shape = move |answered| OpenAiCompletion::of(answered, streams_usage);
    Box::pin(dialogue.answer(app, caller, body.digests, shape)).await
}

impl OpenAiCompletion {
    fn of(answered: Answered, streams_usage: bool) -> Self {
        let Answered { id, created_s, model, content, usage, evidence } = answered;
        let annotation =
            |url_citation| OpenAiChatAnnotation { r#type: "url_citation", url_citation };
        let message = OpenAiMessage {
            role: "assistant",
            content: content.text,
            refusal: None,
            annotations: content.links.into_iter().map(annotation).collect(),
        };
        Self {
            id,
            object: "chat.completion",
            created: created_s,
            model,
            choices: vec![OpenAiChoice {
                index: 0,
                message,
                logprobs: None,
                finish_reason: "stop",
            }],
            usage,
            evidence,
            streams_usage,
        }
    }
}

impl Reply for OpenAiCompletion {
    fn events(&self) -> String {
        let chunk = |choices: Value| {
            json!({
                "id": self.id,
                "object": "chat.completion.chunk",
                "created": self.created,
                "model": self.model,
                "choices": choices,
            })
        };
        let message = &self.choices[0].message;
        let text = chunk(json!([{"index": 0, "delta": message, "finish_reason": null}]));
        let mut end = chunk(json!([{"index": 0, "delta": {}, "finish_reason": "stop"}]));
        if let (Some(end), Value::Object(evidence)) = (end.as_object_mut(), json!(self.evidence)) {
            end.extend(evidence);
        }
        let mut events = format!("data: {text}\n\ndata: {end}\n\n");
        if self.streams_usage {
            let mut usage = chunk(json!([]));
            usage["usage"] = json!(self.usage);
            events.push_str(&format!("data: {usage}\n\n"));
        }
        events + "data: [DONE]\n\n"
    }
}
