//! The address policy of outbound requests. It allows public addresses and those that the operator names.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::LazyLock;

use ipnet::IpNet;
use serde::Deserialize;

/// Ranges that are not globally reachable, by the special-purpose registries of IANA, and multicast. Of IPv6, only
/// `2000::/3` is public at all. `168.63.129.16` is the platform service of Azure.
const SPECIAL: &str = "0.0.0.0/8 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 168.63.129.16/32 169.254.0.0/16 172.16.0.0/12 \
    192.0.0.0/24 192.0.2.0/24 192.88.99.0/24 192.168.0.0/16 198.18.0.0/15 198.51.100.0/24 203.0.113.0/24 224.0.0.0/3 \
    ::/3 4000::/2 8000::/1 2001::/23 2001:db8::/32 2002::/16 3fff::/20";

/// The setting `fetch.allow`: `address[/bits][:port]`, separated by commas. An IPv6 address with a port is in brackets.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(try_from = "String")]
pub struct AllowList(Vec<(IpNet, Option<u16>)>);

impl TryFrom<String> for AllowList {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let entries = text.split(',').map(str::trim).filter(|entry| !entry.is_empty());
        let parse =
            |text| entry(text).ok_or_else(|| format!("{text:?} is not address[/bits][:port]"));
        entries.map(parse).collect::<Result<_, _>>().map(Self)
    }
}

impl AllowList {
    pub(super) fn permits(&self, address: SocketAddr) -> bool {
        let names = |(net, port): &(IpNet, Option<u16>)| {
            net.contains(&address.ip()) && port.is_none_or(|port| port == address.port())
        };
        is_public(address.ip()) || self.0.iter().any(names)
    }
}

fn entry(text: &str) -> Option<(IpNet, Option<u16>)> {
    let net =
        |text: &str| text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from));
    if let Some(net) = net(text) {
        return Some((net, None));
    }
    let (address, port) = text.rsplit_once(':')?;
    Some((net(&address.replace(['[', ']'], ""))?, Some(port.parse().ok()?)))
}

fn is_public(address: IpAddr) -> bool {
    static RANGES: LazyLock<Vec<IpNet>> = LazyLock::new(|| {
        let parse =
            |range: &str| range.parse().unwrap_or_else(|_| unreachable!("{range} is no range"));
        SPECIAL.split_whitespace().map(parse).collect()
    });
    match address {
        // NAT64 forwards to the IPv4 address in the last bytes.
        IpAddr::V6(address) if address.segments()[..6] == [0x64, 0xff9b, 0, 0, 0, 0] => {
            is_public(Ipv4Addr::from_bits(address.to_bits() as u32).into())
        }
        IpAddr::V4(_) | IpAddr::V6(_) => !RANGES.iter().any(|range| range.contains(&address)),
    }
}
