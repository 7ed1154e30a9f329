//! Problems as the clients of `OpenAI` read them.

use api::error::Problem;
use axum::http::{HeaderMap, HeaderValue};
use protocol::limits::Policy;
use serde_json::{Value, json};
use web::foreign::Interface;

pub(crate) const INTERFACE: Interface =
    Interface { extend, advise, is_invalid_400: true, ..Interface::plain("openai") };

/// Some clients sleep as long as `Retry-After` says, whatever their timeout.
const WAIT_MS_MAX: u64 = 60_000;
const NO_QUOTA: &str = "insufficient_quota";
/// It names no model, because a hidden collection must look like a missing one.
const NO_MODEL: &str = "there is no such model: use `documents`, `documents:COLLECTION` for a collection with \
    documents, or `default` for embeddings";

fn extend(fields: &mut Value, problem: &Problem) {
    let kind = if problem.status < 500 { "invalid_request_error" } else { "server_error" };
    let first = problem.errors.first();
    let message = first.map(|first| format!("{}: {}", first.pointer, first.detail));
    let mut error = json!({
        "message": message.as_ref().unwrap_or(&problem.detail),
        "type": kind,
        "code": problem.code,
        "param": first.and_then(|first| first.pointer.split('/').nth(1)),
    });
    if is_spent(problem) {
        error["type"] = NO_QUOTA.into();
        error["code"] = NO_QUOTA.into();
    } else if lacks_model(problem) {
        error["message"] = NO_MODEL.into();
        error["code"] = "model_not_found".into();
        error["param"] = "model".into();
    }
    fields["error"] = error;
}

/// Without this header, the clients repeat every 409 and 429.
fn advise(headers: &mut HeaderMap, problem: &Problem) {
    let is_far_off = problem.retry_after_ms.is_some_and(|wait| wait > WAIT_MS_MAX);
    if is_far_off || is_spent(problem) || (problem.status == 409 && !problem.retryable) {
        headers.insert("x-should-retry", HeaderValue::from_static("false"));
    }
}

/// Whether a quota of more than a minute is used up.
fn is_spent(problem: &Problem) -> bool {
    let policy = problem.policy.as_deref().and_then(Policy::of_name);
    problem.code == "quota_exceeded" && !matches!(policy, Some(Policy::PerMinute))
}

fn lacks_model(problem: &Problem) -> bool {
    let route = problem.instance.trim_start_matches("/openai/v1/");
    let names_model = ["chat/completions", "embeddings", "responses"].contains(&route);
    problem.status == 404 && (names_model || route.starts_with("models/"))
}
