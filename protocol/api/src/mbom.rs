//! The signed manifest of an approved batch (MBOM), and the bytes that are signed.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// A signed statement that a tenant approved these results at this time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Mbom {
    pub mbom_id: String,
    pub batch_id: String,
    pub tenant_id: String,
    pub approved_by: String,
    /// Time of the approval, in RFC 3339.
    pub timestamp: String,
    /// The `index` of the audit record of the approval.
    pub audit_index: u64,
    pub results: Vec<MbomResult>,
    pub summary: MbomSummary,
    pub key_id: String,
    /// Ed25519 over the canonical JSON (RFC 8785) of all other fields, 128 hex digits.
    pub signature: String,
}

/// An approved result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MbomResult {
    pub doc_id: String,
    /// SHA-256 of the document.
    pub sha256: Option<String>,
    pub risk: u8,
    pub quarantine: bool,
    pub reasons: Vec<String>,
    pub model: Option<String>,
    /// The parts of the document that the verdict does not cover. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unread: Vec<MbomUnread>,
}

/// An unread part of an approved document.
// Unlike `files::Unread`, it refuses unknown fields, because the signature would not cover them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MbomUnread {
    pub part: String,
    pub reason: String,
}

/// Totals of the approved results.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MbomSummary {
    pub total_docs: usize,
    pub quarantined_count: usize,
    pub allowed_count: usize,
    pub max_risk: u8,
}

/// The public key that verifies the manifests of a tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MbomKey {
    pub key_id: String,
    /// Always `ed25519`.
    pub algorithm: String,
    /// 64 hex digits.
    pub public_key: String,
}

impl Mbom {
    /// The bytes that are signed. All numbers are integers and all keys ASCII, so sorted keys make the JSON canonical.
    pub fn signed(&self) -> serde_json::Result<Vec<u8>> {
        let mut value = serde_json::to_value(self)?;
        if let Value::Object(fields) = &mut value {
            fields.remove("signature");
        }
        value.sort_all_objects();
        serde_json::to_vec(&value)
    }
}
