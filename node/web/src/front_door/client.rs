//! The client of a request.

use std::net::{IpAddr, SocketAddr};

use axum::extract::{ConnectInfo, Request};
use axum::http::HeaderValue;
use axum::http::header::USER_AGENT;
use protocol::audit::secrets;

use super::Proxies;

const USER_AGENT_CHARS_MAX: usize = 128;

/// The program that has sent a request, also if proxies have passed it on.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Client {
    /// `None` if the headers of a trusted proxy hide the address or contradict each other.
    pub address: Option<IpAddr>,
    /// At most 128 characters of printable ASCII, with secrets masked; empty without the header.
    pub user_agent: String,
}

/// The address of a client as the node knows it that has relayed the request. It is an extension of the request.
#[derive(Debug, Clone, Copy)]
pub struct RelayedFor(pub Option<IpAddr>);

impl Client {
    pub fn of(request: &Request, proxies: &Proxies) -> Self {
        let peer = request.extensions().get::<ConnectInfo<SocketAddr>>();
        let headers = request.headers();
        Self {
            address: match request.extensions().get() {
                Some(&RelayedFor(address)) => address,
                None => peer.and_then(|peer| proxies.client(peer.0.ip(), headers)),
            },
            user_agent: headers.get(USER_AGENT).map(shown_agent).unwrap_or_default(),
        }
    }
}

fn shown_agent(value: &HeaderValue) -> String {
    let mut agent = secrets::masked(&String::from_utf8_lossy(value.as_bytes()));
    let is_printable = |character: char| matches!(character, ' '..='~');
    if !agent.chars().all(is_printable) {
        agent = agent.replace('…', "...").replace(|character| !is_printable(character), ".");
    }
    agent.truncate(USER_AGENT_CHARS_MAX);
    agent
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(agent: &[u8]) -> String {
        shown_agent(&HeaderValue::from_bytes(agent).unwrap())
    }

    #[test]
    fn an_agent_is_shown_in_printable_ascii() {
        assert_eq!(shown(b"a/1 (b, c;\td\xff)"), "a/1 (b, c;.d.)");
    }

    #[test]
    fn a_long_agent_is_shortened() {
        assert_eq!(shown("é".repeat(300).as_bytes()), ".".repeat(USER_AGENT_CHARS_MAX));
    }

    #[test]
    fn secrets_in_an_agent_are_masked() {
        assert_eq!(shown(b"a sk_live_0aB sk_user_0-a b"), "a sk_live_... sk_user_... b");
    }
}
