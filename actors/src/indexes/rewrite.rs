//! Writes the files of the indexes anew, without the terms of deleted texts or with a new key.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use protocol::TenantId;
use search::text::Outdated;
use tokio::task::spawn_blocking;

use super::{IndexError, Indexes};

/// A merge that began earlier keeps old files until it ends. They are looked for this often, with this pause.
const CHECKS_MAX: u32 = 600;
const PAUSE: Duration = Duration::from_millis(100);

impl Indexes {
    /// Removes from the files what the replicas of this node no longer have, of some tenants or of all.
    pub(crate) async fn erase(
        &self,
        tenants: Option<&BTreeSet<TenantId>>,
    ) -> Result<(), IndexError> {
        let Some(map) = self.router.map().filter(|_| self.dir.exists()) else { return Ok(()) };
        let is_covered = |tenant: &TenantId| tenants.is_none_or(|all| all.contains(tenant));
        self.end_histories(is_covered).await;
        self.remove_departed().await?;
        let names = self.store().await?.tenants()?;
        let stored = names.iter().filter_map(|name| TenantId::parse(name).ok());
        let known: BTreeSet<_> = stored.chain(self.all().iter().map(|it| it.tenant)).collect();
        for tenant in known.into_iter().filter(is_covered) {
            let group = self.host.group(map.shard_of(tenant));
            let Some(group) = group.filter(|it| it.view().tenants.get(tenant).is_some()) else {
                continue;
            };
            self.commit_one(&self.catch_up(&group, tenant).await?).await?;
        }
        self.rewrite(Outdated::WithDeletedTexts).await
    }

    pub(crate) async fn rewrite(&self, outdated: Outdated) -> Result<(), IndexError> {
        if !self.dir.exists() {
            return Ok(());
        }
        let store = self.store().await?;
        let rewriting = Arc::clone(&store);
        let old = Arc::new(spawn_blocking(move || rewriting.rewrite(outdated)).await??);
        for _ in 0..CHECKS_MAX {
            let store = Arc::clone(&store);
            let old = Arc::clone(&old);
            if spawn_blocking(move || store.remove_old(&old)).await?? {
                return Ok(());
            }
            tokio::time::sleep(PAUSE).await;
        }
        Err(IndexError::Behind)
    }
}
