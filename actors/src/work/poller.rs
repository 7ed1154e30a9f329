//! Fetches tasks: polls the owners of shards with queued tasks while this node has room.
//!
//! Invariant: the poller wakes for a backlog report, an answer or the end of a task, and uses no timer while no task
//! is queued.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use protocol::peer::{OwnerRequest, OwnerResponse, ShardBacklog};
use protocol::{GroupId, NodeId};
use tokio::time::{Instant, sleep_until};
use tracing::debug;

use super::Worker;
use super::fetch_policy::{ShardFairness, would_finish_late};
use crate::jobs::WorkerLoad;
use crate::owner_request::OwnerResult;

/// Time after which an unanswered poll no longer reserves room. If its owner answers later, the tasks are still
/// accepted.
const POLL_TIMEOUT: Duration = Duration::from_millis(500);

/// The open polls, and what is needed to start others.
struct TaskPoller {
    local_worker: Worker,
    turns: ShardFairness,
    /// Open poll of each shard, at most one.
    open_polls: BTreeMap<GroupId, OpenPoll>,
    responses: FuturesUnordered<BoxFuture<'static, (GroupId, OwnerResult)>>,
}

/// A request for tasks that the owner has not answered yet.
#[derive(Clone, Copy)]
struct OpenPoll {
    tasks: usize,
    at: Instant,
    /// Weight of the tenants that had queued tasks at the time.
    weight: u64,
}

/// Runs until the process ends.
pub(super) async fn run(local_worker: Worker) {
    let board = local_worker.inner.workers.backlog().clone();
    let (open_polls, responses) = (BTreeMap::new(), FuturesUnordered::new());
    let mut poller =
        TaskPoller { local_worker, turns: ShardFairness::default(), open_polls, responses };
    loop {
        let impatient = poller.impatient();
        tokio::select! {
            () = board.wait_for_work() => {}
            Some((group, answered)) = poller.responses.next(), if !poller.responses.is_empty() => {
                poller.handle_response(group, answered);
            }
            () = sleep_until(impatient.unwrap_or_else(Instant::now)), if impatient.is_some() => {}
        }
        poller.poll();
    }
}

impl TaskPoller {
    /// Time at which the next open poll reaches its timeout.
    fn impatient(&self) -> Option<Instant> {
        let due = self.open_polls.values().map(|asked| asked.at + POLL_TIMEOUT);
        due.filter(|due| *due > Instant::now()).min()
    }

    fn poll(&mut self) {
        let board = self.local_worker.inner.workers.backlog();
        let me = self.local_worker.inner.me;
        let Some(map) = self.local_worker.inner.router.map() else { return };
        let mut waiting = board.waiting();
        waiting.retain(|&group, _| map.may_serve(group, me.node));
        if waiting.is_empty() {
            return;
        }
        let on_the_way = self.open_polls.values().filter(|asked| asked.at.elapsed() < POLL_TIMEOUT);
        let room = self.local_worker.free_capacity(on_the_way.map(|asked| asked.tasks).sum());
        if room == 0 || !self.helps(&waiting) {
            return;
        }
        // Nodes start with different shards, so that they do not all poll the same one.
        let distance = |group: GroupId| u64::from(group.0).wrapping_sub(me.node.0) % 1024;
        let near = |group| if board.is_owned(group) { 0 } else { 1 + distance(group) };
        let open = |group: &GroupId| !self.open_polls.contains_key(group);
        for (group, tasks) in self.turns.divide(&waiting, room, open, near) {
            let weight = waiting.get(&group).map_or(1, |waiting| waiting.weight);
            self.open_polls
                .insert(group, OpenPoll { tasks: tasks as usize, at: Instant::now(), weight });
            let router = self.local_worker.inner.router.clone();
            self.responses.push(Box::pin(async move {
                let request = OwnerRequest::PollTasks { worker: me, tasks };
                (group, router.request(group, request).await.result)
            }));
        }
    }

    /// Whether this node takes new tasks, and would not finish them later than the other nodes.
    fn helps(&self, waiting: &BTreeMap<GroupId, ShardBacklog>) -> bool {
        let inner = &self.local_worker.inner;
        let mut loads: BTreeMap<NodeId, WorkerLoad> = inner.workers.near_loads();
        if !loads.remove(&inner.me.node).is_some_and(|load| load.works()) {
            return false;
        }
        // The others may be unable to do the queued tasks.
        if inner.tesseract.is_some() && inner.workers.ocr_slots().len() <= loads.len() {
            return true;
        }
        let others: Vec<WorkerLoad> = loads.into_values().filter(WorkerLoad::works).collect();
        let all = waiting.values().fold(ShardBacklog::default(), |all, more| ShardBacklog {
            tasks: all.tasks + more.tasks,
            documents: all.documents + more.documents,
            weight: all.weight + more.weight,
        });
        !would_finish_late(inner.slots.pace(), &others, all)
    }

    fn handle_response(&mut self, group: GroupId, answered: OwnerResult) {
        let asked = self.open_polls.remove(&group);
        let board = self.local_worker.inner.workers.backlog();
        // After a failure the shard counts as empty until its next report, so that it is not polled again and again.
        let (tasks, derived, left) = match answered {
            Ok(OwnerResponse::Tasks(tasks, left)) => (tasks, Vec::new(), left),
            Ok(OwnerResponse::TasksAndDerived(tasks, derived, left)) => (tasks, derived, left),
            Ok(_) => Default::default(),
            Err(error) => {
                debug!(%group, %error, "poll for tasks failed");
                Default::default()
            }
        };
        board.update_from_owner(group, left);
        if let Some(asked) = asked.filter(|_| tasks.len() + derived.len() > 0) {
            self.local_worker.inner.prefetch_time.record_poll(asked.at.elapsed());
        }
        let of_derived = derived.iter().map(|(_, task)| task.documents());
        let documents =
            tasks.iter().map(|task| task.documents).chain(of_derived).map(u64::from).sum();
        self.turns.had(group, documents, asked.map_or(1, |asked| asked.weight));
        tasks.into_iter().for_each(|task| self.local_worker.accept(task));
        derived.into_iter().for_each(|(lease, task)| self.local_worker.accept_derived(lease, task));
    }
}
