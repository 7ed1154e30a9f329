//! The background loop that runs schedules and watches when their timers are due, for the shards that this node owns.
//!
//! A step is one call of [`Routine::step`] for one schedule or watch: it submits a job, for example, or fetches a page.
//! Timers are replicated, so after a failover the loop on the new owner continues the work.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use actors::admission::may_work;
use actors::clock::median_wall_clock;
use protocol::features::Features;
use protocol::records::{Admission, RecordId, Transaction, Write};
use protocol::versions::ProtocolRange;
use protocol::{Outcome, Refusal, TenantId, Time};
use tokio::task::JoinSet;
use tracing::debug;
use web::app::{App, refused};
use web::closed;
use web::error::Problem;
use web::query::Consistency;
use web::records::internal;

use super::{Recurring, Rest, Routine};

/// Longest time until a due timer is noticed.
const INTERVAL: Duration = Duration::from_millis(400);
/// Wait after a step ends, so that one search for due timers replaces several ended steps.
const PAUSE: Duration = Duration::from_millis(20);
/// Wait before a failed step may run again.
const FAILURE_PAUSE: Duration = Duration::from_secs(1);
/// Longest pause between two attempts that a limit refuses while the tenant may work.
const BACKOFF_MS_MAX: u64 = 60_000;
/// Most due timers that one search reads from a shard. This exceeds a tenant's limit of schedules or watches, so one
/// tenant cannot fill the list.
const DUE_MAX: usize = 4096;

/// The running steps: for each Tokio task, the tenant and the record of its schedule or watch.
type Running = HashMap<tokio::task::Id, (TenantId, RecordId)>;

/// Starts a step for each due record of the kind `R`, until the future is dropped.
pub(super) async fn run<R: Routine>(app: App) {
    let mut steps = JoinSet::new();
    let mut running = Running::new();
    let mut ticks = raft::ticks::ticks(INTERVAL);
    loop {
        let mut ended = tokio::select! {
            _ = ticks.tick() => None,
            Some(ended) = steps.join_next_with_id() => {
                tokio::time::sleep(PAUSE).await;
                Some(ended)
            }
        };
        while let Some(step) = ended.take().or_else(|| steps.try_join_next_with_id()) {
            running.remove(&step.map_or_else(|panic| panic.id(), |(id, ())| id));
        }
        for (tenant, id) in due::<R>(&app, &running) {
            running
                .insert(steps.spawn(wake::<R>(app.clone(), tenant, id.clone())).id(), (tenant, id));
        }
    }
}

/// The due records that may start a step within the limits. Tenants with fewer running steps come first.
fn due<R: Routine>(app: &App, running: &Running) -> Vec<(TenantId, RecordId)> {
    if app.system.host.active_since().is_none() {
        return Vec::new();
    }
    let running = BTreeSet::from_iter(running.values());
    let mut counts = BTreeMap::new();
    for (tenant, _) in &running {
        *counts.entry(*tenant).or_insert(0) += 1;
    }
    let now = median_wall_clock();
    let mut found = Vec::new();
    for group in app.system.host.groups().iter().filter(|group| group.is_owner()) {
        let view = group.view();
        // Without any timer, the disk is not read.
        if view.timers.next_due().is_none() {
            continue;
        }
        let next = |after: &TenantId| view.timers.next_resting(R::QUEUE, *after);
        let resting = std::iter::successors(next(&TenantId::CLUSTER), next);
        let rested = resting.filter(|&tenant| may_work(&view, tenant).is_ok()).flat_map(|tenant| {
            view.timers.resting_from(R::QUEUE, tenant).take_while(move |(of, _)| *of == tenant)
        });
        let due = view.timers.woken(R::QUEUE, now).chain(rested).take(DUE_MAX);
        for (age, record) in due.filter(|record| !running.contains(record)).enumerate() {
            let count = counts.entry(record.0).or_insert(0);
            *count += 1;
            found.extend((*count <= R::RUNNING_MAX).then_some((*count, age, record)));
        }
    }
    found.sort_unstable();
    found.into_iter().map(|(.., record)| record).take(4 * R::RUNNING_MAX - running.len()).collect()
}

