//! Streams of server-sent events. Invariant: no events are queued for a reader; the next event is made when the reader
//! has room for it.

use std::convert::Infallible;
use std::str::FromStr;
use std::time::Duration;

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderName};
use axum::response::{IntoResponse, Response};
use base::shares::{Permit, Pool};
use bytes::Bytes;
use protocol::TenantId;
use serde::Serialize;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::error::Problem;
use crate::headers::{mistake, single};

pub const EVENT_STREAM: &str = "text/event-stream";
/// Number of the last event that the reader has received.
pub const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");
/// Tells nginx to forward each event at once instead of filling a buffer.
const X_ACCEL_BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");
/// Most open streams on a node: of one tenant, and in total.
const STREAMS_OF_TENANT_MAX: usize = 64;
const STREAMS_MAX: usize = 1024;
/// Interval at which a source is read while it has no event.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// After this time without an event, the source is checked and a comment is sent.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);

/// The events that one reader gets.
pub trait EventSource: Send + 'static {
    /// The next event that was read, which counts as sent from now on.
    fn take(&mut self) -> Option<Bytes>;

    /// Whether the reader has the last event.
    fn is_over(&self) -> bool {
        false
    }

    /// Reads new events. `None` ends the stream, because the reader should reconnect to another node.
    fn poll(&mut self) -> impl Future<Output = Option<()>> + Send;

    /// Whether the stream may continue: the credential is valid, and this node gets new events.
    fn may_go_on(&mut self) -> impl Future<Output = bool> + Send;
}

/// An event in the format of the stream.
pub fn event<T: Serialize>(id: u64, name: &str, data: &T) -> Option<Bytes> {
    let data = serde_json::to_string(data).ok()?;
    Some(Bytes::from(format!("id: {id}\nevent: {name}\ndata: {data}\n\n")))
}

/// The number in `Last-Event-ID`; 0 without the header.
pub fn last_event<N: FromStr + Default>(headers: &HeaderMap) -> Result<N, Problem> {
    let Some(text) = single(headers, &LAST_EVENT_ID)? else { return Ok(N::default()) };
    let digits = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let number = text.parse().ok().filter(|_| digits);
    number.ok_or_else(|| mistake(&LAST_EVENT_ID, "must be the number of an event"))
}

/// The problem for a `Last-Event-ID` that is larger than the number of the last event.
pub fn not_happened() -> Problem {
    mistake(&LAST_EVENT_ID, "is of an event that has not happened")
}

/// A response that sends the events of `source` as they happen.
pub fn respond<S: EventSource>(source: S, place: StreamPermit) -> Response {
    let reader = Reader { source, place, sent_at: Instant::now() };
    let stream = futures::stream::unfold(reader, async |mut reader| {
        let next = reader.next().await?;
        Some((Ok::<_, Infallible>(next), reader))
    });
    of(Body::from_stream(stream))
}

/// A response whose body is a stream of events.
pub fn of(events: Body) -> Response {
    ([(CONTENT_TYPE, EVENT_STREAM), (X_ACCEL_BUFFERING, "no")], events).into_response()
}

/// State of one client's open stream.
struct Reader<S> {
    source: S,
    place: StreamPermit,
    sent_at: Instant,
}

impl<S: EventSource> Reader<S> {
    /// The next event or comment; `None` ends the stream.
    async fn next(&mut self) -> Option<Bytes> {
        loop {
            if let Some(event) = self.source.take() {
                self.sent_at = Instant::now();
                return Some(event);
            }
            if self.source.is_over() {
                return None;
            }
            if self.sent_at.elapsed() >= KEEPALIVE_INTERVAL {
                self.sent_at = Instant::now();
                return self.source.may_go_on().await.then(|| Bytes::from_static(b":\n\n"));
            }
            tokio::select! {
                () = tokio::time::sleep(POLL_INTERVAL) => {}
                () = self.place.stop.cancelled() => return None,
            }
            self.source.poll().await?;
        }
    }
}

/// The open streams on this node. Clones share the count.
#[derive(Clone, Debug)]
pub struct Streams {
    open: Pool,
    /// Cancelled when the node stops, so that readers reconnect to another node.
    pub stop: CancellationToken,
}

impl Streams {
    /// No streams yet; all end when `stop` is cancelled.
    #[must_use]
    pub fn until(stop: CancellationToken) -> Self {
        Self { open: Pool::new("event_streams", STREAMS_MAX, STREAMS_OF_TENANT_MAX), stop }
    }

    /// A place for one more stream of the tenant.
    pub fn enter(&self, tenant: TenantId) -> Result<StreamPermit, Problem> {
        Ok(StreamPermit { _place: self.open.try_take(tenant, 1)?, stop: self.stop.clone() })
    }
}

/// The place of an open stream among those of its tenant.
#[derive(Debug)]
pub struct StreamPermit {
    _place: Permit,
    stop: CancellationToken,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_an_event_is_digits_and_nothing_else() {
        let read = |value: Option<&'static str>| {
            let mut headers = HeaderMap::new();
            value.map(|value| headers.insert(LAST_EVENT_ID, value.parse().unwrap()));
            last_event::<u32>(&headers).ok()
        };
        assert_eq!((read(None), read(Some("0")), read(Some("17"))), (Some(0), Some(0), Some(17)));
        for wrong in ["", "+1", "-1", "1.0", "x", "99999999999999999999999"] {
            assert_eq!(read(Some(wrong)), None, "{wrong}");
        }
    }

    #[test]
    fn streams_are_counted_for_each_tenant_and_for_all() {
        let streams = Streams::until(CancellationToken::new());
        let enter = |tenant| streams.enter(TenantId(tenant)).ok();
        let held: Vec<_> = (0..STREAMS_OF_TENANT_MAX).map(|_| enter(1).unwrap()).collect();
        assert!(enter(1).is_none() && enter(2).is_some());
        drop(held);
        let each = STREAMS_OF_TENANT_MAX;
        let all: Vec<_> = (0..STREAMS_MAX).map(|at| enter((at / each) as u128).unwrap()).collect();
        assert!(enter(9_999).is_none());
        drop(all);
        assert!(enter(9_999).is_some());
    }
}
