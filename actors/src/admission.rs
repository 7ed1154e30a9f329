//! Admits work before it begins. The owner of a shard decides, from its state and without a log entry.

use std::time::Duration;

use base::clock;
use base::grant::Grant;
use protocol::admission::{Demand, Room};
use protocol::nodes::ClusterMap;
use protocol::peer::{OwnerRequest, OwnerResponse};
use protocol::versions::ProtocolRange;
use protocol::{CommandTime, NodeId, Refusal, TenantId};
use raft::boxed;
use raft::state_machine::StateMachine;

use crate::owned_shard::OwnedShard;
use crate::owner_request::{OwnerError, OwnerResult};
use crate::router::Router;
use crate::state_query;

/// Time for the release of a concurrency slot to arrive. A client's next request can be faster than that.
const RELEASE_WAIT: Duration = Duration::from_millis(50);
/// A job up to this size may be admitted by the replica on this node, which saves a call to the owner. If the replica
/// is behind, the owner refuses the job before it reaches the log, or so few bytes are stored in vain.
const SMALL_BYTES_MAX: u64 = blobs::INLINE_BYTES_MAX as u64;
const REPLICA_AGE_MAX: Duration = Duration::from_secs(1);

/// The answer to a demand.
#[derive(Debug)]
pub enum Answer {
    Granted(Grant),
    /// A refusal, or the first outcome of a repeated request.
    Withheld {
        response: OwnerResponse,
        owner: Option<NodeId>,
    },
}

impl Answer {
    fn of(tenant: TenantId, response: OwnerResponse, owner: Option<NodeId>) -> Self {
        let OwnerResponse::Admitted(room) = response else {
            return Self::Withheld { response, owner };
        };
        Self::Granted(Grant::admitted(tenant, room))
    }
}

/// Asks whether the limits would take some work. The question spends nothing.
#[boxed]
pub async fn ask(
    router: &Router,
    map: &ClusterMap,
    tenant: TenantId,
    demand: Demand,
) -> Result<Answer, OwnerError> {
    // Owners of earlier releases check the limits only in the log entry.
    if map.protocol_version < ProtocolRange::ADMISSION {
        return Ok(Answer::Granted(Grant::admitted(tenant, Room::default())));
    }
    let is_small_job = demand.priority.is_some() && (1..=SMALL_BYTES_MAX).contains(&demand.bytes);
    let group = map.shard_of(tenant);
    let request = OwnerRequest::Admit(tenant, Box::new(demand));
    if is_small_job
        && let Some(read) = router.stale_read(group, &request)
        && let OwnerResponse::Admitted(room) = read.response
        && read.age <= REPLICA_AGE_MAX
    {
        return Ok(Answer::Granted(Grant::admitted(tenant, room)));
    }
    let routed = router.request(group, request).await;
    Ok(Answer::of(tenant, routed.result?, routed.owner))
}

/// [`ask`] for work that runs on the owner.
pub(crate) async fn ask_here(
    owned: &OwnedShard,
    tenant: TenantId,
    demand: &Demand,
) -> Result<Answer, OwnerError> {
    Ok(Answer::of(tenant, decide(owned, tenant, demand).await?, None))
}

/// Decides a demand on the owner. Only a refusal needs a quorum, because the log entry checks admitted work again.
pub(crate) async fn decide(owned: &OwnedShard, tenant: TenantId, demand: &Demand) -> OwnerResult {
    let first = state_query::admit(&owned.group.view(), tenant, demand, owned.clock.stamp());
    let OwnerResponse::Refused(refusal) = first else { return Ok(first) };
    if matches!(refusal, Refusal::Concurrency { limit: 1.., .. }) {
        tokio::time::sleep(RELEASE_WAIT).await;
    }
    let view = owned.group.read().await?;
    Ok(state_query::admit(&view, tenant, demand, owned.clock.stamp()))
}

/// Admits work that no request has asked for, by [`StateMachine::may_work`] at the present time.
pub fn may_work(view: &StateMachine, tenant: TenantId) -> Result<Grant, Refusal> {
    let time = clock::now().max(view.time);
    let now = CommandTime { time, monotonic: view.monotonic, ..CommandTime::default() };
    view.may_work(tenant, state_query::stamp(view, tenant, now))?;
    Ok(Grant::admitted(tenant, Room::default()))
}
