//! The key cache of a node: it authenticates and admits requests locally, for as long as the owner's lease allows.
//!
//! A request with a cached key needs no other node: its key is looked up by digest, and its units are taken from a
//! quota batch that the owner has already debited. Invalidated keys are dropped before the invalidation is confirmed.
//! All keys of a shard end with its lease, which is measured on a clock that also runs while the machine is
//! suspended.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use base::clock;
use base::metrics::metrics;
use base::pepper::Pepper;
use bytes::Bytes;
use protocol::jobs::NodeInstance;
use protocol::keys::{ApiKey, LIVE_PREFIX};
use protocol::peer::{Invalidation, KeyView, LeaseId, OwnerRequest, OwnerResponse};
use protocol::{Digest, GroupId, TenantId, codec};
use raft::boxed;
use tokio::sync::Semaphore;

use crate::owner_request::OwnerError;
use crate::remote::{Envelope, PeerTransport, ReplyFrame};
use crate::router::Router;

mod cached_key;
mod lease;
mod quota;
mod renewal;
mod reports;
mod searches;
mod sessions;
mod table;
mod terms;
#[cfg(test)]
mod tests;
mod uses;

pub use cached_key::{Admitted, CachedKey};
pub(crate) use lease::{NODE_LEASE, OWNER_LEASE};
pub use quota::{SlotGuard, SpendOutcome};
pub use searches::SearchAdmission;
pub use sessions::{CachedSession, SessionClaims, SignedIn};
pub use terms::{SLOT_WAIT_MS, TightestLimit};

use lease::GroupLease;
use table::Table;
use terms::LimitPolicies;

/// Envelope kind: an [`Invalidation`], answered when this node no longer holds any of these keys.
pub(crate) const KIND_INVALIDATE: u16 = 4;
/// Attempts to fetch a key that is invalidated on its way.
const FETCHES_MAX: u32 = 8;
/// Quota requests ahead of need that run at a time, so that requests which wait for quota find room.
const AHEAD_MAX: usize = 256;
/// Longest wait of an owner for a confirmation; after it, the owner waits until the lease has expired.
const INVALIDATION_TIMEOUT_MS: u32 = 400;
const NO_CLUSTER_MAP: KeyLookupError =
    KeyLookupError::Unanswered(OwnerError::NoLeader { group: GroupId::META });

/// The key cache of a node. Clones share the same cache.
#[derive(Clone)]
pub struct KeyCache {
    inner: Arc<Inner>,
}

struct Inner {
    me: NodeInstance,
    table: Table,
    /// Access tokens by their digest.
    tokens: quick_cache::sync::Cache<Digest, Arc<CachedSession>>,
    leases: Mutex<BTreeMap<GroupId, Arc<GroupLease>>>,
    pepper: OnceLock<Pepper>,
    router: OnceLock<Router>,
    transport: OnceLock<Arc<dyn PeerTransport>>,
    /// Numbers the requests to owners, for all keys: a later request has a higher number.
    request_number: AtomicU64,
    running: quota::Running,
    uses: uses::Uses,
    /// Limits the quota requests ahead of need.
    ahead: Arc<Semaphore>,
}

impl std::fmt::Debug for KeyCache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "key cache of {}", self.inner.me.node)
    }
}

/// Why a key was not accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyLookupError {
    /// The key is not valid. The error is the same for every reason.
    Unknown,
    /// The owner did not answer.
    Unanswered(OwnerError),
}

/// The answer of an owner to a look-up: the view to cache under a digest, and the rest of the answer.
struct Found<T> {
    digest: Digest,
    view: KeyView,
    more: T,
}

