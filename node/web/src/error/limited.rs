//! The limit of a 429, and its headers.

use api::limits::unit_parameter;
use axum::http::HeaderMap;
use protocol::limits::Policy;

use crate::limit_headers::Tightest;

/// The limit that a request has reached, as a 429 shows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limited {
    /// Name of the policy, e.g. `per_month`.
    pub policy: String,
    /// The limit itself.
    pub limit: u64,
    /// What remains of the limit.
    pub remaining: u64,
    /// Seconds until the limit is full again.
    pub reset_s: u64,
    /// Milliseconds after which the request is admitted, if no other comes in between.
    pub retry_after_ms: u64,
}

impl Limited {
    pub(super) fn announce(&self, headers: &mut HeaderMap) {
        let Self { policy, limit, remaining, retry_after_ms, .. } = self;
        let limit = *limit;
        let remaining = *remaining;
        let reset_s = retry_after_ms.div_ceil(1000);
        let window = match policy.as_str() {
            "rate" | "key_rate" | "user_rate" => ";w=1",
            "per_minute" => ";w=60",
            "per_day" => ";w=86400",
            _ => "",
        };
        let unit = unit_parameter(Policy::of_name(policy));
        let policies = format!("\"{policy}\";q={limit}{unit}{window}");
        Tightest { policy, limit, remaining, reset_s }.insert(headers, &policies);
    }
}
