//! Authentication between nodes: the cluster's authority, the key and certificate of this node, and the nodes
//! in the cluster map.
//!
//! Invariant: as soon as this node has a directory, a signature of the authority is not sufficient. A peer is
//! admitted only if the cluster map contains it with the same key and does not know that another start has
//! replaced it.

use std::sync::Arc;
use std::time::Duration;

use protocol::nodes::{Directory, NodeStart, StartId, StartStatus};
use protocol::versions::ProtocolRange;
use protocol::{ClusterId, Digest, NodeId, Time};
use rustls::client::Resumption;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::{ClientHello, NoServerSessionStorage};
use rustls::{ClientConfig, ServerConfig};
use tokio::sync::{Notify, watch};
use tracing::{error, info};

use super::Class;
use super::refusal::{Reason, Refusals};
use crate::boxed;

mod active;
mod credentials;
mod keys;
mod verify;

use active::{Active, Certificate, Shown};
pub use credentials::{Credentials, Rotations};
pub use keys::{CLOCK_SKEW_MAX, CertificateAuthority, KeyError, NodeKey};

/// Application protocol (ALPN) of connections for Raft and blobs.
const ALPN_RAFT: &[u8] = b"skep-raft/1";
/// Application protocol of the actors' sessions.
const ALPN_ACTOR: &[u8] = b"skep-actor/1";
/// Application protocol of a node that is not a member yet.
const ALPN_JOIN: &[u8] = b"skep-join/1";
/// Interval between two checks of the certificate; at least twenty checks per validity period. It is short, because peers
/// refuse a node whose clock was corrected until it has a new certificate.
const CERTIFICATE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Time for the running requests of a connection whose key a rotation has replaced. New ones use a new connection.
const OLD_KEY_GRACE: Duration = Duration::from_secs(5);

/// The identity of this node towards its peers.
#[derive(Clone, Debug)]
pub struct Identity {
    pub cluster: ClusterId,
    pub node: NodeId,
    /// The current start of the node.
    pub start: NodeStart,
    /// Protocol versions that this release supports.
    pub protocol: ProtocolRange,
}

/// The keys with which a node authenticates itself.
#[derive(Debug)]
pub struct Keys {
    pub authority: CertificateAuthority,
    pub key: NodeKey,
    /// Validity of a certificate. It is renewed after two thirds of this time.
    pub term: Duration,
}

/// Authenticates the peers of one node. There is one per process, shared by all code that opens or accepts
/// connections.
#[derive(Debug)]
pub struct Trust {
    identity: Identity,
    term: Duration,
    clock: fn() -> Time,
    active: watch::Sender<Active>,
    members: Arc<ServerConfig>,
    join_config: Arc<ServerConfig>,
    raft: Arc<ClientConfig>,
    actors: Arc<ClientConfig>,
    directory: watch::Sender<Arc<Directory>>,
    directory_suspected: Notify,
    refusals: Refusals,
    over: watch::Sender<Option<Reason>>,
}

impl Trust {
    /// Issues the first certificate. `clock` returns wall-clock time.
    pub fn new(identity: Identity, keys: Keys, clock: fn() -> Time) -> Result<Arc<Self>, KeyError> {
        let Keys { authority, key, term } = keys;
        Self::with_credentials(identity, Credentials::new(authority, key), term, clock)
    }

