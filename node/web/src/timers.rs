//! The loop that works on records whose timers are due, for the shards that this node owns. Timers are replicated and
//! stay due until a step replaces the record, so after a failover the loop on the new owner continues.

use std::time::Duration;

use actors::admission::may_work;
use base::clock;
use futures::future::BoxFuture;
use protocol::TenantId;
use protocol::records::RecordId;
use protocol::records::timers::Queue;
use raft::Group;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tracing::debug;

use crate::app::App;
use crate::error::Problem;

mod turns;

use turns::Turns;

/// Longest time until a due timer is noticed.
const INTERVAL: Duration = Duration::from_millis(400);
/// Wait after a step ends, so that one search for due timers replaces several ended steps.
const PAUSE: Duration = Duration::from_millis(20);
/// Time for which a failed step keeps its place, which paces the attempts of all records of a tenant.
const FAILURE_PAUSE: Duration = Duration::from_secs(1);
/// Wait before a record whose step has panicked is tried again.
const PANIC_PAUSE: Duration = Duration::from_secs(30);
/// Most due timers that one search reads from a shard. This exceeds a tenant's limit of schedules or watches, so one
/// tenant cannot fill the list.
const DUE_MAX: usize = 4096;
/// A customer has one timer, and those of all are due when a month ends.
const CUSTOMERS_MAX: usize = 64;

/// The work for the due records of one queue.
#[derive(Clone, Copy, Debug)]
pub struct TimerQueue {
    pub queue: Queue,
    /// Steps of one tenant that run at a time. A node runs four times as many.
    pub running_max: usize,
    pub after_restore: AfterRestore,
    /// Does the due work of a record. It is called again as long as the record is due, after the pause that it returns.
    pub step: fn(Due) -> BoxFuture<'static, Result<Duration, Problem>>,
}

/// The behaviour of a queue in a restored cluster, until the operator resumes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterRestore {
    /// Its work has effects outside of the cluster, which the original cluster may have too.
    Waits,
    Runs,
}

/// A record whose timer is due.
#[derive(Debug)]
pub struct Due {
    pub app: App,
    /// The shard of the tenant, which this node owns.
    pub group: Group,
    pub tenant: TenantId,
    pub id: RecordId,
}

/// Starts a step for each due record, until the future is dropped.
pub(crate) async fn run(app: App, queues: Vec<TimerQueue>) {
    let mut queues: Vec<_> =
        queues.into_iter().map(|it| (it, Turns::new(it.running_max))).collect();
    let mut steps = JoinSet::new();
    let mut ticks = raft::ticks::ticks(INTERVAL);
    loop {
        let first = tokio::select! {
            _ = ticks.tick() => None,
            Some(ended) = steps.join_next_with_id() => {
                tokio::time::sleep(PAUSE).await;
                Some(ended)
            }
        };
        let is_tick = first.is_none();
        let ended = first.into_iter().chain(std::iter::from_fn(|| steps.try_join_next_with_id()));
        let ended: Vec<_> = ended.map(|it| it.unwrap_or_else(|e| (e.id(), PANIC_PAUSE))).collect();
        let now = Instant::now();
        for (queue, turns) in &mut queues {
            let freed = ended.iter().filter(|(task, pause)| turns.end(task, now + *pause)).count();
            if is_tick || freed > 0 {
                turns.start(due(&app, queue), now, |(tenant, id), group| {
                    steps.spawn(step(*queue, Due { app: app.clone(), group, tenant, id })).id()
                });
            }
        }
    }
}

/// The due records of a queue with their shards, the longest due of each shard first.
fn due(app: &App, timers: &TimerQueue) -> Vec<((TenantId, RecordId), Group)> {
    let mut found = Vec::new();
    if timers.after_restore == AfterRestore::Waits && app.system.host.active_since().is_none() {
        return found;
    }
    let now = clock::now();
    for group in app.system.host.groups().iter().filter(|group| group.is_owner()) {
        let view = group.view();
        // Without any timer, the disk is not read.
        if view.timers.next_due().is_none() {
            continue;
        }
        let next = |after: &TenantId| view.timers.next_resting(timers.queue, *after);
        let resting = std::iter::successors(next(&TenantId::CLUSTER), next);
        let rested = resting.filter(|&tenant| may_work(&view, tenant).is_ok()).flat_map(|tenant| {
            view.timers.resting_from(timers.queue, tenant).take_while(move |(of, _)| *of == tenant)
        });
        let most = if timers.queue == Queue::Customers { CUSTOMERS_MAX } else { DUE_MAX };
        let due = view.timers.woken(timers.queue, now).chain(rested).take(most);
        found.extend(due.map(|record| (record, group.clone())));
    }
    found
}

/// Runs a step, and returns the pause before the next one of its record.
async fn step(timers: TimerQueue, due: Due) -> Duration {
    let tenant = due.tenant;
    match blobs::operation((timers.step)(due)).await {
        Ok(pause) => pause,
        Err(problem) => {
            debug!(%tenant, queue = ?timers.queue, code = ?problem.code(), "step not committed yet");
            tokio::time::sleep(FAILURE_PAUSE).await;
            Duration::ZERO
        }
    }
}

/// Whether a tenant may not work.
#[must_use]
pub fn tenant_rests(app: &App, tenant: TenantId) -> bool {
    let shard = app.map().ok().map(|map| map.shard_of(tenant));
    let group = shard.and_then(|shard| app.system.host.group(shard));
    group.is_some_and(|group| may_work(&group.view(), tenant).is_err())
}
