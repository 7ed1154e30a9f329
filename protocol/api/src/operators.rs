//! Operator keys in the HTTP API.

use protocol::operators::Right;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An operator key in a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OperatorKey {
    pub key_id: u32,
    pub name: String,
    /// The masked key.
    pub key_prefix: String,
    /// `all`, `monitor`, or `read` with any of `tenants` and `cluster`.
    #[schema(value_type = Vec<Right>)]
    pub rights: Vec<String>,
    #[schema(format = DateTime)]
    pub created_at: String,
    #[schema(format = DateTime)]
    pub expires_at: Option<String>,
}

/// A new operator key. The complete key is only shown once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NewOperatorKey {
    pub api_key: String,
    #[serde(flatten)]
    pub key: OperatorKey,
}
