//! Selects the next task of a shard. The queue follows the changes of jobs in the state, knows which tasks may run,
//! and takes them by [`DeficitRoundRobin`] between tenants and by priority within one.
//!
//! Within a tenant, the job with the highest priority is next, and among equals the one that has waited longest.
//! Every [`AGED`]th task is taken from the job that has waited longest, whatever its priority. So urgent jobs start
//! at once, and no job waits forever.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use protocol::jobs::{Job, JobType, NodeInstance, Priority, Status, Task, TaskState};
use protocol::peer::ShardBacklog;
use protocol::tenants::{self, Tenant};
use protocol::{JobId, TenantId, Time, derived};
use raft::state_machine::StateMachine;

use super::fair_queue::DeficitRoundRobin;
use super::offers::Offers;
use super::{Key, TASK_TIME_LEAST};

/// One task in this many is taken from the job that has waited longest.
const AGED: u32 = 8;
/// Running tasks of a tenant that fetch pages. Without a limit, a slow site would fill all workers.
const FETCHING_MAX: usize = 4;
/// Tasks that are taken at a time, in all and for one slot. This bounds the size of the answer to a poll.
pub(super) const TAKEN_MAX: usize = 64;
const SLOT_TASKS_MAX: u32 = 32;
/// A longer text counts as several documents when the time of a task is estimated.
pub(super) const DOCUMENT_BYTES: u64 = 512;

/// Identifies a job in the shard.
type Name = (TenantId, JobId);

/// Queued tasks of a shard, in scheduling order.
#[derive(Debug, Default)]
pub(super) struct Queue {
    /// Number of the last change of the state that the queue has followed.
    seen: Option<u64>,
    positions: BTreeMap<Name, JobPosition>,
    lanes: BTreeMap<TenantId, TenantQueue>,
    /// Jobs with tasks that may run from a later time on.
    later: BTreeSet<(Time, Name)>,
    leased: BTreeMap<Key, (u32, NodeInstance)>,
    /// Tasks that were taken; whether they are leased is not known yet.
    taken: BTreeSet<Key>,
    shares: DeficitRoundRobin,
    pub(super) offers: Offers,
}

/// Entries of a job in the queue.
#[derive(Debug, Default)]
struct JobPosition {
    ready: Option<(Priority, Time)>,
    later: Option<Time>,
    leased: Vec<u32>,
    /// Leased tasks that fetch pages.
    fetching: usize,
    /// Tasks that may run, and their documents.
    free: (usize, u64),
}

/// Jobs of one tenant that have a task which may run.
#[derive(Debug, Default)]
struct TenantQueue {
    urgent: BTreeSet<(Reverse<Priority>, Time, JobId)>,
    old: BTreeSet<(Time, JobId)>,
    /// Running tasks, and those of them that fetch pages.
    leased: usize,
    fetching: usize,
    /// Tasks that may run, and their documents.
    free: (usize, u64),
    /// Number of tasks taken so far.
    count: u32,
}

/// The state and the time by which a task is selected.
#[derive(Clone, Copy)]
struct StateAt<'a> {
    view: &'a StateMachine,
    now: Time,
}

impl Queue {
    /// Updates the queue from the state. The cost depends on the number of changed jobs.
    pub(super) fn follow(&mut self, view: &StateMachine, now: Time) {
        let changed = self.seen.and_then(|seen| view.jobs.changed_since(seen));
        if let Some(changed) = changed {
            for name in changed.collect::<BTreeSet<_>>() {
                self.place(name, view, now);
            }
        } else {
            let taken = std::mem::take(&mut self.taken);
            let shares = std::mem::take(&mut self.shares);
            let offers = std::mem::take(&mut self.offers);
            *self = Self { taken, shares, offers, ..Self::default() };
            for (tenant, job) in view.jobs.open() {
                self.place((tenant, job.id), view, now);
            }
        }
        self.seen = Some(view.jobs.changed());
        while let Some(&(at, name)) = self.later.first().filter(|(at, _)| *at <= now) {
            self.later.remove(&(at, name));
            self.place(name, view, now);
        }
    }

