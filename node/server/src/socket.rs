//! The socket as the HTTP parser sees it: only framed bytes come in, and the parser's own error responses go out
//! as problem+json.
//!
//! It also has the timeouts that hyper lacks: ten seconds for a head from its first byte, and a longer idle time
//! between requests.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, BytesMut};
use hyper::body::Incoming;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::time::{Instant, Sleep, timeout};
use web::error::Code;

use crate::Limits;
use crate::fast_path::FastPath;
use crate::framing::{Framer, Step};
use crate::stream::Stream;
use crate::upgrade::Upgrade;

/// Bytes read at once.
const READ_BYTES: usize = 32 << 10;
/// Longest error response of hyper itself.
const OWN_WORDS_MAX: usize = 256;
/// Not a valid request in any reading: the parser responds with an error and closes.
const POISON: &[u8] = b"?\r\n\r\n";

/// State that the service and the socket share.
#[derive(Debug, Default)]
pub(super) struct Shared {
    /// A request is being answered.
    pub(super) busy: AtomicBool,
    /// The connection is to end; the fast path answers no further request.
    pub(super) stopping: AtomicBool,
    /// Set by a response that changes the protocol.
    pub(super) upgrade: OnceLock<Upgrade>,
    unread: Mutex<Option<Incoming>>,
}

impl Shared {
    /// The rest of the current request's body, after its handler has dropped it.
    pub(super) fn unread(&self) -> MutexGuard<'_, Option<Incoming>> {
        self.unread.lock().unwrap_or_else(|_| std::process::abort())
    }
}

/// Makes the response to bytes that are no request, from the head of hyper's own response.
pub(super) type Refuse = Arc<dyn Fn(Code, &[u8]) -> Vec<u8> + Send + Sync>;

/// Wraps a client's connection for hyper: checks the framing of requests, enforces read timeouts, and serves the fast
/// path.
pub(super) struct Socket {
    stream: Stream,
    limits: Limits,
    shared: Arc<Shared>,
    refuse: Refuse,
    framer: Framer,
    received: BytesMut,
    /// How much of `received` may be parsed.
    passable: usize,
    refused: Option<Code>,
    ended: bool,
    requests: u64,
    reading: Clock,
    outgoing: BytesMut,
    /// Responses of the fast path may still be in the buffer of TLS.
    unflushed: bool,
    fast_path: Option<FastPath>,
    /// The parser has output that the socket did not take yet; the fast path must not write before it.
    stalled: bool,
}

/// Selects the read timeout: for the rest of a request head, or for the next request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Wait {
    Head,
    Idle,
}

/// The timeout of the current wait; there is one at a time.
struct Clock {
    waiting: Option<Wait>,
    sleep: Pin<Box<Sleep>>,
}

impl Clock {
    fn new() -> Self {
        Self { waiting: None, sleep: Box::pin(tokio::time::sleep_until(Instant::now())) }
    }

    /// Whether the time for `wait` is over. It starts again when the kind of wait changes.
    fn expired(&mut self, wait: Wait, limits: &Limits, cx: &mut Context<'_>) -> bool {
        if self.waiting != Some(wait) {
            let time = match wait {
                Wait::Head => limits.head_time,
                Wait::Idle => limits.idle_time,
            };
            self.sleep.as_mut().reset(Instant::now() + time);
            self.waiting = Some(wait);
        }
        self.sleep.as_mut().poll(cx).is_ready()
    }
}

impl Socket {
    pub(super) fn new(
        stream: Stream,
        limits: Limits,
        shared: Arc<Shared>,
        refuse: Refuse,
        fast_path: Option<FastPath>,
    ) -> Self {
        Self {
            stream,
            limits,
            shared,
            refuse,
            framer: Framer::new(),
            received: BytesMut::new(),
            passable: 0,
            refused: None,
            ended: false,
            requests: 0,
            reading: Clock::new(),
            outgoing: BytesMut::new(),
            unflushed: false,
            fast_path,
            stalled: false,
        }
    }

    /// Answers the request whose head was just framed if it can take the fast path; the parser never sees it.
    fn try_fast_path(&mut self, head: usize) -> bool {
        let idle = || !self.stalled && !self.shared.busy.load(Ordering::Acquire);
        let open = || !self.shared.stopping.load(Ordering::Acquire);
        let Some(fast_path) = self.fast_path.as_ref().filter(|_| idle() && open()) else {
            return false;
        };
        let Some(length) = FastPath::body_of(&self.received[..head]) else { return false };
        let end = head + length;
        if self.received.len() < end {
            return false;
        }
        let (before, body) = self.received[..end].split_at(head);
        if !fast_path.answer(before, body, &mut self.outgoing) {
            return false;
        }
        self.received.advance(head);
        // The body is framed like any other, and skipped.
        if length > 0 {
            let body = self.framer.step(&self.received[..length]);
            debug_assert_eq!(body, Step::Pass(length));
            self.received.advance(length);
        }
        true
    }

    /// The connection for another protocol. Its client sends nothing before it has the response.
    pub(super) fn into_stream(self) -> Stream {
        self.stream
    }

    /// Ends the connection in the middle of a response. HTTP/1.0 clients, which some proxies are, take a close for
    /// the end of a response without a length; they cannot mistake a reset for it.
    pub(super) fn reset(self) {
        self.stream.reset();
    }

