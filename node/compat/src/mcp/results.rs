//! Turns the response of a route into the result of a tool. Invariants: it fits the context of a model, and a refusal
//! is an error.

use api::documents::RedlineResults;
use axum::http::StatusCode;
use rmcp::model::{CallToolResult, ContentBlock, JsonObject};
use serde_json::json;

use super::parts::split;
use super::tools::{REDLINE, Route, Tool};

/// Clients refuse a result of more than 25,000 tokens, and a token of dense JSON has about two bytes.
const PART_BYTES_MAX: usize = 40_000;

/// The part of its result that a call asks for.
#[derive(Clone, Copy, Debug)]
pub(super) struct Selection {
    route: Route,
    /// Counts from 1.
    part: usize,
    /// No result is kept, so a further part needs a call that changes nothing.
    is_repeatable: bool,
}

impl Selection {
    /// Takes the argument `part`.
    pub(super) fn take(tool: &Tool, arguments: &mut JsonObject) -> Result<Self, &'static str> {
        let given = arguments.remove("part").filter(|part| !part.is_null());
        let part = given.map_or(Some(1), |part| usize::try_from(part.as_u64()?).ok());
        let part = part.filter(|part| *part > 0).ok_or("`part` must be a whole number from 1")?;
        let is_repeatable = tool.is_read_only() || arguments.get("dry_run") == Some(&json!(true));
        if part > 1 && !is_repeatable {
            return Err("a call that stores something has no further parts");
        }
        Ok(Self { route: tool.route, part, is_repeatable })
    }

    pub(super) fn result(self, status: StatusCode, body: &str) -> CallToolResult {
        let parts = split(body, PART_BYTES_MAX).unwrap_or_default();
        let number = if status.is_success() { self.part } else { 1 };
        let Some(part) = parts.get(number - 1) else {
            return error(&format!("the result ends with part {}", parts.len()));
        };
        let text = match part.strip_prefix('{').filter(|_| parts.len() > 1) {
            Some(fields) => format!("{{\"part\":{},{fields}", self.position(number, parts.len())),
            None => part.clone(),
        };
        let structured = serde_json::from_str(&text).ok();
        let refusal = self.refusal(body);
        let is_success = status.is_success() && refusal.is_none();
        let content = [text].into_iter().chain(refusal).map(ContentBlock::text).collect();
        let mut result = match is_success {
            true => CallToolResult::success(content),
            false => CallToolResult::error(content),
        };
        result.structured_content = structured;
        result
    }

    fn position(self, number: usize, total: usize) -> serde_json::Value {
        let next = (self.is_repeatable && number < total).then_some(number + 1);
        let detail = match next {
            Some(next) => format!("For more, repeat the call with `part`: {next}."),
            None if self.is_repeatable => "This is the last part.".to_owned(),
            None => "The rest is left out. Do not repeat the call to get it.".to_owned(),
        };
        json!({"number": number, "total": total, "next": next, "detail": detail})
    }

    /// A redline is 200 also if it refuses documents, because each stands alone.
    fn refusal(self, body: &str) -> Option<String> {
        if self.route != Route::Post(REDLINE) {
            return None;
        }
        let RedlineResults { documents } = serde_json::from_str(body).ok()?;
        let refused = documents.iter().filter(|document| document.reason.is_some()).count();
        let total = documents.len();
        (refused > 0).then(|| {
            format!("Refused: {refused} of {total} documents. Repeat only those with a `reason`.")
        })
    }
}

pub(super) fn error(message: &str) -> CallToolResult {
    CallToolResult::error(vec![ContentBlock::text(message)])
}
