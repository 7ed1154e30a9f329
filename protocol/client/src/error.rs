//! Errors of a call: the service rejected the request, the connection failed, or the response was invalid.

use std::fmt;
use std::time::Duration;

pub use api::error::InvalidField as FieldError;
use serde_json::Value;

use crate::Meta;

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The service responded with a problem document.
    #[error("{0}")]
    Problem(Box<Problem>),
    /// No complete response arrived. `sent` says whether the request may have reached the node.
    #[error("{node} does not answer: {}", innermost(.source))]
    Transport { node: String, sent: bool, source: reqwest::Error },
    /// The response could not be parsed, or the request not be encoded.
    #[error("{what} cannot be read: {source}")]
    Decode { what: String, source: serde_json::Error },
    /// The response or one of its lines is larger than this client accepts.
    #[error("{what} is larger than {limit} bytes")]
    TooLarge { what: &'static str, limit: usize },
    /// The client was configured with an invalid value, such as a malformed base URL.
    #[error("{0}")]
    Setup(String),
}

/// Whether a write that failed with an error was applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    NotApplied,
    /// The write may have been applied. Repeat it with the same `Idempotency-Key` to find out.
    Unknown,
}

/// The problem document of an error response (RFC 9457 with additional fields of skep).
#[derive(Debug, Clone)]
pub struct Problem {
    pub status: u16,
    pub code: String,
    pub title: String,
    pub detail: String,
    pub retryable: bool,
    pub outcome: Outcome,
    pub retry_after: Option<Duration>,
    pub request_id: Option<String>,
    /// The node that served the request.
    pub node: Option<String>,
    pub errors: Vec<FieldError>,
    /// The complete document, for fields that only some codes have (`limit`, `remaining`, …).
    pub body: Value,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = if self.detail.is_empty() { &self.title } else { &self.detail };
        write!(f, "{text} ({} {})", self.status, self.code)?;
        for error in &self.errors {
            let mistake = format!("{}: {}", error.pointer, error.detail);
            // A single mistake is also the detail.
            if mistake != *text {
                write!(f, "; {mistake}")?;
            }
        }
        Ok(())
    }
}

impl ClientError {
    /// The problem document, if the service sent one.
    pub fn problem(&self) -> Option<&Problem> {
        match self {
            ClientError::Problem(problem) => Some(problem),
            ClientError::Transport { .. }
            | ClientError::Decode { .. }
            | ClientError::TooLarge { .. }
            | ClientError::Setup(_) => None,
        }
    }

    /// The HTTP status, if the service responded.
    pub fn status(&self) -> Option<u16> {
        self.problem().map(|problem| problem.status)
    }

    /// The problem code, if the service responded with a problem document.
    pub fn code(&self) -> Option<&str> {
        self.problem().map(|problem| problem.code.as_str())
    }
}

impl Problem {
    pub(crate) fn read(meta: &Meta, retry_after_s: Option<u64>, body: &[u8]) -> Problem {
        let body = serde_json::from_slice(body).unwrap_or(Value::Null);
        let text = |name: &str| body[name].as_str().unwrap_or_default().to_owned();
        let exact = body["retry_after_ms"].as_u64().map(Duration::from_millis);
        let server_failed = meta.status >= 500;
        let not_applied = !server_failed || body["outcome"] == "not-applied";
        Problem {
            status: meta.status,
            code: text("code"),
            title: text("title"),
            detail: text("detail"),
            retryable: body["retryable"].as_bool().unwrap_or(false),
            outcome: if not_applied { Outcome::NotApplied } else { Outcome::Unknown },
            retry_after: exact.or_else(|| retry_after_s.map(Duration::from_secs)),
            request_id: meta.request_id.clone(),
            node: meta.node.clone(),
            errors: serde_json::from_value(body["errors"].clone()).unwrap_or_default(),
            body,
        }
    }
}

/// `reqwest` has the reason ("connection refused") at the end of the error chain.
pub(crate) fn innermost(error: &reqwest::Error) -> String {
    if error.is_timeout() {
        return "timed out".to_owned();
    }
    let mut cause: &dyn std::error::Error = error;
    while let Some(next) = cause.source() {
        cause = next;
    }
    cause.to_string()
}
