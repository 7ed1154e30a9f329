//! Coordinates the jobs of a shard: leases tasks to workers that poll for them, stores results, and leases a task
//! again when its worker is lost. Durable state is in the log; the state here can be rebuilt from it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::join_all;
use protocol::jobs::{self, Assignment, Command, FailureCause, FailureCode, Job, NodeInstance};
use protocol::peer::{BlobProposal, OwnerRequest, OwnerResponse, QueueView, ShardBacklog};
use protocol::tenants::Status;
use protocol::versions::ProtocolRange;
use protocol::{JobId, Reply, TenantId, Time, derived};
use ractor::{Actor, ActorProcessingErr, ActorRef};
use raft::state_machine::StateMachine;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::{debug, info};

use crate::bounded::{BoundedMessage, BoundedRef, MailboxPermit};
use crate::owned_shard::OwnedShard;
use crate::owner_request::{OwnerResult, PendingRequest, send};

pub(crate) mod answers;
pub(crate) mod backlog;
pub(crate) mod eager;
mod fair_queue;
mod offers;
mod queue;
mod shed;
pub(crate) mod size;
mod waits;
mod wake;
pub(crate) mod workers;

use eager::LocalWorker;
use queue::{Queue, TAKEN_MAX};
pub use size::{is_too_long, task_documents};
use waits::WaitTimes;
pub(crate) use wake::watch;
pub use workers::{WorkerLoad, WorkerState, Workers};

/// A lease expires when its worker has not reported the task for this long.
const LEASE_TIMEOUT: Duration = Duration::from_secs(10);
/// Time in which workers tell a new owner which tasks they run.
const GRACE: Duration = Duration::from_secs(3);
/// Pause before a task is leased again whose worker did not receive it.
const PAUSE: Duration = Duration::from_secs(1);
/// Least work that is worth a lease. A job is not divided into shorter tasks, and a poll gets those of several small
/// jobs for one slot.
const TASK_TIME_LEAST: Duration = Duration::from_millis(50);
/// Interval at which the coordinator reads the state while jobs are open.
const INTERVAL: Duration = Duration::from_millis(100);

/// Identifies a task: its tenant, its job and its number in the job.
type Key = (TenantId, JobId, u32);

/// Messages to the coordinator.
#[derive(Debug)]
pub(crate) enum Message {
    Request(PendingRequest),
    /// The state may have changed: look for tasks to lease.
    Wake,
    /// Results of the leases that were proposed for a worker.
    Leased(NodeInstance, Vec<(Key, OwnerResult)>, WaitingWorker),
    /// The submission of a job whose only task the worker of this node could run now.
    SubmitSmall(Key, Box<BlobProposal>, oneshot::Sender<OwnerResult>),
    /// The result of the lease that was proposed with such a submission.
    LeasedHere(Key, Box<OwnerResult>),
    /// The failed attempt of a lost worker was proposed; the state shows the result.
    AttemptFailed(Key),
    /// Like [`Self::Wake`], at intervals while there is derived work.
    CheckOffers,
}

/// A worker that waits for tasks.
#[derive(Debug)]
pub(crate) struct WaitingWorker {
    reply: oneshot::Sender<OwnerResult>,
    /// Backlog of the shard without the tasks that the worker gets.
    backlog: ShardBacklog,
    derived: Vec<(derived::Lease, derived::Task)>,
    /// Mailbox place of the poll, held until it is answered.
    _permit: MailboxPermit,
}

impl WaitingWorker {
    /// Returns whether the worker still waited.
    fn answer(self, tasks: Vec<Assignment>) -> bool {
        let answer = match self.derived.is_empty() {
            true => OwnerResponse::Tasks(tasks, self.backlog),
            false => OwnerResponse::TasksAndDerived(tasks, self.derived, self.backlog),
        };
        self.reply.send(Ok(answer)).is_ok()
    }
}

