//! A tenant's documents as records, and the requests that change them. Texts, metadata and edits are blobs.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::Time;
use crate::id::DocumentId;
use crate::jobs::Blob;
use crate::records::timers::Timer;
use crate::records::{Collection, IndexEntry, RecordId, RecordKey};

pub mod search;

pub const TEXT_CHARS_MAX: usize = 5_000_000;
/// Versions that are kept of a document. One log entry must be able to delete them all.
pub const VERSIONS_KEPT: u64 = 2_500;
/// Every so many versions, the whole text is kept. It bounds the edits that are undone to read an old version.
pub const WHOLE_TEXT_EVERY: u64 = 32;

/// The current version of a document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Document {
    #[serde(with = "id_as_text")]
    pub id: DocumentId,
    pub title: Option<String>,
    pub collection: Option<RecordKey>,
    /// A JSON object.
    pub metadata: Option<Blob>,
    /// Counts from 1, without gaps.
    pub version: u64,
    pub text: Text,
    pub created_at: Time,
    pub updated_at: Time,
}

/// A stored text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Text {
    pub blob: Blob,
    pub characters: u64,
    pub sha256: String,
}

impl Document {
    #[must_use]
    pub fn record(id: DocumentId) -> RecordId {
        RecordId::of::<Self>(RecordKey::of_id(id))
    }

    #[must_use]
    pub fn in_collection(value: RecordKey) -> IndexEntry {
        IndexEntry { index: RecordKey::constant("collection"), value }
    }
}

impl Collection for Document {
    const NAME: &'static str = "documents";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 1_000_000;

    fn key(&self) -> RecordKey {
        Self::record(self.id).key
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        self.collection.iter().cloned().map(Self::in_collection).collect()
    }

    fn blobs(&self) -> Vec<Blob> {
        self.metadata.into_iter().chain([self.text.blob]).collect()
    }
}

/// One version in the history of a document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    #[serde(with = "id_as_text")]
    pub document: DocumentId,
    pub version: u64,
    /// The actor of the audit record.
    pub author: String,
    pub created_at: Time,
    /// A JSON list of the [`Splice`]s that give the text of the version before, if it differs.
    pub undo: Option<Blob>,
    /// See [`WHOLE_TEXT_EVERY`].
    pub text: Option<Blob>,
}

impl Version {
    #[must_use]
    pub fn record(document: DocumentId, version: u64) -> RecordId {
        RecordId::of::<Self>(RecordKey::of_id(format!("{document}/{version:012}")))
    }
}

impl Collection for Version {
    const NAME: &'static str = "document_versions";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = Document::RECORDS_MAX * (VERSIONS_KEPT + 1);

    fn key(&self) -> RecordKey {
        Self::record(self.document, self.version).key
    }

    fn blobs(&self) -> Vec<Blob> {
        self.undo.into_iter().chain(self.text).collect()
    }
}

/// Replaces the bytes from `start` to `end`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Splice {
    pub start: usize,
    pub end: usize,
    pub text: String,
}

/// Keeps the blob of a large result as long as its request can be repeated.
#[derive(Debug, Serialize, Deserialize)]
pub struct Receipt {
    pub blob: Blob,
    pub until: Time,
}

impl Collection for Receipt {
    const NAME: &'static str = "document_receipts";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 10_000_000;

    fn key(&self) -> RecordKey {
        RecordKey::of_id(self.blob.digest)
    }

    fn blobs(&self) -> Vec<Blob> {
        vec![self.blob]
    }

    fn timer(&self) -> Option<Timer> {
        Some(RecordId::of::<Self>(self.key()).expiry(self.until))
    }
}

/// JSON in a message between nodes. If it is too large for one, it is a blob.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Payload {
    Inline(Vec<u8>),
    Stored(Blob),
}

/// Why the owner did not propose a [`Change`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NotProposed {
    TooLarge { what: String, limit: u64, got: u64 },
    DiskFull,
}

impl Change {
    /// Bytes of the texts that the change brings. A tenant needs room for them, because the old texts stay as versions.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        let bytes: usize = match self {
            Self::Create(documents) => documents.iter().map(|new| new.text.len()).sum(),
            Self::Update { update, .. } => update.text.as_ref().map_or(0, String::len),
            Self::Redline { documents, .. } => {
                let changes = documents.iter().flat_map(|redline| &redline.changes);
                changes.map(|(_, replacement)| replacement.len()).sum()
            }
            Self::Delete { .. } => 0,
        };
        bytes as u64
    }
}

/// A change of documents. It is one log entry.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Change {
    /// Updates those documents that exist.
    Create(Vec<NewDocument>),
    Update {
        id: DocumentId,
        if_version: Option<u64>,
        update: Update,
    },
    Delete {
        id: DocumentId,
        if_version: Option<u64>,
    },
    Redline {
        documents: Vec<Redline>,
        unit: Unit,
        base: Base,
        /// Older nodes neither send nor read it.
        #[serde(default)]
        on_refusal: OnRefusal,
    },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NewDocument {
    pub id: DocumentId,
    pub title: Option<String>,
    pub collection: Option<RecordKey>,
    pub metadata: Option<serde_json::Value>,
    pub text: String,
}

/// New values for the fields that are present.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Update {
    pub title: Option<String>,
    pub metadata: Option<serde_json::Value>,
    pub text: Option<String>,
}

/// Replacements in one document: all or none.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Redline {
    /// As the client sent it; it may be no id.
    pub id: String,
    pub if_version: Option<u64>,
    pub changes: Vec<(Place, String)>,
}

/// The part of a text that is replaced.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Place {
    Range(Range<usize>),
    /// Occurrences count from 1, from the left, without overlap.
    Target {
        text: String,
        occurrence: usize,
    },
    End,
}

/// The unit of offsets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Unit {
    /// Unicode scalar values.
    #[default]
    Char,
    Utf16,
}

impl Unit {
    pub const NAMES: [(&str, Self); 2] = [("char", Self::Char), ("utf16", Self::Utf16)];

    /// The length of a text.
    #[must_use]
    pub fn count(self, text: &str) -> usize {
        let pairs = match self {
            Self::Char => 0,
            Self::Utf16 => text.bytes().filter(|&byte| byte >= 0xF0).count(),
        };
        text.chars().count() + pairs
    }
}

/// The text to which the place of a replacement refers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Base {
    /// The text before the call.
    Original,
    /// The result of the replacement before it.
    Previous,
}

/// The outcome of a request if the redline of a document is refused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum OnRefusal {
    /// The request succeeds, and its result has the reason.
    #[default]
    Report,
    /// The request has one document, and fails with it.
    Fail,
}

/// Most readers of JSON cannot hold a number of 128 bits.
mod id_as_text {
    use serde::de::Error as _;
    use serde::{Deserialize as _, Deserializer, Serializer};

    use super::DocumentId;

    pub(super) fn serialize<S: Serializer>(id: &DocumentId, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&id.to_string())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<DocumentId, D::Error> {
        DocumentId::parse(&String::deserialize(from)?).map_err(D::Error::custom)
    }
}
