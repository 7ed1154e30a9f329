//! Snapshots of groups for backups: the state after one log entry, read from a local replica or from one on a
//! peer, while the group continues to run.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use protocol::{GroupId, NodeId, codec};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use tracing::debug;

use super::NodeHost;
use crate::background;
use crate::backup::Head;
use crate::boxed;
use crate::checkpoint::stream::BYTES_PER_S_MAX;
use crate::checkpoint::{CheckpointHeader, Reader, Row};
use crate::network::{Class, Kind};
use crate::types::LogId;

/// Longest wait until a replica has applied all acknowledged entries.
const BEHIND_TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit to take a snapshot on a peer, including this wait and the writing of a checkpoint.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(90);
const ROWS_TIMEOUT: Duration = Duration::from_secs(30);
/// Bytes of rows in one response.
const ROWS_BYTES: usize = 512 * 1024;
/// A snapshot that its reader has not used for this long is released.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// Reason why a snapshot cannot be taken or read further.
#[derive(Debug, thiserror::Error)]
pub enum GroupSnapshotError {
    #[error("the cluster map is not known yet")]
    NoMap,
    /// `why` is the error of the last node that was asked.
    #[error("no replica of group {group} can be read: {why}")]
    NoReplica { group: GroupId, why: String },
    /// The snapshot is lost: start again with a new one.
    #[error("the state of group {group} cannot be read on: {why}")]
    Broken { group: GroupId, why: String },
}

/// A snapshot of a group. It contains every change that was acknowledged before it was requested.
#[derive(Debug)]
pub struct GroupSnapshot {
    host: Arc<NodeHost>,
    pub(crate) group: GroupId,
    head: CheckpointHeader,
    at: At,
}

/// Location of a snapshot: on this node or on a peer.
#[derive(Debug)]
enum At {
    Here(Arc<Reader>),
    Peer(NodeId),
}

/// Request for more rows of a snapshot on a peer.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct RowsRequest {
    pub(super) applied: LogId,
    pub(super) after: Bytes,
}

impl GroupSnapshot {
    /// Index of the last log entry in the snapshot.
    #[must_use]
    pub fn index(&self) -> u64 {
        self.head.applied.index
    }

    #[must_use]
    pub fn head(&self) -> Head {
        Head { applied: self.head.applied, scalars: self.head.scalars.clone() }
    }

    /// The rows after the key `after`, in order; empty at the end.
    #[boxed]
    pub async fn rows(&self, after: Bytes) -> Result<Vec<Row>, GroupSnapshotError> {
        let rows = match &self.at {
            At::Here(reader) => rows_of(Arc::clone(reader), after).await,
            At::Peer(node) => {
                let wanted = RowsRequest { applied: self.head.applied, after };
                let (kind, timeout) = (Kind::SnapshotRows, ROWS_TIMEOUT);
                self.host.request_snapshot(*node, kind, self.group, &wanted, timeout).await
            }
        };
        rows.map_err(|why| GroupSnapshotError::Broken { group: self.group, why })
    }
}

/// Snapshots that peers are reading, one per group.
#[derive(Debug, Default)]
pub(super) struct HeldSnapshots(Mutex<BTreeMap<GroupId, HeldSnapshot>>);

/// A checkpoint that is kept open for a peer until a deadline.
#[derive(Debug)]
struct HeldSnapshot {
    reader: Arc<Reader>,
    until: Instant,
}

impl HeldSnapshots {
    fn hold(&self, group: GroupId, reader: Arc<Reader>) {
        let until = Instant::now() + IDLE_MAX;
        self.locked().insert(group, HeldSnapshot { reader, until });
    }

    fn get(&self, group: GroupId, applied: LogId) -> Option<Arc<Reader>> {
        let mut all = self.locked();
        let held = all.get_mut(&group).filter(|held| held.reader.head().applied == applied)?;
        held.until = Instant::now() + IDLE_MAX;
        Some(Arc::clone(&held.reader))
    }

    /// Releases unused snapshots; returns whether one of the group is still held.
    fn release_idle(&self, group: GroupId) -> bool {
        let mut all = self.locked();
        all.retain(|_, held| Instant::now() < held.until);
        all.contains_key(&group)
    }

    fn locked(&self) -> MutexGuard<'_, BTreeMap<GroupId, HeldSnapshot>> {
        self.0.lock().unwrap_or_else(|_| std::process::abort())
    }
}

