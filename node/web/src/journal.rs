//! Changes that must outlive a restore. The transaction of such a change also stores an entry, which the owner of the
//! shard copies to the backup location. A restore repeats the entries that are newer than its backup.

use std::collections::BTreeMap;
use std::time::Duration;

use backup::{BackupError, EntryId};
use base::clock;
use protocol::records::timers::{Action, Queue, Timer};
use protocol::records::{Collection, IndexEntry, Query, Record, RecordId, RecordKey, Write};
use protocol::versions::ProtocolRange;
use protocol::{TenantId, Time};
use raft::boxed;
use raft::state_machine::StateMachine;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tracing::warn;

use crate::app::App;
use crate::error::{Code, Problem, internal};
use crate::optimistic::replacing;
use crate::reads;
use crate::timers::{AfterRestore, Due, TimerQueue};

pub(crate) const TIMERS: TimerQueue = TimerQueue {
    queue: Queue::Journal,
    running_max: 1,
    after_restore: AfterRestore::Runs,
    step: |due| Box::pin(copy(due)),
};
/// Longest delay of a response. A hold must be possible while the location is down.
pub const RESPONSE_WAIT: Duration = Duration::from_secs(3);
pub const POLL_PAUSE: Duration = Duration::from_millis(50);
const FAILURE_PAUSE: Duration = Duration::from_secs(5);
/// A copied entry counts towards the limit of its tenant for this long.
const KEPT_MS: u64 = 86_400_000;
const PAGE_RECORDS: usize = 128;

/// A change that a restore repeats. It is stored as JSON, and has ids and no content.
pub trait Journaled: Serialize + DeserializeOwned {
    /// Stored with each entry, so it never changes.
    const KIND: &'static str;
    /// Such changes are repeated after all others, and may use only a third of a tenant's entries.
    const IS_SECONDARY: bool = false;

    fn repeat(self, restored: &Restored<'_>) -> serde_json::Result<Repetition>;
}

/// A tenant in a state that is being restored.
#[derive(Debug)]
pub struct Restored<'a> {
    pub state: &'a StateMachine,
    pub tenant: TenantId,
    /// The protocol version of the backup.
    pub protocol: u16,
}

/// The writes that repeat a change.
#[derive(Debug)]
pub struct Repetition {
    pub writes: Vec<Write>,
    /// The resource, for the audit.
    pub path: String,
    /// Lines for the operator.
    pub remarks: Vec<String>,
}

/// The declared kinds of [`Journaled`] changes.
#[derive(Clone, Debug, Default)]
pub struct Kinds(pub(crate) BTreeMap<&'static str, Kind>);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Kind {
    is_secondary: bool,
    repeat: fn(Value, &Restored<'_>) -> serde_json::Result<Repetition>,
}

/// An entry in the replicated state.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Entry {
    id: RecordKey,
    at: Time,
    /// `None` once the location has it.
    change: Option<Change>,
}

/// An entry in the location.
#[derive(Debug, Serialize, Deserialize)]
struct Change {
    kind: String,
    value: Value,
}

impl App {
    /// The write that enters a change into the journal, if the cluster has one.
    pub fn journal<J: Journaled>(&self, change: &J) -> Result<Option<Write>, Problem> {
        if !self.has_journal() {
            return Ok(None);
        }
        let value = serde_json::to_value(change).map_err(internal)?;
        let change = Some(Change { kind: J::KIND.to_owned(), value });
        let entry =
            Entry { id: RecordKey::of_id(clock::new_id().simple()), at: clock::now(), change };
        let mut write = Write::put(&entry).map_err(internal)?;
        if J::IS_SECONDARY
            && let Write::Put { records_max, .. } = &mut write
        {
            *records_max /= 3;
        }
        Ok(Some(write))
    }

    /// Writes a change to the location at once, for an owner that keeps track of its unwritten changes itself. Changes
    /// are repeated in the order of `at`, a shard time, and then of `number`.
    pub async fn journal_now<J: Journaled>(
        &self,
        tenant: TenantId,
        at: Time,
        number: u64,
        change: J,
    ) -> Result<(), Problem> {
        let change = Change {
            kind: J::KIND.to_owned(),
            value: serde_json::to_value(change).map_err(internal)?,
        };
        let content = serde_json::to_vec(&change).map_err(internal)?;
        self.backups.journal(EntryId { tenant, at, number }, &content).await.map_err(|error| {
            warn!(kind = change.kind, %error, "change not written to the backup location");
            Problem::new(Code::NotReady)
        })
    }

    /// Whether the location has all entries of a tenant.
    #[boxed]
    pub async fn is_journaled(&self, tenant: TenantId) -> Result<bool, Problem> {
        let collection = Some(RecordKey::constant(Entry::NAME));
        let query = Query {
            collection,
            index: Some(Entry::pending()),
            after: None,
            limit: 1,
            ascending: true,
        };
        Ok(self.fetch(reads::records(tenant, query)).await?.value.records.is_empty())
    }

