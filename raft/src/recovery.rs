//! Recovers groups that have permanently lost the majority of their voters. One stopped node makes its copy the
//! only voter of a group, and the other nodes give up their copies.
//!
//! Like the promotion of a standby, this changes a membership without a majority. Acknowledged entries may be lost, so
//! an operator must decide on it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use encryption::Keyring;
use openraft::entry::RaftEntry as _;
use openraft::storage::RaftLogReader as _;
use openraft::{EntryPayload, Membership};
use protocol::codec::{self, CodecError};
use protocol::{GroupId, NodeId, ReplicaId};

use crate::boxed;
use crate::checkpoint::{Checkpoint, CheckpointError, FileOptions};
use crate::group::succession::{BATCH, GAP};
use crate::log::{Log, log_id};
use crate::node::create_damaged_dir;
use crate::types::{LogEntry, Member, Vote};
use crate::wal::{Directory, OpenError, Record, SubmitError, Wal};

/// Entries that are searched for a membership at a time.
const SEARCHED: u64 = 4_096;

/// Reason why a group cannot be recovered.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Log(#[from] SubmitError),
    #[error(transparent)]
    Checkpoint(#[from] CheckpointError),
    #[error(transparent)]
    Codec(#[from] CodecError),
    #[error("{0}")]
    Io(#[from] std::io::Error),
    #[error("the directory has no replica of group {group}")]
    NoReplica { group: GroupId },
    /// The replica was leaving the group, or had not joined yet.
    #[error("replica {replica} is no member of group {group}")]
    NoMember { group: GroupId, replica: ReplicaId },
}

/// The replica of a group on a stopped node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Copy {
    pub group: GroupId,
    pub replica: ReplicaId,
    /// Term and index of the last entry. Of several copies, the one with the greatest value has the most entries.
    pub last: (u64, u64),
    /// The voters according to this copy.
    pub voters: Vec<(ReplicaId, NodeId)>,
    node: Option<NodeId>,
}

/// The locked data directory of a stopped node.
#[derive(Debug)]
pub struct Recovery {
    data: PathBuf,
    wal: Wal,
    keys: Keyring,
    groups: Vec<(GroupId, ReplicaId)>,
}

impl Recovery {
    /// Opens a data directory; fails if a node uses it. Blocks.
    pub fn open(data: &Path, keys: Keyring) -> Result<Self, RecoveryError> {
        let (wal, found) = Directory::lock(data, Duration::ZERO)?.open()?;
        let groups =
            found.groups.into_iter().map(|(id, replica)| (GroupId(id), ReplicaId(replica)));
        Ok(Self { data: data.to_owned(), wal, keys, groups: groups.collect() })
    }

    /// All copies in the directory. Blocks.
    pub fn copies(&self) -> Result<Vec<Copy>, RecoveryError> {
        self.groups.iter().map(|&(group, replica)| self.copy(group, replica)).collect()
    }

    fn find(&self, group: GroupId) -> Result<Copy, RecoveryError> {
        let found = self.groups.iter().find(|(id, _)| *id == group);
        let &(_, replica) = found.ok_or(RecoveryError::NoReplica { group })?;
        self.copy(group, replica)
    }

    fn copy(&self, group: GroupId, replica: ReplicaId) -> Result<Copy, RecoveryError> {
        let log = self.wal.group(group.0);
        let purged = log.purged().map_or((0, 0), |purged| (purged.term, purged.index));
        let membership = self.membership(group, replica)?;
        let node_of = |id: u64| membership.get_node(&id).map(|member| member.node);
        let voters = membership.voter_ids();
        Ok(Copy {
            group,
            replica,
            last: log.last().unwrap_or(purged),
            voters: voters.filter_map(|id| Some((ReplicaId(id), node_of(id)?))).collect(),
            node: node_of(replica.0),
        })
    }

    /// The newest membership in the log, committed or not, as Raft defines it; otherwise that of the checkpoint.
    fn membership(
        &self,
        group: GroupId,
        replica: ReplicaId,
    ) -> Result<Membership<u64, Member>, RecoveryError> {
        let log = Log::new(self.wal.group(group.0), self.keys.clone());
        let span = self.wal.group(group.0).span();
        let mut end = span.end;
        while end > span.start {
            let begin = end.saturating_sub(SEARCHED).max(span.start);
            for entry in log.entries(begin, end, usize::MAX)?.into_iter().rev() {
                if let EntryPayload::Membership(membership) = entry.payload {
                    return Ok(membership);
                }
            }
            end = begin;
        }
        let (_, loaded) = Checkpoint::open(
            &self.checkpoints(),
            group,
            replica,
            FileOptions::with_keys(&self.keys),
        )?;
        let stored = loaded.map(|loaded| loaded.head.membership.membership().clone());
        Ok(stored.unwrap_or_default())
    }

    fn checkpoints(&self) -> PathBuf {
        crate::node::checkpoints(&self.data)
    }

    /// Makes this copy the only voter of its group. After the node has started, the copy leads the group, and every
    /// other node gets a new replica. Durable on return.
    #[boxed]
    pub async fn take_over(&self, group: GroupId) -> Result<Copy, RecoveryError> {
        let copy = self.find(group)?;
        let replica = copy.replica;
        let node = copy.node.ok_or(RecoveryError::NoMember { group, replica })?;
        let log = self.wal.group(group.0);
        let mut encoder = Log::new(log.clone(), self.keys.clone());
        let vote = encoder.read_vote().await?;
        let voted = vote.map_or(0, |vote| vote.leader_id.term);
        // Use a term as if the replica had been elected: no other log has an entry of this term.
        let term = voted.max(copy.last.0) + 1;
        let vote = codec::encode(&Vote::new(term, replica.0))?;
        log.sync(vec![Record::Vote(vote.into())]).await?;
        let first = copy.last.1 + 1;
        let alone =
            Membership::from(std::collections::BTreeMap::from([(replica.0, Member { node })]));
        let blanks = (first..first + GAP).map(|index| (index, EntryPayload::Blank));
        let entries = blanks.chain([(first + GAP, EntryPayload::Membership(alone))]);
        let mut records = Vec::new();
        for (index, payload) in entries {
            let entry = encoder.write_entry(&LogEntry::new(log_id(term, index), payload))?;
            records.push(Record::Entry { term, index, payload: entry.payload });
            if records.len() == BATCH {
                log.sync(std::mem::take(&mut records)).await?;
            }
        }
        log.sync(records).await?;
        Ok(copy)
    }

    /// Retires this copy and keeps its state under `damaged/INCARNATION`. The node asks for a new replica after its
    /// start.
    #[boxed]
    pub async fn give_up(&self, group: GroupId, incarnation: u64) -> Result<Copy, RecoveryError> {
        let copy = self.find(group)?;
        self.wal.group(group.0).retire(copy.replica.0).await?;
        let place = create_damaged_dir(&self.data, incarnation)?;
        Checkpoint::set_aside(&self.checkpoints(), group, &place)?;
        Ok(copy)
    }
}
