//! The client side of a connection: many requests at a time, each with a deadline.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use protocol::{GroupId, NodeId};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::Instant;
use tracing::warn;

use super::frame::{self, FRAME_BYTES_MAX, Frame};
use super::refusal::Reason;
use super::{CallError, Kind};

/// Most queued requests; further ones are rejected at once.
const QUEUE_MAX: usize = 1024;
/// Size limit of the queue in KiB, twice the largest frame: a peer that reads nothing must not exhaust the
/// memory.
const QUEUE_KIB_MAX: usize = 2 * FRAME_BYTES_MAX / 1024;
/// Time limit to write one batch, which is at most the whole queue; then the connection is closed.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// The reply channels of unanswered requests, by request id.
type Pending = Mutex<BTreeMap<u64, oneshot::Sender<Result<Bytes, CallError>>>>;

/// An open connection.
#[derive(Debug)]
pub(super) struct Link {
    node: NodeId,
    queue: mpsc::Sender<Queued>,
    queue_permits: Arc<Semaphore>,
    pending: Arc<Pending>,
    open: Arc<AtomicBool>,
    next: AtomicU64,
}

impl Link {
    /// Starts a connection after its handshake. It is closed when `refused` returns.
    pub(super) fn start<S, F>(node: NodeId, stream: S, refused: F) -> Arc<Self>
    where
        S: AsyncRead + AsyncWrite + Send + 'static,
        F: Future<Output = Reason> + Send + 'static,
    {
        let (input, output) = tokio::io::split(stream);
        let (queue, frames) = mpsc::channel(QUEUE_MAX);
        let pending = Arc::new(Pending::default());
        let open = Arc::new(AtomicBool::new(true));
        let ends = ReaderState { node, pending: Arc::clone(&pending), open: Arc::clone(&open) };
        let mut writer = tokio::spawn(write_all(output, frames));
        tokio::spawn(async move {
            tokio::select! {
                () = read_all(input, &ends) => {}
                // No more requests can be sent.
                _ = &mut writer => {}
                reason = refused => {
                    warn!(%node, reason = reason.name(), "connection to a peer cut");
                }
            }
            ends.fail_all();
            writer.abort();
        });
        let queue_permits = Arc::new(Semaphore::new(QUEUE_KIB_MAX));
        Arc::new(Self { node, queue, queue_permits, pending, open, next: AtomicU64::new(1) })
    }

    pub(super) fn is_open(&self) -> bool {
        self.open.load(Ordering::Acquire)
    }

    pub(super) async fn call(
        &self,
        kind: Kind,
        group: GroupId,
        body: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, CallError> {
        let node = self.node;
        let kib = (body.len() / 1024 + 1) as u32;
        let permit = Arc::clone(&self.queue_permits).try_acquire_many_owned(kib);
        let permit = permit.map_err(|_| CallError::Overloaded { node })?;
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let (answer, answered) = oneshot::channel();
        lock(&self.pending).insert(id, answer);
        let forget = Forget { pending: &self.pending, id };
        let frame = Frame { kind: kind as u8, id, group, body };
        self.queue.try_send(Queued { frame, permit }).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => CallError::Overloaded { node },
            mpsc::error::TrySendError::Closed(_) => CallError::Broken { node },
        })?;
        if !self.is_open() {
            // The reader may have failed all pending requests just before this one was added.
            return Err(CallError::Broken { node });
        }
        let answer = tokio::time::timeout_at(deadline, answered).await;
        drop(forget);
        match answer {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) => Err(CallError::Broken { node }),
            Err(_) => Err(CallError::Timeout { node }),
        }
    }
}

/// A queued request, and its share of the queue size.
#[derive(Debug)]
struct Queued {
    frame: Frame,
    permit: OwnedSemaphorePermit,
}

/// Removes a request from the pending ones when it is dropped.
struct Forget<'a> {
    pending: &'a Pending,
    id: u64,
}

impl Drop for Forget<'_> {
    fn drop(&mut self) {
        lock(self.pending).remove(&self.id);
    }
}

/// The state that the reading task needs to deliver responses, and to fail pending requests when the link closes.
struct ReaderState {
    node: NodeId,
    pending: Arc<Pending>,
    open: Arc<AtomicBool>,
}

impl ReaderState {
    fn fail_all(&self) {
        let node = self.node;
        self.open.store(false, Ordering::Release);
        let waiting = std::mem::take(&mut *lock(&self.pending));
        for answer in waiting.into_values() {
            // The caller may have timed out.
            let _ = answer.send(Err(CallError::Broken { node }));
        }
    }
}

async fn write_all<W>(mut output: W, mut queue: mpsc::Receiver<Queued>)
where
    W: AsyncWrite + Unpin,
{
    let mut queued = Vec::with_capacity(64);
    let mut buffer = BytesMut::with_capacity(64 * 1024);
    while queue.recv_many(&mut queued, 64).await > 0 {
        let (mut frames, rooms): (Vec<Frame>, Vec<_>) =
            queued.drain(..).map(|Queued { frame, permit }| (frame, permit)).unzip();
        let written = frame::write(&mut output, &mut frames, &mut buffer);
        if !matches!(tokio::time::timeout(WRITE_TIMEOUT, written).await, Ok(Ok(()))) {
            return;
        }
        drop(rooms);
    }
    // All handles were dropped. Both halves share the stream, so dropping this one would not close it.
    let _ = output.shutdown().await;
}

async fn read_all<R: AsyncRead + Unpin>(input: R, ends: &ReaderState) {
    let node = ends.node;
    let mut input = tokio::io::BufReader::with_capacity(64 * 1024, input);
    while let Ok(Some(frame)) = frame::read(&mut input, FRAME_BYTES_MAX).await {
        let Some(answer) = lock(&ends.pending).remove(&frame.id) else { continue };
        let outcome = match frame.kind {
            frame::ANSWER => Ok(frame.body),
            _ => {
                let why = String::from_utf8_lossy(&frame.body).into_owned();
                Err(CallError::Refused { node, why })
            }
        };
        // The caller may have timed out.
        let _ = answer.send(outcome);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(|_| std::process::abort())
}
