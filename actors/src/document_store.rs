//! Changes documents on the owner of their shard. Changes of one document wait for each other in order of arrival, so
//! each is decided against the current text. The transaction checks the versions all the same, because the outcome of
//! an earlier proposal may be unknown.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use protocol::documents::{Change, NotProposed, Payload, Receipt};
use protocol::id::DocumentId;
use protocol::idempotency::{IdempotencyRecord, RETENTION_MS};
use protocol::peer::{ChangeRequest, OwnerResponse};
use protocol::records::{Admission, Transaction, Write};
use protocol::{Command, Refusal, TenantId, codec};
use tokio::sync::{OwnedMutexGuard, Semaphore};
use tracing::warn;

use crate::blobs::{BlobError, Blobs};
use crate::indexes::Indexes;
use crate::owned_shard::OwnedShard;
use crate::owner_request::{OwnerError, OwnerResult};

mod decide;
pub mod edit;

pub use decide::Changed;
use decide::{Decider, Decision, Failure};

/// Longest wait for earlier changes of the same documents. The node of the client waits 8 s for the answer.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);
/// A larger result is a blob, because it is stored in the log with the Idempotency-Key.
const RESULT_INLINE_MAX: usize = 1024;
/// Bytes of the texts that a node edits at a time.
const TEXT_BYTES_AT_ONCE: usize = 64 << 20;

/// One lock for each document that is being changed.
type Locks = HashMap<(TenantId, DocumentId), Weak<tokio::sync::Mutex<()>>>;

/// The writer of documents on this node. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct DocumentStore {
    blobs: Blobs,
    indexes: Arc<Indexes>,
    locks: Arc<Mutex<Locks>>,
    memory: Arc<Semaphore>,
}

impl DocumentStore {
    pub(crate) fn new(blobs: Blobs, indexes: Arc<Indexes>) -> Self {
        Self {
            blobs,
            indexes,
            locks: Arc::default(),
            memory: Arc::new(Semaphore::new(TEXT_BYTES_AT_ONCE)),
        }
    }

    pub(crate) async fn change(
        self,
        owned: Arc<OwnedShard>,
        tenant: TenantId,
        request: ChangeRequest,
    ) -> OwnerResult {
        let group = owned.group.id();
        let reason = match Box::pin(self.propose(&owned, tenant, request)).await {
            Ok(response) => return Ok(response),
            Err(Failure::TooLarge { what, limit, got }) => {
                NotProposed::TooLarge { what: what.to_owned(), limit, got }
            }
            Err(Failure::Blob(error)) if error.is_full() => NotProposed::DiskFull,
            Err(Failure::Blob(BlobError::TooLarge { .. })) => return Err(OwnerError::TooLarge),
            Err(Failure::Owner(error)) => return Err(error),
            Err(error) => {
                warn!(%tenant, %error, "documents not changed");
                return Err(OwnerError::NoQuorum { group });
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
        let ChangeRequest { change, billing, idempotency, request_info } = request;
        let (blobs, busy) =
            (&self.blobs.of(tenant), OwnerError::Overloaded { group: owned.group.id() });
        let change: Change = blobs.unpack(&change).await?;
        let _room = self.indexes.wait_for_room(&owned.group, tenant, &change).await?;
        let _locks = tokio::time::timeout(LOCK_TIMEOUT, self.lock(tenant, &change))
            .await
            .map_err(|_| busy.clone())?;
        let (now, author) = (owned.clock.now(), &request_info.actor);
        let decider =
            Decider { group: &owned.group, tenant, blobs, memory: &self.memory, author, now };
        let Decision { checks, mut writes, changed, current_version, is_unfit } =
            decider.decide(change).await?;

        let mut result = blobs.pack(&changed, RESULT_INLINE_MAX).await?;
        if let (Payload::Stored(blob), Some(_)) = (&result, &idempotency) {
            writes.push(Write::put(&Receipt { blob: *blob, until: now.plus_ms(RETENTION_MS) })?);
        }
        let sealed = Some(codec::encode(&result)?);
        let idempotency = idempotency.map(|key| IdempotencyRecord { sealed, ..key });
        let admission = Admission::Request { billing, units: 0 };
        let command =
            Command::Transact(tenant, Box::new(Transaction { checks, admission, writes }));
        let mut response =
            owned.propose_idempotent(&command, idempotency.as_ref(), Some(&request_info)).await?;

        if let OwnerResponse::Applied(applied) | OwnerResponse::Counted(applied, _) = &mut response
        {
            match (&mut applied.outcome, &applied.replayed) {
                (Err(Refusal::Changed), _) if !is_unfit => return Err(busy.into()),
                // The state machine knows the version of the record, and clients that of the document.
                (Err(Refusal::VersionMismatch { now, .. }), _) => *now = current_version,
                (Ok(_), Some(Some(first))) => result = codec::decode(first)?,
                _ => {}
            }
        }
        Ok(OwnerResponse::DocumentsChanged(Box::new(response), result))
    }

    /// Locks the documents in the order of their ids, which prevents deadlocks.
    async fn lock(&self, tenant: TenantId, change: &Change) -> Vec<OwnedMutexGuard<()>> {
        let ids: BTreeSet<DocumentId> = match change {
            Change::Create(documents) => documents.iter().map(|new| new.id).collect(),
            Change::Update { id, .. } | Change::Delete { id, .. } => [*id].into(),
            Change::Redline { documents, .. } => {
                documents.iter().filter_map(|one| DocumentId::parse(&one.id).ok()).collect()
            }
        };
        let mut held = Vec::new();
        for id in ids {
            held.push(self.lock_of(tenant, id).lock_owned().await);
        }
        held
    }

    fn lock_of(&self, tenant: TenantId, id: DocumentId) -> Arc<tokio::sync::Mutex<()>> {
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
