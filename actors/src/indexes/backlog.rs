//! Slows the writers of a tenant to the pace of its text index, so that a search never has much to wait for. A change
//! takes room before it is made, and the room returns when the index has read the change.
//!
//! Invariant: at most one background task indexes the documents of a tenant.

use std::collections::{BTreeMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use base::shares::{Permit, Pool};
use protocol::TenantId;
use protocol::documents::{Change, Document};
use protocol::id::DocumentId;
use protocol::records::Write;
use raft::Group;
use tracing::debug;

use super::Indexes;
use super::ahead::Analyses;
use crate::owner_request::OwnerError;

/// Bytes of the texts that wait for the index: of all tenants, and of one. A search waits 6 s for those of its tenant.
const BYTES_MAX: usize = 256 << 20;
const TENANT_BYTES_MAX: usize = 16 << 20;
/// A document counts as at least this size. So 512 wait at most, and the journal of the replica still has them all;
/// without it, the index would have to compare every document of the tenant.
const DOCUMENT_BYTES_MIN: usize = 32 << 10;
/// From this backlog on, indexing does not wait for the next interval.
const URGENT_BYTES: usize = TENANT_BYTES_MAX / 4;
/// Longest wait for room. The node of the client waits 8 s for the answer.
const ROOM_WAIT: Duration = Duration::from_secs(5);

/// The tenants with changes that their index has not read, or is reading.
#[derive(Debug)]
pub(super) struct Backlogs {
    room: Pool,
    tenants: Mutex<BTreeMap<TenantId, Backlog>>,
}

#[derive(Debug)]
struct Backlog {
    group: Group,
    unread: Unread,
    has_task: bool,
    /// The task has to read the changes once more.
    is_due: bool,
}

/// Changes that were made since the index last began to read.
#[derive(Debug, Default)]
struct Unread {
    permits: Vec<Permit>,
    analyses: Vec<Arc<Analyses>>,
    bytes: usize,
    /// Further changes of these take no room, because the index reads only the last version.
    documents: HashSet<DocumentId>,
}

/// Room for one change in the backlog of its tenant. Drop it when the change has been applied or has failed.
#[derive(Debug)]
pub(crate) struct Room {
    indexes: Arc<Indexes>,
    group: Group,
    tenant: TenantId,
    documents: Vec<DocumentId>,
    permit: Option<Permit>,
    /// Those for [`Self::analyse_ahead`].
    texts: Vec<String>,
    analyses: Option<Arc<Analyses>>,
}

impl Default for Backlogs {
    fn default() -> Self {
        let room = Pool::new("index_backlog", BYTES_MAX, TENANT_BYTES_MAX);
        Self { room, tenants: Mutex::default() }
    }
}

impl Indexes {
    /// Waits until the index has room for a change. Deletions never wait.
    pub(crate) async fn wait_for_room(
        self: &Arc<Self>,
        group: &Group,
        tenant: TenantId,
        change: &Change,
    ) -> Result<Option<Room>, OwnerError> {
        let mut sizes = text_sizes(group, tenant, change);
        if let Some(backlog) = self.backlogs.tenants().get(&tenant) {
            sizes.retain(|id, _| !backlog.unread.documents.contains(id));
        }
        if sizes.is_empty() {
            return Ok(None);
        }
        let bytes = sizes.values().map(|&bytes| bytes.max(DOCUMENT_BYTES_MIN)).sum();
        let permit = match self.backlogs.room.try_take(tenant, bytes) {
            Ok(permit) => permit,
            Err(_) => {
                self.index_soon(group, tenant);
                let taken = self.backlogs.room.take(tenant, bytes, ROOM_WAIT).await;
                taken.map_err(|busy| OwnerError::busy(group.id(), busy))?
            }
        };
        let corpus = self.tenants().get(&tenant).cloned();
        Ok(Some(Room {
            indexes: Arc::clone(self),
            group: group.clone(),
            tenant,
            documents: sizes.into_keys().collect(),
            permit: Some(permit),
            texts: corpus.map(|corpus| corpus.texts_ahead(change)).unwrap_or_default(),
            analyses: None,
        }))
    }

    /// Starts to index every backlog. The journal does not name a tenant whose changes have all failed.
    pub(super) fn index_backlogs(self: &Arc<Self>) {
        for (&tenant, backlog) in self.backlogs.tenants().iter_mut() {
            if backlog.unread.bytes > 0 {
                self.start_task(tenant, backlog);
            }
        }
    }

    /// Lets the index of a tenant catch up in the background.
    pub(super) fn index_soon(self: &Arc<Self>, group: &Group, tenant: TenantId) {
        let mut tenants = self.backlogs.tenants();
        self.start_task(tenant, Backlog::of(&mut tenants, group, tenant));
    }

    fn start_task(self: &Arc<Self>, tenant: TenantId, backlog: &mut Backlog) {
        backlog.is_due = true;
        if !std::mem::replace(&mut backlog.has_task, true) {
            tokio::spawn(Arc::clone(self).index_while_due(tenant));
        }
    }

    async fn index_while_due(self: Arc<Self>, tenant: TenantId) {
        while let Some((group, unread)) = self.backlogs.take_due(tenant) {
            let indexed = match self.catch_up(&group, tenant).await {
                Ok(corpus) => self.commit_caught_up(&corpus).await,
                Err(error) => Err(error),
            };
            if let Err(error) = indexed {
                debug!(%tenant, %error, "documents not indexed yet");
            }
            // Also after a failure: an index that cannot be written must not stop the writers.
            drop(unread);
        }
    }
}

impl Backlogs {
    /// The changes that the task of a tenant reads next. `None` ends the task.
    fn take_due(&self, tenant: TenantId) -> Option<(Group, Unread)> {
        let mut tenants = self.tenants();
        let backlog = tenants.get_mut(&tenant)?;
        if std::mem::take(&mut backlog.is_due) {
            return Some((backlog.group.clone(), std::mem::take(&mut backlog.unread)));
        }
        backlog.has_task = false;
        if backlog.unread.bytes == 0 {
            tenants.remove(&tenant);
        }
        None
    }

    fn tenants(&self) -> MutexGuard<'_, BTreeMap<TenantId, Backlog>> {
        self.tenants.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Backlog {
    fn of<'a>(
        all: &'a mut BTreeMap<TenantId, Self>,
        group: &Group,
        tenant: TenantId,
    ) -> &'a mut Self {
        let backlog = all.entry(tenant).or_insert_with(|| Self {
            group: group.clone(),
            unread: Unread::default(),
            has_task: false,
            is_due: false,
        });
        // The node may have a new replica of the shard.
        backlog.group = group.clone();
        backlog
    }
}

