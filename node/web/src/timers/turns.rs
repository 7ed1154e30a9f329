//! Chooses the due records of a queue that start a step.
//!
//! Invariant: a record has one step at a time, and a tenant waits for no other tenant's backlog.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::Hash;

use protocol::TenantId;
use protocol::records::RecordId;
use tokio::time::Instant;

type Record = (TenantId, RecordId);

/// The running and the pausing records of one queue. `T` identifies a step.
pub(super) struct Turns<T> {
    /// Steps of one tenant that run at a time. The queue runs four times as many.
    running_max: usize,
    running: HashMap<T, Record>,
    /// The earliest next step of records that have had one, and are still due.
    not_before: BTreeMap<Record, Instant>,
}

impl<T: Eq + Hash> Turns<T> {
    pub(super) fn new(running_max: usize) -> Self {
        Self { running_max, running: HashMap::new(), not_before: BTreeMap::new() }
    }

    /// Notes the end of a step, and returns whether it was one of this queue.
    pub(super) fn end(&mut self, step: &T, not_before: Instant) -> bool {
        let Some(record) = self.running.remove(step) else { return false };
        self.not_before.insert(record, not_before);
        true
    }

    /// Starts steps within the limits. Tenants with fewer running steps come first. Among the records of a tenant those
    /// without a step so far come first, and then those that have waited longest.
    pub(super) fn start<G>(
        &mut self,
        mut due: Vec<(Record, G)>,
        now: Instant,
        mut start: impl FnMut(Record, G) -> T,
    ) {
        let still_due: BTreeSet<_> = due.iter().map(|(record, _)| record).collect();
        self.not_before.retain(|record, _| still_due.contains(record));
        let running: BTreeSet<_> = self.running.values().collect();
        let next_step = |record: &Record| self.not_before.get(record).copied();
        due.retain(|(it, _)| !running.contains(it) && next_step(it).is_none_or(|at| at <= now));
        due.sort_by_key(|(record, _)| next_step(record));
        let mut counts = BTreeMap::<TenantId, usize>::new();
        let mut count = |tenant| *counts.entry(tenant).and_modify(|it| *it += 1).or_insert(1);
        for (tenant, _) in &running {
            count(*tenant);
        }
        let mut ranked: Vec<_> = due.into_iter().map(|due| (count(due.0.0), due)).collect();
        ranked.retain(|(rank, _)| *rank <= self.running_max);
        ranked.sort_by_key(|(rank, (record, _))| (*rank, next_step(record)));
        ranked.truncate(4 * self.running_max - running.len());
        for (_, (record, shard)) in ranked {
            self.running.insert(start(record.clone(), shard), record);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use protocol::records::RecordKey;

    use super::*;

    /// The steps that start, as the tenant and the number of the record.
    fn started(
        turns: &mut Turns<(u128, u32)>,
        due: &[(u128, u32)],
        now: Instant,
    ) -> Vec<(u128, u32)> {
        let record = |&(tenant, number): &(u128, u32)| {
            let id = RecordId { key: RecordKey::of_id(number), ..RecordId::default() };
            ((TenantId(tenant), id), (tenant, number))
        };
        let mut steps = Vec::new();
        turns.start(due.iter().map(record).collect(), now, |_, step| {
            steps.push(step);
            step
        });
        steps
    }

    #[test]
    fn a_backlog_of_one_tenant_delays_no_other_and_no_record_runs_twice() {
        let mut turns = Turns::new(2);
        let now = Instant::now();
        let due = [(1, 1), (1, 2), (1, 3), (2, 1)];
        assert_eq!(started(&mut turns, &due, now), [(1, 1), (2, 1), (1, 2)]);
        assert_eq!(started(&mut turns, &due, now), []);
        let many: Vec<_> = (3..20).map(|tenant| (tenant, 1)).collect();
        assert_eq!(started(&mut turns, &many, now), many[..5]);
    }

    #[test]
    fn a_pause_frees_the_place_and_records_that_stay_due_take_turns() {
        let mut turns = Turns::new(1);
        let now = Instant::now();
        let later = now + Duration::from_secs(30);
        let due = [(1, 1), (1, 2), (1, 3)];
        for (expected, not_before) in [(1, later), (2, now), (3, now + Duration::from_secs(1))] {
            assert_eq!(started(&mut turns, &due, now), [(1, expected)]);
            assert!(turns.end(&(1, expected), not_before));
        }
        assert_eq!(started(&mut turns, &due[..1], now), []);
        assert_eq!(started(&mut turns, &due, later), [(1, 2)]);
        assert!(!turns.end(&(2, 2), now));
    }
}
