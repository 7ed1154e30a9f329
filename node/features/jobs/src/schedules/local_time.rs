//! Gives `croner` the embedded time zones of the node. Its own support is for another version of `jiff`.

use std::cmp::Ordering;

use croner::{CivilDate, CivilDateTime, CivilTime, CronDateTime, CronError, Resolution, Weekday};
use jiff::{SignedDuration, Zoned, civil};

/// A time with its zone, in the form that `croner` computes with.
#[derive(Clone)]
pub(super) struct LocalTime(pub(super) Zoned);

impl CronDateTime for LocalTime {
    fn to_civil(&self) -> CivilDateTime {
        let Self(at) = self;
        let [month, day, hour, minute, second] =
            [at.month(), at.day(), at.hour(), at.minute(), at.second()].map(|part| part as u32);
        let date = CivilDate::from_parts_unchecked(at.year().into(), month, day);
        CivilDateTime::new(date, CivilTime::from_parts_unchecked(hour, minute, second))
    }

    fn civil_weekday(&self) -> Weekday {
        Weekday::from_days_from_sunday(self.0.weekday().since(civil::Weekday::Sunday) as u32)
    }

    fn resolve_civil(&self, at: CivilDateTime) -> Result<Resolution<Self>, CronError> {
        let [month, day, hour, minute, second] =
            [at.month(), at.day(), at.hour(), at.minute(), at.second()].map(|part| part as i8);
        let resolve = || {
            let wanted =
                civil::DateTime::new(at.year() as i16, month, day, hour, minute, second, 0)?;
            let moments = || self.0.time_zone().to_ambiguous_zoned(wanted);
            Ok(match (moments().earlier()?, moments().later()?) {
                (first, _) if first.datetime() != wanted => Resolution::Gap,
                (first, second) if first == second => Resolution::Single(Self(first)),
                (first, second) => Resolution::Ambiguous(Self(first), Self(second)),
            })
        };
        resolve().map_err(|_: jiff::Error| CronError::InvalidDate)
    }

    fn checked_add_seconds(&self, seconds: i64) -> Option<Self> {
        Some(Self(self.0.checked_add(SignedDuration::from_secs(seconds)).ok()?))
    }

    fn cmp_instant(&self, other: &Self) -> Ordering {
        self.0.cmp(&other.0)
    }
}
