//! Changes documents on the owner of their shard. Changes of one document wait for each other in order of arrival, so
//! each is decided against the current text. The transaction checks the versions all the same, because the outcome of
//! an earlier proposal may be unknown. The locks of external ids are taken before those of documents.

use std::collections::{BTreeSet, HashMap};
use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use base::grant::Grant;
use base::metrics::metrics;
use base::shares::Pool;
use blobs::{BlobError, Blobs, COMMAND_BYTES_MAX, INLINE_BYTES_MAX};
use http::StatusCode;
use protocol::admission::{Demand, Payer};
use protocol::audit::RequestInfo;
use protocol::documents::{
    Change, Document, ExternalId, KeptResult, NewDocument, NotProposed, Payload, Receipt,
};
use protocol::id::DocumentId;
use protocol::idempotency::{IdempotencyRecord, RETENTION_MS};
use protocol::peer::{ChangeRequest, OwnerResponse};
use protocol::prices::Meter;
use protocol::records::{Admission, Check, RecordId, Transaction, Write};
use protocol::versions::ProtocolRange;
use protocol::{Command, Refusal, TenantId, codec};
use raft::Group;
use tokio::sync::OwnedMutexGuard;
use tracing::{error, warn};

use crate::admission::{self, Answer};
use crate::indexes::Indexes;
use crate::jobs::Workers;
use crate::owned_shard::OwnedShard;
use crate::owner_request::{OwnerError, OwnerResult};

mod decide;
pub mod edit;
pub mod markup;
mod targets;

pub use decide::Changed;
use decide::{Decider, Decision, Failure};

/// Longest wait for earlier changes of the same documents. The node of the client waits 8 s for the answer.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);
/// A larger result is a blob, because it is stored in the log with the Idempotency-Key.
const RESULT_INLINE_MAX: usize = 1024;
/// Bytes of the texts that a node edits for one tenant at a time. All tenants have twice as many.
const TEXT_BYTES_AT_ONCE: usize = 64 << 20;

/// One lock for each document that is being changed, and for each external id that is being looked up.
type Locks = HashMap<(TenantId, RecordId), Weak<tokio::sync::Mutex<()>>>;

/// The writer of documents on this node. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct DocumentStore {
    pub(crate) blobs: Blobs,
    workers: Workers,
    indexes: Arc<Indexes>,
    locks: Arc<Mutex<Locks>>,
    memory: Pool,
}

impl DocumentStore {
    pub(crate) fn new(blobs: Blobs, workers: Workers, indexes: Arc<Indexes>) -> Self {
        Self {
            blobs,
            workers,
            indexes,
            locks: Arc::default(),
            memory: Pool::new("edited_bytes", 2 * TEXT_BYTES_AT_ONCE, TEXT_BYTES_AT_ONCE),
        }
    }

    pub(crate) async fn change(
        self,
        owned: Arc<OwnedShard>,
        tenant: TenantId,
        request: ChangeRequest,
    ) -> OwnerResult {
        let group = owned.group.id();
        let reason = match blobs::operation(Box::pin(self.propose(&owned, tenant, request))).await {
            Ok(response) => return Ok(response),
            Err(Failure::TooLarge { what, limit, got }) => {
                NotProposed::TooLarge { what: what.to_owned(), limit, got }
            }
            Err(Failure::Denied(denial)) => NotProposed::Denied(denial),
            Err(Failure::Unfit(detail)) => NotProposed::Unfit(detail),
            Err(Failure::Blob(error)) if error.is_full() => NotProposed::DiskFull,
            Err(Failure::Blob(BlobError::TooLarge { .. })) => return Err(OwnerError::TooLarge),
            Err(Failure::Owner(error)) => return Err(error),
            Err(Failure::Busy(busy) | Failure::Blob(BlobError::Share(busy))) => {
                return Err(OwnerError::busy(group, busy));
            }
            Err(Failure::Blob(
                error @ (BlobError::NoQuorum { .. } | BlobError::Missing(_) | BlobError::NoMap),
            )) => {
                warn!(%tenant, %error, "documents not changed");
                return Err(OwnerError::NoQuorum { group });
            }
            Err(error) => {
                error!(%tenant, %error, "documents not changed");
                return Err(OwnerError::Internal { group });
            }
        };
        Ok(OwnerResponse::DocumentsUnchanged(reason))
    }