    /// Like [`Self::new`], for a node that may have taken part in rotations.
    pub fn with_credentials(
        identity: Identity,
        credentials: Credentials,
        term: Duration,
        clock: fn() -> Time,
    ) -> Result<Arc<Self>, KeyError> {
        let provider = Arc::new(ring::default_provider());
        let active = watch::Sender::new(Active::new(&identity, credentials, clock(), term)?);
        let shown = Arc::new(Shown(active.subscribe()));
        let algorithms = provider.signature_verification_algorithms;
        let verifier = Arc::new(verify::MemberVerifier { active: active.subscribe(), algorithms });
        let client = |alpn: &[u8]| {
            let config = client_config(&provider)?.dangerous();
            let config = config.with_custom_certificate_verifier(Arc::clone(&verifier) as _);
            Ok(dialing(config.with_client_cert_resolver(Arc::clone(&shown) as _), alpn))
        };
        let members = server_config(&provider)?.with_client_cert_verifier(verifier.clone());
        let members = members.with_cert_resolver(Arc::clone(&shown) as _);
        let for_joining = server_config(&provider)?.with_no_client_auth();
        let for_joining = for_joining.with_cert_resolver(Arc::clone(&shown) as _);
        Ok(Arc::new(Self {
            raft: client(ALPN_RAFT)?,
            actors: client(ALPN_ACTOR)?,
            members: accepting(members, &[ALPN_RAFT, ALPN_ACTOR]),
            join_config: accepting(for_joining, &[ALPN_JOIN]),
            identity,
            term,
            clock,
            active,
            directory: watch::Sender::default(),
            directory_suspected: Notify::new(),
            refusals: Refusals::default(),
            over: watch::Sender::new(None),
        }))
    }

    /// The identity of this node.
    #[must_use]
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// The authority that signs the certificates of this node.
    #[must_use]
    pub fn authority(&self) -> CertificateAuthority {
        self.active.borrow().credentials.shown_authority().clone()
    }

    /// SHA-256 of the public key that this node shows.
    #[must_use]
    pub fn pin(&self) -> Digest {
        self.active.borrow().credentials.shown_key().pin()
    }

    /// The keys that this node has and accepts.
    #[must_use]
    pub fn credentials(&self) -> Credentials {
        self.active.borrow().credentials.clone()
    }

    /// Uses other keys for all later handshakes. They must be on disk already.
    pub fn set_credentials(&self, credentials: Credentials) -> Result<(), KeyError> {
        let new = Active::new(&self.identity, credentials, (self.clock)(), self.term)?;
        self.active.send_modify(|old| *old = Active { generation: old.generation + 1, ..new });
        Ok(())
    }

    /// Number of changes of the keys since the start.
    pub(super) fn generation(&self) -> u64 {
        self.active.borrow().generation
    }

    /// Expiry time of the current certificate.
    #[must_use]
    pub fn expires_at(&self) -> Time {
        self.active.borrow().certificate.expires_at
    }

    /// Validity period of certificates.
    #[must_use]
    pub fn term(&self) -> Duration {
        self.term
    }

    /// Counters of rejected connections.
    #[must_use]
    pub fn refusals(&self) -> &Refusals {
        &self.refusals
    }

    /// The directory of nodes that this node knows.
    #[must_use]
    pub fn directory(&self) -> Arc<Directory> {
        self.directory.borrow().clone()
    }

    /// Applies a newer directory. Connections of nodes and incarnations that it no longer admits are closed.
    pub fn update_directory(&self, directory: Directory) {
        self.directory.send_if_modified(|known| {
            let newer = directory.revision > known.revision;
            if newer {
                *known = Arc::new(directory);
            }
            newer
        });
    }

    /// Returns when an unknown peer connected that other nodes may know.
    #[boxed]
    pub async fn directory_suspect(&self) {
        self.directory_suspected.notified().await;
    }

    /// Returns when the cluster has rejected this process permanently as the node that it claims to be.
    #[boxed]
    pub async fn terminated(&self) -> Reason {
        let mut over = self.over.subscribe();
        let found = over.wait_for(Option::is_some).await.map(|reason| *reason);
        match found.ok().flatten() {
            Some(reason) => reason,
            // `self` holds the sender, and the wait ends only with a reason.
            None => std::future::pending().await,
        }
    }

    /// Records that the cluster has rejected this process permanently.
    pub fn terminate(&self, reason: Reason) {
        self.over.send_if_modified(|over| over.is_none() && over.replace(reason).is_none());
    }

    /// Renews the certificate forever. Open connections are not affected.
    #[boxed]
    pub async fn keep_renewed(self: Arc<Self>) {
        let term = self.term;
        let third = term.as_millis() as u64 / 3;
        let mut checks = crate::ticks::ticks(CERTIFICATE_CHECK_INTERVAL.min(term / 20));
        loop {
            checks.tick().await;
            let now = (self.clock)();
            let left = self.expires_at().0.saturating_sub(now.0);
            // If the clock was set back, the certificate is not valid yet and is renewed too.
            if left > third && left <= 3 * third + CLOCK_SKEW_MAX.as_millis() as u64 {
                continue;
            }
            match self.renew(now) {
                Ok(()) => info!(expires_at = %self.expires_at(), "certificate renewed"),
                Err(failure) => error!(%failure, "certificate not renewed"),
            }
        }
    }

