//! Plans in the HTTP API.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::tenants::Limits;
use crate::words::Feature;

/// A plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Plan {
    pub name: String,
    #[serde(flatten)]
    pub limits: Limits,
    /// Price of one unit; 10,000 are a cent, or the smallest unit of another currency.
    pub unit_price_micros: u64,
    /// Price of a unit that the result cache answers.
    pub cached_price_micros: u64,
    pub features: Vec<String>,
    /// The features that are closed to its tenants, but for reading and deleting.
    #[serde(default)]
    #[schema(value_type = Vec<Feature>)]
    pub disabled_features: Vec<String>,
    /// Length of the trial in days; afterwards, requests of the tenant are rejected.
    pub trial_days: Option<u32>,
    /// Models that its tenants may choose besides the built-in one; `null` is all models.
    #[serde(default)]
    pub models: Option<Vec<String>>,
    /// Model of requests that name none; `null` is the built-in one.
    #[serde(default)]
    pub default_model: Option<String>,
    #[serde(flatten)]
    pub pricing: crate::billing::Pricing,
    pub version: u64,
}
