//! JSON types of the HTTP API for the catalogue of a tenant's data sets.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::records::Versioned;

/// A data set, and what the tenant has decided about it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Dataset {
    pub name: String,
    /// `draft`, `approved` or `rejected`.
    pub status: String,
    pub description: String,
    /// The jobs that scanned it.
    pub jobs: Vec<String>,
    /// When this entry is deleted.
    pub expires_at: Option<String>,
    #[serde(flatten)]
    pub versioned: Versioned,
}
