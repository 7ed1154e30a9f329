//! Accepts connections of other nodes. Each connection does TLS and the first message in its own task; then its
//! requests are served or the stream is passed on.
//!
//! Invariant: a peer that is not authenticated yet uses limited memory for a limited time, and delays no other
//! peer.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures::future::BoxFuture;
use protocol::nodes::NodeStart;
use protocol::{GroupId, NodeId};
use tokio::io::{AsyncRead, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};
use tokio_rustls::LazyConfigAcceptor;
use tracing::{debug, warn};

use super::frame::{self, FRAME_BYTES_MAX, Frame};
use super::hello::{self, Peer};
use super::refusal::{Reason, error_chain};
use super::trust::Trust;
use super::{Class, Kind, Stream};
use crate::boxed;

mod handshakes;

pub use handshakes::{HandshakePermit, PendingHandshakes};

/// Time limit from accepting a connection to answering its first message.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);
/// Requests of one connection that are processed at the same time.
const REQUESTS_MAX: usize = 256;
/// Connections of non-members that are served at the same time; further ones are closed.
const JOIN_CONNECTIONS_MAX: usize = 32;
/// Size limit of a join request. It is short, and the connection gets only one response.
const JOIN_REQUEST_BYTES_MAX: usize = 16 * 1024;
const JOIN_REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// Pause after a failed accept, which is usually caused by a lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Processes requests of one class. An error is sent back as text.
pub trait Service: Send + Sync + 'static {
    /// Answers one request.
    fn call(
        &self,
        from: Peer,
        kind: Kind,
        group: GroupId,
        body: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, String>>;
}

/// The services for the classes of connections.
#[derive(Clone)]
pub struct Services {
    /// Serves all classes except [`Class::Bulk`] and those of `actors`.
    pub raft: Arc<dyn Service>,
    pub bulk: Arc<dyn Service>,
    /// Takes over the streams of [`Class::Actor`] and [`Class::Relay`].
    pub actors: Arc<dyn Fn(Stream, Peer) + Send + Sync>,
    /// The incarnation of a node that currently answers; `None` if it does not.
    pub running_incarnation: Arc<dyn Fn(NodeId) -> Option<u64> + Send + Sync>,
}

impl std::fmt::Debug for Services {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Services")
    }
}

/// The peer port of this node.
#[derive(Debug)]
pub struct Listener {
    listener: TcpListener,
    handler: Arc<HandshakeHandler>,
}

/// State that all accepted connections share.
#[derive(Debug)]
struct HandshakeHandler {
    trust: Arc<Trust>,
    services: Services,
    join_permits: Arc<Semaphore>,
}

impl Listener {
    /// Uses a socket that is already bound.
    #[must_use]
    pub fn new(listener: TcpListener, trust: Arc<Trust>, services: Services) -> Self {
        let join_permits = Arc::new(Semaphore::new(JOIN_CONNECTIONS_MAX));
        Self { listener, handler: Arc::new(HandshakeHandler { trust, services, join_permits }) }
    }

    /// Accepts connections until its runtime ends.
    #[boxed]
    pub async fn run(self) {
        let pending = Arc::new(PendingHandshakes::default());
        loop {
            let (stream, source) = match self.listener.accept().await {
                Ok((stream, source)) => (stream, source.ip()),
                // The node is shutting down and has logged the reason; add no further message.
                Err(error) if tokio::runtime::is_rt_shutdown_err(&error) => return,
                Err(error) => {
                    warn!(%error, "peer connection not accepted");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            let shared_handler = Arc::clone(&self.handler);
            let evicted = pending.enter(source, |permit| {
                let greeted = async move {
                    let greeted = shared_handler.handshake(stream, source).await;
                    // A handshake that was evicted at the last moment ends as if it had been aborted.
                    if permit.finish()
                        && let Some((stream, peer, start)) = greeted
                    {
                        tokio::spawn(
                            async move { shared_handler.serve(stream, peer, start).await },
                        );
                    }
                };
                tokio::spawn(greeted).abort_handle()
            });
            if let Some(source) = evicted {
                self.handler.trust.refusals().record(
                    source,
                    Reason::TooManyHandshakes,
                    "the oldest gave way",
                );
            }
        }
    }
}

impl HandshakeHandler {
    async fn handshake(&self, tcp: TcpStream, source: IpAddr) -> Option<(Stream, Peer, NodeStart)> {
        let greeted = tokio::time::timeout(HANDSHAKE_TIMEOUT, self.shake(tcp)).await;
        let error = match greeted {
            Ok(Ok(greeted)) => return Some(greeted),
            Ok(Err(error)) => error,
            Err(_) => Reason::HandshakeTimeout.into(),
        };
        match Reason::of(&error) {
            Some(reason) => self.trust.refusals().record(source, reason, &error_chain(&error)),
            None => debug!(%source, %error, "peer connection ended in its handshake"),
        }
        None
    }

    async fn shake(&self, tcp: TcpStream) -> io::Result<(Stream, Peer, NodeStart)> {
        tcp.set_nodelay(true)?;
        let acceptor = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), tcp);
        let begun = acceptor.await?;
        let config = self.trust.accepting(&begun.client_hello());
        let mut stream = begun.into_stream(config).await?;
        let alive = &*self.services.running_incarnation;
        let (peer, start) = hello::accept(&mut stream, &self.trust, alive).await?;
        Ok((Stream::Server(stream), peer, start))
    }

