//! Calls for operators: plans with their limits, prices and features.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{Answer, Call, Client, ClientError, List};

/// Limits; `None` is unlimited. Rates are per second.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct Limits {
    pub rate: Option<u64>,
    pub burst: Option<u64>,
    pub key_rate: Option<u64>,
    pub key_burst: Option<u64>,
    pub per_minute: Option<u64>,
    pub per_day: Option<u64>,
    pub per_month: Option<u64>,
    pub concurrency: Option<u64>,
    /// Cents per calendar month.
    pub budget: Option<u64>,
    pub max_documents: Option<u64>,
    pub max_bytes: Option<u64>,
    pub max_backlog: Option<u64>,
    /// Most tasks that run at the same time.
    pub max_running: Option<u64>,
    /// Weight of the tenant when inference time is shared; `null` is the weight of the built-in plan.
    pub weight: Option<u64>,
    /// Limits in shadow mode: they count requests and never reject them.
    pub shadow: Vec<String>,
}

/// A plan.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Serialize)]
pub struct Plan {
    pub name: String,
    #[serde(flatten)]
    pub limits: Limits,
    /// Price of one unit; 10,000 are a cent, or the smallest unit of another currency.
    #[serde(default)]
    pub unit_price_micros: u64,
    /// Price of a unit that the result cache answers.
    #[serde(default)]
    pub cached_price_micros: u64,
    #[serde(default)]
    pub features: Vec<String>,
    /// Length of the trial in days; afterwards, requests of the tenant are rejected.
    #[serde(default)]
    pub trial_days: Option<u32>,
    /// Models that its tenants may choose besides the built-in one; `None` is all models.
    #[serde(default)]
    pub models: Option<Vec<String>>,
    /// Model of requests that name none; `None` is the built-in one.
    #[serde(default)]
    pub default_model: Option<String>,
    /// Number of changes, from 1.
    pub version: u64,
}

/// A plan with the fields that [`Plan`] lacks.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct PlanDetails {
    #[serde(flatten)]
    pub plan: Plan,
    /// Days after which finished jobs are deleted.
    pub retention_days: Option<u64>,
    /// Bytes that a tenant may store.
    pub max_stored_bytes: Option<u64>,
    /// Requests per second of all sessions of one user. The fields from here on are written only if they are set,
    /// because nodes of earlier releases refuse them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user_rate: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user_burst: Option<u64>,
    /// Days for which the feed keeps an event; 7 if `None`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub events_retention_days: Option<u64>,
    /// Days for which the log keeps a question; 30 if `None`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub questions_retention_days: Option<u64>,
    /// The features that are closed to its tenants.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disabled_features: Vec<String>,
    #[serde(flatten)]
    pub pricing: crate::billing::Pricing,
}

const PLANS: &str = "/v1/plans";

impl Client {
    /// Lists all plans by name.
    pub async fn plans(&self) -> Result<Answer<List<Plan>>, ClientError> {
        self.json(Call::get(PLANS)).await
    }

    pub async fn plan(&self, name: &str) -> Result<Answer<Plan>, ClientError> {
        self.json(Call::get(PLANS).segment(name)).await
    }

    pub async fn plan_details(&self, name: &str) -> Result<Answer<PlanDetails>, ClientError> {
        self.json(Call::get(PLANS).segment(name)).await
    }

    /// Creates or replaces a plan. A limit that `terms` does not contain becomes unlimited. With a version,
    /// the plan is only replaced if it has this version; 0 means that it does not exist yet.
    /// `idempotency_key` makes it safe to repeat.
    pub async fn put_plan(
        &self,
        name: &str,
        terms: &Value,
        if_version: Option<u64>,
        idempotency_key: &str,
    ) -> Result<Answer<Plan>, ClientError> {
        let call = Call::put(PLANS).segment(name).json(terms)?.idempotency_key(idempotency_key);
        self.json(match if_version {
            Some(version) => call.if_match(format!("\"{version}\"")),
            None => call,
        })
        .await
    }
}