/// Coordinates the jobs of one shard that this node owns.
pub(crate) struct JobCoordinatorActor;

/// The coordinator's view of the leased and the queued tasks.
pub(crate) struct State {
    me: ActorRef<BoundedMessage<Message>>,
    owned: Arc<OwnedShard>,
    workers: Workers,
    local_worker: Arc<dyn LocalWorker>,
    leases: BTreeMap<Key, Lease>,
    queue: Queue,
    /// Tasks of lost workers, to be leased before all others.
    orphaned: VecDeque<Key>,
    waits: WaitTimes,
    /// A [`Message::CheckOffers`] is on its way.
    checks_offers: bool,
}

/// The assignment of a task to a worker for one attempt.
#[derive(Clone, Copy, Debug)]
struct Lease {
    attempt: u32,
    worker: NodeInstance,
    /// Time at which the lease expires.
    until: Instant,
}

impl Actor for JobCoordinatorActor {
    type Msg = BoundedMessage<Message>;
    type State = State;
    type Arguments = (Arc<OwnedShard>, Workers, Arc<dyn LocalWorker>);

    async fn pre_start(
        &self,
        me: ActorRef<Self::Msg>,
        (owned, workers, local_worker): Self::Arguments,
    ) -> Result<State, ActorProcessingErr> {
        let leases = BTreeMap::new();
        let (queue, orphaned, waits) = (Queue::default(), VecDeque::new(), WaitTimes::default());
        Ok(State {
            me,
            owned,
            workers,
            local_worker,
            leases,
            queue,
            orphaned,
            waits,
            checks_offers: false,
        })
    }

    async fn handle(
        &self,
        _: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        let (message, permit) = message.open();
        match message {
            Message::Wake => state.follow_state(),
            Message::Leased(worker, answers, asker) => {
                let tasks = state.leased(worker, answers);
                if !asker.answer(tasks.clone()) {
                    tasks.iter().for_each(|task| state.expire(task));
                }
            }
            Message::SubmitSmall(key, submission, reply) => {
                state.submit_and_lease(key, submission, reply, permit)
            }
            Message::LeasedHere(key, answered) => state.leased_here(key, *answered),
            Message::AttemptFailed(key) => state.settled(&[key]),
            Message::CheckOffers => {
                state.checks_offers = false;
                state.check_offers();
            }
            Message::Request(request) => state.request(request, permit),
        }
        Ok(())
    }
}

impl State {
    fn request(&mut self, request: PendingRequest, permit: MailboxPermit) {
        let PendingRequest { request: owner_request, reply } = request;
        if let OwnerRequest::TaskHeartbeat { worker, tasks } = &owner_request {
            self.note_running(*worker, tasks);
            let (mut unwanted, of_jobs): (Vec<_>, Vec<_>) =
                tasks.iter().partition(|it| it.1 == derived::JOB);
            let offers = &mut self.queue.offers;
            unwanted.retain(|&(tenant, _, number, attempt)| {
                !offers.renew(derived::Lease { tenant, number, attempt })
            });
            unwanted.extend(answers::unwanted(&self.owned.group.view(), &of_jobs));
            let answer = if unwanted.is_empty() {
                OwnerResponse::Acknowledged
            } else {
                OwnerResponse::CancelTasks(unwanted)
            };
            return send(reply, Ok(answer));
        }
        if let OwnerRequest::Derive(task) = owner_request {
            self.queue.offers.add(*task, reply);
            return self.check_offers();
        }
        if let OwnerRequest::CompleteDerived(lease, results) = owner_request {
            self.queue.offers.complete(lease, results);
            return send(reply, Ok(OwnerResponse::Acknowledged));
        }
        if let OwnerRequest::PollTasks { worker, tasks } = owner_request {
            let (backlog, derived) = Default::default();
            let asker = WaitingWorker { reply, backlog, derived, _permit: permit };
            return self.lease_tasks(worker, tasks, asker);
        }
        if let OwnerRequest::CompleteTask { tenant, job, task, .. }
        | OwnerRequest::FailTask { tenant, job, task, .. } = &owner_request
        {
            self.leases.remove(&(*tenant, *job, *task));
        }
        let known = if let OwnerRequest::Queue(tenant) = &owner_request {
            Some(self.known_of(*tenant))
        } else {
            None
        };
        let owned = Arc::clone(&self.owned);
        tokio::spawn(async move {
            let answered = match (&owner_request, known) {
                (OwnerRequest::Queue(tenant), Some(known)) => {
                    answers::queue(&owned, *tenant, known).await
                }
                _ => answers::answer(&owned, owner_request).await,
            };
            send(reply, answered);
            drop(permit);
        });
    }

