//! Reads request bodies within limits: size, speed, and memory, of which each tenant has a share.
//!
//! Invariant: a body is refused before a byte of it is read if its `Content-Length` is over the limit, so that
//! `100 Continue` is never sent for it.

use std::sync::LazyLock;
use std::time::Duration;

use axum::body::Body;
use axum::http::HeaderMap;
use axum::http::header::{CONTENT_ENCODING, CONTENT_LENGTH};
use base::shares::{Permit, Pool, step_aside};
use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt as _;
use protocol::TenantId;
use raft::boxed;
use tokio::time::{Instant, timeout_at};

use crate::error::{Code, Problem};

/// Largest body of a route without a limit of its own.
pub const BODY_BYTES_MAX: usize = 1 << 20;
/// Largest body of scan and job requests.
pub const DOCUMENTS_BODY_BYTES_MAX: usize = 64 << 20;
/// Memory for the bodies of requests at a time: of all tenants, and of one.
const MEMORY_BYTES_MAX: usize = 640 << 20;
const TENANT_MEMORY_BYTES_MAX: usize = 256 << 20;
/// A body counts so many times: as it arrives, as the texts that are parsed from it, and on its way to a blob.
const COPIES: usize = 3;
/// Longest wait for memory.
pub(super) const MEMORY_WAIT: Duration = Duration::from_secs(5);
/// Reading fails if a body brings fewer than [`PACE_BYTES_MIN`] in this time.
pub const PACE_WINDOW: Duration = Duration::from_secs(30);
/// Slowest pace of a body: 1 kB/s.
pub const PACE_BYTES_MIN: usize = 30 * 1000;
/// A body up to this size is not counted, because the number of connections bounds those.
const FREE_BYTES_MAX: usize = 64 << 10;

/// Largest buffer for an announced body, as a multiple of the bytes that have arrived.
const GROWTH: usize = 4;

static MEMORY: LazyLock<Pool> =
    LazyLock::new(|| Pool::new("request_bodies", MEMORY_BYTES_MAX, TENANT_MEMORY_BYTES_MAX));

/// A complete body, and its share of the memory limit until this is dropped.
#[derive(Debug)]
pub struct BufferedBody {
    /// Its bytes.
    pub bytes: Bytes,
    /// Keeps the memory reserved while the request is processed.
    pub permit: Option<Permit>,
}

/// Refuses a request by its headers: for an unsupported encoding or a length over the limit.
pub fn check_head(headers: &HeaderMap, bytes_max: usize) -> Result<(), Problem> {
    let identity =
        |value: &axum::http::HeaderValue| value.as_bytes().eq_ignore_ascii_case(b"identity");
    if !headers.get_all(CONTENT_ENCODING).iter().all(identity) {
        let detail = "no Content-Encoding but identity is accepted";
        return Err(Problem::new(Code::UnsupportedMediaType).detail(detail).closing());
    }
    match announced(headers) {
        Some(length) if length > bytes_max as u64 => {
            Err(Problem::too_large(bytes_max as u64, length).closing())
        }
        _ => Ok(()),
    }
}

/// Reads a whole body. Fails with 408, 413, 429 or 503, or with 400 if the client broke it off.
#[boxed]
pub async fn read(
    tenant: TenantId,
    headers: &HeaderMap,
    body: Body,
    bytes_max: usize,
) -> Result<BufferedBody, Problem> {
    read_at_pace(tenant, headers, body, bytes_max, PACE_WINDOW).await
}

