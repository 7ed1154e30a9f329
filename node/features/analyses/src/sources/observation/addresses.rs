//! Reads the addresses of clients, also behind proxies.

use std::net::{IpAddr, SocketAddr};

/// An address, with or without brackets, a port or the name of an interface.
pub(super) fn parse(text: &str) -> Option<IpAddr> {
    let bare = text.trim().trim_start_matches('[').split([']', '%']).next()?;
    let address = bare.parse().or_else(|_| bare.parse().map(|socket: SocketAddr| socket.ip()));
    Some(address.ok()?.to_canonical())
}

/// The client of a request. A client can write the left part of `X-Forwarded-For`, and all of it unless the peer is
/// a proxy.
pub(super) fn client(peer: IpAddr, forwarded_for: &str) -> IpAddr {
    if !is_private(peer) {
        return peer;
    }
    let hops = forwarded_for.rsplit([',', ' ', '(', ')']).filter(|hop| !hop.is_empty());
    hops.map_while(parse).find(|hop| !is_private(*hop)).unwrap_or(peer)
}

fn is_private(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(v4) => v4.is_private() || v4.is_loopback() || v4.is_link_local(),
        IpAddr::V6(v6) => v6.is_unique_local() || v6.is_loopback() || v6.is_unicast_link_local(),
    }
}
