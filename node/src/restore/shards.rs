//! Restores the shards, a few at a time: the state, the newer entries of the journal, the checkpoint, and last the blobs
//! that the state still needs.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use api::backups::BackupLoss;
use backup::{Group, ModelFiles};
use blobs::OfflineBlobs;
use futures::{StreamExt as _, stream};
use protocol::audit::RequestInfo;
use protocol::nodes::ClusterMap;
use protocol::{GroupId, Time};
use raft::backup::{RestorePlan, RestoreTarget, State};
use serde::{Deserialize, Serialize};
use web::journal::{self, Kinds, Repetition};

use super::directory::Directory;
use super::sources::Source;
use super::{Purpose, Repeated, RestoreError, RestoredGroup};

const SHARDS_AT_ONCE: usize = 4;
/// Stands for the tenant in a remark that has none.
pub(super) const OF_CLUSTER: &str = "cluster";

/// The stores and the plan that the shards of one restore share.
pub(super) struct Shards<'a> {
    pub(super) directory: &'a Directory,
    pub(super) target: &'a RestoreTarget,
    pub(super) blobs: &'a OfflineBlobs,
    pub(super) plan: &'a RestorePlan,
    pub(super) purpose: Purpose,
    pub(super) map: &'a ClusterMap,
    pub(super) kinds: Kinds,
}

/// A shard whose checkpoint is written.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct RestoredShard {
    pub(super) group: RestoredGroup,
    pub(super) time: Time,
    pub(super) repeated: Vec<Repeated>,
    pub(super) lost: Vec<BackupLoss>,
}

impl Shards<'_> {
    /// After a failure it waits for the shards that have begun, because their threads still write files.
    pub(super) async fn restore(
        &self,
        all: Vec<(&Source, &Group)>,
    ) -> Result<Vec<RestoredShard>, RestoreError> {
        let has_failed = &AtomicBool::new(false);
        let all = all.into_iter().take_while(|_| !has_failed.load(Ordering::Relaxed));
        let restored = stream::iter(all).map(|(source, group)| async move {
            let restored = Box::pin(self.shard(source, group)).await;
            restored.inspect_err(|_| has_failed.store(true, Ordering::Relaxed))
        });
        restored.buffer_unordered(SHARDS_AT_ONCE).collect::<Vec<_>>().await.into_iter().collect()
    }

    async fn shard(&self, source: &Source, group: &Group) -> Result<RestoredShard, RestoreError> {
        let note = format!("shard-{}", group.group);
        let (shard, machine) = if let Some(shard) = self.directory.recall(&note) {
            source.reader.progress().add(group.bytes);
            (shard, self.target.resume_shard(GroupId(group.group), self.plan).await?)
        } else {
            let mut state = source.reader.state(group, &self.directory.staging()).await?;
            let shard = self.bring_forward(source, group, &mut state).await?;
            let machine = self.target.restore_group(state, self.plan).await?;
            self.directory.remember(&note, &shard)?;
            raft::failpoint::hit("restore-shard");
            (shard, machine)
        };
        let copied = source.reader.copy_blobs(
            group,
            Arc::from(machine),
            Some(self.blobs),
            ModelFiles::Required,
        );
        Ok(RestoredShard { lost: copied.await?.lost.into_iter().collect(), ..shard })
    }

    /// Applies to a state what must outlive the restore.
    async fn bring_forward(
        &self,
        source: &Source,
        group: &Group,
        state: &mut State,
    ) -> Result<RestoredShard, RestoreError> {
        let restored = RestoredGroup::of(group, state.summary().digest);
        let machine = state.machine_mut();
        let backup = source.reader.manifest().backup;
        match self.purpose {
            Purpose::Cluster => machine.announce_restore(backup, self.plan.at),
            Purpose::Export(tenant) if machine.tenants.get(tenant).is_some() => {
                machine.deactivate()
            }
            Purpose::Export(tenant) => return Err(RestoreError::NoTenant { backup, tenant }),
        }
        // The journal has the entries of all shards, and no state knows its parts of the directory.
        let own = source.journal.iter().filter(|id| self.map.shard_of(id.tenant).0 == group.group);
        let newer = own.copied().filter(|&id| journal::is_newer(id, machine));
        let mut repeated = Vec::new();
        let mut entries = source.reader.entries(newer.collect()).await?;
        entries.sort_by_cached_key(|(_, entry)| self.kinds.is_secondary(entry));
        for (id, entry) in entries {
            let tenant = id.tenant;
            let before =
                journal::Restored { state: machine, tenant, protocol: self.map.protocol_version };
            let Repetition { writes, path, remarks } = self
                .kinds
                .repeat(&entry, &before)
                .map_err(|cause| RestoreError::Journal { tenant, cause })?;
            let named =
                if tenant.is_directory() { OF_CLUSTER.to_owned() } else { tenant.to_string() };
            repeated.extend(
                remarks.into_iter().map(|change| Repeated { tenant_id: named.clone(), change }),
            );
            if writes.is_empty() {
                continue;
            }
            let audited =
                RequestInfo { method: "RESTORE".to_owned(), ..RequestInfo::of_system(path) };
            machine.repeat(tenant, writes, audited, (group.index, self.plan.at));
        }
        repeated.dedup();
        Ok(RestoredShard { group: restored, time: machine.time, repeated, lost: Vec::new() })
    }
}
