//! The declaration of all tables: their numbers on disk, the tenant that a row belongs to, and the blobs that it
//! refers to. Checkpoints, snapshots, backups, digests, the garbage collection of blobs and the deletion of tenants
//! use only this. A table, key or value that is missing here does not compile.

use protocol::billing::{Amount, Credit, Invoice, RowId};
use protocol::codec::{self, CodecError};
use protocol::events::Event;
use protocol::id::MessageId;
use protocol::idempotency::StoredOutcome;
use protocol::jobs::{Blob, Job, NodeInstance};
use protocol::limits::ConcurrencySlot;
use protocol::nodes::{ClusterMap, Hold};
use protocol::outbox::{Delivery, State};
use protocol::plans::Plan;
use protocol::records::timers::{Timer, TimerId};
use protocol::records::{Record, RecordId, RecordKey};
use protocol::tenants::Tenant;
use protocol::time::Month;
use protocol::usage::{DayUsage, Route, Usage};
use protocol::{Digest, JobId, KeyId, MonotonicTime, Name, TenantId, Time};

use super::table::{AnyTable, Key, Value, encode};
use super::{
    RowChange, StateMachine, audit, billing, events, feed, forwarding, idempotency, jobs, keys,
    limits, measures, nodes, operators, outbox, records, stored_bytes, tenants, timers, usage,
};

/// Tables from this number on are indexes that each replica derives from the other tables. They are not part of
/// snapshots, backups and digests.
pub const FIRST_DERIVED: u8 = 128;
/// Raise this when [`derived_rows`] changes: each replica then builds its indexes again.
pub const DERIVED_VERSION: u32 = 1;

pub const TENANTS: u8 = 1;
const JOBS: u8 = 5;
pub const OUTCOMES: u8 = 12;
pub const TIMERS: u8 = 23;
const OPEN_JOBS: u8 = FIRST_DERIVED;
const OUTCOMES_BY_AGE: u8 = FIRST_DERIVED + 1;
const TIMERS_BY_DUE: u8 = FIRST_DERIVED + 2;
const TABLES: usize = 54;
/// The rows of these tables are the operator's. They outlive their tenant and its key in backups.
pub(super) const OF_BOOKS: [u8; 5] = [36, 37, 47, 48, 50];

/// All tables with their numbers, which never change. The patterns name every field, so that a new one is an error
/// until it is listed.
#[rustfmt::skip]
macro_rules! tables {
    ($machine:expr) => {{
        let StateMachine {
            group: _, time: _, monotonic: _, owner: _, markers: _, base: _,
            nodes: nodes::Tables { map, hold, rotation, time: recorded_time },
            tenants: tenants::Tables { tenants, plans },
            keys: keys::Tables { keys, last, used },
            jobs: jobs::Tables { jobs, open, waiting: _, changes: _ },
            usage: usage::Tables { months, days: usage::days::Days { rows: days, payers, began } },
            billing: billing::Tables {
                began: billing_began, accounts, months: figures, rows: ledger, invoices, credits, wallets, claims,
                books: billing::books::Tables { terms, customers, payments, intents, entries: book_entries },
            },
            limits: limits::Tables { ledgers, held_quota, slots, swept: _ },
            audit: audit::Tables { heads, records: newest_audit, pages, starts },
            idempotency: idempotency::Tables { outcomes, by_age },
            events: events::Tables { events },
            operators: operators::Tables { keys: operator_keys },
            records: records::Tables { records, entries, collections, journal: _ },
            timers: timers::Tables { timers, by_due },
            stored: stored_bytes::Tables { sums },
            outbox: outbox::Tables { messages, queues, by_due: messages_by_due, counts },
            feed: feed::Tables { began: feed_began, heads: feed_heads, pages: feed_pages },
            forwarding: forwarding::Tables { positions },
            measures: measures::Tables { rows: measures },
        } = $machine;
        [
            (0, map as _), (TENANTS, tenants as _), (2, plans as _), (3, keys as _), (4, last as _),
            (JOBS, jobs as _), (6, months as _), (7, ledgers as _), (8, held_quota as _), (9, slots as _),
            (10, heads as _), (11, newest_audit as _), (OUTCOMES, outcomes as _), (13, pages as _),
            (14, events as _), (15, days as _), (16, payers as _), (17, began as _),
            (18, operator_keys as _), (19, used as _),
            (20, records as _), (21, entries as _), (22, collections as _), (TIMERS, timers as _),
            (24, messages as _), (25, queues as _), (26, messages_by_due as _), (27, counts as _),
            (28, hold as _), (29, sums as _), (30, starts as _),
            (31, rotation as _), (32, billing_began as _), (33, accounts as _), (34, figures as _), (35, ledger as _),
            (36, invoices as _), (37, credits as _), (38, wallets as _), (39, claims as _),
            (40, feed_began as _), (41, feed_heads as _), (42, feed_pages as _), (43, positions as _), (44, measures as _),
            (45, recorded_time as _), (46, terms as _), (47, customers as _), (48, payments as _), (49, intents as _),
            (50, book_entries as _),
            (OPEN_JOBS, open as _), (OUTCOMES_BY_AGE, by_age as _), (TIMERS_BY_DUE, by_due as _),
        ]
    }};
}

