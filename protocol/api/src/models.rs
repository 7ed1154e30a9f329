//! Models in the HTTP API.

use protocol::models::Task;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A model that operators uploaded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Model {
    pub name: String,
    /// Versions by number.
    pub versions: Vec<Version>,
    /// The active version; `null` until one is set.
    pub alias: Option<Alias>,
    /// What a rollback activates again.
    pub previous: Option<Alias>,
    /// Number of changes, from 1; also the `ETag`.
    pub revision: u64,
    #[schema(format = DateTime)]
    pub created_at: String,
}

/// An immutable version of a model.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ModelVersion)]
pub struct Version {
    pub version: u32,
    /// SHA-256 of the uploaded tar in lower-case hex. Results contain it.
    pub sha256: String,
    pub bytes: u64,
    /// `encoder`, `classifier`, `detector`, `reranker`, `reader` or `tagger`.
    #[schema(value_type = Task)]
    pub task: String,
    pub precision: String,
    /// Results may depend on the other documents of a batch, so each document is run alone.
    pub batch_dependent: bool,
    /// Labels of a classifier or a tagger.
    pub labels: Vec<String>,
    #[schema(format = DateTime)]
    pub added_at: String,
}

/// The active version of a model, and its canary.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Alias {
    pub version: u32,
    pub canary: Option<Canary>,
}

/// A second version that gets a share of the documents.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Canary {
    pub version: u32,
    /// Documents out of 1,000. The content of a document decides whether it belongs to them.
    pub per_mille: u16,
}

/// Response of `DELETE /v1/models/{name}/versions/{version}`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct VersionDeleted {
    pub version: u32,
    pub deleted: bool,
}
