//! The address of a client behind trusted proxies.
//!
//! Each proxy appends its peer to a header, and the client may have written everything before that. So a header is read
//! from its end, and only up to the first address that is no trusted proxy.

use std::net::IpAddr;

use axum::http::HeaderMap;
use protocol::addresses::Addresses;

/// A header in which proxies name their peers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ForwardingHeader {
    /// RFC 7239.
    Forwarded,
    XForwardedFor,
}

/// The proxies whose headers a node believes.
#[derive(Debug, Default)]
pub struct Proxies {
    pub trusted: Addresses,
    /// The header that the proxies write; `None` if it may be either.
    pub header: Option<ForwardingHeader>,
}

/// The peer of one proxy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Hop {
    At(IpAddr),
    /// `unknown`, an obfuscated name, or a text that cannot be read.
    Hidden,
}

impl Proxies {
    /// The address of the client of a request that `peer` has sent.
    pub(super) fn client(&self, peer: IpAddr, headers: &HeaderMap) -> Option<IpAddr> {
        let peer = peer.to_canonical();
        if !self.trusted.contains(peer) {
            return Some(peer);
        }
        let standard = self.named_in(ForwardingHeader::Forwarded, headers);
        let customary = self.named_in(ForwardingHeader::XForwardedFor, headers);
        // Most proxies write one header and pass the other on, so the client has forged one of two that differ.
        if standard.zip(customary).is_some_and(|(standard, customary)| standard != customary) {
            return None;
        }
        match standard.or(customary) {
            Some(Hop::At(address)) => Some(address),
            Some(Hop::Hidden) => None,
            None => Some(peer),
        }
    }

    /// The last hop that is no trusted proxy, or else the first hop.
    fn named_in(&self, header: ForwardingHeader, headers: &HeaderMap) -> Option<Hop> {
        if self.header.is_some_and(|written| written != header) {
            return None;
        }
        let lines = headers.get_all(header.name()).into_iter().rev();
        let elements = lines.flat_map(|line| from_the_end(line.as_bytes(), b','));
        let mut client = None;
        for hop in elements.map_while(|element| header.hop(element)) {
            client = Some(hop);
            if !matches!(hop, Hop::At(address) if self.trusted.contains(address)) {
                break;
            }
        }
        client
    }
}

impl ForwardingHeader {
    fn name(self) -> &'static str {
        match self {
            Self::Forwarded => "forwarded",
            Self::XForwardedFor => "x-forwarded-for",
        }
    }

    /// The hop of one element of the list; `None` if the element has only other facts, such as `proto=https`.
    fn hop(self, element: &[u8]) -> Option<Hop> {
        // Read from the end, an escaped quote would look like the end of its text.
        if element.contains(&b'\\') {
            return Some(Hop::Hidden);
        }
        let node = match self {
            Self::XForwardedFor => element,
            Self::Forwarded => {
                let mut nodes = from_the_end(element, b';').filter_map(|pair| {
                    let (name, node) = pair.split_at_checked("for=".len())?;
                    name.eq_ignore_ascii_case(b"for=").then_some(node)
                });
                let node = nodes.next()?;
                if nodes.next().is_some() {
                    return Some(Hop::Hidden);
                }
                node
            }
        };
        Some(address_of(node).map_or(Hop::Hidden, Hop::At))
    }
}

/// The parts of a list, the last first. A separator between quotes belongs to its part.
fn from_the_end(list: &[u8], separator: u8) -> impl Iterator<Item = &[u8]> {
    let mut is_quoted = false;
    let parts = list.rsplit(move |&byte| {
        is_quoted ^= byte == b'"';
        byte == separator && !is_quoted
    });
    parts.map(<[u8]>::trim_ascii).filter(|part| !part.is_empty())
}

/// Reads an address that may have quotes, brackets and a port.
fn address_of(node: &[u8]) -> Option<IpAddr> {
    let node = std::str::from_utf8(node).ok()?.trim_matches('"');
    let without_port = || match node.strip_prefix('[') {
        Some(rest) => rest.split_once(']')?.0.parse().ok(),
        None => node.split_once(':')?.0.parse().ok(),
    };
    node.parse().ok().or_else(without_port).map(|address: IpAddr| address.to_canonical())
}

