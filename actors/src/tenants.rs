//! The actor that owns the registrations of key caches, and orders them with the invalidations of a shard.
//!
//! Invariant: a change is acknowledged only after every node that caches keys of the tenant has dropped them, or its
//! lease has expired. A lookup registers before it reads the state, and an invalidation begins after its commit. So
//! the lookup either comes first in the mailbox and is invalidated, or it reads the change.
//!
//! A new owner does not know the leases of its predecessor, so it waits until all of them must have expired. It knows
//! that time: a quorum confirmed those leases before they were granted, and the voters that elected the new owner
//! reported when they last heard from a leader.
//!
//! The actor awaits nothing. Its callers wait for the actor of the leases and for other nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use base::clock;
use base::metrics::metrics;
use futures::future::join_all;
use protocol::peer::Invalidation;
use protocol::{GroupId, TenantId};
use ractor::{Actor, ActorProcessingErr, ActorRef};
use tokio::sync::oneshot::Sender;

use crate::handle::Handle;
use crate::key_cache::{KeyCache, OWNER_LEASE};
use crate::leases::{Confirmation, FrozenLease, NodeLease, wait_until};
use crate::limits::RateLimits;
use crate::owner_request::{OwnerError, send};

pub(crate) mod background;
mod callers;
mod registrations;
pub(crate) mod requests;
#[cfg(test)]
mod tests;

use registrations::{Registration, Registrations};

/// The handle of a [`TenantActor`]. Calls fail with [`OwnerError::NotOwner`] when it or the actor of the leases has
/// ended.
#[derive(Clone)]
pub(crate) struct Tenants {
    actor: Handle<Message>,
    limits: RateLimits,
    key_cache: KeyCache,
}

impl Tenants {
    pub(crate) fn new(
        group: GroupId,
        actor: ActorRef<Message>,
        limits: RateLimits,
        key_cache: KeyCache,
    ) -> Self {
        Self { actor: Handle::new(group, actor), limits, key_cache }
    }

    /// Records that a node is about to get data of the tenant. False without a valid lease.
    async fn register(&self, lease: NodeLease, tenant: TenantId) -> Result<bool, OwnerError> {
        // Checked first: after a restart in the same epoch, the number of an earlier lease may be the highest.
        if !self.limits.is_valid(lease).await? {
            return Ok(false);
        }
        match self.actor.call(|reply| Message::Register(lease, tenant, reply)).await? {
            Registration::Added => Ok(true),
            Registration::Replaced => Ok(false),
            Registration::FirstOfLease { others } => {
                // Only a new lease adds a node, so this keeps lost nodes from piling up.
                let ended = self.limits.ended(others).await?;
                self.actor.cast(Message::Forget(ended));
                Ok(true)
            }
        }
    }

    /// Invalidates cached keys. Returns when no node holds one that is older than this call.
    async fn invalidate(&self, invalidation: Invalidation) -> Result<(), OwnerError> {
        let timer = metrics().invalidation_seconds.start_timer();
        let holders = self.actor.call(|reply| Message::Invalidate(invalidation, reply)).await?;
        let frozen = self.limits.freeze(holders.leases).await?;
        join_all(frozen.into_iter().map(|frozen| self.invalidate_on(frozen, invalidation))).await;
        wait_until(holders.unknown_until_us).await;
        timer.observe_duration();
        Ok(())
    }

    async fn invalidate_on(&self, frozen: FrozenLease, invalidation: Invalidation) {
        let left = Duration::from_micros(frozen.until_us.saturating_sub(clock::boot_us()));
        let worker = frozen.lease.worker;
        let dropped = self.key_cache.invalidate_on(worker, self.actor.group(), invalidation);
        if tokio::time::timeout(left, dropped).await.unwrap_or(false) {
            return self.limits.thaw(frozen, Confirmation::Received);
        }
        self.limits.thaw(frozen, Confirmation::Missing);
        wait_until(frozen.until_us).await;
    }

    /// Records the invalidation of a change that may be committed after its proposer stopped waiting.
    fn mark_undecided(&self, invalidation: Invalidation) {
        self.actor.cast(Message::MarkUndecided(invalidation));
    }

    /// Waits for invalidations of [`Self::mark_undecided`] and takes them. Only one task may call this.
    async fn take_undecided(&self) -> Result<Vec<Invalidation>, OwnerError> {
        self.actor.call(Message::TakeUndecided).await
    }
}

/// Messages to the actor. [`Tenants`] describes them.
#[derive(Debug)]
pub(crate) enum Message {
    Register(NodeLease, TenantId, Sender<Registration>),
    /// These leases have ended.
    Forget(Vec<NodeLease>),
    Invalidate(Invalidation, Sender<Holders>),
    MarkUndecided(Invalidation),
    TakeUndecided(Sender<Vec<Invalidation>>),
}

impl ractor::Message for Message {}

/// The key caches that may hold the keys of an invalidation.
#[derive(Debug)]
pub(crate) struct Holders {
    leases: Vec<NodeLease>,
    /// Until this time, unknown nodes may hold the keys under leases of an earlier owner.
    unknown_until_us: u64,
}

/// Owns the registrations of key caches for one shard that this node owns.
pub(crate) struct TenantActor;

/// Arguments of the [`TenantActor`].
pub(crate) struct Start {
    /// Time for which no earlier owner or actor can have granted a lease.
    pub(crate) since_last_lease: Duration,
}

/// State of the [`TenantActor`].
pub(crate) struct State {
    registrations: Registrations,
    /// Time at which every lease of an earlier owner has expired.
    exclusive_from_us: u64,
    /// Tenants with changes whose proposers stopped waiting, so it is unknown whether they are committed. `None`
    /// stands for all tenants.
    undecided: BTreeSet<Option<TenantId>>,
    /// The caller that waits for undecided changes.
    taker: Option<Sender<Vec<Invalidation>>>,
}

impl Actor for TenantActor {
    type Msg = Message;
    type State = State;
    type Arguments = Start;

    async fn pre_start(
        &self,
        _: ActorRef<Message>,
        start: Start,
    ) -> Result<State, ActorProcessingErr> {
        let left = OWNER_LEASE.saturating_sub(start.since_last_lease);
        Ok(State {
            registrations: Registrations::default(),
            exclusive_from_us: clock::boot_us() + left.as_micros() as u64,
            undecided: BTreeSet::new(),
            taker: None,
        })
    }

    async fn handle(
        &self,
        _: ActorRef<Message>,
        message: Message,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        state.handle(message);
        Ok(())
    }
}

impl State {
    fn handle(&mut self, message: Message) {
        match message {
            Message::Register(lease, tenant, reply) => {
                send(reply, self.registrations.add(lease, tenant));
            }
            Message::Forget(leases) => self.registrations.forget(&leases),
            Message::Invalidate(invalidation, reply) => {
                let leases = self.registrations.holders(invalidation);
                send(reply, Holders { leases, unknown_until_us: self.exclusive_from_us });
            }
            Message::MarkUndecided(invalidation) => {
                self.undecided.insert(invalidation.tenant);
                self.send_undecided();
            }
            Message::TakeUndecided(reply) => {
                self.taker = Some(reply);
                self.send_undecided();
            }
        }
    }

    fn send_undecided(&mut self) {
        if self.undecided.is_empty() {
            return;
        }
        let Some(taker) = self.taker.take() else { return };
        let undecided = std::mem::take(&mut self.undecided);
        send(taker, undecided.into_iter().map(|tenant| Invalidation { tenant }).collect());
    }
}
