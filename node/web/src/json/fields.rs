//! Fields that the bodies of several features have.

use base::calendar;
use protocol::addresses::{AddressRange, Addresses, RANGES_MAX};
use protocol::jobs::Priority;
use protocol::{Name, Time};

use super::Item;

/// The priorities of jobs by name.
pub fn priorities() -> [(&'static str, Priority); 4] {
    let all = [Priority::Low, Priority::Normal, Priority::High, Priority::Urgent];
    all.map(|priority| (priority.name(), priority))
}

/// A time in the future, in RFC 3339.
pub fn future(text: &str) -> Result<Time, &'static str> {
    let at: jiff::Timestamp =
        text.parse().map_err(|_| "must be a time like 2027-01-31T12:00:00Z")?;
    let at = u64::try_from(at.as_millisecond()).map_or_else(|_| Time::default(), Time);
    if at > base::clock::now() { Ok(at) } else { Err("must be in the future") }
}

/// A list of addresses and ranges from which requests are allowed.
pub fn ip_allow(item: Item<'_, '_>) -> Option<Addresses> {
    let item = item.about("Addresses and ranges from which requests are allowed; empty: all");
    let ranges = item
        .list(0..=RANGES_MAX, |range| range.example("192.0.2.0/24").parsed(AddressRange::parse));
    ranges.map(Addresses)
}

/// The name of a time zone.
pub fn zone(item: Item<'_, '_>) -> Option<Name> {
    item.example("Europe/Berlin").parsed(|text| {
        let name = Name::parse(text).map_err(|error| error.to_string())?;
        let known = calendar::is_zone(&name);
        known.then_some(name).ok_or_else(|| "must be a time zone like Europe/Berlin".to_owned())
    })
}
