//! Storage and handlers that schedules and watches share. Each is a record with a timer and a short history. When the
//! timer is due, the node runs a step: it submits a job, for example, or fetches a page.
//!
//! Invariant: a step commits only if the record still has the version that the step read, so it takes effect once even
//! if several nodes run it.

use api::records::{DeletedRecord, Resource, Versioned};
use api::schedules::Recurrence;
use axum::http::StatusCode;
use protocol::jobs::Blob;
use protocol::limits::BillingContext;
use protocol::people::UserId;
use protocol::records::timers::{Action, Queue, Timer};
use protocol::records::{
    Check, Collection, IndexEntry, Query, Record, RecordId, RecordKey, Transaction, Write,
};
use protocol::{KeyId, TenantId, Time};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use web::app::{App, CommittedWrite};
use web::auth::{Caller, JOBS_WRITE};
use web::collections::{Erase, Export};
use web::conditions::Conditions;
use web::declaration::Declaration;
use web::error::{HttpResult, Problem, internal};
use web::handover::{Owned, Transfer};
use web::idempotency::IdempotentWrite;
use web::optimistic::{Cost, replacing};
use web::portable::Kind;
use web::query::{Consistency, Page, Read};
use web::reads;
use web::timers::{AfterRestore, TimerQueue};

mod runner;

pub use runner::{Step, reason};

/// Entries of one history. A new one replaces the oldest.
const HISTORY_MAX: u64 = 100;

/// A kind of recurring work: schedules or watches.
pub trait Routine: Clone + Serialize + DeserializeOwned + Send + Sync + 'static {
    /// Names of the collections of the records and of their histories.
    const COLLECTIONS: (&'static str, &'static str);
    const QUEUE: Queue;
    /// Most records of one tenant.
    const RECORDS_MAX: u64;
    /// Steps of one tenant that run at a time. A node runs four times as many.
    const RUNNING_MAX: usize;
    type Shown: Serialize;
    /// An entry of the history.
    type Entry: Serialize + DeserializeOwned;

    fn show(self, recurrence: Recurrence) -> Self::Shown;

    fn blobs(&self) -> Vec<Blob>;

    /// The first due time after a creation or a pause.
    fn start(&self, now: Time) -> Option<Time>;

    /// A past time whose work comes first, also during a pause.
    fn backlog(&self) -> Option<Time> {
        None
    }

    /// Does due work and commits it. It is called again as long as the record is due.
    fn step(
        step: Step<'_>,
        record: Recurring<Self>,
    ) -> impl Future<Output = Result<(), Problem>> + Send;
}

/// A schedule or a watch as it is stored.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Recurring<R> {
    pub id: RecordKey,
    pub due: Option<Time>,
    is_paused: bool,
    /// The API key whose limits and usage count the work; `None` for an operator.
    key: Option<KeyId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    owner: Option<UserId>,
    /// Entries that the history has ever had.
    entries: u64,
    /// Set from a refusal by the limits until the work is admitted again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rest: Option<Rest>,
    pub routine: R,
}

/// The wait of work that the limits have refused.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub enum Rest {
    /// The tenant may not work. The record is neither read nor written until it may.
    WithTenant,
    /// Another limit has refused. The pauses between attempts grow with the time since the first refusal.
    Backoff { since: Time, until: Time },
}

impl<R: Routine> Collection for Recurring<R> {
    const NAME: &'static str = R::COLLECTIONS.0;
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = R::RECORDS_MAX;

    fn key(&self) -> RecordKey {
        self.id.clone()
    }

    fn blobs(&self) -> Vec<Blob> {
        self.routine.blobs()
    }

    fn timer(&self) -> Option<Timer> {
        let not_before = match self.rest {
            None => Time(0),
            Some(Rest::WithTenant) => Queue::RESTING,
            Some(Rest::Backoff { until, .. }) => until,
        };
        self.next().map(|due| Timer { due: due.max(not_before), action: Action::Wake(R::QUEUE) })
    }
}

impl<R: Routine> Owned for Recurring<R> {
    fn hand_over(&mut self, transfer: &Transfer) -> bool {
        let is_own = transfer.replace(&mut self.owner);
        // The keys of the former owner are revoked.
        self.key = self.key.filter(|_| !is_own);
        is_own
    }
}

impl<R: Routine> Resource for Recurring<R> {
    type Shown = R::Shown;

