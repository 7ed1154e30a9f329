//! The indexes of a tenant's jobs and audit records. Only searches build them, on the owner, so tenants that do not
//! search pay nothing for them. An index ends with the ownership, or after a day without a search.

use std::collections::HashMap;
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Duration;

use base::shares::CpuTime;
use protocol::audit::Start;
use protocol::documents::search::{History, HistoryQuery};
use protocol::owner::Epoch;
use protocol::{JobId, TenantId};
use raft::Group;
use raft::state_machine::Direction;
use search::query::Query;
use search::rows::{BLOCK_ROWS, Position, RowIndex};
use serde_json::{Value, json};
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout};

use super::{IndexError, Indexes, SearchResponse};

const IDLE_MAX: Duration = Duration::from_secs(24 * 60 * 60);
/// Longest wait of a search for the build that it starts. Then it uses the blocks that are ready.
const BUILD_WAIT: Duration = Duration::from_secs(2);
/// Blocks that are indexed and committed in one turn, during which searches of this list wait.
const TURN_BLOCKS: usize = 16;
/// Begins the names of these indexes in the store.
const NAME_PREFIX: &str = "history-";

/// The indexes of a node, each with the time of its last search.
pub(super) type Histories = HashMap<(TenantId, History), (Arc<HistoryIndex>, Instant)>;

/// The index of one list of one tenant.
#[derive(Debug)]
pub(super) struct HistoryIndex {
    tenant: TenantId,
    list: History,
    /// Its name in the store, which no later index uses again.
    name: String,
    group: Group,
    /// The numbers of job changes are valid for one ownership, because a snapshot resets them.
    epoch: Option<Epoch>,
    /// An index of the audit ends when records are dropped, so that their words leave the disk.
    audit_start: Option<Start>,
    /// The blocks, and the number of the last job change that they know. `None` once the index is invalid.
    state: Arc<Mutex<Option<(RowIndex, u64)>>>,
    /// Held while a build runs.
    build: Arc<Mutex<()>>,
}

impl Indexes {
    /// Answers which rows a search can skip.
    pub(super) async fn search_history(
        self: &Arc<Self>,
        group: &Group,
        tenant: TenantId,
        search: HistoryQuery,
    ) -> Result<SearchResponse, IndexError> {
        let HistoryQuery { list, query, from, ascending } = search;
        let Ok(query) = Query::parse(&query) else { return Ok(SearchResponse::Skip(Vec::new())) };
        let index = self.history(group, tenant, list).await?;
        if let Ok(building) = Arc::clone(&index.build).try_lock_owned() {
            let (indexes, index) = (Arc::clone(self), Arc::clone(&index));
            let build =
                tokio::spawn(async move { (indexes.build_history(&index).await, building).0 });
            if let Ok(built) = timeout(BUILD_WAIT, build).await {
                built??;
            }
        }
        let place = self.search_place(tenant).await?;
        let ranges = index.with_rows(move |_, rows| {
            let _place = place;
            let mut time = CpuTime::OF_SEARCH;
            time.spend(|is_late| rows.ranges_without(query, from, ascending, is_late))
        });
        Ok(SearchResponse::Skip(ranges.await?.unwrap_or_default()))
    }

    /// Reads the changes of jobs before the replica forgets them, and drops indexes that are idle or invalid.
    pub(super) async fn update_histories(&self) -> Result<(), IndexError> {
        let all: Vec<_> = self.histories().values().cloned().collect();
        for (index, searched) in all {
            // A search or a build that holds the lock reads the changes itself.
            let Ok(mut state) = Arc::clone(&index.state).try_lock_owned() else { continue };
            if searched.elapsed() > IDLE_MAX {
                *state = None;
            }
            if index.with_locked_rows(state, |_, rows| rows.commit()).await?.is_none() {
                self.histories().remove(&(index.tenant, index.list));
            }
        }
        Ok(())
    }

    /// Ends the indexes of some tenants, which may have rows that were deleted. The next search builds them again.
    pub(super) async fn end_histories(&self, is_covered: impl Fn(&TenantId) -> bool) {
        let ended: Vec<_> =
            self.histories().extract_if(|(tenant, _), _| is_covered(tenant)).collect();
        for (_, (index, _)) in ended {
            *index.state.lock().await = None;
        }
    }

    /// Whether a name in the store is that of an index which has ended, perhaps before the node started.
    pub(super) fn is_ended_history(&self, name: &str) -> bool {
        name.starts_with(NAME_PREFIX)
            && self.histories().values().all(|(index, _)| index.name != name)
    }

