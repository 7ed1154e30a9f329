//! Repeats work on tenants that requests left undone: invalidations, and the adoption of new versions of plans and terms.

use std::sync::Arc;
use std::time::Duration;

use protocol::Command;
use protocol::jobs::NodeInstance;
use protocol::peer::Invalidation;
use protocol::plans::Plan;
use tracing::debug;

use super::{Tenants, requests};
use crate::owned_shard::OwnedShard;
use crate::owner_request::OwnerError;

/// Interval between two attempts.
const INTERVAL: Duration = Duration::from_millis(400);

/// Moves the tenants of this shard to the newest versions of their plans, in case the node that changed a plan did
/// not finish this. Runs until it is dropped.
pub(crate) async fn follow_plans(owned: Arc<OwnedShard>, tenants: Tenants) {
    let mut ticks = raft::ticks::ticks(INTERVAL);
    loop {
        ticks.tick().await;
        owned.share_restored().await;
        let plans = newer_plans(&owned).into_iter().map(|plan| Command::Plan(Box::new(plan)));
        for command in owned.newer_terms().map(Command::Terms).into_iter().chain(plans) {
            if let Err(error) = requests::propose(&owned, &tenants, &command, None, None).await {
                debug!(group = %owned.group.id(), %error, "plan not adopted yet");
            }
        }
    }
}

fn newer_plans(owned: &OwnedShard) -> Vec<Plan> {
    let Some(map) = owned.map() else { return Vec::new() };
    let is_newer = |plan: &&Plan| plan.version > owned.group.view().tenants.adopted(&plan.name);
    map.plans.values().filter(is_newer).cloned().collect()
}

/// Invalidates the keys of tenants with changes whose proposers stopped waiting. Runs until the actor ends.
pub(crate) async fn follow_undecided(owned: Arc<OwnedShard>, tenants: Tenants) {
    let mut ticks = raft::ticks::ticks(INTERVAL);
    while let Ok(undecided) = tenants.take_undecided().await {
        tokio::spawn(invalidate_undecided(Arc::clone(&owned), tenants.clone(), undecided));
        ticks.tick().await;
    }
}

/// The empty command comes after the undecided changes in the log, so they are decided when it is.
async fn invalidate_undecided(
    owned: Arc<OwnedShard>,
    tenants: Tenants,
    undecided: Vec<Invalidation>,
) {
    let worker = NodeInstance { node: owned.owner.node, incarnation: owned.owner.incarnation };
    let nothing = Command::ReturnQuota { worker, batches: Vec::new() };
    match owned.propose(nothing).await {
        Ok(_) => {
            for invalidation in undecided {
                // After an error the actors have ended, and their leases expire.
                let _ = tenants.invalidate(invalidation).await;
            }
        }
        // The next owner acknowledges no change before all leases of this one have expired.
        Err(OwnerError::NotOwner { .. }) => {}
        Err(_) => undecided.into_iter().for_each(|again| tenants.mark_undecided(again)),
    }
}
