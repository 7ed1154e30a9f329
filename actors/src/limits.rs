//! The actor that owns the leases of a shard, and with them the right of nodes to get and keep quota batches.
//!
//! Spent quota and granted batches are in the replicated state, so a new owner works without knowing the leases of its
//! predecessor. Invariants: the actor awaits nothing and calls no other actor. One release runs at a time, and a lease
//! opens only at the end of its own release, so the expiry of an old lease never frees the quota of a new one.

use std::collections::{BTreeSet, VecDeque};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use base::clock;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use protocol::GroupId;
use protocol::jobs::NodeInstance;
use protocol::owner::Epoch;
use protocol::peer::LeaseId;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use tokio::sync::oneshot::Sender;

use crate::handle::Handle;
use crate::leases::{Confirmation, FrozenLease, Leases, NodeLease, Renewal};
use crate::owned_shard::OwnedShard;
use crate::owner_request::{OwnerError, send};

pub(crate) mod background;
pub(crate) mod fit;
pub(crate) mod requests;
#[cfg(test)]
pub(crate) mod tests;

/// The handle of a [`RateLimitActor`]. Calls fail with [`OwnerError::NotOwner`] when the actor has ended.
#[derive(Clone)]
pub(crate) struct RateLimits(Handle<Message>);

/// The request of a node for a new lease.
#[derive(Debug)]
pub(crate) struct LeaseRequest {
    pub(crate) worker: NodeInstance,
    pub(crate) request_number: u64,
    /// Numbers of the requests that the node still runs. They keep their concurrency slots.
    pub(crate) running: Vec<u64>,
}

impl RateLimits {
    pub(crate) fn new(group: GroupId, actor: ActorRef<Message>) -> Self {
        Self(Handle::new(group, actor))
    }

    /// Opens a lease. The node holds nothing, so what the state lists for it is lost and is released first.
    pub(crate) async fn open(&self, request: LeaseRequest) -> Result<LeaseId, OwnerError> {
        self.0.call(|reply| Message::Release(Release::Open(request, reply))).await?
    }

    /// See [`Leases::renew`].
    pub(crate) async fn renew(&self, lease: NodeLease) -> Result<Renewal, OwnerError> {
        self.0.call(|reply| Message::Renew(lease, reply)).await
    }

    pub(crate) fn close(&self, lease: NodeLease) {
        self.0.cast(Message::Close(lease));
    }

    /// See [`Leases::is_valid`].
    pub(crate) async fn is_valid(&self, lease: NodeLease) -> Result<bool, OwnerError> {
        self.0.call(|reply| Message::IsValid(lease, reply)).await
    }

    /// Those of the leases that have ended.
    pub(crate) async fn ended(&self, leases: Vec<NodeLease>) -> Result<Vec<NodeLease>, OwnerError> {
        self.0.call(|reply| Message::Ended(leases, reply)).await
    }

    /// Freezes those of the leases that have not ended. The caller thaws each of them once.
    pub(crate) async fn freeze(
        &self,
        leases: Vec<NodeLease>,
    ) -> Result<Vec<FrozenLease>, OwnerError> {
        self.0.call(|reply| Message::Freeze(leases, reply)).await
    }

    pub(crate) fn thaw(&self, frozen: FrozenLease, confirmation: Confirmation) {
        self.0.cast(Message::Thaw(frozen, confirmation));
    }

    /// See [`Leases::without_lease`].
    async fn without_lease(
        &self,
        holders: BTreeSet<NodeInstance>,
    ) -> Result<Vec<NodeInstance>, OwnerError> {
        self.0.call(|reply| Message::WithoutLease(holders, reply)).await
    }

    /// Releases the quota and the slots of a node, unless it has a lease by then.
    async fn expire(&self, worker: NodeInstance) -> Result<(), OwnerError> {
        self.0.call(|reply| Message::Release(Release::Expire(worker, reply))).await?
    }
}

/// The replicated quota batches and concurrency slots of a shard.
pub(crate) trait HeldQuota: Send + Sync {
    /// Frees the quota and the slots that the state lists for a node, except the slots of `running` requests.
    fn release(
        &self,
        worker: NodeInstance,
        running: Vec<u64>,
    ) -> BoxFuture<'_, Result<(), OwnerError>>;
}

impl HeldQuota for OwnedShard {
    fn release(
        &self,
        worker: NodeInstance,
        running: Vec<u64>,
    ) -> BoxFuture<'_, Result<(), OwnerError>> {
        Box::pin(async move {
            if self.group.view().limits.holders().contains(&worker) {
                self.propose(protocol::Command::ExpireLease { worker, running }).await?;
            }
            Ok(())
        })
    }
}

/// Messages to the actor. [`RateLimits`] describes them.
#[derive(Debug)]
pub(crate) enum Message {
    Renew(NodeLease, Sender<Renewal>),
    Close(NodeLease),
    IsValid(NodeLease, Sender<bool>),
    Ended(Vec<NodeLease>, Sender<Vec<NodeLease>>),
    Freeze(Vec<NodeLease>, Sender<Vec<FrozenLease>>),
    Thaw(FrozenLease, Confirmation),
    WithoutLease(BTreeSet<NodeInstance>, Sender<Vec<NodeInstance>>),
    Release(Release),
    /// The running release has ended with this result.
    Released(Result<(), OwnerError>),
}

