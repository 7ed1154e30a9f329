//! Admits work before it begins. The owner of a shard decides, from its state and without a log entry.

use std::time::Duration;

use protocol::admission::{Demand, Payer};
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
    let first = answer(&owned.group.view(), tenant, demand, owned.clock.stamp());
    let OwnerResponse::Refused(refusal) = first else { return Ok(first) };
    if matches!(refusal, Refusal::Concurrency { limit: 1.., .. }) {
        tokio::time::sleep(RELEASE_WAIT).await;
    }
    let view = Box::pin(owned.group.read()).await?;
    Ok(answer(&view, tenant, demand, owned.clock.stamp()))
}

/// Decides a demand from a state. A repeated request gets its first outcome, whatever is left of the limits.
pub(crate) fn answer(
    view: &StateMachine,
    tenant: TenantId,
    demand: &Demand,
    now: CommandTime,
) -> OwnerResponse {
    let now = state_query::stamp(view, tenant, now);
    let first = demand.idempotency.as_ref().and_then(|key| view.idempotency.find_at(key, now.time));
    let first = match first {
        Some(Ok(first)) => Box::new(first),
        Some(Err(refusal)) => return OwnerResponse::Refused(refusal),
        None => {
            let room = view.admit(tenant, demand, now);
            return room.map_or_else(OwnerResponse::Refused, OwnerResponse::Admitted);
        }
    };
    let key = if let Payer::Request(billing) = demand.payer { billing.key } else { None };
    match key.and_then(|key| view.limits_report(tenant, Some(key), now)) {
        Some(left) => OwnerResponse::Counted(first, Box::new(left)),
        None => OwnerResponse::Applied(first),
    }
}

/// [`StateMachine::may_work`] at the present time.
pub fn may_work(view: &StateMachine, tenant: TenantId) -> Result<(), Refusal> {
    let time = clock::median_wall_clock().max(view.time);
    let now = CommandTime { time, monotonic: view.monotonic, ..CommandTime::default() };
    view.may_work(tenant, state_query::stamp(view, tenant, now))
}
