//! Finds the owner of a group, on this node or another, and sends it a request.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, RwLock, RwLockWriteGuard};
use std::time::Duration;

use base::pepper::Pepper;
use base::{clock, trace};
use bytes::Bytes;
use futures::future::BoxFuture;
use opentelemetry::KeyValue;
use protocol::nodes::ClusterMap;
use protocol::peer::{OwnerRequest, OwnerResponse, ShardBacklog};
use protocol::{CommandTime, GroupId, NodeId, TenantId, codec};
use raft::{Group, NodeHost, boxed};
use tokio::time::Instant;

use crate::owner_request::{OwnerError, OwnerResult};
use crate::remote::{CallFailure, Envelope, PeerTransport, ReplyFrame};
use crate::state_query::StateQuery;

mod replicas;

pub(crate) use replicas::LocalIndexes;

/// Envelope kind: an [`OwnerRequest`] to an owner, answered with an [`OwnerResult`].
pub const KIND_OWNER_REQUEST: u16 = 1;
/// Nodes that a request visits without a pause, at most.
const HOPS_MAX: usize = 3;
/// Longest search for an owner.
const FIND_TIMEOUT: Duration = Duration::from_millis(1500);
/// Longest wait for the answer of an owner: longer than the owner's own time limits.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(8);
const PAUSE: Duration = Duration::from_millis(25);
/// A leader that transfers its leadership still answers as long as it is alive. Live nodes send something more often
/// than this.
const ALIVE_WITHIN: Duration = Duration::from_millis(600);
/// Interval between two checks whether a former leader is alive.
const ALIVE_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The actors of a group that this node owns.
pub(crate) trait LocalOwner: Send + Sync {
    /// Answers a request, or refuses it while too many wait.
    fn request<'a>(&'a self, request: &'a OwnerRequest) -> BoxFuture<'a, OwnerResult>;

    /// Messages that wait in all mailboxes.
    fn depth(&self) -> usize;
}

/// Routes requests to owners. Clones share what they know.
#[derive(Clone)]
pub struct Router {
    inner: Arc<Inner>,
}

struct Inner {
    host: Arc<NodeHost>,
    transport: OnceLock<Arc<dyn PeerTransport>>,
    owned: RwLock<BTreeMap<GroupId, Arc<dyn LocalOwner>>>,
    indexes: OnceLock<Arc<dyn LocalIndexes>>,
    /// The node to ask for each group, usually the last that answered. It is used when no replica here knows the leader.
    cache: Mutex<BTreeMap<GroupId, NodeId>>,
    next: AtomicU64,
}

impl std::fmt::Debug for Router {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "router of {}", self.inner.host.node())
    }
}

/// An answer, and the node that gave it.
#[derive(Debug)]
pub struct Routed {
    pub result: OwnerResult,
    pub owner: Option<NodeId>,
}

/// The answer of a replica that may be behind the owner.
#[derive(Debug)]
pub struct StaleRead {
    pub response: OwnerResponse,
    /// Staleness: everything that was acknowledged longer ago than this is included.
    pub age: Duration,
    /// Leader of the group, as far as this node knows.
    pub leader: Option<NodeId>,
}

impl Router {
    /// Creates a router that reaches only this node, until it has a transport.
    #[must_use]
    pub fn new(host: Arc<NodeHost>) -> Self {
        Self {
            inner: Arc::new(Inner {
                host,
                transport: OnceLock::new(),
                owned: RwLock::default(),
                indexes: OnceLock::new(),
                cache: Mutex::default(),
                next: AtomicU64::new(1),
            }),
        }
    }

    /// Sets the transport to other nodes.
    pub fn set_transport(&self, transport: Arc<dyn PeerTransport>) {
        // Set once, at boot.
        let _ = self.inner.transport.set(transport);
    }

    /// The cluster map, once it is known.
    #[must_use]
    pub fn map(&self) -> Option<Arc<ClusterMap>> {
        self.inner.host.map().borrow().clone()
    }

    /// Proposes a change that the meta group refuses if it has it already.
    pub(crate) async fn offer(&self, command: protocol::nodes::Command) {
        if let Err(error) = self.inner.host.propose_meta(command).await {
            tracing::debug!(%error, "change not shared yet");
        }
    }

    /// The operator's terms as this node knows them.
    #[must_use]
    pub fn terms(&self) -> protocol::billing::terms::Terms {
        let meta = self.inner.host.group(GroupId::META);
        meta.and_then(|meta| meta.view().billing.terms().cloned()).unwrap_or_default()
    }

    /// See [`NodeHost::active_since`].
    pub(crate) fn active_since(&self) -> Option<protocol::Time> {
        self.inner.host.active_since()
    }

    /// The shard of a tenant, once the cluster map is known.
    #[must_use]
    pub fn group_of(&self, tenant: TenantId) -> Option<GroupId> {
        Some(self.map()?.shard_of(tenant))
    }

