//! The client of the operator's language model: streamed chat completions of an OpenAI-compatible API.

use std::fmt::Display;
use std::time::Duration;

use base::shares::Pool;
use fetch::outbound::{Outbound, Request, parse_url};
use futures::StreamExt as _;
use protocol::TenantId;
use serde_json::json;
use tracing::warn;

use super::completion::{Completion, Fault, error_message};
use super::prompt::Prompt;

const PATH: &str = "/chat/completions";
/// Room for the rules, a question and the longest passage.
const PROMPT_BYTES_MIN: u32 = 2_000;
const KEY_FILE_BYTES_MAX: u64 = 16 << 10;
/// The part of an error response that is read, and the part of its message that is logged.
const ERROR_BYTES_MAX: usize = 16 << 10;
const LOGGED_BYTES_MAX: usize = 300;
/// Answers that a node waits for at a time: of all tenants, and of one.
const CALLS_MAX: usize = 64;
const TENANT_CALLS_MAX: usize = 32;

/// Why the model did not write an answer. Tenants see it, so it names no address and does not quote the server.
#[derive(Debug, thiserror::Error)]
pub(super) enum Fallback {
    #[error("the request is a repetition")]
    Repeated,
    #[error("the model is busy")]
    Busy,
    #[error("all passages look like attacks on a model")]
    Withheld,
    #[error("the question and its best passage are too long for the model")]
    TooLong,
    #[error("the model cannot be reached or did not answer in time")]
    Unreachable,
    #[error("the model answered with status {0}")]
    Status(u16),
    #[error("the answer of the model is malformed, empty, incomplete or too long")]
    Malformed,
    #[error("the model found no answer")]
    Declined,
    #[error("the passages support no sentence of the model")]
    Unsupported,
}

impl Fallback {
    /// The label `cause` of its metric.
    pub(super) fn cause(&self) -> &'static str {
        match self {
            Self::Repeated => "repeated",
            Self::Busy => "busy",
            Self::Withheld => "withheld",
            Self::TooLong => "too_long",
            Self::Unreachable => "unreachable",
            Self::Status(_) => "status",
            Self::Malformed => "malformed",
            Self::Declined => "declined",
            Self::Unsupported => "unsupported",
        }
    }
}

/// An endpoint for chat completions.
pub struct LanguageModel {
    url: String,
    name: String,
    key: Option<String>,
    timeout: Duration,
    pub(super) prompt_bytes_max: usize,
    calls: Pool,
}

impl std::fmt::Debug for LanguageModel {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "language model {}", self.name)
    }
}

impl LanguageModel {
    /// `None` if no endpoint is set. An error names the setting.
    pub fn of(settings: &config::Answers) -> Result<Option<Self>, String> {
        let config::Answers { endpoint, model, key_file, timeout_s, prompt_bytes_max, key } =
            settings;
        if endpoint.is_empty() {
            return Ok(None);
        }
        let url = completions_url(endpoint).ok_or(
            "answers.endpoint must be an http or https URL without a user or password; \
             a key belongs into answers.key_file",
        )?;
        if *prompt_bytes_max < PROMPT_BYTES_MIN {
            return Err(format!("answers.prompt_bytes_max must be at least {PROMPT_BYTES_MIN}"));
        }
        if key.expose().is_some() && !key_file.is_empty() {
            return Err("set only one of answers.key and answers.key_file".to_owned());
        }
        let file = (!key_file.is_empty())
            .then(|| formats::text::read(key_file.as_ref(), KEY_FILE_BYTES_MAX));
        let file = file.transpose().map_err(|error| format!("answers.key_file: {error}"))?;
        let key = file.as_ref().map(|file| file.content.as_str()).or_else(|| key.expose());
        Ok(Some(Self {
            url,
            name: model.clone(),
            key: key.map(|key| key.trim().to_owned()).filter(|key| !key.is_empty()),
            timeout: Duration::from_secs((*timeout_s).max(1).into()),
            prompt_bytes_max: *prompt_bytes_max as usize,
            calls: Pool::new("model_calls", CALLS_MAX, TENANT_CALLS_MAX),
        }))
    }

    /// The unchecked answer of the model. `emit` gets its parts as they arrive.
    pub(super) async fn write(
        &self,
        outbound: &Outbound,
        tenant: TenantId,
        prompt: &Prompt,
        emit: &(dyn Fn(&str) + Sync),
    ) -> Result<String, Fallback> {
        let _place = self.calls.try_take(tenant, 1).map_err(|_| Fallback::Busy)?;
        let body = json!({"model": self.name, "stream": true, "messages": prompt.messages});
        let mut headers = vec![("content-type", "application/json".to_owned())];
        headers.extend(self.key.as_ref().map(|key| ("authorization", format!("Bearer {key}"))));
        let request = Request {
            url: &self.url,
            headers,
            body: Some(body.to_string().into()),
            reads_body: true,
        };
        let unreachable = |error| self.logged(Fallback::Unreachable, &error);
        let malformed = |fault: Fault| self.logged(Fallback::Malformed, &fault);
        let (status, mut chunks) =
            outbound.stream_trusted(&request, self.timeout).await.map_err(unreachable)?;
        if status != 200 {
            let mut body = Vec::new();
            while body.len() < ERROR_BYTES_MAX
                && let Some(Ok(chunk)) = chunks.next().await
            {
                body.extend_from_slice(&chunk);
            }
            return Err(self.logged(Fallback::Status(status), &error_message(&body)));
        }
        let mut completion = Completion::default();
        while let Some(chunk) = chunks.next().await {
            if completion.read(&chunk.map_err(unreachable)?, emit).map_err(malformed)? {
                return completion.into_answer().map_err(malformed);
            }
        }
        completion.end(emit).map_err(malformed)
    }

    /// Gives the operator the details of a failed call. A server may quote the key that it refuses.
    fn logged(&self, error: Fallback, detail: &dyn Display) -> Fallback {
        let mut detail = detail.to_string();
        if let Some(key) = &self.key {
            detail = detail.replace(key, "…");
        }
        let detail = &detail[..detail.floor_char_boundary(LOGGED_BYTES_MAX)];
        warn!(%error, detail, "request to the language model failed");
        error
    }
}

/// Adds the path of chat completions to an endpoint, before its query.
fn completions_url(endpoint: &str) -> Option<String> {
    let mut url = parse_url(endpoint).ok()?;
    let base = url.path().trim_end_matches('/');
    let path = format!("{}{PATH}", base.strip_suffix(PATH).unwrap_or(base));
    url.set_path(&path);
    Some(url.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_path_is_added_once_and_before_the_query() {
        for path in ["/d", "/d/", "/d/chat/completions"] {
            let url = completions_url(&format!("http://localhost{path}?api-version=1"));
            assert_eq!(url.unwrap(), "http://localhost/d/chat/completions?api-version=1");
        }
        assert_eq!(
            completions_url("http://localhost").unwrap(),
            "http://localhost/chat/completions"
        );
    }

    #[test]
    fn an_endpoint_with_credentials_is_refused() {
        assert_eq!(completions_url("http://user:secret@localhost/v1"), None);
    }
}