impl StateMachine {
    pub(super) fn tables(&self) -> [(u8, &dyn AnyTable); TABLES] {
        tables!(self)
    }

    /// The tenant that owns the row with this encoded key.
    pub fn tenant_of_row(&self, table: u8, key: &[u8]) -> Option<TenantId> {
        if OF_BOOKS.contains(&table) {
            return None;
        }
        self.tables().into_iter().find(|(number, _)| *number == table)?.1.tenant_of(key)
    }

    /// Checks an encoded row, and adds the blobs that it refers to.
    pub fn blobs_of_row(
        &self,
        table: u8,
        key: &[u8],
        value: &[u8],
        out: &mut Vec<(TenantId, Blob)>,
    ) -> Result<(), CodecError> {
        let unknown = || CodecError::Shape(format!("table {table} is not known"));
        let found = self.tables().into_iter().find(|(number, _)| *number == table);
        found.ok_or_else(unknown)?.1.blobs_of(key, value, out)
    }

    pub(super) fn tables_mut(&mut self) -> [(u8, &mut dyn AnyTable); TABLES] {
        tables!(self)
    }
}

/// The index rows of a stored row. Commands keep the indexes up to date; this builds them for a state that came from
/// a peer, a backup or an earlier release.
pub fn derived_rows(table: u8, key: &[u8], value: &[u8]) -> Result<Vec<RowChange>, CodecError> {
    fn row(table: u8, key: &impl Key) -> RowChange {
        RowChange { table, change: encode(key, Some(&())) }
    }
    let mut rows = Vec::new();
    match table {
        JOBS => {
            let (tenant, id): (TenantId, JobId) = codec::decode_key(key)?;
            let job: Job = codec::decode_row(key, value)?;
            if !job.status.is_terminal() {
                rows.push(row(OPEN_JOBS, &(tenant, id)));
                rows.extend(timers::deadline(tenant, &job).map(|due| row(TIMERS_BY_DUE, &due)));
            }
        }
        OUTCOMES => {
            let outcome: StoredOutcome = codec::decode_row(key, value)?;
            rows.push(row(OUTCOMES_BY_AGE, &(outcome.at, codec::decode_key::<Digest>(key)?)));
        }
        TIMERS => {
            let (tenant, id): (TenantId, TimerId) = codec::decode_key(key)?;
            let timer: Timer = codec::decode_row(key, value)?;
            rows.push(row(TIMERS_BY_DUE, &(timer.position(), tenant, id)));
        }
        _ => codec::check_row(key, value)?,
    }
    Ok(rows)
}

/// Keys of rows that the deletion of a tenant does not search.
macro_rules! keys_of_the_group {
    ($($key:ty),+) => {$(
        impl Key for $key {
            fn tenant(&self) -> Option<TenantId> {
                None
            }

            fn seek(&self, _: TenantId) -> Option<Self> {
                None
            }
        }
    )+};
}

// Outcomes of idempotency keys expire after a day, and an entry of `by_due` goes with its timer or job.
keys_of_the_group!((), u64, Name, Digest, (Time, Digest), timers::Due);