    /// Publishes the derived work and ends that of lost workers, again and again until there is none.
    fn check_offers(&mut self) {
        self.queue.offers.expire(|worker| self.workers.is_alive(worker));
        let waiting = self.waiting(&self.owned.group.view(), self.owned.clock.now());
        self.workers.backlog().set(self.owned.group.id(), waiting);
        if !self.queue.offers.is_empty() && !std::mem::replace(&mut self.checks_offers, true) {
            self.later(tokio::time::sleep(INTERVAL).map(|()| Some(Message::CheckOffers)));
        }
    }

    /// Follows the state: updates the queue, finds the tasks of lost workers, and publishes the backlog.
    fn follow_state(&mut self) {
        let owned = Arc::clone(&self.owned);
        let view = owned.group.view();
        let now = owned.clock.now();
        self.queue.follow(&view, now);
        self.orphaned = self.lost(&view, now);
        let waiting = self.waiting(&view, now);
        self.workers.backlog().set(owned.group.id(), waiting);
    }

    /// Backlog of the shard, including the tasks of lost workers.
    fn waiting(&self, view: &StateMachine, now: Time) -> ShardBacklog {
        let documents = |&(tenant, job, task): &Key| {
            let job = view.jobs.get_open(tenant, job);
            job.and_then(|job| job.tasks.get(task as usize)).map_or(0, |task| task.documents)
        };
        let mut waiting = self.queue.waiting(view, now);
        waiting.tasks += self.orphaned.len() as u32;
        waiting.documents += self.orphaned.iter().map(documents).map(u64::from).sum::<u64>();
        if !self.orphaned.is_empty() {
            waiting.weight = waiting.weight.max(1);
        }
        waiting
    }

    /// Leases tasks for the free slots of a worker. Tasks of lost workers come first.
    fn lease_tasks(&mut self, worker: NodeInstance, slots: u32, asker: WaitingWorker) {
        // A task that is leased to a worker that counts as lost would be leased again at once.
        let most = if self.workers.is_alive(worker) { (slots as usize).min(TAKEN_MAX) } else { 0 };
        let pace = self.workers.last_report(worker.node, |load| load.document_us);
        let pace = pace.map_or(Duration::MAX, Duration::from_micros);
        self.queue.offers.skips_ocr = !self.workers.has_ocr(worker);
        let (mut keys, backlog) = self.next(most, pace);
        if keys.is_empty() && self.queue.offers.skips_ocr && self.queue.offers.has_ocr() {
            // The pages stay in the backlog for other workers, so this one would ask again at once.
            return self.later(tokio::time::sleep(INTERVAL).map(|()| {
                asker.answer(Vec::new());
                None
            }));
        }
        self.workers.backlog().set(self.owned.group.id(), backlog);
        let asker = WaitingWorker { backlog, derived: self.queue.offers.lease(worker), ..asker };
        keys.retain(|key| key.1 != derived::JOB);
        if keys.is_empty() {
            asker.answer(Vec::new());
            return;
        }
        let owned = Arc::clone(&self.owned);
        self.later(async move {
            // Proposed together, so that they share a sync of the log.
            let leases = keys.into_iter().map(async |key| (key, lease(&owned, key, worker).await));
            Some(Message::Leased(worker, join_all(leases).await, asker))
        });
    }

