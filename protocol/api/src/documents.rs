//! JSON types of the HTTP API for documents, their versions, and redlines (replacements in their text).

use protocol::documents::{self as stored, Document, KeptFile};
use protocol::people::Member;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::files::Unread;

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
    /// The kept file that its text comes from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<DocumentFile>,
    /// The document exists only for users with a grant, for admins and for API keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restricted: Option<bool>,
    /// The role of the caller on the document. API keys and admins are owners.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub my_role: Option<DocumentRole>,
    /// Only with `text=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The guesses with which its file was read. Only in the response to the request with the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The parts of its file that were left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unread: Option<Vec<Unread>>,
    /// The hash of the file that its text comes from, also if that is not kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_sha256: Option<String>,
    /// For a file with scanned pages: `pending` until OCR has read them, and then `done`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ocr: Option<String>,
}

impl StoredDocument {
    /// The document as an API key reads it.
    #[must_use]
    pub fn new(document: Document, metadata: Value) -> Self {
        Self::seen_by(None, document, metadata)
    }

    /// The document as a user reads it, or an API key if there is no user.
    #[must_use]
    pub fn seen_by(user: Option<&Member>, mut document: Document, metadata: Value) -> Self {
        let reading = document.reading.take();
        let file = reading
            .as_ref()
            .map_or_else(|| document.files.last(), |it| document.file_with(&it.source.sha256));
        let ocr = reading.as_ref().filter(|it| it.is_pending || it.source.has_ocr);
        Self {
            file: file.cloned().map(DocumentFile::from),
            ocr: ocr.map(|it| if it.is_pending { "pending" } else { "done" }.to_owned()),
            source_sha256: reading.as_ref().map(|it| it.source.sha256.clone()),
            restricted: Some(document.access.is_restricted),
            my_role: Some(document.role_of(user).into()),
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
            text: None,
            note: None,
            unread: reading.map(|it| it.source.unread.into_iter().map(Unread::from).collect()),
        }
    }
}

/// The role of a user on a document: a viewer reads it, a commenter also comments and suggests, an editor also
/// changes it, and an owner also deletes and shares it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum DocumentRole {
    Viewer,
    Editor,
    Owner,
    Commenter,
}

impl DocumentRole {
    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Viewer => "viewer",
            Self::Commenter => "commenter",
            Self::Editor => "editor",
            Self::Owner => "owner",
        }
    }
}

impl From<stored::DocumentRole> for DocumentRole {
    fn from(role: stored::DocumentRole) -> Self {
        match role {
            stored::DocumentRole::Viewer => Self::Viewer,
            stored::DocumentRole::Commenter => Self::Commenter,
            stored::DocumentRole::Editor => Self::Editor,
            stored::DocumentRole::Owner => Self::Owner,
        }
    }
}

/// The rights of users on a document or a collection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DocumentAccess {
    /// The document exists only for users with a grant, for admins and for API keys.
    pub restricted: bool,
    pub grants: Vec<DocumentGrant>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<DocumentGroupGrant>,
    /// Counts from 1, independently of the versions of the text. It is the entity tag.
    pub version: u64,
    /// The number of users who get a mail. Only in the response to a request with `notify`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notified: Option<usize>,
}

/// The users and groups that match a text, the exact matches first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Grantees {
    pub data: Vec<Grantee>,
}

/// A user or a group that can get a grant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Grantee {
    pub kind: GranteeKind,
    pub name: String,
    pub display_name: Option<String>,
    pub email: Option<String>,
}

/// Whether a grantee is a user or a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum GranteeKind {
    User,
    Group,
}

/// The role of one user on a document.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DocumentGrant {
    /// The name of the user.
    pub user: String,
    pub email: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub display_name: Option<String>,
    pub role: DocumentRole,
}

/// The role of the members of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DocumentGroupGrant {
    pub group: String,
    pub role: DocumentRole,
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
    /// The display name of that user, or else the address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author_display_name: Option<String>,
    pub created_at: String,
    /// The `author` that the request has stated. skep does not verify it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author_name: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
    /// Present if this version has changed the title or the metadata under a legal hold.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced: Option<ReplacedFields>,
}

/// The title and the metadata of a document before a change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReplacedFields {
    pub title: Option<String>,
    #[schema(value_type = Object)]
    pub metadata: Value,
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
    /// `version_conflict`, `forbidden`, `too_large` or `content_lost`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The index, from 0, of the first change that failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<usize>,
    /// Only in a dry run: the replacements, in the order of the text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub diff: Option<Vec<Replacement>>,
}
