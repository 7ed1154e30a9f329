//! Events of documents. They have ids and no content.

use serde::{Deserialize, Serialize};

use crate::id::DocumentId;

/// The types of these events, in the order of [`Happening`].
pub const EVENT_TYPES: [&str; 5] = [
    "document.created",
    "document.changed",
    "document.deleted",
    "redline.refused",
    "document.marked",
];

/// The change of a document, or the refusal of one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Happening {
    Created,
    Changed,
    Deleted,
    Refused {
        reason: String,
    },
    /// Its suggestions or comments have changed.
    Marked,
}

/// An event of one document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DocumentEvent {
    pub happening: Happening,
    pub id: DocumentId,
    pub version: u64,
    pub collection: Option<String>,
    /// Hashes of the users with a grant, if the document is restricted. They decide who sees the event after the
    /// deletion of the document. Names would outlive the erasure of a user.
    pub readers: Option<Vec<u64>>,
}

impl DocumentEvent {
    /// The type in the API.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        let [created, changed, deleted, refused, marked] = EVENT_TYPES;
        match self.happening {
            Happening::Created => created,
            Happening::Changed => changed,
            Happening::Deleted => deleted,
            Happening::Refused { .. } => refused,
            Happening::Marked => marked,
        }
    }

    /// The size of the parts whose length varies.
    #[must_use]
    pub fn extra_bytes(&self) -> usize {
        let collection = self.collection.as_ref().map_or(0, String::len);
        collection + 8 * self.readers.as_ref().map_or(0, Vec::len)
    }
}
