//! JSON types of the HTTP API for documents, their versions, and redlines (replacements in their text).

use protocol::documents::Document;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// A document of a tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StoredDocument {
    pub id: String,
    pub title: Option<String>,
    /// Counts from 1. It is the entity tag.
    pub version: u64,
    /// Length of the text in Unicode scalar values.
    pub characters: u64,
    /// Of the text in UTF-8.
    pub sha256: String,
    pub collection: Option<String>,
    pub metadata: Value,
    pub created_at: String,
    pub updated_at: String,
    /// Only with `text=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The guesses with which its file was read. Only in the response that creates it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The parts of its file that were left out. Only in the response that creates it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unread: Option<Vec<super::files::Unread>>,
}

impl StoredDocument {
    #[must_use]
    pub fn new(document: Document, metadata: Value) -> Self {
        Self {
            id: document.id.to_string(),
            title: document.title,
            version: document.version,
            characters: document.text.characters,
            sha256: document.text.sha256,
            collection: document.collection.map(|name| name.to_string()),
            metadata,
            created_at: document.created_at.to_string(),
            updated_at: document.updated_at.to_string(),
            text: None,
            note: None,
            unread: None,
        }
    }
}

/// One version in the history of a document.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DocumentVersion {
    pub version: u64,
    /// The masked API key, the user or the operator.
    pub author: String,
    pub created_at: String,
}

/// A part of a text: `start` is included, `end` is not.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TextRange {
    pub start: usize,
    pub end: usize,
}

/// One change of a diff.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Replacement {
    pub range: TextRange,
    pub replacement: String,
}

/// The redline that turns one version into another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DocumentDiff {
    pub changes: Vec<Replacement>,
}

/// The results of a redline, in the order of the request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RedlineResults {
    pub documents: Vec<RedlineResult>,
}

/// The result of a redline for one document.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RedlineResult {
    pub id: String,
    /// `changed`, `unchanged` or `refused`.
    pub status: String,
    /// The version after the call; `null` if there is no such document.
    pub version: Option<u64>,
    /// The places of the replacements in the new text, in the order of the request.
    pub changes: Vec<TextRange>,
    /// `not_found`, `target_missing`, `out_of_range`, `overlap`, `version_conflict`, `too_large` or `content_lost`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}
