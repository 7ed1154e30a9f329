//! Reads the time for which a server asks its client to wait.

use std::time::Duration;

use jiff::fmt::rfc2822::DateTimeParser;
use protocol::Time;

/// The longest `Retry-After` for which a delivery or a job waits.
pub const RETRY_AFTER_MAX: Duration = Duration::from_secs(3600);

/// The `Retry-After` of a response, in seconds or as a date. A date counts from the `Date` of the response if there is
/// one, because the clock of the server may be wrong.
pub(super) fn retry_after(headers: &http::HeaderMap, now: Time) -> Option<Duration> {
    let header = |name: &str| Some(headers.get(name)?.to_str().ok()?.trim());
    let value = header("retry-after").filter(|value| !value.is_empty())?;
    if value.bytes().all(|byte| byte.is_ascii_digit()) {
        return Some(Duration::from_secs(value.parse().unwrap_or(u64::MAX)));
    }
    let sent = header("date").and_then(time).unwrap_or(now);
    Some(Duration::from_millis(time(value)?.0.saturating_sub(sent.0)))
}

fn time(date: &str) -> Option<Time> {
    let timestamp = DateTimeParser::new().parse_timestamp(date).ok()?;
    timestamp.as_millisecond().try_into().ok().map(Time)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_is_a_number_or_a_date_on_the_clock_of_the_server() {
        let noon = "Thu, 01 Jan 1970 12:00:00 GMT";
        for (value, date, wait_s) in [
            ("120", "", Some(120)),
            ("99999999999999999999999", "", Some(u64::MAX)),
            (noon, "", Some(43_140)),
            (noon, "Thu, 01 Jan 1970 11:59:30 GMT", Some(30)),
            (noon, "Thu, 01 Jan 1970 13:00:00 GMT", Some(0)),
            ("-1", "", None),
            ("", "", None),
        ] {
            let mut headers = http::HeaderMap::new();
            headers.insert("retry-after", value.parse().unwrap());
            headers.insert("date", date.parse().unwrap());
            let wait = retry_after(&headers, Time(60_000));
            assert_eq!(wait, wait_s.map(Duration::from_secs), "{value} at {date}");
        }
    }
}
