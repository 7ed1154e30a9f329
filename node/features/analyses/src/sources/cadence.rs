//! Learns the usual pauses of a source, to tell when it has fallen silent. The second longest pause sets the limit,
//! so one outage changes nothing, and nights and weekends are learned when they recur.

use std::cmp::Reverse;

use protocol::Time;
use serde::{Deserialize, Serialize};

const DAY_MS: u64 = 86_400_000;
const PAUSES_MIN: u8 = 30;
const LIMIT_MS_MIN: u64 = 5 * 60_000;
/// The limit is this many times the second longest pause.
const PAUSE_FACTOR: u64 = 3;
/// The first limit needs times that span it this often.
const SPAN_FACTOR: u64 = 4;

/// The long pauses between the times of a source.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Cadence {
    last: Time,
    /// Counts up to 255.
    pauses: u8,
    /// The sum of the pauses, each cut to the limit. An outage thus neither ends the learning nor ages other pauses.
    span_ms: u64,
    is_learned: bool,
    /// Longest first. The last two take over when the first expire.
    longest: [Pause; 4],
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Pause {
    ms: u64,
    /// The `span_ms` at which the pause is forgotten.
    until_ms: u64,
}

impl Cadence {
    /// Learns a time, if it is later than the last.
    pub(crate) fn observe(&mut self, at: Time) {
        if at <= self.last {
            return;
        }
        let before = std::mem::replace(&mut self.last, at);
        if before == Time::default() {
            return;
        }
        let pause_ms = at.ms_since(before);
        self.pauses = self.pauses.saturating_add(1);
        self.span_ms += pause_ms.min(self.tentative_limit_ms());
        self.remember(pause_ms);
        self.is_learned |=
            self.pauses >= PAUSES_MIN && self.span_ms / SPAN_FACTOR >= self.tentative_limit_ms();
    }

    pub(crate) fn last(&self) -> Time {
        self.last
    }

    /// The pause that counts as silence, or `None` until enough is known.
    pub(crate) fn limit_ms(&self) -> Option<u64> {
        self.is_learned.then(|| self.tentative_limit_ms())
    }

    fn tentative_limit_ms(&self) -> u64 {
        self.longest[1].ms.saturating_mul(PAUSE_FACTOR).max(LIMIT_MS_MIN)
    }

    fn remember(&mut self, ms: u64) {
        // A short break is kept for three days, and a weekend for three weeks.
        let kept_ms =
            ms.saturating_mul(100).clamp(3 * DAY_MS, 22 * DAY_MS).max(ms.saturating_mul(8));
        let new = Pause { ms, until_ms: self.span_ms.saturating_add(kept_ms) };
        // One pause at a time is replaced, so that the limit always rests on real pauses.
        let expired = self.longest.iter().position(|pause| pause.until_ms < self.span_ms);
        let shortest = self.longest.len() - 1;
        if expired.is_some() || ms >= self.longest[shortest].ms {
            self.longest[expired.unwrap_or(shortest)] = new;
            self.longest.sort_by_key(|pause| Reverse((pause.ms, pause.until_ms)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 1440;

    /// Observes the minutes, and returns those that end a silence.
    fn silences(cadence: &mut Cadence, minutes: impl IntoIterator<Item = u64>) -> Vec<u64> {
        let mut found = Vec::new();
        for minute in minutes {
            let at = Time::of_day(20_000).plus_ms(minute * 60_000);
            if cadence.limit_ms().is_some_and(|limit| at.ms_since(cadence.last()) > limit) {
                found.push(minute);
            }
            cadence.observe(at);
        }
        found
    }

    #[test]
    fn a_limit_needs_thirty_pauses_and_ignores_late_times() {
        for (pause, limit) in [(1, 5), (5, 15), (60, 180), (30 * DAY, 90 * DAY)] {
            let mut cadence = Cadence::default();
            silences(&mut cadence, (0..30).flat_map(|step| [step * pause, step * pause, 0]));
            assert_eq!(cadence.limit_ms(), None);
            assert!(silences(&mut cadence, (30..200).map(|step| step * pause)).is_empty());
            assert_eq!(cadence.limit_ms(), Some(limit * 60_000));
        }
    }

    #[test]
    fn a_burst_and_one_long_pause_set_no_limit() {
        let mut cadence = Cadence::default();
        (1..1000).chain([DAY_MS]).for_each(|ms| cadence.observe(Time(ms)));
        assert_eq!(cadence.limit_ms(), None);
    }

    #[test]
    fn one_outage_leaves_the_limit_and_two_are_forgotten() {
        let mut cadence = Cadence::default();
        let minutes = (0..100).chain(5000..5100).chain(5130..10_000);
        assert_eq!(silences(&mut cadence, minutes), [5000, 5130]);
        assert_eq!(cadence.limit_ms(), Some(LIMIT_MS_MIN));
    }

    #[test]
    fn nights_and_weekends_are_learned_after_two_of_each() {
        let is_open = |minute: &u64| minute / DAY % 7 < 5 && minute % DAY < 600;
        let found = silences(&mut Cadence::default(), (0..200 * DAY).step_by(10).filter(is_open));
        assert_eq!(found, [DAY, 2 * DAY, 7 * DAY, 14 * DAY]);
    }
}