    async fn history(
        &self,
        group: &Group,
        tenant: TenantId,
        list: History,
    ) -> Result<Arc<HistoryIndex>, IndexError> {
        if let Some((index, searched)) = self.histories().get_mut(&(tenant, list)) {
            *searched = Instant::now();
            return Ok(Arc::clone(index));
        }
        let name = format!("{NAME_PREFIX}{:x}", rand::random::<u64>());
        let rows = RowIndex::new(self.store().await?, name.clone())?;
        let epoch = owned_epoch(group);
        let state = Arc::new(Mutex::new(Some((rows, group.view().jobs.changed()))));
        let index = HistoryIndex {
            tenant,
            list,
            name,
            group: group.clone(),
            epoch,
            audit_start: group.view().audit.start(tenant),
            state,
            build: Arc::default(),
        };
        let new = (Arc::new(index), Instant::now());
        Ok(Arc::clone(&self.histories().entry((tenant, list)).or_insert(new).0))
    }

    /// Indexes all new and changed blocks once.
    async fn build_history(&self, index: &Arc<HistoryIndex>) -> Result<(), IndexError> {
        let mut next = Some(0);
        while let Some(after) = next {
            let _turn = self.turn(index.tenant).await?;
            let turn = index.with_rows(move |index, rows| {
                // Blocks that a failed commit has left in memory must not pile up.
                rows.commit()?;
                let end = (0..TURN_BLOCKS)
                    .try_fold(after, |after, _| rows.index_next(after, |after| index.read(after)));
                rows.commit().map(|()| end)
            });
            next = turn.await?.flatten();
        }
        Ok(())
    }

    fn histories(&self) -> MutexGuard<'_, Histories> {
        self.histories.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl HistoryIndex {
    /// Invalidates the blocks of changed jobs, then runs `work` on a blocking thread. `None` if the index is invalid.
    async fn with_rows<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self, &mut RowIndex) -> Result<T, search::text::Error> + Send + 'static,
    ) -> Result<Option<T>, IndexError> {
        self.with_locked_rows(Arc::clone(&self.state).lock_owned().await, work).await
    }

    async fn with_locked_rows<T: Send + 'static>(
        self: &Arc<Self>,
        mut state: OwnedMutexGuard<Option<(RowIndex, u64)>>,
        work: impl FnOnce(&Self, &mut RowIndex) -> Result<T, search::text::Error> + Send + 'static,
    ) -> Result<Option<T>, IndexError> {
        let index = Arc::clone(self);
        state.take_if(|(rows, seen)| !self.read_changes(rows, seen));
        Ok(spawn_blocking(move || state.as_mut().map(|(rows, _)| work(&index, rows)).transpose())
            .await??)
    }

    /// Returns whether the index is still valid.
    fn read_changes(&self, rows: &mut RowIndex, seen: &mut u64) -> bool {
        let is_owned = self.epoch.is_some() && self.epoch == owned_epoch(&self.group);
        let view = self.group.view();
        if self.list == History::Jobs {
            let Some(changed) = view.jobs.changed_since(*seen) else { return false };
            changed
                .filter(|&(tenant, _)| tenant == self.tenant)
                .for_each(|(_, job)| rows.invalidate(job.0));
            *seen = view.jobs.changed();
        }
        let is_cut =
            self.list == History::Audit && view.audit.start(self.tenant) != self.audit_start;
        is_owned && !is_cut && view.tenants.get(self.tenant).is_some()
    }

    fn read(&self, after: Position) -> Vec<(Position, String)> {
        // Rows become text after the view is released, because the replica applies nothing while it is held.
        match self.list {
            History::Audit => {
                let records = self.group.view().audit.after(self.tenant, after as u64, BLOCK_ROWS);
                records
                    .iter()
                    .map(|link| {
                        (link.record.seq.into(), row_text(&json!(api::audit::Record::of(link))))
                    })
                    .collect()
            }
            History::Jobs => {
                let view = self.group.view();
                let jobs =
                    view.jobs.of_tenant(self.tenant, Some(JobId(after)), Direction::Ascending);
                let jobs: Vec<_> = jobs.take(BLOCK_ROWS).map(|job| job.without_tasks()).collect();
                drop(view);
                jobs.iter()
                    .map(|job| {
                        (job.id.0, row_text(&json!(api::jobs::Job::of(job, self.group.id()))))
                    })
                    .collect()
            }
        }
    }
}

fn owned_epoch(group: &Group) -> Option<Epoch> {
    group.leadership().borrow().owned.map(|owned| owned.epoch)
}

/// The searchable text of a row as the API shows it: all its strings and numbers.
#[must_use]
pub fn row_text(value: &Value) -> String {
    match value {
        Value::Object(fields) => fields.values().map(row_text).collect(),
        Value::Array(items) => items.iter().map(row_text).collect(),
        Value::String(text) => format!("{text} "),
        Value::Number(number) => format!("{number} "),
        Value::Null | Value::Bool(_) => String::new(),
    }
}