    fn renew(&self, now: Time) -> Result<(), KeyError> {
        let mut renewed = Ok(());
        // Issued under the lock, so that it cannot replace a certificate for newer keys.
        self.active.send_modify(|active| {
            let issued = Certificate::issue(&self.identity, &active.credentials, now, self.term);
            renewed = issued.map(|certificate| active.certificate = certificate);
        });
        renewed
    }

    /// TLS configuration to accept a connection, depending on the protocols that the peer offers.
    pub(super) fn accepting(&self, hello: &ClientHello<'_>) -> Arc<ServerConfig> {
        let mut offered = hello.alpn().into_iter().flatten();
        let joins = offered.any(|alpn| alpn == ALPN_JOIN);
        Arc::clone(if joins { &self.join_config } else { &self.members })
    }

    /// TLS configuration to open a connection.
    pub(super) fn dialing(&self, class: Class) -> Arc<ClientConfig> {
        Arc::clone(if class == Class::Actor { &self.actors } else { &self.raft })
    }

    /// The name that the certificate of a node must contain.
    pub(super) fn name(&self, node: NodeId) -> Result<ServerName<'static>, Reason> {
        let name = keys::name_of(self.identity.cluster, node);
        ServerName::try_from(name).map_err(|_| Reason::Name)
    }

    /// The node that a verified certificate names, and its key.
    pub(super) fn node_of(
        &self,
        certificates: Option<&[CertificateDer<'_>]>,
    ) -> Result<(NodeId, Digest), Reason> {
        let shown = certificates.and_then(<[_]>::first).ok_or(Reason::NoCertificate)?;
        let [name] = &verify::names(shown)[..] else { return Err(Reason::Name) };
        let node = keys::node_of(self.identity.cluster, name).ok_or(Reason::Name)?;
        Ok((node, verify::pin(shown).ok_or(Reason::Pin)?))
    }

    /// Checks that the cluster map contains the node with this key.
    pub(super) fn admit(&self, node: NodeId, pin: Digest) -> Result<(), Reason> {
        let is_accepted = self.active.borrow().credentials.accepts(node, pin);
        let admitted = admit(&self.directory.borrow(), node, pin, is_accepted);
        if admitted == Err(Reason::Unknown) {
            self.directory_suspected.notify_one();
        }
        admitted
    }

    /// Checks that a start of a node is not superseded. A start that the map does not know is accepted: the meta
    /// group decides when the node registers.
    pub(super) fn check_start(&self, node: NodeId, start: &NodeStart) -> Result<(), Reason> {
        check_start(&self.directory.borrow(), node, start)
    }

    /// Checks that a release supports the active protocol version of the cluster.
    pub(super) fn check_protocol(&self, protocol: ProtocolRange) -> Result<(), Reason> {
        let active = self.directory.borrow().protocol_version;
        if active == 0 || protocol.supports(active) { Ok(()) } else { Err(Reason::ProtocolVersion) }
    }

    /// Returns when a connection must be closed, because a rotation has replaced the key that its peer showed.
    pub(super) async fn key_retired(&self, node: NodeId, pin: Digest) {
        let mut active = self.active.subscribe();
        // `self` holds the sender.
        let _ = active.wait_for(|now| now.credentials.accepts(node, pin) == Some(false)).await;
        tokio::time::sleep(OLD_KEY_GRACE).await;
    }

    /// Returns when connections of this start of a node must be closed.
    pub(super) async fn refused(&self, node: NodeId, start: NodeStart) -> Reason {
        let mut directory = self.directory.subscribe();
        let refused = |directory: &Arc<Directory>| match directory.nodes.get(&node) {
            None if directory.revision > 0 => Some(absent(directory, node)),
            None | Some(_) => check_start(directory, node, &start).err(),
        };
        let found = directory.wait_for(|now| refused(now).is_some()).await;
        match found.ok().and_then(|now| refused(&now)) {
            Some(reason) => reason,
            // `self` holds the sender.
            None => std::future::pending().await,
        }
    }
}