    /// Takes tasks that may run now for some free slots, in scheduling order: one for each slot, or several short ones.
    /// `pace` is the time for which the worker's built-in model needs a slot per document. The caller calls
    /// [`Self::settled`] for each task when the state shows whether it was leased.
    pub(super) fn take(
        &mut self,
        slots: usize,
        pace: Duration,
        view: &StateMachine,
        now: Time,
    ) -> Vec<Key> {
        let Self { lanes, taken, shares, offers, .. } = self;
        let tenant = |id| view.tenants.get(id);
        let weight = |id| tenant(id).map_or(1, Tenant::weight);
        let with_jobs = lanes.iter().filter(|(_, lane)| !lane.old.is_empty()).map(|(&id, _)| id);
        for id in with_jobs.chain(offers.tenants()) {
            shares.join(id, weight(id));
        }
        let look = StateAt { view, now };
        let mut tasks = Vec::new();
        let mut room = TASK_TIME_LEAST * slots as u32;
        while !room.is_zero() && tasks.len() < TAKEN_MAX {
            let next = shares.next(weight, |id| {
                let of_job = || lanes.get_mut(&id)?.next(tenant(id)?, look, taken);
                offers.next(id, tenant(id).map_or(usize::MAX, running_max), of_job)
            });
            let Some(key) = next else { break };
            if key.1 != derived::JOB {
                taken.insert(key);
            }
            tasks.push(key);
            room = room.saturating_sub(slot_time(key, pace, view).unwrap_or(TASK_TIME_LEAST));
        }
        tasks
    }

    /// Takes the task of a job that is being submitted, if it is the next of its tenant and fewer than `most` are taken.
    pub(super) fn take_new(
        &mut self,
        key: Key,
        most: usize,
        view: &StateMachine,
        now: Time,
    ) -> bool {
        self.follow(view, now);
        let empty = TenantQueue::default();
        let lane = self.lanes.get(&key.0).unwrap_or(&empty);
        let has_room =
            view.tenants.get(key.0).is_some_and(|it| lane.room(it, now, &self.taken) > 0);
        let is_next = lane.old.iter().all(|&(_, job)| self.taken.contains(&(key.0, job, 0)))
            && lane.free.0 == lane.old.len();
        has_room && is_next && self.taken.len() < most && self.taken.insert(key)
    }

    /// Releases a taken task: the state has its lease, or will not get it.
    pub(super) fn settled(&mut self, key: Key) {
        self.taken.remove(&key);
    }

