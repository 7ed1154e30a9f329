//! Load and state of the workers on all nodes, as this node knows them from their reports.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use protocol::jobs::NodeInstance;
use protocol::nodes::ClusterMap;
use protocol::{GroupId, NodeId, Time};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::Instant;

use super::backlog::BacklogTable;
use crate::idle;
use crate::remote::{PeerState, PeerTransport};

/// Envelope kind: a [`WorkerLoad`]. Only the last one of a stopping node is confirmed.
pub(crate) const KIND_LOAD: u16 = 3;
/// Envelope kind without a payload: the disk of the sender is full. It follows each load report then; earlier
/// releases ignore it.
pub(crate) const KIND_DISK_FULL: u16 = 20;
/// Envelope kind without a payload: the sender has Tesseract. It follows some load reports; earlier releases ignore it.
pub(crate) const KIND_HAS_OCR: u16 = 31;
/// Time for which a node counts as full after it has said so.
const FULL_FOR: Duration = Duration::from_secs(3);
/// Age at which a load report expires in a small cluster. Its node gets no new tasks then.
const LOAD_AGE_MAX: Duration = Duration::from_secs(1);

/// Whether a node takes tasks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum WorkerState {
    #[default]
    Working,
    /// The node takes no new tasks.
    Draining,
    /// The process is about to end: the node takes no tasks, and other nodes run those that it has.
    Stopping,
}

/// Load report of a node, sent every 100 ms, or less often while nothing changes. Only the latest one counts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerLoad {
    pub slots: u32,
    /// Queued and running documents. Those of other models than the built-in one count in proportion to their run
    /// time.
    pub documents: u64,
    /// Measured time for which a document holds a slot of the built-in model, in microseconds.
    pub document_us: u64,
    /// Wall clock of the node.
    pub wall: Time,
    pub state: WorkerState,
    /// Log index of each group up to which this node has every blob.
    pub blobs: BTreeMap<GroupId, u64>,
    /// Groups that the node leads.
    pub leads: Vec<GroupId>,
}

impl WorkerLoad {
    /// Whether both reports are equal except for the time.
    pub(crate) fn is_as(&self, other: &Self) -> bool {
        let Self { slots, documents, document_us, wall: _, state, blobs, leads } = self;
        let figures = (*slots, *documents, *document_us, *state);
        let others = (other.slots, other.documents, other.document_us, other.state);
        figures == others && *blobs == other.blobs && *leads == other.leads
    }

    /// Whether the node takes new tasks.
    #[must_use]
    pub fn works(&self) -> bool {
        self.state == WorkerState::Working
    }

    /// Queue pressure: seconds until the queued and running documents are done.
    #[must_use]
    pub fn pressure_s(&self) -> f64 {
        let work_s = self.documents as f64 * self.document_us as f64 / 1e6;
        work_s / f64::from(self.slots.max(1))
    }

    /// Documents that the node can score per second.
    #[must_use]
    pub fn documents_per_s(&self) -> f64 {
        f64::from(self.slots.max(1)) * 1e6 / self.document_us.max(1) as f64
    }
}

/// The workers of all nodes. Clones share the same data.
#[derive(Clone)]
pub struct Workers {
    inner: Arc<Inner>,
}

struct Inner {
    me: NodeInstance,
    loads: Mutex<BTreeMap<NodeId, (u64, WorkerLoad, Instant)>>,
    transport: OnceLock<Arc<dyn PeerTransport>>,
    map: OnceLock<watch::Receiver<Option<Arc<ClusterMap>>>>,
    backlog: BacklogTable,
    /// When each node last said that its disk is full.
    full: Mutex<BTreeMap<NodeId, Instant>>,
    /// The last incarnation of each node that has said that it has Tesseract.
    with_ocr: Mutex<BTreeMap<NodeId, u64>>,
}

impl std::fmt::Debug for Workers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "workers seen by {}", self.inner.me.node)
    }
}

impl Workers {
    /// Creates the table without any report.
    #[must_use]
    pub fn new(me: NodeInstance) -> Self {
        let (transport, backlog) = (OnceLock::new(), BacklogTable::new(me));
        let (loads, full, with_ocr, map) = Default::default();
        Self { inner: Arc::new(Inner { me, loads, transport, map, backlog, full, with_ocr }) }
    }

    pub(crate) fn set_transport(&self, transport: Arc<dyn PeerTransport>) {
        // Set once, at boot.
        let _ = self.inner.transport.set(transport);
    }

