//! Audit records: one hash chain per tenant. Invariant: a record is written in the log entry of the change
//! that it describes, and its hash covers the record before it.

use std::borrow::Cow;

use bytes::Bytes;
use protocol::audit::details::{Detail, NEW_KEY};
use protocol::audit::{
    Call, CallWithResponse, ChainedRecord, Command, FilteredPage, Page, Record, RecordFilter,
    RecordQuery, RequestInfo, status_and_code,
};
use protocol::{Applied, CommandTime, Digest, Outcome, Refusal, Reply, TenantId, Time, codec};
use serde::{Deserialize, Serialize};

use super::paged::Paged;
use super::resident::Table;
use super::{StateMachine, forwarding};

mod retention;

pub(super) use retention::drop_old;

/// Records per page. When a chain has this many new records, they are stored as one row, because a row per
/// record costs a checkpoint more than the data itself.
const PAGE: u64 = 64;
/// Records that are searched for one filtered page. The next page continues where this one ended.
const SEARCHED_MAX: u64 = 5_000;
/// A page ends after details of this size, so that it fits into a message.
const DETAIL_BYTES_MAX: usize = 1 << 20;
/// Hash before the first record, and hash of a response that was not hashed.
const NOTHING: Digest = Digest([0; 32]);

/// The chains, by tenant.
#[derive(Debug, Clone, Default)]
pub struct Tables {
    pub(super) heads: Table<TenantId, ChainHead>,
    /// The newest records of each chain, fewer than [`PAGE`]. A state from an older release has all records here.
    pub(super) records: Table<(TenantId, u64), StoredRecord>,
    /// Full pages of older records, by the number of their first record.
    pub(super) pages: Paged<(TenantId, u64), AuditPage>,
    /// The last dropped record of each chain that retention has cut.
    pub(super) starts: Table<TenantId, ChainHead>,
}

/// Consecutive records of one chain, stored as one row.
type AuditPage = Vec<StoredRecord>;

/// The end of a chain: number and hash of its last record.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct ChainHead {
    seq: u64,
    hash: Digest,
}

impl Default for ChainHead {
    fn default() -> Self {
        Self { seq: 0, hash: NOTHING }
    }
}

/// An encoded record and its hash.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct StoredRecord {
    hash: Digest,
    bytes: Bytes,
}

impl Tables {
    /// Records after `after`, in order, at most `limit`.
    #[must_use]
    pub fn after(&self, tenant: TenantId, after: u64, limit: usize) -> Vec<ChainedRecord> {
        let (last, _) = self.head(tenant);
        let numbers = after.saturating_add(1).max(self.first(tenant))..=last;
        let mut chain = self.chain(tenant);
        numbers.take(limit).filter_map(|seq| chain.linked(seq)).collect()
    }

    /// Records before `before`, newest first, at most `limit`.
    #[must_use]
    pub fn before(&self, tenant: TenantId, before: u64, limit: usize) -> Vec<ChainedRecord> {
        let (last, _) = self.head(tenant);
        let numbers = (self.first(tenant)..before.min(last + 1)).rev();
        let mut chain = self.chain(tenant);
        numbers.take(limit).filter_map(|seq| chain.linked(seq)).collect()
    }

    /// Answers a query. `applied` is the last applied log index.
    #[must_use]
    pub fn page(&self, wanted: &RecordQuery, applied: u64) -> Page {
        let &RecordQuery { tenant, after, limit, ascending } = wanted;
        let limit = limit as usize;
        let mut records = match ascending {
            true => self.after(tenant, after, limit),
            false => self.before(tenant, after, limit),
        };
        let mut bytes = 0;
        records.retain(|linked| {
            let fits = bytes < DETAIL_BYTES_MAX;
            bytes += detail_bytes(linked);
            fits
        });
        let (seq, head) = self.head(tenant);
        Page { records, seq, head, applied }
    }

    /// Answers a query for the records that match a filter.
    #[must_use]
    pub fn find(&self, wanted: &RecordQuery, filter: &RecordFilter) -> FilteredPage {
        let &RecordQuery { tenant, after, limit, ascending } = wanted;
        let first = self.first(tenant);
        let mut begin = filter.since.map_or(first, |since| self.first_since(tenant, since));
        let mut end = match filter.until {
            Some(until) => self.first_since(tenant, until),
            None => self.head(tenant).0 + 1,
        };
        if ascending {
            begin = begin.max(after.saturating_add(1));
        } else {
            end = end.min(after);
        }
        let (mut chain, mut records, mut next) = (self.chain(tenant), Vec::new(), None);
        let mut bytes = 0;
        for searched in 0..end.saturating_sub(begin) {
            let is_full = records.len() == limit as usize || bytes >= DETAIL_BYTES_MAX;
            if is_full || searched == SEARCHED_MAX {
                return FilteredPage { records, next };
            }
            let seq = if ascending { begin + searched } else { end - 1 - searched };
            next = Some(seq);
            let found = chain.linked(seq).filter(|linked| filter.wants(&linked.record));
            bytes += found.as_ref().map_or(0, detail_bytes);
            records.extend(found);
        }
        FilteredPage { records, next: None }
    }

