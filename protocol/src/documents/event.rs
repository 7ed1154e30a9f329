//! Makes the event of a document, and decides who sees it.

use serde::{Deserialize, Serialize};

use super::Document;
use crate::Digest;
use crate::id::DocumentId;
use crate::outbox::{DocumentEvent, Happening};
use crate::people::UserId;
use crate::records::{Collection, RecordKey};

impl DocumentEvent {
    #[must_use]
    pub fn new(happening: Happening, document: &Document) -> Self {
        let Document { id, version, collection, access, .. } = document;
        let grantees = access.grants.iter().map(|grant| reader(*id, &grant.user));
        let readers = access.is_restricted.then(|| grantees.collect());
        Self {
            happening,
            id: *id,
            version: *version,
            collection: collection.as_ref().map(ToString::to_string),
            readers,
        }
    }

    /// Whether a user who is no admin saw the document at the time of the event.
    #[must_use]
    pub fn was_seen_by(&self, user: &UserId) -> bool {
        self.readers.as_ref().is_none_or(|readers| readers.contains(&reader(self.id, user)))
    }
}

/// The last event of a restricted document. It decides who sees the earlier ones, and is kept as long as they are.
#[derive(Debug, Serialize, Deserialize)]
pub struct Tombstone(pub DocumentEvent);

impl Collection for Tombstone {
    const NAME: &'static str = "document_tombstones";
    const IS_PERSONAL: bool = false;
    /// No limit may refuse a deletion.
    const RECORDS_MAX: u64 = u64::MAX;

    fn key(&self) -> RecordKey {
        RecordKey::of_id(self.0.id)
    }
}

fn reader(document: DocumentId, user: &UserId) -> u64 {
    Digest::blake3(format!("{document}\0{}\0{}", user.created_at.0, user.name)).prefix()
}
