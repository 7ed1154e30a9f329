//! Reads the times of logs, and supplies the zone and the year that they leave out.

use jiff::Timestamp;
use jiff::civil::{self, Date, DateTime};
use jiff::tz::{Offset, TimeZone};
use protocol::Time;
use serde_json::Value;

use super::measurements::number;

pub(super) const DAY_MS: u64 = 86_400_000;
pub(super) const BAD_TIME: &str = "must be a time like 2027-01-31T12:00:00Z";
const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
/// The years 2000 to 2099. The range is narrow enough to tell the unit of a number.
const EPOCH_MS: std::ops::Range<f64> = 946_684_800e3..4_102_444_800e3;
/// Lines may be out of order by so much.
const DISORDER_MS: u64 = 600_000;
const LEAP_YEARS_APART_MAX: i16 = 8;

/// A time that the data gives.
#[derive(Clone, Copy, Debug)]
pub(super) enum Stamp {
    Exact(Time),
    /// It had no offset, so it is wrong if the zone is.
    Local(Time),
}

/// The present time, and the zone of a log.
#[derive(Debug)]
pub(super) struct Clock {
    pub(super) now: Time,
    /// The time of the line before.
    pub(super) previous: Option<Time>,
    zone: TimeZone,
    year_of_tomorrow: i16,
}

impl Clock {
    pub(super) fn new(zone: TimeZone, now: Time) -> Self {
        let tomorrow = Timestamp::from_millisecond(now.plus_ms(DAY_MS).0.cast_signed());
        let year_of_tomorrow = zone.to_datetime(tomorrow.unwrap_or_default()).year();
        Self { now, previous: None, zone, year_of_tomorrow }
    }

    pub(super) fn of_value(&self, value: &Value) -> Option<Stamp> {
        let Some(number) = number(value) else {
            let text = value.as_str()?;
            let exact = || time(text.parse().ok()?).map(Stamp::Exact);
            // Tables often have only the day or the minute.
            let coarse = || self.local(text.parse().ok()?).map(Stamp::Local);
            return self.of_text(text).or_else(exact).or_else(coarse);
        };
        let candidates = [number * 1e3, number, number / 1e3, number / 1e6];
        let ms = candidates.into_iter().find(|ms| EPOCH_MS.contains(ms))?;
        Some(Stamp::Exact(Time(ms.round() as u64)))
    }

    pub(super) fn of_text(&self, mut text: &str) -> Option<Stamp> {
        self.take(&mut text).filter(|_| text.is_empty())
    }

    /// Removes a time from the start of a text, which is unchanged if it has none.
    pub(super) fn take(&self, text: &mut &str) -> Option<Stamp> {
        for form in [Self::syslog, Self::iso, Self::common_log, Self::ctime, Self::journal] {
            let mut cursor = Cursor(text);
            if let Some(stamp) = form(self, &mut cursor) {
                *text = cursor.0;
                return Some(stamp);
            }
        }
        None
    }

    /// `Mar  2 10:00:00`
    fn syslog(&self, cursor: &mut Cursor<'_>) -> Option<Stamp> {
        let month = cursor.month()?;
        let day = cursor.padded_day()?;
        let of_day = cursor.skip(" ")?.time_of_day()?;
        (0..=LEAP_YEARS_APART_MAX)
            .filter_map(|back| Date::new(self.year_of_tomorrow - back, month, day).ok())
            .filter_map(|date| self.local(date.to_datetime(of_day)))
            .find(|at| *at <= self.now.plus_ms(DAY_MS))
            .map(Stamp::Local)
    }

    /// `2026-03-02T10:00:00+01:00`, or nginx's `2026/03/02 10:00:00`
    fn iso(&self, cursor: &mut Cursor<'_>) -> Option<Stamp> {
        let year = cursor.digits(4)?;
        let month = cursor.skip("-/")?.digits(2)?;
        let day = cursor.skip("-/")?.digits(2)?;
        let of_day = cursor.skip("T ")?.time_of_day()?;
        self.with_offset(Date::new(year, month, day).ok()?.to_datetime(of_day), cursor)
    }