    /// Waits a short while for [`Self::is_journaled`], so that an acknowledged change has reached a working location.
    #[boxed]
    pub async fn await_journal(&self, tenant: TenantId) {
        let copied = async {
            while self.has_journal() && !self.is_journaled(tenant).await.unwrap_or(false) {
                tokio::time::sleep(POLL_PAUSE).await;
            }
        };
        // The owner keeps trying, and logs the reason.
        let _ = tokio::time::timeout(RESPONSE_WAIT, copied).await;
    }

    /// Tells the location of a deleted tenant. If that fails, the next backup does it.
    #[boxed]
    pub async fn journal_deletion(&self, tenant: TenantId) {
        let written = tokio::time::timeout(RESPONSE_WAIT, self.backups.journal_deletion(tenant));
        if self.has_journal() && !matches!(written.await, Ok(Ok(()))) {
            warn!(%tenant, "deletion not written to the backup location");
        }
    }

    /// Whether changes are written to a backup location.
    #[must_use]
    pub fn has_journal(&self) -> bool {
        self.backups.has_place() && self.check_protocol(ProtocolRange::PACKS).is_ok()
    }
}

async fn copy(Due { app, group, tenant, id }: Due) -> Result<Duration, Problem> {
    let record = group.view().records.get(tenant, &id).map(std::borrow::Cow::into_owned);
    let record = record.ok_or_else(Problem::not_found)?;
    let mut entry: Entry = record.value().map_err(internal)?;
    let Some(change) = entry.change.take() else { return Ok(POLL_PAUSE) };
    let id = EntryId { tenant, at: record.created_at, number: record.version };
    match app.backups.journal(id, &serde_json::to_vec(&change).map_err(internal)?).await {
        Ok(()) => {}
        // The operator may have turned backups off, and erasures would then wait for ever.
        Err(BackupError::NoLocation) => {
            warn!(%tenant, kind = change.kind, "change not journaled: this node has no backup.location")
        }
        Err(error) => {
            warn!(%tenant, kind = change.kind, %error, "change not written to the backup location");
            tokio::time::sleep(FAILURE_PAUSE).await;
            return Ok(Duration::ZERO);
        }
    }
    app.propose_transaction(tenant, replacing(&entry, record.version)?).await?.written()?;
    Ok(Duration::ZERO)
}

/// Whether a state has the tenant of an entry, and lacks its change.
#[must_use]
pub fn is_newer(EntryId { tenant, at, number }: EntryId, state: &StateMachine) -> bool {
    let last = (state.time, state.records.last_version(tenant, Entry::NAME));
    (tenant.is_directory() || state.tenants.get(tenant).is_some()) && (at, number) > last
}

impl Kinds {
    pub(crate) fn add<J: Journaled>(&mut self) {
        let kind = Kind {
            is_secondary: J::IS_SECONDARY,
            repeat: |value, restored| J::deserialize(value)?.repeat(restored),
        };
        self.0.insert(J::KIND, kind);
    }

    /// See [`Journaled::IS_SECONDARY`].
    #[must_use]
    pub fn is_secondary(&self, entry: &[u8]) -> bool {
        let change = serde_json::from_slice::<Change>(entry).ok();
        change.and_then(|it| self.0.get(it.kind.as_str())).is_some_and(|kind| kind.is_secondary)
    }

    /// The repetition of an entry that was read from the location.
    pub fn repeat(&self, entry: &[u8], restored: &Restored<'_>) -> serde_json::Result<Repetition> {
        let Change { kind, value } = serde_json::from_slice(entry)?;
        let unknown =
            || serde_json::Error::custom(format!("this release does not know the kind {kind}"));
        (self.0.get(kind.as_str()).ok_or_else(unknown)?.repeat)(value, restored)
    }
}

impl Restored<'_> {
    #[must_use]
    pub fn get<C: Collection>(&self, key: RecordKey) -> Option<Record> {
        self.state
            .records
            .get(self.tenant, &RecordId::of::<C>(key))
            .map(std::borrow::Cow::into_owned)
    }

    /// The values of a collection whose keys follow `after`.
    pub fn all<C: Collection>(
        &self,
        after: Option<RecordKey>,
    ) -> impl Iterator<Item = serde_json::Result<C>> {
        let page = |after| {
            let collection = Some(RecordKey::constant(C::NAME));
            let query = Query { collection, index: None, after, limit: 0, ascending: true };
            self.state.records.page(self.tenant, &query, PAGE_RECORDS).records
        };
        let first = page(after.map(RecordId::of::<C>));
        let pages =
            std::iter::successors(Some(first), move |it| Some(page(Some(it.last()?.0.clone()))));
        pages.flatten().map(|(_, record)| record.value())
    }
}

impl Entry {
    fn pending() -> IndexEntry {
        IndexEntry { index: RecordKey::constant("status"), value: RecordKey::constant("pending") }
    }
}

impl Collection for Entry {
    const NAME: &'static str = "journal";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 300_000;

    fn key(&self) -> RecordKey {
        self.id.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        self.change.iter().map(|_| Self::pending()).collect()
    }

    fn timer(&self) -> Option<Timer> {
        Some(match self.change {
            Some(_) => Timer { due: Time(0), action: Action::Wake(Queue::Journal) },
            None => RecordId::of::<Self>(self.key()).expiry(self.at.plus_ms(KEPT_MS)),
        })
    }
}
