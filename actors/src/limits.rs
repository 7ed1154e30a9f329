//! The owner's side of limits: grants leases to nodes, and quota batches to nodes with a lease.
//!
//! Spent quota and granted batches are in the replicated state. Only the leases are kept here, and a new owner works
//! without knowing those of its predecessor.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use protocol::jobs::NodeInstance;
use protocol::limits::Command;
use protocol::peer::{LeaseId, OwnerRequest, OwnerResponse};
use protocol::plans::Plan;
use protocol::versions::ProtocolRange;
use protocol::{Effect, Refusal, Reply, TenantId};
use ractor::{Actor, ActorProcessingErr, ActorRef};
use tokio::sync::broadcast::error::RecvError;
use tracing::debug;

use crate::bounded::BoundedMessage;
use crate::leases::Renewal;
use crate::metrics::metrics;
use crate::owned_shard::OwnedShard;
use crate::owner_request::{OwnerError, OwnerResult, PendingRequest, send};

pub(crate) mod fit;

/// Interval between two checks for nodes that hold quota without a lease.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(400);

/// Grants leases and quota batches for one shard that this node owns.
pub(crate) struct RateLimitActor;

pub(crate) struct State {
    owned: Arc<OwnedShard>,
    watch: tokio::task::AbortHandle,
}

impl Actor for RateLimitActor {
    type Msg = BoundedMessage<PendingRequest>;
    type State = State;
    type Arguments = Arc<OwnedShard>;

    async fn pre_start(
        &self,
        _: ActorRef<Self::Msg>,
        owned: Self::Arguments,
    ) -> Result<State, ActorProcessingErr> {
        let watch = tokio::spawn(watch(Arc::clone(&owned))).abort_handle();
        Ok(State { owned, watch })
    }

    async fn handle(
        &self,
        _: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        let (PendingRequest { request, reply }, permit) = message.open();
        let owned = Arc::clone(&state.owned);
        tokio::spawn(async move {
            send(reply, answer(&owned, request).await);
            drop(permit);
        });
        Ok(())
    }
}

/// Also runs when the actor is killed: the task must not outlive the ownership of the shard.
impl Drop for State {
    fn drop(&mut self) {
        self.watch.abort();
    }
}

async fn answer(owned: &OwnedShard, request: OwnerRequest) -> OwnerResult {
    if let OwnerRequest::Lease { worker, request_number, held, running } = request {
        return lease(owned, worker, request_number, held, running).await;
    }
    if let OwnerRequest::CloseLease { worker, lease } = request {
        return close(owned, worker, lease).await;
    }
    if let OwnerRequest::AcquireQuota { lease, tenant, command } = request {
        return acquire_quota(owned, lease, tenant, command).await;
    }
    owned.read(&request).await
}

async fn lease(
    owned: &OwnedShard,
    worker: NodeInstance,
    request_number: u64,
    held: Option<LeaseId>,
    running: Vec<u64>,
) -> OwnerResult {
    // Only a leader that a quorum still follows may grant leases.
    owned.group.wait_read_index().await?;
    let group = owned.group.id();
    if let Some(id) = held {
        return match owned.leases.renew(worker, id) {
            Renewal::Renewed => Ok(OwnerResponse::Lease { id, fresh: false }),
            Renewal::Later => Err(OwnerError::Overloaded { group }),
            Renewal::Gone => Ok(OwnerResponse::NoLease),
        };
    }
    let _one = owned.leases.opening.lock().await;
    if !owned.leases.is_newest(worker, request_number) {
        return Err(OwnerError::Overloaded { group });
    }
    // The node holds nothing, so what the state lists for it is lost and can be freed.
    expire_lease(owned, worker, running).await?;
    Ok(OwnerResponse::Lease { id: owned.leases.open(worker), fresh: true })
}

async fn close(owned: &OwnedShard, worker: NodeInstance, id: LeaseId) -> OwnerResult {
    if owned.leases.holds(worker, id) {
        expire_lease(owned, worker, Vec::new()).await?;
        owned.leases.close(worker, id);
    }
    Ok(OwnerResponse::Acknowledged)
}

/// Frees the quota and the slots that the state lists for a node, if there are any.
async fn expire_lease(
    owned: &OwnedShard,
    worker: NodeInstance,
    running: Vec<u64>,
) -> Result<(), OwnerError> {
    if owned.group.view().limits.holders().contains(&worker) {
        owned.propose(protocol::Command::ExpireLease { worker, running }).await?;
    }
    Ok(())
}

