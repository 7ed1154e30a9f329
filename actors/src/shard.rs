//! The actors of one shard on the node that owns it, and their mailboxes.

use std::sync::Arc;
use std::time::Duration;

use base::shares::{Permit, Pool};
use base::trace;
use futures::future::BoxFuture;
use protocol::owner::Owner;
use protocol::peer::{OwnerRequest, OwnerResponse};
use protocol::{GroupId, TenantId};
use ractor::{Actor, ActorProcessingErr, ActorRef, SupervisionEvent};
use raft::Group;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tracing::{error, info};

use crate::bounded::{BoundedRef, MailboxPermit, NoMessage, Places, TrySendError};
use crate::documents::DocumentStore;
use crate::indexes::Indexes;
use crate::jobs::{self, JobCoordinatorActor, Workers};
use crate::key_cache::KeyCache;
use crate::limits::{self, RateLimitActor, RateLimits, fit};
use crate::outbox::Outbox;
use crate::owned_shard::{OwnedShard, invalidation_of};
use crate::owner_request::{OwnerError, OwnerResult, PendingRequest, send};
use crate::router::{LocalOwner, Router};
use crate::tenants::{self, TenantActor, Tenants};
use crate::timers;
use crate::work::Worker;

/// Requests of one shard that wait or are being replicated, per actor, at most.
const REQUESTS_MAX: usize = 2048;
/// The proposals, changes of documents and searches of one tenant among them.
const TENANT_REQUESTS_MAX: usize = 1536;

/// The mailboxes of a shard that this node owns.
struct Mailboxes {
    group: GroupId,
    owned: Arc<OwnedShard>,
    tenants: Tenants,
    /// Places of all requests that are not about limits or jobs.
    tenant_places: Places,
    shares: Pool,
    limits: RateLimits,
    limit_places: Places,
    jobs: BoundedRef<jobs::Message>,
    local_worker: Worker,
    documents: DocumentStore,
    indexes: Arc<Indexes>,
}

impl LocalOwner for Mailboxes {
    fn request<'a>(&'a self, request: &'a OwnerRequest) -> BoxFuture<'a, OwnerResult> {
        Box::pin(async move {
            if let OwnerRequest::Admit(tenant, demand) = request {
                let _place = self.reserve(&self.tenant_places)?;
                let response = crate::admission::decide(&self.owned, *tenant, demand).await?;
                if let OwnerResponse::Admitted(room) = response {
                    // The node that asks may have no replica, and then its own disk says nothing.
                    let fits = self.documents.blobs.check_share(*tenant, room, demand.bytes);
                    fits.map_err(|busy| OwnerError::busy(self.group, busy))?;
                }
                return Ok(response);
            }
            if let Some(answered) = self.propose(request).await {
                return answered;
            }
            let (reply, answered) = oneshot::channel();
            let _share;
            if let OwnerRequest::ProposeWithBlobs(proposal) = request {
                _share = self.share(proposal.command.tenant().unwrap_or(TenantId::CLUSTER))?;
                let Some(key) = jobs::eager::task_for(&self.local_worker, &proposal.command) else {
                    let _place = self.reserve(&self.tenant_places)?;
                    return jobs::answers::propose_with_blobs(&self.owned, proposal).await;
                };
                self.send_to_jobs(jobs::Message::SubmitSmall(key, proposal.clone(), reply))?;
            } else {
                self.deliver(PendingRequest { request: request.clone(), reply })?;
            }
            // The actor is killed when this node loses the group. A change that it had begun may still be committed.
            answered.await.unwrap_or_else(|_| Err(OwnerError::response_lost(self.group, request)))
        })
    }

    fn depth(&self) -> usize {
        self.tenant_places.taken() + self.limit_places.taken() + self.jobs.depth()
    }
}

