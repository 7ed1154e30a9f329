//! Legal holds. Invariant: no transaction deletes or moves a document of a held collection or deletes one of its
//! versions, and no tenant with a hold is deleted. The rule is here so that it covers every proposer and every order of
//! requests.

use std::collections::BTreeSet;

use protocol::documents::{Document, Policy, Version};
use protocol::records::{Collection as _, Query, RecordId, RecordKey, Write};
use protocol::{Refusal, TenantId};

use super::Tables;

impl Tables {
    /// Refuses writes that take something out of a hold.
    pub(super) fn check_holds(&self, tenant: TenantId, writes: &[Write]) -> Result<(), Refusal> {
        let documents: BTreeSet<&str> = writes.iter().filter_map(reduced_document).collect();
        let held = documents.into_iter().find_map(|document| self.hold_on(tenant, document));
        let held = held.or_else(|| writes.iter().find_map(|write| self.hold_left(tenant, write)));
        held.map_or(Ok(()), |collection| Err(Refusal::Held { collection }))
    }

    /// Refuses if the tenant has any hold.
    pub(crate) fn check_no_hold(&self, tenant: TenantId) -> Result<(), Refusal> {
        let query = Query {
            collection: Some(RecordKey::constant(Policy::NAME)),
            index: Some(Policy::held()),
            after: None,
            limit: 1,
            ascending: true,
        };
        let held = self.select(tenant, &query).next();
        held.map_or(Ok(()), |(id, _)| Err(Refusal::Held { collection: id.key }))
    }

    /// The held collection out of which a write moves a document.
    fn hold_left(&self, tenant: TenantId, write: &Write) -> Option<RecordKey> {
        let Write::Put { id, content, .. } = write else { return None };
        (id.collection.as_str() == Document::NAME).then_some(())?;
        self.get(tenant, id).filter(|before| before.content.indexes != content.indexes)?;
        self.hold_on(tenant, id.key.as_str())
    }

    /// The collection of a document, if it is under a hold.
    fn hold_on(&self, tenant: TenantId, document: &str) -> Option<RecordKey> {
        let id = RecordId::of::<Document>(RecordKey::parse(document).ok()?);
        let record = self.get(tenant, &id)?;
        let mut entries = record.content.indexes.iter();
        let entry =
            entries.find(|entry| **entry == Document::in_collection(entry.value.clone()))?;
        let policy = self.get(tenant, &Policy::record(entry.value.clone()))?;
        policy.content.indexes.contains(&Policy::held()).then(|| entry.value.clone())
    }
}

/// The id of the document that a write deletes, or of which it deletes a version.
fn reduced_document(write: &Write) -> Option<&str> {
    let Write::Delete(id) = write else { return None };
    let is_of_document = [Document::NAME, Version::NAME].contains(&id.collection.as_str());
    id.key.as_str().split('/').next().filter(|_| is_of_document)
}
