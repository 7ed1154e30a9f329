//! Requests, spends and returns quota batches, and numbers the requests that hold concurrency slots.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base::metrics::metrics;
use protocol::limits::{Command, ConcurrencySlot, Policy, RETURNED_BATCHES_MAX, ReturnedQuota};
use protocol::peer::{AdmissionMode, LimitsView, OwnerRequest, OwnerResponse};
use protocol::{GroupId, NodeId, Refusal, Reply, TenantId};
use raft::boxed;
use tokio::time::Instant;

use super::cached_key::{Admitted, CachedKey};
use super::searches::idle_batch_max;
use super::{KeyCache, clock};
use crate::owner_request::OwnerError;

/// Longest wait of a request for a quota batch.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(2);
/// Time that a quota batch should last.
const BATCH_DURATION_US: u64 = 250_000;
/// Time that a small quota batch may last: each batch costs a log entry, and the owner grants a third of what is
/// left.
const SMALL_US: u64 = 16_000_000;
const SMALL_MAX: u64 = 128;
/// Size of the first quota batch of a key.
const FIRST: u64 = 16;
/// Attempts to return quota to the owner, and the pause between them.
const RETURNS_MAX: u32 = 4;
const RETURN_RETRY_PAUSE: Duration = Duration::from_millis(250);
/// Size of the largest quota batch.
const BATCH_MAX: u64 = 1_000_000;

/// Result of an attempt to spend units.
#[derive(Debug)]
pub enum SpendOutcome {
    /// Admitted by this node.
    Here(Admitted),
    /// Admitted by the owner in a log entry; with the node that is the owner.
    Owner(Box<LimitsView>, Option<NodeId>),
    Refused(Box<Refusal>),
    /// The owner did not answer. The error says whether the units may have been spent.
    Unanswered(OwnerError),
    /// The cached key is no longer valid; the caller has to authenticate again.
    KeyInvalidated,
}

/// Requests of this node that hold a concurrency slot.
#[derive(Debug, Default)]
pub(super) struct Running {
    state: Mutex<(u64, BTreeSet<u64>)>,
}

impl Running {
    fn begin(&self) -> u64 {
        let mut state = self.state.lock().unwrap_or_else(|_| std::process::abort());
        state.0 += 1;
        let number = state.0;
        state.1.insert(number);
        number
    }

    fn end(&self, number: u64) {
        self.state.lock().unwrap_or_else(|_| std::process::abort()).1.remove(&number);
    }

    /// Whether any request holds a concurrency slot.
    pub(super) fn any(&self) -> bool {
        let state = self.state.lock().unwrap_or_else(|_| std::process::abort());
        !state.1.is_empty()
    }

    pub(super) fn numbers(&self) -> Vec<u64> {
        let state = self.state.lock().unwrap_or_else(|_| std::process::abort());
        state.1.iter().copied().collect()
    }
}

/// A concurrency slot that is released on drop: with the response, or when the client disconnects.
#[derive(Debug)]
pub struct SlotGuard {
    key_cache: KeyCache,
    tenant: TenantId,
    slot: ConcurrencySlot,
}

impl SlotGuard {
    /// The slot, to be named in the log entry of the request.
    #[must_use]
    pub fn slot(&self) -> ConcurrencySlot {
        self.slot
    }
}

impl Drop for SlotGuard {
    fn drop(&mut self) {
        self.key_cache.inner.running.end(self.slot.number);
        let (key_cache, tenant, slot) = (self.key_cache.clone(), self.tenant, self.slot);
        let Some(group) = key_cache.inner.router.get().and_then(|router| router.group_of(tenant))
        else {
            return;
        };
        tokio::spawn(async move {
            // If the release is lost, the slot ends with the node's lease or after its own time.
            let command = protocol::Command::Limits(tenant, Command::Release { slot });
            if let Err(error) = key_cache.propose(group, command).await {
                tracing::debug!(%group, %error, "slot not released");
            }
        });
    }
}

impl KeyCache {
    /// A concurrency slot for a request; `None` if the tenant has no limit on concurrent requests.
    #[must_use]
    pub fn acquire_slot(&self, key: &CachedKey) -> Option<SlotGuard> {
        key.tenant.limits().concurrency?;
        let slot = ConcurrencySlot { worker: self.inner.me, number: self.inner.running.begin() };
        Some(SlotGuard { key_cache: self.clone(), tenant: key.tenant.id, slot })
    }

    /// The last refusal of the owner, if it would certainly refuse a request of this key now too.
    #[must_use]
    pub fn exhausted(&self, key: &CachedKey) -> Option<Refusal> {
        key.exhausted()
    }

