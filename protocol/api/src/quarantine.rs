//! JSON types of the HTTP API for the review of quarantined documents.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A quarantined document of a job, and the decision about it.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct QuarantinedDocument {
    pub doc_id: String,
    pub risk: u8,
    pub reasons: Vec<String>,
    /// `pending`, `released` (it is harmless) or `confirmed` (it is dangerous).
    pub review: String,
    /// The key or user, as the audit names it.
    pub reviewed_by: Option<String>,
    pub reviewed_at: Option<String>,
    pub note: Option<String>,
}

/// The decisions about the quarantined documents of a job.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct ReviewSummary {
    pub id: String,
    pub thresholds: Vec<ReviewThreshold>,
}

/// The documents that a threshold would keep in quarantine, by their review.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct ReviewThreshold {
    pub risk_from: u8,
    pub pending: u32,
    pub released: u32,
    pub confirmed: u32,
}
