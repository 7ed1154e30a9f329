//! Connections between nodes for Raft and large transfers; the sessions of actors use only the handshake.
//!
//! Each node has one TCP port. A connection begins with TLS, in which both sides present certificates
//! ([`trust`]), and a first message ([`hello`]) that names its [`Class`]. Then requests and responses are sent
//! as frames ([`frame`]), many at a time. Each class has its own connection, so that a large append never
//! delays a heartbeat.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use protocol::nodes::{Node, NodeStart};
use protocol::{Digest, GroupId, NodeId};
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;
use tokio::time::Instant;

mod commits;
mod frame;
mod hello;
mod link;
mod listener;
mod refusal;
pub(crate) mod rpc;
pub mod trust;

#[cfg(test)]
pub(crate) mod tests;

pub use frame::FRAME_BYTES_MAX;
pub use hello::Peer;
pub use listener::{HandshakePermit, Listener, PendingHandshakes, Service, Services};
pub use refusal::{Reason, Refusals};
pub(crate) use rpc::Network;
pub use tokio_rustls::TlsStream;
pub use trust::{Identity, Trust};

use link::Link;

use crate::boxed;

/// A connection after its handshake.
pub type Stream = TlsStream<TcpStream>;

/// Time limit to connect and complete the handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1000);
/// After a failed attempt, further ones fail at once for this long.
const CONNECT_PAUSE: Duration = Duration::from_millis(100);

/// Purpose of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Class {
    /// Votes, heartbeats, reads and small requests to the meta group.
    Control,
    /// Log entries.
    Log,
    /// Blobs.
    Bulk,
    /// Snapshots for replicas that lag too far behind the log.
    Snapshot,
    /// Passed to the actors' transport after the handshake.
    Actor,
    /// For a node that is not a member yet; it may only ask to join.
    Join,
    /// For a starting process that asks whether it may be the node that its directory names.
    Claim,
    /// Passed on after the handshake, for the requests of clients that a node of another region relays.
    Relay,
}

/// Kind of a request. The numbers are sent between nodes, so they are never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Kind {
    Append = 1,
    Vote = 2,
    PreVote = 3,
    TransferLeader = 4,
    /// A command for the meta group, sent to its leader.
    MetaPropose = 5,
    /// Asks the leader of a group for a log index that covers all acknowledged changes.
    Index = 6,
    Join = 7,
    /// Asks for the directory of nodes that the peer knows.
    Directory = 8,
    /// Asks how much of a snapshot the receiver already has.
    SnapshotBegin = 9,
    /// Sends rows of the snapshot.
    SnapshotPart = 10,
    /// The snapshot is complete and must be installed.
    SnapshotInstall = 11,
    /// Asks for a new replica of the meta group, because the node has lost its own.
    ReplaceMetaReplica = 12,
    /// Takes a snapshot of the newest state of a group for a backup.
    TakeSnapshot = 13,
    /// Asks for rows of this snapshot.
    SnapshotRows = 14,
    /// A join with the proof that the new node has the root key.
    JoinWithProof = 15,
    /// Exchanges the reports of two nodes about their health.
    Health = 16,
    BlobPut = 20,
    BlobGet = 21,
    /// Stores several blobs.
    BlobBatch = 22,
    /// Makes a replica fetch the blobs that it lacks, and asks which ones it still lacks.
    BlobsMissing = 23,
}

impl Kind {
    fn of(number: u8) -> Option<Self> {
        [
            Self::Append,
            Self::Vote,
            Self::PreVote,
            Self::TransferLeader,
            Self::MetaPropose,
            Self::Index,
            Self::Join,
            Self::Directory,
            Self::SnapshotBegin,
            Self::SnapshotPart,
            Self::SnapshotInstall,
            Self::ReplaceMetaReplica,
            Self::TakeSnapshot,
            Self::SnapshotRows,
            Self::JoinWithProof,
            Self::Health,
            Self::BlobPut,
            Self::BlobGet,
            Self::BlobBatch,
            Self::BlobsMissing,
        ]
        .into_iter()
        .find(|&kind| kind as u8 == number)
    }
}

/// Reason why a request to a peer has no response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The request was not sent.
    #[error("{node} cannot be reached: {why}")]
    Unreachable { node: NodeId, why: String },
    /// The request was not sent, because too many are queued for this peer.
    #[error("too many requests wait for {node}")]
    Overloaded { node: NodeId },
    /// The request was sent; whether it was processed is unknown.
    #[error("{node} did not answer in time")]
    Timeout { node: NodeId },
    /// The request was sent, but the connection broke.
    #[error("the connection to {node} broke")]
    Broken { node: NodeId },
    /// The peer rejected the request.
    #[error("{node} refused: {why}")]
    Refused { node: NodeId, why: String },
}

/// Reason why a node is expected at an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    /// The node registered this address, or an operator configured it.
    Registered,
    /// One of the cluster's nodes is at this address, perhaps this one.
    Candidate,
}

