//! Keeps the files of a node free of deleted content and encrypted with its newest key: by itself, and on an
//! [`Order`], for which it signs a report.
//!
//! Invariant: the work for an order begins after the order has arrived. A node that has forgotten one does it again.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use base::node_keys::NodeKeys;
use blobs::Blobs;
use bytes::Bytes;
use futures::future::join_all;
use protocol::erasure::{Order, Report};
use protocol::nodes::ClusterMap;
use protocol::{NodeId, ReplicaId, TenantId, Time, codec};
use raft::{NodeHost, boxed};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::audit::Signer;
use crate::cache::ResultCache;
use crate::indexes::Indexes;
use crate::remote::{Envelope, PeerTransport, ReplyFrame};
use crate::router::Router;

mod files;
mod schedule;

/// Envelope kind: a [`Question`], answered with an [`Answer`].
pub(crate) const KIND_ERASURE: u16 = 22;
const ANSWER_TIMEOUT_MS: u32 = 2_000;
/// Orders that wait on a node, and reports that it keeps. Further orders are taken when they are repeated.
const ORDERS_MAX: usize = 4096;
const REPORT_KEPT: Duration = Duration::from_secs(3600);

/// Settings of erasures.
#[derive(Clone, Debug)]
pub struct Settings {
    pub data: PathBuf,
    pub keys: NodeKeys,
    /// The time within which deleted content leaves the files.
    pub within: Duration,
}

/// The parts of a node that have files, and the means to reach other nodes.
#[derive(Debug)]
pub(crate) struct ErasureDeps {
    pub(crate) host: Arc<NodeHost>,
    pub(crate) router: Router,
    pub(crate) blobs: Blobs,
    pub(crate) indexes: Arc<Indexes>,
    pub(crate) cache: ResultCache,
    pub(crate) signer: Signer,
    pub(crate) settings: Settings,
}

/// The erasures of this node. Clones share their state.
#[derive(Clone)]
pub struct Erasure {
    deps: Arc<ErasureDeps>,
    transport: Arc<OnceLock<Arc<dyn PeerTransport>>>,
    state: Arc<Mutex<State>>,
    ordered: Arc<Notify>,
}

#[derive(Default)]
struct State {
    waiting: BTreeSet<Order>,
    done: BTreeMap<Order, (Report, Instant)>,
    failure: Option<String>,
}

/// The state of the files of one node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FileStatus {
    /// The kind of its root key.
    pub root_key: String,
    /// The size of all its stores until the last of them is encrypted; then 0.
    pub unencrypted_bytes: u64,
    pub erased_until: Time,
    /// Why its last attempt has failed.
    pub failure: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
enum Question {
    Order(Order),
    /// See [`Blobs::running_operations`].
    Operations {
        tenants: Option<BTreeSet<TenantId>>,
        before: u64,
    },
    Status,
}

#[derive(Debug, Serialize, Deserialize)]
enum Answer {
    Report(Option<Report>),
    Operations(Option<u64>),
    Status(FileStatus),
}

impl std::fmt::Debug for Erasure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "erasures of {}", self.deps.host.node())
    }
}

impl Erasure {
    pub(crate) fn new(deps: ErasureDeps) -> Self {
        let (transport, state, ordered) = Default::default();
        Self { deps: Arc::new(deps), transport, state, ordered }
    }

    /// Connects the node with the others, and starts its work.
    pub(crate) fn start(&self, transport: Arc<dyn PeerTransport>) {
        // Set once, at start.
        let _ = self.transport.set(transport);
        tokio::spawn(self.clone().work());
    }

    /// The time within which deleted content leaves the files of this node.
    #[must_use]
    pub fn within(&self) -> Duration {
        self.deps.settings.within
    }