impl KeyCache {
    /// Creates the empty cache of a node that is starting.
    #[must_use]
    pub fn new(me: NodeInstance) -> Self {
        let inner = Inner {
            me,
            table: Table::default(),
            tokens: quick_cache::sync::Cache::new(sessions::TOKENS_MAX),
            leases: Mutex::default(),
            pepper: OnceLock::new(),
            router: OnceLock::new(),
            transport: OnceLock::new(),
            request_number: AtomicU64::new(1),
            running: quota::Running::default(),
            uses: uses::Uses::default(),
            ahead: Arc::new(Semaphore::new(AHEAD_MAX)),
        };
        Self { inner: Arc::new(inner) }
    }

    /// Sets the router to the owners and starts to renew leases.
    pub(crate) fn start(&self, router: Router) {
        // Set once, at boot.
        let _ = self.inner.router.set(router);
        tokio::spawn(renewal::run(self.clone()));
    }

    /// Sets the transport to other nodes.
    pub(crate) fn set_transport(&self, transport: Arc<dyn PeerTransport>) {
        // Set once, at boot.
        let _ = self.inner.transport.set(transport);
    }

    /// This node and its incarnation.
    #[must_use]
    pub fn me(&self) -> NodeInstance {
        self.inner.me
    }

    fn pepper(&self) -> Option<&Pepper> {
        if self.inner.pepper.get().is_none() {
            let pepper = self.inner.router.get()?.pepper()?;
            // Two threads may set the same secret at once.
            let _ = self.inner.pepper.set(pepper);
        }
        self.inner.pepper.get()
    }

    /// The cached key of a credential, if it is valid.
    fn warm(&self, credential: &str) -> Option<Arc<CachedKey>> {
        let digest = self.pepper()?.key(credential);
        self.inner.table.get(&digest).filter(|key| key.is_valid(clock::boot_us()))
    }

    /// Admits a request of `units` locally and calls `answer` with the cached key. `None` means that this is not
    /// possible here and now; it is no refusal. A key with an `ip_allow` is never admitted, because the address is not
    /// known here. `answer` must not block.
    #[must_use]
    pub fn admit<R>(
        &self,
        credential: &str,
        units: u64,
        answer: impl FnOnce(&CachedKey, &Admitted) -> R,
    ) -> Option<R> {
        let digest = self.pepper()?.key(credential);
        let admit = |key: &Arc<CachedKey>| {
            if key.checks_address {
                return None;
            }
            let admitted = key.spend(units)?;
            metrics().key_cache.hits.inc();
            metrics().key_cache.admitted_here(admitted.tightest.map(|tightest| tightest.policy));
            self.prefetch(key);
            Some(answer(key, &admitted))
        };
        if !credential.starts_with(LIVE_PREFIX) {
            return admit(&self.cached_session(&digest)?.key);
        }
        self.inner.table.with(&digest, admit)?
    }

    /// Authenticates a credential. Asks the owner if the key is not cached.
    pub async fn authenticate(&self, credential: &str) -> Result<Arc<CachedKey>, KeyLookupError> {
        if let Some(key) = self.warm(credential) {
            let now_us = clock::boot_us();
            key.touch(now_us);
            key.lease.used(now_us);
            metrics().key_cache.hits.inc();
            return Ok(key);
        }
        metrics().key_cache.misses.inc();
        self.authenticate_afar(credential).await
    }

    #[boxed]
    async fn authenticate_afar(&self, credential: &str) -> Result<Arc<CachedKey>, KeyLookupError> {
        let key = ApiKey::parse(credential).map_err(|_| KeyLookupError::Unknown)?;
        let tenant = key.tenant();
        let digest = self.known_pepper()?.key(key.text());
        let request =
            |lease| OwnerRequest::LookUpKey { worker: self.inner.me, lease, tenant, digest };
        let read = |answer| {
            let OwnerResponse::KeyView(view) = answer else { return None };
            Some(Found { digest, view: *view, more: () })
        };
        self.look_up(tenant, request, read).await.map(|(key, ())| key)
    }

    fn known_pepper(&self) -> Result<&Pepper, KeyLookupError> {
        self.pepper().ok_or(NO_CLUSTER_MAP)
    }

