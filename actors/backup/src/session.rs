//! The state that the groups of one backup share: the node, the cluster map at the start, and the keys.

use std::collections::BTreeSet;

use protocol::erasure::TenantDeletion;
use protocol::nodes::ClusterMap;
use protocol::peer::{OwnerRequest, OwnerResponse};
use protocol::versions::ProtocolRange;
use protocol::{GroupId, Name, TenantId};
use raft::backup::BackupKeys;
use raft::node::group_snapshot::GroupSnapshot;

use super::Inner;
use super::error::RunError;
use super::keys::KeyFile;

pub(super) struct Session<'a> {
    pub(super) inner: &'a Inner,
    pub(super) map: &'a ClusterMap,
    pub(super) keys: KeyFile,
    /// The deleted tenants of the journal, before any snapshot was taken.
    pub(super) deleted: BTreeSet<TenantId>,
}

impl Session<'_> {
    /// `None` while the cluster may have releases that cannot read encrypted backups.
    pub(super) fn encryption(&self) -> Option<&BackupKeys> {
        (self.map.protocol_version >= ProtocolRange::PROTECTION).then_some(&self.keys.keys)
    }

    /// Fails for a shard that has got a region since the start.
    pub(super) async fn snapshot(&self, group: GroupId) -> Result<GroupSnapshot, RunError> {
        let snapshot = self.inner.host.snapshot_group(group).await?;
        let now = self.inner.router.map().ok_or(RunError::NoMap)?;
        if now.residence(group).is_some() && self.map.residence(group).is_none() {
            return Err(RunError::Changed(format!("the region of shard {group}")));
        }
        Ok(snapshot)
    }

    /// The numbers of rotated and of erased keys among the tenants of a group.
    pub(super) fn key_changes(&self, group: GroupId) -> [usize; 2] {
        let is_member = |tenant: &&TenantId| self.map.group_of_blobs(**tenant) == group;
        <[_; 2]>::from(self.keys.keys.changes()).map(|all| all.iter().filter(is_member).count())
    }

    /// The tenants of a shard that have a key and are not among those of its snapshot.
    pub(super) fn missing(
        &self,
        group: GroupId,
        present: &BTreeSet<TenantId>,
    ) -> Result<Vec<TenantId>, RunError> {
        if let Some(&tenant) =
            present.iter().find(|it| self.deleted.contains(it) || self.keys.keys.is_erased(**it))
        {
            return Err(RunError::Returned(tenant));
        }
        let mut missing = self.keys.keys.tenants();
        missing.retain(|&it| self.map.shard_of(it) == group && !present.contains(&it));
        Ok(missing)
    }

    /// Makes the deleted ones among the missing tenants unreadable in all backups. Returns whether there were any.
    pub(super) async fn erase_deleted(
        &mut self,
        mut missing: BTreeSet<TenantId>,
        region: Option<&Name>,
    ) -> Result<bool, RunError> {
        let map = self.map;
        // Their shards had no tenant when a region got them.
        let is_elsewhere =
            |it: &TenantId| map.residence(map.shard_of(*it)).map(|at| &at.region) != region;
        missing.extend(self.keys.keys.tenants().into_iter().filter(is_elsewhere));
        missing.retain(|&it| !it.is_directory() && !self.keys.keys.is_erased(it));
        let mut deleted = Vec::new();
        for tenant in missing {
            deleted.extend(is_deleted(self.inner, map, tenant).await.then_some(tenant));
        }
        self.keys.erase(map, &deleted).await.map_err(RunError::Keys)?;
        Ok(!deleted.is_empty())
    }
}

/// Whether a tenant is gone and the directory has its [`TenantDeletion`]. Without an answer, the next backup asks again.
pub(super) async fn is_deleted(inner: &Inner, map: &ClusterMap, tenant: TenantId) -> bool {
    let found = inner.router.request(map.shard_of(tenant), OwnerRequest::Tenant(tenant)).await;
    if !matches!(found.result, Ok(OwnerResponse::Refused(protocol::Refusal::NotFound))) {
        return false;
    }
    let (part, id) = TenantDeletion::place(tenant);
    let found = inner.router.request(map.shard_of(part), OwnerRequest::Record(part, id)).await;
    matches!(found.result, Ok(OwnerResponse::Record(_)))
}
