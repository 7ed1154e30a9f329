//! The listener for clients: accepts, bounds and ends connections, with or without TLS.
//!
//! `axum::serve` has no timeouts and no maximum of connections, so a client could hold a connection for ever by
//! sending a head byte by byte. Here every wait has a limit in [`Limits`].

pub mod fast_path;
mod framing;
mod gate;
mod http2;
mod socket;
mod stream;
pub mod tls;
mod unread;
pub mod upgrade;

use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes, HttpBody};
use axum::extract::ConnectInfo;
use axum::http::header::{CONNECTION, EXPECT};
use axum::http::{HeaderMap, HeaderValue, Method, Request};
use config::PlainHttp;
use futures::future::BoxFuture;
use hyper::body::{Frame, Incoming, SizeHint};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use raft::network::PendingHandshakes;
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;
use tracing::{debug, warn};
use web::context::{HttpState, request_id};
use web::error::{Code, PROBLEM_JSON, Problem};
use web::headers::Trace;

use self::fast_path::FastPath;
use self::framing::HEAD_BYTES_MAX;
pub use self::gate::refuse;
use self::socket::{Refuse, Shared, Socket};
use self::stream::{Stream, Tcp};
use self::tls::{Opened, Security, Tls};
use self::unread::Tracked;

/// Open connections in total.
pub const CONNECTIONS_MAX: usize = 8192;
/// First and longest pause after an accept that failed because file descriptors had run out.
const ACCEPT_PAUSES: (Duration, Duration) = (Duration::from_millis(20), Duration::from_secs(1));

/// The limits of a listener.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Open connections. One more waits for `admission_time` and then gets 503.
    pub connections: usize,
    /// From a connection to the end of its TLS handshake.
    pub handshake_time: Duration,
    /// How long a connection waits for a free place. Others queue in the kernel meanwhile.
    pub admission_time: Duration,
    /// From the first byte of a head to its last, and from a connection to its first head.
    pub head_time: Duration,
    /// Between two requests.
    pub idle_time: Duration,
    /// A write without progress.
    pub write_time: Duration,
    /// After the last response, for the client to read it.
    pub linger_time: Duration,
    /// For requests in flight when the node stops.
    pub drain_time: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections: CONNECTIONS_MAX,
            handshake_time: Duration::from_secs(5),
            admission_time: Duration::from_secs(1),
            head_time: Duration::from_secs(10),
            idle_time: Duration::from_secs(75),
            write_time: Duration::from_secs(30),
            linger_time: Duration::from_secs(2),
            drain_time: Duration::from_secs(20),
        }
    }
}

/// Serves until `shutdown` is cancelled and then until the requests in flight have ended or
/// [`Limits::drain_time`] is over. Runs on the caller's runtime.
///
/// The future is boxed here, because the binary would otherwise compile it.
pub fn serve(
    listener: TcpListener,
    router: Router,
    http_state: HttpState,
    limits: Limits,
    fast_path: Option<FastPath>,
    tls: Option<Tls>,
    shutdown: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(accept_all(listener, router, http_state, limits, fast_path, tls, shutdown))
}

async fn accept_all(
    listener: TcpListener,
    router: Router,
    http_state: HttpState,
    limits: Limits,
    fast_path: Option<FastPath>,
    tls: Option<Tls>,
    shutdown: CancellationToken,
) {
    let places = Arc::new(Semaphore::new(limits.connections));
    let killed = CancellationToken::new();
    if let Some(tls) = tls.clone() {
        tokio::spawn(shutdown.clone().run_until_cancelled_owned(tls.keep_current()));
    }
    let server = Server {
        router,
        http_state,
        limits,
        fast_path,
        tls,
        handshakes: Arc::default(),
        places: Arc::clone(&places),
        shutdown: shutdown.clone(),
        killed: killed.clone(),
    };
    let mut pause = ACCEPT_PAUSES.0;
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = shutdown.cancelled() => break,
        };
        match accepted {
            Ok((stream, peer)) => {
                pause = ACCEPT_PAUSES.0;
                server.accept(stream, peer).await;
            }
            Err(cause) if is_of_one_connection(&cause) => {}
            Err(cause) => {
                // Logged once per shortage, because the cause must not fill the log as well.
                if pause == ACCEPT_PAUSES.0 {
                    warn!(%cause, "accept failed; retrying with pauses");
                }
                sleep(pause).await;
                pause = (pause * 2).min(ACCEPT_PAUSES.1);
            }
        }
    }
    drop(listener);
    let all = u32::try_from(limits.connections).unwrap_or(u32::MAX);
    let ended = timeout(limits.drain_time, places.acquire_many(all)).await;
    if ended.is_err() {
        let open = limits.connections - places.available_permits();
        warn!(open, "connections closed at the shutdown deadline");
        killed.cancel();
    }
}

