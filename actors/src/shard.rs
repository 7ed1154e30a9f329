//! The actors of one shard on the node that owns it, and their mailboxes.

use std::sync::Arc;

use futures::future::BoxFuture;
use protocol::owner::Owner;
use protocol::peer::{OwnerRequest, OwnerResponse};
use protocol::{GroupId, TenantId};
use ractor::{Actor, ActorProcessingErr, ActorRef, SupervisionEvent};
use raft::Group;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tracing::{error, info};

use crate::bounded::{BoundedRef, NoMessage, TrySendError};
use crate::document_store::DocumentStore;
use crate::indexes::Indexes;
use crate::jobs::{self, JobCoordinatorActor, Workers};
use crate::key_cache::KeyCache;
use crate::limits::{RateLimitActor, fit};
use crate::outbox::Outbox;
use crate::owned_shard::{OwnedShard, invalidation_of};
use crate::owner_request::{OwnerError, OwnerResult, PendingRequest};
use crate::router::{LocalOwner, Router};
use crate::shares::{Permit, Pool};
use crate::tenants::TenantActor;
use crate::{timers, trace};

/// Requests of one shard that wait or are being replicated, per actor, at most.
const REQUESTS_MAX: usize = 2048;
/// The proposals, changes of documents and searches of one tenant among them.
const TENANT_REQUESTS_MAX: usize = 1536;

/// The mailboxes of a shard that this node owns.
struct Mailboxes {
    group: GroupId,
    owned: Arc<OwnedShard>,
    tenants: BoundedRef<PendingRequest>,
    shares: Pool,
    limits: BoundedRef<PendingRequest>,
    jobs: BoundedRef<jobs::Message>,
    documents: (DocumentStore, Arc<Indexes>),
}

impl LocalOwner for Mailboxes {
    fn request<'a>(&'a self, request: &'a OwnerRequest) -> BoxFuture<'a, OwnerResult> {
        Box::pin(async move {
            if let OwnerRequest::Admit(tenant, demand) = request {
                let _place =
                    self.tenants.reserve().ok_or(OwnerError::Overloaded { group: self.group })?;
                let response = crate::admission::decide(&self.owned, *tenant, demand).await?;
                if let OwnerResponse::Admitted(room) = response {
                    // The node that asks may have no replica, and then its own disk says nothing.
                    let fits = self.documents.0.blobs.check_share(*tenant, room, demand.bytes);
                    fits.map_err(|busy| OwnerError::busy(self.group, busy))?;
                }
                return Ok(response);
            }
            if let Some(answered) = self.propose(request).await {
                return answered;
            }
            let (reply, answered) = oneshot::channel();
            self.deliver(PendingRequest { request: request.clone(), reply })?;
            // The actor is killed when this node loses the group. A change that it had begun may still be committed.
            answered.await.unwrap_or_else(|_| Err(OwnerError::response_lost(self.group, request)))
        })
    }

    fn depth(&self) -> usize {
        self.tenants.depth() + self.limits.depth() + self.jobs.depth()
    }
}