    /// Pepper for the digests of secrets, once the cluster map is known.
    #[must_use]
    pub fn pepper(&self) -> Option<Pepper> {
        let map = self.map()?;
        Some(Pepper::new(&map.secrets.pepper))
    }

    /// Passes requests for a group that arrive on this node to this owner from now on.
    pub(crate) fn open(&self, group: GroupId, owner: Arc<dyn LocalOwner>) {
        self.owned_mut().insert(group, owner);
    }

    /// This node no longer owns the group.
    pub(crate) fn close(&self, group: GroupId) {
        self.owned_mut().remove(&group);
    }

    fn owned_mut(&self) -> RwLockWriteGuard<'_, BTreeMap<GroupId, Arc<dyn LocalOwner>>> {
        self.inner.owned.write().unwrap_or_else(|_| std::process::abort())
    }

    /// Mailbox depths of the groups that this node owns.
    #[must_use]
    pub fn depths(&self) -> BTreeMap<GroupId, usize> {
        let owned = self.inner.owned.read().unwrap_or_else(|_| std::process::abort());
        owned.iter().map(|(&group, owner)| (group, owner.depth())).collect()
    }

    /// Sends a request to the owner, wherever it is. Tries another node only while it is certain that nothing was
    /// changed. A read of records or a search may be answered by another replica, with the same result.
    #[boxed]
    pub async fn request(&self, group: GroupId, request: OwnerRequest) -> Routed {
        if replicas::can_answer(&request)
            && let Some(routed) = Box::pin(self.request_replica(group, &request)).await
        {
            return routed;
        }
        let deadline = Instant::now() + raft::failpoint::stretched(FIND_TIMEOUT);
        // Owners do not talk to a removed node.
        let given_up = || Instant::now() >= deadline || self.inner.host.is_removed();
        let mut hint = None;
        let mut hops = 0;
        loop {
            let found = hint.take().or_else(|| self.believed_owner(group));
            let Some(owner) = found.filter(|_| hops < HOPS_MAX) else {
                hops = 0;
                if given_up() {
                    return Routed { result: Err(OwnerError::NoLeader { group }), owner: None };
                }
                tokio::time::sleep(PAUSE).await;
                continue;
            };
            hops += 1;
            let result = trace::span(
                "owner request",
                || {
                    [
                        KeyValue::new("skep.group", i64::from(group.0)),
                        KeyValue::new("skep.owner", owner.to_string()),
                    ]
                },
                self.request_from(owner, group, &request),
            )
            .await;
            let retry = match &result {
                Err(OwnerError::NotOwner { leader, .. }) => {
                    hint = leader.filter(|&leader| leader != owner);
                    true
                }
                Err(OwnerError::NoLeader { .. }) => true,
                Err(_) | Ok(_) => false,
            };
            if !retry {
                self.remember(group, owner);
                return Routed { result, owner: Some(owner) };
            }
            self.forget(group);
            if given_up() {
                return Routed { result: Err(OwnerError::NoLeader { group }), owner: None };
            }
            if hint.is_none() {
                hops = 0;
                tokio::time::sleep(PAUSE).await;
            }
        }
    }

    /// Answers from this node's replica, with the staleness of the answer. `None` if there is no replica, or if the
    /// state alone cannot answer the request.
    #[must_use]
    pub fn stale_read(&self, group: GroupId, request: &OwnerRequest) -> Option<StaleRead> {
        read_replica(&self.inner.host.group(group)?, request)
    }

    /// Passes a request to the owner on this node, or returns which node may own the group.
    #[boxed]
    pub async fn request_local(&self, group: GroupId, request: &OwnerRequest) -> OwnerResult {
        // The map of the worker may be older than the region of the shard.
        if let OwnerRequest::PollTasks { worker, .. } = request
            && self.map().is_some_and(|map| !map.may_serve(group, worker.node))
        {
            return Ok(OwnerResponse::Tasks(Vec::new(), ShardBacklog::default()));
        }
        // A replica whose log is stalled may not even learn that it has been replaced.
        if self.inner.host.health().is_stalled_alone() {
            return Err(OwnerError::NotOwner { group, leader: None });
        }
        let owner = {
            let owned = self.inner.owned.read().unwrap_or_else(|_| std::process::abort());
            owned.get(&group).cloned()
        };
        match owner {
            Some(owner) => owner.request(request).await,
            None => Err(OwnerError::NotOwner { group, leader: self.leader(group) }),
        }
    }

    async fn request_from(
        &self,
        node: NodeId,
        group: GroupId,
        request: &OwnerRequest,
    ) -> OwnerResult {
        if node == self.inner.host.node() {
            return self.request_local(group, request).await;
        }
        // Boxed, so that the future stays small for requests to this node.
        Box::pin(self.request_remote(node, group, request)).await
    }

    async fn request_remote(
        &self,
        node: NodeId,
        group: GroupId,
        request: &OwnerRequest,
    ) -> OwnerResult {
        let Some(transport) = self.inner.transport.get() else {
            return Err(OwnerError::NoLeader { group });
        };
        let payload = codec::encode(request).map_err(|_| OwnerError::TooLarge)?;
        let id = self.inner.next.fetch_add(1, Ordering::Relaxed);
        let mut envelope = Envelope::new(KIND_OWNER_REQUEST, id, Bytes::from(payload));
        envelope.shard = group.0;
        envelope.trace = trace::current();
        envelope.deadline_remaining_ms = ANSWER_TIMEOUT.as_millis() as u32;
        let called = tokio::select! {
            called = transport.call(node.0, envelope) => called,
            () = self.replaced(node, group) => Err(CallFailure::Unknown),
        };
        match called {
            Ok(ReplyFrame::Ok(answer)) => {
                codec::decode(&answer).unwrap_or_else(|_| Err(OwnerError::defect(group, request)))
            }
            Ok(ReplyFrame::NotOwner { leader_hint, .. }) => {
                Err(OwnerError::NotOwner { group, leader: leader_hint.map(NodeId) })
            }
            Ok(ReplyFrame::Overloaded { .. }) | Err(CallFailure::Overloaded) => {
                Err(OwnerError::Overloaded { group })
            }
            Ok(ReplyFrame::Unsupported { .. }) | Err(CallFailure::NotConnected) => {
                Err(OwnerError::NoLeader { group })
            }
            Err(CallFailure::TooLarge { .. }) => Err(OwnerError::TooLarge),
            Ok(ReplyFrame::DeadlineExceeded | ReplyFrame::Internal) | Err(CallFailure::Unknown) => {
                Err(OwnerError::response_lost(group, request))
            }
        }
    }

    /// Returns when another node has taken the group over and the node that was asked is silent. That node may be
    /// partitioned from all others, which its connection shows only seconds later.
    async fn replaced(&self, node: NodeId, group: GroupId) {
        if let Some(here) = self.inner.host.group(group) {
            let mut leadership = here.leadership();
            leadership.mark_unchanged();
            while leadership.changed().await.is_ok() {
                if leadership.borrow_and_update().leader.is_some_and(|leader| leader != node) {
                    return self.silent(node).await;
                }
            }
        }
        // Without a replica, this node does not hear of a new leader.
        std::future::pending().await
    }

    /// Returns when a former leader is silent, so that it will not answer either.
    async fn silent(&self, node: NodeId) {
        let speaks =
            |transport: &Arc<dyn PeerTransport>| transport.received_within(node.0, ALIVE_WITHIN);
        while self.inner.transport.get().is_some_and(speaks) {
            tokio::time::sleep(ALIVE_CHECK_INTERVAL).await;
        }
    }

    /// The leader that the local replica knows, else the node in the cache, else the preferred leader of the
    /// cluster map.
    fn believed_owner(&self, group: GroupId) -> Option<NodeId> {
        // A new replica does not know a leader yet.
        if let Some(leader) = self.leader(group) {
            return Some(leader);
        }
        let cached = self.cache().get(&group).copied();
        cached.or_else(|| {
            let map = self.inner.host.map().borrow().clone()?;
            Some(map.groups.get(&group)?.preferred)
        })
    }

    fn leader(&self, group: GroupId) -> Option<NodeId> {
        self.inner.host.group(group).and_then(|group| group.leader())
    }

    fn remember(&self, group: GroupId, owner: NodeId) {
        self.cache().insert(group, owner);
    }

    /// Makes the next attempt ask any living replica, which knows the leader. The preferred leader of the cluster map
    /// may be dead, because the map changes only when that node counts as lost.
    fn forget(&self, group: GroupId) {
        let next = self.random_replica(group);
        match next {
            Some(node) => self.cache().insert(group, node),
            None => self.cache().remove(&group),
        };
    }

    fn cache(&self) -> std::sync::MutexGuard<'_, BTreeMap<GroupId, NodeId>> {
        self.inner.cache.lock().unwrap_or_else(|_| std::process::abort())
    }
}

fn read_replica(here: &Group, request: &OwnerRequest) -> Option<StaleRead> {
    // Read before the state, which can only get younger.
    let age = here.age();
    let applied = here.applied();
    let view = here.view();
    let time = clock::now().max(view.time);
    let now = CommandTime { time, monotonic: view.monotonic, ..CommandTime::default() };
    let response = StateQuery { view: &view, now, applied }.answer(request)?;
    // A replica that has not heard from a leader is as old as the last entry that it has.
    let age = age.unwrap_or_else(|| Duration::from_millis(time.ms_since(view.time)));
    Some(StaleRead { response, age, leader: here.leader() })
}
