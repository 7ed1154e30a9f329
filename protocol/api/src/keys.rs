//! API keys in the HTTP API.

use protocol::keys::Scope;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An API key in a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Key {
    pub key_id: u32,
    pub name: String,
    /// The masked key.
    pub key_prefix: String,
    #[schema(value_type = Vec<Scope>)]
    pub scopes: Vec<String>,
    #[schema(format = DateTime)]
    pub created_at: String,
    #[schema(format = DateTime)]
    pub expires_at: Option<String>,
    /// To the minute.
    pub last_used_at: Option<String>,
    /// The addresses and ranges from which the key works; empty: from all that its tenant allows.
    #[serde(default)]
    pub ip_allow: Vec<String>,
    /// The cents that the key may spend in a calendar month, if it has a budget.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub budget: Option<u64>,
    /// The user who has made or rotated the key, also through another key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub made_by: Option<String>,
    /// The key is refused, because that user is suspended or has left.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub blocked: bool,
}

/// A new API key. The complete key is only shown once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NewKey {
    pub api_key: String,
    #[serde(flatten)]
    pub key: Key,
}

/// An API key with the additional fields of the published client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PublishedKey {
    /// The same as `key_id`.
    pub id: u32,
    /// Whether the key has not expired and is not blocked. A revoked key is not listed.
    pub is_active: bool,
    /// The `per_minute` of the key; `null` if it has none.
    pub rate_limit_per_minute: Option<u64>,
    #[serde(flatten)]
    pub key: Key,
}

/// Response to a revocation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = KeyDeleted)]
pub struct Deleted {
    pub key_id: u32,
    pub deleted: bool,
}

/// Largest integer that every JSON parser reads exactly (RFC 8259, section 6).
pub const UNLIMITED: u64 = (1 << 53) - 1;

/// Usage in the format of the published client.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct KeyUsage {
    pub total_calls: u64,
    pub documents_scanned: u64,
    pub tokens_used: u64,
    pub cost_dollars: f64,
    /// Remaining units of the month. The client expects an integer, so this is [`UNLIMITED`] if there is no limit.
    pub quota_remaining: u64,
}

/// Response of `PUT /v1/keys/{id}/budget`.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct KeyBudget {
    pub key_id: u32,
    /// The cents that the key may spend in a calendar month; `null` if it has no budget.
    pub budget: Option<u64>,
}

/// Response of `POST /v1/tenants/{id}/keys`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ImportedKey {
    pub status: KeyImportStatus,
    /// `null` for a revoked key.
    pub key_id: Option<u32>,
}

/// The effect of an import. A key that was imported before is `unchanged`, or stays `revoked`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum KeyImportStatus {
    Created,
    Unchanged,
    Revoked,
}
