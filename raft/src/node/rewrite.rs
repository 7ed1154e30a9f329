//! Writes the checkpoints and the log of a node anew. The new files have the newest key, and nothing that the state
//! has lost: no freed pages, and no purged entries.

use std::io;
use std::time::Duration;

use protocol::GroupId;
use protocol::nodes::ClusterMap;
use tokio::time::{Instant, sleep};

use super::NodeHost;
use crate::boxed;
use crate::group::Group;
use crate::wal::SubmitError;

const PAUSE: Duration = Duration::from_millis(50);
/// Longest wait for followers. One that is behind the purged log needs a whole snapshot.
const FOLLOWERS_WAIT: Duration = Duration::from_secs(2);
/// Longest wait for a snapshot that is being sent. Its receiver needs the entries after it.
const SNAPSHOT_WAIT: Duration = Duration::from_secs(600);
const TIMEOUT: Duration = Duration::from_secs(30);

/// Why files were not written anew. A later attempt may succeed.
#[derive(Debug, thiserror::Error)]
pub enum RewriteError {
    #[error("the checkpoint of group {group} is not written: {why}")]
    Checkpoint { group: GroupId, why: String },
    #[error("the log of group {0} is not purged yet")]
    NotPurged(GroupId),
    #[error("old segments of the log are not deleted yet")]
    SegmentsStay,
    #[error(transparent)]
    Log(#[from] SubmitError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl NodeHost {
    /// Writes the state of a replica to a new file, and purges its log up to an entry that it has applied.
    #[boxed]
    pub async fn rewrite_state(&self, group: &Group, applied: u64) -> Result<(), RewriteError> {
        let id = group.id();
        if !self.space().has_room_in_reserve(group.file().file_bytes()) {
            let why = crate::space::no_room().to_string();
            return Err(RewriteError::Checkpoint { group: id, why });
        }
        let written = group.rewrite_checkpoint().await;
        written.map_err(|why| RewriteError::Checkpoint { group: id, why })?;
        let began = Instant::now();
        while group.is_sending_snapshot() && began.elapsed() < SNAPSHOT_WAIT {
            sleep(PAUSE).await;
        }
        let began = Instant::now();
        let is_behind = |lag: u64| group.last_index().saturating_sub(lag) < applied;
        while began.elapsed() < FOLLOWERS_WAIT
            && group.members().iter().any(|member| member.lag.is_some_and(is_behind))
        {
            sleep(PAUSE).await;
        }
        while self.wal.group(id.0).purged().is_none_or(|purged| purged.index < applied) {
            let raft = group.raft();
            let asked = async {
                raft.trigger().snapshot().await?;
                raft.trigger().purge_log(applied).await
            };
            if asked.await.is_err() || began.elapsed() > TIMEOUT {
                return Err(RewriteError::NotPurged(id));
            }
            sleep(PAUSE).await;
        }
        Ok(())
    }

    /// Moves the live records of the log to a new segment, and waits until the earlier ones are deleted.
    #[boxed]
    pub async fn rewrite_log(&self) -> Result<(), RewriteError> {
        let first = self.wal.begin_segment().await?;
        let began = Instant::now();
        while crate::wal::has_file_before(&self.storage.data, first)? {
            if began.elapsed() > TIMEOUT {
                return Err(RewriteError::SegmentsStay);
            }
            sleep(PAUSE).await;
        }
        Ok(())
    }

    /// Deletes the checkpoints that a crash has left of retired replicas.
    #[boxed]
    pub async fn discard_retired(&self, map: &ClusterMap) -> io::Result<()> {
        let _no_new_replica = self.hosting.lock().await;
        for &id in map.groups.keys().filter(|&&id| map.replica_on(id, self.node()).is_none()) {
            if self.group(id).is_none() && self.wal.group(id.0).retired().is_some() {
                self.discard_state(id).await.map_err(io::Error::other)?;
            }
        }
        Ok(())
    }

    /// Deletes the states that no replica uses: damaged ones, and snapshots whose sender has given up. Blocks.
    pub fn remove_unused_states(&self) -> io::Result<()> {
        self.arrivals.remove_abandoned();
        match std::fs::remove_dir_all(self.storage.data.join("damaged")) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            Ok(()) | Err(_) => Ok(()),
        }
    }
}