    /// Takes tasks for up to `most` slots; returns them and the remaining backlog.
    fn next(&mut self, most: usize, pace: Duration) -> (Vec<Key>, ShardBacklog) {
        let owned = Arc::clone(&self.owned);
        let view = owned.group.view();
        let now = owned.clock.now();
        let lost = most.min(self.orphaned.len());
        let mut keys: Vec<Key> = self.orphaned.drain(..lost).collect();
        keys.iter().for_each(|&key| self.queue.retake(key));
        for key in self.queue.take(most - lost, pace, &view, now) {
            self.note_wait(&view, key, now);
            keys.push(key);
        }
        // The backlog is an estimate. A worker that got less than it asked for must not poll again at once.
        let over = keys.len() < most;
        let left = if over { ShardBacklog::default() } else { self.waiting(&view, now) };
        (keys, left)
    }

    fn note_wait(&mut self, view: &StateMachine, (tenant, job, task): Key, now: Time) {
        let plan = view.tenants.get(tenant).map(|tenant| tenant.plan.name());
        let job = view.jobs.get_open(tenant, job);
        let first = |job: &&Job| job.tasks.get(task as usize).is_some_and(|task| task.attempt == 0);
        if let (Some(plan), Some(job)) = (plan, job.filter(first)) {
            self.waits.record(tenant, plan, now.ms_since(job.ready_at()));
        }
    }

    /// The part of a tenant's queue that only the coordinator knows, not the replicas.
    fn known_of(&self, tenant: TenantId) -> QueueView {
        QueueView {
            running: self.queue.running(tenant) as u64,
            tasks: self.queue.ready(tenant).0 as u64,
            wait_p50_ms: self.waits.percentile(tenant, 50),
            wait_p95_ms: self.waits.percentile(tenant, 95),
            ..QueueView::default()
        }
    }

    /// Tasks of lost workers that are leased again at once. For the others it records a failed attempt.
    fn lost(&mut self, view: &StateMachine, now: Time) -> VecDeque<Key> {
        let queue = &self.queue;
        self.leases.retain(|key, _| queue.is_leased(key));
        let leased: Vec<_> = self.queue.leased().collect();
        let mut lost = Vec::new();
        for (key, attempt, worker) in leased {
            if may_run(view, key, now) && self.is_lost(key, attempt, worker) {
                lost.push((key, attempt, worker));
            }
        }
        let has_backoff = self.owned.supports_protocol(ProtocolRange::JOB_LIFECYCLE);
        let has_more = |(tenant, job, _): Key| {
            view.jobs.get_open(tenant, job).is_some_and(|job| job.lifecycle.spec.attempts_max > 1)
        };
        // A task that has lost several workers may be the cause, so it is retried only after a backoff.
        let (again, suspect): (Vec<_>, Vec<_>) = lost
            .into_iter()
            .partition(|&(key, attempt, _)| !has_backoff || attempt == 1 && has_more(key));
        for (key, attempt, worker) in suspect {
            self.fail(key, attempt, worker);
        }
        again.into_iter().map(|(key, ..)| key).collect()
    }

    /// Records a failed attempt of a task whose worker is lost.
    fn fail(&mut self, key: Key, attempt: u32, worker: NodeInstance) {
        self.queue.retake(key);
        let owned = Arc::clone(&self.owned);
        let (tenant, job, task) = key;
        let cause = FailureCause::new(
            FailureCode::WorkerLost,
            &format!("{} does not report the task any more", worker.node),
        );
        self.later(async move {
            // The state shows the result.
            let _ = answers::fail(&owned, (tenant, job, task, attempt), cause).await;
            Some(Message::AttemptFailed(key))
        });
    }

