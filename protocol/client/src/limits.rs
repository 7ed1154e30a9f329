//! Limits: use units, read the current state, and explain whether a request would be admitted.

pub use api::limits::{Checked, Limit};
use serde::{Deserialize, Serialize};

use crate::{Answer, Call, Client, ClientError, List};

/// Whether a request would be admitted now, and why.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Serialize)]
pub struct Explained {
    pub route: String,
    pub units: u64,
    pub allowed: bool,
    /// All limits that apply to such a request.
    pub rules: Vec<Rule>,
}

/// A limit, and whether it would admit the request.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Serialize)]
pub struct Rule {
    #[serde(flatten)]
    pub limit: Limit,
    /// What the request would use of the limit.
    pub takes: u64,
    pub allows: bool,
    #[serde(default)]
    pub why: String,
}

/// Units to use.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub struct Check<'a> {
    pub units: u64,
    /// Use only this limit; `None` uses all limits that count requests.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policy: Option<&'a str>,
}

impl Client {
    /// Uses units. With an idempotency key, repeated requests use them only once.
    pub async fn check_limits(
        &self,
        check: Check<'_>,
        idempotency_key: Option<&str>,
    ) -> Result<Answer<Checked>, ClientError> {
        let call = Call::post("/v1/limits/check").json(&check)?;
        let call = match idempotency_key {
            Some(key) => call.idempotency_key(key),
            None => call,
        };
        self.json(call).await
    }

    /// Reads the limits of the tenant and of the API key.
    pub async fn limits(&self) -> Result<Answer<List<Limit>>, ClientError> {
        self.json(Call::get("/v1/limits")).await
    }

    /// Explains whether a request of `units` to a route would be admitted. Uses nothing.
    pub async fn explain_limits(
        &self,
        route: &str,
        units: u64,
    ) -> Result<Answer<Explained>, ClientError> {
        let body = serde_json::json!({ "route": route, "units": units });
        self.json(Call::post("/v1/limits/explain").json(&body)?.idempotent()).await
    }
}
