//! The headers that show what is left of the limits.

use actors::key_cache::TightestLimit;
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use base::metrics::metrics;
use protocol::limits::Policy;
use protocol::peer::LimitsView;

/// The limits in force (draft-ietf-httpapi-ratelimit-headers-10, section 3).
pub const RATELIMIT_POLICY: HeaderName = HeaderName::from_static("ratelimit-policy");

/// Header with the remainder of the limit that will be reached first.
pub const RATELIMIT: HeaderName = HeaderName::from_static("ratelimit");

/// The rate limit headers in the style of GitHub: the limit, its remainder, and the time of its reset in seconds since
/// 1970.
const OLDER: [HeaderName; 3] = [
    HeaderName::from_static("x-ratelimit-limit"),
    HeaderName::from_static("x-ratelimit-remaining"),
    HeaderName::from_static("x-ratelimit-reset"),
];

/// A rate of 0 never refills. The response then has a time in a thousand years, a number that all clients can
/// read.
pub const NEVER_MS: u64 = 1_000 * 365 * 86_400_000;

/// The time until a limit has more, in seconds, as responses show it.
pub fn reset_s(reset_ms: u64) -> u64 {
    reset_ms.min(NEVER_MS).div_ceil(1000)
}

/// Adds the headers to a response that the owner admitted, and counts the request unless it is repeated.
pub fn announce(headers: &mut HeaderMap, view: &LimitsView, repeated: bool) {
    let tightest = view.tightest(Policy::ALL.into_iter().collect());
    if !repeated {
        metrics().key_cache.admitted(tightest.map(|state| state.policy));
    }
    let Some(tightest) = tightest else { return };
    Tightest::from(TightestLimit::from(tightest))
        .insert(headers, &api::limits::policy_field(&view.states));
}

/// The limit that would refuse first, as headers show it.
#[derive(Debug, Clone, Copy)]
pub struct Tightest<'a> {
    /// Its name, e.g. `per_month`.
    pub policy: &'a str,
    /// The limit itself.
    pub limit: u64,
    /// Units that the caller may still use.
    pub remaining: u64,
    /// Seconds until the limit grants more units.
    pub reset_s: u64,
}

impl From<TightestLimit> for Tightest<'_> {
    fn from(tightest: TightestLimit) -> Self {
        let TightestLimit { policy, limit, remaining, reset_ms } = tightest;
        Self { policy: policy.name(), limit, remaining, reset_s: reset_s(reset_ms) }
    }
}

impl Tightest<'_> {
    /// Adds the headers.
    pub fn insert(&self, headers: &mut HeaderMap, policies: &str) {
        let Self { policy, limit, remaining, reset_s } = *self;
        let state = format!("\"{policy}\";r={remaining};t={reset_s}");
        // Names and numbers always form a valid header.
        if let (Ok(policies), Ok(state)) =
            (HeaderValue::from_str(policies), HeaderValue::from_str(&state))
        {
            headers.insert(RATELIMIT_POLICY, policies);
            headers.insert(RATELIMIT, state);
        }
        let reset_at = base::clock::now().0 / 1000 + reset_s;
        for (name, value) in OLDER.into_iter().zip([limit, remaining, reset_at]) {
            headers.insert(name, HeaderValue::from(value));
        }
    }
}