impl NodeHost {
    /// Takes a snapshot of a group, on this node if possible, otherwise on another one.
    pub async fn snapshot_group(
        self: &Arc<Self>,
        group: GroupId,
    ) -> Result<GroupSnapshot, GroupSnapshotError> {
        let map = self.map().borrow().clone().ok_or(GroupSnapshotError::NoMap)?;
        let placed = map.groups.get(&group);
        let mut nodes: Vec<NodeId> =
            placed.map(|at| at.replicas.values().copied().collect()).unwrap_or_default();
        nodes.sort_by_key(|&node| node != self.node());
        let mut why = "it has none".to_owned();
        for node in nodes {
            match self.snapshot_on(node, group).await {
                Ok(snapshot) => return Ok(snapshot),
                Err(error) => {
                    debug!(%group, %node, error, "group snapshot failed");
                    why = format!("{node}: {error}");
                }
            }
        }
        Err(GroupSnapshotError::NoReplica { group, why })
    }

    /// Waits until this many more bytes may be sent. Snapshots to peers and backups share one bandwidth limit per
    /// node.
    #[boxed]
    pub async fn pace(&self, bytes: usize) {
        self.streams.throttle(bytes, BYTES_PER_S_MAX).await;
    }

    async fn snapshot_on(
        self: &Arc<Self>,
        node: NodeId,
        group: GroupId,
    ) -> Result<GroupSnapshot, String> {
        let host = Arc::clone(self);
        if node == self.node() {
            let reader = Arc::new(self.snapshot_local(group).await?);
            let head = reader.head().clone();
            return Ok(GroupSnapshot { host, group, head, at: At::Here(reader) });
        }
        let head =
            self.request_snapshot(node, Kind::TakeSnapshot, group, &(), SNAPSHOT_TIMEOUT).await?;
        Ok(GroupSnapshot { host, group, head, at: At::Peer(node) })
    }

    /// Takes a snapshot of the local replica after it has applied all acknowledged entries.
    async fn snapshot_local(&self, group: GroupId) -> Result<Reader, String> {
        let here = self.group(group).ok_or_else(|| format!("group {group} is not here"))?;
        let index = self.index_of(&here).await.ok_or("its leader does not answer")?;
        if !here.wait_applied(index, BEHIND_TIMEOUT).await {
            return Err(format!("it has not applied entry {index} yet"));
        }
        // A checkpoint waits while the disk is full.
        let written = tokio::time::timeout(SNAPSHOT_TIMEOUT, here.checkpoint_now()).await;
        written.map_err(|_| "its checkpoint is not written yet")?
    }

    pub(super) async fn snapshot_for_peer(
        self: &Arc<Self>,
        group: GroupId,
    ) -> Result<CheckpointHeader, String> {
        let reader = Arc::new(self.snapshot_local(group).await?);
        let head = reader.head().clone();
        self.held_snapshots.hold(group, reader);
        let host = Arc::clone(self);
        tokio::spawn(async move {
            // The file cannot reuse free pages while a reader is open.
            while host.held_snapshots.release_idle(group) {
                tokio::time::sleep(IDLE_MAX).await;
            }
        });
        Ok(head)
    }

    pub(super) async fn rows_for_peer(
        &self,
        group: GroupId,
        applied: LogId,
        after: Bytes,
    ) -> Result<Vec<Row>, String> {
        let reader =
            self.held_snapshots.get(group, applied).ok_or("the state is not held any more")?;
        let rows = rows_of(reader, after).await?;
        let bytes = rows.iter().map(|(key, value)| key.len() + value.len()).sum();
        self.streams.throttle(bytes, BYTES_PER_S_MAX).await;
        Ok(rows)
    }

    async fn request_snapshot<Q: Serialize, A: DeserializeOwned>(
        &self,
        node: NodeId,
        kind: Kind,
        group: GroupId,
        request: &Q,
        timeout: Duration,
    ) -> Result<A, String> {
        let body = codec::encode(request).map(Bytes::from).map_err(|error| error.to_string())?;
        let call = self.peers.call(node, Class::Snapshot, kind, group, body, timeout);
        let answer = call.await.map_err(|error| error.to_string())?;
        codec::decode(&answer).map_err(|error| error.to_string())
    }
}

async fn rows_of(reader: Arc<Reader>, after: Bytes) -> Result<Vec<Row>, String> {
    let read = background::run(move || reader.rows(&after, ROWS_BYTES)).await;
    let read = read.map_err(|panicked| panicked.to_string())?;
    read.map_err(|error| error.to_string())
}
