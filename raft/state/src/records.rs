//! Stores the records (versioned values in named collections) of a shard's tenants, and applies transactions to them.
//! Invariants: a refused transaction changes no record; `entries` and `collections` describe exactly the rows of
//! `records`.

use std::borrow::Cow;
use std::collections::BTreeMap;

use protocol::command::LimitedItem;
use protocol::prices::Unit;
use protocol::records::timers::TimerId;
use protocol::records::{
    Admission, Check, Content, IndexEntry, PAGE_BYTES_MAX, Page, Query, RECORD_BYTES_MAX, Record,
    RecordId, RecordKey, RecordVersion, Transaction, Write,
};
use protocol::{CommandTime, Effect, Outcome, Refusal, Reply, TenantId, Time};
use serde::{Deserialize, Serialize};

use super::base::Direction;
use super::billing::{self, Order, Work};
use super::limits::{self, Charge};
use super::paged::Paged;
use super::stored_bytes::{self, Place};
use super::{StateMachine, admission, feed, forwarding, jobs};

mod holds;
mod journal;
mod runs;

pub(super) use runs::wake_run;

/// Collection, index entry, and the key of a record that has this entry.
pub(super) type EntryKey = (RecordKey, IndexEntry, RecordKey);

/// The records and their indexes.
#[derive(Debug, Clone, Default)]
pub struct Tables {
    pub(super) records: Paged<(TenantId, RecordId), Record>,
    pub(super) entries: Paged<(TenantId, EntryKey), ()>,
    pub(super) collections: Paged<(TenantId, RecordKey), Counters>,
    pub(super) journal: journal::Journal,
}

/// Counters of one collection of a tenant.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Counters {
    records: u64,
    /// Version of the last written record.
    version: u64,
}

