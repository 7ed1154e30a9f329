//! A shard that this node owns: reads its state and proposes commands in its epoch.

use std::sync::Arc;
use std::time::Duration;

use protocol::audit::RequestInfo;
use protocol::command::Encoded;
use protocol::idempotency::IdempotencyRecord;
use protocol::nodes::ClusterMap;
use protocol::owner::Owner;
use protocol::peer::{OwnerRequest, OwnerResponse};
use protocol::{Command, CommandTime, KeyId, Refusal, TenantId, keys, limits, tenants, usage};
use raft::state_machine::StateMachine;
use raft::{Group, ProposeError};

use crate::clock::ShardClock;
use crate::key_cache::KeyCache;
use crate::leases::Leases;
use crate::metrics::metrics;
use crate::owner_request::{OwnerError, OwnerResult};
use crate::router::Router;
use crate::state_query::{self, StateQuery};

/// A shard that this node owns in one epoch, with its clock and leases.
#[derive(Debug)]
pub(crate) struct OwnedShard {
    pub(crate) group: Group,
    pub(crate) owner: Owner,
    pub(crate) clock: ShardClock,
    pub(crate) leases: Leases,
    router: Router,
}

impl OwnedShard {
    /// Opens the clock and the leases of a shard that this node owns from now on. `is_restart` says whether earlier
    /// actors of the same epoch failed: nodes hold leases that those granted.
    pub(crate) fn open(
        group: Group,
        owner: Owner,
        is_restart: bool,
        key_cache: KeyCache,
        router: Router,
    ) -> Self {
        let clock = {
            let view = group.view();
            ShardClock::open(view.time, view.monotonic)
        };
        let since_leader =
            if is_restart { Duration::ZERO } else { group.since_previous_leader(owner.term) };
        let leases = Leases::new(group.id(), owner.epoch, since_leader, key_cache);
        Self { group, owner, clock, leases, router }
    }

    /// Whether every node of the cluster supports a protocol version.
    pub(crate) fn supports_protocol(&self, version: u16) -> bool {
        self.map().is_some_and(|map| map.protocol_version >= version)
    }

    /// The cluster map as this node has it.
    pub(crate) fn map(&self) -> Option<Arc<ClusterMap>> {
        self.router.map()
    }

    /// See [`raft::NodeHost::active_since`].
    pub(crate) fn active_since(&self) -> Option<protocol::Time> {
        self.router.active_since()
    }

    /// Shard time and monotonic shard time now, with the tenant's offset from UTC.
    pub(crate) fn stamp(&self, view: &StateMachine, tenant: TenantId) -> CommandTime {
        state_query::stamp(view, tenant, self.clock.stamp())
    }

    /// Answers from the state, including every write that was acknowledged before.
    pub(crate) async fn read(&self, request: &OwnerRequest) -> OwnerResult {
        let view = self.group.read().await?;
        let (now, applied) = (self.clock.stamp(), self.group.applied());
        let answer = StateQuery { view: &view, now, applied }.answer(request);
        // A mailbox gets only requests that its actor or the state can answer.
        Ok(answer.unwrap_or(OwnerResponse::Refused(Refusal::NotFound)))
    }

    /// Replicates a command in this epoch. A command that changes rights is answered after all nodes have dropped the
    /// keys that it invalidates.
    pub(crate) async fn propose(&self, command: Command) -> OwnerResult {
        self.propose_idempotent(&command, None, None).await
    }

    /// Like [`Self::propose`], for a request with an idempotency key or an audit record.
    pub(crate) async fn propose_idempotent(
        &self,
        command: &Command,
        idempotency: Option<&IdempotencyRecord>,
        note: Option<&RequestInfo>,
    ) -> OwnerResult {
        let (invalidation, billing) = (invalidation_of(command), billed_key(command));
        let at = match command.tenant() {
            Some(tenant) => self.stamp(&self.group.view(), tenant),
            None => self.clock.stamp(),
        };
        let is_asked =
            note.is_some() || matches!(command, Command::Limits(_, limits::Command::Check { .. }));
        let of = if is_asked { "request" } else { "system" };
        metrics().commands.with_label_values(&[of]).inc();
        let proposal = Encoded::of(at, idempotency, command, note).map_err(ProposeError::from)?;
        let timer = metrics().proposal_seconds.start_timer();
        let applied =
            self.group.propose(self.owner.epoch, proposal).await.inspect_err(|error| {
                if let (ProposeError::Unknown { .. }, Some(tenant)) = (error, invalidation) {
                    self.leases.mark_undecided(tenant);
                }
            })?;
        timer.observe_duration();
        if let Err(Refusal::StaleOwner { .. }) = applied.outcome {
            return Err(OwnerError::NotOwner { group: self.group.id(), leader: None });
        }
        if let Some(tenant) = invalidation {
            // Also after a refusal or a repeated request: the first one may not have been acknowledged.
            self.leases.invalidate(tenant).await;
        }
        let applied = Box::new(applied);
        let Some((tenant, key)) = billing else { return Ok(OwnerResponse::Applied(applied)) };
        let view = self.group.view();
        let left = view.limits_report(tenant, Some(key), self.stamp(&view, tenant));
        drop(view);
        Ok(match left {
            Some(left) => OwnerResponse::Counted(applied, Box::new(left)),
            None => OwnerResponse::Applied(applied),
        })
    }
}

/// Tenant and key that a command bills.
fn billed_key(command: &Command) -> Option<(TenantId, KeyId)> {
    use protocol::jobs::Command::{Enqueue, EnqueueWithDetails, Retry, Submit};
    if let Command::Usage(tenant, usage::Command::Scan { billing, .. }) = command {
        return Some((*tenant, billing.key?));
    }
    let (
        tenant,
        Submit { billing, .. }
        | Enqueue { billing, .. }
        | EnqueueWithDetails { billing, .. }
        | Retry { billing, .. },
    ) = command.job()?
    else {
        return None;
    };
    Some((*tenant, billing.key?))
}

/// Cached keys that a command invalidates: those of one tenant, or of all (`Some(None)`).
pub(crate) fn invalidation_of(command: &Command) -> Option<Option<TenantId>> {
    match command {
        Command::Tenant(_, tenants::Command::Create(_))
        | Command::Key(_, keys::Command::Create(_)) => None,
        Command::Tenant(tenant, _) | Command::Key(tenant, _) => Some(Some(*tenant)),
        Command::Plan(_) => Some(None),
        Command::OpenEpoch(_)
        | Command::DigestMarker
        | Command::Usage(..)
        | Command::Job(..)
        | Command::Node(_)
        | Command::Limits(..)
        | Command::Audit(..)
        | Command::ExpireLease { .. }
        | Command::ReturnQuota { .. }
        | Command::Upgrade
        | Command::Transact(..)
        | Command::FireTimer(..)
        | Command::Outbox(..)
        | Command::KeysUsed(_) => None,
    }
}
