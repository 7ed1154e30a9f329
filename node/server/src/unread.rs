//! Handles the part of a request body that no handler has read.
//!
//! On a connection, the next request comes after these bytes. An error response is often ready before the whole body
//! has arrived. The server then reads and discards a small remainder; for a larger one it closes the connection.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Bytes, HttpBody};
use http_body_util::BodyExt as _;
use hyper::body::{Frame, Incoming, SizeHint};
use tokio::time::timeout;

use crate::socket::Shared;

/// Largest remainder that is read; beyond it a new connection is cheaper.
const REST_BYTES_MAX: u64 = 256 << 10;
/// Longest time for which a response waits for the rest of its request.
const REST_WITHIN: Duration = Duration::from_secs(1);

/// Reads and drops the rest of a body. `false` if it is too long, too slow or broken, so that no request can
/// follow.
pub(super) async fn skip(rest: Incoming) -> bool {
    let known = rest.size_hint().lower() <= REST_BYTES_MAX;
    known && timeout(REST_WITHIN, read(rest)).await.unwrap_or(false)
}

async fn read(mut rest: Incoming) -> bool {
    let mut bytes = 0;
    while let Some(frame) = rest.frame().await {
        let Ok(frame) = frame else { return false };
        bytes += frame.data_ref().map_or(0, Bytes::len) as u64;
        if bytes > REST_BYTES_MAX {
            return false;
        }
    }
    true
}

/// A request body that passes its unread remainder to the connection when it is dropped.
pub(super) struct Tracked {
    body: Option<Incoming>,
    connection: Arc<Shared>,
}

impl Tracked {
    pub(super) fn new(body: Incoming, connection: &Arc<Shared>) -> Self {
        Self { body: Some(body), connection: Arc::clone(connection) }
    }
}

impl HttpBody for Tracked {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let Some(body) = &mut self.body else { return Poll::Ready(None) };
        let frame = ready!(Pin::new(body).poll_frame(cx));
        // After an error there is no rest; the response to a broken body closes the connection anyway.
        if !matches!(frame, Some(Ok(_))) {
            self.body = None;
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.as_ref().is_none_or(HttpBody::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.as_ref().map_or_else(|| SizeHint::with_exact(0), HttpBody::size_hint)
    }
}

impl Drop for Tracked {
    fn drop(&mut self) {
        if let Some(rest) = self.body.take().filter(|body| !body.is_end_stream()) {
            *self.connection.unread() = Some(rest);
        }
    }
}
