//! The feeds of the tenants of a shard. Invariant: the pages of a tenant have exactly its events after `dropped` up to
//! `last`, in order. Only a restore leaves a gap in the numbers, and never inside a page.

use std::ops::Deref;

use protocol::feed::{Entry, Page, Query, RETENTION_DAYS};
use protocol::outbox::Event;
use protocol::records::timers::{Action, Timer, TimerId};
use protocol::webhooks::CLUSTER_RESTORED;
use protocol::{BackupId, TenantId, Time};
use serde::{Deserialize, Serialize};

use super::paged::Paged;
use super::resident::Table;
use super::{Direction, StateMachine, webhooks};

/// A page is one row, because a row per event costs a checkpoint more than the data itself. It is closed at either
/// size. Replicas must agree on these numbers.
const PAGE_EVENTS: u64 = 64;
const PAGE_BYTES: u64 = 32 << 10;
/// A larger feed loses its oldest events before their time.
const BYTES_MAX: u64 = 256 << 20;
/// Pages that one log entry drops for their age.
const DROPPED_MAX: usize = 64;
/// Shortest pause between two rounds that drop old events.
const PAUSE_MS: u64 = 3_600_000;
const DAY_MS: u64 = 86_400_000;
/// Events that one query looks at. The next page continues where this one ended.
const SEARCHED_MAX: usize = 10_000;
/// No feed grows faster, and the numbers stay below 2^53 until the year 2255.
const EVENTS_PER_MS: u64 = 1_000;
/// The gap of a restore whose clock is behind that of an earlier one.
const GAP_WITHOUT_CLOCK: u64 = 1_000_000_000_000;

/// The events by tenant.
#[derive(Debug, Clone, Default)]
pub struct Tables {
    /// Has a row from the entry on with which the shard keeps feeds.
    pub(super) began: Table<(), Time>,
    pub(super) heads: Table<TenantId, Head>,
    /// Consecutive events, by the number of the first.
    pub(super) pages: Paged<(TenantId, u64), Vec<Entry>>,
}

/// The extent of one feed.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Head {
    dropped: u64,
    last: u64,
    bytes: u64,
    /// The events and bytes of the page that takes the next event; 0 if that begins a page.
    open_events: u64,
    open_bytes: u64,
}

