//! A shard that this node owns: reads its state and proposes commands in its epoch.

use std::sync::Arc;

use base::clock::ShardClock;
use base::metrics::metrics;
use bytes::Bytes;
use protocol::audit::RequestInfo;
use protocol::command::Encoded;
use protocol::idempotency::IdempotencyRecord;
use protocol::nodes::ClusterMap;
use protocol::owner::Owner;
use protocol::peer::{Invalidation, OwnerRequest, OwnerResponse};
use protocol::records::Admission;
use protocol::rights::changes_rights;
use protocol::versions::ProtocolRange;
use protocol::{Command, CommandTime, KeyId, Refusal, TenantId, keys, limits, tenants, usage};
use raft::state_machine::StateMachine;
use raft::{Group, ProposeError};

use crate::owner_request::{OwnerError, OwnerResult};
use crate::router::Router;
use crate::state_query::{self, StateQuery};

/// A shard that this node owns in one epoch, with its clock.
#[derive(Debug)]
pub(crate) struct OwnedShard {
    pub(crate) group: Group,
    pub(crate) owner: Owner,
    pub(crate) clock: ShardClock,
    router: Router,
}

impl OwnedShard {
    /// Opens the clock of a shard that this node owns from now on.
    pub(crate) fn open(group: Group, owner: Owner, router: Router) -> Self {
        let clock = {
            let view = group.view();
            ShardClock::open(view.time, view.monotonic)
        };
        Self { group, owner, clock, router }
    }

