//! The requests that change documents, as the node of a client sends them to the owner. They travel as JSON.

use std::collections::BTreeSet;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::markup::Marking;
use super::{
    Denial, ExternalId, File, GroupGrant, Layout, Release, Remark, Scan, Trail, Unit, UserGrant,
};
use crate::id::DocumentId;
use crate::people::Member;
use crate::records::{RecordId, RecordKey};
use crate::versions::ProtocolRange;

/// A change of documents. It is one log entry.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[expect(clippy::large_enum_variant, reason = "a request has one change, and no list has many")]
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
        #[serde(default)]
        remark: Remark,
        /// The results say what would change, and no document does.
        #[serde(default)]
        is_dry_run: bool,
    },
    /// Like [`Self::Create`], with a result that has only ids and versions.
    Batch(Vec<NewDocument>),
    /// Replaces the access of a document. It makes no version of the text.
    Share {
        id: DocumentId,
        /// The version of the access.
        if_version: Option<u64>,
        is_restricted: bool,
        grants: Vec<UserGrant>,
        /// `None` keeps the grants of groups.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        groups: Option<Vec<GroupGrant>>,
    },
    /// A change that the grants of the documents must allow. It is a variant and not a field, so that an older owner
    /// fails and does not ignore the user.
    ByUser(Box<Member>, Box<Change>),
    /// Changes the released sentences of a document. It makes no version.
    Release {
        id: DocumentId,
        if_version: u64,
        added: BTreeSet<Release>,
        removed: BTreeSet<Release>,
    },
    /// Changes the suggestions and comments. Only accepting makes a version.
    Mark {
        id: DocumentId,
        if_version: Option<u64>,
        marking: Marking,
    },
}

impl Change {
    /// Separates the user, if a user has asked for the change.
    #[must_use]
    pub fn without_user(self) -> (Option<Member>, Self) {
        let Self::ByUser(user, change) = self else { return (None, self) };
        (Some(*user), *change)
    }