impl Mailboxes {
    /// Proposes a command that needs no actor, because it needs no order and no work after the commit. `None` for any
    /// other request. It runs in the task of the caller, because a task of its own would cost more than the proposal.
    async fn propose(&self, request: &OwnerRequest) -> Option<OwnerResult> {
        let OwnerRequest::Propose { command, idempotency, request_info } = request else {
            return None;
        };
        if command.job().is_some() || invalidation_of(command).is_some() {
            return None;
        }
        let _share = match self.share(command.tenant().unwrap_or(TenantId::CLUSTER)) {
            Ok(share) => share,
            Err(error) => return Some(Err(error)),
        };
        let Some(_place) = self.tenant_places.reserve() else {
            return Some(Err(OwnerError::Overloaded { group: self.group }));
        };
        match fit::refuse(&self.owned, command, idempotency.as_ref()).await {
            Ok(None) => {}
            Ok(Some(refusal)) => return Some(Ok(OwnerResponse::Refused(refusal))),
            Err(error) => return Some(Err(error)),
        }
        let proposed =
            self.owned.propose_idempotent(command, idempotency.as_ref(), request_info.as_deref());
        Some(trace::span("propose", || [], proposed).await)
    }

    /// Answers a request in a task of its own, which counts towards the share of the tenant.
    fn spawn(
        &self,
        tenant: TenantId,
        work: impl Future<Output = OwnerResult> + Send + 'static,
        request: PendingRequest,
    ) -> Result<(), OwnerError> {
        let share = self.share(tenant)?;
        let place = self.reserve(&self.tenant_places)?;
        tokio::spawn(async move {
            request.answer(work.await);
            drop(place);
            drop(share);
        });
        Ok(())
    }

    fn deliver_to_tenants(&self, pending: PendingRequest) -> Result<(), OwnerError> {
        let place = self.reserve(&self.tenant_places)?;
        let owned = Arc::clone(&self.owned);
        let tenants = self.tenants.clone();
        tokio::spawn(async move {
            send(pending.reply, tenants::requests::answer(&owned, &tenants, pending.request).await);
            drop(place);
        });
        Ok(())
    }

    fn deliver_to_limits(&self, pending: PendingRequest) -> Result<(), OwnerError> {
        let place = self.reserve(&self.limit_places)?;
        let owned = Arc::clone(&self.owned);
        let limits = self.limits.clone();
        tokio::spawn(async move {
            send(pending.reply, limits::requests::answer(&owned, &limits, pending.request).await);
            drop(place);
        });
        Ok(())
    }

    fn deliver_to_jobs(&self, pending: PendingRequest) -> Result<(), OwnerError> {
        self.send_to_jobs(jobs::Message::Request(pending))
    }

    fn send_to_jobs(&self, message: jobs::Message) -> Result<(), OwnerError> {
        let group = self.group;
        self.jobs.try_send(message).map_err(|error| match error {
            TrySendError::Overloaded { .. } => OwnerError::Overloaded { group },
            TrySendError::Stopped => OwnerError::NotOwner { group, leader: None },
        })
    }

    fn reserve(&self, places: &Places) -> Result<MailboxPermit, OwnerError> {
        places.reserve().ok_or(OwnerError::Overloaded { group: self.group })
    }

    fn share(&self, tenant: TenantId) -> Result<Permit, OwnerError> {
        self.shares.try_take(tenant, 1).map_err(|busy| OwnerError::busy(self.group, busy))
    }