    /// Leased tasks with attempt and worker, except those that are being leased again.
    pub(super) fn leased(&self) -> impl Iterator<Item = (Key, u32, NodeInstance)> + '_ {
        let settled = self.leased.iter().filter(|(key, _)| !self.taken.contains(key));
        settled.map(|(&key, &(attempt, worker))| (key, attempt, worker))
    }

    /// Takes a leased task, to lease it again.
    pub(super) fn retake(&mut self, key: Key) {
        self.taken.insert(key);
    }

    /// Whether a task is leased, as of the last [`Self::follow`].
    pub(super) fn is_leased(&self, key: &Key) -> bool {
        self.leased.contains_key(key)
    }

    /// Tasks that could be taken now. This is an estimate, which saves a look at each task.
    pub(super) fn waiting(&self, view: &StateMachine, now: Time) -> ShardBacklog {
        let mut waiting = ShardBacklog::default();
        for (&id, lane) in &self.lanes {
            let Some(tenant) = view.tenants.get(id) else { continue };
            let tasks = lane.takes(tenant, now, &self.taken);
            if tasks > 0 {
                let (all, documents) = lane.free;
                waiting.tasks += tasks as u32;
                waiting.documents += documents * tasks as u64 / all.max(1) as u64;
                waiting.weight += tenant.weight();
            }
        }
        for id in self.offers.tenants() {
            let tenant = view.tenants.get(id);
            let (tasks, documents) =
                self.offers.waiting(id, tenant.map_or(usize::MAX, running_max));
            waiting.tasks += tasks;
            waiting.documents += documents;
            if tasks > 0 && self.ready(id).0 == 0 {
                waiting.weight += tenant.map_or(1, Tenant::weight);
            }
        }
        waiting
    }

    /// Running tasks of a tenant.
    pub(super) fn running(&self, tenant: TenantId) -> usize {
        self.lanes.get(&tenant).map_or(0, |lane| lane.leased)
    }

    /// Tasks of a tenant that may run now, and their documents. Taken tasks are included until the state has their
    /// leases.
    pub(super) fn ready(&self, tenant: TenantId) -> (usize, u64) {
        self.lanes.get(&tenant).map_or((0, 0), |lane| lane.free)
    }

    /// Updates the entries of a job.
    fn place(&mut self, name: Name, view: &StateMachine, now: Time) {
        self.displace(name);
        let job = view.jobs.get_open(name.0, name.1);
        let Some(job) = job else { return };
        let mut position = JobPosition::default();
        for (number, task) in (0..).zip(&job.tasks) {
            if let TaskState::Leased(worker) = task.state {
                self.leased.insert((name.0, name.1, number), (task.attempt, worker));
                position.leased.push(number);
                position.fetching += usize::from(job.lifecycle.profile().kind.fetches());
            }
        }
        if !position.leased.is_empty() {
            let lane = self.lanes.entry(name.0).or_default();
            lane.leased += position.leased.len();
            lane.fetching += position.fetching;
        }
        position.free = free(job, now);
        if position.free.0 > 0 {
            let (priority, since) = (job.priority(), job.ready_at());
            let lane = self.lanes.entry(name.0).or_default();
            lane.urgent.insert((Reverse(priority), since, name.1));
            lane.old.insert((since, name.1));
            lane.free.0 += position.free.0;
            lane.free.1 += position.free.1;
            position.ready = Some((priority, since));
        }
        if let Some(at) = starts(job).filter(|at| *at > now).min() {
            self.later.insert((at, name));
            position.later = Some(at);
        }
        self.positions.insert(name, position);
    }

    fn displace(&mut self, name: Name) {
        let Some(position) = self.positions.remove(&name) else { return };
        if let Some(at) = position.later {
            self.later.remove(&(at, name));
        }
        for &number in &position.leased {
            self.leased.remove(&(name.0, name.1, number));
        }
        let Some(lane) = self.lanes.get_mut(&name.0) else { return };
        lane.leased -= position.leased.len();
        lane.fetching -= position.fetching;
        lane.free.0 -= position.free.0;
        lane.free.1 -= position.free.1;
        if let Some((priority, since)) = position.ready {
            lane.urgent.remove(&(Reverse(priority), since, name.1));
            lane.old.remove(&(since, name.1));
        }
        if lane.old.is_empty() && lane.leased == 0 {
            self.lanes.remove(&name.0);
        }
    }
}

impl TenantQueue {
    /// Number of tasks that the tenant may run in addition to its running ones.
    fn room(&self, tenant: &Tenant, now: Time, taken: &BTreeSet<Key>) -> usize {
        use tenants::Status::{Active, Trial};
        if !matches!(tenant.status(now), Active | Trial) {
            return 0;
        }
        running_max(tenant).saturating_sub(self.leased + taken_of(tenant.id, taken).count())
    }

    /// Number of tasks that could be taken now.
    fn takes(&self, tenant: &Tenant, now: Time, taken: &BTreeSet<Key>) -> usize {
        let free = self.free.0.saturating_sub(taken_of(tenant.id, taken).count());
        free.min(self.room(tenant, now, taken))
    }

