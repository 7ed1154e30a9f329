//! Restores a backup as the data directory of one node, the first of a new cluster.
//!
//! Ids of nodes and replicas continue after those of the old cluster. So leases, quota batches and tasks of the
//! old nodes cannot be confused with those of new nodes: for the owners, the old nodes are lost, and what they
//! held expires.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use encryption::Keyring;
use openraft::Membership;
use protocol::codec::{self, CodecError};
use protocol::{Digest, GroupId};

use super::{RestorePlan, State};
use crate::boxed;
use crate::checkpoint::{Checkpoint, CheckpointError, CheckpointHeader, FileOptions};
use crate::log::log_id;
use crate::state_machine::StateMachine;
use crate::types::{LogId, Member, StoredMembership, Vote};
use crate::wal::{OpenError, Record, SubmitError, Wal};

/// Rows that are written at a time.
const SLICE: usize = 4096;

/// Reason why a data directory cannot be created.
#[derive(Debug, thiserror::Error)]
pub enum GroupRestoreError {
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Log(#[from] SubmitError),
    #[error(transparent)]
    Checkpoint(#[from] CheckpointError),
    #[error(transparent)]
    Codec(#[from] CodecError),
    #[error("{}: {cause}", file.display())]
    Io { file: PathBuf, cause: std::io::Error },
    /// The checkpoint on disk does not have the digest of the restored state.
    #[error("the checkpoint of group {group} has a different digest than its backup")]
    Different { group: GroupId },
    #[error("the backup has no cluster map with group {group}")]
    NoPlacement { group: GroupId },
}

/// The log and the checkpoints of a data directory that is being created.
#[derive(Debug)]
pub struct RestoreTarget {
    wal: Wal,
    checkpoints: PathBuf,
    keys: Keyring,
}

impl RestoreTarget {
    /// Creates the log and the checkpoints in a directory without a log. Blocks.
    pub fn create(data: &Path, keys: Keyring) -> Result<Self, GroupRestoreError> {
        let (wal, _) = Wal::open(data)?;
        let checkpoints = crate::node::checkpoints(data);
        let made = Checkpoint::make_dir(&checkpoints);
        made.map_err(|cause| GroupRestoreError::Io { file: checkpoints.clone(), cause })?;
        Ok(Self { wal, checkpoints, keys })
    }

    /// Writes the state of a group, with the new node as its only voter. Durable on return. Returns the state that was
    /// read back from disk.
    #[boxed]
    pub async fn restore_group(
        &self,
        state: State,
        plan: &RestorePlan,
    ) -> Result<Box<StateMachine>, GroupRestoreError> {
        self.restore(state.group, Some((state.applied, state.machine)), plan).await
    }

    /// Like [`Self::restore_group`], for a shard whose checkpoint an interrupted restore has written.
    #[boxed]
    pub async fn resume_shard(
        &self,
        group: GroupId,
        plan: &RestorePlan,
    ) -> Result<Box<StateMachine>, GroupRestoreError> {
        self.restore(group, None, plan).await
    }

    /// Writes a shard without any data, in place of one that is left out.
    #[boxed]
    pub async fn restore_empty(
        &self,
        group: GroupId,
        plan: &RestorePlan,
    ) -> Result<(), GroupRestoreError> {
        let empty = (log_id(1, 1), Box::new(StateMachine::new(group)));
        self.restore(group, Some(empty), plan).await.map(drop)
    }

    async fn restore(
        &self,
        group: GroupId,
        new: Option<(LogId, Box<StateMachine>)>,
        plan: &RestorePlan,
    ) -> Result<Box<StateMachine>, GroupRestoreError> {
        let replica = plan.replica(group).ok_or(GroupRestoreError::NoPlacement { group })?;
        let dir = self.checkpoints.clone();
        let plan = plan.clone();
        let options = FileOptions::with_keys(&self.keys);
        let written = tokio::task::spawn_blocking(move || {
            let digest = new.map(|(at, it)| write(&dir, options.clone(), group, at, *it, &plan));
            let digest = digest.transpose()?;
            let (_, loaded) = Checkpoint::open(&dir, group, replica, options)?;
            let loaded = loaded.filter(|it| digest.is_none_or(|own| own == it.machine.digest()));
            let loaded = loaded.ok_or(GroupRestoreError::Different { group })?;
            Ok::<_, GroupRestoreError>((loaded.head.applied, Box::new(loaded.machine)))
        });
        let (applied, machine) = match written.await {
            Ok(written) => written?,
            Err(panicked) => std::panic::resume_unwind(panicked.into_panic()),
        };
        let term = applied.committed_leader_id().term;
        // The new cluster has no vote yet. The next election must use a higher term than the old cluster.
        let vote = codec::encode(&Vote::new(term, replica.0))?;
        let purged = codec::encode(&applied)?;
        let records = vec![
            Record::Host { replica: replica.0 },
            Record::Vote(Bytes::from(vote)),
            Record::Purge { term, index: applied.index, payload: Bytes::from(purged) },
        ];
        self.wal.group(group.0).sync(records).await?;
        Ok(machine)
    }
}

/// Returns the digest of the written state.
fn write(
    dir: &Path,
    options: FileOptions,
    group: GroupId,
    applied: LogId,
    mut machine: StateMachine,
    plan: &RestorePlan,
) -> Result<Digest, GroupRestoreError> {
    let replica = plan.replica(group).ok_or(GroupRestoreError::NoPlacement { group })?;
    if group.is_meta() {
        machine.nodes.reset_for_restore(plan);
        machine.events.reset_for_restore();
    }
    let digest = machine.digest();
    // The new node is the only voter.
    let voter = BTreeMap::from([(replica.0, Member { node: plan.node })]);
    let membership = Membership::from(voter);
    let membership = StoredMembership::new(Some(applied), membership);
    machine.change_all();
    let head = CheckpointHeader::new(group, replica, applied, membership, machine.freeze());
    Checkpoint::discard(dir, group)?;
    let (checkpoint, _) = Checkpoint::open(dir, group, replica, options)?;
    let _hold = checkpoint.lock();
    checkpoint.write(head, true, || machine.take(SLICE))?;
    Ok(digest)
}