impl Tables {
    /// Whether the shard keeps feeds.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.began.get(&()).is_some()
    }

    /// The number of a tenant's newest event.
    #[must_use]
    pub fn last(&self, tenant: TenantId) -> u64 {
        self.head(tenant).last
    }

    /// Answers a query with at most `limit` events.
    #[must_use]
    pub fn page(&self, tenant: TenantId, query: &Query, limit: usize) -> Page {
        let Head { dropped, last, .. } = self.head(tenant);
        let before = query.since.map_or(dropped, |since| self.count_before(tenant, since));
        let (position, end) = match query.ascending {
            true => (query.after.max(before).min(last), last),
            false => {
                let oldest = self.first_from(tenant, before + 1).map_or(before + 1, |(seq, _)| seq);
                (query.after.min(last + 1).max(oldest), oldest)
            }
        };
        let dropped = self.end_of_gap(tenant, query.after).unwrap_or(dropped);
        let mut page = Page { position, dropped, last, ..Page::default() };
        let mut bytes = 0;
        let events = self.next_to(tenant, position, Direction::of(query.ascending));
        for (seq, entry) in events.take(SEARCHED_MAX) {
            let is_full = page.entries.len() == limit || bytes >= u64::from(query.bytes_max);
            if is_full || page.position == end {
                break;
            }
            page.position = seq;
            if query.types.is_empty() || query.types.contains(&entry.event.kind()) {
                bytes += entry.event.bytes();
                page.entries.push((seq, entry));
            }
        }
        Page { has_more: page.position != end, ..page }
    }

    /// The events after or before a number.
    fn next_to(
        &self,
        tenant: TenantId,
        seq: u64,
        direction: Direction,
    ) -> impl Iterator<Item = (u64, Entry)> {
        let is_ascending = matches!(direction, Direction::Ascending);
        let keys = match is_ascending {
            true => {
                let first = self.page_of(tenant, seq + 1).map_or(0, |(first, _)| first);
                (tenant, first)..(tenant, u64::MAX)
            }
            false => (tenant, 0)..(tenant, seq),
        };
        self.pages.range(keys, direction).flat_map(move |((_, first), entries)| {
            let is_next = |number: u64| if is_ascending { number > seq } else { number < seq };
            let numbered = (first..).zip(entries.iter()).filter(|(number, _)| is_next(*number));
            let mut next: Vec<_> =
                numbered.map(|(number, entry)| (number, entry.clone())).collect();
            if !is_ascending {
                next.reverse();
            }
            next
        })
    }

    /// The last page that begins at this number or before it.
    fn page_of(
        &self,
        tenant: TenantId,
        seq: u64,
    ) -> Option<(u64, impl Deref<Target = Vec<Entry>>)> {
        let mut pages = self.pages.range((tenant, 0)..=(tenant, seq), Direction::Descending);
        pages.next().map(|((_, first), entries)| (first, entries))
    }

    /// The number and the time of the first event that has at least this number.
    fn first_from(&self, tenant: TenantId, seq: u64) -> Option<(u64, Time)> {
        let page = self.page_of(tenant, seq);
        let at = page.and_then(|(first, entries)| Some(entries.get((seq - first) as usize)?.at));
        at.map(|at| (seq, at)).or_else(|| {
            let later = (tenant, seq)..(tenant, u64::MAX);
            let ((_, first), entries) = self.pages.range(later, Direction::Ascending).next()?;
            Some((first, entries.first()?.at))
        })
    }

    fn time_of(&self, tenant: TenantId, seq: u64) -> Option<Time> {
        self.first_from(tenant, seq).map(|(_, at)| at)
    }

    /// If a restore has skipped this number, the last one that it has skipped.
    fn end_of_gap(&self, tenant: TenantId, seq: u64) -> Option<u64> {
        let Head { dropped, last, .. } = self.head(tenant);
        let is_inside = dropped < seq && seq < last;
        let (next, _) = is_inside.then(|| self.first_from(tenant, seq)).flatten()?;
        (next > seq).then(|| next - 1)
    }

    /// The last event that happened before a time or was dropped. Times never decrease along a feed.
    fn count_before(&self, tenant: TenantId, time: Time) -> u64 {
        let Head { dropped: mut least, last: mut most, .. } = self.head(tenant);
        while least < most {
            let middle = least.midpoint(most) + 1;
            if self.time_of(tenant, middle).is_some_and(|at| at < time) {
                least = middle;
            } else {
                most = middle - 1;
            }
        }
        least
    }

    fn head(&self, tenant: TenantId) -> Head {
        self.heads.get(&tenant).copied().unwrap_or_default()
    }

    fn append(&mut self, tenant: TenantId, entry: Entry) {
        let head = self.heads.row(tenant);
        let key = (tenant, head.last + 1 - head.open_events);
        let is_new = head.open_events == 0;
        head.last += 1;
        head.bytes += entry.event.bytes();
        head.open_events += 1;
        head.open_bytes += entry.event.bytes();
        if head.open_events == PAGE_EVENTS || head.open_bytes >= PAGE_BYTES {
            (head.open_events, head.open_bytes) = (0, 0);
        }
        let is_too_large = head.bytes > BYTES_MAX;
        if is_new {
            self.pages.insert(key, vec![entry]);
        } else if let Some(page) = self.pages.get_mut(&key) {
            page.push(entry);
        }
        if is_too_large {
            self.drop_from_first_page(tenant, u64::MAX);
        }
    }

    /// Drops the events of the oldest page up to a number.
    fn drop_from_first_page(&mut self, tenant: TenantId, up_to: u64) {
        let Some((first, _)) = self.first_from(tenant, 0) else { return };
        let Some(mut page) = self.pages.remove(&(tenant, first)) else { return };
        let head = self.heads.row(tenant);
        head.dropped = first - 1;
        let count = (page.len() as u64).min(up_to - head.dropped);
        head.bytes -= page.drain(..count as usize).map(|entry| entry.event.bytes()).sum::<u64>();
        head.dropped += count;
        head.open_events = head.open_events.min(head.last - head.dropped);
        if !page.is_empty() {
            self.pages.insert((tenant, head.dropped + 1), page);
        }
    }
}

/// Makes the shard keep feeds.
pub(super) fn begin(machine: &mut StateMachine) {
    if !machine.feed.is_active() {
        machine.feed.began.insert((), machine.time);
    }
}

