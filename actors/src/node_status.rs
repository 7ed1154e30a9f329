//! Reports the load and state of this node to the other nodes, every 100 ms while they change, and evaluates the
//! reports of the others.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use base::clock;
use blobs::BlobWatermarks;
use bytes::Bytes;
use futures::future::join_all;
use protocol::jobs::NodeInstance;
use protocol::nodes::{Command, State};
use protocol::{GroupId, NodeId, codec};
use raft::members::PeerHealth;
use raft::network::trust::CLOCK_SKEW_MAX;
use raft::{Group, NodeHost};
use tokio::time::Instant;
use tracing::{debug, info};

use crate::idle;
use crate::jobs::workers::{KIND_DISK_FULL, KIND_HAS_OCR, KIND_LOAD};
use crate::jobs::{WorkerLoad, WorkerState, Workers};
use crate::remote::{Envelope, PeerState, PeerTransport};
use crate::slots::Slots;
use crate::work::Worker;

/// Interval between two reports while the load changes.
const INTERVAL: Duration = Duration::from_millis(100);
/// Interval between two checks for a change while the node is idle.
const IDLE_INTERVAL: Duration = Duration::from_millis(200);
/// Interval between two reports while nothing changes, in a small cluster.
const REPEAT: Duration = Duration::from_millis(400);
/// Interval at which a node with Tesseract says so, for a peer that has missed it.
const OCR_REPEAT: Duration = Duration::from_secs(3);
/// Time that a stopping node has to finish its tasks.
const FINISH_TIMEOUT: Duration = Duration::from_secs(2);
/// Longest wait for a peer to confirm that this node stops.
const STOP_TIMEOUT_MS: u32 = 500;

/// Reports the load and state of this node. Clones share the same data.
#[derive(Clone)]
pub(crate) struct StatusReporter {
    inner: Arc<Inner>,
}

struct Inner {
    me: NodeInstance,
    host: Arc<NodeHost>,
    slots: Slots,
    local_worker: Worker,
    workers: Workers,
    blob_watermarks: BlobWatermarks,
    transport: OnceLock<Arc<dyn PeerTransport>>,
    /// The node fetches no more tasks and finishes those that it has.
    finishing: AtomicBool,
    stopping: AtomicBool,
}

impl StatusReporter {
    pub(crate) fn new(
        me: NodeInstance,
        host: &Arc<NodeHost>,
        slots: &Slots,
        local_worker: &Worker,
        workers: &Workers,
        blob_watermarks: BlobWatermarks,
    ) -> Self {
        let inner = Inner {
            me,
            host: Arc::clone(host),
            slots: slots.clone(),
            local_worker: local_worker.clone(),
            workers: workers.clone(),
            blob_watermarks,
            transport: OnceLock::new(),
            finishing: AtomicBool::new(false),
            stopping: AtomicBool::new(false),
        };
        Self { inner: Arc::new(inner) }
    }

    /// Sets the transport to the other nodes.
    pub(crate) fn set_transport(&self, transport: Arc<dyn PeerTransport>) {
        // Set once, at boot.
        let _ = self.inner.transport.set(transport);
    }

    fn load(&self) -> WorkerLoad {
        let Inner { host, local_worker, blob_watermarks, .. } = &*self.inner;
        let blobs = blob_watermarks.lock().unwrap_or_else(|_| std::process::abort()).clone();
        WorkerLoad {
            wall: clock::wall(),
            state: self.state(),
            blobs,
            leads: host.groups().iter().filter(|group| group.is_owner()).map(Group::id).collect(),
            ..local_worker.load()
        }
    }

    fn state(&self) -> WorkerState {
        if self.inner.stopping.load(Ordering::Acquire) {
            return WorkerState::Stopping;
        }
        if self.inner.finishing.load(Ordering::Acquire) {
            return WorkerState::Draining;
        }
        if self.inner.host.health().ailment().is_some() {
            return WorkerState::Draining;
        }
        let map = self.inner.host.map().borrow().clone();
        let node = map.as_ref().and_then(|map| map.nodes.get(&self.inner.me.node));
        match node {
            Some(node) if !node.takes_more() => WorkerState::Draining,
            Some(_) | None => WorkerState::Working,
        }
    }

    /// Reports that this node is drained, once it runs no task and other nodes lead all its groups.
    pub(crate) async fn report_drained(self) {
        let Inner { me, host, local_worker, .. } = &*self.inner;
        let mut ticks = raft::ticks::ticks(INTERVAL);
        let mut maps = host.map();
        loop {
            let map = maps.borrow_and_update().clone();
            let state = map.as_ref().and_then(|map| map.nodes.get(&me.node)).map(|node| node.state);
            if state != Some(State::Draining) {
                if maps.changed().await.is_err() {
                    return;
                }
                continue;
            }
            ticks.tick().await;
            let led_by_another = |group: &Group| {
                let leader = group.leadership().borrow().leader;
                !group.is_owner() && leader.is_some_and(|leader| leader != me.node)
            };
            let busy = !local_worker.is_idle() || !host.groups().iter().all(led_by_another);
            if busy {
                continue;
            }
            let drained = Command::SetState { node: me.node, state: State::Drained };
            if let Err(error) = host.propose_meta(drained).await {
                debug!(%error, "drained status not sent");
            }
        }
    }