    /// The next task of the tenant, and its number of documents.
    fn next(
        &mut self,
        tenant: &Tenant,
        look: StateAt<'_>,
        taken: &BTreeSet<Key>,
    ) -> Option<(Key, u32)> {
        if self.room(tenant, look.now, taken) == 0 {
            return None;
        }
        let fetches = |id: JobId| {
            let job = look.view.jobs.get_open(tenant.id, id);
            job.is_some_and(|job| job.lifecycle.profile().kind.fetches())
        };
        let fetching =
            || self.fetching + taken_of(tenant.id, taken).filter(|key| fetches(key.1)).count();
        let has_room = |&job: &JobId| !fetches(job) || fetching() < FETCHING_MAX;
        let urgent = self.urgent.iter().map(|&(_, _, job)| job).filter(has_room);
        let found = if self.count % AGED == AGED - 1 {
            free_task(tenant.id, self.old.iter().map(|&(_, job)| job).filter(has_room), look, taken)
        } else {
            free_task(tenant.id, urgent, look, taken)
        };
        self.count = self.count.wrapping_add(u32::from(found.is_some()));
        found
    }
}

/// The limit of the plan. It holds for the tasks of jobs, and again for those of derived work.
fn running_max(tenant: &Tenant) -> usize {
    tenant.limits().max_running.and_then(|most| most.try_into().ok()).unwrap_or(usize::MAX)
}

/// The time for which a task occupies a slot, if it is known to be less than that of a task of a large job.
fn slot_time((tenant, job, task): Key, pace: Duration, view: &StateMachine) -> Option<Duration> {
    let job = view.jobs.get_open(tenant, job)?;
    let task = job.tasks.get(task as usize)?;
    let documents = task.documents.max((task.input.bytes / DOCUMENT_BYTES) as u32);
    let is_built_in =
        job.lifecycle.profile().kind == JobType::Scan && job.lifecycle.spec.model.is_none();
    let time = pace.saturating_mul(documents).max(TASK_TIME_LEAST / SLOT_TASKS_MAX);
    (is_built_in && time < TASK_TIME_LEAST).then_some(time)
}

fn taken_of(tenant: TenantId, taken: &BTreeSet<Key>) -> impl Iterator<Item = &Key> {
    let all = (tenant, JobId(0), 0)..=(tenant, JobId(u128::MAX), u32::MAX);
    taken.range(all)
}

/// The first task that may run, from the first of these jobs that has one.
fn free_task(
    tenant: TenantId,
    jobs: impl Iterator<Item = JobId>,
    look: StateAt<'_>,
    taken: &BTreeSet<Key>,
) -> Option<(Key, u32)> {
    for id in jobs {
        let Some(job) = look.view.jobs.get_open(tenant, id) else { continue };
        if job.lifecycle.deadline.is_some_and(|deadline| deadline <= look.now) {
            continue;
        }
        for (number, task) in (0..).zip(&job.tasks) {
            let key = (tenant, id, number);
            let free = runs_from(job, number, task).is_some_and(|at| at <= look.now);
            if free && !taken.contains(&key) {
                return Some((key, task.documents));
            }
        }
    }
    None
}

/// Times from which the queued tasks of a job may run.
fn starts(job: &Job) -> impl Iterator<Item = Time> + '_ {
    (0..).zip(&job.tasks).filter_map(|(number, task)| runs_from(job, number, task))
}

/// Tasks of a job that may run now, and their documents.
fn free(job: &Job, now: Time) -> (usize, u64) {
    let may_run =
        |(number, task): &(u32, &Task)| runs_from(job, *number, task).is_some_and(|at| at <= now);
    let free = (0..).zip(&job.tasks).filter(may_run);
    free.fold((0, 0), |(tasks, documents), (_, task)| {
        (tasks + 1, documents + u64::from(task.documents))
    })
}

/// Time from which a task may run; `None` if it is not queued or its job is paused or has ended.
fn runs_from(job: &Job, number: u32, task: &Task) -> Option<Time> {
    if task.state != TaskState::Queued || !matches!(job.status, Status::Queued | Status::Running) {
        return None;
    }
    let failed_attempt = job.lifecycle.failed_attempts.get(&number);
    let ready_at = job.ready_at();
    Some(failed_attempt.map_or(ready_at, |failed_attempt| failed_attempt.not_before.max(ready_at)))
}

#[cfg(test)]
mod tests;
