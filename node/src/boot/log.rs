//! Opens the Raft log of a node. A node that has lost its log, or its replica of the meta group, keeps its id and
//! gets new replicas from the cluster.
//!
//! Invariant: the id of a new replica of the meta group is saved in `node.json` before the replica starts. So a
//! replica id that the log does not know was never used.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use protocol::nodes::SHARDS_MAX;
use protocol::{GroupId, ReplicaId, codec};
use raft::failpoint;
use raft::network::{Class, Kind, Peers};
use raft::node::{MetaReplicaReply, MetaReplicaRequest, create_damaged_dir};
use raft::space::Space;
use raft::wal::{Directory, OpenError, PREDECESSOR_ENDS, Recovered, Wal};
use tokio::time::Instant;
use tracing::{debug, error, info};

use super::{BootError, failed};
use crate::identity::NodeFile;

/// Longest wait until the cluster has removed the lost replica.
const TIMEOUT: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(250);
/// Timeout of a call to a peer, which may first have to find the leader of the meta group.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(12);

/// The locked log directory, and the log if it is intact.
pub(super) struct Log {
    directory: Directory,
    state: State,
}

/// The result of opening the log: the log, or a description of its damage.
enum State {
    Sound(Wal, Recovered),
    Damaged(String),
}

/// The part of its log that a node has lost.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum LostData {
    Nothing,
    /// The replica of the meta group; its id is retired.
    Meta,
    /// All votes and entries; the text says why.
    All(String),
}

impl Log {
    pub(super) async fn open(data: &Path, space: Space) -> Result<Self, BootError> {
        let data = data.to_owned();
        let opened = blocking(move || {
            let directory = Directory::lock(&data, PREDECESSOR_ENDS)?.on(space);
            let opened = directory.open();
            Ok::<_, OpenError>((directory, opened))
        });
        let (directory, opened) = opened.await?.map_err(unusable)?;
        let state = match opened {
            Ok((wal, found)) => State::Sound(wal, found),
            Err(damage @ (OpenError::Damaged { .. } | OpenError::Gap { .. })) => {
                State::Damaged(damage.to_string())
            }
            Err(error) => return Err(unusable(error)),
        };
        Ok(Self { directory, state })
    }

    /// Whether anything was ever written to the log.
    pub(super) fn is_used(&self) -> bool {
        match &self.state {
            State::Sound(_, found) => !found.groups.is_empty(),
            State::Damaged(_) => true,
        }
    }

    /// What an existing node, described by `file`, has lost of its log.
    pub(super) fn lost(&self, data: &Path, file: &NodeFile) -> LostData {
        let wal = match &self.state {
            State::Sound(wal, _) => wal,
            State::Damaged(why) => return LostData::All(why.clone()),
        };
        let meta = wal.group(GroupId::META.0);
        let own = file.meta_replica().0;
        if !file.bootstrapped || meta.replica() == Some(own) {
            return LostData::Nothing;
        }
        if meta.retired() == Some(own) {
            return LostData::Meta;
        }
        LostData::All(format!("the log in {} is gone, or is not this node's", data.display()))
    }

    /// The log, or an error if it is damaged.
    pub(super) fn sound(self) -> Result<(Wal, Recovered), BootError> {
        match self.state {
            State::Sound(wal, found) => Ok((wal, found)),
            State::Damaged(why) => Err(BootError::Damaged(why)),
        }
    }

    /// Replaces the log by a new one that accepts only replica ids from `first` on, so that no earlier replica of
    /// this node can start. The old log and its checkpoints are moved aside.
    pub(super) async fn replace(
        self,
        data: &Path,
        incarnation: u64,
        first: ReplicaId,
    ) -> Result<(Wal, Recovered), BootError> {
        let data = data.to_owned();
        let opened = blocking(move || {
            let Self { directory, state } = self;
            // The log thread writes until the log is closed.
            drop(state);
            let place = create_damaged_dir(&data, incarnation)?;
            directory.set_aside(&place.join("wal"))?;
            match std::fs::rename(data.join("checkpoint"), place.join("checkpoint")) {
                Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                    return Err(OpenError::Io(error));
                }
                Ok(()) | Err(_) => {}
            }
            failpoint::hit("readmit-aside");
            directory.open()
        });
        let (wal, found) = opened.await?.map_err(unusable)?;
        // The number of shards was lost with the cluster map.
        for group in 0..=SHARDS_MAX {
            let retired = wal.group(group).retire(first.0 - 1).await;
            retired.map_err(|error| failed(&error.to_string()))?;
        }
        failpoint::hit("readmit-retired");
        Ok((wal, found))
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, BootError> {
    tokio::task::spawn_blocking(work).await.map_err(|error| failed(&error.to_string()))
}

fn unusable(error: OpenError) -> BootError {
    match error {
        OpenError::Locked(_) | OpenError::Version { .. } => BootError::Refused(error.to_string()),
        OpenError::Damaged { .. } | OpenError::Gap { .. } => BootError::Damaged(error.to_string()),
        OpenError::Io(cause) => BootError::Io { what: "log directory".to_owned(), cause },
    }
}

/// Requests a new replica of the meta group from the cluster and records its id in `file`. Fails if the node has
/// no peers.
pub(super) async fn request_meta_replica(
    peers: &Peers,
    file: &mut NodeFile,
    why: &str,
) -> Result<ReplicaId, BootError> {
    let me = peers.identity().node;
    let others: Vec<_> = peers.known().into_iter().filter(|&node| node != me).collect();
    if others.is_empty() {
        return Err(BootError::Damaged(why.to_owned()));
    }
    error!(damage = why, "log is corrupt or missing; requesting new replicas");
    let asked = MetaReplicaRequest { lost: file.meta_replica() };
    let asked = codec::encode(&asked).map_err(|error| failed(&error.to_string()))?;
    let asked = Bytes::from(asked);
    let deadline = Instant::now() + TIMEOUT;
    while Instant::now() < deadline {
        for &node in &others {
            let class = Class::Control;
            let kind = Kind::ReplaceMetaReplica;
            let body = asked.clone();
            let call = peers.call(node, class, kind, GroupId::META, body, ANSWER_TIMEOUT);
            let answer = match call.await {
                Ok(answer) => codec::decode::<MetaReplicaReply>(&answer),
                Err(error) => {
                    debug!(%node, %error, "meta replica not replaced yet");
                    continue;
                }
            };
            match answer.map_err(|error| failed(&error.to_string()))? {
                MetaReplicaReply::As(replica) => {
                    info!(%replica, "meta replica replaced");
                    failpoint::hit("readmit-given");
                    file.set_meta_replica(replica);
                    return Ok(replica);
                }
                MetaReplicaReply::Refused(refusal) => {
                    return Err(BootError::Damaged(format!("{why}; not readmitted: {refusal}")));
                }
                MetaReplicaReply::NotYet => debug!(%node, "the lost replica is not gone yet"),
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
    Err(BootError::Damaged(format!("{why}; the cluster did not readmit this node")))
}
