//! Drops the oldest records of a chain. Invariant: `starts` has the number and hash of the last dropped record, and
//! no row has the content of that record or an earlier one.

use bytes::Bytes;
use protocol::audit::Start;
use protocol::audit::retention::Retention;
use protocol::records::timers::{Action, Timer, TimerId};
use protocol::{TenantId, Time};

use super::{ChainHead, NOTHING, PAGE, StoredRecord, Tables};
use crate::StateMachine;

/// Records that one log entry drops. Replicas must agree on it.
const DROPPED_MAX: u64 = 16 * PAGE;
/// Pause between two rounds. Each round that drops a record ends the index of the audit.
const PAUSE_MS: u64 = 3_600_000;
const DAY_MS: u64 = 86_400_000;

/// Drops some of the records that are older than `days`, unless the tenant has a legal hold, and sets the timer for
/// the next step.
pub(crate) fn drop_old(machine: &mut StateMachine, tenant: TenantId, days: u32) {
    if machine.tenants.get(tenant).is_none() {
        return;
    }
    let now = machine.time;
    let before = Time(now.0.saturating_sub(u64::from(days) * DAY_MS));
    let is_held = machine.records.check_no_hold(tenant).is_err();
    let has_more = !is_held && machine.audit.drop_before(tenant, before);
    let due = if has_more { now } else { now.plus_ms(PAUSE_MS) };
    let timer = Timer { due, action: Action::DropOldAudit { days } };
    machine.timers.set(tenant, TimerId::Record(Retention::record()), Some(timer));
}

impl StoredRecord {
    /// Keeps the place of a dropped record in its page.
    pub(super) fn dropped() -> Self {
        Self { hash: NOTHING, bytes: Bytes::new() }
    }
}

impl Tables {
    /// The last dropped record of a chain, if it was ever cut.
    #[must_use]
    pub fn start(&self, tenant: TenantId) -> Option<Start> {
        self.starts.get(&tenant).map(|&ChainHead { seq, hash }| Start { seq, hash })
    }

    /// Number of the first record that is kept.
    pub(super) fn first(&self, tenant: TenantId) -> u64 {
        self.start(tenant).map_or(1, |start| start.seq + 1)
    }

    /// Drops up to [`DROPPED_MAX`] records that were written before a time. Returns whether more are that old.
    pub(super) fn drop_before(&mut self, tenant: TenantId, before: Time) -> bool {
        let first = self.first(tenant);
        let first_young = self.first_since(tenant, before);
        let last = first_young.min(first + DROPPED_MAX) - 1;
        let Some(hash) = self.hash_at(tenant, last).filter(|_| last >= first) else { return false };
        for seq in first..=last {
            self.records.remove(&(tenant, seq));
        }
        let first_page = first - (first - 1) % PAGE;
        for page in (first_page..=last).step_by(PAGE as usize) {
            let dropped = last + 1 - page;
            if dropped >= PAGE {
                self.pages.remove(&(tenant, page));
            } else if let Some(records) = self.pages.get_mut(&(tenant, page)) {
                records[..dropped as usize].fill(StoredRecord::dropped());
            }
        }
        self.starts.insert(tenant, ChainHead { seq: last, hash });
        last + 1 < first_young
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{TENANT, append};
    use super::*;
    use crate::table::Rows as _;

    #[test]
    fn a_chain_continues_from_any_dropped_record() {
        let last = 2 * PAGE + 3;
        for kept in [1, 2, PAGE, PAGE + 1, PAGE + 2, 2 * PAGE + 2, last + 1] {
            let mut tables = Tables::default();
            (0..last).for_each(|_| append(&mut tables));
            let mut whole = tables.clone();
            // The time of each record is its number.
            assert!(!tables.drop_before(TENANT, Time(kept)));
            for tables in [&mut tables, &mut whole] {
                (0..PAGE).for_each(|_| append(tables));
            }
            let mut wanted = whole.after(TENANT, kept - 1, usize::MAX);
            assert_eq!(tables.after(TENANT, 0, usize::MAX), wanted);
            assert_eq!(tables.after(TENANT, 0, 1), wanted[..1]);
            let start = Start { seq: kept - 1, hash: wanted[0].prev };
            assert_eq!(tables.start(TENANT), (kept > 1).then_some(start));
            wanted.reverse();
            assert_eq!(tables.before(TENANT, u64::MAX, usize::MAX), wanted);
            assert_eq!(stored(&tables), wanted.len());
        }
    }

    #[test]
    fn a_long_chain_is_dropped_in_steps() {
        let mut tables = Tables::default();
        (0..DROPPED_MAX + 10).for_each(|_| append(&mut tables));
        let before = Time(DROPPED_MAX + 6);
        assert!(tables.drop_before(TENANT, before));
        assert_eq!(stored(&tables), 10);
        assert!(!tables.drop_before(TENANT, before));
        assert_eq!(stored(&tables), 5);
    }

    /// The number of records whose content is in a row.
    fn stored(tables: &Tables) -> usize {
        let keys = tables.pages.keys_of(TENANT, usize::MAX);
        let paged = keys.iter().flat_map(|key| tables.pages.get(key).unwrap().into_owned());
        paged.filter(|record| !record.bytes.is_empty()).count() + tables.records.len()
    }
}
