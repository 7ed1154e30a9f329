//! The generic guardrail API of `LiteLLM`.
//!
//! It has no options, because the clients of a `LiteLLM` proxy can override `additional_provider_specific_params`.

use std::collections::BTreeMap;

use api::anonymize::{AnonymizedText, CHARACTERS_MAX};
use axum::http::StatusCode;
use jobs::scan::screening::Screened;
use protocol::models::Source;
use serde::Serialize;
use utoipa::ToSchema;
use web::app::App;
use web::auth::{Caller, SCAN};
use web::error::{HttpResult, Problem};
use web::json::{FromShape, Item, Json, Object, request_schemas};

use super::{mask, screen};
use crate::messages::{self, MESSAGES_MAX, Message};

/// The texts of a request to a model, or of its response.
#[derive(Debug)]
pub(super) struct Check {
    texts: Vec<String>,
    /// They tell the role of each text.
    messages: Vec<Message>,
    tool_calls: Vec<GuardrailToolCall>,
}

/// A call of a tool.
#[derive(Debug, Serialize, ToSchema)]
struct GuardrailToolCall {
    function: GuardrailFunction,
}

#[derive(Debug, Default, Serialize, ToSchema)]
struct GuardrailFunction {
    name: String,
    arguments: String,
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
        let tool_calls = object.optional("tool_calls", tool_calls);
        kind?;
        Some(Self {
            texts: texts.unwrap_or_default(),
            messages: messages.unwrap_or_default(),
            tool_calls: tool_calls.unwrap_or_default(),
        })
    }
}

fn tool_calls(item: Item<'_, '_>) -> Option<Vec<GuardrailToolCall>> {
    let function = |function: &mut Object<'_, '_>| {
        let name = function.optional("name", |name| name.text(0..=1_000));
        let arguments =
            function.optional("arguments", |text| text.excess_is_413().text(0..=CHARACTERS_MAX));
        Some(GuardrailFunction {
            name: name.unwrap_or_default(),
            arguments: arguments.unwrap_or_default(),
        })
    };
    let call = |call: &mut Object<'_, '_>| {
        let function = call.optional("function", |item| item.object(function));
        Some(GuardrailToolCall { function: function.unwrap_or_default() })
    };
    item.excess_is_413().list(0..=MESSAGES_MAX, |one| one.object(call))
}

/// The action that the gateway takes.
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
    tool_calls: Option<Vec<GuardrailToolCall>>,
}

/// Block attacks and mask personal data for a `LiteLLM` proxy
#[utoipa::path(post, path = "/litellm/beta/litellm_basic_guardrail_api", tag = "guardrails",
    operation_id = "guardrail_litellm",
    responses((status = 200, description = "The decision", body = GuardrailDecision)))]
pub(super) async fn check(app: App, caller: Caller<SCAN>, body: Json<Check>) -> HttpResult {
    let request = body.value;
    let (written, findings) = screen(&app, &caller, body.digests, &request.screened()).await?;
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
    /// All texts of the messages, then the other texts and the arguments of the tool calls. `LiteLLM` has the results
    /// of some tools only in the messages.
    fn screened(&self) -> Vec<Screened<'_>> {
        let mut screened = Vec::new();
        // How often each text stands in the messages.
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for (at, message) in self.messages.iter().enumerate() {
            let source = super::source(&self.messages, at);
            for text in &message.content.texts {
                screened.push(Screened { source, text });
                *counts.entry(text).or_default() += 1;
            }
        }
        let mut others = Vec::new();
        for text in &self.texts {
            match counts.get_mut(text.as_str()).filter(|count| **count > 0) {
                Some(count) => *count -= 1,
                None => others.push(text.as_str()),
            }
        }
        let others = others.into_iter().chain(self.arguments());
        screened.extend(others.map(|text| Screened { source: Some(Source::Auto), text }));
        screened
    }

    fn arguments(&self) -> impl Iterator<Item = &str> {
        self.tool_calls.iter().map(|call| call.function.arguments.as_str())
    }

    async fn masked(self, app: &App, caller: &Caller<SCAN>) -> Result<GuardrailDecision, Problem> {
        let all: Vec<_> = self.texts.iter().map(String::as_str).chain(self.arguments()).collect();
        let mut of_texts = mask(app, caller, &all).await?;
        let of_calls = of_texts.split_off(self.texts.len());
        let texts = if_changed(of_texts);
        let tool_calls = if_changed(of_calls).map(|masked| {
            let mut calls = self.tool_calls;
            for (call, arguments) in calls.iter_mut().zip(masked) {
                call.function.arguments = arguments;
            }
            calls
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
