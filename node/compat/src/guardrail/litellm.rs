//! The generic guardrail API of `LiteLLM`.
//!
//! It has no options, because the clients of a `LiteLLM` proxy can override `additional_provider_specific_params`.

use std::collections::HashMap;

use api::anonymize::{AnonymizedText, CHARACTERS_MAX};
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use jobs::scan::screening::{Screened, mask, screen};
use protocol::models::Source;
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;
use web::app::App;
use web::auth::{Caller, SCAN};
use web::error::Problem;
use web::idempotency::Idempotency;
use web::json::{FromShape, Json, Object, request_schemas};
use web::query::NoQuery;

use super::tool_calls::ToolCall;
use crate::messages::{self, MESSAGES_MAX, Message};

/// The texts of a request to a model, or of its response.
#[derive(Debug)]
pub(super) struct Check {
    texts: Vec<String>,
    /// They tell the role of each text.
    messages: Vec<Message>,
    tool_calls: Vec<ToolCall>,
}

request_schemas!(Check = "LiteLlmCheck");

impl FromShape for Check {
    const BODY_BYTES_MAX: usize = messages::BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        // It is required, so that a body in another shape is not taken for one without texts.
        let kind =
            object.required("input_type", |kind| kind.one_of(&[("request", ()), ("response", ())]));
        let texts = object.optional("texts", |all| {
            all.excess_is_413()
                .list(0..=MESSAGES_MAX, |text| text.excess_is_413().text(0..=CHARACTERS_MAX))
        });
        let messages = object.optional("structured_messages", Message::list);
        let tool_calls = object.optional("tool_calls", ToolCall::list);
        kind?;
        Some(Self {
            texts: texts.unwrap_or_default(),
            messages: messages.unwrap_or_default(),
            tool_calls: tool_calls.unwrap_or_default(),
        })
    }
}

/// What the gateway does with the texts.
#[derive(Debug, Default, Serialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
enum GuardrailAction {
    #[default]
    None,
    Blocked,
    GuardrailIntervened,
}

/// The decision about a request or a response.
#[derive(Debug, Default, Serialize, ToSchema)]
struct GuardrailDecision {
    action: GuardrailAction,
    #[serde(skip_serializing_if = "Option::is_none")]
    blocked_reason: Option<String>,
    /// All texts, if one was masked.
    #[serde(skip_serializing_if = "Option::is_none")]
    texts: Option<Vec<String>>,
    /// All tool calls, if the arguments of one were masked.
    #[serde(skip_serializing_if = "Option::is_none")]
    tool_calls: Option<Vec<Value>>,
}

/// Block attacks and mask personal data for a `LiteLLM` proxy
#[utoipa::path(post, path = "/litellm/beta/litellm_basic_guardrail_api", tag = "guardrails",
    operation_id = "guardrail_litellm",
    responses((status = 200, description = "The decision", body = GuardrailDecision)))]
pub(super) async fn check(
    State(app): State<App>,
    caller: Caller<SCAN>,
    _: NoQuery,
    idempotency: Idempotency,
    body: Json<Check>,
) -> Result<Response, Problem> {
    let request = body.value;
    let (written, findings) =
        screen(&app, &caller, &idempotency, body.digests, &request.screened()).await?;
    let decision = match super::reason_to_block(&findings) {
        Some(reason) => GuardrailDecision {
            action: GuardrailAction::Blocked,
            blocked_reason: Some(reason),
            ..GuardrailDecision::default()
        },
        None => request.masked(&app, &caller).await?,
    };
    Ok(written.respond(StatusCode::OK, &decision))
}

impl Check {
    /// The texts, each with the source of its message, and the arguments of the tool calls.
    fn screened(&self) -> Vec<Screened<'_>> {
        let mut sources: HashMap<&str, Source> = HashMap::new();
        for message in &self.messages {
            for text in &message.content.texts {
                // The result of a tool stays suspect if another message repeats it.
                let known = sources.entry(text).or_default();
                if *known != Source::Document {
                    *known = message.role.source();
                }
            }
        }
        let texts = self.texts.iter().map(String::as_str);
        let all = texts.chain(self.tool_calls.iter().map(ToolCall::arguments));
        all.map(|text| Screened { source: sources.get(text).copied().unwrap_or_default(), text })
            .collect()
    }

    /// Texts and tool calls are masked together, so that equal values get equal labels.
    async fn masked(self, app: &App, caller: &Caller<SCAN>) -> Result<GuardrailDecision, Problem> {
        let Self { mut texts, tool_calls, .. } = self;
        let count = texts.len();
        texts.extend(tool_calls.iter().flat_map(ToolCall::values));
        let mut of_texts = mask(app, caller, texts).await?;
        let of_calls = of_texts.split_off(count);
        let texts = if_changed(of_texts);
        let tool_calls = if_changed(of_calls).map(|values| {
            let mut values = values.into_iter();
            tool_calls.iter().map(|call| call.with_values(&mut values)).collect()
        });
        let action = match (&texts, &tool_calls) {
            (None, None) => GuardrailAction::None,
            _ => GuardrailAction::GuardrailIntervened,
        };
        Ok(GuardrailDecision { action, blocked_reason: None, texts, tool_calls })
    }
}

fn if_changed(results: Vec<AnonymizedText>) -> Option<Vec<String>> {
    let has_changed = results.iter().any(|result| !result.entities.is_empty());
    has_changed.then(|| results.into_iter().map(|result| result.text).collect())
}