    /// `02/Mar/2026:10:00:00 +0100`
    fn common_log(&self, cursor: &mut Cursor<'_>) -> Option<Stamp> {
        let day = cursor.digits(2)?;
        let month = cursor.skip("/")?.month()?;
        let year = cursor.skip("/")?.digits(4)?;
        let of_day = cursor.skip(": ")?.time_of_day()?;
        self.with_offset(Date::new(year, month, day).ok()?.to_datetime(of_day), cursor)
    }

    /// `Mon Mar 02 10:00:00.123456 2026`
    fn ctime(&self, cursor: &mut Cursor<'_>) -> Option<Stamp> {
        cursor.0 = cursor.0.get("Mon".len()..)?;
        let month = cursor.skip(" ")?.month()?;
        let day = cursor.padded_day()?;
        let of_day = cursor.skip(" ")?.time_of_day()?;
        let year = cursor.skip(" ")?.digits(4)?;
        self.with_offset(Date::new(year, month, day).ok()?.to_datetime(of_day), cursor)
    }

    /// `Mon 2026-03-02 10:00:00 UTC`
    fn journal(&self, cursor: &mut Cursor<'_>) -> Option<Stamp> {
        cursor.0 = cursor.0.get("Mon".len()..)?;
        self.iso(cursor.skip(" ")?)
    }

    fn with_offset(&self, civil: DateTime, cursor: &mut Cursor<'_>) -> Option<Stamp> {
        let mut ahead = Cursor(cursor.0);
        let Some(offset) = ahead.offset() else {
            return self.local(civil).map(Stamp::Local);
        };
        *cursor = ahead;
        time(offset.to_timestamp(civil).ok()?).map(Stamp::Exact)
    }

    /// The end of summer time repeats an hour, and only the order of the lines tells which one is meant.
    fn local(&self, civil: DateTime) -> Option<Time> {
        let first = time(self.zone.to_timestamp(civil).ok()?)?;
        if self.previous.is_none_or(|previous| previous.ms_since(first) <= DISORDER_MS) {
            return Some(first);
        }
        time(self.zone.to_ambiguous_timestamp(civil).later().ok()?)
    }
}

fn time(timestamp: Timestamp) -> Option<Time> {
    timestamp.as_millisecond().try_into().ok().map(Time)
}

/// The unread rest of a text. `strptime` would allocate an error for each form that a line does not have.
struct Cursor<'a>(&'a str);

impl Cursor<'_> {
    fn skip(&mut self, one_of: &str) -> Option<&mut Self> {
        self.0 = self.0.strip_prefix(|first| one_of.contains(first))?;
        Some(self)
    }

    fn digits<T: std::str::FromStr>(&mut self, count: usize) -> Option<T> {
        let (digits, rest) = self.0.split_at_checked(count)?;
        if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        self.0 = rest;
        digits.parse().ok()
    }

    fn month(&mut self) -> Option<i8> {
        let (name, rest) = self.0.split_at_checked(3)?;
        self.0 = rest;
        MONTHS.iter().position(|month| *month == name).map(|index| index as i8 + 1)
    }

    fn padded_day(&mut self) -> Option<i8> {
        self.skip(" ")?.skip(" ");
        self.digits(2).or_else(|| self.digits(1))
    }

    fn time_of_day(&mut self) -> Option<civil::Time> {
        let hour = self.digits(2)?;
        let minute = self.skip(":")?.digits(2)?;
        let second = self.skip(":")?.digits(2)?;
        let mut nanoseconds = 0;
        if self.skip(".,").is_some() {
            let mut unit = 100_000_000;
            while let Some(digit) = self.digits::<i32>(1) {
                nanoseconds += digit * unit;
                unit /= 10;
            }
        }
        civil::Time::new(hour, minute, if second == 60 { 59 } else { second }, nanoseconds).ok()
    }

    fn offset(&mut self) -> Option<Offset> {
        if let Some(rest) = self.0.strip_prefix('Z').or_else(|| self.0.strip_prefix(" UTC")) {
            self.0 = rest;
            return Some(Offset::UTC);
        }
        self.skip(" ");
        let sign = if self.0.starts_with('-') { -1 } else { 1 };
        let hours: i32 = self.skip("+-")?.digits(2)?;
        self.skip(":");
        let minutes: i32 = self.digits(2)?;
        Offset::from_seconds(sign * (hours * 3600 + minutes * 60)).ok()
    }
}