    /// Ends the connection so that the client can still read the last response: closing a socket with unread bytes
    /// resets it, and a reset destroys what was sent before.
    pub(super) async fn close(mut self) {
        let unread = self.refused.is_some() || !self.framer.in_head() || !self.received.is_empty();
        let linger = self.limits.linger_time;
        let closing = async {
            self.flush().await?;
            tokio::io::AsyncWriteExt::shutdown(&mut self.stream).await?;
            let mut scrap = vec![0; READ_BYTES];
            while unread && !self.ended && self.stream.read(&mut scrap).await? > 0 {}
            Ok::<(), io::Error>(())
        };
        // If this fails, the client has gone.
        let _ = timeout(linger, closing).await;
    }

    /// Moves bytes that belong to a request to the parser.
    fn pass(&mut self, buffer: &mut ReadBuf<'_>) -> bool {
        let part = self.passable.min(buffer.remaining());
        buffer.put_slice(&self.received[..part]);
        self.received.advance(part);
        self.passable -= part;
        part > 0
    }

    fn refuse(&mut self, code: Code, buffer: &mut ReadBuf<'_>) {
        self.refused = Some(code);
        self.received.clear();
        let part = POISON.len().min(buffer.remaining());
        buffer.put_slice(&POISON[..part]);
    }

    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let mut scratch = [std::mem::MaybeUninit::uninit(); READ_BYTES];
        let mut scratch = ReadBuf::uninit(&mut scratch);
        ready!(Pin::new(&mut self.stream).poll_read(cx, &mut scratch))?;
        self.received.extend_from_slice(scratch.filled());
        Poll::Ready(Ok(scratch.filled().len()))
    }

    /// What a reader without bytes waits for, if this wait has a timeout.
    fn wait(&self) -> Option<Wait> {
        if !self.framer.in_head() || self.shared.busy.load(Ordering::Acquire) {
            return None;
        }
        let idle = self.received.is_empty() && self.requests > 0;
        Some(if idle { Wait::Idle } else { Wait::Head })
    }

    /// Position of hyper's own error response in `bytes`. It lacks headers that all other responses have.
    fn own_words(&self, bytes: &[u8]) -> Option<usize> {
        if self.shared.busy.load(Ordering::Acquire) || !bytes.ends_with(b"\r\n\r\n") {
            return None;
        }
        // The response is short and comes last.
        let from = bytes.len().saturating_sub(OWN_WORDS_MAX);
        let at = from + memchr::memmem::rfind(&bytes[from..], b"HTTP/1.1 4")?;
        let head = bytes[at..].to_ascii_lowercase();
        let has = |name: &[u8]| head.windows(name.len()).any(|window| window == name);
        (!has(b"x-request-id") && has(b"content-length: 0")).then_some(at)
    }

    fn replace(&mut self, bytes: &[u8], at: usize) {
        let too_large =
            bytes[at..].starts_with(b"HTTP/1.1 431") || bytes[at..].starts_with(b"HTTP/1.1 414");
        let by_status = if too_large { Code::HeaderTooLarge } else { Code::Malformed };
        let code = *self.refused.get_or_insert(by_status);
        self.outgoing.extend_from_slice(&bytes[..at]);
        self.outgoing.extend_from_slice(&(self.refuse)(code, &bytes[at..]));
    }

    fn poll_outgoing(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.outgoing.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.outgoing))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => self.outgoing.advance(count),
            }
            self.unflushed = true;
        }
        if self.unflushed {
            ready!(Pin::new(&mut self.stream).poll_flush(cx))?;
            self.unflushed = false;
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        // Responses of the fast path go out before anything else is read.
        ready!(this.poll_outgoing(cx))?;
        loop {
            if this.pass(buffer) || this.ended || this.refused.is_some() {
                return Poll::Ready(Ok(()));
            }
            let head = this.framer.in_head();
            match this.framer.step(&this.received) {
                Step::Pass(count) => {
                    this.requests += u64::from(head);
                    this.reading.waiting = None;
                    if head && this.try_fast_path(count) {
                        ready!(this.poll_outgoing(cx))?;
                    } else {
                        this.passable = count + this.framer.take_body(&this.received[count..]);
                    }
                    continue;
                }
                Step::Skip(count) => {
                    this.received.advance(count);
                    continue;
                }
                Step::Refuse(code) => {
                    this.refuse(code, buffer);
                    return Poll::Ready(Ok(()));
                }
                Step::End => return Poll::Ready(Ok(())),
                Step::More => {}
            }
            match this.poll_receive(cx) {
                Poll::Ready(Ok(0)) => this.ended = true,
                Poll::Ready(Ok(_)) => {}
                Poll::Ready(Err(cause)) => return Poll::Ready(Err(cause)),
                Poll::Pending => {
                    let Some(wait) = this.wait() else {
                        this.reading.waiting = None;
                        return Poll::Pending;
                    };
                    if !this.reading.expired(wait, &this.limits, cx) {
                        return Poll::Pending;
                    }
                    if this.received.is_empty() {
                        this.ended = true;
                    } else {
                        this.refuse(Code::RequestTimeout, buffer);
                    }
                    return Poll::Ready(Ok(()));
                }
            }
        }
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_outgoing(cx))?;
        if let Some(at) = self.own_words(bytes) {
            self.replace(bytes, at);
            return Poll::Ready(Ok(bytes.len()));
        }
        self.stalled = true;
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let first = slices.iter().find(|slice| !slice.is_empty());
        if let Some(first) = first.filter(|first| self.own_words(first).is_some()) {
            return self.poll_write(cx, first);
        }
        ready!(self.poll_outgoing(cx))?;
        self.stalled = true;
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_outgoing(cx))?;
        // The parser flushes when it has nothing left to write.
        self.stalled = false;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.as_mut().poll_flush(cx))?;
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
