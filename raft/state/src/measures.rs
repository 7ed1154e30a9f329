//! The measures of the tenants of a shard, by day and subject.

use protocol::measures::{DAYS_KEPT, MEASURES_MAX, Measure, Measured, Query, RowId};
use protocol::records::RecordKey;
use protocol::{Outcome, Reply, TenantId};

use super::paged::Paged;
use super::{Direction, StateMachine};

/// Old rows that a new row deletes. Replicas must agree on it.
const DROPPED_MAX: usize = 4;

/// The measures by tenant.
#[derive(Debug, Clone, Default)]
pub struct Tables {
    pub(super) rows: Paged<(TenantId, RowId), Measure>,
}

impl Tables {
    /// Answers a query.
    #[must_use]
    pub fn page(&self, tenant: TenantId, query: &Query) -> Vec<(RowId, Measure)> {
        let [first, end] = [query.days.start, query.days.end].map(|day| start_of(tenant, day));
        let after = query.after.clone().map(|id| (tenant, id));
        let rows =
            self.rows.range(Direction::Ascending.bounds(first, end, after), Direction::Ascending);
        rows.take(MEASURES_MAX).map(|((_, id), measure)| (id, *measure)).collect()
    }

    fn drop_old(&mut self, tenant: TenantId, today: u32) {
        let keys = start_of(tenant, 0)..start_of(tenant, today.saturating_sub(DAYS_KEPT));
        let old = self.rows.range(keys, Direction::Ascending).take(DROPPED_MAX);
        for key in Vec::from_iter(old.map(|(key, _)| key)) {
            self.rows.remove(&key);
        }
    }
}

/// Sorts before every row of the day.
fn start_of(tenant: TenantId, day: u32) -> (TenantId, RowId) {
    (tenant, (day, RecordKey::default()))
}

/// Adds the measures of a node to the rows of today.
pub(super) fn add(machine: &mut StateMachine, all: Vec<Measured>) -> Outcome {
    let today = machine.time.day() as u32;
    for Measured { tenant, subject, measure } in all {
        if machine.tenants.get(tenant).is_none() && !tenant.is_directory() {
            continue;
        }
        let key = (tenant, (today, subject));
        if let Some(sum) = machine.measures.rows.get_mut(&key) {
            sum.add(&measure);
        } else {
            machine.measures.rows.insert(key, measure);
            machine.measures.drop_old(tenant, today);
        }
    }
    Ok(Reply::Done)
}