    /// Spends requests of a key: on this node if possible, otherwise at the owner.
    pub async fn spend(&self, key: &Arc<CachedKey>, units: u64) -> SpendOutcome {
        let deadline = Instant::now() + WAIT_MAX;
        loop {
            if let Some(admitted) = key.spend(units) {
                metrics()
                    .key_cache
                    .admitted_here(admitted.tightest.map(|tightest| tightest.policy));
                self.prefetch(key);
                return SpendOutcome::Here(admitted);
            }
            if let Some(refusal) = key.exhausted() {
                return SpendOutcome::Refused(Box::new(refusal));
            }
            if !key.is_valid(clock::boot_us()) {
                return SpendOutcome::KeyInvalidated;
            }
            if key.admission() == AdmissionMode::Owner || units > key.granted().max(1) {
                return self.spend_at_owner(key, units, None).await;
            }
            if Instant::now() >= deadline {
                let group = key.lease.group;
                return SpendOutcome::Unanswered(OwnerError::Overloaded { group });
            }
            if let Err(error) = self.more(key, units, deadline).await {
                return SpendOutcome::Unanswered(error);
            }
        }
    }

    /// Spends units of one policy, or of all policies that count requests, in a log entry.
    #[boxed]
    pub async fn spend_at_owner(
        &self,
        key: &CachedKey,
        units: u64,
        policy: Option<Policy>,
    ) -> SpendOutcome {
        let command = Command::Check { key: key.key, units, policy };
        let command = Box::new(protocol::Command::Limits(key.tenant.id, command));
        let Some(router) = self.inner.router.get() else { return SpendOutcome::KeyInvalidated };
        let asked = router.request(key.lease.group, OwnerRequest::propose(command)).await;
        match asked.result {
            Ok(OwnerResponse::Applied(applied)) => match applied.outcome {
                Ok(Reply::Limits(view)) => SpendOutcome::Owner(view, asked.owner),
                Ok(_) => SpendOutcome::Unanswered(OwnerError::Unknown { group: key.lease.group }),
                Err(refusal) => {
                    if units == 1 && policy.is_none() {
                        key.set_exhausted(&refusal);
                    }
                    SpendOutcome::Refused(Box::new(refusal))
                }
            },
            Ok(_) => SpendOutcome::Unanswered(OwnerError::Unknown { group: key.lease.group }),
            Err(error) => SpendOutcome::Unanswered(error),
        }
    }

    /// Requests a quota batch, or waits for the request that is under way.
    #[boxed]
    pub(super) async fn more(
        &self,
        key: &Arc<CachedKey>,
        units: u64,
        deadline: Instant,
    ) -> Result<(), OwnerError> {
        let asked = key.request_done.notified();
        tokio::pin!(asked);
        // Registered before the lock is tried, so that no end of a request is missed.
        asked.as_mut().enable();
        if key.try_lock_quota() {
            // In a task of its own, because a client that hangs up must leave neither the lock nor a batch behind.
            let key_cache = self.clone();
            let locked = Arc::clone(key);
            let request =
                tokio::spawn(async move { key_cache.request_quota(&locked, units).await });
            return request.await.unwrap_or(Err(OwnerError::Unknown { group: key.lease.group }));
        }
        // The caller checks again, after a timeout too.
        let _ = tokio::time::timeout_at(deadline, asked).await;
        Ok(())
    }

    /// Requests quota ahead of need, when the batch is nearly used up or about to end.
    pub(super) fn prefetch(&self, key: &Arc<CachedKey>) {
        if key.admission() != AdmissionMode::QuotaBatches
            || !(key.is_low() || key.is_ending())
            || key.asking.load(Ordering::Relaxed)
            || key.exhausted().is_some()
        {
            return;
        }
        // Beyond this bound, quota is requested only when a request needs it.
        let Ok(permit) = Arc::clone(&self.inner.ahead).try_acquire_owned() else { return };
        if !key.try_lock_quota() {
            return;
        }
        let (key_cache, key) = (self.clone(), Arc::clone(key));
        tokio::spawn(async move {
            // A request that needs the quota asks again and gets the error.
            let _ = key_cache.request_quota(&key, 0).await;
            drop(permit);
        });
    }

    /// Sends one quota request; the caller has locked the quota.
    async fn request_quota(&self, key: &Arc<CachedKey>, units: u64) -> Result<(), OwnerError> {
        let asked = self.request_quota_from_owner(key, units).await;
        key.unlock_quota();
        if key.is_revoked() {
            self.retire(vec![Arc::clone(key)]);
        }
        asked
    }

    async fn request_quota_from_owner(
        &self,
        key: &Arc<CachedKey>,
        units: u64,
    ) -> Result<(), OwnerError> {
        let group = key.lease.group;
        let router = self.inner.router.get().ok_or(OwnerError::NoLeader { group })?;
        if let Some(wait) = key.window_over_in(clock::boot_us()) {
            // Quota that is granted now would expire before it arrives.
            tokio::time::sleep(wait).await;
        }
        let Some(lease) = key.lease.id() else { return Ok(()) };
        let asked_us = clock::boot_us();
        let requested = self.units_to_request(key, asked_us).max(units);
        let number = self.inner.request_number.fetch_add(1, Ordering::Relaxed);
        // The rest of a batch is void when its minute has ended. It is returned, because it is still valid for the
        // day.
        let ended = key.is_stale(asked_us);
        let (worker, left) =
            (self.inner.me, if ended { key.take_remaining() } else { key.remaining() });
        let command =
            Command::AcquireQuota { key: key.key, worker, number, left, ended, requested };
        let request = OwnerRequest::AcquireQuota { lease, tenant: key.tenant.id, command };
        let answered = router.request(group, request).await.result;
        let unheard = match &answered {
            Ok(answer) => matches!(answer, OwnerResponse::NoLease | OwnerResponse::Refused(_)),
            Err(error) => error.is_not_applied(),
        };
        if ended && unheard {
            key.put_back_remaining(left);
        }
        let answer = answered?;
        if let OwnerResponse::QuotaBatch(batch) = answer {
            key.receive(&batch, number, asked_us, clock::boot_us());
        } else if let OwnerResponse::NoLease = answer {
            self.drop_group(&key.lease);
        } else if let OwnerResponse::Refused(refusal) = answer {
            // The tenant or the key has changed since it was cached: the cached key is no longer valid.
            tracing::debug!(%refusal, "no quota granted");
            key.revoke();
        } else {
            return Err(OwnerError::Unknown { group });
        }
        Ok(())
    }