impl Room {
    /// Analyses the texts of a batch for a tenant that searches, before these writes are proposed.
    pub(crate) async fn analyse_ahead(&mut self, writes: &[Write]) {
        if self.texts.is_empty() {
            return;
        }
        let corpus = self.indexes.tenants().get(&self.tenant).cloned();
        if let Some(corpus) = corpus {
            self.analyses = corpus.analyse_ahead(std::mem::take(&mut self.texts), writes).await;
        }
    }
}

impl Drop for Room {
    fn drop(&mut self) {
        let Some(permit) = self.permit.take() else { return };
        let mut tenants = self.indexes.backlogs.tenants();
        let backlog = Backlog::of(&mut tenants, &self.group, self.tenant);
        backlog.unread.bytes += permit.units();
        backlog.unread.permits.push(permit);
        backlog.unread.analyses.extend(self.analyses.take());
        backlog.unread.documents.extend(&self.documents);
        if backlog.unread.bytes >= URGENT_BYTES {
            self.indexes.start_task(self.tenant, backlog);
        }
    }
}

/// The documents that the index has to read after a change, with about the bytes of their texts.
fn text_sizes(group: &Group, tenant: TenantId, change: &Change) -> BTreeMap<DocumentId, usize> {
    let stored = |id| {
        let document: Document =
            group.view().records.get(tenant, &Document::record(id))?.value().ok()?;
        Some(document.text.blob.bytes as usize)
    };
    let mut sizes = BTreeMap::new();
    match change {
        Change::Create(documents) | Change::Batch(documents) => {
            sizes.extend(documents.iter().map(|new| (new.id, new.text.len())));
        }
        Change::Update { id, update, .. } => {
            let bytes = update.text.as_ref().map(String::len).or_else(|| stored(*id));
            sizes.extend(bytes.map(|bytes| (*id, bytes)));
        }
        Change::Redline { is_dry_run: true, .. }
        | Change::Delete { .. }
        | Change::Share { .. }
        | Change::Release { .. } => {}
        Change::Mark { id, .. } => sizes.extend(stored(*id).map(|bytes| (*id, bytes))),
        Change::ByUser(_, change) => return text_sizes(group, tenant, change),
        Change::Redline { documents, .. } => {
            for redline in documents {
                let Ok(id) = DocumentId::parse(&redline.id) else { continue };
                let added: usize = redline.changes.iter().map(|(_, text)| text.len()).sum();
                sizes.extend(stored(id).map(|bytes| (id, bytes + added)));
            }
        }
    }
    sizes
}
