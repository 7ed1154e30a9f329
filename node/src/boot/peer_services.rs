//! The services of the peer port. It listens before they are ready: early requests get an error or wait.

use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use actors::remote::{ClusterTransport, PeerId, PeerState, PeerStream, PeerTransport as _};
use bytes::Bytes;
use futures::future::BoxFuture;
use protocol::{GroupId, NodeId};
use raft::network::{Class, Kind, Peer, Service, Stream};
use raft::node::RaftService;
use tokio::sync::SetOnce;

/// How long a session of actors waits until the actors are ready. If it were closed at once, the peer would
/// reconnect only after that.
const OPENS_WITHIN: Duration = Duration::from_secs(2);

/// Services of the peer port.
#[derive(Clone, Default)]
pub(super) struct PeerServices {
    pub(super) raft: RaftService,
    pub(super) bulk: DeferredService,
    pub(super) relayed: regions::Inbox,
    transport: Arc<SetOnce<ClusterTransport>>,
}

impl PeerServices {
    /// Accepts sessions of actors from now on, first those that already wait.
    pub(super) fn open_to_actors(&self, transport: ClusterTransport) {
        // Set once, at boot.
        let _ = self.transport.set(transport);
    }

    pub(super) fn actors(&self) -> Arc<dyn Fn(Stream, Peer) + Send + Sync> {
        let transport = Arc::clone(&self.transport);
        let relayed = self.relayed.clone();
        Arc::new(move |stream, peer| {
            if peer.class == Class::Relay {
                return relayed.accept(stream, peer.node);
            }
            let transport = Arc::clone(&transport);
            tokio::spawn(async move {
                // The session is dropped if the node is not ready in time.
                if let Ok(transport) = tokio::time::timeout(OPENS_WITHIN, transport.wait()).await {
                    accept(transport, stream, peer);
                }
            });
        })
    }

    pub(super) fn running_incarnations(&self) -> Arc<dyn Fn(NodeId) -> Option<u64> + Send + Sync> {
        let transport = Arc::clone(&self.transport);
        Arc::new(move |node| {
            let states = transport.get()?.states();
            let state = states.borrow().get(&node.0).copied();
            match state? {
                PeerState::Up { incarnation } => Some(incarnation),
                PeerState::Down { .. } => None,
            }
        })
    }
}

fn accept(transport: &ClusterTransport, stream: Stream, peer: Peer) {
    let peer = PeerId { node: peer.node.0, incarnation: peer.incarnation };
    let taken = peer_stream(stream).map_err(Into::into);
    if let Err(error) = taken.and_then(|wire| transport.accept(wire, peer)) {
        tracing::debug!(node = peer.node, %error, "actors' session not taken");
    }
}

pub(super) fn peer_stream(stream: Stream) -> io::Result<PeerStream> {
    PeerStream::new(stream, |stream| stream.get_ref().0)
}

/// A service that is set later.
#[derive(Clone, Default)]
pub(super) struct DeferredService(Arc<OnceLock<Arc<dyn Service>>>);

impl DeferredService {
    pub(super) fn set(&self, service: Arc<dyn Service>) {
        // Set once, at boot.
        let _ = self.0.set(service);
    }
}

impl Service for DeferredService {
    fn call(
        &self,
        from: Peer,
        kind: Kind,
        group: GroupId,
        body: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, String>> {
        match self.0.get() {
            Some(service) => service.call(from, kind, group, body),
            None => Box::pin(async { Err("starting".to_owned()) }),
        }
    }
}
