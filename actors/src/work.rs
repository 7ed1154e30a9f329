//! Runs the tasks that are leased to this node. It fetches tasks when there is room for them, runs each once per
//! lease, and offers the result to the owner until the owner accepts or refuses it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base::metrics::metrics;
use base::pepper::Pepper;
use blobs::Blobs;
use fetch::extract::Extractor;
use formats::ocr::Tesseract;
use futures::{StreamExt as _, TryStreamExt as _};
use inference::ModelIdentity;
use protocol::jobs::{Assignment, FailureCause, FailureCode, NodeInstance};
use protocol::peer::{OwnerRequest, OwnerResponse};
use protocol::{GroupId, JobId, TenantId};
use tokio::sync::{Notify, Semaphore};
use tokio::time::Instant;
use tracing::{debug, info, warn};

use self::results::TaskReport;
use crate::cache::{CacheScope, ModelCacheKeys, ResultCache, ScopedCacheKeys, ScoredText};
use crate::indexes::Encoders;
use crate::jobs::eager::LocalWorker;
use crate::jobs::{WorkerLoad, Workers};
use crate::models::Models;
use crate::router::Router;
use crate::slots::{Scanned, SlotError, Slots};
use crate::task_lines;
use crate::texts::Texts;

mod derived;
mod fetch_policy;
mod model;
mod poller;
mod prefetch;
mod results;
pub mod workload;

use prefetch::PrefetchTime;
use workload::Workloads;

/// Tasks on this node at a time, at most, including those whose results no owner has accepted yet.
const TASKS_MAX: usize = 256;
/// Tasks in progress per slot: one computes while another fetches or stores its blob.
const TURNS_PER_SLOT: usize = 2;
/// A task with smaller results gives up its turn before it stores them, so that those of many tasks share a sync.
const SMALL_RESULT_BYTES_MAX: usize = 16 << 10;
/// On a busy node, the results of tasks that are shorter than this are stored at this interval.
const GATHER_INTERVAL: Duration = Duration::from_millis(20);
/// Documents that a slot gets at a time, at most, so that a waiting scan is not delayed by a whole task.
const CHUNK_DOCUMENTS: usize = 8;
/// Longest time for which a chunk should hold an inference slot; slow documents go in smaller chunks. The remaining
/// work of a task is known at the end of each chunk.
const CHUNK_TIME: Duration = Duration::from_millis(100);
/// Chunks of one task at a time. The next one waits at a slot when one is done, and the slots are not idle while
/// another task is fetched or stored.
const CHUNKS_AT_ONCE: usize = 2;
/// Pause before a full slot is tried again.
const SLOT_PAUSE: Duration = Duration::from_millis(5);
/// Interval between two heartbeats to the owners of running tasks.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Identifies a task: its tenant, its job and its number in the job.
type Key = (TenantId, JobId, u32);

/// Runs tasks on this node's inference slots. Clones share the tasks.
#[derive(Clone, Debug)]
pub struct Worker {
    inner: Arc<Inner>,
}

/// The parts of the node that a [`Worker`] uses.
#[derive(Debug)]
pub(crate) struct WorkerDeps {
    pub(crate) me: NodeInstance,
    pub(crate) slots: Slots,
    pub(crate) models: Models,
    pub(crate) extractor: Extractor,
    pub(crate) tesseract: Option<Tesseract>,
    pub(crate) workloads: Workloads,
    pub(crate) blobs: Blobs,
    pub(crate) cache: ResultCache,
    pub(crate) router: Router,
    pub(crate) workers: Workers,
}

#[derive(Debug)]
struct Inner {
    me: NodeInstance,
    slots: Slots,
    models: Models,
    encoders: Encoders,
    blobs: Blobs,
    cache: ResultCache,
    extractor: Extractor,
    tesseract: Option<Tesseract>,
    workloads: Workloads,
    router: Router,
    workers: Workers,
    running: Mutex<BTreeMap<Key, RunningTask>>,
    /// Limits the tasks whose documents may be in memory at a time.
    turns: Semaphore,
    prefetch_time: PrefetchTime,
    /// Notified when the last task has ended.
    emptied: Notify,
}

