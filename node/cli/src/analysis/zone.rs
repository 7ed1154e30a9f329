//! The time zone of this machine. `jiff` is built without its own detection.

use std::fs;

use jiff::Timestamp;
use jiff::tz::TimeZone;

const LOCALTIME: &str = "/etc/localtime";

/// An IANA name, or the present offset of a zone without a name. `None` stands for UTC.
pub(super) fn local() -> Option<String> {
    let variable = std::env::var("TZ").ok();
    describe(variable.as_deref().unwrap_or(LOCALTIME).trim_start_matches(':'))
}

/// `setting` is a name, a path or a POSIX rule.
fn describe(setting: &str) -> Option<String> {
    let target = fs::read_link(setting).unwrap_or_else(|_| setting.into());
    let name = target.to_str()?.rsplit("zoneinfo/").next()?;
    // In a container, the file of the host may be mounted over the target of the link.
    let in_file = fs::read(setting).ok().and_then(|bytes| TimeZone::tzif(name, &bytes).ok());
    let named = TimeZone::get(name).ok();
    let zone = in_file.or_else(|| named.clone()).or_else(|| TimeZone::posix(setting).ok())?;
    let now = Timestamp::now();
    if named.is_some_and(|named| named.to_offset(now) == zone.to_offset(now)) {
        return Some(name.to_owned());
    }
    Some(now.to_zoned(zone).strftime("%:z").to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_zone_is_given_by_its_name_or_else_by_its_offset() {
        assert_eq!(describe("Europe/Berlin").as_deref(), Some("Europe/Berlin"));
        assert_eq!(describe("IST-5:30").as_deref(), Some("+05:30"));
        assert_eq!(describe(""), None);
    }
}
