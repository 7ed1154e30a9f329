//! Admits work before it begins. The owner of a shard decides, from its state and without a log entry.

use std::time::Duration;

use protocol::admission::Demand;
use protocol::peer::OwnerResponse;
use protocol::{CommandTime, Refusal, TenantId};
use raft::state_machine::StateMachine;

use crate::owned_shard::OwnedShard;
use crate::owner_request::OwnerResult;
use crate::{clock, state_query};

/// Time for the release of a concurrency slot to arrive. A client's next request can be faster than that.
const RELEASE_WAIT: Duration = Duration::from_millis(50);

/// Decides a demand on the owner. Only a refusal needs a quorum, because the log entry checks admitted work again.
pub(crate) async fn decide(owned: &OwnedShard, tenant: TenantId, demand: &Demand) -> OwnerResult {
    let first = state_query::admit(&owned.group.view(), tenant, demand, owned.clock.stamp());
    let OwnerResponse::Refused(refusal) = first else { return Ok(first) };
    if matches!(refusal, Refusal::Concurrency { limit: 1.., .. }) {
        tokio::time::sleep(RELEASE_WAIT).await;
    }
    let view = Box::pin(owned.group.read()).await?;
    Ok(state_query::admit(&view, tenant, demand, owned.clock.stamp()))
}

/// [`StateMachine::may_work`] at the present time.
pub fn may_work(view: &StateMachine, tenant: TenantId) -> Result<(), Refusal> {
    let time = clock::median_wall_clock().max(view.time);
    let now = CommandTime { time, monotonic: view.monotonic, ..CommandTime::default() };
    view.may_work(tenant, state_query::stamp(view, tenant, now))
}