    fn show(self, versioned: Versioned) -> R::Shown {
        let status = match (self.is_paused, self.due) {
            (true, _) => "paused",
            (false, Some(_)) => "active",
            (false, None) => "ended",
        };
        let id = self.id.to_string();
        let next_run_at = self.due.map(|due| due.to_string());
        let owner = self.owner.map(|user| user.name.to_string());
        self.routine.show(Recurrence {
            id,
            owner,
            status: status.to_owned(),
            next_run_at,
            versioned,
        })
    }
}

impl<R: Routine> Recurring<R> {
    pub async fn create(
        app: &App,
        caller: &Caller<JOBS_WRITE>,
        write: &IdempotentWrite,
        id: RecordKey,
        routine: R,
    ) -> Result<(CommittedWrite, R::Shown), Problem> {
        let owner = caller.person(app).await?;
        let mut record = Self {
            id,
            due: None,
            is_paused: true,
            key: None,
            owner,
            entries: 0,
            rest: None,
            routine,
        };
        record.resume(caller);
        let decide = || async { Ok((replacing(&record, 0)?, record.clone())) };
        let (written, created) = app
            .commit_decision(caller, write, (StatusCode::CREATED, Cost::Units(0)), decide)
            .await?;
        let shown = created.show(written.versioned()?);
        Ok((written, shown))
    }

    /// Answers `DELETE`.
    pub async fn delete(
        app: &App,
        caller: &Caller<JOBS_WRITE>,
        key: RecordKey,
        conditions: &Conditions,
        write: &IdempotentWrite,
    ) -> HttpResult {
        let id = RecordId::of::<Self>(key.clone());
        let checks = app.checks(caller.tenant, id, conditions).await?;
        let written = Self::remove(app, caller, &key, checks, write).await?;
        Ok(written.respond(StatusCode::OK, &DeletedRecord { id: key.to_string(), deleted: true }))
    }

    /// Deletes a record if `checks` hold. The history goes in the same entry.
    pub async fn remove(
        app: &App,
        caller: &Caller<JOBS_WRITE>,
        key: &RecordKey,
        mut checks: Vec<(RecordId, Check)>,
        write: &IdempotentWrite,
    ) -> Result<CommittedWrite, Problem> {
        let id = RecordId::of::<Self>(key.clone());
        checks.insert(0, (id.clone(), Check::Exists));
        let decide = || async {
            // A missing record is refused by the check, after the Idempotency-Key was looked up.
            let found = app.find::<Self>(caller.tenant, key.clone()).await?;
            let (entries, version) =
                found.map_or((0, 0), |(record, version)| (record.entries, version));
            let history = (entries.saturating_sub(HISTORY_MAX)..entries)
                .map(|number| Entry::<R>::id(key, number));
            let writes = history.chain([id.clone()]).map(Write::Delete).collect();
            let checks = [&checks[..], &[(id.clone(), Check::Unchanged(version))]].concat();
            Ok((Transaction { checks, writes, ..Transaction::default() }, ()))
        };
        let (written, ()) =
            app.commit_decision(caller, write, (StatusCode::OK, Cost::Units(0)), decide).await?;
        Ok(written)
    }

    /// One record; 404 if there is none.
    pub async fn one(app: &App, tenant: TenantId, key: RecordKey) -> Result<R::Shown, Problem> {
        let id = RecordId::of::<Self>(key);
        let (record, _) = app.record(tenant, id, Consistency::Linearizable).await?;
        Ok(record.value::<Self>().map_err(internal)?.show(record.version().into()))
    }

    /// All records of a tenant, the newest first.
    pub async fn all(app: &App, tenant: TenantId) -> Result<Vec<R::Shown>, Problem> {
        newest_first::<Self>(app, tenant, None).await
    }

    /// The whole history of a record, the newest entry first.
    pub async fn entries(
        app: &App,
        tenant: TenantId,
        key: RecordKey,
    ) -> Result<Vec<R::Entry>, Problem> {
        newest_first::<Entry<R>>(app, tenant, Some(by_parent(key))).await
    }

    /// Answers `GET` for the history.
    pub async fn history(
        app: &App,
        tenant: TenantId,
        key: RecordKey,
        page: Read<Page>,
    ) -> HttpResult {
        app.record(tenant, RecordId::of::<Self>(key.clone()), page.consistency).await?;
        app.list_records::<Entry<R>>(tenant, Some(by_parent(key)), page).await
    }

    /// The time of the next step.
    fn next(&self) -> Option<Time> {
        self.routine.backlog().or(self.due)
    }