/// Whether an accept error concerns a single connection and not the listener.
fn is_of_one_connection(cause: &io::Error) -> bool {
    let kinds = [
        io::ErrorKind::ConnectionAborted,
        io::ErrorKind::ConnectionReset,
        io::ErrorKind::ConnectionRefused,
        io::ErrorKind::Interrupted,
    ];
    kinds.contains(&cause.kind())
}

/// The state that all connections of the listener share.
#[derive(Clone)]
struct Server {
    router: Router,
    http_state: HttpState,
    limits: Limits,
    fast_path: Option<FastPath>,
    tls: Option<Tls>,
    /// Connections that are being opened. They are not among the open ones.
    handshakes: Arc<PendingHandshakes>,
    places: Arc<Semaphore>,
    shutdown: CancellationToken,
    killed: CancellationToken,
}

impl Server {
    async fn accept(&self, socket: TcpStream, peer: SocketAddr) {
        if let Err(cause) = socket.set_nodelay(true) {
            debug!(%cause, "no TCP_NODELAY");
        }
        let tcp = Tcp::new(socket, self.limits.write_time);
        let server = self.clone();
        let Some(tls) = self.tls.clone() else {
            let Some(place) = self.place().await else {
                // The buffer of a new socket takes these bytes at once; if not, the client only sees a close.
                let _ = tcp.try_write(&self.overloaded());
                return;
            };
            let opened = Opened { stream: Stream::Plain(tcp), security: Security::Sufficient };
            tokio::spawn(server.connection(opened, peer, place));
            return;
        };
        // A slow handshake delays no other connection, and gives way if there are too many.
        let displaced = self.handshakes.enter(peer.ip(), |permit| {
            let opening = async move {
                let opened = server.shutdown.run_until_cancelled(server.open(&tls, tcp)).await;
                if permit.finish()
                    && let Some((opened, place)) = opened.flatten()
                {
                    tokio::spawn(server.connection(opened, peer, place));
                }
            };
            tokio::spawn(opening).abort_handle()
        });
        if let Some(tls) = self.tls.as_ref().filter(|_| displaced.is_some()) {
            tls.count_displaced();
        }
    }

    /// Completes a handshake and takes a place.
    async fn open(&self, tls: &Tls, tcp: Tcp) -> Option<(Opened, OwnedSemaphorePermit)> {
        let mut opened = tls.open(tcp, self.limits.handshake_time).await?;
        let place = self.place().await;
        if place.is_none() {
            self.turn_away(&mut opened.stream).await;
        }
        Some((opened, place?))
    }

    /// A place among the open connections, if one is free in time.
    async fn place(&self) -> Option<OwnedSemaphorePermit> {
        let place = Arc::clone(&self.places).acquire_owned();
        let place = timeout(self.limits.admission_time, place).await.ok().and_then(Result::ok);
        if place.is_none() {
            self.http_state.metrics.http_connections_refused.inc();
        }
        place
    }

    fn overloaded(&self) -> Vec<u8> {
        let head =
            b"HTTP/1.1 503 Service Unavailable\r\nconnection: close\r\nretry-after: 1\r\n\r\n";
        refusal(&self.http_state, Code::Overloaded, head)
    }

    async fn turn_away(&self, stream: &mut Stream) {
        let answer = self.overloaded();
        let answered = async {
            // The answer is not in the form of HTTP/2, which gets a close.
            if !stream.is_http2() {
                stream.write_all(&answer).await?;
            }
            stream.shutdown().await
        };
        // If this fails, the client only sees a close.
        let _ = timeout(self.limits.linger_time, answered).await;
    }

    async fn connection(self, opened: Opened, peer: SocketAddr, place: OwnedSemaphorePermit) {
        self.http_state.metrics.http_connections.inc();
        tokio::select! {
            () = self.exchange(opened, peer) => {}
            () = self.killed.cancelled() => {}
        }
        self.http_state.metrics.http_connections.dec();
        drop(place);
    }

