//! The ids of the records that a replica changed last, for readers that follow a collection, such as search indexes.
//! The journal is in memory only and no part of the state. A reader that is too far behind reads the whole collection.

use std::collections::{BTreeSet, VecDeque};

use protocol::TenantId;
use protocol::documents::search::Vectors;
use protocol::documents::{Document, Verdicts};
use protocol::records::{Collection as _, RecordId, RecordKey};

use super::{Counters, Direction, Tables};

const ENTRIES_MAX: usize = 4096;
/// The collections that readers follow. Each has entries of its own, so that a load of documents does not make the
/// reader of their verdicts read all of them again.
const FOLLOWED: [&str; 3] = [Document::NAME, Vectors::NAME, Verdicts::NAME];

/// One entry for each insertion and each removal. A replacement is both.
#[derive(Debug, Clone, Default)]
pub(crate) struct Journal {
    entries: VecDeque<(TenantId, RecordId)>,
    written: u64,
    followed: [VecDeque<(TenantId, RecordKey)>; FOLLOWED.len()],
}

impl Journal {
    pub(super) fn note(&mut self, tenant: TenantId, id: &RecordId) {
        self.entries.truncate(ENTRIES_MAX - 1);
        self.entries.push_front((tenant, id.clone()));
        self.written += 1;
        if let Some(at) = FOLLOWED.iter().position(|&name| name == id.collection.as_str()) {
            self.followed[at].truncate(ENTRIES_MAX - 1);
            self.followed[at].push_front((tenant, id.key.clone()));
        }
    }

    /// The keys that a tenant has changed in a followed collection, the newest first.
    fn keys(&self, tenant: TenantId, collection: &str) -> impl Iterator<Item = &RecordKey> {
        let at = FOLLOWED.iter().position(|&name| name == collection);
        let entries = at.into_iter().flat_map(|at| &self.followed[at]);
        entries.filter(move |(owner, _)| *owner == tenant).map(|(_, key)| key)
    }
}

impl Tables {
    /// The position of a tenant's collection, which is the same on all replicas, and the keys that changed since an
    /// earlier position, if the journal has them all. It has keys only of documents, vectors and verdicts.
    #[must_use]
    pub fn changes(
        &self,
        tenant: TenantId,
        collection: &'static str,
        since: Option<u64>,
    ) -> (u64, Option<BTreeSet<RecordKey>>) {
        let of = RecordId { collection: RecordKey::constant(collection), ..RecordId::default() };
        let Counters { records, version: insertions } = self.counters(tenant, &of);
        let position = insertions + (insertions - records);
        let keys = since.and_then(|since| position.checked_sub(since)).and_then(|count| {
            let own = self.journal.keys(tenant, collection);
            let keys: Vec<_> = own.take(count as usize).cloned().collect();
            (keys.len() as u64 == count).then(|| keys.into_iter().collect())
        });
        (position, keys)
    }

    /// The changes of all tenants since the last call with this counter. Some may be missing.
    pub fn recent(&self, seen: &mut u64) -> impl Iterator<Item = &(TenantId, RecordId)> + use<'_> {
        let new = self.journal.written.wrapping_sub(std::mem::replace(seen, self.journal.written));
        self.journal.entries.iter().take(new as usize)
    }

    /// Whether [`Self::recent`] has all changes since this count.
    pub(crate) fn has_recent(&self, seen: u64) -> bool {
        self.journal.written.wrapping_sub(seen) <= self.journal.entries.len() as u64
    }

    /// The next tenant that has ever had a record.
    #[must_use]
    pub fn tenant_after(&self, tenant: TenantId) -> Option<TenantId> {
        let [after, last] = [tenant, TenantId(u128::MAX)].map(|tenant| (tenant, RecordKey::end()));
        let keys = Direction::Ascending.bounds(after.clone(), last, Some(after));
        self.collections.range(keys, Direction::Ascending).next().map(|((tenant, _), _)| tenant)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_load_of_documents_leaves_the_changes_of_verdicts_in_the_journal() {
        let key = RecordKey::constant("first");
        let mut journal = Journal::default();
        journal.note(TenantId(1), &RecordId::of::<Verdicts>(key.clone()));
        journal.note(TenantId(2), &RecordId::of::<Verdicts>(RecordKey::constant("foreign")));
        for _ in 0..2 * ENTRIES_MAX {
            journal.note(TenantId(1), &RecordId::of::<Document>(key.clone()));
        }
        assert_eq!(Vec::from_iter(journal.keys(TenantId(1), Verdicts::NAME)), [&key]);
        assert_eq!(journal.keys(TenantId(1), Document::NAME).count(), ENTRIES_MAX);
    }
}