async fn acquire_quota(
    owned: &OwnedShard,
    lease: LeaseId,
    tenant: TenantId,
    command: Command,
) -> OwnerResult {
    let Command::AcquireQuota { worker, .. } = command else {
        return Ok(OwnerResponse::Refused(Refusal::NotFound));
    };
    if !owned.leases.holds(worker, lease) {
        return Ok(OwnerResponse::NoLease);
    }
    let answer = owned.propose(protocol::Command::Limits(tenant, command)).await?;
    let OwnerResponse::Applied(applied) = answer else { return Ok(answer) };
    Ok(match applied.outcome {
        Ok(Reply::QuotaBatch(batch)) => OwnerResponse::QuotaBatch(batch),
        Ok(_) => OwnerResponse::Refused(Refusal::NotFound),
        Err(refusal) => OwnerResponse::Refused(refusal),
    })
}

/// Moves the tenants of this shard to the newest versions of their plans, in case the node that changed a plan did
/// not finish this.
async fn adopt_plans(owned: &OwnedShard) {
    let Some(map) = owned.map() else { return };
    let behind = |plan: &&Plan| plan.version > owned.group.view().tenants.adopted(&plan.name);
    let plans: Vec<Plan> = map.plans.values().filter(behind).cloned().collect();
    for plan in plans {
        if let Err(error) = owned.propose(protocol::Command::Plan(Box::new(plan))).await {
            debug!(group = %owned.group.id(), %error, "plan not adopted yet");
        }
    }
}

/// Upgrades the shard as soon as every node can apply the entries.
async fn upgrade(owned: &OwnedShard) {
    if owned.group.view().is_upgraded() || !owned.supports_protocol(ProtocolRange::RECORDS) {
        return;
    }
    if let Err(error) = owned.propose(protocol::Command::Upgrade).await {
        debug!(group = %owned.group.id(), %error, "shard not upgraded yet");
    }
}

/// Invalidates the keys of tenants with changes whose proposers stopped waiting. The empty command comes after those
/// changes in the log, so they are decided when it is.
async fn invalidate_undecided(owned: Arc<OwnedShard>, undecided: BTreeSet<Option<TenantId>>) {
    let worker = NodeInstance { node: owned.owner.node, incarnation: owned.owner.incarnation };
    let nothing = protocol::Command::ReturnQuota { worker, batches: Vec::new() };
    match owned.propose(nothing).await {
        Ok(_) => {
            for tenant in undecided {
                owned.leases.invalidate(tenant).await;
            }
        }
        // The next owner acknowledges no change before all leases of this one have expired.
        Err(OwnerError::NotOwner { .. }) => {}
        Err(_) => undecided.into_iter().for_each(|tenant| owned.leases.mark_undecided(tenant)),
    }
}

/// Repeats work that was left undone (invalidations, new versions of plans), upgrades the shard, and frees
/// what lost nodes hold. Also counts what limits in shadow mode would have refused.
async fn watch(owned: Arc<OwnedShard>) {
    let mut ticks = raft::ticks::ticks(EXPIRY_INTERVAL);
    let mut effects = owned.group.effects();
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            effect = effects.recv() => match effect {
                Ok(Effect::Shadowed(policy)) => {
                    metrics().shadowed.with_label_values(&[policy.name()]).inc();
                    continue;
                }
                Ok(Effect::Dispatch) | Err(RecvError::Lagged(_)) => continue,
                Err(RecvError::Closed) => return,
            },
        }
        let undecided = owned.leases.take_undecided();
        if !undecided.is_empty() {
            tokio::spawn(invalidate_undecided(Arc::clone(&owned), undecided));
        }
        adopt_plans(&owned).await;
        upgrade(&owned).await;
        let holders = owned.group.view().limits.holders();
        if holders.is_empty() {
            continue;
        }
        for worker in owned.leases.without_lease(&holders) {
            let _one = owned.leases.opening.lock().await;
            // Meanwhile the node may have asked for a lease and got quota.
            if owned.leases.without_lease(&BTreeSet::from([worker])).is_empty() {
                continue;
            }
            if let Err(error) = expire_lease(&owned, worker, Vec::new()).await {
                debug!(group = %owned.group.id(), node = %worker.node, %error, "expired lease not released yet");
            }
        }
    }
}