    /// Sends the load of this node to its own coordinators and to all other nodes.
    pub(crate) async fn broadcast(self) {
        let mut ticks = raft::ticks::ticks(INTERVAL);
        let mut seldom = raft::ticks::ticks(IDLE_INTERVAL);
        let mut sent = (WorkerLoad::default(), Vec::new(), Instant::now());
        let mut quiet = false;
        let mut ocr_sent = Instant::now();
        loop {
            tokio::select! {
                _ = seldom.tick(), if quiet => {}
                () = self.inner.slots.wait_for_documents(), if quiet => { ticks.tick().await; }
                _ = ticks.tick(), if !quiet => {}
            }
            let load = self.load();
            self.inner.workers.record(self.inner.me, load.clone());
            let Some(transport) = self.inner.transport.get() else { continue };
            let peers = transport.peers_up();
            let same = load.is_as(&sent.0) && peers == sent.1;
            quiet = same && load.documents == 0;
            // A report that misses its tick by a moment would come so late that every peer probes this node.
            if same && sent.2.elapsed() + INTERVAL / 2 < idle::stretched(REPEAT) {
                continue;
            }
            let Some(envelope) = self.envelope(&load) else { continue };
            let flag = |kind| Envelope::new(kind, self.inner.me.node.0, Bytes::new());
            let host = &self.inner.host;
            let full = (host.space().is_full() || host.unsynced().has_failed())
                .then(|| flag(KIND_DISK_FULL));
            let is_due = peers != sent.1 || ocr_sent.elapsed() >= idle::stretched(OCR_REPEAT);
            let ocr =
                (is_due && self.inner.workers.has_ocr(self.inner.me)).then(|| flag(KIND_HAS_OCR));
            if is_due {
                ocr_sent = Instant::now();
            }
            for &peer in &peers {
                for envelope in ocr.iter().chain([&envelope]).chain(&full) {
                    if let Err(error) = transport.send_unacked(peer, envelope.clone()) {
                        // The next report replaces this one.
                        debug!(peer, %error, "load not sent to peer");
                    }
                }
            }
            sent = (load, peers, Instant::now());
        }
    }

    fn envelope(&self, load: &WorkerLoad) -> Option<Envelope> {
        let load = codec::encode(load).ok()?;
        Some(Envelope::new(KIND_LOAD, self.inner.me.node.0, Bytes::from(load)))
    }

    /// Finishes the tasks of this node and fetches no new ones: another node would have to run those from the
    /// beginning.
    pub(crate) async fn finish(&self) {
        let Inner { me, local_worker, workers, .. } = &*self.inner;
        self.inner.finishing.store(true, Ordering::Release);
        workers.record(*me, self.load());
        if tokio::time::timeout(FINISH_TIMEOUT, local_worker.idle()).await.is_err() {
            info!("stopping: unfinished tasks are leased to other nodes");
        }
    }

    /// Reports that this node stops. On return every peer that answers knows it.
    pub(crate) async fn stop(&self) {
        self.inner.stopping.store(true, Ordering::Release);
        let envelope = self.envelope(&self.load());
        let transport = self.inner.transport.get();
        let (Some(transport), Some(mut envelope)) = (transport, envelope) else { return };
        envelope.deadline_remaining_ms = STOP_TIMEOUT_MS;
        let sent = transport.peers_up().into_iter().map(|peer| {
            let envelope = envelope.clone();
            async move {
                if let Err(error) = transport.call(peer, envelope).await {
                    debug!(peer, %error, "shutdown not sent to peer");
                }
            }
        });
        join_all(sent).await;
    }
}

/// Health of the peers, from their connections and reports. Clones share the same data.
#[derive(Clone)]
pub struct PeerHealthView {
    me: NodeId,
    workers: Workers,
    blob_watermarks: BlobWatermarks,
    transport: Option<Arc<dyn PeerTransport>>,
}

impl std::fmt::Debug for PeerHealthView {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "node status of {}", self.me)
    }
}

impl PeerHealthView {
    pub(crate) fn new(
        workers: &Workers,
        status_reporter: &StatusReporter,
        transport: Option<&Arc<dyn PeerTransport>>,
    ) -> Self {
        Self {
            me: status_reporter.inner.me.node,
            workers: workers.clone(),
            blob_watermarks: Arc::clone(&status_reporter.inner.blob_watermarks),
            transport: transport.cloned(),
        }
    }
}

impl PeerHealth for PeerHealthView {
    fn is_up(&self, node: NodeId) -> bool {
        if node == self.me {
            return true;
        }
        let status = self.workers.last_report(node, |load| load.state);
        self.is_connected(node) && status != Some(WorkerState::Stopping)
    }

    fn is_connected(&self, node: NodeId) -> bool {
        let Some(transport) = &self.transport else { return false };
        matches!(transport.states().borrow().get(&node.0), Some(PeerState::Up { .. }))
    }

    fn has_wrong_clock(&self) -> bool {
        let apart_ms = clock::wall().0.abs_diff(clock::median_wall_clock().0);
        Duration::from_millis(apart_ms) > CLOCK_SKEW_MAX
    }

    fn idle_factor(&self) -> u32 {
        idle::factor()
    }

    fn is_full(&self, node: NodeId) -> bool {
        self.workers.is_full(node)
    }

    fn has_blobs_up_to(&self, node: NodeId, group: GroupId, index: u64) -> bool {
        let blob_watermarks = if node == self.me {
            let blob_watermarks =
                self.blob_watermarks.lock().unwrap_or_else(|_| std::process::abort());
            blob_watermarks.get(&group).copied()
        } else {
            self.workers.last_report(node, |load| load.blobs.get(&group).copied()).flatten()
        };
        blob_watermarks.is_some_and(|blob_watermarks| blob_watermarks >= index)
    }
}
