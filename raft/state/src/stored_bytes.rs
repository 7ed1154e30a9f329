//! The bytes that tenants store. Only tenants with an account or a limit on them are counted: earlier releases know
//! neither these nor this table.
//!
//! Invariant: a row has the sum of the tenant's records and jobs up to its `counted` place. A timer moves that place
//! to the end in small steps, so that a long history does not stop the shard.

use protocol::admission::{REPLY_COLLECTIONS, Room, StoredBytes};
use protocol::jobs::Job;
use protocol::limits::Policy;
use protocol::records::timers::{Action, Timer, TimerId};
use protocol::records::{Content, Query, RecordId};
use protocol::{JobId, TenantId};
use serde::{Deserialize, Serialize};

use super::resident::Table;
use super::{Direction, StateMachine};

/// Rows that one log entry counts.
const ROWS_MAX: usize = 256;

/// The sums by tenant.
#[derive(Debug, Clone, Default)]
pub(super) struct Tables {
    pub(super) sums: Table<TenantId, Sums>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Sums {
    content: u64,
    replies: u64,
    counted: Place,
}

/// A place among the rows of a tenant, in the order in which they are counted.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Place {
    Start,
    Record(RecordId),
    Job(JobId),
    End,
}

impl Place {
    pub(super) fn is_reply(&self) -> bool {
        matches!(self, Self::Record(id) if REPLY_COLLECTIONS.contains(&id.collection.as_str()))
    }
}

impl Tables {
    /// The bytes of a tenant's content, as far as they are counted.
    pub(super) fn content(&self, tenant: TenantId) -> u64 {
        self.sums.get(&tenant).map_or(0, |sums| sums.content)
    }

    /// Notes that a row has grown or shrunk.
    pub(super) fn change(&mut self, tenant: TenantId, row: &Place, by: i64) {
        if let Some(sums) = self.sums.get_mut(&tenant).filter(|sums| *row <= sums.counted) {
            let sum = if row.is_reply() { &mut sums.replies } else { &mut sums.content };
            *sum = sum.saturating_add_signed(by);
        }
    }
}

impl StateMachine {
    /// The stored bytes of a tenant that has a limit on them.
    #[must_use]
    pub fn stored_bytes(&self, tenant: TenantId) -> Option<StoredBytes> {
        let limit = self.tenants.get(tenant)?.limits().max_stored_bytes?;
        let &Sums { content, replies, .. } = self.stored.sums.get(&tenant)?;
        Some(StoredBytes { limit, content, replies })
    }

    /// The room that is left for a tenant. A limit in shadow mode refuses nothing.
    pub(super) fn room(&self, tenant: TenantId) -> Room {
        let shadow = self.tenants.get(tenant).map(|tenant| tenant.limits().shadow);
        let is_enforced = shadow.is_some_and(|shadow| !shadow.has(Policy::StoredBytes));
        Room { stored: self.stored_bytes(tenant).filter(|_| is_enforced) }
    }
}

pub(super) fn of_record(content: &Content) -> i64 {
    content.body.len() as i64 + content.blobs.iter().map(|blob| blob.bytes as i64).sum::<i64>()
}

pub(super) fn of_job(job: &Job) -> i64 {
    job.blobs().map(|blob| blob.bytes as i64).sum()
}

/// Begins to count the bytes of a tenant, unless they are counted already.
pub(super) fn begin(machine: &mut StateMachine, tenant: TenantId) {
    if machine.stored.sums.get(&tenant).is_none() {
        machine.stored.sums.insert(tenant, Sums { content: 0, replies: 0, counted: Place::Start });
        count(machine, tenant);
    }
}

/// Counts the next rows, and sets the timer for the rest.
pub(super) fn count(machine: &mut StateMachine, tenant: TenantId) {
    let Some(sums) = machine.stored.sums.get(&tenant) else { return };
    let rows: Vec<_> = rows_after(machine, tenant, &sums.counted).take(ROWS_MAX).collect();
    let counted = rows.get(ROWS_MAX - 1).map_or(Place::End, |(last, _)| last.clone());
    if counted != Place::End {
        let again = Timer { due: machine.time, action: Action::CountStored };
        machine.timers.set(tenant, TimerId::CountStored, Some(again));
    }
    if let Some(sums) = machine.stored.sums.get_mut(&tenant) {
        sums.counted = counted;
    }
    for (row, bytes) in rows {
        machine.stored.change(tenant, &row, bytes);
    }
}

fn rows_after<'a>(
    machine: &'a StateMachine,
    tenant: TenantId,
    place: &Place,
) -> Box<dyn Iterator<Item = (Place, i64)> + 'a> {
    let jobs = |after| {
        let jobs = machine.jobs.of_tenant(tenant, after, Direction::Ascending);
        jobs.map(|job| (Place::Job(job.id), of_job(&job)))
    };
    let after = match place {
        Place::Start => None,
        Place::Record(id) => Some(id.clone()),
        Place::Job(id) => return Box::new(jobs(Some(*id))),
        Place::End => return Box::new(std::iter::empty()),
    };
    let query = Query { collection: None, index: None, after, limit: u32::MAX, ascending: true };
    let records = machine.records.select(tenant, &query);
    let records = records.map(|(id, record)| (Place::Record(id), of_record(&record.content)));
    Box::new(records.chain(jobs(None)))
}