    /// Units that are needed for [`BATCH_DURATION_US`] at the pace since the last batch, or for [`SMALL_US`] if those
    /// are few.
    fn units_to_request(&self, key: &CachedKey, now_us: u64) -> u64 {
        let spent = key.take_spent();
        let took_us = now_us.saturating_sub(key.granted_at_us()).max(1_000);
        let within = |us: u64| {
            let spent = u128::from(spent) * u128::from(us) / u128::from(took_us);
            u64::try_from(spent).unwrap_or(BATCH_MAX)
        };
        let has_searched = key.has_searched.load(Ordering::Relaxed);
        let small_max =
            if has_searched { idle_batch_max(key.limits()).min(SMALL_MAX) } else { SMALL_MAX };
        let first = FIRST.min(small_max);
        // Grows at most twofold, so that one burst does not hoard quota.
        let bound = (key.granted() * 2).clamp(first, BATCH_MAX);
        within(BATCH_DURATION_US).max(within(SMALL_US).min(small_max)).clamp(first, bound)
    }

    /// Revokes cached keys and returns their remaining quota.
    pub(super) fn retire(&self, keys: Vec<Arc<CachedKey>>) {
        self.return_in_background(self.ended(keys));
    }

    /// Revokes cached keys and returns those whose quota it could lock. The holders of the other locks retire the
    /// rest.
    pub(super) fn ended(&self, keys: Vec<Arc<CachedKey>>) -> Vec<Arc<CachedKey>> {
        for key in &keys {
            key.revoke();
        }
        keys.into_iter().filter(|key| key.try_lock_quota()).collect()
    }

    /// Returns the quota of keys to their owners. The caller has locked it.
    pub(super) fn return_in_background(&self, keys: Vec<Arc<CachedKey>>) {
        let mut of_groups: BTreeMap<GroupId, Vec<Arc<CachedKey>>> = BTreeMap::new();
        for key in keys {
            of_groups.entry(key.lease.group).or_default().push(key);
        }
        for (group, keys) in of_groups {
            let key_cache = self.clone();
            tokio::spawn(async move { key_cache.return_batches(group, &keys).await });
        }
    }

    /// Returns the quota of keys of one group, and ends when the owner has it or the last attempt has failed.
    pub(super) async fn return_batches(&self, group: GroupId, keys: &[Arc<CachedKey>]) {
        for keys in keys.chunks(RETURNED_BATCHES_MAX) {
            self.return_to_owner(group, keys).await;
            keys.iter().for_each(|key| key.unlock_quota());
        }
    }

    /// Returns the quota of these keys in one command. It names the quota requests, so it can be sent twice.
    async fn return_to_owner(&self, group: GroupId, keys: &[Arc<CachedKey>]) {
        let mut taken = Vec::new();
        let batches = keys.iter().filter_map(|key| {
            let (number, left) = key.take_batch()?;
            taken.push((Arc::clone(key), number, left));
            Some(ReturnedQuota { tenant: key.tenant.id, key: key.key, number, left })
        });
        let (worker, batches): (_, Vec<_>) = (self.inner.me, batches.collect());
        if batches.is_empty() {
            return;
        }
        let mut unheard = true;
        for _ in 0..RETURNS_MAX {
            let command = protocol::Command::ReturnQuota { worker, batches: batches.clone() };
            match self.propose(group, command).await {
                Ok(()) => return,
                Err(error) => {
                    unheard &= error.is_not_applied();
                    tracing::debug!(%group, %error, "quota not returned yet");
                }
            }
            tokio::time::sleep(RETURN_RETRY_PAUSE).await;
        }
        // Quota that the owner may have taken back must not be spent here.
        for (key, number, left) in taken.into_iter().filter(|_| unheard) {
            key.put_back_batch(number, left);
        }
    }

    pub(super) async fn propose(
        &self,
        group: GroupId,
        command: protocol::Command,
    ) -> Result<(), OwnerError> {
        let router = self.inner.router.get().ok_or(OwnerError::NoLeader { group })?;
        router.request(group, OwnerRequest::propose(Box::new(command))).await.result.map(drop)
    }
}