    /// Gives an order to every node without a valid report, and adds the reports of those that are done. Returns
    /// whether all nodes of the cluster have reported. Call it until they have.
    #[boxed]
    pub async fn collect(&self, order: &Order, reports: &mut Vec<Report>) -> bool {
        // A node that has just joined must not be left out.
        let synced = self.deps.host.sync_map().await;
        let Some(map) = self.deps.router.map().filter(|_| synced.is_ok()) else { return false };
        let is_valid = |report: &Report| {
            map.nodes.contains_key(&report.node)
                && report.replica == replica_on(&map, order, report.node)
        };
        reports.retain(is_valid);
        let missing = map.nodes.keys().filter(|&&node| reports.iter().all(|it| it.node != node));
        let answers = join_all(missing.map(|&node| self.ask(node, Question::Order(*order)))).await;
        for answer in answers {
            if let Some(Answer::Report(report)) = answer {
                reports.extend(report.filter(is_valid));
            }
        }
        reports.sort_by_key(|report| report.node);
        reports.len() == map.nodes.len()
    }

    /// The state of the files of a node; `None` if it does not answer or has an earlier release.
    #[boxed]
    pub async fn status(&self, node: NodeId) -> Option<FileStatus> {
        let Answer::Status(status) = self.ask(node, Question::Status).await? else { return None };
        Some(status)
    }

    /// Answers a question of another node.
    pub(crate) async fn serve(&self, payload: &[u8]) -> Option<Vec<u8>> {
        codec::encode(&self.answer(codec::decode(payload).ok()?).await).ok()
    }

    async fn ask(&self, node: NodeId, question: Question) -> Option<Answer> {
        if node == self.deps.host.node() {
            return Some(self.answer(question).await);
        }
        let payload = Bytes::from(codec::encode(&question).ok()?);
        let mut envelope = Envelope::new(KIND_ERASURE, 0, payload);
        envelope.deadline_remaining_ms = ANSWER_TIMEOUT_MS;
        match self.transport.get()?.call(node.0, envelope).await {
            Ok(ReplyFrame::Ok(answer)) => codec::decode(&answer).ok(),
            Ok(_) | Err(_) => None,
        }
    }

    async fn answer(&self, question: Question) -> Answer {
        match question {
            Question::Order(order) => Answer::Report(self.take(order)),
            Question::Operations { tenants, before } => {
                Answer::Operations(self.deps.blobs.running_operations(tenants.as_ref(), before))
            }
            Question::Status => Answer::Status(self.own_status().await),
        }
    }

    /// The report for an order; without one, the order waits for its turn.
    fn take(&self, order: Order) -> Option<Report> {
        let map = self.deps.router.map()?;
        let replica = replica_on(&map, &order, self.deps.host.node());
        let mut state = self.state();
        if let Some((report, _)) = state.done.get(&order).filter(|(it, _)| it.replica == replica) {
            return Some(report.clone());
        }
        if state.waiting.len() < ORDERS_MAX && state.waiting.insert(order) {
            self.ordered.notify_one();
        }
        None
    }

    /// Signs and keeps the reports for orders that were carried out under this cluster map.
    fn report(&self, orders: &[Order], map: &ClusterMap, stores: &[&str]) {
        let node = self.deps.host.node();
        let mut state = self.state();
        state.done.retain(|_, (_, at)| at.elapsed() < REPORT_KEPT);
        for order in orders {
            let mut report = Report {
                node,
                replica: replica_on(map, order, node),
                at: base::clock::now(),
                stores: stores.iter().map(ToString::to_string).collect(),
                key_id: String::new(),
                sig: Vec::new(),
            };
            self.deps.signer.sign_report(order, &mut report);
            if state.done.len() >= 2 * ORDERS_MAX {
                let oldest = state.done.iter().min_by_key(|(_, (_, at))| *at).map(|(it, _)| *it);
                oldest.and_then(|oldest| state.done.remove(&oldest));
            }
            state.waiting.remove(order);
            state.done.insert(*order, (report, Instant::now()));
        }
    }

    async fn own_status(&self) -> FileStatus {
        let keys = &self.deps.settings.keys;
        let progress = keys.progress().await;
        let unencrypted_bytes =
            if progress.is_encrypted { 0 } else { self.stored_bytes().await.max(1) };
        FileStatus {
            root_key: keys.root().kind().to_owned(),
            unencrypted_bytes,
            erased_until: progress.erased_until,
            failure: self.state().failure.clone(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A node's replica of the shard that an order is about.
fn replica_on(map: &ClusterMap, order: &Order, node: NodeId) -> Option<ReplicaId> {
    map.replica_on(map.shard_of(order.tenant?), node)
}