    async fn propose(
        &self,
        owned: &OwnedShard,
        tenant: TenantId,
        request: ChangeRequest,
    ) -> Result<OwnerResponse, Failure> {
        let ChangeRequest { change, billing, mut idempotency, request_info } = request;
        let blobs = &self.blobs;
        let busy = OwnerError::Overloaded { group: owned.group.id() };
        let change: Change = blobs.of(tenant).unpack(&change).await?;
        let (user, mut change) = change.without_user();
        let user = user.as_ref();
        if user.is_some() {
            // A denial is not confirmed by the log, so it must not rest on the state of a former owner.
            owned.group.wait_read_index().await.map_err(OwnerError::from)?;
        }
        let mut grant = None;
        if let Some(bytes) = decide::bytes_needed(&owned.group, tenant, user, &change)? {
            let idempotency = idempotency.clone();
            let demand =
                Demand { payer: Payer::Request(billing), bytes, idempotency, ..Demand::default() };
            match admit(owned, tenant, demand, &request_info).await? {
                Continue(granted) => grant = Some(granted),
                Break(response) => return Ok(response),
            }
        }
        let is_deletion = matches!(change, Change::Delete { .. });
        let is_dry_run = matches!(change, Change::Redline { is_dry_run: true, .. });
        let _external_locks = self.lock(owned, tenant, external_records(&change)).await?;
        let external_checks = resolve(&owned.group, tenant, &mut change)?;
        let mut room = self.indexes.wait_for_room(&owned.group, tenant, &change).await?;
        let _locks = self.lock(owned, tenant, document_records(&change)).await?;
        let (now, author) = (owned.clock.now(), &request_info.actor);
        let new_blobs = if change.bytes() <= COMMAND_BYTES_MAX as u64 {
            blobs.for_command(tenant, |node| self.workers.is_full(node))
        } else {
            blobs.before_command()
        };
        let decider = Decider {
            group: &owned.group,
            tenant,
            grant,
            blobs,
            new_blobs: &new_blobs,
            memory: &self.memory,
            author,
            user,
            now,
            protocol: owned.map().map_or(0, |map| map.protocol_version),
        };
        let decision = decider.decide(change).await?;
        if let Some(room) = &mut room {
            room.analyse_ahead(&decision.writes).await;
        }
        let scanned_pages = decision.scanned_pages();
        let Decision {
            mut checks,
            mut writes,
            changed,
            current_version,
            is_unfit,
            is_revocation,
            refusal,
        } = decision;
        writes.extend((scanned_pages > 0).then_some(Write::Meter(Meter::OcrPages, scanned_pages)));
        checks.extend(external_checks);
        let is_free = is_deletion || is_revocation;
        let admission =
            if is_free { Admission::Free } else { Admission::Request { billing, units: 0 } };
        let redlines = changed.redlines.iter().filter(|it| it.status == "changed").count() as u64;
        // A dry run writes nothing.
        if redlines > 0 && !writes.is_empty() && owned.supports_protocol(ProtocolRange::BILLING) {
            writes.push(Write::Meter(Meter::Redlines, redlines));
        }
        let request_info = with_status(request_info, &changed);

        let json = serde_json::to_vec(&changed)?;
        let bytes_max = if idempotency.is_some() { RESULT_INLINE_MAX } else { INLINE_BYTES_MAX };
        let kept = match grant.filter(|_| json.len() > bytes_max) {
            Some(grant) => Payload::Stored(new_blobs.put(grant, json.clone().into()).await?),
            None => Payload::Inline(json.clone()),
        };
        if let Some(key) = &mut idempotency {
            key.sealed = Some(seal(owned, tenant, &changed, &kept)?);
            if let Payload::Stored(blob) = kept {
                let until = now.plus_ms(RETENTION_MS);
                let documents = Some(changed.quoted());
                writes.push(Write::put(&Receipt { blob, until, documents })?);
            }
        }
        // The response may reach the client's node before that node has applied the entry with its blob.
        let mut result = if json.len() <= INLINE_BYTES_MAX { Payload::Inline(json) } else { kept };
        let command =
            Command::Transact(tenant, Box::new(Transaction { checks, admission, writes }));
        let inline = new_blobs.into_inline();
        let mut response = owned
            .propose_with_blobs(&command, idempotency.as_ref(), Some(&request_info), &inline)
            .await?;

        if let OwnerResponse::Applied(applied) | OwnerResponse::Counted(applied, _) = &mut response
        {
            match (&mut applied.outcome, &applied.replayed) {
                (Err(Refusal::Changed), _) if !is_unfit => return Err(busy.into()),
                // The state machine knows the version of the record, and clients that of the document.
                (Err(Refusal::VersionMismatch { now, .. }), _) => *now = current_version,
                (Ok(_), Some(Some(first))) => result = KeptResult::payload(first)?,
                _ => {}
            }
            let is_decided = applied.outcome.is_ok() || !refusal.is_empty();
            if is_decided && applied.replayed.is_none() && !is_dry_run {
                report(owned, tenant, &changed, refusal).await;
            }
        }
        Ok(OwnerResponse::DocumentsChanged(Box::new(response), result))
    }