impl Tables {
    /// A tenant's record.
    #[must_use]
    pub fn get(&self, tenant: TenantId, id: &RecordId) -> Option<Cow<'_, Record>> {
        self.records.get(&(tenant, id.clone()))
    }

    /// Answers a query with at most `limit` records.
    #[must_use]
    pub fn page(&self, tenant: TenantId, query: &Query, limit: usize) -> Page {
        let (mut page, mut bytes) = (Page::default(), 0);
        for (id, record) in self.select(tenant, query) {
            if page.records.len() == limit || bytes >= PAGE_BYTES_MAX {
                page.has_more = true;
                break;
            }
            bytes +=
                protocol::codec::encode(&(&id, &*record)).map_or(PAGE_BYTES_MAX, |row| row.len());
            page.records.push((id, record.into_owned()));
        }
        page
    }

    /// The version of the last record that was written to a collection, even if it is deleted.
    #[must_use]
    pub fn last_version(&self, tenant: TenantId, collection: &'static str) -> u64 {
        let counters = self.collections.get(&(tenant, RecordKey::constant(collection)));
        counters.map_or(0, |counters| counters.version)
    }

    /// Whether a collection of a tenant has a record. This is cheaper than a query.
    pub(super) fn has_any(&self, tenant: TenantId, collection: &'static str) -> bool {
        let counters = self.collections.get(&(tenant, RecordKey::constant(collection)));
        counters.is_some_and(|counters| counters.records > 0)
    }

    pub(super) fn select(
        &self,
        tenant: TenantId,
        query: &Query,
    ) -> Box<dyn Iterator<Item = (RecordId, Cow<'_, Record>)> + '_> {
        let Query { collection, index, after, ascending, .. } = query.clone();
        let direction = Direction::of(ascending);
        let [first, last] = [RecordKey::default(), RecordKey::end()]
            .map(|key| RecordId { collection: collection.as_ref().unwrap_or(&key).clone(), key });
        let Some(entry) = index.filter(|_| collection.is_some()) else {
            let keys =
                direction.bounds((tenant, first), (tenant, last), after.map(|id| (tenant, id)));
            return Box::new(self.records.range(keys, direction).map(|((_, id), row)| (id, row)));
        };
        let key = |id: RecordId| entry_key(tenant, &id, &entry);
        let entries =
            self.entries.range(direction.bounds(key(first), key(last), after.map(key)), direction);
        Box::new(entries.filter_map(move |((_, (collection, _, key)), _)| {
            let id = RecordId { collection, key };
            self.get(tenant, &id).map(|record| (id, record))
        }))
    }

    fn check(&self, tenant: TenantId, id: &RecordId, check: Check) -> Result<(), Refusal> {
        let now = self.get(tenant, id).map_or(0, |record| record.version);
        match check {
            Check::Exists if now == 0 => Err(Refusal::NotFound),
            Check::Absent if now != 0 => Err(Refusal::Exists),
            Check::Version(expected) if now != expected => {
                Err(Refusal::VersionMismatch { expected, now })
            }
            Check::Unchanged(read) if now != read => Err(Refusal::Changed),
            Check::Exists | Check::Absent | Check::Version(_) | Check::Unchanged(_) => Ok(()),
        }
    }

    /// Refuses records that are too large or too many. Deletions of the same transaction make no room.
    fn check_room(&self, tenant: TenantId, writes: &[Write]) -> Result<(), Refusal> {
        let mut counts = BTreeMap::new();
        for write in writes {
            let Write::Put { id, content, records_max, .. } = write else { continue };
            let (got, limit) = (content.body.len() as u64, RECORD_BYTES_MAX as u64);
            if got > limit {
                return Err(Refusal::TooMany { what: LimitedItem::RecordBytes, got, limit });
            }
            if self.get(tenant, id).is_some() {
                continue;
            }
            let count =
                counts.entry(&id.collection).or_insert_with(|| self.counters(tenant, id).records);
            *count += 1;
            if *count > *records_max {
                return Err(Refusal::TooMany {
                    what: LimitedItem::Records,
                    got: *count,
                    limit: *records_max,
                });
            }
        }
        Ok(())
    }

    /// The bytes by which writes change each record.
    pub(super) fn growth(&self, tenant: TenantId, writes: &[Write]) -> Vec<(Place, i64)> {
        let mut sizes = BTreeMap::new();
        for write in writes {
            match write {
                Write::Put { id, content, .. } => {
                    sizes.insert(id, stored_bytes::of_record(content))
                }
                Write::Delete(id) => sizes.insert(id, 0),
                Write::Send(_)
                | Write::Publish(_)
                | Write::Backdate(..)
                | Write::Meter(..)
                | Write::Deposit(_)
                | Write::Book(_) => None,
            };
        }
        let before =
            |id| self.get(tenant, id).map_or(0, |old| stored_bytes::of_record(&old.content));
        sizes.into_iter().map(|(id, size)| (Place::Record(id.clone()), size - before(id))).collect()
    }

    fn put(
        &mut self,
        tenant: TenantId,
        id: RecordId,
        content: Content,
        now: Time,
    ) -> RecordVersion {
        let created_at = self.delete(tenant, &id).map_or(now, |before| before.created_at);
        let Counters { records, version } = self.counters(tenant, &id);
        let (records, version) = (records + 1, version + 1);
        self.collections.insert((tenant, id.collection.clone()), Counters { records, version });
        for entry in &content.indexes {
            self.entries.insert(entry_key(tenant, &id, entry), ());
        }
        self.journal.note(tenant, &id);
        self.records.insert((tenant, id), Record { version, created_at, updated_at: now, content });
        RecordVersion { version, created_at, updated_at: now }
    }

    /// Later writes to the collection get higher versions than this one.
    fn backdate(&mut self, tenant: TenantId, id: RecordId, to: RecordVersion) {
        let mut counters = self.counters(tenant, &id);
        let Some(record) = self.records.get_mut(&(tenant, id.clone())) else { return };
        record.version = to.version;
        record.created_at = to.created_at;
        record.updated_at = to.updated_at;
        counters.version = counters.version.max(to.version);
        self.collections.insert((tenant, id.collection), counters);
    }

    fn delete(&mut self, tenant: TenantId, id: &RecordId) -> Option<Record> {
        let record = self.records.remove(&(tenant, id.clone()))?;
        for entry in &record.content.indexes {
            self.entries.remove(&entry_key(tenant, id, entry));
        }
        self.collections.get_mut(&(tenant, id.collection.clone()))?.records -= 1;
        self.journal.note(tenant, id);
        Some(record)
    }

    fn counters(&self, tenant: TenantId, id: &RecordId) -> Counters {
        self.collections.get(&(tenant, id.collection.clone())).unwrap_or_default().into_owned()
    }
}

fn entry_key(tenant: TenantId, id: &RecordId, entry: &IndexEntry) -> (TenantId, EntryKey) {
    (tenant, (id.collection.clone(), entry.clone(), id.key.clone()))
}

