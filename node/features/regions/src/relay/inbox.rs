//! Answers the requests that nodes of other regions relay.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use hyper::body::Incoming;
use hyper::server::conn::http2::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use protocol::NodeId;
use raft::network::Stream;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tower::ServiceExt as _;
use tracing::debug;
use web::app::App;
use web::boxed;

use super::wire;

/// Takes the connections of other nodes. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct Inbox(Arc<OnceLock<Served>>);

#[derive(Clone, Debug)]
struct Served {
    router: Router,
    app: App,
    /// The runtime of requests; connections arrive on that of Raft.
    runtime: Handle,
    /// Has a receiver for each open connection.
    open: watch::Sender<()>,
}

impl Inbox {
    /// Serves a connection, or closes it if this node is still starting.
    pub fn accept(&self, stream: Stream, from: NodeId) {
        if let Some(served) = self.0.get() {
            served.runtime.spawn(served.clone().serve(stream, from));
        }
    }

    /// Returns when no connection is open. After the node has begun to stop, each ends with its last request.
    #[boxed]
    pub async fn drained(&self) {
        if let Some(served) = self.0.get() {
            served.open.closed().await;
        }
    }

    pub(super) fn open(&self, router: Router, app: &App) {
        // Set once, at start.
        let _ = self.0.set(Served {
            router,
            app: app.clone(),
            runtime: Handle::current(),
            open: watch::Sender::new(()),
        });
    }
}

impl Served {
    async fn serve(self, stream: Stream, from: NodeId) {
        let _open = self.open.subscribe();
        let service = service_fn(|request| answer(self.router.clone(), request));
        let mut connection = pin!(
            Builder::new(TokioExecutor::new())
                .timer(TokioTimer::new())
                .max_concurrent_streams(wire::REQUESTS_MAX)
                // Clients end requests early, and the other node passes that on.
                .max_pending_accept_reset_streams(wire::REQUESTS_MAX as usize)
                .max_local_error_reset_streams(None)
                .initial_stream_window_size(wire::WINDOW_BYTES)
                .initial_connection_window_size(wire::WINDOW_BYTES * wire::REQUESTS_MAX)
                .max_header_list_size(wire::HEAD_BYTES_MAX)
                .keep_alive_interval(wire::PING_INTERVAL)
                .keep_alive_timeout(wire::SILENCE_MAX)
                .serve_connection(TokioIo::new(stream), service)
        );
        let ended = tokio::select! {
            ended = connection.as_mut() => ended,
            () = wire::removed(self.app.system.host.map(), from) => return,
            () = self.app.streams.stop.cancelled() => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        };
        debug!(node = %from, ?ended, "connection with relayed requests ended");
    }
}

async fn answer(router: Router, request: Request<Incoming>) -> Result<Response, Infallible> {
    let (request, tunnel) = wire::unpack_request(request.map(Body::new));
    Ok(wire::pack_response(router.oneshot(request).await?, tunnel))
}
