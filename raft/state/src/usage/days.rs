//! Usage by day, API key and kind of request. Invariant: after the shard has begun to count days, the days of a month
//! add up to the month.

use std::borrow::Cow;
use std::collections::BTreeMap;

use protocol::audit::RequestInfo;
use protocol::usage::{
    By, DAY_KEYS_MAX, DAYS_KEPT, DayRow, DayUsage, DaysQuery, DaysReport, Route,
};
use protocol::{CommandTime, JobId, KeyId, TenantId, Time};

use super::super::Direction;
use super::super::paged::Paged;
use super::super::resident::Table;

/// Old rows that one log entry removes at most. It adds fewer, so they do not pile up.
const EXPIRED_MAX: usize = 4;

/// Day, tenant, API key and kind of request. The day is first, so that a checkpoint writes the rows of the current day
/// next to each other. A row without a key has the usage that belongs to no single key.
pub(crate) type Row = (u32, TenantId, Option<KeyId>, Route);

/// Usage by day. The tables are empty until every node of the cluster knows them.
#[derive(Debug, Clone, Default)]
pub struct Days {
    pub(crate) rows: Paged<Row, DayUsage>,
    /// API keys of the jobs without a final status. The results of a job are usage of its key.
    pub(crate) payers: Table<(TenantId, JobId), KeyId>,
    /// The time at which the shard began to count days: one row or none.
    pub(crate) began: Table<(), Time>,
}

impl Days {
    /// Whether the shard counts days.
    #[must_use]
    pub fn are_counted(&self) -> bool {
        !self.began.is_empty()
    }

    /// Usage of a tenant on the days of a month.
    #[must_use]
    pub fn report(&self, query: &DaysQuery, now: CommandTime) -> DaysReport {
        let &DaysQuery { tenant, month, by } = query;
        let month = month.unwrap_or_else(|| now.month());
        let oldest = oldest_day(now.time);
        let mut found: BTreeMap<_, DayUsage> = BTreeMap::new();
        for day in month.days().start.max(oldest)..month.days().end {
            for ((_, _, key, route), usage) in self.of_day(day as u32, tenant) {
                let part = match by {
                    None => (None, None),
                    Some(By::Key) => (key, None),
                    Some(By::Route) => (None, Some(route)),
                };
                found.entry((day, part)).or_default().add(&usage);
            }
        }
        let row = |((day, (key, route)), usage)| DayRow { day, key, route, usage };
        let began = self.began.get(&()).copied().unwrap_or(now.time);
        DaysReport {
            month,
            // Days of tenants begin up to a day earlier or later than those of UTC.
            counted_from: began.max(Time::of_day(oldest + 1)),
            rows: found.into_iter().map(row).collect(),
        }
    }

    /// Begins to count. Only the first call has an effect.
    pub(crate) fn begin(&mut self, now: Time) {
        if !self.are_counted() {
            self.began.insert((), now);
        }
    }

    pub(crate) fn add(
        &mut self,
        tenant: TenantId,
        now: CommandTime,
        (key, route): (Option<KeyId>, Route),
        usage: &DayUsage,
    ) {
        if !self.are_counted() {
            return;
        }
        self.expire(now.time);
        let day = now.day() as u32;
        let key = key.and_then(KeyId::of_api_key);
        if let Some(row) = self.rows.get_mut(&(day, tenant, key, route)) {
            return row.add(usage);
        }
        let key = key.filter(|&key| self.has_room(day, tenant, key));
        let mut row = self.rows.get(&(day, tenant, key, route)).unwrap_or_default().into_owned();
        row.add(usage);
        self.rows.insert((day, tenant, key, route), row);
    }

    /// Counts a call of the audit if a limit has refused it.
    pub(crate) fn add_refused(
        &mut self,
        tenant: TenantId,
        now: CommandTime,
        call: &RequestInfo,
        status: u16,
        count: u32,
    ) {
        let (Some(key), Some(route)) = (call.key, Route::of_path(&call.path)) else { return };
        if matches!(status, 402 | 429) {
            let refused = DayUsage { refused: count.into(), ..DayUsage::default() };
            self.add(tenant, now, (Some(key), route), &refused);
        }
    }

    /// Remembers the API key of a new job.
    pub(crate) fn open_job(&mut self, tenant: TenantId, job: JobId, key: Option<KeyId>) {
        if let Some(key) = key.filter(|_| self.are_counted()) {
            self.payers.insert((tenant, job), key);
        }
    }

    /// Forgets the API key of a job that has ended.
    pub(crate) fn close_job(&mut self, tenant: TenantId, job: JobId) {
        self.payers.remove(&(tenant, job));
    }

    /// The API key of a running job. Jobs that are older than the counting of days have none.
    pub(crate) fn payer(&self, tenant: TenantId, job: JobId) -> Option<KeyId> {
        self.payers.get(&(tenant, job)).copied()
    }

    fn expire(&mut self, now: Time) {
        let oldest = oldest_day(now) as u32;
        for _ in 0..EXPIRED_MAX {
            let first = self.rows.first_key().copied();
            let Some(row) = first.filter(|&(day, ..)| day < oldest) else { return };
            self.rows.remove(&row);
        }
    }

    /// Whether the key has figures of its own on this day, or may get them.
    fn has_room(&self, day: u32, tenant: TenantId, key: KeyId) -> bool {
        let mut keys: Vec<KeyId> =
            self.of_day(day, tenant).filter_map(|((_, _, key, _), _)| key).collect();
        keys.dedup();
        keys.len() < DAY_KEYS_MAX || keys.contains(&key)
    }

    fn of_day(&self, day: u32, tenant: TenantId) -> impl Iterator<Item = (Row, Cow<'_, DayUsage>)> {
        self.rows.range(first_row(day, tenant)..=last_row(day, tenant), Direction::Ascending)
    }
}

fn first_row(day: u32, tenant: TenantId) -> Row {
    (day, tenant, None, Route::Scan)
}

fn last_row(day: u32, tenant: TenantId) -> Row {
    (day, tenant, Some(KeyId(u32::MAX)), Route::Other)
}

fn oldest_day(now: Time) -> u64 {
    now.day().saturating_sub(DAYS_KEPT)
}