    /// Locks records in the order of their ids, which prevents deadlocks.
    async fn lock(
        &self,
        owned: &OwnedShard,
        tenant: TenantId,
        ids: BTreeSet<RecordId>,
    ) -> Result<Vec<OwnedMutexGuard<()>>, OwnerError> {
        let all = async {
            let mut held = Vec::new();
            for id in ids {
                held.push(self.lock_of(tenant, id).lock_owned().await);
            }
            held
        };
        let held = tokio::time::timeout(LOCK_TIMEOUT, all).await;
        held.map_err(|_| OwnerError::Overloaded { group: owned.group.id() })
    }

    fn lock_of(&self, tenant: TenantId, id: RecordId) -> Arc<tokio::sync::Mutex<()>> {
        let mut locks = self.locks.lock().unwrap_or_else(PoisonError::into_inner);
        if locks.len() == locks.capacity() {
            locks.retain(|_, lock| lock.strong_count() > 0);
        }
        let known = locks.entry((tenant, id)).or_default();
        let lock = known.upgrade().unwrap_or_default();
        *known = Arc::downgrade(&lock);
        lock
    }
}

/// Counts the outcomes of redlines, and publishes the event of a refusal that has failed its transaction.
async fn report(owned: &OwnedShard, tenant: TenantId, changed: &Changed, writes: Vec<Write>) {
    for redline in &changed.redlines {
        let outcome = redline.reason.as_ref().unwrap_or(&redline.status);
        metrics().redlines.with_label_values(&[outcome.as_str()]).inc();
    }
    if writes.is_empty() {
        return;
    }
    let transaction = Box::new(Transaction { writes, ..Transaction::default() });
    if let Err(error) = owned.propose(Command::Transact(tenant, transaction)).await {
        warn!(%tenant, %error, "event of a refused redline not published");
    }
}

/// The bytes of a result that are stored with the Idempotency-Key.
fn seal(
    owned: &OwnedShard,
    tenant: TenantId,
    changed: &Changed,
    result: &Payload,
) -> Result<Vec<u8>, codec::CodecError> {
    let documents = changed.quoted();
    if documents.is_empty() || !owned.supports_protocol(ProtocolRange::PROTECTION) {
        return codec::encode(result);
    }
    codec::encode(&KeptResult::Quoting { tenant, documents, result: result.clone() })
}

