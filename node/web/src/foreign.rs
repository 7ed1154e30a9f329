//! Requests below the prefix of another program's interface. Their clients send fields that skep does not know, so these
//! are ignored instead of refused. Invariant: the response names what was ignored.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use axum::http::header::{X_CONTENT_TYPE_OPTIONS, X_FRAME_OPTIONS};
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use serde_json::{Value, json};

use crate::served::X_REQUEST_ID;

/// The fields and parameters of the request that had no effect, separated by commas.
pub const SKEP_IGNORED: HeaderName = HeaderName::from_static("skep-ignored");
/// Proxies refuse a response with a long head, so the header has at most this many names of this length.
pub(crate) const NAMES_MAX: usize = 20;
const NAME_BYTES_MAX: usize = 64;

/// The interface of another program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interface {
    Anno,
    Apfa,
    Lakera,
    LiteLlm,
    OpenAi,
    Redlining,
    SentinelDf,
    SmartCompute,
}

impl Interface {
    /// The interface whose prefix a path has.
    #[must_use]
    pub fn of(path: &str) -> Option<Self> {
        Some(match path.split('/').nth(1)? {
            "anno" => Self::Anno,
            "apfa" => Self::Apfa,
            "lakera" => Self::Lakera,
            "litellm" => Self::LiteLlm,
            "openai" => Self::OpenAi,
            "redline" => Self::Redlining,
            "sentineldf" => Self::SentinelDf,
            "smartcompute" => Self::SmartCompute,
            _ => return None,
        })
    }

    /// Adds the headers that the clients of this interface expect. `client_id` is their own request id, made printable.
    pub(crate) fn decorate(self, headers: &mut HeaderMap, client_id: Option<&str>) {
        let id = if self == Self::Anno {
            headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
            headers.insert(X_FRAME_OPTIONS, HeaderValue::from_static("DENY"));
            client_id.filter(|id| !id.is_empty())
        } else {
            let own = headers.get(X_REQUEST_ID).filter(|_| self == Self::SentinelDf);
            own.and_then(|id| id.to_str().ok()).map(alphanumeric)
        };
        if let Some(Ok(id)) = id.map(HeaderValue::from_str) {
            headers.insert(X_REQUEST_ID, id);
        }
    }

    /// A problem with the additional fields that the clients of this interface read.
    pub(crate) fn problem(self, problem: &api::error::Problem) -> Value {
        let mut fields = json!(problem);
        match self {
            Self::Anno => {
                let code = if problem.status == 400 { "invalid_request" } else { &problem.code };
                fields["error"] = code.into();
                fields["message"] = problem.detail.as_str().into();
                fields["retryAfter"] = problem.retry_after_ms.map(|ms| ms.div_ceil(1000)).into();
            }
            Self::OpenAi => {
                let kind =
                    if problem.status < 500 { "invalid_request_error" } else { "server_error" };
                let first = problem.errors.first();
                let message = first.map(|first| format!("{}: {}", first.pointer, first.detail));
                fields["error"] = json!({
                    "message": message.as_ref().unwrap_or(&problem.detail),
                    "type": kind,
                    "code": problem.code,
                    "param": first.and_then(|first| first.pointer.split('/').nth(1)),
                });
            }
            Self::SentinelDf => {
                fields["request_id"] = alphanumeric(&problem.request_id).into();
                if problem.status == 404 {
                    fields["detail"] = "not found".into();
                }
            }
            Self::Apfa | Self::Lakera | Self::LiteLlm | Self::Redlining | Self::SmartCompute => {}
        }
        fields
    }
}

fn alphanumeric(request_id: &str) -> &str {
    request_id.trim_start_matches("req_")
}

/// Response extension of an error whose body another protocol prescribes, so that it does not become a problem.
#[derive(Clone, Copy, Debug)]
pub struct ProtocolError;

/// The JSON pointers of the ignored fields of a request, and its ignored parameters as `?name`.
#[derive(Debug, Default)]
pub struct Ignored(Mutex<BTreeSet<String>>);

impl Ignored {
    /// Adds a name. Other characters than letters, digits and `/?_-.*` are percent-encoded.
    pub fn note(&self, name: &str) {
        let mut names = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if names.len() == NAMES_MAX {
            return;
        }
        let mut encoded = String::new();
        for byte in name.bytes() {
            if encoded.len() >= NAME_BYTES_MAX {
                break;
            }
            if byte.is_ascii_alphanumeric() || b"/?_-.*".contains(&byte) {
                encoded.push(byte.into());
            } else {
                encoded.push_str(&format!("%{byte:02X}"));
            }
        }
        names.insert(encoded);
    }

    /// Adds the header, if anything was ignored.
    pub(crate) fn announce(&self, headers: &mut HeaderMap) {
        let names = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if names.is_empty() {
            return;
        }
        let list = Vec::from_iter(names.iter().map(String::as_str)).join(", ");
        if let Ok(list) = HeaderValue::from_str(&list) {
            headers.insert(SKEP_IGNORED, list);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_header_is_short_and_printable_whatever_a_client_sends() {
        let ignored = Ignored::default();
        ignored.note("/a, b\r\n");
        for number in 0..1_000 {
            ignored.note(&format!("/z{number}{}", "é".repeat(500)));
        }
        let mut headers = HeaderMap::new();
        ignored.announce(&mut headers);
        let list = headers[SKEP_IGNORED].to_str().unwrap();
        assert!(list.starts_with("/a%2C%20b%0D%0A, /z0%C3%A9"), "{list}");
        assert_eq!(list.split(", ").count(), NAMES_MAX);
        assert!(list.len() < 1_500);
    }
}