    /// Whether this node still owns the shard in this epoch, as far as it knows.
    pub(crate) fn is_current(&self) -> bool {
        self.group.leadership().borrow().owned == Some(self.owner)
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

    /// Gives the cluster the terms and plans of this shard, if a restore has brought it newer ones.
    pub(crate) async fn share_restored(&self) {
        for command in self.restored() {
            self.router.offer(command).await;
        }
    }

    fn restored(&self) -> Vec<protocol::nodes::Command> {
        use protocol::nodes::Command::{SetPlan, SetTerms};
        let known = self.router.terms().version;
        let map = self.map();
        let view = self.group.view();
        let Some((terms, map)) = view.billing.terms().zip(map) else { return Vec::new() };
        let older = map.plans.values().filter(|it| it.version < view.tenants.adopted(&it.name));
        let plans = older.map(|it| SetPlan {
            plan: Box::new(view.tenants.newest(it.clone())),
            if_version: Some(it.version),
        });
        plans.chain((terms.version > known).then(|| SetTerms(Box::new(terms.clone())))).collect()
    }

    /// The terms of the cluster, if the shard has older ones.
    pub(crate) fn newer_terms(&self) -> Option<Box<protocol::billing::terms::Terms>> {
        let own = self.group.view().billing.terms()?.version;
        let terms = self.router.terms();
        (terms.version > own).then(|| Box::new(terms))
    }

    /// Shard time and monotonic shard time now, with the tenant's offset from UTC.
    pub(crate) fn stamp(&self, view: &StateMachine, tenant: TenantId) -> CommandTime {
        state_query::stamp(view, tenant, self.clock.stamp())
    }

    /// Answers from the state, including every write that was acknowledged before.
    pub(crate) async fn read(&self, request: &OwnerRequest) -> OwnerResult {
        let view = self.group.read().await?;
        let now = self.clock.stamp();
        let applied = self.group.applied();
        let answer = StateQuery { view: &view, now, applied }.answer(request);
        // A mailbox gets only requests that its actor or the state can answer.
        Ok(answer.unwrap_or(OwnerResponse::Refused(Refusal::NotFound)))
    }

    /// Replicates a command that invalidates no cached keys.
    pub(crate) async fn propose(&self, command: Command) -> OwnerResult {
        self.propose_idempotent(&command, None, None).await
    }

    /// Like [`Self::propose`], for a request with an idempotency key or an audit record.
    pub(crate) async fn propose_idempotent(
        &self,
        command: &Command,
        idempotency: Option<&IdempotencyRecord>,
        request_info: Option<&RequestInfo>,
    ) -> OwnerResult {
        self.propose_with_blobs(command, idempotency, request_info, &[]).await
    }

    /// Like [`Self::propose_idempotent`], with the blobs that travel in the entry.
    pub(crate) async fn propose_with_blobs(
        &self,
        command: &Command,
        idempotency: Option<&IdempotencyRecord>,
        request_info: Option<&RequestInfo>,
        blobs: &[Bytes],
    ) -> OwnerResult {
        assert!(invalidation_of(command).is_none(), "a change of rights needs an invalidation");
        self.replicate(command, idempotency, request_info, blobs).await
    }

    /// Makes the shard keep accounts, feeds and books, each as soon as every node can apply the entries.
    pub(crate) async fn begin_tables(&self) -> Result<(), OwnerError> {
        let (command, is_active) = if self.supports_protocol(ProtocolRange::BOOKS) {
            // Newer terms follow with their invalidation.
            (Command::Terms(Box::default()), self.group.view().billing.terms().is_some())
        } else if self.supports_protocol(ProtocolRange::FEED) {
            (Command::BeginFeed, self.group.view().feed.is_active())
        } else {
            (Command::BeginBilling, self.group.view().billing.is_active())
        };
        if is_active || !self.supports_protocol(ProtocolRange::BILLING) {
            return Ok(());
        }
        let proposal = Encoded::of(self.clock.stamp(), None, &command, None, &[]);
        self.group.propose(self.owner.epoch, proposal.map_err(ProposeError::from)?).await?;
        Ok(())
    }

    /// The audit record of a command that changes rights. It has one even without a request, as in an erasure or an
    /// import.
    fn with_details(
        &self,
        request_info: Option<&RequestInfo>,
        command: &Command,
        now: protocol::Time,
    ) -> Option<RequestInfo> {
        let details = crate::audit::changes::of_command(&self.group.view(), command, now);
        if details.is_empty() || !self.supports_protocol(ProtocolRange::AUDITED_ACCESS) {
            return None;
        }
        let request_info = match request_info {
            Some(request_info) => request_info.clone(),
            None => RequestInfo::of_system(format!("/v1/tenants/{}", command.tenant()?)),
        };
        Some(RequestInfo { details, ..request_info })
    }

    /// Replicates any command in this epoch. The caller performs its [invalidation](invalidation_of).
    pub(crate) async fn replicate(
        &self,
        command: &Command,
        idempotency: Option<&IdempotencyRecord>,
        request_info: Option<&RequestInfo>,
        blobs: &[Bytes],
    ) -> OwnerResult {
        if matches!(command, Command::Tenant(..)) {
            // The first tenant of a new cluster must not work before its account and its feed exist.
            Box::pin(self.begin_tables()).await?;
        }
        let at = match command.tenant() {
            Some(tenant) => self.stamp(&self.group.view(), tenant),
            None => self.clock.stamp(),
        };
        let is_check = matches!(command, Command::Limits(_, limits::Command::Check { .. }));
        let origin = if request_info.is_some() || is_check { "request" } else { "system" };
        metrics().commands.with_label_values(&[origin]).inc();
        let detailed = self.with_details(request_info, command, at.time);
        let request_info = detailed.as_ref().or(request_info);
        let proposal = Encoded::of(at, idempotency, command, request_info, blobs)
            .map_err(ProposeError::from)?;
        let timer = metrics().proposal_seconds.start_timer();
        let applied = self.group.propose(self.owner.epoch, proposal).await?;
        timer.observe_duration();
        if let Err(Refusal::StaleOwner { .. }) = applied.outcome {
            return Err(OwnerError::NotOwner { group: self.group.id(), leader: None });
        }
        let applied = Box::new(applied);
        let Some(BilledKey { tenant, key }) = billed_key(command) else {
            return Ok(OwnerResponse::Applied(applied));
        };
        let view = self.group.view();
        let left = view.limits_report(tenant, Some(key), self.stamp(&view, tenant));
        drop(view);
        Ok(match left {
            Some(left) => OwnerResponse::Counted(applied, Box::new(left)),
            None => OwnerResponse::Applied(applied),
        })
    }
}

/// The API key that a command bills.
struct BilledKey {
    tenant: TenantId,
    key: KeyId,
}

fn billed_key(command: &Command) -> Option<BilledKey> {
    use protocol::jobs::Command::{Enqueue, EnqueueWithDetails, Retry, Submit};
    use usage::Command::{Approve, Extract, Scan};
    if let Command::Usage(
        tenant,
        Scan { billing, .. } | Extract { billing, .. } | Approve { billing },
    ) = command
    {
        return Some(BilledKey { tenant: *tenant, key: billing.key? });
    }
    if let Command::Transact(tenant, transaction) = command
        && let Admission::Request { billing, .. } = &transaction.admission
    {
        return Some(BilledKey { tenant: *tenant, key: billing.key? });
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
    Some(BilledKey { tenant: *tenant, key: billing.key? })
}

/// Cached keys that a command invalidates.
pub(crate) fn invalidation_of(command: &Command) -> Option<Invalidation> {
    match command {
        Command::Tenant(_, tenants::Command::Create(_))
        | Command::Key(_, keys::Command::Create(_)) => None,
        Command::Tenant(tenant, _) | Command::Key(tenant, _) => {
            Some(Invalidation { tenant: Some(*tenant) })
        }
        Command::Transact(tenant, transaction) => {
            changes_rights(transaction).then_some(Invalidation { tenant: Some(*tenant) })
        }
        Command::Plan(_) | Command::Terms(_) => Some(Invalidation { tenant: None }),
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
        | Command::FireTimer(..)
        | Command::Outbox(..)
        | Command::EraseOutcomes(_)
        | Command::BeginBilling
        | Command::BeginFeed
        | Command::Measure(_)
        | Command::Billing(..)
        | Command::Tally(_)
        | Command::KeysUsed(_) => None,
    }
}