/// Like [`read`], with another [`PACE_WINDOW`].
#[boxed]
pub(crate) async fn read_at_pace(
    tenant: TenantId,
    headers: &HeaderMap,
    body: Body,
    bytes_max: usize,
    window: Duration,
) -> Result<BufferedBody, Problem> {
    check_head(headers, bytes_max)?;
    let announced = announced(headers).map_or(0, |length| length as usize);
    let mut permit = None;
    // A body that arrives in one piece is not copied. A large `Content-Length` without data must cost no memory
    // and no permits.
    let mut whole = Bytes::new();
    let mut buffer = BytesMut::new();
    let mut pace = Pace::begin(window);
    let mut body = body;
    while let Some(data) = next_data(&mut body, &mut pace).await? {
        let got = whole.len() + buffer.len() + data.len();
        if got > bytes_max {
            return Err(Problem::too_large(bytes_max as u64, got as u64).closing());
        }
        if got > FREE_BYTES_MAX {
            reserve(&mut permit, tenant, got.max(announced)).await?;
        }
        if got == data.len() {
            whole = data;
            continue;
        }
        if got > buffer.capacity() {
            // Growing copies the buffer, so it grows in large steps, but never far beyond the received bytes.
            buffer.reserve(announced.clamp(got, got * GROWTH) - buffer.len());
        }
        buffer.extend_from_slice(&std::mem::take(&mut whole));
        buffer.extend_from_slice(&data);
    }
    if permit.is_some() {
        step_aside().await;
    }
    let bytes = if buffer.is_empty() { whole } else { buffer.freeze() };
    Ok(BufferedBody { bytes, permit })
}

/// Only the first reservation waits. It covers the announced length, so bodies never wait for each other halfway.
async fn reserve(
    permit: &mut Option<Permit>,
    tenant: TenantId,
    bytes: usize,
) -> Result<(), Problem> {
    let reserved = match permit {
        Some(permit) => permit.resize(bytes * COPIES),
        None => {
            MEMORY.take(tenant, bytes * COPIES, MEMORY_WAIT).await.map(|new| *permit = Some(new))
        }
    };
    reserved.map_err(|busy| Problem::from(busy).closing())
}

/// A body that is read piece by piece, within the same limits.
pub struct BodyStream {
    body: Body,
    pace: Pace,
    got: usize,
    bytes_max: usize,
}

impl BodyStream {
    /// Refuses the same headers as [`read`].
    pub fn begin(headers: &HeaderMap, body: Body, bytes_max: usize) -> Result<Self, Problem> {
        check_head(headers, bytes_max)?;
        Ok(Self { body, pace: Pace::begin(PACE_WINDOW), got: 0, bytes_max })
    }

    /// The next piece; `None` after the last.
    #[boxed]
    pub async fn next(&mut self) -> Result<Option<Bytes>, Problem> {
        let piece = next_data(&mut self.body, &mut self.pace).await?;
        self.got += piece.as_ref().map_or(0, Bytes::len);
        if self.got > self.bytes_max {
            return Err(Problem::too_large(self.bytes_max as u64, self.got as u64).closing());
        }
        Ok(piece)
    }
}

impl std::fmt::Debug for BodyStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} of at most {} bytes", self.got, self.bytes_max)
    }
}

async fn next_data(body: &mut Body, pace: &mut Pace) -> Result<Option<Bytes>, Problem> {
    loop {
        let frame = loop {
            match timeout_at(pace.deadline(), body.frame()).await {
                Ok(frame) => break frame,
                Err(_elapsed) => pace.next_window()?,
            }
        };
        let Some(frame) = frame else { return Ok(None) };
        let broken = |_cause| Problem::malformed("the body broke off or is not framed").closing();
        // Trailers are read and ignored.
        if let Ok(data) = frame.map_err(broken)?.into_data() {
            pace.bytes += data.len();
            return Ok(Some(data));
        }
    }
}

/// Bytes per window. Only time spent waiting for the client counts, so buffered data is never too slow.
struct Pace {
    window: Duration,
    window_ends: Instant,
    bytes: usize,
}

impl Pace {
    fn begin(window: Duration) -> Self {
        Self { window, window_ends: Instant::now() + window, bytes: 0 }
    }

    fn deadline(&self) -> Instant {
        self.window_ends
    }

    fn next_window(&mut self) -> Result<(), Problem> {
        if self.bytes < PACE_BYTES_MIN {
            let detail = "the body came slower than 1 kB/s for 30 s";
            return Err(Problem::new(Code::RequestTimeout).detail(detail).closing());
        }
        *self = Self::begin(self.window);
        Ok(())
    }
}

fn announced(headers: &HeaderMap) -> Option<u64> {
    headers.get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}
