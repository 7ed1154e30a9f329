//! `POST /openai/v1/responses`: the answer to the last message of the input, from the tenant's documents.

use std::sync::Arc;

use axum::Extension;
use serde_json::Value;
use web::app::App;
use web::auth::{Caller, DOCUMENTS_READ};
use web::context::Context;
use web::error::HttpResult;
use web::json::{FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;

use self::reply::OpenAiResponse;
use super::dialogue::{self, Dialogue};
use super::models;
use crate::messages::{self, Content, MESSAGES_MAX, Message, Role};

mod reply;

/// Body of the request.
#[derive(Debug)]
pub(super) struct Respond(Dialogue);

request_schemas!(Respond = "OpenAiRespond");

impl FromShape for Respond {
    const BODY_BYTES_MAX: usize = messages::BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let model = object.required("model", models::answering);
        let messages = object.required("input", |input| {
            input.about("A question, or a list of up to 1,000 messages").json().map(messages_of)
        });
        if messages.as_ref().is_some_and(|all| all.len() > MESSAGES_MAX) {
            object.mistake("input", format!("must have at most {MESSAGES_MAX} messages"));
        }
        let is_streamed = object.optional("stream", |flag| flag.boolean());
        for name in ["conversation", "previous_response_id"] {
            object.unsupported(name, "no response is stored: send the earlier messages in `input`");
        }
        object.optional("text", |text| {
            text.object(|text| text.optional("format", dialogue::text_format))
        });
        object.optional("tool_choice", dialogue::tool_choice);
        Some(Self(Dialogue {
            model: model?,
            messages: messages?,
            pointer: "/input",
            is_streamed: is_streamed.unwrap_or(false),
        }))
    }
}

/// Reads at most one message too many. An item without a role, such as a reference to an earlier answer, has no effect.
fn messages_of(input: Value) -> Vec<Message> {
    let Value::Array(items) = input else {
        return vec![Message { role: Role::User, content: Content::of(input) }];
    };
    let message = |mut item: Value| Message {
        role: item["role"].as_str().map_or(Role::Other, Role::of),
        content: item.get_mut("content").map(Value::take).map(Content::of).unwrap_or_default(),
    };
    items.into_iter().take(MESSAGES_MAX + 1).map(message).collect()
}

/// Answer the last message of an input from the documents
#[utoipa::path(post, path = "/openai/v1/responses", tag = "openai", operation_id = "openai_responses",
    responses((status = 200,
        content((OpenAiResponse = "application/json"), (Value = "text/event-stream")),
        description = "The answer. With `stream`, events from `response.created` to `response.completed`"),
        (status = 404, response = ProblemResponse)))]
pub(super) async fn create(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    Extension(context): Extension<Arc<Context>>,
    body: Json<Respond>,
) -> HttpResult {
    let Respond(dialogue) = body.value;
    dialogue.note_ignored(&context);
    Box::pin(dialogue.answer(app, caller, body.digests, OpenAiResponse::of)).await
}