    /// Fetches a key from the owner and caches it. It asks again if the key was invalidated, or its lease ended, on the
    /// way.
    async fn look_up<T>(
        &self,
        tenant: TenantId,
        request: impl Fn(LeaseId) -> OwnerRequest,
        read: impl Fn(OwnerResponse) -> Option<Found<T>>,
    ) -> Result<(Arc<CachedKey>, T), KeyLookupError> {
        let router = self.inner.router.get().ok_or(NO_CLUSTER_MAP)?;
        let group = router.group_of(tenant).ok_or(NO_CLUSTER_MAP)?;
        for _ in 0..FETCHES_MAX {
            let lease = self.lease(group);
            let id = self.ensure_lease(&lease).await.map_err(KeyLookupError::Unanswered)?;
            let fence = self.inner.table.fence(group, tenant);
            if lease.id() != Some(id) {
                continue;
            }
            let asked_us = clock::boot_us();
            let answer = router.request(group, request(id)).await.result;
            let answer = answer.map_err(KeyLookupError::Unanswered)?;
            if answer == OwnerResponse::NoLease {
                self.drop_group(&lease);
                continue;
            }
            let Found { digest, view, more } = read(answer).ok_or(KeyLookupError::Unknown)?;
            let policies = self.inner.table.share(LimitPolicies::of(&view.limits));
            let key = Arc::new(CachedKey::new(view, policies, digest, lease, asked_us));
            if let Some(key) = self.inner.table.insert(fence, key) {
                return Ok((key, more));
            }
        }
        Err(KeyLookupError::Unanswered(OwnerError::Overloaded { group }))
    }

    fn lease(&self, group: GroupId) -> Arc<GroupLease> {
        let mut leases = self.leases();
        let made = leases.entry(group).or_insert_with(|| Arc::new(GroupLease::new(group)));
        Arc::clone(made)
    }

    fn leases(&self) -> MutexGuard<'_, BTreeMap<GroupId, Arc<GroupLease>>> {
        self.inner.leases.lock().unwrap_or_else(|_| std::process::abort())
    }

    /// Drops invalidated keys. No request that begins after the return uses them.
    pub(crate) fn invalidate(&self, group: GroupId, invalidation: Invalidation) {
        self.retire(self.inner.table.remove(group, invalidation.tenant));
    }

    /// Drops all keys of a group: the owner does not know the lease, or the lease has expired.
    fn drop_group(&self, lease: &GroupLease) {
        lease.end();
        for key in self.inner.table.remove(lease.group, None) {
            key.revoke();
        }
    }

    /// Invalidates keys on a node. True when the node no longer holds them.
    pub(crate) async fn invalidate_on(
        &self,
        worker: NodeInstance,
        group: GroupId,
        invalidation: Invalidation,
    ) -> bool {
        if worker == self.inner.me {
            self.invalidate(group, invalidation);
            return true;
        }
        let Some(transport) = self.inner.transport.get() else { return false };
        let Ok(payload) = codec::encode(&invalidation) else { return false };
        let id = self.inner.request_number.fetch_add(1, Ordering::Relaxed);
        let mut envelope = Envelope::new(KIND_INVALIDATE, id, Bytes::from(payload));
        envelope.shard = group.0;
        envelope.to_incarnation = worker.incarnation;
        envelope.deadline_remaining_ms = INVALIDATION_TIMEOUT_MS;
        let called = transport.call(worker.node.0, envelope);
        let deadline = Duration::from_millis(u64::from(INVALIDATION_TIMEOUT_MS));
        let answer = tokio::time::timeout(deadline, called).await;
        matches!(answer, Ok(Ok(ReplyFrame::Ok(_))))
    }

    /// Number of cached keys.
    #[must_use]
    pub fn held(&self) -> usize {
        self.inner.table.len()
    }
}
