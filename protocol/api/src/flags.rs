//! The configuration and the flags of a tenant in the HTTP API.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

/// A version of the configuration of a tenant.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[schema(as = TenantConfig)]
pub struct Config {
    /// A JSON object, as it was sent but for the spaces between its parts.
    #[schema(value_type = BTreeMap<String, serde_json::Value>)]
    pub values: Box<RawValue>,
    /// Number of changes; also the `ETag`. The empty configuration of a new tenant has 0.
    pub version: u64,
}

/// An entry in the history of a configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ConfigVersion {
    pub version: u64,
    /// The operator key that made it, as the audit names it.
    pub author: String,
    /// The earlier version whose values it has, if a restore made it.
    pub restored_from: Option<u64>,
    /// Size of the values as JSON.
    pub bytes: u64,
    #[schema(format = DateTime)]
    pub created_at: String,
}

/// A flag of a tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Flag {
    pub name: String,
    pub enabled: bool,
    /// The share of subjects for which an enabled flag is on; `null` is all.
    pub per_mille: Option<u16>,
    /// Number of changes of all flags of the tenant; also the `ETag`.
    pub version: u64,
}

/// An entry in the history of a flag.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FlagVersion {
    pub version: u64,
    /// `null` if the flag was deleted.
    pub enabled: Option<bool>,
    pub per_mille: Option<u16>,
    /// The operator key that made the change, as the audit names it.
    pub author: String,
    #[schema(format = DateTime)]
    pub created_at: String,
}

/// Response of `GET /v1/features`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FlagValues {
    /// Whether each flag of the tenant is on for the subject.
    pub features: BTreeMap<String, bool>,
}