    /// Number of the first record that was written at `since` or later. Times never decrease along a chain.
    fn first_since(&self, tenant: TenantId, since: Time) -> u64 {
        let mut begin = self.first(tenant);
        let mut end = self.head(tenant).0 + 1;
        let mut chain = self.chain(tenant);
        while begin < end {
            let middle = begin.midpoint(end);
            if chain.linked(middle).is_some_and(|linked| linked.record.time < since) {
                begin = middle + 1;
            } else {
                end = middle;
            }
        }
        begin
    }

    /// Number and hash of the last record of a chain.
    #[must_use]
    pub fn head(&self, tenant: TenantId) -> (u64, Digest) {
        let ChainHead { seq, hash } = self.heads.get(&tenant).copied().unwrap_or_default();
        (seq, hash)
    }

    /// Hash of the record with this number. Zeros for number 0, which stands for the start of the chain.
    #[must_use]
    pub fn hash_at(&self, tenant: TenantId, seq: u64) -> Option<Digest> {
        self.chain(tenant).hash_at(seq)
    }

    fn chain(&self, tenant: TenantId) -> ChainReader<'_> {
        ChainReader { tables: self, tenant, first: 0, page: None }
    }

    fn append(&mut self, tenant: TenantId, record: impl FnOnce(u64) -> Record) {
        let ending = self.heads.row(tenant);
        let seq = ending.seq + 1;
        let linked = ChainedRecord { record: record(seq), prev: ending.hash, hash: NOTHING };
        let hash = linked.computed();
        *ending = ChainHead { seq, hash };
        match codec::encode(&linked.record) {
            Ok(bytes) => self.records.insert(
                (tenant, seq),
                StoredRecord { hash, bytes: bytes.into_boxed_slice().into() },
            ),
            // A record is smaller than its log entry, which was within the size limit.
            Err(error) => unreachable!("a record that does not encode: {error}"),
        };
        if seq.is_multiple_of(PAGE) {
            let first = seq + 1 - PAGE;
            let page = (first..=seq).map(|seq| {
                self.records.remove(&(tenant, seq)).unwrap_or_else(StoredRecord::dropped)
            });
            self.pages.insert((tenant, first), page.collect());
        }
    }
}

fn detail_bytes(linked: &ChainedRecord) -> usize {
    linked.record.request_info.details.iter().map(Detail::bytes).sum()
}

/// Reads records of one chain. It keeps the last page, which neighbouring records share.
struct ChainReader<'t> {
    tables: &'t Tables,
    tenant: TenantId,
    /// Number of the first record of `page`.
    first: u64,
    page: Option<Cow<'t, AuditPage>>,
}

impl ChainReader<'_> {
    fn linked(&mut self, seq: u64) -> Option<ChainedRecord> {
        let stored = self.record(seq)?;
        let (record, hash) = (codec::decode(&stored.bytes).ok()?, stored.hash);
        Some(ChainedRecord { record, prev: self.hash_at(seq - 1)?, hash })
    }

    fn hash_at(&mut self, seq: u64) -> Option<Digest> {
        if let Some(start) = self.tables.start(self.tenant).filter(|start| seq <= start.seq) {
            return (seq == start.seq).then_some(start.hash);
        }
        if seq == 0 {
            return Some(NOTHING);
        }
        self.record(seq).map(|record| record.hash)
    }

    fn record(&mut self, seq: u64) -> Option<&StoredRecord> {
        if let Some(record) = self.tables.records.get(&(self.tenant, seq)) {
            return Some(record);
        }
        let place = seq.checked_sub(1)? % PAGE;
        if self.first != seq - place {
            self.first = seq - place;
            self.page = self.tables.pages.get(&(self.tenant, self.first));
        }
        self.page.as_ref()?.get(place as usize)
    }
}

/// Whether the tenant has a chain in this group. A deleted tenant has none. The cluster's own chain is in the
/// meta group.
fn has_chain(machine: &StateMachine, tenant: TenantId) -> bool {
    match tenant {
        TenantId::CLUSTER => machine.group.is_meta(),
        tenant => machine.tenants.get(tenant).is_some(),
    }
}

