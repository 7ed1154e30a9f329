//! Handles replicas whose data is damaged: they are retired, and the cluster creates new ones.
//!
//! Invariant: a replica that may have forgotten a vote or an entry never takes part again. Its id is retired in
//! the log first. If the log itself is damaged, it is replaced by a new one in which every id that this node
//! was ever given is retired.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use protocol::nodes::{ClusterMap, Command};
use protocol::{GroupId, NodeId, Refusal, ReplicaId, Reply};
use serde::{Deserialize, Serialize};
use tracing::{debug, error, info};

use super::{HostError, NodeHost};
use crate::checkpoint::{Checkpoint, CheckpointError};
use crate::ticks::ticks;

/// Interval at which a node checks whether the cluster map assigns a retired replica to it.
const CHECK_INTERVAL: Duration = Duration::from_millis(600);
/// Number of starts whose damaged files are kept.
const DAMAGED_DIRS_MAX: usize = 3;

/// Damaged data that was found when this process started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Damage {
    /// The group whose state was damaged; `None` for the log of all groups.
    pub group: Option<GroupId>,
    /// The damaged file, and the error.
    pub why: String,
}

/// Request of a node for a new replica of the meta group, because its own is lost.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct MetaReplicaRequest {
    pub lost: ReplicaId,
}

/// Reply to a [`MetaReplicaRequest`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum MetaReplicaReply {
    /// The new replica. Lower replica ids of this node are no longer valid.
    As(ReplicaId),
    Refused(Refusal),
    /// The lost replica is still a member, or there is no leader: ask again later.
    NotYet,
}

/// Creates a directory for the damaged files of one start, and deletes the oldest ones.
pub fn create_damaged_dir(data: &Path, incarnation: u64) -> io::Result<PathBuf> {
    use std::os::unix::fs::DirBuilderExt as _;
    let all = data.join("damaged");
    let place = all.join(incarnation.to_string());
    std::fs::DirBuilder::new().recursive(true).mode(0o700).create(&place)?;
    let mut starts = BTreeSet::new();
    for entry in std::fs::read_dir(&all)? {
        let start = entry?.file_name().to_str().and_then(|name| name.parse::<u64>().ok());
        starts.extend(start);
    }
    while starts.len() > DAMAGED_DIRS_MAX {
        let Some(oldest) = starts.pop_first() else { break };
        std::fs::remove_dir_all(all.join(oldest.to_string()))?;
    }
    Ok(place)
}

impl NodeHost {
    /// All damage that was found since this process started.
    #[must_use]
    pub fn damage(&self) -> Vec<Damage> {
        self.damage.lock().unwrap_or_else(|_| std::process::abort()).clone()
    }

    /// Records damage that was found before the host was created.
    pub fn record_damage(&self, damage: Damage) {
        self.damage.lock().unwrap_or_else(|_| std::process::abort()).push(damage);
    }

    /// Starts a replica, or retires it if its state is damaged and there are other nodes.
    pub(super) async fn run_or_retire(
        self: &Arc<Self>,
        group: GroupId,
        replica: ReplicaId,
    ) -> Result<(), HostError> {
        let damaged = match self.run(group, replica).await {
            Err(
                damaged @ (HostError::Checkpoint(CheckpointError::Damaged { .. })
                | HostError::Undecryptable(_)),
            ) => damaged,
            run => return run.map(drop),
        };
        if self.peers.known().iter().all(|&node| node == self.node()) {
            return Err(damaged);
        }
        error!(%group, %replica, %damaged, "replica is corrupt; replacing it from its peers");
        self.wal.group(group.0).retire(replica.0).await?;
        crate::failpoint::hit("give-up-retired");
        let (from, data) = (self.storage.checkpoints(), self.storage.data.clone());
        let incarnation = self.local_node.incarnation;
        let moved = tokio::task::spawn_blocking(move || {
            let place = create_damaged_dir(&data, incarnation)?;
            Ok::<_, HostError>(Checkpoint::set_aside(&from, group, &place)?)
        });
        moved.await.map_err(|error| HostError::Start { group, why: error.to_string() })??;
        self.record_damage(Damage { group: Some(group), why: damaged.to_string() });
        Ok(())
    }

    /// Reports replicas that the map assigns to this node but that are retired, until the map has none of them.
    pub(super) async fn report_lost_replicas(self: Arc<Self>) {
        let changes = self.map();
        let mut ticks = ticks(CHECK_INTERVAL);
        loop {
            ticks.tick().await;
            let lost =
                changes.borrow().as_ref().map(|map| self.lost_replicas(map)).unwrap_or_default();
            // The local map may be outdated and still contain replicas that were removed.
            if lost.is_empty() || self.sync_map().await.is_err() {
                continue;
            }
            let lost =
                changes.borrow().as_ref().map(|map| self.lost_replicas(map)).unwrap_or_default();
            for (group, replica) in lost {
                info!(%group, %replica, "reporting a lost replica to the cluster");
                if let Err(error) =
                    self.propose_meta(Command::DropDamagedReplica { group, replica }).await
                {
                    debug!(%group, %error, "lost replica not reported");
                }
            }
        }
    }

    fn lost_replicas(&self, map: &ClusterMap) -> Vec<(GroupId, ReplicaId)> {
        let lost = |(&group, placement): (&GroupId, &protocol::nodes::Placement)| {
            let replica = map.replica_on(group, self.node())?;
            let retired = self.wal.group(group.0).retired()?;
            let is_lost = retired >= replica.0 && !placement.leaving.contains(&replica);
            is_lost.then_some((group, replica))
        };
        map.groups.iter().filter_map(lost).collect()
    }

    /// Gives a node a new replica of the meta group after the lost one was removed. The node saves the new id
    /// before the replica starts, and may ask again until then.
    pub(super) async fn replace_meta_replica(
        &self,
        node: NodeId,
        asked: MetaReplicaRequest,
    ) -> MetaReplicaReply {
        let group = GroupId::META;
        if self.sync_map().await.is_err() {
            return MetaReplicaReply::NotYet;
        }
        let Some(map) = self.map().borrow().clone() else { return MetaReplicaReply::NotYet };
        if !map.nodes.contains_key(&node) {
            return MetaReplicaReply::Refused(Refusal::NotFound);
        }
        let command = match map.replica_on(group, node) {
            Some(replica) if replica == asked.lost => {
                Command::DropDamagedReplica { group, replica }
            }
            Some(replica) => return MetaReplicaReply::As(replica),
            None => Command::AddReplica { group, node },
        };
        match self.propose_meta(command).await.map(|applied| applied.outcome) {
            Ok(Ok(Reply::Replica(replica))) => MetaReplicaReply::As(replica),
            // Another request was faster, or a move is in progress: the next request sees the new state.
            Ok(Ok(_) | Err(Refusal::Moving { .. } | Refusal::Exists | Refusal::NotFound))
            | Err(_) => MetaReplicaReply::NotYet,
            Ok(Err(refusal)) => MetaReplicaReply::Refused(refusal),
        }
    }
}
