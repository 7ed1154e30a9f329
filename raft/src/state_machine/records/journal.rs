//! The ids of the records that a replica changed last, for readers that follow a collection, such as search indexes.
//! The journal is in memory only and no part of the state. A reader that is too far behind reads the whole collection.

use std::collections::{BTreeSet, VecDeque};

use protocol::TenantId;
use protocol::records::{RecordId, RecordKey};

use super::{Counters, Direction, Tables};

const ENTRIES_MAX: usize = 4096;

/// One entry for each insertion and each removal. A replacement is both.
#[derive(Debug, Clone, Default)]
pub(in crate::state_machine) struct Journal {
    entries: VecDeque<(TenantId, RecordId)>,
    written: u64,
}

impl Journal {
    pub(super) fn note(&mut self, tenant: TenantId, id: &RecordId) {
        self.entries.truncate(ENTRIES_MAX - 1);
        self.entries.push_front((tenant, id.clone()));
        self.written += 1;
    }
}

impl Tables {
    /// The position of a tenant's collection, which is the same on all replicas, and the keys that changed since an
    /// earlier position, if the journal has them all.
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
            let own = self
                .journal
                .entries
                .iter()
                .filter(|(owner, id)| *owner == tenant && id.collection == of.collection);
            let keys: Vec<_> = own.take(count as usize).map(|(_, id)| id.key.clone()).collect();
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
    pub(in crate::state_machine) fn has_recent(&self, seen: u64) -> bool {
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