    /// Handles all requests of one connection, and its end.
    async fn exchange(&self, opened: Opened, peer: SocketAddr) {
        let Opened { stream, security } = opened;
        let plain = self.tls.as_ref().map_or(PlainHttp::Allow, Tls::plain);
        let instead = gate::instead(security, plain, &self.http_state);
        if stream.is_http2() {
            return http2::serve(self, stream, peer, instead).await;
        }
        let fast_path = self.fast_path.clone().filter(|_| instead.is_none());
        let shared = Arc::new(Shared::default());
        let http_state = self.http_state.clone();
        let refuse: Refuse = Arc::new(move |code, head| refusal(&http_state, code, head));
        let socket = Socket::new(stream, self.limits, Arc::clone(&shared), refuse, fast_path);
        let service =
            service_fn(|request| Box::pin(self.answer(request, peer, instead.as_ref(), &shared)));
        let mut connection = http1::Builder::new()
            .timer(TokioTimer::new())
            // The socket has its own timeouts; those of hyper would also end idle connections.
            .header_read_timeout(None)
            .max_header_size(HEAD_BYTES_MAX + 1024)
            .half_close(true)
            .serve_connection(TokioIo::new(socket), service);
        let mut stopping = false;
        let ended = loop {
            tokio::select! {
                ended = poll_fn(|cx| connection.poll_without_shutdown(cx)) => break ended,
                () = self.shutdown.cancelled(), if !stopping => {
                    stopping = true;
                    shared.stopping.store(true, Ordering::Release);
                    Pin::new(&mut connection).graceful_shutdown();
                }
            }
        };
        let socket = connection.into_parts().io.into_inner();
        if let Err(cause) = ended {
            debug!(%cause, %peer, "connection ended early");
            // The body of the response broke off.
            if cause.is_user() {
                return socket.reset();
            }
        } else if let Some(upgrade) = shared.upgrade.get() {
            return upgrade.serve(Box::new(socket.into_stream())).await;
        }
        socket.close().await;
    }

    async fn answer(
        &self,
        mut request: Request<Incoming>,
        peer: SocketAddr,
        instead: Option<&Router>,
        shared: &Arc<Shared>,
    ) -> Result<axum::http::Response<Answer>, Infallible> {
        let busy = Busy::begin(shared);
        request.extensions_mut().insert(ConnectInfo(peer));
        let expects = request.headers().contains_key(EXPECT);
        let request = request.map(|body| match body.is_end_stream() {
            true => Body::empty(),
            false => Body::new(Tracked::new(body, shared)),
        });
        let instead = instead.filter(|_| !gate::is_open(request.uri().path()));
        let mut response = instead.unwrap_or(&self.router).clone().oneshot(request).await?;
        if let Some(upgrade) = response.extensions_mut().remove() {
            // A connection has no further request after this one.
            let _ = shared.upgrade.set(upgrade);
        }
        let rest = shared.unread().take();
        let closes = response.headers().contains_key(CONNECTION);
        // Reading a body that waits for `100 Continue` would request it.
        if let Some(rest) = rest.filter(|_| !closes)
            && (expects || !unread::skip(rest).await)
        {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        Ok(response.map(|body| Answer { body, _busy: busy }))
    }
}

/// The response to bytes that never became a request. It replaces hyper's response `head` and takes the date from
/// it.
fn refusal(http_state: &HttpState, code: Code, head: &[u8]) -> Vec<u8> {
    let id = request_id();
    let body = Problem::new(code).render("", &id);
    let status = code.meaning().status;
    http_state.metrics.request_ended(&Method::GET, "unparsed", status, Duration::ZERO);
    let reason = status.canonical_reason().unwrap_or_default();
    let mut text = format!("HTTP/1.1 {} {reason}\r\n", status.as_u16());
    let kept = String::from_utf8_lossy(head);
    for line in kept.split("\r\n").skip(1) {
        if !line.is_empty() && !line.starts_with("content-length") {
            text.push_str(line);
            text.push_str("\r\n");
        }
    }
    let trace = Trace::read(&HeaderMap::new()).header();
    let node = http_state.status.node();
    for (name, value) in [
        ("content-type", PROBLEM_JSON),
        ("cache-control", "no-store"),
        ("content-length", &body.len().to_string()),
        ("x-request-id", &id),
        ("traceparent", trace.to_str().unwrap_or_default()),
        ("skep-node", node.as_ref().and_then(|node| node.to_str().ok()).unwrap_or_default()),
    ] {
        if !value.is_empty() {
            text.push_str(&format!("{name}: {value}\r\n"));
        }
    }
    text.push_str("\r\n");
    [text.into_bytes(), body].concat()
}

/// While this exists, the connection waits for the server and not for the client.
struct Busy(Arc<Shared>);

impl Busy {
    fn begin(shared: &Arc<Shared>) -> Self {
        shared.busy.store(true, Ordering::Release);
        Self(Arc::clone(shared))
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        self.0.busy.store(false, Ordering::Release);
    }
}

/// A response body that ends the request when it is dropped.
struct Answer {
    body: Body,
    _busy: Busy,
}

impl HttpBody for Answer {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests;