/// `by_rotation` is the verdict of [`Credentials::accepts`].
fn admit(
    directory: &Directory,
    node: NodeId,
    pin: Digest,
    by_rotation: Option<bool>,
) -> Result<(), Reason> {
    if directory.revision == 0 {
        // After a join or the loss of the file there is no directory yet, so only the authority is checked.
        return Ok(());
    }
    match directory.nodes.get(&node) {
        Some(known) if by_rotation.unwrap_or(known.registration.pin == pin) => Ok(()),
        Some(_) => Err(Reason::Pin),
        None => Err(absent(directory, node)),
    }
}

fn absent(directory: &Directory, node: NodeId) -> Reason {
    if node.0 < directory.next_node { Reason::Removed } else { Reason::Unknown }
}

fn check_start(directory: &Directory, node: NodeId, start: &NodeStart) -> Result<(), Reason> {
    let Some(known) = directory.nodes.get(&node) else { return Ok(()) };
    match known.registration.start_status(start) {
        StartStatus::Current | StartStatus::Restart | StartStatus::Unknown => Ok(()),
        StartStatus::Superseded => Err(Reason::Superseded),
    }
}

/// The start in the response to a connection, which does not contain earlier incarnations.
pub(super) fn start_of(incarnation: u64, start_id: StartId) -> NodeStart {
    NodeStart { incarnation, start_id, before: Vec::new() }
}

/// TLS configuration of a node that wants to join: it accepts the authority in the join token.
pub(super) fn joining(authority: Digest) -> Result<Arc<ClientConfig>, KeyError> {
    let provider = Arc::new(ring::default_provider());
    let algorithms = provider.signature_verification_algorithms;
    let verifier = verify::JoinVerifier { authority, algorithms };
    let config = client_config(&provider)?.dangerous();
    let config = config.with_custom_certificate_verifier(Arc::new(verifier)).with_no_client_auth();
    Ok(dialing(config, ALPN_JOIN))
}

/// Whether the negotiated protocol matches the class of the connection.
pub(super) fn supports_class(alpn: Option<&[u8]>, class: Class) -> bool {
    let wanted = match class {
        Class::Control
        | Class::Log
        | Class::Bulk
        | Class::Snapshot
        | Class::Claim
        | Class::Relay => ALPN_RAFT,
        Class::Actor => ALPN_ACTOR,
        Class::Join => ALPN_JOIN,
    };
    alpn == Some(wanted)
}

/// Whether the negotiated protocol is that of a joining node.
pub(super) fn is_join(alpn: Option<&[u8]>) -> bool {
    alpn == Some(ALPN_JOIN)
}

fn client_config(
    provider: &Arc<CryptoProvider>,
) -> Result<rustls::ConfigBuilder<ClientConfig, rustls::WantsVerifier>, KeyError> {
    let builder = ClientConfig::builder_with_provider(Arc::clone(provider));
    builder.with_protocol_versions(&[&rustls::version::TLS13]).map_err(KeyError::of)
}

fn server_config(
    provider: &Arc<CryptoProvider>,
) -> Result<rustls::ConfigBuilder<ServerConfig, rustls::WantsVerifier>, KeyError> {
    let builder = ServerConfig::builder_with_provider(Arc::clone(provider));
    builder.with_protocol_versions(&[&rustls::version::TLS13]).map_err(KeyError::of)
}

fn dialing(mut config: ClientConfig, alpn: &[u8]) -> Arc<ClientConfig> {
    config.alpn_protocols = vec![alpn.to_vec()];
    // The server name would reveal node and cluster to an eavesdropper, and is not needed.
    config.enable_sni = false;
    // A resumed session would skip the certificate checks.
    config.resumption = Resumption::disabled();
    Arc::new(config)
}

fn accepting(mut config: ServerConfig, alpn: &[&[u8]]) -> Arc<ServerConfig> {
    config.alpn_protocols = alpn.iter().map(|alpn| alpn.to_vec()).collect();
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Arc::new(config)
}
