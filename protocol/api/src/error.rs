//! JSON body of all error responses: a problem document (RFC 9457) with additional fields.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Whether a call that ended in a 5xx may have changed something.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// Nothing was changed, and nothing will be: the request can be repeated.
    NotApplied,
    /// The change may have been applied, or may still be. Repeat the request only with the same `Idempotency-Key`.
    Unknown,
}

/// One mistake in a request, and its position.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = Mistake)]
pub struct InvalidField {
    /// JSON pointer into the body (`/docs/0/id`), or `?limit` for a parameter, or a header's name.
    pub pointer: String,
    /// What is wrong.
    pub detail: String,
}

/// Body of every error, with the media type `application/problem+json`.
///
/// `code` is text, not an enum: a client has to read the codes of newer servers too.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Problem {
    /// `/problems/{code}`: a page that every node serves, also offline.
    #[serde(rename = "type")]
    pub kind: String,
    /// Short name of the code, the same for every occurrence.
    pub title: String,
    /// The HTTP status, repeated for readers that only have the body.
    pub status: u16,
    /// What happened this time.
    pub detail: String,
    /// Path of the request.
    pub instance: String,
    /// Stable machine-readable reason.
    pub code: String,
    /// The same as the header `X-Request-Id`.
    pub request_id: String,
    /// Whether the same request, unchanged, may succeed later.
    pub retryable: bool,
    /// Present in every 5xx. Absent otherwise, because a 4xx changes nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<Outcome>,
    /// All mistakes in the request, at most 20.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub errors: Vec<InvalidField>,
    /// Why a page was not fetched (`fetch_failed`), such as `robots` or `timeout`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The limit that rejected the request (402, 429).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policy: Option<String>,
    /// Value of the limit (402, 413, 429).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<u64>,
    /// Size of the request, as far as it was read (413), or what it would use of the limit (402).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub got: Option<u64>,
    /// What is left of the limit (429).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remaining: Option<u64>,
    /// Seconds until the full limit is available again (429).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reset_s: Option<u64>,
    /// Milliseconds after which the request is admitted if no other client uses the limit (429, 503).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_after_ms: Option<u64>,
    /// The unfinished job that has the `unique_key` of the submission (409).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job_id: Option<String>,
    /// The document whose content is lost (410).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub document_id: Option<String>,
    /// The tenants in which the password of a sign-in fits (409).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tenants: Vec<String>,
    /// The names of `tenants`, in the same order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tenant_names: Vec<String>,
}
