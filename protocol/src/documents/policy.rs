//! The rules of a collection of documents: its retention and its legal hold.

use serde::{Deserialize, Serialize};

use crate::records::{Collection, IndexEntry, RecordId, RecordKey};

/// The rules of one collection. A collection without this record has none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    pub name: RecordKey,
    /// A document is deleted so many days after its newest version.
    pub retention_days: Option<u32>,
    pub legal_hold: bool,
    /// Reads of its documents are recorded, as those of restricted documents are.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub audit_reads: bool,
    /// Searches and answers withhold nothing of its documents.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub trusted: bool,
}

impl Policy {
    #[must_use]
    pub fn record(collection: RecordKey) -> RecordId {
        RecordId::of::<Self>(collection)
    }

    /// Finds the collections under a hold. The state machine reads this entry, because it decodes no body.
    #[must_use]
    pub fn held() -> IndexEntry {
        IndexEntry { index: RecordKey::constant("hold"), value: RecordKey::constant("on") }
    }
}

impl Collection for Policy {
    const NAME: &'static str = "document_policies";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 10_000;

    fn key(&self) -> RecordKey {
        self.name.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        self.legal_hold.then(Self::held).into_iter().collect()
    }
}
