//! Makes the event of a document, and decides who sees it.

use serde::{Deserialize, Serialize};

use super::Document;
use crate::Digest;
use crate::id::DocumentId;
use crate::outbox::{DocumentEvent, Happening};
use crate::people::{Reader, UserGroupId, UserId};
use crate::records::{Collection, RecordKey};

impl DocumentEvent {
    #[must_use]
    pub fn new(happening: Happening, document: &Document) -> Self {
        let Document { id, version, collection, access, .. } = document;
        let grantees = access.grants.iter().map(|grant| reader(*id, &grant.user));
        let groups = access.groups.iter().map(|grant| reading_group(*id, &grant.group));
        let readers = access.is_restricted.then(|| grantees.chain(groups).collect());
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
    pub fn was_seen_by(&self, Reader { id, reach }: &Reader) -> bool {
        let mut own = reach
            .groups
            .iter()
            .map(|group| reading_group(self.id, group))
            .chain([reader(self.id, id)]);
        let collection = self.collection.as_deref().and_then(|name| RecordKey::parse(name).ok());
        !reach.closes(collection.as_ref())
            && self.readers.as_ref().is_none_or(|readers| own.any(|it| readers.contains(&it)))
    }
}

/// The last event of a document that was restricted or in a collection. It decides who sees the earlier ones, and
/// is kept as long as they are.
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

fn reading_group(document: DocumentId, group: &UserGroupId) -> u64 {
    Digest::blake3(format!("{document}\0group\0{}\0{}", group.created_at.0, group.name)).prefix()
}
