//! The regular pass over each shard that this node owns: it applies retention, and removes the copies of deleted
//! documents from the replicated state. The nodes then remove from their files what the state no longer has.

use std::collections::BTreeMap;
use std::time::Duration;

use protocol::documents::Document;
use protocol::records::{Collection as _, RecordKey};
use protocol::{GroupId, TenantId};
use raft::Group;
use tokio::time::Instant;
use tracing::warn;
use web::app::{App, unanswered};
use web::collections;
use web::error::Problem;
use web::sweep::Sweep;

use crate::outcomes;

/// Passes within `storage.erase_within_s`. The nodes need half of that time for their files.
const PASSES: u32 = 4;
/// Longest wait for the first pass of a new owner, and for the next one after a failure. A whole interval could pass
/// with every change of the owner.
const SOON: Duration = Duration::from_secs(60);
const INTERVAL: Duration = Duration::from_millis(500);

/// The passes over one shard. It is forgotten with the ownership, so a new owner sweeps every tenant.
#[derive(Debug)]
struct Shard {
    next_pass: Instant,
    /// The position of each tenant's documents before its last sweep.
    swept: BTreeMap<TenantId, u64>,
}

/// Makes the passes, one shard at a time, until the future is dropped.
pub(crate) async fn run(app: App) {
    let every = app.system.erasure.within() / PASSES;
    let mut shards: BTreeMap<GroupId, Shard> = BTreeMap::new();
    let mut ticks = raft::ticks::ticks(INTERVAL);
    loop {
        ticks.tick().await;
        let mut owned = app.system.host.groups();
        owned.retain(|group| group.is_owner() && !group.id().is_meta());
        shards.retain(|id, _| owned.iter().any(|group| group.id() == *id));
        for group in owned {
            let began = Instant::now();
            let first = || Shard { next_pass: began + every.min(SOON), swept: BTreeMap::new() };
            let shard = shards.entry(group.id()).or_insert_with(first);
            if shard.next_pass > began {
                continue;
            }
            shard.next_pass = began + every;
            if let Err(problem) = shard.pass(&app, &group).await
                && group.is_owner()
            {
                warn!(shard = %group.id(), reason = problem.message(), "pass over deleted documents failed");
                shard.next_pass = Instant::now() + every.min(SOON);
            }
        }
    }
}

impl Shard {
    /// The failure of one tenant does not stop the pass. It is returned at the end.
    async fn pass(&mut self, app: &App, group: &Group) -> Result<(), Problem> {
        group.wait_read_index().await.map_err(|error| unanswered(&error.into()))?;
        let tenants: Vec<_> = group.view().tenants.after(None).map(|tenant| tenant.id).collect();
        self.swept.retain(|tenant, _| tenants.binary_search(tenant).is_ok());
        let mut result = Ok(());
        for tenant in tenants.into_iter().take_while(|_| group.is_owner()) {
            let sweep = Sweep::new(app.clone(), group.clone(), tenant);
            result = result.and(self.pass_tenant(&sweep).await);
            tokio::task::yield_now().await;
        }
        outcomes::expire(app, group).await?;
        outcomes::erase(app, group, None).await?;
        result
    }

    async fn pass_tenant(&mut self, sweep: &Sweep) -> Result<(), Problem> {
        // A restored cluster may lack a later hold, so retention waits until the operator resumes the cluster.
        let is_active = sweep.app.system.host.active_since().is_some();
        if is_active && !base::clock::is_jump_unconfirmed() {
            collections::expire(sweep).await?;
        }
        let since = self.swept.get(&sweep.tenant).copied().unwrap_or(0);
        let (position, changed) =
            sweep.group.view().records.changes(sweep.tenant, Document::NAME, Some(since));
        let ids = changed.map(|keys| keys.iter().map(RecordKey::to_string).collect::<Vec<_>>());
        if ids.is_none_or(|ids| sweep.is_gone(&ids)) {
            blobs::operation(collections::erase(sweep)).await?;
        } else {
            // A kept response may also be that of a deleted upload.
            web::replies::sweep(sweep).await?;
        }
        self.swept.insert(sweep.tenant, position);
        Ok(())
    }
}
