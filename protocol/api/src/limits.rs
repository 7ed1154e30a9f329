//! Limits in the HTTP API.

use protocol::limits::{Policy, Scope};
use protocol::peer::LimitState;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::words::LimitName;

/// Response of `POST /v1/limits/check` if the units were admitted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Checked {
    pub allowed: bool,
    /// The limit with the least left; `null` if no limit applies.
    #[schema(value_type = Option<Policy>)]
    pub policy: Option<String>,
    pub limit: Option<u64>,
    pub remaining: Option<u64>,
    /// Seconds until the full limit is available again.
    pub reset_s: u64,
}

/// State of one limit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Limit {
    #[schema(value_type = LimitName)]
    pub policy: String,
    /// `tenant`, `key` or `user`.
    #[schema(value_type = Scope)]
    pub scope: String,
    /// The limit: requests per second for a rate, cents for a budget, the maximum per window for the others.
    pub limit: u64,
    /// Capacity of the token bucket of a rate limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub burst: Option<u64>,
    /// Length of the window, if it is fixed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window_s: Option<u64>,
    pub used: u64,
    /// Part of the limit that is in quota batches of nodes or reserved for unfinished work.
    pub reserved: u64,
    pub remaining: u64,
    /// Time at which the full limit is available again, if no more requests come.
    #[schema(format = DateTime)]
    pub reset_at: String,
    /// Shadow mode: the limit counts requests and never rejects them.
    pub shadow: bool,
}

/// Value of the header `RateLimit-Policy` (draft-ietf-httpapi-ratelimit-headers-10, section 3): all limits
/// that can reject requests. Empty if there are none.
#[must_use]
pub fn policy_field(states: &[LimitState]) -> String {
    let policy = |state: &LimitState| {
        let (name, unit) = (state.policy.name(), unit_parameter(Some(state.policy)));
        // Partition key: the word `key` or `user`, as a byte sequence.
        let scope = match state.scope {
            Scope::Tenant => "",
            Scope::Key => ";pk=:a2V5:",
            Scope::User => ";pk=:dXNlcg==:",
        };
        match (state.burst, state.window_s) {
            (Some(burst), _) => {
                format!("\"{name}\";q={}{unit};w=1;burst={burst}{scope}", state.limit)
            }
            (None, Some(window)) => format!("\"{name}\";q={}{unit};w={window}{scope}", state.limit),
            (None, None) => format!("\"{name}\";q={}{unit}{scope}", state.limit),
        }
    };
    let listed: Vec<_> = states.iter().filter(|state| !state.shadow).map(policy).collect();
    listed.join(", ")
}

/// Parameter `qu` of a limit in `RateLimit-Policy`; empty if the limit counts requests. `None` stands for a
/// limit that is no [`Policy`] and counts documents.
#[must_use]
pub fn unit_parameter(policy: Option<Policy>) -> String {
    let unit = policy.map_or(Some("documents"), Policy::unit);
    unit.map_or_else(String::new, |unit| format!(";qu=\"{unit}\""))
}

/// Response of `POST /v1/limits/explain`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Explained {
    pub route: String,
    pub units: u64,
    /// Whether such a request would be admitted now.
    pub allowed: bool,
    /// All limits that apply to such a request, in the order in which they are checked.
    pub rules: Vec<Rule>,
}

/// A limit, and whether it would admit the request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Rule {
    #[serde(flatten)]
    pub limit: Limit,
    /// What the request would use of the limit.
    pub cost: u64,
    /// Whether the limit admits the request.
    pub allowed: bool,
    pub reason: String,
    /// Earlier name of `cost`.
    #[schema(deprecated)]
    pub takes: u64,
    /// Earlier name of `allowed`.
    #[schema(deprecated)]
    pub allows: bool,
    /// Earlier name of `reason`.
    #[schema(deprecated)]
    pub why: String,
}

impl Rule {
    /// Creates a rule and also fills the fields with the earlier names.
    #[must_use]
    pub fn new(limit: Limit, cost: u64, allowed: bool, reason: String) -> Self {
        let why = reason.clone();
        Self { limit, cost, allowed, reason, takes: cost, allows: allowed, why }
    }
}