/// A task on this node.
#[derive(Clone, Copy, Debug)]
struct RunningTask {
    attempt: u32,
    /// Documents that were not given to a slot yet.
    waiting: u32,
    /// Documents without a result.
    left: u32,
    /// The task is done; only the owner has not accepted its result yet.
    is_finished: bool,
    /// Time per document, if the task uses another model than the built-in one.
    pace: Option<Duration>,
}

impl LocalWorker for Worker {
    fn instance(&self) -> NodeInstance {
        self.inner.me
    }

    fn can_start(&self, documents: u32, most: Duration) -> bool {
        let Inner { me, slots, workers, .. } = &*self.inner;
        slots.pace().saturating_mul(documents) < most
            && workers.backlog().waiting().is_empty()
            && workers.last_report(me.node, WorkerLoad::works) == Some(true)
            && self.free_capacity(0) > 0
    }

    fn start_task(&self, task: Assignment) {
        self.accept(task);
    }
}

impl Worker {
    /// Creates the worker and starts to fetch tasks.
    #[must_use]
    pub(crate) fn start(deps: WorkerDeps) -> Self {
        let WorkerDeps {
            me,
            slots,
            models,
            extractor,
            tesseract,
            workloads,
            blobs,
            cache,
            router,
            workers,
        } = deps;
        tesseract.iter().for_each(|_| workers.record_ocr(me));
        let turns = Semaphore::new(TURNS_PER_SLOT * slots.settings().slots.max(1));
        let encoders = Encoders {
            models: models.clone(),
            slots: slots.clone(),
            cache: cache.clone(),
            router: router.clone(),
        };
        let inner = Inner {
            me,
            encoders,
            slots,
            models,
            blobs,
            cache,
            extractor,
            tesseract,
            workloads,
            router,
            workers,
            running: Mutex::default(),
            turns,
            prefetch_time: PrefetchTime::default(),
            emptied: Notify::new(),
        };
        let local_worker = Self { inner: Arc::new(inner) };
        tokio::spawn(local_worker.clone().report());
        tokio::spawn(poller::run(local_worker.clone()));
        local_worker
    }

    /// Starts a task that is leased to this node.
    fn accept(&self, task: Assignment) {
        let key = (task.tenant, task.job, task.task);
        let Assignment { attempt, documents, work, .. } = task;
        let pace = work.model.map(|model| self.inner.models.pace(model));
        let documents = if work.kind.fetches() { 0 } else { documents };
        let held =
            RunningTask { attempt, waiting: documents, left: documents, is_finished: false, pace };
        let local_worker = self.clone();
        self.spawn(key, held, async move { blobs::operation(local_worker.run(task)).await });
    }

    fn spawn(&self, key: Key, held: RunningTask, run: impl Future<Output = ()> + Send + 'static) {
        // An earlier attempt that still runs here ends by itself, and its result is refused.
        self.running().insert(key, held);
        let local_worker = self.clone();
        tokio::spawn(async move {
            base::shares::in_turns(|| Some(key.0), run).await;
            let mut running = local_worker.running();
            if running.get(&key).is_some_and(|it| it.attempt == held.attempt) {
                running.remove(&key);
            }
            if running.is_empty() {
                local_worker.inner.emptied.notify_waiters();
            }
            drop(running);
            local_worker.wake_poller();
        });
    }

    /// The load of this node. Work for other models is converted to documents of the built-in one.
    pub(crate) fn load(&self) -> WorkerLoad {
        let slots = &self.inner.slots;
        let pace = slots.pace().max(Duration::from_micros(1));
        let unscored = |held: &RunningTask| held.pace.unwrap_or(pace) * held.waiting;
        let waiting: Duration = self.running().values().map(unscored).sum();
        WorkerLoad {
            slots: slots.settings().slots.max(1) as u32,
            documents: (waiting + slots.waiting()).div_duration_f64(pace).ceil() as u64,
            document_us: pace.as_micros() as u64,
            ..WorkerLoad::default()
        }
    }

    /// Number of tasks to fetch, beside those that were requested and have not arrived.
    fn free_capacity(&self, asked: usize) -> usize {
        let pace = self.inner.slots.pace();
        let slots = self.inner.slots.settings().slots.max(1);
        let running = self.running();
        let beyond = TASKS_MAX.saturating_sub(running.len() + asked);
        let unmade = running.values().filter(|held| !held.is_finished);
        let left = unmade.map(|held| held.pace.unwrap_or(pace) * held.left);
        fetch_policy::free_capacity(slots, left, asked, self.inner.prefetch_time.time()).min(beyond)
    }