/// Keys of a tenant and a second part, with the least value of that part.
macro_rules! keys_of_a_tenant {
    ($($part:ty = $least:expr),+) => {$(
        impl Key for (TenantId, $part) {
            fn tenant(&self) -> Option<TenantId> {
                Some(self.0)
            }

            fn seek(&self, tenant: TenantId) -> Option<Self> {
                Some((tenant, $least))
            }
        }
    )+};
}

keys_of_a_tenant!(
    u64 = 0,
    KeyId = KeyId(0),
    Option<KeyId> = None,
    JobId = JobId(0),
    Month = Month { year: 0, month: 0 },
    ConcurrencySlot = ConcurrencySlot { worker: NodeInstance::LEAST, number: 0 },
    RecordKey = RecordKey::default(),
    RecordId = RecordId::default(),
    records::EntryKey = Default::default(),
    (State, MessageId) = (State::Pending, MessageId(0)),
    (Digest, u64) = (Digest([0; 32]), 0),
    (Time, MessageId) = (Time(0), MessageId(0)),
    RowId = RowId::first_of(0),
    protocol::measures::RowId = Default::default(),
    TimerId = TimerId::TrialEnd
);

impl Key for TenantId {
    fn tenant(&self) -> Option<TenantId> {
        Some(*self)
    }

    fn seek(&self, tenant: TenantId) -> Option<Self> {
        Some(tenant)
    }
}

impl Key for (NodeInstance, TenantId, KeyId) {
    fn tenant(&self) -> Option<TenantId> {
        Some(self.1)
    }

    fn seek(&self, tenant: TenantId) -> Option<Self> {
        let incarnation = self.0.incarnation + u64::from(self.1 > tenant);
        Some((NodeInstance { incarnation, ..self.0 }, tenant, KeyId(0)))
    }
}

impl Key for usage::days::Row {
    fn tenant(&self) -> Option<TenantId> {
        Some(self.1)
    }

    fn seek(&self, tenant: TenantId) -> Option<Self> {
        Some((self.0 + u32::from(self.1 > tenant), tenant, None, Route::Scan))
    }
}

macro_rules! values_without_blobs {
    ($($value:ty),+) => {$(
        impl Value for $value {
            const BLOBS: Option<fn(&Self) -> Vec<Blob>> = None;
        }
    )+};
}

values_without_blobs!(
    (),
    u32,
    KeyId,
    Time,
    MonotonicTime,
    Box<Tenant>,
    Plan,
    Box<protocol::keys::Key>,
    Usage,
    DayUsage,
    Event,
    Hold,
    protocol::trust::Rotation,
    protocol::recorded_time::RecordedTime,
    StoredOutcome,
    limits::LimitCounters,
    limits::HeldQuota,
    audit::ChainHead,
    audit::StoredRecord,
    Vec<audit::StoredRecord>,
    operators::Keys,
    records::Counters,
    Delivery,
    MessageId,
    outbox::Counts,
    stored_bytes::Sums,
    Box<billing::Account>,
    billing::Monthly,
    billing::Wallet,
    billing::Claim,
    Amount,
    Invoice,
    Credit,
    protocol::billing::terms::Terms,
    Box<protocol::billing::customers::Customer>,
    protocol::billing::payments::Payment,
    protocol::billing::entries::Entry,
    RecordKey,
    feed::Head,
    Vec<protocol::feed::Entry>,
    forwarding::Position,
    protocol::measures::Measure,
    // The record of a timer names the blobs that its action needs.
    Timer
);

impl Value for ClusterMap {
    const BLOBS: Option<fn(&Self) -> Vec<Blob>> = Some(|map| map.models.parts().collect());
}

impl Value for Record {
    const BLOBS: Option<fn(&Self) -> Vec<Blob>> = Some(|record| record.content.blobs.clone());
}

impl Value for Job {
    const BLOBS: Option<fn(&Self) -> Vec<Blob>> = Some(|job| job.blobs().collect());

    fn is_pinned(&self) -> bool {
        !self.status.is_terminal()
    }
}
