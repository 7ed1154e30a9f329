//! Fires the timers of a shard that this node owns. It keeps no state: a new owner reads the same rows, and the state
//! machine ignores a second firing.

use std::sync::Arc;
use std::time::Duration;

use base::clock;
use futures::future::join_all;
use protocol::records::timers::TimerId;
use protocol::{Command, TenantId};
use tracing::debug;

use crate::jobs::answers::note_end_of;
use crate::owned_shard::OwnedShard;

/// Longest time until a new timer is noticed, and the pause after a failed proposal.
const INTERVAL: Duration = Duration::from_millis(400);
/// Shortest pause between two rounds. It paces timers that continue at once, such as the purge of a tenant.
const PAUSE: Duration = Duration::from_millis(20);
/// Timers that are proposed together.
const BATCH_MAX: usize = 64;

/// Runs until it is aborted.
pub(crate) async fn run(owned: Arc<OwnedShard>) {
    // The shards of an idle node wake up together.
    let mut ticks = raft::ticks::ticks(INTERVAL);
    loop {
        let is_held = clock::is_jump_unconfirmed();
        let due: Vec<_> = {
            let view = owned.group.view();
            let due = view.timers.due(owned.clock.now());
            due.filter(|(_, id)| !is_held || !is_irreversible(id)).take(BATCH_MAX).collect()
        };
        let fired = join_all(due.into_iter().map(|(tenant, id)| fire(&owned, tenant, id))).await;
        let may_hurry = !is_held && !fired.contains(&false);
        let next = owned.group.view().timers.next_due().filter(|_| may_hurry);
        let wait =
            next.map_or(INTERVAL, |due| Duration::from_millis(due.ms_since(owned.clock.now())));
        if wait < INTERVAL {
            tokio::time::sleep(wait.max(PAUSE)).await;
        } else {
            ticks.tick().await;
        }
    }
}

/// Whether a timer deletes, invoices or ends without an order. It waits during a jump of the clocks.
fn is_irreversible(id: &TimerId) -> bool {
    matches!(id, TimerId::Retention | TimerId::Billing | TimerId::TrialEnd)
}

/// Returns whether the proposal was committed.
async fn fire(owned: &OwnedShard, tenant: TenantId, id: TimerId) -> bool {
    let answered = owned.propose(Command::firing(tenant, id.clone())).await;
    if let TimerId::JobDeadline(job) = id {
        note_end_of(owned, tenant, job, &answered);
    }
    answered.inspect_err(|error| debug!(%tenant, %error, "timer not fired yet")).is_ok()
}