    pub fn pause(&mut self) {
        (self.is_paused, self.due) = (true, None);
    }

    /// Pauses an imported record, and removes its history and the API key of the other cluster.
    pub fn reset_for_import(&mut self) {
        self.pause();
        self.key = None;
        self.entries = 0;
        self.rest = None;
    }

    /// Ends a pause. From now on the work counts for the caller's API key, which may replace a revoked one.
    pub fn resume(&mut self, caller: &Caller<JOBS_WRITE>) {
        self.bill_to(caller);
        if std::mem::take(&mut self.is_paused) {
            self.due = self.routine.start(base::clock::now());
        }
    }

    /// Lets the work count for the caller's API key, whose limits have not refused it yet.
    pub(crate) fn bill_to(&mut self, caller: &Caller<JOBS_WRITE>) {
        self.key = caller.key().map(|key| key.key).or(self.key);
        self.rest = None;
    }

    /// Computes the next due time anew. A pause goes on.
    pub(crate) fn reschedule(&mut self, now: Time) {
        if !self.is_paused {
            self.due = self.routine.start(now);
        }
    }

    pub fn billing(&self) -> BillingContext {
        BillingContext { key: self.key, slot: None }
    }

    /// The writes that add an entry to the history. The record must be stored with them.
    pub fn log(&mut self, value: R::Entry) -> Result<Vec<Write>, Problem> {
        let entry = Entry::<R> { parent: self.id.clone(), number: self.entries, value };
        let oldest =
            self.entries.checked_sub(HISTORY_MAX).map(|number| Entry::<R>::id(&self.id, number));
        self.entries += 1;
        Ok(oldest
            .map(Write::Delete)
            .into_iter()
            .chain([Write::put(&entry).map_err(internal)?])
            .collect())
    }
}

/// The record of one entry in the history of a schedule or a watch.
#[derive(Serialize, Deserialize)]
struct Entry<R: Routine> {
    parent: RecordKey,
    number: u64,
    value: R::Entry,
}

impl<R: Routine> Entry<R> {
    fn id(parent: &RecordKey, number: u64) -> RecordId {
        RecordId::of::<Self>(RecordKey::of_id(format_args!("{parent}/{number:012}")))
    }
}

impl<R: Routine> Collection for Entry<R> {
    const NAME: &'static str = R::COLLECTIONS.1;
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = R::RECORDS_MAX * (HISTORY_MAX + 1);

    fn key(&self) -> RecordKey {
        Self::id(&self.parent, self.number).key
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        vec![by_parent(self.parent.clone())]
    }
}

impl<R: Routine> Resource for Entry<R> {
    type Shown = R::Entry;

    fn show(self, _: Versioned) -> R::Entry {
        self.value
    }
}

/// Reads all pages of a list that [`Routine::RECORDS_MAX`] or [`HISTORY_MAX`] bounds.
async fn newest_first<C: Resource>(
    app: &App,
    tenant: TenantId,
    index: Option<IndexEntry>,
) -> Result<Vec<C::Shown>, Problem> {
    let collection = Some(RecordKey::constant(C::NAME));
    let mut query = Query { collection, index, after: None, limit: 100, ascending: false };
    let mut records = Vec::new();
    loop {
        let page = app.fetch(reads::records(tenant, query.clone())).await?.value;
        query.after = page.records.last().map(|(id, _)| id.clone());
        records.extend(page.records.into_iter().map(|(_, record)| record));
        if !page.has_more || query.after.is_none() {
            break;
        }
    }
    let show = |record: Record| -> Result<C::Shown, Problem> {
        Ok(record.value::<C>().map_err(internal)?.show(record.version().into()))
    };
    records.into_iter().map(show).collect()
}

fn by_parent(value: RecordKey) -> IndexEntry {
    IndexEntry { index: RecordKey::constant("parent"), value }
}

/// Declares the records of the kind `R`, their histories and their timers.
#[must_use]
pub fn declaration<R: Routine>(portable: Kind) -> Declaration {
    Declaration::default()
        .collection::<Recurring<R>>(Export::With(portable), Erase::Kept)
        .collection::<Entry<R>>(Export::AsHistory, Erase::Kept)
        .owned::<Recurring<R>>()
        .timer(TimerQueue {
            queue: R::QUEUE,
            running_max: R::RUNNING_MAX,
            after_restore: AfterRestore::Waits,
            step: |due| Box::pin(runner::step::<R>(due)),
        })
}
