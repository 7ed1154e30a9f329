//! Lists of IP addresses and ranges, such as those from which an API key may be used.

use std::net::IpAddr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

/// Most ranges in the list of a tenant or an API key.
pub const RANGES_MAX: usize = 100;

/// The text is no range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("must be an IP address, or a range such as 192.0.2.0/24")]
pub struct BadRange;

/// One address, or all addresses with a prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct AddressRange(IpNet);

impl AddressRange {
    /// Reads `address[/bits]`.
    pub fn parse(text: &str) -> Result<Self, BadRange> {
        let single = |address: IpAddr| IpNet::from(address.to_canonical());
        let net = text.parse::<IpNet>().or_else(|_| text.parse().map(single));
        net.map(|net| Self(net.trunc())).map_err(|_| BadRange)
    }
}

impl std::fmt::Display for AddressRange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.0.prefix_len() == self.0.max_prefix_len() {
            return self.0.addr().fmt(f);
        }
        self.0.fmt(f)
    }
}

impl TryFrom<String> for AddressRange {
    type Error = BadRange;

    fn try_from(text: String) -> Result<Self, BadRange> {
        Self::parse(&text)
    }
}

impl From<AddressRange> for String {
    fn from(range: AddressRange) -> Self {
        range.to_string()
    }
}

/// A list of ranges.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Addresses(pub Vec<AddressRange>);

impl Addresses {
    /// Reads ranges that commas separate, as settings have them.
    pub fn parse(text: &str) -> Result<Self, BadRange> {
        let ranges = text.split(',').map(str::trim).filter(|range| !range.is_empty());
        ranges.map(AddressRange::parse).collect::<Result<_, _>>().map(Self)
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a range has the address. A socket for both versions reports an IPv4 client in the form of IPv6.
    #[must_use]
    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.iter().any(|range| range.0.contains(&address.to_canonical()))
    }

    /// Whether the list, as an `ip_allow`, lets a client in. An empty list restricts nothing.
    #[must_use]
    pub fn allows(&self, address: Option<IpAddr>) -> bool {
        self.is_empty() || address.is_some_and(|address| self.contains(address))
    }

    /// Whether the list, as an `ip_allow`, lets in every client that `other` lets in.
    #[must_use]
    pub fn covers(&self, other: &Self) -> bool {
        let has = |inner: &AddressRange| self.0.iter().any(|outer| outer.0.contains(&inner.0));
        self.is_empty() || (!other.is_empty() && other.0.iter().all(has))
    }

    /// The ranges as the API shows them.
    #[must_use]
    pub fn texts(&self) -> Vec<String> {
        self.0.iter().map(AddressRange::to_string).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(text: &str) -> Addresses {
        Addresses::parse(text).unwrap()
    }

    #[test]
    fn a_list_allows_its_ranges_in_both_forms_of_an_address() {
        let allows = |text: &str| list("192.0.2.0/24, 2001:db8::1").allows(text.parse().ok());
        let asked = ["192.0.2.9", "::ffff:192.0.2.9", "2001:db8::1", "192.0.3.1", "unknown"];
        assert_eq!(asked.map(allows), [true, true, true, false, false]);
    }

    #[test]
    fn a_list_covers_only_narrower_lists() {
        let covers = |text| list("10.0.0.0/8").covers(&list(text));
        let asked = ["10.1.0.0/16,10.2.3.4", "10.0.0.0/7", "10.0.0.1,11.0.0.1", ""];
        assert_eq!(asked.map(covers), [true, false, false, false]);
    }
}
