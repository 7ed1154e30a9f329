//! One pass over the stores of a node, which writes them anew without what was deleted, or with the newest key.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use base::node_keys::NodeKeysError;
use blobs::OPERATION_MAX;
use futures::future::{join_all, try_join_all};
use protocol::nodes::{self, ClusterMap};
use protocol::peer::{OwnerRequest, OwnerResponse};
use protocol::{Command, GroupId, NodeId, TenantId};
use raft::Group;
use raft::node::RewriteError;
use search::text::Outdated;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use super::{Answer, Erasure, Question};
use crate::indexes::IndexError;

/// The folders of a data directory that have content of tenants.
pub(super) const STORES: [&str; 6] = ["blobs", "cache", "checkpoint", "damaged", "index", "wal"];
const APPLY_TIMEOUT: Duration = Duration::from_secs(10);
const OPERATIONS_PAUSE: Duration = Duration::from_millis(200);
/// Time for the last proposal of an operation to reach the owner, if its client has gone.
const PROPOSAL_DELAY: Duration = Duration::from_secs(1);

/// Some tenants; `None` for all.
pub(super) type Tenants = Option<BTreeSet<TenantId>>;

/// Why a pass has not ended. A later one may.
#[derive(Debug, thiserror::Error)]
pub(super) enum FileError {
    #[error("the replica of group {0} cannot catch up with its leader")]
    Behind(GroupId),
    #[error("the replicas of this node have changed")]
    Moved,
    #[error(
        "this node may have the last copy of content of shard {0}, and waits until its replicas have fetched it"
    )]
    LastCopy(GroupId),
    #[error(transparent)]
    State(#[from] RewriteError),
    #[error("index: {0}")]
    Index(#[from] IndexError),
    #[error(transparent)]
    Keys(#[from] NodeKeysError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// How long the wait for a node's operations lasts if it does not answer.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Silence {
    Ignored,
    /// It may be paused or cut off, and go on later.
    Awaited,
}

impl Erasure {
    /// Removes from all files what the cluster has deleted until now. Returns the cluster map of the pass.
    pub(super) async fn erase(&self, tenants: Tenants) -> Result<Arc<ClusterMap>, FileError> {
        let map = self.current_map().await?;
        let groups = self.groups_of(&map, &tenants)?;
        // A late entry would bring deleted content into the new log.
        self.await_operations(&map, &tenants, Silence::Ignored).await;
        self.rewrite_states(&groups).await?;
        self.deps.indexes.erase(tenants.as_ref()).await?;
        self.remove_leftovers(&map).await?;
        self.erase_blobs(&map, &groups, tenants).await?;
        Ok(map)
    }

    /// Writes all files anew that have content of the tenants under another key than the newest.
    pub(super) async fn encrypt(&self, tenants: Tenants) -> Result<Arc<ClusterMap>, FileError> {
        let map = self.current_map().await?;
        self.rewrite_states(&self.groups_of(&map, &tenants)?).await?;
        raft::failpoint::hit("rotate-states");
        self.deps.indexes.rewrite(Outdated::WithAnOldKey).await?;
        self.remove_leftovers(&map).await?;
        raft::failpoint::hit("rotate-index");
        self.deps.blobs.encrypt_again(tenants).await?;
        Ok(map)
    }

    pub(super) async fn current_map(&self) -> Result<Arc<ClusterMap>, FileError> {
        let synced = self.deps.host.sync_map().await;
        self.deps.router.map().filter(|_| synced.is_ok()).ok_or(FileError::Behind(GroupId::META))
    }

    /// The local replicas of the tenants' shards, if they are those that the map names.
    fn groups_of(&self, map: &ClusterMap, tenants: &Tenants) -> Result<Vec<Group>, FileError> {
        let host = &self.deps.host;
        let ids: BTreeSet<GroupId> = match tenants {
            Some(tenants) => tenants.iter().map(|&tenant| map.shard_of(tenant)).collect(),
            None => map.groups.keys().copied().collect(),
        };
        let mut groups = Vec::new();
        for id in ids {
            let group = host.group(id);
            if group.as_ref().map(Group::replica) != map.replica_on(id, host.node()) {
                return Err(FileError::Moved);
            }
            groups.extend(group);
        }
        Ok(groups)
    }

    async fn rewrite_states(&self, groups: &[Group]) -> Result<(), FileError> {
        let host = &self.deps.host;
        // Not `try_join_all`: a checkpoint that is being written must not lose its turn to another.
        let rewritten = join_all(groups.iter().map(|group| async move {
            let applied = self.catch_up(group).await?;
            Ok::<_, FileError>(host.rewrite_state(group, applied).await?)
        }));
        rewritten.await.into_iter().collect::<Result<(), _>>()?;
        Ok(host.rewrite_log().await?)
    }

    /// Waits until a replica has applied everything that its owner has been sent, and returns the last entry of that.
    async fn catch_up(&self, group: &Group) -> Result<u64, FileError> {
        let id = group.id();
        let index = if id.is_meta() {
            let applied = self.deps.host.propose_meta(nodes::Command::DigestMarker).await;
            applied.ok().map(|applied| applied.index)
        } else {
            let marker = OwnerRequest::propose(Box::new(Command::DigestMarker));
            match self.deps.router.request(id, marker).await.result {
                Ok(OwnerResponse::Applied(applied)) => Some(applied.index),
                Ok(_) | Err(_) => None,
            }
        };
        match index {
            Some(index) if group.wait_applied(index, APPLY_TIMEOUT).await => Ok(index),
            Some(_) | None => Err(FileError::Behind(id)),
        }
    }

    async fn remove_leftovers(&self, map: &ClusterMap) -> io::Result<()> {
        self.deps.host.discard_retired(map).await?;
        self.deps.cache.clear_disk().await?;
        let host = Arc::clone(&self.deps.host);
        spawn_blocking(move || host.remove_unused_states()).await?
    }

    async fn erase_blobs(
        &self,
        map: &Arc<ClusterMap>,
        groups: &[Group],
        tenants: Tenants,
    ) -> Result<(), FileError> {
        // A late copy of a deleted blob would count as stored again.
        self.await_operations(map, &tenants, Silence::Ignored).await;
        let erasure = self.deps.blobs.begin_erasure().await;
        self.await_operations(&*self.current_map().await?, &tenants, Silence::Awaited).await;
        sleep(PROPOSAL_DELAY).await;
        try_join_all(groups.iter().map(|group| self.catch_up(group))).await?;
        // Twice, because a reference may move to a row that the first time has passed.
        for group in groups.iter().chain(groups) {
            erasure.claim(group.clone()).await?;
        }
        // Only an order removes the blobs of a shard that this node has left.
        if let Some(ordered) = &tenants {
            let left = self.deps.blobs.left_shards(map, |it| ordered.contains(&it)).await?;
            if let Some(&group) = left.needed.first() {
                return Err(FileError::LastCopy(group));
            }
        }
        let replicas = |groups: &[Group]| Vec::from_iter(groups.iter().map(Group::replica));
        if replicas(&self.groups_of(&*self.current_map().await?, &tenants)?) != replicas(groups) {
            return Err(FileError::Moved);
        }
        let map = Arc::clone(map);
        let local: BTreeSet<GroupId> = groups.iter().map(Group::id).collect();
        let is_covered = move |tenant| match &tenants {
            _ if tenant == TenantId::CLUSTER => false,
            Some(ordered) => ordered.contains(&tenant),
            None => local.contains(&map.shard_of(tenant)),
        };
        Ok(erasure.finish(is_covered).await?)
    }

    /// Waits until the operations have ended that have stored blobs of the tenants until now, on any node.
    async fn await_operations(&self, map: &ClusterMap, tenants: &Tenants, silence: Silence) {
        let began = Instant::now();
        let is_member = |node: &NodeId| {
            self.deps.router.map().is_some_and(|map| map.nodes.get(node).is_some_and(|it| !it.lost))
        };
        let waits = map.nodes.keys().map(|node| async move {
            let mut before = u64::MAX;
            while began.elapsed() < OPERATION_MAX && is_member(node) {
                let question = Question::Operations { tenants: tenants.clone(), before };
                match self.ask(*node, question).await {
                    Some(Answer::Operations(None)) => return,
                    Some(Answer::Operations(Some(next))) => before = next,
                    Some(_) | None if silence == Silence::Ignored => return,
                    Some(_) | None => {}
                }
                sleep(OPERATIONS_PAUSE).await;
            }
        });
        join_all(waits).await;
    }

    /// The size of all files in the stores.
    pub(super) async fn stored_bytes(&self) -> u64 {
        fn size(path: &Path) -> u64 {
            match std::fs::read_dir(path) {
                Ok(files) => files.flatten().map(|file| size(&file.path())).sum(),
                Err(_) => std::fs::metadata(path).map_or(0, |file| file.len()),
            }
        }
        let data = self.deps.settings.data.clone();
        let sum = spawn_blocking(move || STORES.iter().map(|store| size(&data.join(store))).sum());
        sum.await.unwrap_or_default()
    }
}
