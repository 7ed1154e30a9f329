//! Sends new blobs to the replicas of their group. Small blobs that arrive while a batch is being synced form the next
//! batch, so they share one message and one sync on each node.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use base::shares::over_bytes;
use protocol::versions::ProtocolRange;
use protocol::{GroupId, NodeId};
use raft::NodeHost;
use raft::network::Class;
use tokio::sync::{mpsc, oneshot};
use tracing::debug;

use super::disk::Disk;
use super::error::{BlobError, is_full};
use super::messages::{self, PEER_TIMEOUT};
use super::pending::Ticket;
use super::writer::NewBlob;

/// A larger blob is sent alone and at once.
const SMALL_BYTES_MAX: usize = 16 << 10;
const BATCH_BLOBS_MAX: usize = 128;
/// Longest wait for the previous batch, so that replicas which do not answer delay no caller twice.
const PREVIOUS_WAIT: Duration = Duration::from_millis(20);

/// The small blobs that wait, by group. None waits longer than [`PREVIOUS_WAIT`] before it is sent.
///
/// Invariant: a group has a queue exactly while a task sends its batches.
#[derive(Debug)]
pub(super) struct Batches {
    host: Arc<NodeHost>,
    disk: Disk,
    queues: Mutex<BTreeMap<GroupId, VecDeque<Put>>>,
}

/// A blob and its caller.
#[derive(Debug)]
struct Put {
    blob: NewBlob,
    ticket: Option<Arc<Ticket>>,
    done: oneshot::Sender<Option<Synced>>,
}

/// The answers of the replicas to a batch, until a majority has synced it.
#[derive(Clone, Debug)]
struct Synced {
    count: usize,
    wanted: usize,
    full: Vec<NodeId>,
}

impl Batches {
    pub(super) fn new(host: Arc<NodeHost>, disk: Disk) -> Self {
        Self { host, disk, queues: Mutex::default() }
    }

    /// Returns when a majority of the replicas has synced the blob. The ticket is held until all have answered.
    pub(super) async fn put(
        self: &Arc<Self>,
        group: GroupId,
        blob: NewBlob,
        ticket: Option<Arc<Ticket>>,
    ) -> Result<(), BlobError> {
        let version = self.host.map().borrow().as_ref().map(|map| map.protocol_version);
        let may_wait =
            blob.content.len() <= SMALL_BYTES_MAX && version >= Some(ProtocolRange::BLOB_BATCHES);
        let (done, synced) = oneshot::channel();
        let put = Put { blob, ticket, done };
        if !may_wait {
            let tenant = put.blob.tenant;
            let bytes = put.blob.content.len();
            tokio::spawn(over_bytes(Some(tenant), bytes, Arc::clone(self).send(group, vec![put])));
        } else if !self.join(group, put) {
            tokio::spawn(Arc::clone(self).send_queue(group));
        }
        let Synced { count, wanted, full } = synced.await.ok().flatten().ok_or(BlobError::NoMap)?;
        if count < wanted { Err(BlobError::not_synced(count, wanted, full)) } else { Ok(()) }
    }

    /// Queues a blob, and returns whether a task sends the queue already.
    fn join(&self, group: GroupId, put: Put) -> bool {
        let mut queues = self.queues();
        let is_served = queues.contains_key(&group);
        queues.entry(group).or_default().push_back(put);
        is_served
    }

    async fn send_queue(self: Arc<Self>, group: GroupId) {
        loop {
            // Other ready tasks may add their blobs.
            tokio::task::yield_now().await;
            let Some((batch, is_last)) = self.take(group) else { return };
            let sent = tokio::spawn(Arc::clone(&self).send(group, batch));
            if is_last {
                // Meanwhile the next batch grows. This one is sent also if the wait ends early.
                let _ = tokio::time::timeout(PREVIOUS_WAIT, sent).await;
            }
        }
    }

    /// The oldest blobs of a group, and whether they are all. `None` ends the queue.
    fn take(&self, group: GroupId) -> Option<(Vec<Put>, bool)> {
        let mut queues = self.queues();
        let queue = queues.get_mut(&group)?;
        if queue.is_empty() {
            queues.remove(&group);
            return None;
        }
        let batch = queue.drain(..queue.len().min(BATCH_BLOBS_MAX)).collect();
        Some((batch, queue.is_empty()))
    }

    async fn send(self: Arc<Self>, group: GroupId, batch: Vec<Put>) {
        let mut blobs = Vec::new();
        let mut tickets = Vec::new();
        let mut callers = Vec::new();
        for Put { blob, ticket, done } in batch {
            blobs.push(blob);
            tickets.extend(ticket);
            callers.push(done);
        }
        let synced = self.sync(group, blobs.into(), tickets.into()).await;
        for caller in callers {
            // The caller may have stopped waiting.
            let _ = caller.send(synced.clone());
        }
    }

    /// `None` if the replicas of the group are not known.
    async fn sync(
        &self,
        group: GroupId,
        blobs: Arc<[NewBlob]>,
        tickets: Arc<[Arc<Ticket>]>,
    ) -> Option<Synced> {
        let map = self.host.map().borrow().clone()?;
        let placement = map.groups.get(&group)?;
        let nodes = placement.serving().count();
        let (report, mut reports) = mpsc::channel(nodes.max(1));
        let mut message = None;
        for (replica, node) in placement.serving().chain(placement.copy()) {
            let host = Arc::clone(&self.host);
            let disk = self.disk.clone();
            let message = (node != host.node())
                .then(|| message.get_or_insert_with(|| messages::put(&blobs)).clone());
            let blobs = Arc::clone(&blobs);
            let tickets = Arc::clone(&tickets);
            // The standby copy gets the blobs before their entry, and no write waits for it.
            let report = (placement.copy() != Some((replica, node))).then(|| report.clone());
            tokio::spawn(async move {
                let stored = if let Some((kind, body)) = message {
                    let call =
                        host.peers().call(node, Class::Bulk, kind, group, body, PEER_TIMEOUT);
                    call.await.map(drop).map_err(|error| error.to_string())
                } else {
                    disk.write_all(&blobs).await.map_err(|error| error.to_string())
                };
                drop(tickets);
                if let Err(error) = &stored {
                    debug!(%node, error, "blobs not stored");
                }
                let Some(report) = report else { return };
                // The write may have succeeded already; the additional copy is useful all the same.
                let _ = report.send((node, stored)).await;
            });
        }
        drop(report);
        let mut synced = Synced { count: 0, wanted: nodes / 2 + 1, full: Vec::new() };
        while synced.count < synced.wanted
            && let Some((node, stored)) = reports.recv().await
        {
            match stored {
                Ok(()) => synced.count += 1,
                Err(error) if is_full(&error) => synced.full.push(node),
                Err(_) => {}
            }
        }
        synced.full.sort_unstable();
        Some(synced)
    }

    fn queues(&self) -> MutexGuard<'_, BTreeMap<GroupId, VecDeque<Put>>> {
        self.queues.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
