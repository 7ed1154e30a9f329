//! Time in the replicated state, in milliseconds. This module reads no clock; the owner adds the time to each
//! command.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Milliseconds since 1970-01-01T00:00:00Z. Text form RFC 3339 UTC with milliseconds and `Z`.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Default,
)]
pub struct Time(pub u64);

/// A calendar month in UTC. Text form `2026-11`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Month {
    pub year: u32,
    /// 1..=12
    pub month: u8,
}

/// Monotonic shard time: milliseconds during which the group had an owner. It follows the owner's monotonic
/// clock and stands still while there is no owner. A change of a wall clock cannot speed it up, so rate
/// limits are never refilled too early.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Default,
)]
pub struct MonotonicTime(pub u64);

/// The time at which the owner proposed a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Default)]
pub struct CommandTime {
    /// Shard time.
    pub time: Time,
    pub monotonic: MonotonicTime,
    /// Offset of the tenant's time zone; UTC if the command concerns no tenant.
    pub offset: Offset,
}

/// Offset of a time zone from UTC, in seconds; positive in the east.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Default)]
pub struct Offset {
    /// Offset at the time of the command.
    pub now_s: i32,
    /// Offset at the end of that day. It differs if the clocks change before.
    pub day_end_s: i32,
    /// Offset at the end of that month.
    pub month_end_s: i32,
}

const MINUTE_MS: u64 = 60_000;
const DAY_MS: u64 = 86_400_000;

/// The text of a day that is counted from 1970-01-01, such as `2026-11-21`.
#[must_use]
pub fn date(day: u64) -> String {
    let (year, month, day) = civil(day);
    format!("{year:04}-{month:02}-{day:02}")
}

/// The UTC time at which clocks with this offset show `local_ms`.
fn utc(local_ms: u64, offset_s: i32) -> Time {
    Time(local_ms.saturating_add_signed(-i64::from(offset_s) * 1000))
}

impl MonotonicTime {
    /// Milliseconds from `earlier` to this; 0 when `earlier` is later.
    #[must_use]
    pub fn ms_since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

impl CommandTime {
    /// The time of a command that concerns neither a tenant nor a limit.
    #[must_use]
    pub fn at(time: Time) -> Self {
        Self { time, ..Self::default() }
    }

    /// The tenant's local time, as if its time zone were UTC.
    #[must_use]
    pub fn local(self) -> Time {
        Time(self.time.0.saturating_add_signed(i64::from(self.offset.now_s) * 1000))
    }

    /// The tenant's calendar month.
    #[must_use]
    pub fn month(self) -> Month {
        self.local().month()
    }

    /// Start of the next month in the tenant's time zone.
    #[must_use]
    pub fn month_ends(self) -> Time {
        utc(self.month().next().start().0, self.offset.month_end_s)
    }

    /// Start of the next day in the tenant's time zone.
    #[must_use]
    pub fn day_ends(self) -> Time {
        utc((self.day() + 1) * DAY_MS, self.offset.day_end_s)
    }

    /// Start of the next minute.
    #[must_use]
    pub fn minute_ends(self) -> Time {
        Time((self.minute() + 1) * MINUTE_MS)
    }

    /// The tenant's calendar day, counted from 1970-01-01.
    #[must_use]
    pub fn day(self) -> u64 {
        self.local().0 / DAY_MS
    }

    /// The minute, counted from 1970-01-01T00:00Z. Minutes are those of UTC: minutes of local time would
    /// repeat when the clocks are set back.
    #[must_use]
    pub fn minute(self) -> u64 {
        self.time.0 / MINUTE_MS
    }
}

impl Time {
    /// The start of this minute.
    #[must_use]
    pub fn to_minute(self) -> Self {
        Self(self.0 / MINUTE_MS * MINUTE_MS)
    }

    /// The moment `ms` milliseconds later; saturates at the end of representable time.
    #[must_use]
    pub fn plus_ms(self, ms: u64) -> Self {
        Self(self.0.saturating_add(ms))
    }

    /// So many times 24 hours later.
    #[must_use]
    pub fn plus_days(self, days: u16) -> Self {
        self.plus_ms(Self::of_day(days.into()).0)
    }

    /// Milliseconds from `earlier` to this; 0 when `earlier` is later.
    #[must_use]
    pub fn ms_since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }

    /// Midnight UTC of a day that is counted from 1970-01-01.
    #[must_use]
    pub fn of_day(day: u64) -> Self {
        Self(day * DAY_MS)
    }

    /// The UTC day that this moment is in, counted from 1970-01-01.
    #[must_use]
    pub fn day(self) -> u64 {
        self.0 / DAY_MS
    }

    /// The UTC month that this moment is in.
    #[must_use]
    pub fn month(self) -> Month {
        let (year, month, _) = civil(self.0 / 86_400_000);
        Month { year, month }
    }
}