    /// Serves requests until the peer disconnects or the cluster map no longer admits it.
    async fn serve(&self, stream: Stream, peer: Peer, start: NodeStart) {
        let service = match peer.class {
            Class::Control | Class::Log | Class::Snapshot | Class::Claim => {
                Arc::clone(&self.services.raft)
            }
            Class::Bulk => Arc::clone(&self.services.bulk),
            // Their users follow the same cluster map themselves.
            Class::Actor | Class::Relay => return (self.services.actors)(stream, peer),
            Class::Join => return self.serve_join_request(stream, peer).await,
        };
        let Ok((_, pin)) = self.trust.node_of(stream.get_ref().1.peer_certificates()) else {
            return;
        };
        tokio::select! {
            () = serve(stream, peer, service) => {}
            () = self.trust.key_retired(peer.node, pin) => {
                debug!(node = %peer.node, "connection with a replaced key closed");
            }
            reason = self.trust.refused(peer.node, start) => {
                warn!(node = %peer.node, reason = reason.name(), "connections of a peer cut");
            }
        }
    }

    async fn serve_join_request(&self, stream: Stream, peer: Peer) {
        let Ok(_place) = self.join_permits.try_acquire() else {
            return debug!("too many join requests");
        };
        let served = serve_once(stream, peer, &*self.services.raft);
        match tokio::time::timeout(JOIN_REQUEST_TIMEOUT, served).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => debug!(%error, "join request aborted"),
            Err(_) => debug!("join request timed out"),
        }
    }
}

async fn serve_once(mut stream: Stream, peer: Peer, service: &dyn Service) -> io::Result<()> {
    // A silent peer must not keep a slot from nodes that want to join.
    let request = frame::read(&mut stream, JOIN_REQUEST_BYTES_MAX);
    let Some(request) = tokio::time::timeout(HANDSHAKE_TIMEOUT, request).await?? else {
        return Ok(());
    };
    let mut frames = vec![answer(service, peer, request).await];
    frame::write(&mut stream, &mut frames, &mut BytesMut::new()).await?;
    stream.shutdown().await
}

async fn serve(stream: Stream, peer: Peer, service: Arc<dyn Service>) {
    let (input, mut output) = tokio::io::split(stream);
    let (answers, mut queue) = mpsc::channel::<Frame>(REQUESTS_MAX);
    let write = async move {
        let mut frames = Vec::with_capacity(64);
        let mut buffer = BytesMut::with_capacity(64 * 1024);
        while queue.recv_many(&mut frames, 64).await > 0 {
            if frame::write(&mut output, &mut frames, &mut buffer).await.is_err() {
                return;
            }
        }
    };
    // The writer ends with the reader, or when this future is dropped.
    let mut writer = tokio::task::JoinSet::new();
    writer.spawn(write);
    read_all(input, peer, service, answers).await;
}

async fn read_all<R: AsyncRead + Unpin>(
    input: R,
    peer: Peer,
    service: Arc<dyn Service>,
    answers: mpsc::Sender<Frame>,
) {
    let requests = Arc::new(Semaphore::new(REQUESTS_MAX));
    let mut input = tokio::io::BufReader::with_capacity(64 * 1024, input);
    while let Ok(Some(request)) = frame::read(&mut input, FRAME_BYTES_MAX).await {
        let Ok(permit) = Arc::clone(&requests).acquire_owned().await else { break };
        let answers = answers.clone();
        let service = Arc::clone(&service);
        tokio::spawn(async move {
            let answer = answer(&*service, peer, request).await;
            // The peer may have disconnected; the request was processed anyway.
            let _ = answers.send(answer).await;
            drop(permit);
        });
    }
}

async fn answer(service: &dyn Service, peer: Peer, request: Frame) -> Frame {
    let Frame { kind, id, group, body } = request;
    let outcome = match Kind::of(kind) {
        None => Err(format!("request kind {kind} is not known")),
        Some(kind)
            if (peer.class == Class::Join) != matches!(kind, Kind::Join | Kind::JoinWithProof) =>
        {
            Err("not on this connection".to_owned())
        }
        Some(_) if peer.class == Class::Claim => Err("not on this connection".to_owned()),
        Some(kind) => service.call(peer, kind, group, body).await,
    };
    match outcome {
        Ok(body) => Frame { kind: frame::ANSWER, id, group, body },
        Err(why) => Frame { kind: frame::REFUSAL, id, group, body: why.into() },
    }
}