/// Blobs over this size have a connection of their own, so that the small ones of other tenants pass them.
const SMALL_BULK_BYTES_MAX: usize = 256 << 10;

/// Which of the connections to a peer a request takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Lane {
    class: Class,
    is_large: bool,
}

/// The connection to one peer for one [`Lane`].
type Slot = Arc<tokio::sync::Mutex<SlotState>>;

/// The open connection, or the time and the error of the last failed attempt to connect.
#[derive(Debug, Default)]
struct SlotState {
    link: Option<Arc<Link>>,
    /// The [`Trust::generation`] with which the link was opened.
    generation: u64,
    failed: Option<(Instant, String)>,
}

/// The connections of this node to its peers. They are opened on first use.
#[derive(Debug)]
pub struct Peers {
    trust: Arc<Trust>,
    /// Addresses that an operator configured, for example of a proxy between two nodes.
    overrides: BTreeMap<NodeId, String>,
    /// Addresses at which any of the nodes may be, used after the cluster was moved while it was stopped.
    candidates: Mutex<Vec<String>>,
    slots: Mutex<BTreeMap<(NodeId, Lane), Slot>>,
}

impl Peers {
    /// Starts without connections. Addresses come from the directory in `trust`.
    #[must_use]
    pub fn new(trust: Arc<Trust>, overrides: BTreeMap<NodeId, String>) -> Arc<Self> {
        Self::with_candidates(trust, overrides, Vec::new())
    }

    /// Like [`Self::new`]. If a node does not answer at its registered address, it is also looked for at
    /// `candidates`, until [`Self::forget_candidates`] is called.
    #[must_use]
    pub fn with_candidates(
        trust: Arc<Trust>,
        overrides: BTreeMap<NodeId, String>,
        candidates: Vec<String>,
    ) -> Arc<Self> {
        let candidates = Mutex::new(candidates);
        Arc::new(Self { trust, overrides, candidates, slots: Mutex::default() })
    }

    /// Called when the directory is up to date, so that its addresses suffice.
    pub fn forget_candidates(&self) {
        self.candidates.lock().unwrap_or_else(|_| std::process::abort()).clear();
    }

    /// The identity of this node.
    #[must_use]
    pub fn identity(&self) -> &Identity {
        self.trust.identity()
    }

    /// The certificates and the directory with which this node verifies peers.
    #[must_use]
    pub fn trust(&self) -> &Arc<Trust> {
        &self.trust
    }

    /// The nodes whose addresses are known.
    #[must_use]
    pub fn known(&self) -> Vec<NodeId> {
        self.trust.directory().nodes.keys().copied().collect()
    }

    /// Whether a node is in another region than this one.
    pub(crate) fn is_far(&self, node: NodeId) -> bool {
        let directory = self.trust.directory();
        let region = |node| directory.nodes.get(&node).and_then(Node::region);
        region(node) != region(self.identity().node)
    }

    fn address(&self, node: NodeId) -> Option<String> {
        if let Some(address) = self.overrides.get(&node) {
            return Some(address.clone());
        }
        let directory = self.trust.directory();
        directory.nodes.get(&node).map(|node| node.registration.peer.clone())
    }