/// Reads a record, and runs its step if it is still due.
async fn wake<R: Routine>(app: App, tenant: TenantId, id: RecordId) {
    let step = async {
        // The transaction checks the version, so a stale read does no harm.
        let (stored, _) = app.record(tenant, id, Consistency::Stale).await?;
        let record = stored.value::<Recurring<R>>().map_err(internal)?;
        let now = median_wall_clock();
        let Some(due) = record.due.filter(|&due| due <= now) else { return Ok(()) };
        R::step(Step { app: &app, tenant, due, now, version: stored.version }, record).await
    };
    if let Err(problem) = actors::blobs::operation(step).await {
        debug!(%tenant, queue = ?R::QUEUE, code = ?problem.code(), "step not committed yet");
        tokio::time::sleep(FAILURE_PAUSE).await;
    }
}

/// The context of one step, through which the step commits its result.
#[derive(Debug)]
pub struct Step<'a> {
    pub app: &'a App,
    pub tenant: TenantId,
    /// The time for which the timer was set.
    pub(crate) due: Time,
    pub now: Time,
    /// The version of the record that the step read. The commit is refused if it has changed.
    version: u64,
}

impl Step<'_> {
    /// Stores the record and the writes in one transaction. A temporary refusal (conflict, rate or concurrency limit)
    /// is an `Err`, after which the step runs again. The caller handles all other refusals, which are in the `Outcome`.
    pub async fn commit<R: Routine>(
        &self,
        record: &Recurring<R>,
        admission: Admission,
        writes: Vec<Write>,
    ) -> Result<Outcome, Problem> {
        let mut transaction = Transaction { admission, writes, ..Transaction::default() };
        transaction.replace(record, self.version).map_err(internal)?;
        match self.app.propose_transaction(self.tenant, transaction).await?.outcome() {
            Err(
                refusal @ (Refusal::Changed
                | Refusal::Rate { limit: 1.., .. }
                | Refusal::Concurrency { limit: 1.., .. }),
            ) => Err(refused(refusal)),
            outcome => Ok(outcome),
        }
    }

    /// The reason why the work may not run, if it needs a closed feature. The work of an operator always may.
    pub async fn closed<R: Routine>(
        &self,
        record: &Recurring<R>,
        needed: Features,
    ) -> Result<Option<String>, Problem> {
        if record.key.is_none() {
            return Ok(None);
        }
        let refusal = Box::pin(closed::refusal_of_work(self.app, self.tenant, needed)).await?;
        Ok(refusal.map(|problem| problem.message().to_owned()))
    }

    /// The wait of a record after a refusal.
    pub(crate) fn rest_after(&self, before: Option<Rest>) -> Rest {
        if self.tenant_rests() {
            return Rest::WithTenant;
        }
        let since = if let Some(Rest::Backoff { since, .. }) = before { since } else { self.now };
        Rest::Backoff {
            since,
            until: self.now.plus_ms(self.now.ms_since(since).min(BACKOFF_MS_MAX)),
        }
    }

    /// Whether the tenant may not work. Owners of earlier releases would never wake its records.
    pub fn tenant_rests(&self) -> bool {
        let shard = self.app.map().ok().map(|map| map.shard_of(self.tenant));
        let group = shard.and_then(|shard| self.app.system.host.group(shard));
        self.app.check_protocol(ProtocolRange::ADMISSION).is_ok()
            && group.is_some_and(|group| may_work(&group.view(), self.tenant).is_err())
    }

    /// Like [`Self::commit`], but free of charge, and every refusal is an `Err`.
    pub async fn store<R: Routine>(
        &self,
        record: &Recurring<R>,
        writes: Vec<Write>,
    ) -> Result<(), Problem> {
        self.commit(record, Admission::Free, writes).await?.map(drop).map_err(refused)
    }
}

/// Explains a refusal to the tenant, in the history of the schedule or watch.
pub fn reason(refusal: &Refusal) -> String {
    if *refusal == Refusal::NotFound {
        return "the API key is revoked; resume with another key".to_owned();
    }
    refusal.to_string()
}