    /// Sets the cluster map, which has the regions of the nodes.
    pub(crate) fn follow(&self, map: watch::Receiver<Option<Arc<ClusterMap>>>) {
        // Set once, at boot.
        let _ = self.inner.map.set(map);
    }

    /// Selects the nodes that may work for this one: those of its region.
    fn is_near(&self) -> impl Fn(NodeId) -> bool {
        let map = self
            .inner
            .map
            .get()
            .and_then(|map| map.borrow().clone())
            .filter(|map| map.has_regions());
        move |node| map.as_ref().is_none_or(|map| map.are_near(self.inner.me.node, node))
    }

    /// Like [`Self::loads`], for the nodes of this region.
    #[must_use]
    pub fn near_loads(&self) -> BTreeMap<NodeId, WorkerLoad> {
        let is_near = self.is_near();
        let mut loads = self.loads();
        loads.retain(|&node, _| is_near(node));
        loads
    }

    /// The backlog of all shards.
    pub(crate) fn backlog(&self) -> &BacklogTable {
        &self.inner.backlog
    }

    /// Stores the load report of a worker.
    pub(crate) fn record(&self, worker: NodeInstance, load: WorkerLoad) {
        let mut loads = self.inner.loads.lock().unwrap_or_else(|_| std::process::abort());
        loads.insert(worker.node, (worker.incarnation, load, Instant::now()));
    }

    pub(crate) fn record_full(&self, node: NodeId) {
        let mut full = self.inner.full.lock().unwrap_or_else(|_| std::process::abort());
        full.insert(node, Instant::now());
    }

    pub(crate) fn record_ocr(&self, worker: NodeInstance) {
        let mut with_ocr = self.inner.with_ocr.lock().unwrap_or_else(|_| std::process::abort());
        with_ocr.insert(worker.node, worker.incarnation);
    }

    /// The slots of each node of this region that had Tesseract at its last report, however old that is.
    #[must_use]
    pub fn ocr_slots(&self) -> BTreeMap<NodeId, u32> {
        let map = self.inner.map.get().and_then(|map| map.borrow().clone());
        let is_near = self.is_near();
        let with_ocr = self.inner.with_ocr.lock().unwrap_or_else(|_| std::process::abort()).clone();
        let loads = self.inner.loads.lock().unwrap_or_else(|_| std::process::abort());
        let slots = |(node, incarnation): (NodeId, u64)| {
            let (_, load, _) = loads.get(&node).filter(|(last, ..)| *last == incarnation)?;
            let is_member = map.as_ref().is_some_and(|map| map.nodes.contains_key(&node));
            (is_member && is_near(node)).then_some((node, load.slots.max(1)))
        };
        with_ocr.into_iter().filter_map(slots).collect()
    }

    pub(crate) fn has_ocr(&self, worker: NodeInstance) -> bool {
        let with_ocr = self.inner.with_ocr.lock().unwrap_or_else(|_| std::process::abort());
        with_ocr.get(&worker.node) == Some(&worker.incarnation)
    }

    /// Whether another node says that its disk is full.
    #[must_use]
    pub fn is_full(&self, node: NodeId) -> bool {
        let full = self.inner.full.lock().unwrap_or_else(|_| std::process::abort());
        full.get(&node).is_some_and(|at| at.elapsed() < FULL_FOR)
    }

    /// The latest load report of each node, without expired ones.
    #[must_use]
    pub fn loads(&self) -> BTreeMap<NodeId, WorkerLoad> {
        let loads = self.inner.loads.lock().unwrap_or_else(|_| std::process::abort());
        let fresh = loads.iter().filter(|(node, (_, _, at))| self.is_fresh(**node, *at));
        fresh.map(|(&node, (_, load, _))| (node, load.clone())).collect()
    }

    /// Nodes of this region that take new tasks.
    pub(crate) fn working(&self) -> Vec<NodeId> {
        let is_near = self.is_near();
        let loads = self.inner.loads.lock().unwrap_or_else(|_| std::process::abort());
        let fresh = loads.iter().filter(|(node, (_, _, at))| self.is_fresh(**node, *at));
        fresh
            .filter(|(node, (_, load, _))| load.works() && is_near(**node))
            .map(|(&node, _)| node)
            .collect()
    }