impl Month {
    /// The month before.
    #[must_use]
    pub fn previous(self) -> Self {
        match self.month {
            1 => Self { year: self.year - 1, month: 12 },
            month => Self { month: month - 1, ..self },
        }
    }

    /// The month after.
    #[must_use]
    pub fn next(self) -> Self {
        match self.month {
            12 => Self { year: self.year + 1, month: 1 },
            month => Self { month: month + 1, ..self },
        }
    }

    /// The month of a text like `2026-11`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (year, month) = text.split_once('-')?;
        let digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
        if (year.len(), month.len()) != (4, 2) || !digits(year) || !digits(month) {
            return None;
        }
        let found = Self { year: year.parse().ok()?, month: month.parse().ok()? };
        (found.year >= 1970 && (1..=12).contains(&found.month)).then_some(found)
    }

    /// Its days, counted from 1970-01-01.
    #[must_use]
    pub fn days(self) -> std::ops::Range<u64> {
        let next = self.next();
        days_to(self.year, self.month)..days_to(next.year, next.month)
    }

    /// Midnight UTC of its first day.
    #[must_use]
    pub fn start(self) -> Time {
        Time(days_to(self.year, self.month) * 86_400_000)
    }
}

impl fmt::Display for Month {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:04}-{:02}", self.year, self.month)
    }
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (year, month, day) = civil(self.0 / DAY_MS);
        let ms = self.0 % DAY_MS;
        let (hour, minute, second) = (ms / 3_600_000, ms / 60_000 % 60, ms / 1000 % 60);
        // Written without `format!`, because each request needs the time for its audit record and its access
        // log line.
        let mut text = *b"0000-00-00T00:00:00.000Z";
        let parts = [
            (0..4, u64::from(year) % 10_000),
            (5..7, month.into()),
            (8..10, day.into()),
            (11..13, hour),
            (14..16, minute),
            (17..19, second),
            (20..23, ms % 1000),
        ];
        for (digits, mut value) in parts {
            for digit in text[digits].iter_mut().rev() {
                *digit = b'0' + (value % 10) as u8;
                value /= 10;
            }
        }
        if year > 9999 {
            write!(f, "{}", year / 10_000)?;
        }
        f.write_str(std::str::from_utf8(&text).unwrap_or_default())
    }
}

/// Year, month and day of a day number since 1970-01-01. Source: H. Hinnant, "chrono-compatible
/// low-level date algorithms", `civil_from_days`, for days that are not negative.
fn civil(days: u64) -> (u32, u8, u8) {
    let shifted = days + 719_468;
    let era = shifted / 146_097;
    let day_of_era = shifted % 146_097;
    let year_of_era =
        (day_of_era - day_of_era / 1460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let shifted_month = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * shifted_month + 2) / 5 + 1;
    let month = if shifted_month < 10 { shifted_month + 3 } else { shifted_month - 9 };
    let year = year_of_era + era * 400 + u64::from(month <= 2);
    (year as u32, month as u8, day as u8)
}

/// Day number of the first of a month; the inverse of [`civil`], same source.
fn days_to(year: u32, month: u8) -> u64 {
    let year = u64::from(year) - u64::from(month <= 2);
    let era = year / 400;
    let year_of_era = year % 400;
    let shifted_month = u64::from(if month > 2 { month - 3 } else { month + 9 });
    let day_of_year = (153 * shifted_month + 2) / 5;
    let day_of_era = year_of_era * 365 + year_of_era / 4 - year_of_era / 100 + day_of_year;
    era * 146_097 + day_of_era - 719_468
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_moments_read_as_rfc_3339() {
        assert_eq!(Time(0).to_string(), "1970-01-01T00:00:00.000Z");
        assert_eq!(Time(1_709_251_199_999).to_string(), "2024-02-29T23:59:59.999Z");
        assert_eq!(Time(1_795_219_200_123).to_string(), "2026-11-21T00:00:00.123Z");
        assert_eq!(Time(253_402_300_800_007).to_string(), "10000-01-01T00:00:00.007Z");
    }

    #[test]
    fn months_start_where_they_say() {
        let mut month = Time(0).month();
        for _ in 0..2000 {
            assert_eq!(month.start().month(), month);
            assert_eq!(Time(month.next().start().0 - 1).month(), month);
            assert_eq!(month.next().previous(), month);
            assert_eq!(Month::parse(&month.to_string()), Some(month));
            assert_eq!(month.days().end, month.next().days().start);
            assert_eq!(date(month.days().start), format!("{month}-01"));
            month = month.next();
        }
        for wrong in ["", "2026", "2026-1", "2026-13", "2026-00", "1969-12", "+026-01", "2026-011"]
        {
            assert_eq!(Month::parse(wrong), None, "{wrong}");
        }
    }
}
