//! The request of a new node to join a cluster. It ends at once if no address can be that of a peer.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use cli::plain::plain;
use protocol::Refusal;
use protocol::nodes::{JoinToken, Registration};
use raft::network::Reason;
use raft::node::{JoinAnswer, JoinInfo, JoinRequest};
use rustls::AlertDescription;
use tokio::time::Instant;
use tracing::warn;

use super::{BootError, Join, failed};

/// How long a new node waits for the cluster that it joins.
const TIMEOUT: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(250);

/// An address of `--join`, and the last reason why it did not answer.
struct Candidate<'a> {
    address: &'a str,
    silence: String,
}

pub(super) async fn request(
    join: &Join,
    registration: Registration,
) -> Result<JoinInfo, BootError> {
    let token = JoinToken::parse(&join.token).map_err(|_| BootError::BadToken)?;
    let request = JoinRequest { secret: token.secret, registration };
    let request = protocol::codec::encode(&request).map_err(|error| failed(&error.to_string()))?;
    let request = Bytes::from(request);
    let deadline = Instant::now() + TIMEOUT;
    // Each address gets several attempts, even if addresses before it do not answer.
    let wait = TIMEOUT / (3 * join.addresses.len().max(1) as u32);
    let candidates = join.addresses.iter();
    let mut candidates: VecDeque<_> =
        candidates.map(|address| Candidate { address, silence: String::new() }).collect();
    while Instant::now() < deadline
        && let Some(mut candidate) = candidates.pop_front()
    {
        let address = candidate.address;
        let asked = raft::network::request_join(address, token.authority, request.clone(), wait);
        match asked.await.map(|answer| protocol::codec::decode(&answer).ok()) {
            Ok(Some(JoinAnswer::Accepted(welcome))) => return Ok(*welcome),
            Ok(Some(JoinAnswer::Refused(Refusal::BadToken))) => return Err(BootError::BadToken),
            Ok(Some(JoinAnswer::Refused(refusal))) => {
                return Err(BootError::Refused(refusal.to_string()));
            }
            Ok(Some(JoinAnswer::Unavailable) | None) => {
                candidate.report("its cluster takes no new node at the moment".to_owned());
            }
            // The address belongs to another cluster than the token. The token was not sent.
            Err(error) if Reason::of(&error) == Some(Reason::Authority) => {
                return Err(BootError::BadToken);
            }
            Err(error) => match mistake(address, &error) {
                Some(why) if candidates.is_empty() => {
                    return Err(BootError::NotAPeer { address: address.to_owned(), why });
                }
                Some(why) => {
                    warn!(address, why, "ignoring an address that is not that of a peer");
                    continue;
                }
                None => candidate.report(plain(&error.to_string())),
            },
        }
        candidates.push_back(candidate);
        tokio::time::sleep(PAUSE).await;
    }
    let silences = candidates.iter().map(|one| format!("{}: {}", one.address, one.silence));
    Err(BootError::NoCluster(silences.collect::<Vec<_>>().join("; ")))
}

impl Candidate<'_> {
    /// Logs a reason once, and not at every attempt.
    fn report(&mut self, error: String) {
        if error != self.silence {
            warn!(address = self.address, error, "cluster not reached yet");
            self.silence = error;
        }
    }
}

/// Why no later attempt at this address can succeed. An unknown host name is no such reason, because the name of a
/// starting container may appear later.
fn mistake(address: &str, error: &io::Error) -> Option<&'static str> {
    if address.contains("://") {
        return Some("this is a URL for clients");
    }
    if address.rsplit_once(':').is_none_or(|(_, port)| port.parse::<u16>().is_err()) {
        return Some("this address has no port");
    }
    // With TLS, the port for clients rejects the protocol of peers in the handshake.
    let rejection = rustls::Error::AlertReceived(AlertDescription::NoApplicationProtocol);
    let tls = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
    let is_for_clients = Reason::of(error) == Some(Reason::NoTls) || tls == Some(&rejection);
    is_for_clients.then_some("this is a port for clients")
}
