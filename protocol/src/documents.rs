//! A tenant's documents as records. Texts, metadata, edits and files are blobs.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::id::DocumentId;
use crate::jobs::Blob;
use crate::outbox::Event;
use crate::records::{Collection, IndexEntry, RecordId, RecordKey, Write};
use crate::versions::ProtocolRange;
use crate::{Digest, Time};

mod access;
mod change;
mod copies;
mod event;
mod lineage;
pub mod markup;
mod policy;
mod reading;
pub mod search;
mod verdicts;

pub use crate::outbox::{DocumentEvent, EVENT_TYPES, Happening};
pub use crate::people::DocumentRole;
pub use access::{Access, Action, Denial, GRANTS_MAX, GROUP_GRANTS_MAX, GroupGrant, UserGrant};
pub use change::{
    Base, Change, Choice, Comparison, Destination, NewDocument, NotProposed, OnRefusal, Origin,
    Place, Redline, Rules, Target, Update,
};
pub use copies::{KeptResult, Receipt, SourceUpload, UPLOAD_KEPT_MS};
pub use event::Tombstone;
pub use lineage::{Lineage, Stage, Trail};
pub use policy::Policy;
pub use reading::{Layout, PendingScan, Reading, Scan, Source};
pub use verdicts::{JudgedPassages, Judgement, PassageVerdict, RELEASES_MAX, Release, Verdicts};

pub const TEXT_CHARS_MAX: usize = 5_000_000;
/// Versions that are kept of a document. One log entry must be able to delete them all.
pub const VERSIONS_KEPT: u64 = 2_500;
/// Every so many versions, the whole text is kept. It bounds the edits that are undone to read an old version.
pub const WHOLE_TEXT_EVERY: u64 = 32;
/// Files that are kept of a document: the first one, and the newest ones.
pub const FILES_KEPT: usize = 10;
/// Most documents of a batch.
pub const BATCH_DOCUMENTS_MAX: usize = 1_000;
pub const EXTERNAL_ID_CHARS_MAX: usize = 1_000;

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
    /// When the text was written, if later versions have changed something else.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub written_at: Option<Time>,
    /// The client's name for the document; see [`ExternalId`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external_id: Option<String>,
    /// The files from which versions were read, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<KeptFile>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reading: Option<Box<Reading>>,
    #[serde(default, skip_serializing_if = "Access::is_default")]
    pub access: Access,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub releases: BTreeSet<Release>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub markup: Option<Box<markup::StoredMarkup>>,
}

/// A file as it was uploaded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct File {
    pub name: Option<String>,
    pub blob: Blob,
    pub sha256: String,
    /// It is no DOCX, so an export takes no formatting from it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_other_format: bool,
}

