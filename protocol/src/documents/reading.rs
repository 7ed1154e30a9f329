//! These types hold the blocks and the source of a document's file, and the pages that wait for OCR.

use serde::{Deserialize, Serialize};

use super::{Document, id_as_text};
use crate::Time;
use crate::id::DocumentId;
use crate::jobs::Blob;
use crate::records::timers::{Action, Queue, Timer};
use crate::records::{Collection, RecordId, RecordKey};

/// The blocks of a text that comes from a file. They follow its edits. Any other text has inferred blocks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reading {
    pub blocks: Blob,
    pub source: Source,
    /// The document has a [`PendingScan`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_pending: bool,
}

/// The account of a file. The blob of its blocks has it too, so that it returns with an earlier version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    pub sha256: String,
    /// The parts that were left out, each with the reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unread: Vec<(String, String)>,
    /// OCR has been through its scanned pages.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_ocr: bool,
}

/// The blocks that a new text gets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Layout {
    /// Those of the text before, unless the new one has little in common with it.
    #[default]
    Followed,
    Inferred,
    /// The blob was stored shortly before.
    Read {
        blocks: Blob,
        source: Source,
    },
}

/// The part of a change that concerns OCR.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Scan {
    /// The file has scanned pages. Unless `is_repeated`, the change does nothing if OCR has had this file before.
    Begin { file: Blob, pages: Vec<u32>, is_repeated: bool },
    /// The text is that of the file with its scanned pages, and `base` that without them.
    End { base: Blob },
    /// The file with this hash cannot be read with its scanned pages.
    Fail { sha256: String, reason: String },
}

/// The scanned pages of a document, until all are read.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PendingScan {
    #[serde(with = "id_as_text")]
    pub document: DocumentId,
    pub file: Blob,
    pub sha256: String,
    /// The text of the file without these pages.
    pub base: Blob,
    /// The pages that have no result yet.
    pub pages: Vec<u32>,
    /// JSON objects with a result for each of some pages.
    pub results: Vec<Blob>,
    pub since: Time,
}

impl PendingScan {
    #[must_use]
    pub fn record(document: DocumentId) -> RecordId {
        RecordId::of::<Self>(RecordKey::of_id(document))
    }
}

impl Collection for PendingScan {
    const NAME: &'static str = "document_scans";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = Document::RECORDS_MAX;

    fn key(&self) -> RecordKey {
        Self::record(self.document).key
    }

    fn blobs(&self) -> Vec<Blob> {
        [&[self.file, self.base], &self.results[..]].concat()
    }

    fn timer(&self) -> Option<Timer> {
        Some(Timer { due: self.since, action: Action::Wake(Queue::Ocr) })
    }
}
