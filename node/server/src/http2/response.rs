//! The body of a response on HTTP/2. It is handed over in small parts, so that an unread response waits here, where it
//! holds its place and has a timeout, and not in the buffers of the protocol.

use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use hyper::body::{Frame, SizeHint};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep, sleep_until};

use super::activity::InFlight;

/// Most bytes that are handed over at once: a frame of HTTP/2.
const PART_BYTES: usize = 16 << 10;

tokio::task_local! {
    /// The progress of the response that this task sends.
    pub(super) static PROGRESS: Arc<Progress>;
}

/// Tracks how long a response has waited for the client to read.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// Since when a part waits for the client.
    waiting: Mutex<Option<Instant>>,
}

impl Progress {
    /// Waits until a part has waited for the client for this long.
    pub(super) async fn stalled(&self, limit: Duration) {
        loop {
            let since = *self.waiting();
            match since.map(|since| since + limit) {
                Some(end) if end <= Instant::now() => return,
                Some(end) => sleep_until(end).await,
                None => sleep(limit).await,
            }
        }
    }

    fn waiting(&self) -> MutexGuard<'_, Option<Instant>> {
        self.waiting.lock().unwrap_or_else(|_| std::process::abort())
    }
}

/// A response body that is being sent.
pub(super) struct Answer {
    body: Body,
    /// Bytes that were read from `body` and are not sent yet.
    rest: Bytes,
    in_flight: InFlight,
    _place: Option<OwnedSemaphorePermit>,
}

impl Answer {
    pub(super) fn new(
        body: Body,
        mut in_flight: InFlight,
        place: Option<OwnedSemaphorePermit>,
    ) -> Self {
        if body.is_end_stream() {
            in_flight.complete();
        }
        Self { body, rest: Bytes::new(), in_flight, _place: place }
    }

    fn next_part(&mut self) -> Frame<Bytes> {
        let part = self.rest.split_to(self.rest.len().min(PART_BYTES));
        if self.is_end_stream() {
            self.in_flight.complete();
        }
        Frame::data(part)
    }
}

impl HttpBody for Answer {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let note = |since| {
            // Without a task of its own, such as in tests, there is no timeout.
            let _ = PROGRESS.try_with(|progress| *progress.waiting() = since);
        };
        note(None);
        if self.rest.is_empty() {
            match ready!(Pin::new(&mut self.body).poll_frame(cx)) {
                Some(Ok(frame)) => match frame.into_data() {
                    Ok(data) => self.rest = data,
                    Err(trailers) => return Poll::Ready(Some(Ok(trailers))),
                },
                Some(Err(error)) => return Poll::Ready(Some(Err(error))),
                None => {
                    self.in_flight.complete();
                    return Poll::Ready(None);
                }
            }
        }
        note(Some(Instant::now()));
        Poll::Ready(Some(Ok(self.next_part())))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        if self.rest.is_empty() { self.body.size_hint() } else { SizeHint::default() }
    }
}
