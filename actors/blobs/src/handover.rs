//! The blobs of shards that this node has left. It may have the last copy of one, for example after it was lost.
//!
//! Invariant: they are deleted only after a majority of the shard's voters has said that it lacks none of them.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::future::join_all;
use protocol::nodes::ClusterMap;
use protocol::versions::ProtocolRange;
use protocol::{Digest, GroupId, NodeId, TenantId, codec};
use raft::network::{Class, Kind};
use raft::state_machine::BlobCursor;
use tracing::debug;

use super::Blobs;
use super::repair::Pace;

/// Time for a replica to fetch what it lacks. It keeps what it has fetched, so a later attempt needs less.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(300);
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);
/// A replica that lacks more blobs lists none.
const MISSING_MAX: usize = 100_000;

/// The shards without a replica here of which this node has blobs.
#[derive(Debug, Default)]
pub struct LeftShards {
    /// Their replicas need none of these blobs.
    pub(crate) released: BTreeSet<GroupId>,
    /// Their replicas may need some.
    pub needed: BTreeSet<GroupId>,
}

impl Blobs {
    /// Asks the replicas of the shards that this node has left, as far as it has blobs of the selected tenants.
    pub async fn left_shards(
        &self,
        map: &ClusterMap,
        is_selected: impl Fn(TenantId) -> bool,
    ) -> std::io::Result<LeftShards> {
        let is_left = |group: &GroupId| map.replica_on(*group, self.host.node()).is_none();
        let mut left = LeftShards::default();
        if !map.groups.keys().any(is_left) {
            return Ok(left);
        }
        let index = self.disk.index();
        let held = tokio::task::spawn_blocking(move || index.tenants()).await??;
        let selected = held.into_iter().filter(|&tenant| is_selected(tenant));
        let groups: BTreeSet<GroupId> = selected.map(|it| map.group_of_blobs(it)).collect();
        for group in groups {
            if !is_left(&group) {
                continue;
            }
            if self.is_released(map, group).await {
                left.released.insert(group);
            } else {
                left.needed.insert(group);
            }
        }
        Ok(left)
    }

    async fn is_released(&self, map: &ClusterMap, group: GroupId) -> bool {
        let is_supported = map.protocol_version >= ProtocolRange::HEALTH;
        let Some(placement) = map.groups.get(&group).filter(|_| is_supported) else { return false };
        let voters: Vec<NodeId> = placement.stable_replicas().map(|(_, node)| node).collect();
        let answers = join_all(voters.iter().map(|&node| self.missing_on(node, group))).await;
        let needs_none = |missing: &&Vec<(TenantId, Digest)>| {
            missing.iter().all(|&(tenant, digest)| !self.has(tenant, digest))
        };
        answers.iter().flatten().filter(needs_none).count() > voters.len() / 2
    }

    async fn missing_on(&self, node: NodeId, group: GroupId) -> Option<Vec<(TenantId, Digest)>> {
        let peers = self.host.peers();
        let call =
            peers.call(node, Class::Bulk, Kind::BlobsMissing, group, Bytes::new(), ANSWER_TIMEOUT);
        let answer = call.await.inspect_err(|error| debug!(%group, %error, "blobs not confirmed"));
        codec::decode(&answer.ok()?).ok()
    }

    /// Fetches the blobs that the newest state of a group refers to, and encodes the names of those that it cannot get.
    pub(super) async fn list_missing(&self, id: GroupId) -> Result<Bytes, String> {
        let group = self.host.group(id).ok_or("the group is not here")?;
        let is_current = if group.is_owner() {
            group.wait_read_index().await.is_ok()
        } else {
            group.follow(self.host.peers(), CATCH_UP_TIMEOUT).await
        };
        if !is_current {
            return Err("the replica is behind".to_owned());
        }
        let mut missing = Vec::new();
        let mut next = Some(BlobCursor::default());
        while let Some(cursor) = next {
            let (named, after) = group.view().blobs(cursor);
            self.fetch_missing(id, named.clone(), Pace::Urgent).count().await;
            let names = named.into_iter().map(|(tenant, blob)| (tenant, blob.digest));
            missing.extend(names.filter(|&(tenant, digest)| !self.has(tenant, digest)));
            if missing.len() > MISSING_MAX {
                return Err("too many blobs are missing".to_owned());
            }
            next = after;
            tokio::task::yield_now().await;
        }
        codec::encode(&missing).map(Bytes::from).map_err(|error| error.to_string())
    }
}
