//! JSON types of the HTTP API for documents, their versions, and redlines (replacements in their text).

use protocol::documents::{Document, KeptFile};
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
    /// The client's own name for the document, unique in its collection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external_id: Option<String>,
    /// The newest DOCX file from which a version was read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<DocumentFile>,
    /// Only with `text=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The guesses with which its file was read. Only in the response to the request with the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The parts of its file that were left out. Only in the response to the request with the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unread: Option<Vec<super::files::Unread>>,
}

impl StoredDocument {
    #[must_use]
    pub fn new(mut document: Document, metadata: Value) -> Self {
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
            external_id: document.external_id,
            file: document.files.pop().map(DocumentFile::from),
            text: None,
            note: None,
            unread: None,
        }
    }
}

/// A file that is kept with its document.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DocumentFile {
    pub name: Option<String>,
    pub bytes: u64,
    pub sha256: String,
    /// The version that was read from it.
    pub version: u64,
}

impl From<KeptFile> for DocumentFile {
    fn from(KeptFile { version, file }: KeptFile) -> Self {
        Self { name: file.name, bytes: file.blob.bytes, sha256: file.sha256, version }
    }
}

/// The results of a batch, in the order of the request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BatchResults {
    pub documents: Vec<BatchResult>,
}

/// The result of a batch for one document.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BatchResult {
    pub id: String,
    pub version: u64,
    pub status: WriteStatus,
}

/// The effect of a request on a document.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum WriteStatus {
    Created,
    Changed,
    Unchanged,
}

/// One version in the history of a document.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DocumentVersion {
    pub version: u64,
    /// The masked API key, the user or the operator.
    pub author: String,
    pub created_at: String,
    /// The `author` that the request has stated. skep does not verify it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author_name: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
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
    /// The text that was in the range.
    #[serde(default)]
    pub old: String,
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
    /// The places of the replacements in the new text, in the order of the request. A target with `all` has one for
    /// each occurrence.
    pub changes: Vec<TextRange>,
    /// `not_found`, `target_missing`, `target_ambiguous`, `out_of_range`, `old_differs`, `overlap`,
    /// `version_conflict`, `too_large` or `content_lost`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The index, from 0, of the first change that failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<usize>,
    /// Only in a dry run: the replacements, in the order of the text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub diff: Option<Vec<Replacement>>,
}