/// Adds an event to the feed of a tenant, and sends it to the webhooks that have chosen it.
pub(super) fn publish(machine: &mut StateMachine, tenant: TenantId, event: Event) {
    webhooks::publish(machine, tenant, &event);
    if matches!(event, Event::Document(_)) {
        // Only a cluster that knows feeds has such an event.
        begin(machine);
    }
    if !machine.feed.is_active() {
        return;
    }
    let Head { dropped, last, .. } = machine.feed.head(tenant);
    machine.feed.append(tenant, Entry { at: machine.time, event });
    if dropped == last {
        set_timer(machine, tenant, machine.time);
    }
}

/// Continues a restored feed with an event that tells of the restore. Its number comes from the time, so that it is
/// also new if the same backup was restored before.
pub(super) fn skip(machine: &mut StateMachine, tenant: TenantId, backup: BackupId) {
    if !machine.feed.is_active() {
        return;
    }
    let by_time = machine.time.0 * EVENTS_PER_MS;
    let head = machine.feed.heads.row(tenant);
    let data = format!(r#"{{"backup":"{backup}","after":{}}}"#, head.last);
    head.last = if by_time > head.last { by_time } else { head.last + GAP_WITHOUT_CLOCK };
    (head.open_events, head.open_bytes) = (0, 0);
    publish(machine, tenant, Event::Other { kind: CLUSTER_RESTORED.to_owned(), data });
    set_timer(machine, tenant, machine.time);
}

/// Drops some of the events that are older than the retention, and sets the timer for the next ones.
pub(super) fn drop_old(machine: &mut StateMachine, tenant: TenantId) {
    let now = machine.time;
    let oldest_kept = Time(now.0.saturating_sub(retention_ms(machine, tenant)) + 1);
    let old = machine.feed.count_before(tenant, oldest_kept);
    let has_old = |machine: &StateMachine| machine.feed.head(tenant).dropped < old;
    for _ in 0..DROPPED_MAX {
        if has_old(machine) {
            machine.feed.drop_from_first_page(tenant, old);
        }
    }
    set_timer(machine, tenant, if has_old(machine) { now } else { now.plus_ms(PAUSE_MS) });
}

/// Sets the timer for the oldest event, if the feed has one.
pub(super) fn set_timer(machine: &mut StateMachine, tenant: TenantId, not_before: Time) {
    let oldest = machine.feed.time_of(tenant, machine.feed.head(tenant).dropped + 1);
    let Some(oldest) = oldest else { return };
    let due = oldest.plus_ms(retention_ms(machine, tenant)).max(not_before);
    machine.timers.set(tenant, TimerId::Feed, Some(Timer { due, action: Action::DropOldEvents }));
}

fn retention_ms(machine: &StateMachine, tenant: TenantId) -> u64 {
    let days = machine.tenants.get(tenant).and_then(|tenant| tenant.limits().events_retention_days);
    days.unwrap_or(RETENTION_DAYS).saturating_mul(DAY_MS)
}

#[cfg(test)]
mod tests {
    use protocol::GroupId;

    use super::*;

    const TENANT: TenantId = TenantId(7);

    /// A feed whose event N happens at N hours, has the type `odd` or `even`, and is large if 10 divides N.
    fn feed(count: u64) -> StateMachine {
        let mut machine = StateMachine::new(GroupId(1));
        begin(&mut machine);
        (1..=count).for_each(|seq| add(&mut machine, seq));
        machine
    }

    fn add(machine: &mut StateMachine, seq: u64) {
        machine.time = machine.time.max(Time(seq * PAUSE_MS));
        let kind = if seq % 2 == 1 { "odd" } else { "even" }.to_owned();
        let padding = if seq.is_multiple_of(10) && seq > 150 { 20_000 } else { 0 };
        publish(machine, TENANT, Event::Other { kind, data: format!("{seq:<padding$}") });
    }

    fn all() -> Query {
        Query {
            after: 0,
            since: None,
            types: Vec::new(),
            limit: 0,
            bytes_max: 30_000,
            ascending: true,
        }
    }

    /// The numbers of all pages. Each event must have its number as its data.
    fn read(machine: &StateMachine, mut query: Query) -> Vec<u64> {
        let mut numbers = Vec::new();
        loop {
            let page = machine.feed.page(TENANT, &query, 37);
            for (seq, entry) in page.entries {
                let Event::Other { data, .. } = entry.event else { panic!("{entry:?}") };
                assert_eq!(data.trim(), seq.to_string());
                numbers.push(seq);
            }
            if !page.has_more {
                return numbers;
            }
            query.after = page.position;
        }
    }

    #[test]
    fn pages_have_each_selected_event_once_in_both_directions() {
        let machine = feed(300);
        for after in [0, 1, 63, 64, 65, 159, 160, 299, 300] {
            assert_eq!(read(&machine, Query { after, ..all() }), Vec::from_iter(after + 1..=300));
            let back = Query { after, ascending: false, ..all() };
            assert_eq!(read(&machine, back), Vec::from_iter((1..after).rev()));
            let since = Query { since: Some(Time(after * PAUSE_MS + 1)), ..all() };
            assert_eq!(read(&machine, since.clone()), Vec::from_iter(after + 1..=300));
            let back = Query { after: u64::MAX, ascending: false, ..since };
            assert_eq!(read(&machine, back), Vec::from_iter((after + 1..=300).rev()));
        }
        let odd = Query { types: vec!["odd".to_owned()], ..all() };
        assert_eq!(read(&machine, odd), Vec::from_iter((1..=300).step_by(2)));
        assert_eq!(machine.feed.page(TenantId(8), &all(), 10), Page::default());
    }

    #[test]
    fn old_events_are_dropped_and_the_numbers_go_on() {
        for dropped in [1, 63, 64, 65, 128, 129, 130] {
            let mut machine = feed(130);
            assert_eq!(machine.timers.next_due(), Some(Time(PAUSE_MS + RETENTION_DAYS * DAY_MS)));
            machine.time = Time(dropped * PAUSE_MS + RETENTION_DAYS * DAY_MS);
            drop_old(&mut machine, TENANT);
            assert_eq!(machine.feed.page(TENANT, &all(), 1).dropped, dropped);
            (131..=220).for_each(|seq| add(&mut machine, seq));
            assert_eq!(read(&machine, all()), Vec::from_iter(dropped + 1..=220));
        }
    }

    #[test]
    fn a_restore_skips_numbers_and_names_the_gap_to_a_reader_inside_it() {
        for count in [0, 3, 64] {
            let mut machine = feed(count);
            let now = Time(100 * PAUSE_MS);
            machine.time = now;
            skip(&mut machine, TENANT, BackupId(1));
            let restored = now.0 * EVENTS_PER_MS + 1;
            let page = |machine: &StateMachine, after, ascending| {
                let page = machine.feed.page(TENANT, &Query { after, ascending, ..all() }, 100);
                assert!(!page.has_more);
                (Vec::from_iter(page.entries.iter().map(|(seq, _)| *seq)), page.dropped)
            };
            let numbers = || (1..=count).chain([restored]);
            assert_eq!(page(&machine, 0, true), (numbers().collect(), 0));
            assert_eq!(page(&machine, u64::MAX, false), (numbers().rev().collect(), 0));
            assert_eq!(page(&machine, count, true), (vec![restored], 0));
            assert_eq!(page(&machine, count + 1, true).1, restored - 1);

            machine.time = Time(99 * PAUSE_MS + RETENTION_DAYS * DAY_MS);
            drop_old(&mut machine, TENANT);
            assert_eq!(page(&machine, u64::MAX, false), (vec![restored], count));
            machine.time = machine.time.plus_ms(PAUSE_MS);
            drop_old(&mut machine, TENANT);
            assert_eq!(page(&machine, 0, true), (Vec::new(), restored));
        }
    }

    #[test]
    fn a_feed_beyond_its_size_loses_its_oldest_events() {
        let mut machine = feed(0);
        for _ in 0..300 {
            let event = Event::Other { kind: "k".to_owned(), data: " ".repeat(1 << 20) };
            publish(&mut machine, TENANT, event);
        }
        let Page { dropped, last, .. } = machine.feed.page(TENANT, &all(), 1);
        assert_eq!((dropped, last), (45, 300));
    }

    #[test]
    fn a_shard_keeps_no_events_before_the_upgrade() {
        let mut machine = StateMachine::new(GroupId(1));
        let before = machine.digest();
        add(&mut machine, 0);
        assert_eq!(machine.digest(), before);
    }
}