    /// Bytes of the texts and files that the change brings. A tenant needs room for them, because the old texts stay
    /// as versions.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        match self {
            Self::Create(documents) | Self::Batch(documents) => {
                documents.iter().map(|new| new.text.len() as u64 + new.origin.bytes()).sum()
            }
            Self::Update { update, .. } => {
                update.text.as_ref().map_or(0, String::len) as u64 + update.origin.bytes()
            }
            Self::Redline { is_dry_run: true, .. }
            | Self::Delete { .. }
            | Self::Share { .. }
            | Self::Release { .. } => 0,
            Self::ByUser(_, change) => change.bytes(),
            Self::Mark { marking, .. } => marking.bytes(),
            Self::Redline { documents, .. } => {
                let changes = documents.iter().flat_map(|redline| &redline.changes);
                changes.map(|(_, replacement)| replacement.len() as u64).sum()
            }
        }
    }

    /// The protocol version that the change needs. An older owner would ignore the fields that it does not know.
    #[must_use]
    pub fn protocol(&self) -> u16 {
        let has_rules = |(place, _): &(Place, String)| match place {
            Place::Target(target) => target.rules != Rules::default(),
            Place::Known(..) => true,
            Place::Range(_) | Place::End => false,
        };
        let is_new = match self {
            Self::Mark { .. } => return ProtocolRange::MARKUP,
            Self::Release { .. }
            | Self::Update { update: Update { destination: Some(_), .. }, .. } => {
                return ProtocolRange::SCOPES;
            }
            Self::Create(all) if all.iter().any(|new| new.origin.needs_blocks()) => {
                return ProtocolRange::BLOCKS;
            }
            Self::Update { update, .. }
                if update.origin.needs_blocks() || update.external_id.is_some() =>
            {
                return ProtocolRange::BLOCKS;
            }
            Self::Create(all) | Self::Batch(all) if all.iter().any(|new| new.is_restricted) => {
                return ProtocolRange::AUDITED_ACCESS;
            }
            Self::Create(documents) => documents
                .iter()
                .any(|new| new.external_id.is_some() || new.origin != Origin::default()),
            Self::Batch(_) => true,
            Self::Update { update, .. } => update.origin != Origin::default(),
            Self::Redline { documents, remark, is_dry_run, .. } => {
                *is_dry_run
                    || !remark.is_empty()
                    || documents.iter().flat_map(|redline| &redline.changes).any(has_rules)
            }
            Self::Delete { .. } => false,
            Self::Share { .. } | Self::ByUser(..) => return ProtocolRange::PEOPLE,
        };
        if is_new { ProtocolRange::DOCUMENT_TOOLS } else { ProtocolRange::WORKLOADS }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NewDocument {
    pub id: DocumentId,
    pub title: Option<String>,
    pub collection: Option<RecordKey>,
    pub metadata: Option<serde_json::Value>,
    pub text: String,
    /// If the collection has a document with it, that one is updated, and `id` is not used.
    #[serde(default)]
    pub external_id: Option<String>,
    #[serde(default)]
    pub origin: Origin,
    /// Set by a pipeline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trail: Option<Box<Trail>>,
    /// Also restricts a document that exists.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_restricted: bool,
}

impl NewDocument {
    /// A document that has only a text.
    #[must_use]
    pub fn new(id: DocumentId, text: String) -> Self {
        Self {
            id,
            title: None,
            collection: None,
            metadata: None,
            text,
            external_id: None,
            origin: Origin::default(),
            trail: None,
            is_restricted: false,
        }
    }

    /// The record that says whether the document exists.
    #[must_use]
    pub fn external_record(&self) -> Option<RecordId> {
        Some(ExternalId::record(self.collection.as_ref(), self.external_id.as_ref()?))
    }
}

/// Where the text of a version comes from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    pub remark: Remark,
    /// Its blob was stored shortly before.
    pub file: Option<File>,
    /// The id of the upload from which the text was read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upload: Option<RecordKey>,
    #[serde(default)]
    pub layout: Layout,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scan: Option<Scan>,
}

impl Origin {
    fn needs_blocks(&self) -> bool {
        self.layout != Layout::Followed || self.scan.is_some()
    }

    fn bytes(&self) -> u64 {
        self.file.as_ref().map_or(0, |file| file.blob.bytes)
    }
}

/// New values for the fields that are present.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Update {
    pub title: Option<String>,
    pub metadata: Option<serde_json::Value>,
    pub text: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external_id: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destination: Option<Destination>,
    #[serde(default)]
    pub origin: Origin,
}

/// The collection into which a document moves, or none.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Destination {
    pub collection: Option<RecordKey>,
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
    Target(Target),
    End,
    /// A range that must have this text.
    Known(Range<usize>, String),
}

/// A text to look for.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Target {
    pub text: String,
    /// Occurrences count from 1, from the left, without overlap.
    pub occurrence: usize,
    #[serde(default)]
    pub rules: Rules,
}

/// How a [`Target`] is found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rules {
    pub choice: Choice,
    pub comparison: Comparison,
}

/// The occurrences of a [`Target`] that are replaced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Choice {
    /// The one with the number [`Target::occurrence`].
    #[default]
    Numbered,
    All,
    /// The only one; a second one refuses the redline.
    Unique,
}

/// The parts of a text that count as an occurrence of a [`Target`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Comparison {
    /// An occurrence neither begins nor ends inside a word or a number.
    pub whole_words: bool,
    /// White space, the form of quotes and hyphens at the ends of lines may differ.
    pub loose: bool,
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

/// Why the owner did not propose a [`Change`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NotProposed {
    TooLarge {
        what: String,
        limit: u64,
        got: u64,
    },
    DiskFull,
    /// With [`Denial::Hidden`], the external id or the id of a new document belongs to a hidden one.
    Denied(Denial),
    /// A change of the markup does not fit the document. The text is for the client.
    Unfit(String),
}
