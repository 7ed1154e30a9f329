//! Computes the ticks of a schedule, which are the times at which its job is due, and decides which overdue ones run.

use std::iter;

use croner::Cron;
use jiff::Timestamp;
use protocol::Time;
use serde::{Deserialize, Serialize};

use super::local_time::LocalTime;

/// A tick that is at most this late runs under every rule. A failover takes less.
const GRACE_MS: u64 = 10_000;
/// Overdue ticks that [`CatchUp::All`] runs.
const CATCH_UP_MAX: usize = 100;
/// Ticks that one step counts. The next step continues after them.
const COUNTED_MAX: usize = 10_000;
const CRON_BYTES_MAX: usize = 200;

/// The settings that determine the ticks of a schedule.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Timetable {
    pub(super) rhythm: Rhythm,
    pub(super) time_zone: String,
    pub(super) catch_up: CatchUp,
}

/// A cron expression, or an interval in seconds.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Rhythm {
    Cron(String),
    EveryS(u64),
}

impl Rhythm {
    pub(super) fn cron(text: &str) -> Result<Self, String> {
        if text.len() > CRON_BYTES_MAX || !text.is_ascii() {
            return Err(format!("must have at most {CRON_BYTES_MAX} ASCII characters"));
        }
        text.parse::<Cron>().map_err(|error| format!("must be a cron expression: {error}"))?;
        Ok(Self::Cron(text.to_owned()))
    }
}

/// The overdue ticks that still run.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) enum CatchUp {
    None,
    Last,
    All,
}

impl CatchUp {
    pub(super) const NAMES: [(&str, Self); 3] =
        [("none", Self::None), ("last", Self::Last), ("all", Self::All)];
}

impl Timetable {
    /// The ticks after a time. An interval counts from it.
    pub(super) fn after(&self, time: Time) -> Box<dyn Iterator<Item = Time> + '_> {
        let cron = match &self.rhythm {
            Rhythm::EveryS(s) => {
                return Box::new((1..).map(move |tick| time.plus_ms(tick * s * 1000)));
            }
            Rhythm::Cron(text) => text.parse::<Cron>().ok(),
        };
        let next = move |last: &Time| {
            let local =
                Timestamp::from_second((last.0 / 1000) as i64).ok()?.in_tz(&self.time_zone).ok()?;
            let LocalTime(next) =
                cron.as_ref()?.find_next_occurrence(&LocalTime(local), false).ok()?;
            Some(Time(next.timestamp().as_millisecond().try_into().ok()?))
                .filter(|next| next > last)
        };
        Box::new(iter::successors(Some(time), next).skip(1))
    }

    /// The number of ticks from `due` on that get no job.
    pub(super) fn missed(&self, due: Time, now: Time) -> usize {
        if now.ms_since(due) <= GRACE_MS {
            return 0;
        }
        let overdue = 1 + self.after(due).take_while(|&tick| tick <= now).take(COUNTED_MAX).count();
        match self.catch_up {
            CatchUp::None => overdue,
            CatchUp::Last => overdue - 1,
            CatchUp::All => overdue.saturating_sub(CATCH_UP_MAX),
        }
    }
}

#[cfg(test)]
mod tests {
    use web::query::time;

    use super::*;

    fn in_berlin(rhythm: Rhythm, catch_up: CatchUp) -> Timetable {
        Timetable { rhythm, time_zone: "Europe/Berlin".to_owned(), catch_up }
    }

    #[test]
    fn a_daily_tick_happens_once_when_the_clocks_change() {
        for (cron, after, ticks) in [
            ("30 2 * * *", "2027-03-27T12:00:00.5Z", "28T01:00 29T00:30 30T00:30"),
            ("30 2 * * *", "2027-10-30T12:00:00Z", "31T00:30 01T01:30 02T01:30"),
            ("30 2 * * *", "2027-10-31T01:10:00Z", "01T01:30 02T01:30 03T01:30"),
            ("*/30 * * * *", "2027-10-31T00:30:00Z", "31T01:00 31T01:30 31T02:00"),
            ("0 0 30 2 *", "2027-01-01T00:00:00Z", ""),
        ] {
            let timetable = in_berlin(Rhythm::cron(cron).unwrap(), CatchUp::All);
            let found = timetable.after(time(after).unwrap()).take(3);
            let found: Vec<_> = found.map(|tick| tick.to_string()[8..16].to_owned()).collect();
            assert_eq!(found.join(" "), ticks, "{cron} after {after}");
        }
    }

    #[test]
    fn the_rule_decides_only_after_the_grace() {
        let missed = |now| {
            CatchUp::NAMES
                .map(|(_, rule)| in_berlin(Rhythm::EveryS(2), rule).missed(Time(0), Time(now)))
        };
        assert_eq!([10_000, 10_001, 400_000].map(missed), [[0, 0, 0], [6, 5, 0], [201, 200, 101]]);
    }
}
