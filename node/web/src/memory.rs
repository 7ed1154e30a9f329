//! The memory of reads and of responses, and the turns of long pages. Each tenant has a share of them.

use std::sync::LazyLock;
use std::time::Duration;

use axum::body::{Body, HttpBody as _, to_bytes};
use axum::http::Method;
use axum::response::{IntoResponse as _, Response};
use base::shares::{Permit, Pool, step_aside};
use bytes::Bytes;
use protocol::TenantId;
use protocol::peer::OwnerRequest;
use raft::boxed;

use crate::error::{Code, Problem};

/// A page of a list ends at this size.
pub const PAGE_BYTES_MAX: usize = 8 << 20;
/// Longest wait of a read for memory or for a turn.
pub const READ_WAIT: Duration = Duration::from_secs(10);
/// Size of each of the two pools: for all tenants, and for one.
const BYTES_MAX: usize = 320 << 20;
const TENANT_BYTES_MAX: usize = 128 << 20;
/// Content up to this size is not counted, because the number of connections bounds it.
const FREE_BYTES_MAX: usize = 64 << 10;
/// A page of 100 rows reads one more.
const SHORT_PAGE_ROWS: u32 = 101;
/// A read counts its content so many times: as a blob, decoded, and as JSON.
const COPIES: usize = 3;

/// Content from which responses are being made.
static READS: LazyLock<Pool> = LazyLock::new(|| Pool::new("reads", BYTES_MAX, TENANT_BYTES_MAX));
/// Responses that their clients have not received yet.
static RESPONSES: LazyLock<Pool> =
    LazyLock::new(|| Pool::new("responses", BYTES_MAX, TENANT_BYTES_MAX));

/// Reads of more than [`SHORT_PAGE_ROWS`]. Each takes milliseconds on threads that serve all tenants.
static LONG_PAGES: LazyLock<Pool> = LazyLock::new(|| Pool::new("long_pages", 64, 1));

/// Waits for the turn of a read, if it asks for many rows.
#[boxed]
pub async fn turn_of(tenant: TenantId, request: &OwnerRequest) -> Result<Option<Permit>, Problem> {
    #[expect(clippy::wildcard_enum_match_arm, reason = "other requests read one row or a few")]
    let rows = match request {
        OwnerRequest::Audit(query) | OwnerRequest::FindAudit(query, _) => query.limit,
        OwnerRequest::Records(_, query) => query.limit,
        OwnerRequest::Outbox(_, query) => query.limit,
        OwnerRequest::Feed(_, query) => query.limit,
        OwnerRequest::Jobs { limit, .. }
        | OwnerRequest::FindJobs { limit, .. }
        | OwnerRequest::FindJobsByDetails { limit, .. } => *limit,
        _ => 1,
    };
    if rows <= SHORT_PAGE_ROWS {
        return Ok(None);
    }
    step_aside().await;
    Ok(Some(LONG_PAGES.take(tenant, 1, READ_WAIT).await?))
}

/// Waits for the memory to read content of this size.
#[boxed]
pub async fn for_read(tenant: TenantId, bytes: usize) -> Result<Option<Permit>, Problem> {
    if bytes <= FREE_BYTES_MAX {
        return Ok(None);
    }
    step_aside().await;
    Ok(Some(READS.take(tenant, bytes * COPIES, READ_WAIT).await?))
}

/// Counts a response until it is sent. Without room, that of a `GET` is replaced by a refusal. That of a write is
/// sent all the same, because the write has happened.
#[boxed]
pub async fn counted(response: Response, tenant: TenantId, method: &Method) -> Response {
    let size = response.body().size_hint().exact().unwrap_or(0) as usize;
    if size <= FREE_BYTES_MAX {
        return response;
    }
    let permit = match RESPONSES.try_take(tenant, size.min(TENANT_BYTES_MAX)) {
        Ok(permit) => permit,
        Err(busy) if method == Method::GET => return Problem::from(busy).into_response(),
        Err(_) => return response,
    };
    let (head, body) = response.into_parts();
    let Ok(bytes) = to_bytes(body, size).await else {
        return Problem::new(Code::Internal).into_response();
    };
    Response::from_parts(head, Body::from(Bytes::from_owner(Counted { bytes, _permit: permit })))
}

/// The bytes of a response, which return their permit when the connection has written the last of them.
struct Counted {
    bytes: Bytes,
    _permit: Permit,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
