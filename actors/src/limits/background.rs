//! Work on limits that no request asks for: frees what lost nodes hold, upgrades the shard, and counts what limits in
//! shadow mode would have refused.

use std::sync::Arc;
use std::time::Duration;

use base::metrics::metrics;
use protocol::versions::ProtocolRange;
use protocol::{Command, Effect};
use tokio::sync::broadcast::error::RecvError;
use tracing::debug;

use super::RateLimits;
use crate::owned_shard::OwnedShard;

/// Interval between two checks for nodes that hold quota without a lease.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(400);

/// Runs until it is dropped, or the group has ended.
pub(crate) async fn run(owned: Arc<OwnedShard>, limits: RateLimits) {
    let mut ticks = raft::ticks::ticks(EXPIRY_INTERVAL);
    let mut effects = owned.group.effects();
    loop {
        tokio::select! {
            _ = ticks.tick() => {
                upgrade(&owned).await;
                expire_leases(&owned, &limits).await;
            }
            effect = effects.recv() => match effect {
                Ok(Effect::Shadowed(policy)) => {
                    metrics().shadowed.with_label_values(&[policy.name()]).inc();
                }
                Ok(Effect::Dispatch) | Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return,
            },
        }
    }
}

/// Upgrades the shard as soon as every node can apply the entries.
async fn upgrade(owned: &OwnedShard) {
    if let Err(error) = owned.begin_tables().await {
        debug!(group = %owned.group.id(), %error, "accounts and feeds not begun yet");
    }
    if owned.group.view().is_upgraded() || !owned.supports_protocol(ProtocolRange::RECORDS) {
        return;
    }
    if let Err(error) = owned.propose(Command::Upgrade).await {
        debug!(group = %owned.group.id(), %error, "shard not upgraded yet");
    }
}

/// Frees the quota and the slots of nodes without a lease.
async fn expire_leases(owned: &OwnedShard, limits: &RateLimits) {
    let holders = owned.group.view().limits.holders();
    if holders.is_empty() {
        return;
    }
    // After an error the actor has ended, and the next one frees the quota.
    let Ok(lost) = limits.without_lease(holders).await else { return };
    for worker in lost {
        if let Err(error) = limits.expire(worker).await {
            debug!(group = %owned.group.id(), node = %worker.node, %error, "expired lease not released yet");
        }
    }
}