    /// Sends a request to a peer and waits at most `timeout` for the response.
    #[boxed]
    pub async fn call(
        &self,
        node: NodeId,
        class: Class,
        kind: Kind,
        group: GroupId,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, CallError> {
        let deadline = Instant::now() + timeout;
        let is_large = class == Class::Bulk && body.len() > SMALL_BULK_BYTES_MAX;
        let link = tokio::time::timeout_at(deadline, self.link(node, Lane { class, is_large }))
            .await
            .map_err(|_| unreachable_because(node, "connecting took too long"))??;
        link.call(kind, group, body, deadline).await
    }

    /// Repeats the attempts to connect to a node that have failed. An open connection proves little: a firewall or a
    /// wrong address may stop only new ones.
    pub(crate) async fn reconnect(&self, node: NodeId) -> Result<(), CallError> {
        let slots = self.slots.lock().unwrap_or_else(|_| std::process::abort()).clone();
        let own = slots.into_iter().filter(|((to, _), _)| *to == node);
        let attempts = own.map(async |((_, lane), slot)| {
            let has_failed = slot.lock().await.failed.is_some();
            if has_failed { self.link(node, lane).await.map(drop) } else { Ok(()) }
        });
        futures::future::join_all(attempts).await.into_iter().collect()
    }

    async fn link(&self, node: NodeId, lane: Lane) -> Result<Arc<Link>, CallError> {
        let slot = {
            let mut slots = self.slots.lock().unwrap_or_else(|_| std::process::abort());
            Arc::clone(slots.entry((node, lane)).or_default())
        };
        let mut state = slot.lock().await;
        // A link from before a change of the keys is replaced. It closes when its last request has ended.
        let generation = self.trust.generation();
        let is_usable = |link: &&Arc<Link>| link.is_open() && state.generation == generation;
        if let Some(link) = state.link.as_ref().filter(is_usable) {
            return Ok(Arc::clone(link));
        }
        if let Some((at, why)) = &state.failed
            && at.elapsed() < CONNECT_PAUSE
        {
            return Err(CallError::Unreachable { node, why: why.clone() });
        }
        match self.open(node, lane.class).await {
            Ok((stream, start)) => {
                let trust = Arc::clone(&self.trust);
                let refused = async move { trust.refused(node, start).await };
                let link = Link::start(node, stream, refused);
                *state = SlotState { link: Some(Arc::clone(&link)), generation, failed: None };
                Ok(link)
            }
            Err(error) => {
                let why = error.to_string();
                *state = SlotState {
                    link: None,
                    generation,
                    failed: Some((Instant::now(), why.clone())),
                };
                Err(CallError::Unreachable { node, why })
            }
        }
    }

    /// Opens a connection of a class and completes the handshake.
    #[boxed]
    pub async fn dial(&self, node: NodeId, class: Class) -> io::Result<Stream> {
        self.open(node, class).await.map(|(stream, _)| stream)
    }

    async fn open(&self, node: NodeId, class: Class) -> io::Result<(Stream, NodeStart)> {
        let address = self
            .address(node)
            .ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, "its address is not known"))?;
        let failed = match self.open_at(&address, node, class, Place::Registered).await {
            Ok(opened) => return Ok(opened),
            Err(error) => error,
        };
        // Another node may use the old address of this node.
        let absent = matches!(Reason::of(&failed), None | Some(Reason::Name));
        let mut candidates =
            self.candidates.lock().unwrap_or_else(|_| std::process::abort()).clone();
        candidates.retain(|candidate| absent && *candidate != address);
        if candidates.is_empty() {
            return Err(failed);
        }
        let tried = candidates
            .iter()
            .map(|candidate| Box::pin(self.open_at(candidate, node, class, Place::Candidate)));
        futures::future::select_ok(tried).await.map_or(Err(failed), |(opened, _)| Ok(opened))
    }

    async fn open_at(
        &self,
        address: &str,
        node: NodeId,
        class: Class,
        place: Place,
    ) -> io::Result<(Stream, NodeStart)> {
        let connect = async {
            let tcp = TcpStream::connect(address).await?;
            tcp.set_nodelay(true)?;
            hello::dial(tcp, &self.trust, node, class, place).await
        };
        tokio::time::timeout(CONNECT_TIMEOUT, connect).await.unwrap_or_else(|_| {
            Err(io::Error::new(io::ErrorKind::TimedOut, "no handshake in time"))
        })
    }

    /// Asks every known node, including itself, whether this process may be the node that it claims to be. Nodes
    /// that do not answer are ignored.
    #[boxed]
    pub async fn claim(&self) -> Result<(), Reason> {
        let directory = self.trust.directory();
        let asked = directory.nodes.keys().map(|&node| self.open(node, Class::Claim));
        let answers = futures::future::join_all(asked).await;
        let refused = answers.iter().filter_map(|answer| Reason::of(answer.as_ref().err()?));
        let refused =
            refused.filter(|reason| reason.is_final() || *reason == Reason::DuplicateNode);
        // Final reasons take precedence over temporary ones.
        refused.max_by_key(|reason| reason.is_final()).map_or(Ok(()), Err)
    }
}

/// Sends a join request to a node of a cluster. `authority` is the hash in the join token: the request is sent
/// only to a node that presents this authority.
#[boxed]
pub async fn request_join(
    address: &str,
    authority: Digest,
    body: Bytes,
    timeout: Duration,
) -> io::Result<Bytes> {
    request_as_new_node(address, authority, Kind::Join, body, timeout).await
}

/// Like [`request_join`], for [`Kind::Join`] or [`Kind::JoinWithProof`].
#[boxed]
pub async fn request_as_new_node(
    address: &str,
    authority: Digest,
    kind: Kind,
    body: Bytes,
    timeout: Duration,
) -> io::Result<Bytes> {
    let ask = async {
        let tcp = TcpStream::connect(address).await?;
        tcp.set_nodelay(true)?;
        let stream = hello::dial_to_join(tcp, authority).await?;
        let link = Link::start(NodeId(0), stream, std::future::pending());
        let deadline = Instant::now() + timeout;
        link.call(kind, GroupId::META, body, deadline).await.map_err(io::Error::other)
    };
    tokio::time::timeout(timeout, ask)
        .await
        .unwrap_or_else(|_| Err(io::Error::new(io::ErrorKind::TimedOut, "no answer in time")))
}

fn unreachable_because(node: NodeId, why: &str) -> CallError {
    CallError::Unreachable { node, why: why.to_owned() }
}