    /// Average time for which a document holds a slot, over the nodes that take tasks; zero if unknown.
    #[must_use]
    pub fn pace(&self) -> Duration {
        let is_near = self.is_near();
        let loads = self.inner.loads.lock().unwrap_or_else(|_| std::process::abort());
        let working = || {
            let fresh = loads
                .iter()
                .filter(|(node, (_, _, at))| is_near(**node) && self.is_fresh(**node, *at));
            fresh.map(|(_, (_, load, _))| load).filter(|load| load.works())
        };
        let rate: f64 = working().map(WorkerLoad::documents_per_s).sum();
        let slots: f64 = working().map(|load| f64::from(load.slots.max(1))).sum();
        if rate > 0.0 { Duration::from_secs_f64(slots / rate) } else { Duration::ZERO }
    }

    /// Reads the latest load report of a node, unless it has expired.
    pub(crate) fn last_report<T>(
        &self,
        node: NodeId,
        read: impl Fn(&WorkerLoad) -> T,
    ) -> Option<T> {
        let loads = self.inner.loads.lock().unwrap_or_else(|_| std::process::abort());
        let fresh = loads.get(&node).filter(|(_, _, at)| self.is_fresh(node, *at));
        fresh.map(|(_, load, _)| read(load))
    }

    /// Time since the last load report of a node; `None` if there was none since this node started.
    #[must_use]
    pub fn since_last_report(&self, node: NodeId) -> Option<Duration> {
        let loads = self.inner.loads.lock().unwrap_or_else(|_| std::process::abort());
        loads.get(&node).map(|(_, _, at)| at.elapsed())
    }

    /// In a large cluster a report counts for longer, unless its node is known to be down.
    fn is_fresh(&self, node: NodeId, received: Instant) -> bool {
        let is_down = |transport: &Arc<dyn PeerTransport>| {
            matches!(transport.states().borrow().get(&node.0), Some(PeerState::Down { .. }))
        };
        let age = received.elapsed();
        age < LOAD_AGE_MAX
            || age < idle::stretched(LOAD_AGE_MAX)
                && !self.inner.transport.get().is_some_and(is_down)
    }

    fn is_stopping(&self, worker: NodeInstance) -> bool {
        let loads = self.inner.loads.lock().unwrap_or_else(|_| std::process::abort());
        loads.get(&worker.node).is_some_and(|(incarnation, load, _)| {
            *incarnation == worker.incarnation && load.state == WorkerState::Stopping
        })
    }

    /// Whether a worker may still be running its tasks.
    pub(super) fn is_alive(&self, worker: NodeInstance) -> bool {
        if worker.node == self.inner.me.node {
            return worker == self.inner.me;
        }
        // A stopping node reports it, so its tasks need not wait until its connections end.
        if self.is_stopping(worker) {
            return false;
        }
        let Some(transport) = self.inner.transport.get() else { return false };
        match transport.states().borrow().get(&worker.node.0) {
            Some(PeerState::Up { incarnation }) => *incarnation == worker.incarnation,
            Some(PeerState::Down { .. }) | None => false,
        }
    }

    /// Nodes of this region that take new tasks and their slots, the one with the lowest queue pressure first. Among
    /// equals this node is first, because it needs no message.
    pub(super) fn by_pressure(&self) -> Vec<(NodeId, u32)> {
        let working = self.near_loads().into_iter().filter(|(_, load)| load.works());
        let mut nodes: Vec<_> = working.collect();
        nodes.sort_by(|(a, x), (b, y)| {
            let other = |node: NodeId| node != self.inner.me.node;
            x.pressure_s().total_cmp(&y.pressure_s()).then(other(*a).cmp(&other(*b)))
        });
        nodes.into_iter().map(|(node, load)| (node, load.slots.max(1))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pressure_is_the_time_until_a_node_has_done_what_it_has() {
        let load = |slots, documents, document_us| WorkerLoad {
            slots,
            documents,
            document_us,
            wall: Time(0),
            state: WorkerState::Working,
            blobs: BTreeMap::new(),
            leads: Vec::new(),
        };
        assert_eq!(load(2, 100, 40_000).pressure_s(), 2.0);
        assert_eq!(load(2, 0, 40_000).pressure_s(), 0.0);
        assert_eq!(load(0, 3, 1_000_000).pressure_s(), 3.0);
        assert_eq!(load(2, 100, 40_000).documents_per_s(), 50.0);
    }
}