/// Appends the audit record of a command, in the log entry of the command, if the tenant has a chain.
pub(super) fn append_call(
    machine: &mut StateMachine,
    now: CommandTime,
    tenant: TenantId,
    mut request_info: RequestInfo,
    applied: &Applied,
) -> bool {
    // A repeated creation proposes a new tenant id. The record belongs to the tenant that was created first.
    let tenant = match &applied.outcome {
        Ok(Reply::TenantCreated(made, _)) => made.id,
        Ok(_) | Err(_) => tenant,
    };
    if !has_chain(machine, tenant) || applied.outcome == Err(Refusal::Changed) {
        return false;
    }
    settle_details(&mut request_info.details, applied);
    super::account_events::publish(machine, tenant, &request_info.details);
    let (status, code) = status_and_code(&applied.outcome, request_info.status);
    let response = match codec::encode(&applied.outcome) {
        Ok(bytes) => Digest::of(&bytes),
        Err(error) => unreachable!("an outcome that does not encode: {error}"),
    };
    machine.usage.days.add_refused(tenant, now, &request_info, status, 1);
    machine.audit.append(tenant, |seq| Record {
        seq,
        time: now.time,
        index: applied.index,
        request_info,
        status,
        code: code.to_owned(),
        response,
        replayed: applied.replayed.is_some(),
        count: 1,
    });
    forwarding::send_next(machine, tenant);
    true
}

/// The owner has described a command before it knew the outcome.
fn settle_details(details: &mut Vec<Detail>, applied: &Applied) {
    if applied.outcome.is_err() || applied.replayed.is_some() {
        details.clear();
    }
    if let Ok(Reply::Key(key)) = &applied.outcome
        && let Some(created) = details.iter_mut().find(|detail| detail.target == NEW_KEY)
    {
        created.target = format!("{NEW_KEY}{}", key.id.0);
    }
}

/// Records that the trial of a tenant has ended.
pub(super) fn append_trial_end(machine: &mut StateMachine, index: u64, tenant: TenantId) {
    let request_info = RequestInfo::of_system(format!("/v1/tenants/{tenant}"));
    let call = Call { request_info, code: "trial_expired".to_owned(), replayed: false, count: 1 };
    // A deleted tenant has no chain.
    let _ =
        apply(machine, CommandTime::at(machine.time), index, tenant, Command::Append(vec![call]));
}

pub(super) fn apply(
    machine: &mut StateMachine,
    now: CommandTime,
    index: u64,
    tenant: TenantId,
    command: Command,
) -> Outcome {
    if !has_chain(machine, tenant) {
        return Err(Refusal::NoTenant);
    }
    let calls = match command {
        Command::Append(calls) => {
            calls.into_iter().map(|call| CallWithResponse { call, response: NOTHING }).collect()
        }
        Command::AppendWithResponse(calls) => calls,
    };
    for CallWithResponse { call: Call { request_info, code, replayed, count }, response } in calls {
        let status = request_info.status;
        machine.usage.days.add_refused(tenant, now, &request_info, status, count);
        machine.audit.append(tenant, |seq| Record {
            seq,
            time: now.time,
            index,
            status,
            request_info,
            code,
            response,
            replayed,
            count,
        });
    }
    forwarding::send_next(machine, tenant);
    Ok(Reply::Done)
}

#[cfg(test)]
mod tests {
    use protocol::Time;
    use protocol::audit::details::Action;

    use super::*;
    use crate::table::Rows as _;

    pub(super) const TENANT: TenantId = TenantId(7);

    pub(super) fn append(tables: &mut Tables) {
        append_with(tables, Vec::new());
    }

    fn append_with(tables: &mut Tables, details: Vec<Detail>) {
        let request_info = RequestInfo {
            request: "req_1".to_owned(),
            actor: "operator".to_owned(),
            key: None,
            method: "POST".to_owned(),
            path: "/v1/scan".to_owned(),
            address: String::new(),
            body: NOTHING,
            status: 200,
            ms: 0,
            idempotent: false,
            user_agent: String::new(),
            details,
        };
        tables.append(TENANT, |seq| Record {
            seq,
            time: Time(seq),
            index: seq,
            request_info,
            status: 200,
            code: "ok".to_owned(),
            response: NOTHING,
            replayed: false,
            count: 1,
        });
    }