/// Applies all writes of a transaction, or none if a check or a limit refuses it.
pub(super) fn transact(
    machine: &mut StateMachine,
    now: CommandTime,
    tenant: TenantId,
    transaction: Transaction,
    effects: &mut Vec<Effect>,
) -> Outcome {
    let is_of_books = matches!(transaction.writes[..], [Write::Book(_)])
        && machine.billing.books.customers.get(&tenant).is_some();
    if !(is_of_books || tenant.is_directory() && transaction.fits_directory()) {
        machine.tenants.get(tenant).ok_or(Refusal::NoTenant)?;
    }
    let Transaction { checks, admission, writes } = transaction;
    for (id, check) in &checks {
        machine.records.check(tenant, id, *check)?;
    }
    for write in &writes {
        let Write::Book(booking) = write else { continue };
        machine.billing.books.check(tenant, booking)?;
        // The end of a suspension lets jobs go on.
        effects.push(Effect::Dispatch);
    }
    machine.records.check_holds(tenant, &writes)?;
    machine.records.check_room(tenant, &writes)?;
    if writes.iter().any(|write| matches!(write, Write::Send(_))) {
        machine.outbox.check_room(tenant)?;
    }
    let growth = machine.records.growth(tenant, &writes);
    if is_limited(&admission) {
        let content = growth.iter().filter(|(row, _)| !row.is_reply()).map(|(_, by)| by);
        machine.room(tenant).check(content.sum::<i64>().max(0) as u64)?;
    }
    // Admission is the last step that can refuse, so all writes come after it.
    let reply = admit(machine, now, tenant, admission, work_of(&writes), effects)?;
    let versions = write(machine, now, tenant, writes, &growth);
    Ok(reply.unwrap_or(Reply::Transacted(versions)))
}

/// Applies admitted writes, and returns the versions of the records that they put.
pub(super) fn write(
    machine: &mut StateMachine,
    now: CommandTime,
    tenant: TenantId,
    writes: Vec<Write>,
    growth: &[(Place, i64)],
) -> Vec<RecordVersion> {
    machine.upgrade();
    for (row, by) in growth {
        machine.stored.change(tenant, row, *by);
    }
    let mut versions = Vec::new();
    for write in writes {
        match write {
            Write::Put { id, content, timer, .. } => {
                machine.timers.set(tenant, TimerId::Record(id.clone()), timer);
                forwarding::follow(machine, tenant, &id, Some(&content));
                versions.push(machine.records.put(tenant, id, content, now.time));
            }
            Write::Backdate(id, to) => machine.records.backdate(tenant, id, to),
            Write::Meter(..) => {}
            Write::Book(booking) => billing::books::apply(machine, tenant, booking),
            Write::Deposit(deposit) => billing::deposit(machine, tenant, now, deposit),
            Write::Send(message) => machine.outbox.send(tenant, message, now.time),
            Write::Publish(event) => feed::publish(machine, tenant, event),
            Write::Delete(id) => {
                forwarding::follow(machine, tenant, &id, None);
                machine.records.delete(tenant, &id);
                machine.timers.set(tenant, TimerId::Record(id), None);
            }
        }
    }
    versions
}

/// Whether the limit on stored bytes can refuse the records of a transaction. A job checks its own documents.
fn is_limited(admission: &Admission) -> bool {
    match admission {
        Admission::Request { billing, .. } => billing.key.is_some(),
        Admission::Upload(_) => true,
        Admission::Free | Admission::Job(_) => false,
    }
}

fn work_of(writes: &[Write]) -> Option<Work> {
    writes.iter().find_map(|write| {
        let &Write::Meter(meter, quantity) = write else { return None };
        Some(Work::now(Unit::without_unit_price(meter), quantity))
    })
}

/// Charges the request to the tenant, or applies the job command of the transaction and returns its reply.
fn admit(
    machine: &mut StateMachine,
    now: CommandTime,
    tenant: TenantId,
    admission: Admission,
    work: Option<Work>,
    effects: &mut Vec<Effect>,
) -> Result<Option<Reply>, Refusal> {
    match admission {
        Admission::Job(command) => {
            return jobs::apply(machine, now, tenant, command, effects).map(Some);
        }
        Admission::Request { billing, units } if billing.key.is_some() => {
            let charge = Charge {
                key: billing.key,
                requests: 1,
                units,
                order: Order { is_request: true, work },
                slot: billing.slot,
                only: None,
            };
            let micros = limits::charge(machine, tenant, now, &charge, effects)?;
            machine.usage.add_other_cost(tenant, now, billing.key, micros);
            machine.usage.spend(tenant, now, units);
        }
        Admission::Upload(upload) => {
            limits::charge(machine, tenant, now, &admission::charge_of(upload), effects)?;
        }
        Admission::Request { .. } | Admission::Free => {}
    }
    Ok(None)
}