impl Mailboxes {
    /// Proposes a command that needs no actor, because it needs no order and no work after the commit. `None` for any
    /// other request. It takes a place of the tenant actor's mailbox but does not pass through it, which would cost
    /// more than the proposal.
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
        let Some(_place) = self.tenants.reserve() else {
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

    /// Answers a request in a task of its own, which holds a place of the tenant actor's mailbox.
    fn spawn(
        &self,
        tenant: TenantId,
        work: impl Future<Output = OwnerResult> + Send + 'static,
        request: PendingRequest,
    ) -> Result<(), OwnerError> {
        let share = self.share(tenant)?;
        let place = self.tenants.reserve().ok_or(OwnerError::Overloaded { group: self.group })?;
        tokio::spawn(async move {
            request.answer(work.await);
            drop((place, share));
        });
        Ok(())
    }

    fn share(&self, tenant: TenantId) -> Result<Permit, OwnerError> {
        self.shares.try_take(tenant, 1).map_err(|busy| OwnerError::busy(self.group, busy))
    }

    /// Puts a request into the mailbox of the actor that answers it.
    fn deliver(&self, request: PendingRequest) -> Result<(), OwnerError> {
        let of_jobs = request.is_of_jobs();
        let sent = match &request.request {
            OwnerRequest::ChangeDocuments(tenant, change) => {
                let changed = self.documents.0.clone().change(
                    Arc::clone(&self.owned),
                    *tenant,
                    (**change).clone(),
                );
                return self.spawn(*tenant, changed, request);
            }
            OwnerRequest::Search(tenant, search) => {
                let found = Arc::clone(&self.documents.1).answer(
                    self.owned.group.clone(),
                    *tenant,
                    (**search).clone(),
                );
                return self.spawn(*tenant, found, request);
            }
            OwnerRequest::Limits { .. }
            | OwnerRequest::Lease { .. }
            | OwnerRequest::CloseLease { .. }
            | OwnerRequest::AcquireQuota { .. } => self.limits.try_send(request),
            OwnerRequest::Propose { .. } if of_jobs => {
                self.jobs.try_send(jobs::Message::Request(request))
            }
            OwnerRequest::Job(..)
            | OwnerRequest::Jobs { .. }
            | OwnerRequest::FindJobs { .. }
            | OwnerRequest::FindJobsByDetails { .. }
            | OwnerRequest::Queue(_)
            | OwnerRequest::JobEvents(..)
            | OwnerRequest::CompleteTask { .. }
            | OwnerRequest::FailTask { .. }
            | OwnerRequest::TaskHeartbeat { .. }
            | OwnerRequest::PollTasks { .. } => self.jobs.try_send(jobs::Message::Request(request)),
            OwnerRequest::LookUpKey { .. }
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
            | OwnerRequest::Usage { .. } => self.tenants.try_send(request),
        };
        let group = self.group;
        sent.map_err(|error| match error {
            TrySendError::Overloaded { .. } => OwnerError::Overloaded { group },
            TrySendError::Stopped => OwnerError::NotOwner { group, leader: None },
        })
    }
}

/// Arguments for the actors of a shard.
#[derive(Clone, Debug)]
pub(crate) struct Start {
    pub(crate) group: Group,
    pub(crate) owner: Owner,
    /// Whether earlier actors of the same epoch failed.
    pub(crate) is_restart: bool,
    pub(crate) router: Router,
    pub(crate) workers: Workers,
    pub(crate) key_cache: KeyCache,
    pub(crate) outbox: Outbox,
    pub(crate) documents: (DocumentStore, Arc<Indexes>),
}

/// Supervises the actors of one shard. When one fails, all end, because they share an epoch. The next ones start from
/// the applied state.
pub(crate) struct ShardSupervisor;

impl Actor for ShardSupervisor {
    type Msg = NoMessage;
    /// The tasks end when the state is dropped.
    type State = (GroupId, JoinSet<()>);
    type Arguments = Start;

    async fn pre_start(
        &self,
        me: ActorRef<NoMessage>,
        start: Start,
    ) -> Result<Self::State, ActorProcessingErr> {
        let Start { group, owner, is_restart, router, workers, key_cache, outbox, documents } =
            start;
        let id = group.id();
        let owned = Arc::new(OwnedShard::open(group, owner, is_restart, key_cache, router.clone()));
        let parent = me.get_cell();
        let (tenants, _) =
            Actor::spawn_linked(None, TenantActor, Arc::clone(&owned), parent.clone()).await?;
        let tenants = BoundedRef::new(tenants, REQUESTS_MAX);
        let (jobs, _) = Actor::spawn_linked(
            None,
            JobCoordinatorActor,
            (Arc::clone(&owned), workers),
            parent.clone(),
        )
        .await?;
        let jobs = BoundedRef::new(jobs, REQUESTS_MAX);
        jobs::watch(&owned, jobs.clone());
        let (limits, _) =
            Actor::spawn_linked(None, RateLimitActor, Arc::clone(&owned), parent).await?;
        let limits = BoundedRef::new(limits, REQUESTS_MAX);
        let mut tasks = JoinSet::new();
        tasks.spawn(timers::run(Arc::clone(&owned)));
        tasks.spawn(outbox.run(Arc::clone(&owned)));
        let shares = Pool::new("shard_requests", REQUESTS_MAX, TENANT_REQUESTS_MAX);
        router.open(
            id,
            Arc::new(Mailboxes { group: id, owned, tenants, shares, limits, jobs, documents }),
        );
        info!(group = %id, epoch = owner.epoch.0, "actors started");
        Ok((id, tasks))
    }

    async fn handle_supervisor_evt(
        &self,
        _: ActorRef<NoMessage>,
        event: SupervisionEvent,
        (group, _): &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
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