#[cfg(test)]
mod tests {
    use axum::http::{HeaderName, HeaderValue};

    use super::*;

    fn client_by(header: Option<ForwardingHeader>, peer: &str, lines: &str) -> String {
        let proxies = Proxies { trusted: Addresses::parse("10.0.0.0/8").unwrap(), header };
        let mut headers = HeaderMap::new();
        for line in lines.lines() {
            let (name, value) = line.split_once(": ").unwrap();
            let name: HeaderName = name.parse().unwrap();
            headers.append(name, HeaderValue::from_bytes(value.as_bytes()).unwrap());
        }
        let client = proxies.client(peer.parse().unwrap(), &headers);
        client.map_or_else(|| "unknown".to_owned(), |address| address.to_string())
    }

    fn check(cases: &[(&str, &str)]) {
        for (lines, client) in cases {
            assert_eq!(client_by(None, "::ffff:10.0.0.1", lines), *client, "{lines}");
        }
    }

    #[test]
    fn the_headers_of_other_peers_are_ignored() {
        let lines = "x-forwarded-for: 192.0.2.1\nforwarded: for=192.0.2.1";
        assert_eq!(client_by(None, "198.51.100.1", lines), "198.51.100.1");
    }

    #[test]
    fn the_last_other_address_is_the_client() {
        check(&[
            ("", "10.0.0.1"),
            ("x-forwarded-for: 192.0.2.9, 192.0.2.1,, 10.0.0.2", "192.0.2.1"),
            ("x-forwarded-for: 192.0.2.9\nx-forwarded-for: 192.0.2.1", "192.0.2.1"),
            ("x-forwarded-for: 10.0.0.3, 10.0.0.2", "10.0.0.3"),
            ("forwarded: for=192.0.2.9, by=x; For=192.0.2.1\nforwarded: for=10.0.0.2", "192.0.2.1"),
            ("forwarded: proto=https\nx-forwarded-for: 192.0.2.1", "192.0.2.1"),
        ]);
    }

    #[test]
    fn ports_brackets_and_quotes_are_removed() {
        check(&[
            ("x-forwarded-for: 192.0.2.1:4711", "192.0.2.1"),
            ("x-forwarded-for: 2001:db8::1", "2001:db8::1"),
            ("x-forwarded-for: ::ffff:192.0.2.1", "192.0.2.1"),
            ("forwarded: for=\"[2001:db8::1]:4711\"", "2001:db8::1"),
            ("forwarded: for=\"192.0.2.1:_port\"", "192.0.2.1"),
        ]);
    }

    #[test]
    fn a_hidden_client_is_unknown() {
        check(&[
            ("x-forwarded-for: 192.0.2.9, unknown", "unknown"),
            ("forwarded: for=192.0.2.9, for=_hidden, for=10.0.0.2", "unknown"),
        ]);
    }

    #[test]
    fn the_text_of_a_client_does_not_become_its_address() {
        check(&[
            ("x-forwarded-for: é\", 192.0.2.1", "192.0.2.1"),
            ("forwarded: for=192.0.2.9;a=\", for=192.0.2.1", "192.0.2.1"),
            ("forwarded: for=192.0.2.1;host=\"a,for=192.0.2.9;b\"", "192.0.2.1"),
            (r#"forwarded: for=192.0.2.1;host="\",for=192.0.2.9;a=\"""#, "unknown"),
            ("forwarded: for=192.0.2.1;host=a;for=192.0.2.9", "unknown"),
        ]);
    }

    #[test]
    fn two_headers_must_agree() {
        check(&[
            ("forwarded: for=192.0.2.1\nx-forwarded-for: 192.0.2.1", "192.0.2.1"),
            ("forwarded: for=192.0.2.9\nx-forwarded-for: 192.0.2.1", "unknown"),
        ]);
    }

    #[test]
    fn a_chosen_header_alone_counts() {
        let lines = "forwarded: for=192.0.2.9\nx-forwarded-for: 192.0.2.1";
        let headers = [ForwardingHeader::Forwarded, ForwardingHeader::XForwardedFor];
        let clients = headers.map(|header| client_by(Some(header), "10.0.0.1", lines));
        assert_eq!(clients, ["192.0.2.9", "192.0.2.1"]);
    }
}