    /// Passes a request to the part of the shard that answers it.
    fn deliver(&self, request: PendingRequest) -> Result<(), OwnerError> {
        match &request.request {
            OwnerRequest::ChangeDocuments(tenant, change) => {
                let owned = Arc::clone(&self.owned);
                let changed = self.documents.clone().change(owned, *tenant, (**change).clone());
                self.spawn(*tenant, changed, request)
            }
            OwnerRequest::Search(tenant, search) => {
                let group = self.owned.group.clone();
                let found = Arc::clone(&self.indexes).answer(group, *tenant, (**search).clone());
                self.spawn(*tenant, found, request)
            }
            OwnerRequest::Limits { .. }
            | OwnerRequest::Lease { .. }
            | OwnerRequest::CloseLease { .. }
            | OwnerRequest::AcquireQuota { .. } => self.deliver_to_limits(request),
            OwnerRequest::Propose { .. } if request.is_of_jobs() => self.deliver_to_jobs(request),
            OwnerRequest::Job(..)
            | OwnerRequest::Jobs { .. }
            | OwnerRequest::FindJobs { .. }
            | OwnerRequest::FindJobsByDetails { .. }
            | OwnerRequest::Queue(_)
            | OwnerRequest::JobEvents(..)
            | OwnerRequest::CompleteTask { .. }
            | OwnerRequest::Derive(_)
            | OwnerRequest::CompleteDerived(..)
            | OwnerRequest::ProposeWithBlobs(_)
            | OwnerRequest::FailTask { .. }
            | OwnerRequest::TaskHeartbeat { .. }
            | OwnerRequest::PollTasks { .. } => self.deliver_to_jobs(request),
            OwnerRequest::LookUpKey { .. }
            | OwnerRequest::LookUpSession { .. }
            | OwnerRequest::Admit(..)
            | OwnerRequest::Propose { .. }
            | OwnerRequest::Tenant(_)
            | OwnerRequest::Tenants { .. }
            | OwnerRequest::Key(..)
            | OwnerRequest::Keys { .. }
            | OwnerRequest::KeysWithUse { .. }
            | OwnerRequest::Audit(_)
            | OwnerRequest::FindAudit(..)
            | OwnerRequest::FindTenants(_)
            | OwnerRequest::Record(..)
            | OwnerRequest::Records(..)
            | OwnerRequest::Outbox(..)
            | OwnerRequest::UsageDays(_)
            | OwnerRequest::Billing(..)
            | OwnerRequest::Feed(..)
            | OwnerRequest::FeedEnds(_)
            | OwnerRequest::Measures(..)
            | OwnerRequest::Usage { .. } => self.deliver_to_tenants(request),
        }
    }
}

/// The services of the node that the actors of every shard use.
#[derive(Clone, Debug)]
pub(crate) struct ShardDeps {
    pub(crate) router: Router,
    pub(crate) workers: Workers,
    pub(crate) local_worker: Worker,
    pub(crate) key_cache: KeyCache,
    pub(crate) outbox: Outbox,
    pub(crate) documents: DocumentStore,
    pub(crate) indexes: Arc<Indexes>,
}

/// Why the actors of a shard start.
#[derive(Clone, Copy, Debug)]
pub(crate) enum StartCause {
    NewEpoch,
    /// Earlier actors of the same epoch failed.
    Restart,
}

/// Arguments for the actors of a shard.
#[derive(Debug)]
pub(crate) struct Start {
    pub(crate) group: Group,
    pub(crate) owner: Owner,
    pub(crate) cause: StartCause,
    pub(crate) deps: ShardDeps,
}

/// Supervises the actors of one shard. When one fails, all end, because they share an epoch. The next ones start from
/// the applied state.
pub(crate) struct ShardSupervisor;

/// State of the [`ShardSupervisor`].
pub(crate) struct State {
    group: GroupId,
    /// The background tasks of the shard, which end when the state is dropped.
    _tasks: JoinSet<()>,
}

impl Actor for ShardSupervisor {
    type Msg = NoMessage;
    type State = State;
    type Arguments = Start;

