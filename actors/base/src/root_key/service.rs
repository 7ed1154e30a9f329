//! HTTP requests to a key service. Keys and credentials travel without TLS only to a loopback address.

use std::fmt;

use http::StatusCode;
use object_store::client::HttpRequest;
use serde_json::Value;

use super::{RootKeyError, refused};
use crate::origin::{Origin, SendError};

/// Longest message of a service in an error.
const MESSAGE_CHARS_MAX: usize = 300;

/// Vault or KMS.
pub(super) struct Service {
    name: &'static str,
    origin: Origin,
}

/// A response of a service.
pub(super) struct Response {
    pub(super) status: StatusCode,
    /// Null if it is not JSON.
    pub(super) body: Value,
}

impl Service {
    /// Splits a URL into the service and the path. An error does not repeat the URL, which may have a password.
    pub(super) fn parse(name: &'static str, url: &str) -> Result<(Self, String), RootKeyError> {
        let (origin, path) = Origin::parse(url, &[]).map_err(refused)?;
        Ok((Self { name, origin }, path.trim_matches('/').to_owned()))
    }

    pub(super) fn url(&self, path: &str) -> String {
        format!("{}/{path}", self.origin)
    }

    pub(super) async fn send(&self, request: HttpRequest) -> Result<Response, RootKeyError> {
        let response = self.origin.send(request).await.map_err(|error| self.unanswered(&error))?;
        let body = serde_json::from_slice(response.body()).unwrap_or_default();
        Ok(Response { status: response.status(), body })
    }

    /// Describes a failed response in one line.
    pub(super) fn describe(&self, status: StatusCode, message: &str) -> String {
        let words: Vec<&str> = message.split_whitespace().collect();
        let line = words.join(" ");
        let line: String =
            line.chars().filter(|c| !c.is_control()).take(MESSAGE_CHARS_MAX).collect();
        let reason = if line.is_empty() { "no details given" } else { &line };
        format!("{self} answered {}: {reason}", status.as_u16())
    }

    /// The error for a successful response without the expected fields.
    pub(super) fn unexpected(&self) -> RootKeyError {
        refused(format!("the response of {self} is not one of {}", self.name))
    }

    fn unanswered(&self, error: &SendError) -> RootKeyError {
        let why = format!("{self} {error}");
        match error {
            SendError::Unreachable(_) | SendError::Slow => RootKeyError::Unavailable(why),
            SendError::Tls(_) => RootKeyError::Refused(why),
        }
    }
}

impl fmt::Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.name, self.origin)
    }
}

impl fmt::Debug for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
