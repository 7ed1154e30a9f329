//! Keeps the content of a fetched page as long as its Idempotency-Key: the page may change in the meantime.

use protocol::api::extract::Extraction;
use protocol::jobs::Blob;
use protocol::peer::OwnerRequest;
use protocol::records::timers::Timer;
use protocol::records::{Collection, IndexEntry, RecordId, RecordKey, Transaction, Write};
use protocol::{Command, TenantId, Time};
use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::http::app::App;
use crate::http::error::{Code, Problem};
use crate::http::idempotency::IdempotentWrite;
use crate::http::jobs::unstored;
use crate::http::json::BodyDigests;
use crate::http::query::Consistency;

const KEPT_MS: u64 = 86_400_000;

/// The record from which a repeated request gets its first result.
#[derive(Serialize, Deserialize)]
struct KeptPage {
    key: RecordKey,
    page: Blob,
    expires_at: Time,
}

impl Collection for KeptPage {
    const NAME: &'static str = "extractions";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 100_000;

    fn key(&self) -> RecordKey {
        self.key.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        Vec::new()
    }

    fn blobs(&self) -> Vec<Blob> {
        vec![self.page]
    }

    fn timer(&self) -> Option<Timer> {
        Some(RecordId::of::<Self>(self.key()).expiry(self.expires_at))
    }
}

/// The key of the record of a request; `None` without an Idempotency-Key.
pub(super) fn key(
    app: &App,
    write: &IdempotentWrite,
    body: BodyDigests,
) -> Result<Option<RecordKey>, Problem> {
    let (Some(key), Some(body)) = (&write.key, body.parsed) else { return Ok(None) };
    Ok(RecordKey::parse(&app.digest("extraction", &[key.as_bytes(), &body])?.to_string()).ok())
}

pub(super) async fn find(
    app: &App,
    tenant: TenantId,
    key: Option<RecordKey>,
) -> Result<Option<Extraction>, Problem> {
    let Some(id) = key.map(RecordId::of::<KeptPage>) else { return Ok(None) };
    let kept: KeptPage = match app.record(tenant, id, Consistency::Linearizable).await {
        Err(problem) if problem.code() == Code::NotFound => return Ok(None),
        found => found?.0.value().map_err(|_| Code::Internal)?,
    };
    let page = app.system.blobs.get(app.map()?.shard_of(tenant), tenant, kept.page).await;
    Ok(serde_json::from_slice(&page.map_err(|error| unstored(&error))?).ok())
}

/// A failure is only logged, because the request is already charged.
pub(super) async fn keep(app: &App, tenant: TenantId, key: RecordKey, page: &Extraction) {
    let kept = async {
        let json = serde_json::to_vec(page).map_err(|_| Code::Internal)?;
        let page = app.system.blobs.put(app.map()?.shard_of(tenant), tenant, json.into()).await;
        let page = page.map_err(|error| unstored(&error))?;
        let kept = KeptPage { key, page, expires_at: actors::clock::wall().plus_ms(KEPT_MS) };
        let writes = vec![Write::put(&kept).map_err(|_| Code::Internal)?];
        let transaction = Box::new(Transaction { writes, ..Transaction::default() });
        let request = OwnerRequest::propose(Box::new(Command::Transact(tenant, transaction)));
        app.request(tenant, request).await?.written()
    };
    if let Err(problem) = kept.await {
        warn!(%tenant, code = ?problem.code(), "page not kept for a repeated request");
    }
}