    /// Wakes the poller, because there may be room for more tasks.
    fn wake_poller(&self) {
        self.inner.workers.backlog().wake_worker();
    }

    /// Whether this node has no task.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.running().is_empty()
    }

    /// Returns when this node has no task.
    pub(crate) async fn idle(&self) {
        loop {
            // Registered before the check, so that an end in between is not missed.
            let emptied = self.inner.emptied.notified();
            if self.is_idle() {
                return;
            }
            emptied.await;
        }
    }

    async fn run(&self, task: Assignment) {
        let Some(group) = self.inner.router.group_of(task.tenant) else { return };
        let Assignment { tenant, job, task: number, attempt, .. } = task;
        let report = match self.make(task).await {
            Ok(report) => report,
            Err(TaskError::Unwanted) => {
                info!(%job, task = number, attempt, "task cancelled by its owner");
                return;
            }
            // The node stops. Owners see that, so the task runs elsewhere at once.
            Err(TaskError::Ended) => return,
            Err(TaskError::Failed(error)) => {
                warn!(%job, task = number, attempt, error, "task not run");
                let cause = FailureCause::new(FailureCode::TaskFailed, &error);
                let request = OwnerRequest::FailTask { tenant, job, task: number, attempt, cause };
                TaskReport { request, quarantined: 0 }
            }
        };
        self.change(task, |held| held.is_finished = true);
        self.offer(group, task, report).await;
    }

    /// Runs a task, and returns the request that reports its result.
    async fn make(&self, task: Assignment) -> Result<TaskReport, TaskError> {
        // The semaphore is never closed. Tasks that wait here hold no documents in memory. The extractor has limits of
        // its own, and a slow site must not keep the slots idle.
        let turns = u32::from(!task.work.kind.fetches());
        let turn = self.inner.turns.acquire_many(turns).await.map_err(failed)?;
        let timer = metrics().task_seconds.start_timer();
        let began = Instant::now();
        let documents = task_lines::read(&self.blob(task, task.input).await?).map_err(failed)?;
        self.inner.prefetch_time.read(began.elapsed());
        let workload = self.inner.workloads.of(task.work.kind);
        let workload =
            workload.ok_or_else(|| failed("this node cannot run the type of the job"))?;
        let output = workload.run(self, task, documents).await?;
        timer.observe_duration();
        let _turn =
            (output.lines.len() > SMALL_RESULT_BYTES_MAX || output.next.is_some()).then_some(turn);
        if began.elapsed() < GATHER_INTERVAL && self.inner.turns.available_permits() == 0 {
            let mut ticks = raft::ticks::ticks(GATHER_INTERVAL);
            // All tasks wait for the same tick. The first one is in the past.
            ticks.tick().await;
            ticks.tick().await;
        }
        let quarantined = results::quarantined(task, &output.lines);
        Ok(TaskReport { request: self.completion(task, output).await?, quarantined })
    }

    /// Returns one result per text, from the result cache or from the slots.
    async fn score(&self, task: Assignment, texts: Texts) -> Result<Vec<ScoredText>, TaskError> {
        let Inner { slots, cache, .. } = &*self.inner;
        let names = self.cache_keys(task, slots.identity())?;
        let mut lookup = cache.look_up(&names, texts, slots.pace()).await;
        let hits = lookup.cached().count();
        self.change(task, |held| {
            held.waiting = held.waiting.saturating_sub(hits);
            held.left = held.left.saturating_sub(hits);
        });
        while let Some(missing) = lookup.missing().await {
            lookup.store(self.compute(task, missing).await?);
        }
        Ok(lookup.into_results())
    }

    /// Cache keys for the results of a model that the tenant of a task may use, for the source of its documents.
    fn cache_keys(
        &self,
        task: Assignment,
        identity: &ModelIdentity,
    ) -> Result<ScopedCacheKeys, TaskError> {
        let (pepper, scope) = self.cache_scope(task)?;
        Ok(ModelCacheKeys::new(&pepper, identity).of(scope).for_source(task.work.source))
    }

    fn cache_scope(&self, task: Assignment) -> Result<(Pepper, CacheScope), TaskError> {
        let pepper =
            self.inner.router.pepper().ok_or_else(|| failed("the cluster map is not known"))?;
        Ok((pepper, CacheScope::of(task.tenant, task.shares_cache)))
    }

    async fn compute(&self, task: Assignment, texts: Texts) -> Result<Vec<Scanned>, TaskError> {
        let scans = texts.parts(self.chunk_documents()).map(|texts| async move {
            let documents = texts.len() as u32;
            // From here on the load of the slots includes them.
            if !self.change(task, |held| held.waiting = held.waiting.saturating_sub(documents)) {
                return Err(TaskError::Unwanted);
            }
            let scan = || self.inner.slots.scan(task.tenant, task.work.source, texts.clone());
            let scanned = with_room(scan).await;
            self.change(task, |held| held.left = held.left.saturating_sub(documents));
            scanned
        });
        let scans = futures::stream::iter(scans).buffered(CHUNKS_AT_ONCE);
        let scanned: Vec<Vec<Scanned>> = scans.try_collect().await?;
        Ok(scanned.into_iter().flatten().collect())
    }

    fn chunk_documents(&self) -> usize {
        let pace_us = self.inner.slots.pace().as_micros().max(1);
        let most = CHUNK_TIME.as_micros() / pace_us;
        (most as usize).clamp(1, CHUNK_DOCUMENTS)
    }

    /// Updates the record of a task; `false` if this attempt is no longer wanted.
    fn change(&self, task: Assignment, change: impl FnOnce(&mut RunningTask)) -> bool {
        self.change_held((task.tenant, task.job, task.task), task.attempt, change)
    }

    fn change_held(&self, key: Key, attempt: u32, change: impl FnOnce(&mut RunningTask)) -> bool {
        let mut running = self.running();
        let held = running.get_mut(&key).filter(|held| held.attempt == attempt);
        let wanted = held.map(change).is_some();
        drop(running);
        self.wake_poller();
        wanted
    }

    /// Drops tasks whose results are no longer needed.
    fn stop(&self, tasks: &[(TenantId, JobId, u32, u32)]) {
        let mut running = self.running();
        for &(tenant, job, task, attempt) in tasks {
            let key = (tenant, job, task);
            if running.get(&key).is_some_and(|held| held.attempt == attempt) {
                running.remove(&key);
            }
        }
        self.wake_poller();
    }

    /// Tells every owner which of its tasks run here, so that their leases do not expire.
    async fn report(self) {
        let mut ticks = raft::ticks::ticks(REPORT_INTERVAL);
        loop {
            ticks.tick().await;
            let mut by_group: BTreeMap<GroupId, Vec<_>> = BTreeMap::new();
            for (&(tenant, job, task), &RunningTask { attempt, .. }) in &*self.running() {
                if let Some(group) = self.inner.router.group_of(tenant) {
                    by_group.entry(group).or_default().push((tenant, job, task, attempt));
                }
            }
            for (group, tasks) in by_group {
                let request = OwnerRequest::TaskHeartbeat { worker: self.inner.me, tasks };
                match self.inner.router.request(group, request).await.result {
                    Ok(OwnerResponse::CancelTasks(tasks)) => self.stop(&tasks),
                    Ok(_) => {}
                    Err(error) => debug!(%group, %error, "task heartbeat not sent to owner"),
                }
            }
        }
    }

    fn running(&self) -> std::sync::MutexGuard<'_, BTreeMap<Key, RunningTask>> {
        self.inner.running.lock().unwrap_or_else(|_| std::process::abort())
    }
}

/// Tries again while the queues of the slots are full.
async fn with_room<T, F: Future<Output = Result<T, SlotError>>>(
    attempt: impl Fn() -> F,
) -> Result<T, TaskError> {
    loop {
        match attempt().await {
            Ok(results) => return Ok(results),
            Err(SlotError::Overloaded) => tokio::time::sleep(SLOT_PAUSE).await,
            Err(SlotError::Ended) => return Err(TaskError::Ended),
            Err(error @ SlotError::NoModel(_)) => return Err(failed(error)),
        }
    }
}

/// Why a task has no result.
#[derive(Debug)]
pub enum TaskError {
    /// The task was cancelled, or another attempt has completed it.
    Unwanted,
    /// The slots have ended: the node stops.
    Ended,
    Failed(String),
}

/// The failure of an attempt.
pub fn failed(error: impl std::fmt::Display) -> TaskError {
    TaskError::Failed(error.to_string())
}