fn external_records(change: &Change) -> BTreeSet<RecordId> {
    let (Change::Create(all) | Change::Batch(all)) = change else { return BTreeSet::new() };
    all.iter().filter_map(NewDocument::external_record).collect()
}

fn document_records(change: &Change) -> BTreeSet<RecordId> {
    let ids: Vec<DocumentId> = match change {
        Change::Create(all) | Change::Batch(all) => all.iter().map(|new| new.id).collect(),
        Change::Update { id, .. }
        | Change::Delete { id, .. }
        | Change::Share { id, .. }
        | Change::Release { id, .. }
        | Change::Mark { id, .. } => {
            vec![*id]
        }
        Change::ByUser(_, change) => return document_records(change),
        Change::Redline { documents, .. } => {
            documents.iter().filter_map(|one| DocumentId::parse(&one.id).ok()).collect()
        }
    };
    ids.into_iter().map(Document::record).collect()
}

/// Gives each new document whose external id exists the id of that document, and returns the checks that this still
/// holds.
fn resolve(
    group: &Group,
    tenant: TenantId,
    change: &mut Change,
) -> Result<Vec<(RecordId, Check)>, Failure> {
    let (Change::Create(all) | Change::Batch(all)) = change else { return Ok(Vec::new()) };
    let view = group.view();
    let mut checks = Vec::new();
    for new in all {
        let Some(id) = new.external_record() else { continue };
        let record = view.records.get(tenant, &id);
        if let Some(record) = &record {
            new.id = record.value::<ExternalId>()?.document;
        }
        checks.push((id, Check::Unchanged(record.map_or(0, |record| record.version))));
    }
    Ok(checks)
}

/// The audit has the status that the client gets, which is 200 if the external id of a new document exists.
fn with_status(mut request: RequestInfo, changed: &Changed) -> RequestInfo {
    if request.status == StatusCode::CREATED && changed.has_created_nothing() {
        request.status = StatusCode::OK.as_u16();
    }
    request
}

/// Admits a change. Breaks with the response if the limits refuse it, or if it repeats an earlier one.
async fn admit(
    owned: &OwnedShard,
    tenant: TenantId,
    mut demand: Demand,
    request_info: &RequestInfo,
) -> Result<ControlFlow<OwnerResponse, Grant>, Failure> {
    loop {
        let response = match admission::ask_here(owned, tenant, &demand).await? {
            Answer::Withheld { response, .. } => response,
            Answer::Granted(grant) => {
                return Ok(match grant.room().check_reply() {
                    Err(full) if demand.idempotency.is_some() => {
                        Break(OwnerResponse::Refused(full))
                    }
                    _ => Continue(grant),
                });
            }
        };
        let (OwnerResponse::Applied(first) | OwnerResponse::Counted(first, _)) = &response else {
            return Ok(Break(response));
        };
        // The message of an earlier refusal needs the document, so the change is decided again, and admitted for that.
        let Some(key) = demand.idempotency.take() else { return Ok(Break(response)) };
        if let (Ok(_), Some(Some(sealed))) = (&first.outcome, &first.replayed)
            && let Some(logged) = log_repetition(owned, tenant, &key, request_info).await?
        {
            let result = KeptResult::payload(sealed)?;
            return Ok(Break(OwnerResponse::DocumentsChanged(Box::new(logged), result)));
        }
    }
}

/// Lets the log audit a repeated change and give its first outcome. `None` if that has just expired.
async fn log_repetition(
    owned: &OwnedShard,
    tenant: TenantId,
    key: &IdempotencyRecord,
    request_info: &RequestInfo,
) -> Result<Option<OwnerResponse>, Failure> {
    let checks = vec![(decide::no_record(), Check::Unchanged(u64::MAX))];
    let command =
        Command::Transact(tenant, Box::new(Transaction { checks, ..Transaction::default() }));
    let logged = owned.propose_idempotent(&command, Some(key), Some(request_info)).await?;
    let is_replay =
        matches!(&logged, OwnerResponse::Applied(applied) if applied.replayed.is_some());
    Ok(is_replay.then_some(logged))
}
