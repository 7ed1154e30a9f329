//! The request of a new node to join a cluster. It ends at once if no address can be that of a peer.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use base::root_key::{RootKeyError, RootKeys};
use cli::plain::plain;
use futures::future::BoxFuture;
use protocol::nodes::{JoinToken, Registration};
use protocol::trust::Progress;
use protocol::{Digest, Refusal, codec};
use raft::network::{Kind, Reason};
use raft::node::{JoinAnswer, JoinInfo, JoinProof, JoinRequest, RaftService, Wrap};
use rustls::AlertDescription;
use serde::Serialize;
use tokio::time::Instant;
use tracing::warn;

use super::{BootError, Join};

/// How long a new node waits for the cluster that it joins.
const TIMEOUT: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(250);

/// An address of `--join`, and the last reason why it did not answer.
struct Candidate<'a> {
    address: &'a str,
    silence: String,
}

/// The cluster's reply to a new node.
pub(super) struct Welcome {
    pub(super) info: Box<JoinInfo>,
    pub(super) rotation: Option<Box<Progress>>,
}

/// One attempt to join at one address.
struct Attempt<'a> {
    address: &'a str,
    authority: Digest,
    wait: Duration,
}

/// The root key with which this node tests those that join through it.
#[derive(Debug)]
struct RootKey(RootKeys);

/// Lets only nodes with the root key of this node join through it, if it has one.
pub(super) fn require_root_key(service: &RaftService, root_keys: &RootKeys) {
    if is_set(root_keys) {
        service.require_root_key(Box::new(RootKey(root_keys.clone())));
    }
}

pub(super) async fn request(
    join: &Join,
    registration: Registration,
    root_keys: &RootKeys,
) -> Result<Welcome, BootError> {
    let token = JoinToken::parse(&join.token).map_err(|_| BootError::BadToken)?;
    let request = JoinRequest { secret: token.secret, registration };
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
        let attempt = Attempt { address, authority: token.authority, wait };
        match attempt.run(&request, root_keys).await? {
            Ok(Some(JoinAnswer::Accepted(info))) => return Ok(Welcome { info, rotation: None }),
            Ok(Some(JoinAnswer::AcceptedInRotation(info, progress))) => {
                return Ok(Welcome { info, rotation: Some(progress) });
            }
            Ok(Some(JoinAnswer::ProveRootKey(_))) => {
                return Err(other_root_key("the cluster does not accept the proof"));
            }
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

impl Attempt<'_> {
    /// Asks to join, and proves the root key if the cluster has one. The outer error is final, the inner one is not.
    async fn run(
        &self,
        request: &JoinRequest,
        root_keys: &RootKeys,
    ) -> Result<io::Result<Option<JoinAnswer>>, BootError> {
        let answer = self.send(Kind::Join, request).await;
        let Ok(Some(JoinAnswer::ProveRootKey(wrapped))) = &answer else { return Ok(answer) };
        if !is_set(root_keys) {
            let why = "the cluster has a root key: set encryption.root_key as on its nodes";
            return Err(BootError::Refused(why.to_owned()));
        }
        let proof = match root_keys.unwrap(wrapped).await {
            Ok(unwrapped) => Digest::of(unwrapped.key),
            Err(RootKeyError::Refused(why)) => return Err(other_root_key(&why)),
            Err(error @ RootKeyError::Unavailable(_)) => return Ok(Err(io::Error::other(error))),
        };
        Ok(self.send(Kind::JoinWithProof, &JoinProof { request: request.clone(), proof }).await)
    }

    /// `None` is an answer that this release cannot read.
    async fn send(&self, kind: Kind, request: &impl Serialize) -> io::Result<Option<JoinAnswer>> {
        let body = codec::encode(request).map_err(io::Error::other)?.into();
        let Self { address, authority, wait } = *self;
        let answer = raft::network::request_as_new_node(address, authority, kind, body, wait);
        Ok(codec::decode(&answer.await?).ok())
    }
}

impl Wrap for RootKey {
    fn wrap(&self, value: [u8; 32]) -> BoxFuture<'_, Option<String>> {
        Box::pin(async move {
            let wrapped = self.0.wrap(&value).await;
            wrapped.inspect_err(|error| warn!(%error, "no node can join without the root key")).ok()
        })
    }
}

fn is_set(root_keys: &RootKeys) -> bool {
    root_keys.kind() != RootKeys::default().kind()
}

fn other_root_key(why: &str) -> BootError {
    BootError::Refused(format!("the root key is not that of the cluster: {why}"))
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
