//! The connections over which this node relays requests: one to each node, opened on first use.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use axum::body::Body;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use protocol::NodeId;
use raft::network::Class;
use tracing::debug;
use web::app::App;

use super::wire;

/// Nodes that one request tries to connect to.
const ATTEMPTS_MAX: usize = 3;

type Link = SendRequest<Body>;
type Slot = Arc<tokio::sync::Mutex<Option<Link>>>;

#[derive(Default)]
pub(super) struct Links(Mutex<BTreeMap<NodeId, Slot>>);

impl Links {
    /// A connection to the first of these nodes that can be reached.
    pub(super) async fn to_any(&self, app: &App, nodes: Vec<NodeId>) -> Option<Link> {
        for node in nodes.into_iter().take(ATTEMPTS_MAX) {
            match tokio::time::timeout(wire::SILENCE_MAX, self.to(app, node)).await {
                Ok(Ok(link)) => return Some(link),
                Ok(Err(error)) => debug!(%node, %error, "no connection for relayed requests"),
                Err(_) => debug!(%node, "no connection for relayed requests in time"),
            }
        }
        None
    }

    async fn to(&self, app: &App, node: NodeId) -> std::io::Result<Link> {
        let slot = Arc::clone(
            self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(node).or_default(),
        );
        let mut slot = slot.lock().await;
        if let Some(link) = slot.as_ref().filter(|link| !link.is_closed()) {
            return Ok(link.clone());
        }
        let stream = app.system.host.peers().dial(node, Class::Relay).await?;
        let mut builder = Builder::new(TokioExecutor::new());
        builder
            .timer(TokioTimer::new())
            .initial_stream_window_size(wire::WINDOW_BYTES)
            .initial_connection_window_size(wire::WINDOW_BYTES * wire::REQUESTS_MAX)
            .max_header_list_size(wire::HEAD_BYTES_MAX)
            .keep_alive_interval(wire::PING_INTERVAL)
            .keep_alive_timeout(wire::SILENCE_MAX)
            .keep_alive_while_idle(true);
        let (link, connection) =
            builder.handshake(TokioIo::new(stream)).await.map_err(std::io::Error::other)?;
        let removed = wire::removed(app.system.host.map(), node);
        tokio::spawn(async move {
            tokio::select! {
                ended = connection => debug!(%node, ?ended, "connection for relayed requests ended"),
                () = removed => {}
            }
        });
        Ok(slot.insert(link).clone())
    }
}