    #[test]
    fn a_page_ends_after_large_details_and_says_where_it_goes_on() {
        let mut tables = Tables::default();
        let half = Detail::of(Action::Read, "d".repeat(DETAIL_BYTES_MAX / 2));
        (0..5).for_each(|_| append_with(&mut tables, vec![half.clone()]));
        let wanted = RecordQuery { tenant: TENANT, after: 0, limit: 100, ascending: true };
        assert_eq!(tables.page(&wanted, 0).records.len(), 2);
        let found = tables.find(&wanted, &RecordFilter::default());
        assert_eq!((found.records.len(), found.next), (2, Some(2)));
    }

    #[test]
    fn a_chain_is_whole_over_its_pages_and_what_follows_them() {
        let mut tables = Tables::default();
        let (last, mut prev) = (2 * PAGE + 3, NOTHING);
        (0..last).for_each(|_| append(&mut tables));
        assert_eq!((tables.pages.keys_of(TENANT, 9).len(), tables.records.len()), (2, 3));
        let all = tables.after(TENANT, 0, usize::MAX);
        assert_eq!(all.len() as u64, last);
        for (seq, linked) in (1..).zip(&all) {
            assert_eq!((linked.record.seq, linked.prev), (seq, prev));
            assert_eq!(linked.computed(), linked.hash);
            prev = linked.hash;
        }
        assert_eq!(tables.head(TENANT), (last, prev));
        for seq in [1, 2, PAGE, PAGE + 1, 2 * PAGE, 2 * PAGE + 1, last] {
            assert_eq!(tables.after(TENANT, seq - 1, 1), all[seq as usize - 1..][..1]);
            assert_eq!(tables.before(TENANT, seq + 1, 1), all[seq as usize - 1..][..1]);
        }
        let newest: Vec<_> = all.iter().rev().cloned().collect();
        assert_eq!(tables.before(TENANT, u64::MAX, usize::MAX), newest);
        assert!(tables.after(TENANT, last, 9).is_empty() && tables.before(TENANT, 1, 9).is_empty());
    }

    #[test]
    fn a_search_finds_the_records_of_a_time_and_continues_after_its_limit() {
        let mut tables = Tables::default();
        let last = SEARCHED_MAX + 10;
        (0..last).for_each(|_| append(&mut tables));
        let search = |after, ascending, filter: &RecordFilter| {
            let wanted = RecordQuery { tenant: TENANT, after, limit: 3, ascending };
            let FilteredPage { records, next } = tables.find(&wanted, filter);
            (records.iter().map(|linked| linked.record.seq).collect::<Vec<_>>(), next)
        };
        // The time of each record is its number.
        let (since, until) = (Some(Time(100)), Some(Time(105)));
        let times = RecordFilter { since, until, ..RecordFilter::default() };
        assert_eq!(search(0, true, &times), (vec![100, 101, 102], Some(102)));
        assert_eq!(search(102, true, &times), (vec![103, 104], None));
        assert_eq!(search(u64::MAX, false, &times), (vec![104, 103, 102], Some(102)));
        assert_eq!(search(102, false, &times), (vec![101, 100], None));
        let none = RecordFilter { status: Some((400, 499)), ..RecordFilter::default() };
        assert_eq!(search(0, true, &none), (vec![], Some(SEARCHED_MAX)));
        assert_eq!(search(SEARCHED_MAX, true, &none), (vec![], None));
        assert_eq!(search(u64::MAX, false, &none), (vec![], Some(11)));
        let all = [
            RecordFilter { status: Some((200, 200)), ..RecordFilter::default() },
            RecordFilter { path: Some("/v1/sc".to_owned()), ..RecordFilter::default() },
        ];
        assert!(all.iter().all(|filter| search(0, true, filter).0 == [1, 2, 3]));
        let of_key = RecordFilter { key: Some(protocol::KeyId(1)), ..RecordFilter::default() };
        assert_eq!(search(last - 5, true, &of_key), (vec![], None));
    }

    #[test]
    fn records_of_a_former_release_stay_where_they_are() {
        let mut tables = Tables::default();
        (0..PAGE + 2).for_each(|_| append(&mut tables));
        let all = tables.after(TENANT, 0, usize::MAX);
        for (seq, record) in (1..).zip(tables.pages.remove(&(TENANT, 1)).unwrap()) {
            tables.records.insert((TENANT, seq), record);
        }
        assert_eq!(tables.after(TENANT, 0, usize::MAX), all);
        (2..PAGE).for_each(|_| append(&mut tables));
        assert_eq!((tables.pages.keys_of(TENANT, 9).len(), tables.records.len() as u64), (1, PAGE));
        assert_eq!(tables.after(TENANT, 0, all.len()), all);
    }
}
