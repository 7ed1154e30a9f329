//! The way of a document through a pipeline.

use serde::{Deserialize, Serialize};

use super::id_as_text;
use crate::Time;
use crate::id::DocumentId;
use crate::records::{Collection, IndexEntry, RecordId, RecordKey};

/// One step that a text has passed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stage {
    /// The type of the step.
    pub kind: String,
    pub job: Option<String>,
    pub model: Option<String>,
    pub input_sha256: String,
    pub output_sha256: String,
}

/// The source of a text, and its steps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trail {
    /// The URL, the file or the id with which the text entered its run.
    pub source: String,
    pub pipeline: RecordKey,
    pub run: RecordKey,
    /// The last one has stored the text.
    pub stages: Vec<Stage>,
    /// The parts of the source that were left out, each with the reason.
    pub unread: Vec<(String, String)>,
    /// When the source had this text. An earlier reading does not replace it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_at: Option<Time>,
    /// A hash of the steps. With the same steps, the same page would give the same text again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipe: Option<String>,
    /// Names the pipeline and the first URLs of its crawls. A run prunes only the documents of its own site.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<RecordKey>,
}

/// The trail of the last run that has stored a document.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Lineage {
    #[serde(with = "id_as_text")]
    pub document: DocumentId,
    pub trail: Trail,
}

impl Lineage {
    /// The index entry of the documents of a site.
    #[must_use]
    pub fn of_site(value: RecordKey) -> IndexEntry {
        IndexEntry { index: RecordKey::constant("site"), value }
    }

    #[must_use]
    pub fn record(document: DocumentId) -> RecordId {
        RecordId::of::<Self>(RecordKey::of_id(document))
    }
}

impl Collection for Lineage {
    const NAME: &'static str = "document_lineage";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = super::Document::RECORDS_MAX;

    fn key(&self) -> RecordKey {
        Self::record(self.document).key
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        self.trail.site.iter().cloned().map(Self::of_site).collect()
    }
}