/// A file, and the version that was read from it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptFile {
    pub version: u64,
    pub file: File,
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

    /// The record that leads to the document from its external id.
    #[must_use]
    pub fn external_record(&self) -> Option<RecordId> {
        Some(ExternalId::record(self.collection.as_ref(), self.external_id.as_ref()?))
    }

    /// The blocks of the text, unless they are inferred.
    #[must_use]
    pub fn blocks(&self) -> Option<Blob> {
        self.reading.as_ref().map(|reading| reading.blocks)
    }

    /// Whether pages of its file wait for OCR.
    #[must_use]
    pub fn is_pending(&self) -> bool {
        self.reading.as_ref().is_some_and(|reading| reading.is_pending)
    }

    /// The parts of its file that were left out, each with the reason.
    #[must_use]
    pub fn unread(&self) -> &[(String, String)] {
        self.reading.as_ref().map_or(&[], |reading| &reading.source.unread)
    }

    /// The records of the document apart from its versions.
    pub fn current_records(&self) -> impl Iterator<Item = RecordId> {
        let vectors = [0, 1].map(|generation| search::Vectors::record(self.id, generation));
        [Self::record(self.id), Lineage::record(self.id), Verdicts::record(self.id)]
            .into_iter()
            .chain(vectors)
            .chain(self.external_record())
            .chain(self.is_pending().then(|| PendingScan::record(self.id)))
    }

    /// All records that are deleted with the document.
    pub fn records(&self) -> impl Iterator<Item = RecordId> {
        let kept = (1..=self.version).rev().take(VERSIONS_KEPT as usize);
        kept.map(|version| Version::record(self.id, version)).chain(self.current_records())
    }

    /// The write that publishes an event of the document, if the cluster has this protocol version.
    #[must_use]
    pub fn event(&self, happening: Happening, protocol: u16) -> Option<Write> {
        let event = || Event::Document(Box::new(DocumentEvent::new(happening, self)));
        (protocol >= ProtocolRange::FEED).then(|| Write::Publish(event()))
    }

    /// The writes that tell of its deletion.
    pub fn announce_deletion(&self, protocol: u16) -> impl Iterator<Item = Write> + use<> {
        // Its collection may be restricted, now or later, and the events before a move name another one.
        let may_be_hidden = self.access.is_restricted || self.collection.is_some();
        let is_kept = may_be_hidden && protocol >= ProtocolRange::AUDITED_ACCESS;
        let last = DocumentEvent::new(Happening::Deleted, self);
        let tombstone = is_kept.then(|| Write::put(&Tombstone(last)).ok()).flatten();
        self.event(Happening::Deleted, protocol).into_iter().chain(tombstone)
    }

    /// The file that a version comes from: the newest one up to it, or else the first one.
    #[must_use]
    pub fn file_of(&self, version: u64) -> Option<&KeptFile> {
        self.files.iter().rfind(|kept| kept.version <= version).or_else(|| self.files.first())
    }

    /// The newest kept file with this hash.
    #[must_use]
    pub fn file_with(&self, sha256: &str) -> Option<&KeptFile> {
        self.files.iter().rfind(|kept| kept.file.sha256 == sha256)
    }

    /// Like [`Self::file_of`] among the DOCX files, which have the formatting of a version.
    #[must_use]
    pub fn docx_of(&self, version: u64) -> Option<&KeptFile> {
        let all = || self.files.iter().filter(|kept| !kept.file.is_other_format);
        all().rfind(|kept| kept.version <= version).or_else(|| all().next())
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
        let files = self.files.iter().map(|kept| kept.file.blob);
        self.metadata
            .into_iter()
            .chain([self.text.blob])
            .chain(files)
            .chain(self.blocks())
            .chain(self.markup.iter().flat_map(|it| it.blobs()))
            .collect()
    }
}

/// Leads from an external id to its document. It is a record and not an index entry, so that a transaction can check
/// that the id is still free.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ExternalId {
    pub key: RecordKey,
    #[serde(with = "id_as_text")]
    pub document: DocumentId,
}

impl ExternalId {
    /// The key is a hash, because an external id may be longer than a key.
    #[must_use]
    pub fn record(collection: Option<&RecordKey>, external_id: &str) -> RecordId {
        let collection = collection.map_or("", RecordKey::as_str);
        let digest = Digest::blake3(format!("{collection}\0{external_id}"));
        RecordId::of::<Self>(RecordKey::of_id(digest))
    }
}

impl Collection for ExternalId {
    const NAME: &'static str = "document_external_ids";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = Document::RECORDS_MAX;

    fn key(&self) -> RecordKey {
        self.key.clone()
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
    /// The blocks of the version before, unless they were inferred.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier_blocks: Option<Blob>,
    #[serde(default, skip_serializing_if = "Remark::is_empty")]
    pub remark: Remark,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced: Option<Box<Replaced>>,
}

/// The title and the metadata before a change under a legal hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replaced {
    pub title: Option<String>,
    pub metadata: serde_json::Value,
}

/// The words of a client about a version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remark {
    pub comment: Option<String>,
    /// The name that exports show. skep does not verify it.
    pub author_name: Option<String>,
}

impl Remark {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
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
        self.undo.into_iter().chain(self.text).chain(self.earlier_blocks).collect()
    }
}

/// Replaces the bytes from `start` to `end`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Splice {
    pub start: usize,
    pub end: usize,
    pub text: String,
}

/// JSON in a message between nodes. If it is too large for one, it is a blob.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Payload {
    Inline(#[serde(with = "crate::codec::byte_string")] Vec<u8>),
    Stored(Blob),
    /// In the memory of a node, until its request is answered.
    Held(crate::NodeId, Blob),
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