impl ractor::Message for Message {}

/// A reason to free what the state lists for a node.
#[derive(Debug)]
pub(crate) enum Release {
    /// The node asks for a new lease.
    Open(LeaseRequest, Sender<Result<LeaseId, OwnerError>>),
    /// The lease of the node has expired.
    Expire(NodeInstance, Sender<Result<(), OwnerError>>),
}

/// Owns the leases of one shard that this node owns.
pub(crate) struct RateLimitActor;

/// Arguments of the [`RateLimitActor`].
pub(crate) struct Start {
    pub(crate) group: GroupId,
    pub(crate) epoch: Epoch,
    pub(crate) quota: Arc<dyn HeldQuota>,
}

/// State of the [`RateLimitActor`].
pub(crate) struct State {
    me: Handle<Message>,
    quota: Arc<dyn HeldQuota>,
    leases: Leases,
    /// The release whose log entry is under way.
    running: Option<Release>,
    /// Releases in the order of their arrival. Each has a caller that waits, so the callers bound the queue.
    waiting: VecDeque<Release>,
}

impl Actor for RateLimitActor {
    type Msg = Message;
    type State = State;
    type Arguments = Start;

    async fn pre_start(
        &self,
        me: ActorRef<Message>,
        start: Start,
    ) -> Result<State, ActorProcessingErr> {
        Ok(State {
            me: Handle::new(start.group, me),
            quota: start.quota,
            leases: Leases::new(start.epoch, clock::boot_us()),
            running: None,
            waiting: VecDeque::new(),
        })
    }

    async fn handle(
        &self,
        _: ActorRef<Message>,
        message: Message,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        state.handle(message, clock::boot_us());
        Ok(())
    }
}

impl State {
    fn handle(&mut self, message: Message, now_us: u64) {
        match message {
            Message::Renew(lease, reply) => send(reply, self.leases.renew(lease, now_us)),
            Message::Close(lease) => self.leases.close(lease, now_us),
            Message::IsValid(lease, reply) => send(reply, self.leases.is_valid(lease, now_us)),
            Message::Ended(mut leases, reply) => {
                leases.retain(|&lease| self.leases.has_ended(lease, now_us));
                send(reply, leases);
            }
            Message::Freeze(leases, reply) => {
                let freeze = |lease| self.leases.freeze(lease, now_us);
                send(reply, leases.into_iter().filter_map(freeze).collect());
            }
            Message::Thaw(frozen, confirmation) => self.leases.thaw(frozen, confirmation),
            Message::WithoutLease(holders, reply) => {
                send(reply, self.leases.without_lease(&holders, now_us));
            }
            Message::Release(release) => {
                self.waiting.push_back(release);
                self.start_next_release(now_us);
            }
            Message::Released(result) => {
                self.finish_release(result, now_us);
                self.start_next_release(now_us);
            }
        }
    }

    fn start_next_release(&mut self, now_us: u64) {
        while self.running.is_none()
            && let Some(release) = self.waiting.pop_front()
        {
            self.start_release(release, now_us);
        }
    }

    /// Starts a release, or answers it at once if it is out of date.
    fn start_release(&mut self, release: Release, now_us: u64) {
        match release {
            Release::Open(request, reply) => {
                if !self.leases.record_request(request.worker, request.request_number) {
                    return send(reply, Err(OwnerError::Overloaded { group: self.me.group() }));
                }
                self.propose_release(request.worker, request.running.clone());
                self.running = Some(Release::Open(request, reply));
            }
            Release::Expire(worker, reply) => {
                // Meanwhile the node may have asked for a lease and got quota.
                if self.leases.without_lease(&BTreeSet::from([worker]), now_us).is_empty() {
                    return send(reply, Ok(()));
                }
                self.propose_release(worker, Vec::new());
                self.running = Some(Release::Expire(worker, reply));
            }
        }
    }

    fn propose_release(&self, worker: NodeInstance, running: Vec<u64>) {
        let me = self.me.clone();
        let quota = Arc::clone(&self.quota);
        tokio::spawn(async move {
            // Without a result after a panic, all later releases would wait for ever.
            let released = AssertUnwindSafe(quota.release(worker, running)).catch_unwind().await;
            let lost = OwnerError::NoLeader { group: me.group() };
            me.cast(Message::Released(released.unwrap_or(Err(lost))));
        });
    }

    fn finish_release(&mut self, result: Result<(), OwnerError>, now_us: u64) {
        match self.running.take() {
            Some(Release::Open(request, reply)) => {
                send(reply, result.map(|()| self.leases.open(request.worker, now_us)));
            }
            Some(Release::Expire(_, reply)) => send(reply, result),
            None => unreachable!("only a running release has a result"),
        }
    }
}