    fn is_lost(&mut self, key: Key, attempt: u32, worker: NodeInstance) -> bool {
        if !self.workers.is_alive(worker) {
            return true;
        }
        let until = Instant::now() + GRACE;
        // A new owner does not know the lease yet.
        let lease = self.leases.entry(key).or_insert(Lease { attempt, worker, until });
        if lease.attempt < attempt {
            *lease = Lease { attempt, worker, until };
        }
        Instant::now() >= lease.until
    }

    fn leased(
        &mut self,
        worker: NodeInstance,
        answers: Vec<(Key, OwnerResult)>,
    ) -> Vec<Assignment> {
        self.settled(&answers.iter().map(|(key, _)| *key).collect::<Vec<_>>());
        let mut tasks = Vec::new();
        for (key, answered) in answers {
            // A lease can end the job, when the task has no attempts left.
            answers::note_end_of(&self.owned, key.0, key.1, &answered);
            let Ok(OwnerResponse::Applied(applied)) = answered else { continue };
            let Ok(Reply::Leased(task)) = applied.outcome else { continue };
            debug!(job = %task.job, task = task.task, attempt = task.attempt, node = %worker.node, "task leased");
            let until = Instant::now() + LEASE_TIMEOUT;
            self.leases.insert(key, Lease { attempt: task.attempt, worker, until });
            tasks.push(task);
        }
        tasks
    }

    /// Releases taken tasks after their proposals were answered. The queue follows the state first: otherwise a task
    /// would be neither taken nor leased for a moment, and its tenant could run one task more than its limit.
    fn settled(&mut self, keys: &[Key]) {
        let owned = Arc::clone(&self.owned);
        self.queue.follow(&owned.group.view(), owned.clock.now());
        keys.iter().for_each(|&key| self.queue.settled(key));
    }

    /// Runs `work` in the background and sends the resulting message to this actor.
    fn later(&self, work: impl Future<Output = Option<Message>> + Send + 'static) {
        let me = BoundedRef::new(self.me.clone(), usize::MAX);
        tokio::spawn(async move {
            if let Some(message) = work.await
                && me.try_send(message).is_err()
            {
                debug!("ownership ended meanwhile");
            }
        });
    }

    fn expire(&mut self, task: &Assignment) {
        let key = (task.tenant, task.job, task.task);
        if let Some(lease) = self.leases.get_mut(&key).filter(|lease| lease.attempt == task.attempt)
        {
            info!(job = %task.job, task = task.task, node = %lease.worker.node, "task not taken");
            // The pause saves attempts: each lease counts as one, and a node in trouble stays so for a moment.
            lease.until = Instant::now() + PAUSE;
        }
    }

    fn note_running(&mut self, worker: NodeInstance, tasks: &[(TenantId, JobId, u32, u32)]) {
        let until = Instant::now() + LEASE_TIMEOUT;
        for &(tenant, job, task, attempt) in tasks {
            if let Some(lease) = self.leases.get_mut(&(tenant, job, task))
                && lease.worker == worker
                && lease.attempt == attempt
            {
                lease.until = until;
            }
        }
    }
}

/// Proposes a lease of a task. It gets a new attempt number, so results of older attempts are rejected.
async fn lease(owned: &OwnedShard, (tenant, job, task): Key, worker: NodeInstance) -> OwnerResult {
    let command = Command::Lease { job, task, worker };
    owned.propose(protocol::Command::Job(tenant, command)).await
}

/// Whether a leased task may be leased again.
fn may_run(view: &StateMachine, (tenant, job, _): Key, now: Time) -> bool {
    let status = view.tenants.get(tenant).map(|tenant| tenant.status(now));
    let works = matches!(status, Some(Status::Active | Status::Trial));
    let job = view.jobs.get_open(tenant, job);
    works
        && job.is_some_and(|job| {
            job.status != jobs::Status::Paused && job.lifecycle.deadline.is_none_or(|at| now < at)
        })
}
