//! Remembers the ticks that have run, so that a backfill does not repeat them.
//!
//! A tick covers the time until the next one. So ticks in a row need one span, and an interval that is counted from
//! another start is recognized too. Invariant: the spans are in order and do not touch.

use protocol::Time;
use serde::{Deserialize, Serialize};

use super::timetable::Timetable;

/// Spans that a schedule stores.
const SPANS_MAX: usize = 128;

/// The times whose ticks have run.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Coverage(Vec<Span>);

/// From one time until before another.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Span {
    from: Time,
    to: Time,
}

impl Coverage {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn contains(&self, tick: Time) -> bool {
        self.0.iter().any(|span| (span.from..span.to).contains(&tick))
    }

    /// Leaves the time from `now` on to the ticks of a new timetable.
    pub(super) fn end_at(&mut self, now: Time) {
        self.0.retain(|span| span.from < now);
        if let Some(last) = self.0.last_mut() {
            last.to = last.to.min(now);
        }
    }

    pub(super) fn add(&mut self, tick: Time, timetable: &Timetable) {
        let to = timetable.after(tick).next().unwrap_or_else(|| tick.plus_ms(1));
        let first = self.0.partition_point(|span| span.to < tick);
        let end = self.0.partition_point(|span| span.from <= to);
        let mut joined = Span { from: tick, to };
        for span in self.0.drain(first..end) {
            joined = Span { from: joined.from.min(span.from), to: joined.to.max(span.to) };
        }
        self.0.insert(first, joined);
        if self.0.len() > SPANS_MAX {
            // The oldest goes, unless a backfill is just adding to it.
            self.0.remove(usize::from(first == 0));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::timetable::{CatchUp, Rhythm};
    use super::*;

    fn of(seconds: impl IntoIterator<Item = u64>) -> Coverage {
        let timetable = Timetable {
            rhythm: Rhythm::EveryS(1),
            time_zone: "UTC".to_owned(),
            catch_up: CatchUp::All,
        };
        let mut coverage = Coverage::default();
        for second in seconds {
            coverage.add(Time(second * 1000), &timetable);
        }
        coverage
    }

    #[test]
    fn a_missed_tick_leaves_a_gap_until_it_has_run() {
        let coverage = of([1, 2, 4]);
        let found = [999, 1000, 2500, 3000, 4000, 5000].map(|ms| coverage.contains(Time(ms)));
        assert_eq!(found, [false, true, true, false, true, false]);
        assert_eq!(of([1, 2, 4, 3, 2]).0.len(), 1);
    }

    #[test]
    fn old_spans_make_room_for_an_older_backfill() {
        let coverage = of((10..1000).step_by(2).chain([1, 2]));
        assert_eq!(coverage.0.len(), SPANS_MAX);
        assert_eq!(
            [1000, 10_000, 998_000].map(|ms| coverage.contains(Time(ms))),
            [true, false, true]
        );
    }
}
