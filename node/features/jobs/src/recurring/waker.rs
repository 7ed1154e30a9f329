//! The background loop that works on records when their timers are due, for the shards that this node owns: schedules,
//! watches and the runs of pipelines. Timers are replicated, so after a failover the loop on the new owner continues.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use actors::admission::may_work;
use actors::clock;
use actors::system::SupervisedTask;
use futures::future::BoxFuture;
use protocol::TenantId;
use protocol::records::RecordId;
use protocol::records::timers::Queue;
use protocol::versions::ProtocolRange;
use tokio::task::JoinSet;
use tracing::debug;
use web::app::App;
use web::error::Problem;

/// Longest time until a due timer is noticed.
const INTERVAL: Duration = Duration::from_millis(400);
/// Wait after a step ends, so that one search for due timers replaces several ended steps.
const PAUSE: Duration = Duration::from_millis(20);
/// Wait before a failed step may run again.
const FAILURE_PAUSE: Duration = Duration::from_secs(1);
/// Most due timers that one search reads from a shard. This exceeds a tenant's limit of schedules or watches, so one
/// tenant cannot fill the list.
const DUE_MAX: usize = 4096;

/// The running steps: for each Tokio task, the tenant and its record.
type Running = HashMap<tokio::task::Id, (TenantId, RecordId)>;

/// The work for the due records of one queue.
#[derive(Clone, Copy, Debug)]
pub struct Waker {
    pub queue: Queue,
    /// Steps of one tenant that run at a time. A node runs four times as many.
    pub running_max: usize,
    /// Does the due work of a record. It is called again as long as the record is due.
    pub step: fn(App, TenantId, RecordId) -> BoxFuture<'static, Result<(), Problem>>,
}

impl Waker {
    /// Runs in the supervision tree, until the result is dropped.
    pub fn supervise(self, app: &App, name: &'static str) -> SupervisedTask {
        let for_task = app.clone();
        app.system.supervise(name, move || run(for_task.clone(), self))
    }
}

/// Starts a step for each due record, until the future is dropped.
async fn run(app: App, waker: Waker) {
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
        for (tenant, id) in due(&app, waker, &running) {
            running.insert(
                steps.spawn(wake(app.clone(), waker, tenant, id.clone())).id(),
                (tenant, id),
            );
        }
    }
}

/// The due records that may start a step within the limits. Tenants with fewer running steps come first.
fn due(app: &App, waker: Waker, running: &Running) -> Vec<(TenantId, RecordId)> {
    if app.system.host.active_since().is_none() {
        return Vec::new();
    }
    let running = BTreeSet::from_iter(running.values());
    let mut counts = BTreeMap::new();
    for (tenant, _) in &running {
        *counts.entry(*tenant).or_insert(0) += 1;
    }
    let now = clock::now();
    let mut found = Vec::new();
    for group in app.system.host.groups().iter().filter(|group| group.is_owner()) {
        let view = group.view();
        // Without any timer, the disk is not read.
        if view.timers.next_due().is_none() {
            continue;
        }
        let next = |after: &TenantId| view.timers.next_resting(waker.queue, *after);
        let resting = std::iter::successors(next(&TenantId::CLUSTER), next);
        let rested = resting.filter(|&tenant| may_work(&view, tenant).is_ok()).flat_map(|tenant| {
            view.timers.resting_from(waker.queue, tenant).take_while(move |(of, _)| *of == tenant)
        });
        let due = view.timers.woken(waker.queue, now).chain(rested).take(DUE_MAX);
        for (age, record) in due.filter(|record| !running.contains(record)).enumerate() {
            let count = counts.entry(record.0).or_insert(0);
            *count += 1;
            found.extend((*count <= waker.running_max).then_some((*count, age, record)));
        }
    }
    found.sort_unstable();
    found
        .into_iter()
        .map(|(.., record)| record)
        .take(4 * waker.running_max - running.len())
        .collect()
}

async fn wake(app: App, waker: Waker, tenant: TenantId, id: RecordId) {
    if let Err(problem) = actors::blobs::operation((waker.step)(app, tenant, id)).await {
        debug!(%tenant, queue = ?waker.queue, code = ?problem.code(), "step not committed yet");
        tokio::time::sleep(FAILURE_PAUSE).await;
    }
}

/// Whether a tenant may not work. Owners of earlier releases would never wake its resting records.
pub fn tenant_rests(app: &App, tenant: TenantId) -> bool {
    let shard = app.map().ok().map(|map| map.shard_of(tenant));
    let group = shard.and_then(|shard| app.system.host.group(shard));
    app.check_protocol(ProtocolRange::ADMISSION).is_ok()
        && group.is_some_and(|group| may_work(&group.view(), tenant).is_err())
}
