//! Computes the ticks of a schedule, which are the times at which its job is due, and decides which overdue ones run.

use std::iter;

use croner::parser::{CronParser, FixedTimeRule};
use croner::{Cron, CronError};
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
/// The number of values of each field of a cron expression, from the seconds to the weekdays.
const FIELD_VALUES: [u32; 6] = [60, 60, 24, 31, 12, 7];

/// The settings that determine the ticks of a schedule.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Timetable {
    pub(super) rhythm: Rhythm,
    pub(super) time_zone: String,
    pub(super) catch_up: CatchUp,
}

/// A cron expression, or an interval in seconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Rhythm {
    Cron(String),
    EveryS(u64),
}

impl Rhythm {
    pub(super) fn cron(text: &str) -> Result<Self, String> {
        if text.len() > CRON_BYTES_MAX || !text.is_ascii() {
            return Err(format!("must have at most {CRON_BYTES_MAX} ASCII characters"));
        }
        if let Some(step) = oversized_step(text) {
            return Err(format!(
                "has a step of {step}, which is longer than its field; use every_s for such an interval"
            ));
        }
        parse(text).map_err(|error| format!("must be a cron expression: {error}"))?;
        Ok(Self::Cron(text.to_owned()))
    }
}

/// Lists and ranges of times are fixed times too, so each happens once when the clocks change.
fn parse(text: &str) -> Result<Cron, CronError> {
    CronParser::builder().fixed_time_rule(FixedTimeRule::NoWildcard).build().parse(text)
}

/// A step begins again in each hour or day, so `*/90` in the minutes would tick every 60 minutes.
fn oversized_step(text: &str) -> Option<u32> {
    let fields: Vec<_> = text.split_whitespace().collect();
    let has_seconds = fields.len() > 5;
    fields.into_iter().zip(&FIELD_VALUES[usize::from(!has_seconds)..]).find_map(
        |(field, &values)| {
            let mut steps =
                field.split(',').filter_map(|part| part.split_once('/')?.1.parse::<u32>().ok());
            steps.find(|&step| step > values)
        },
    )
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
            Rhythm::Cron(text) => parse(text).ok(),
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

    /// The ticks from one time on and before another. An interval counts from the first time.
    pub(super) fn within(&self, from: Time, to: Time) -> impl Iterator<Item = Time> {
        let lead_ms = if let Rhythm::EveryS(s) = self.rhythm { s * 1000 } else { 1 };
        self.after(Time(from.0.saturating_sub(lead_ms))).take_while(move |&tick| tick < to)
    }

    /// The day of a tick in the time zone of the schedule.
    pub(super) fn date(&self, tick: Time) -> String {
        let local =
            Timestamp::from_millisecond(tick.0 as i64).and_then(|at| at.in_tz(&self.time_zone));
        local.map_or_else(|_| protocol::time::date(tick.day()), |local| local.date().to_string())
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
            ("30 2,14 * * *", "2027-03-27T14:00:00Z", "28T01:00 28T12:30 29T00:30"),
            ("30 2,14 * * *", "2027-10-30T14:00:00Z", "31T00:30 31T13:30 01T01:30"),
            ("0,30 2 * * *", "2027-03-27T14:00:00Z", "28T01:00 29T00:00 29T00:30"),
            ("30 1-3 * * *", "2027-10-30T14:00:00Z", "30T23:30 31T00:30 31T02:30"),
            ("0 0 30 2 *", "2027-01-01T00:00:00Z", ""),
        ] {
            let timetable = in_berlin(Rhythm::cron(cron).unwrap(), CatchUp::All);
            let found = timetable.after(time(after).unwrap()).take(3);
            let found: Vec<_> = found.map(|tick| tick.to_string()[8..16].to_owned()).collect();
            assert_eq!(found.join(" "), ticks, "{cron} after {after}");
        }
    }

    #[test]
    fn weekdays_count_from_sunday_and_either_field_selects_a_day() {
        // 1 March 2027 is a Monday.
        for (cron, days) in
            [("0 0 12 ? * 2", "02 09 16 23 30"), ("0 12 */2 * MON", "01 03 05 07 08")]
        {
            let timetable = in_berlin(Rhythm::cron(cron).unwrap(), CatchUp::All);
            let found = timetable.after(time("2027-03-01T00:00:00Z").unwrap()).take(5);
            let found: Vec<_> = found.map(|tick| tick.to_string()[8..10].to_owned()).collect();
            assert_eq!(found.join(" "), days, "{cron}");
        }
    }

    #[test]
    fn a_step_beyond_its_field_is_refused_but_a_stored_one_still_ticks() {
        for cron in ["*/90 * * * *", "0 */36 * * *", "5,0-59/61 * * * * *", "0 0 */45 * *"] {
            assert!(Rhythm::cron(cron).unwrap_err().contains("every_s"), "{cron}");
        }
        for cron in ["*/60 */24 * * *", "0 */45 * * * *", "@daily"] {
            assert!(Rhythm::cron(cron).is_ok(), "{cron}");
        }
        let stored = in_berlin(Rhythm::Cron("*/90 * * * *".to_owned()), CatchUp::All);
        assert_eq!(stored.after(Time(0)).next(), Some(Time(3_600_000)));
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