    async fn pre_start(
        &self,
        me: ActorRef<NoMessage>,
        start: Start,
    ) -> Result<State, ActorProcessingErr> {
        let Start { group, owner, cause, deps } = start;
        let owned = Arc::new(OwnedShard::open(group, owner, deps.router.clone()));
        let group = owned.group.id();
        let limits = start_limits(&me, &owned).await?;
        let tenants = start_tenants(&me, &owned, cause, limits.clone(), deps.key_cache).await?;
        let jobs = start_jobs(&me, &owned, deps.workers, deps.local_worker.clone()).await?;
        let mut tasks = JoinSet::new();
        tasks.spawn(limits::background::run(Arc::clone(&owned), limits.clone()));
        tasks.spawn(tenants::background::follow_plans(Arc::clone(&owned), tenants.clone()));
        tasks.spawn(tenants::background::follow_undecided(Arc::clone(&owned), tenants.clone()));
        tasks.spawn(timers::run(Arc::clone(&owned)));
        tasks.spawn(deps.outbox.run(Arc::clone(&owned)));
        let mailboxes = Mailboxes {
            group,
            owned,
            tenants,
            tenant_places: Places::new(REQUESTS_MAX),
            shares: Pool::new("shard_requests", REQUESTS_MAX, TENANT_REQUESTS_MAX),
            limits,
            limit_places: Places::new(REQUESTS_MAX),
            jobs,
            local_worker: deps.local_worker,
            documents: deps.documents,
            indexes: deps.indexes,
        };
        deps.router.open(group, Arc::new(mailboxes));
        info!(%group, epoch = owner.epoch.0, "actors started");
        Ok(State { group, _tasks: tasks })
    }

    async fn handle_supervisor_evt(
        &self,
        _: ActorRef<NoMessage>,
        event: SupervisionEvent,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        let group = state.group;
        match event {
            SupervisionEvent::ActorFailed(_, cause) => {
                error!(%group, %cause, "an actor of the shard failed");
                Err(format!("an actor of shard {group} failed").into())
            }
            SupervisionEvent::ActorTerminated(..) => {
                Err(format!("an actor of shard {group} ended").into())
            }
            SupervisionEvent::ActorStarted(_)
            | SupervisionEvent::ProcessGroupChanged(_)
            | SupervisionEvent::PidLifecycleEvent(_) => Ok(()),
        }
    }
}

async fn start_limits(
    supervisor: &ActorRef<NoMessage>,
    owned: &Arc<OwnedShard>,
) -> Result<RateLimits, ActorProcessingErr> {
    let group = owned.group.id();
    let quota = Arc::clone(owned);
    let start = limits::Start { group, epoch: owned.owner.epoch, quota };
    let (actor, _) =
        Actor::spawn_linked(None, RateLimitActor, start, supervisor.get_cell()).await?;
    Ok(RateLimits::new(group, actor))
}

async fn start_tenants(
    supervisor: &ActorRef<NoMessage>,
    owned: &OwnedShard,
    cause: StartCause,
    limits: RateLimits,
    key_cache: KeyCache,
) -> Result<Tenants, ActorProcessingErr> {
    let since_last_lease = match cause {
        StartCause::NewEpoch => owned.group.since_previous_leader(owned.owner.term),
        // Nodes hold leases that the failed actors granted.
        StartCause::Restart => Duration::ZERO,
    };
    let start = tenants::Start { since_last_lease };
    let (actor, _) = Actor::spawn_linked(None, TenantActor, start, supervisor.get_cell()).await?;
    Ok(Tenants::new(owned.group.id(), actor, limits, key_cache))
}

async fn start_jobs(
    supervisor: &ActorRef<NoMessage>,
    owned: &Arc<OwnedShard>,
    workers: Workers,
    local_worker: Worker,
) -> Result<BoundedRef<jobs::Message>, ActorProcessingErr> {
    let start = (Arc::clone(owned), workers, Arc::new(local_worker) as _);
    let (actor, _) =
        Actor::spawn_linked(None, JobCoordinatorActor, start, supervisor.get_cell()).await?;
    let jobs = BoundedRef::new(actor, REQUESTS_MAX);
    jobs::watch(owned, jobs.clone());
    Ok(jobs)
}
