//! Renews the leases that are in use, returns idle quota, and drops idle keys.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use protocol::peer::{AdmissionMode, LeaseId, OwnerRequest, OwnerResponse};

use super::lease::GroupLease;
use super::{CachedKey, KeyCache, NODE_LEASE, clock};
use crate::owner_request::OwnerError;

/// Interval between two checks of the leases.
const INTERVAL: Duration = Duration::from_millis(200);
/// Interval between two walks over all cached keys.
const WALK_EVERY_US: u64 = 500_000;
/// A lease is renewed when less than this is left of it.
const RENEW_BELOW_US: u64 = 900_000;
/// Idle time after which a quota batch is returned. Clients that must wait for this quota are told 3 s.
const BATCH_IDLE_MAX: Duration = Duration::from_secs(2);
/// Idle time after which a cached key is dropped.
const KEY_IDLE_MAX: Duration = Duration::from_secs(30);
/// Longest time that the end of a lease waits for the return of quota.
const RETURN_WITHIN: Duration = Duration::from_secs(1);
/// Idle time after which a lease is closed.
const LEASE_IDLE_US: u64 = 10_000_000;

pub(super) async fn run(key_cache: KeyCache) {
    let mut ticks = raft::ticks::ticks(INTERVAL);
    let mut walked = clock::boot_us();
    let mut reported = super::reports::Reported::at(walked);
    loop {
        ticks.tick().await;
        key_cache.report_tallies(&mut reported, clock::boot_us());
        let leases: Vec<_> = key_cache.leases().values().cloned().collect();
        let is_idle = leases.iter().all(|lease| lease.id().is_none())
            && !key_cache.inner.running.any()
            && key_cache.inner.uses.is_empty();
        if is_idle {
            continue;
        }
        for lease in leases {
            key_cache.maintain_lease(lease);
        }
        if clock::boot_us() - walked > WALK_EVERY_US {
            key_cache.report_uses();
            key_cache.evict_idle();
            walked = clock::boot_us();
        }
    }
}

impl KeyCache {
    /// Renews or closes a lease if needed, in the background.
    fn maintain_lease(&self, lease: Arc<GroupLease>) {
        let (now_us, id) = (clock::boot_us(), lease.id());
        let key_cache = self.clone();
        let runs = self.inner.running.any();
        if runs && id.is_some() {
            // The concurrency slots of running requests depend on the lease.
            lease.used(now_us);
        }
        if lease.renewing.try_lock().is_err() {
            return;
        }
        let idle = now_us.saturating_sub(lease.used_us()) > LEASE_IDLE_US;
        if let Some(id) = id.filter(|_| idle) {
            tokio::spawn(async move { key_cache.close(&lease, id).await });
        } else if !idle
            && (id.is_some() || runs)
            && now_us + RENEW_BELOW_US > lease.valid_until_us()
        {
            // Also renews a lease that was lost with its owner: the next owner frees the slots of silent nodes.
            tokio::spawn(async move {
                if let Err(error) = key_cache.renew(&lease).await {
                    tracing::debug!(group = %lease.group, %error, "lease not renewed");
                }
            });
        }
    }

    /// The id of a valid lease; requests one from the owner if there is none.
    pub(super) async fn ensure_lease(
        &self,
        lease: &Arc<GroupLease>,
    ) -> Result<LeaseId, OwnerError> {
        lease.used(clock::boot_us());
        if let Some(id) = valid(lease) {
            return Ok(id);
        }
        self.renew(lease).await
    }

    /// Opens or renews a lease. Concurrent calls share one request.
    async fn renew(&self, lease: &Arc<GroupLease>) -> Result<LeaseId, OwnerError> {
        let (begun_us, before) = (clock::boot_us(), lease.valid_until_us());
        let _one = lease.renewing.lock().await;
        if let Some(id) = valid(lease).filter(|_| lease.valid_until_us() > before) {
            return Ok(id);
        }
        if let Some(error) = lease.failed_since(begun_us) {
            return Err(error);
        }
        let renewed = self.renew_lease(lease).await;
        if let Err(error) = &renewed {
            lease.fail(clock::boot_us(), error.clone());
        }
        renewed
    }

    async fn renew_lease(&self, lease: &Arc<GroupLease>) -> Result<LeaseId, OwnerError> {
        let group = lease.group;
        let router = self.inner.router.get().ok_or(OwnerError::NoLeader { group })?;
        for _ in 0..2 {
            if valid(lease).is_none() && lease.id().is_some() {
                // The lease has expired: drop its keys before anything else is requested.
                self.drop_group(lease);
            }
            let held = lease.id();
            let running = if held.is_none() { self.inner.running.numbers() } else { Vec::new() };
            let asked_us = clock::boot_us();
            let request_number = self.inner.request_number.fetch_add(1, Ordering::Relaxed);
            let request =
                OwnerRequest::Lease { worker: self.inner.me, request_number, held, running };
            let routed = router.request(group, request).await;
            let answer = match routed.result {
                // The owner put the renewal off, and the lease has expired meanwhile. Requests may wait for a new one.
                Err(OwnerError::Overloaded { .. }) if held.is_some() && valid(lease).is_none() => {
                    continue;
                }
                answer => answer?,
            };
            if let OwnerResponse::Lease { id, fresh } = answer
                && fresh == held.is_none()
            {
                lease.extend(id, routed.owner, asked_us);
                return Ok(id);
            }
            if !matches!(answer, OwnerResponse::Lease { .. } | OwnerResponse::NoLease) {
                return Err(OwnerError::Unknown { group });
            }
            // The owner does not know this lease: drop its keys, and ask again.
            self.drop_group(lease);
        }
        Err(OwnerError::NoLeader { group })
    }

    async fn close(&self, lease: &Arc<GroupLease>, id: LeaseId) {
        let _one = lease.renewing.lock().await;
        if lease.id() != Some(id) {
            return;
        }
        let keys = self.inner.table.remove(lease.group, None);
        let ended = self.ended(keys);
        let brought = self.return_batches(lease.group, &ended);
        // Requests that need this lease wait meanwhile, so the time is limited.
        if tokio::time::timeout(RETURN_WITHIN, brought).await.is_err() {
            tracing::debug!(group = %lease.group, "quota not returned; it expires with the lease");
        }
        // Drop the keys that were added meanwhile too.
        self.drop_group(lease);
        let Some(router) = self.inner.router.get() else { return };
        let request = OwnerRequest::CloseLease { worker: self.inner.me, lease: id };
        if let Err(error) = router.request(lease.group, request).await.result {
            tracing::debug!(group = %lease.group, %error, "lease not closed");
        }
    }

    /// Returns idle quota and drops idle keys.
    fn evict_idle(&self) {
        let now_us = clock::boot_us();
        self.retire(self.inner.table.forget(|key| key.idle_for(now_us) > KEY_IDLE_MAX));
        self.retire(self.inner.table.take_evicted());
        let is_worth_returning = |key: &CachedKey| {
            key.admission() == AdmissionMode::QuotaBatches
                && key.is_worth_returning()
                && key.idle_for(now_us) > BATCH_IDLE_MAX
        };
        let hoarded = self.inner.table.find(is_worth_returning).into_iter();
        self.return_in_background(hoarded.filter(|key| key.try_lock_quota()).collect());
    }
}

fn valid(lease: &GroupLease) -> Option<LeaseId> {
    debug_assert!(NODE_LEASE.as_micros() < super::OWNER_LEASE.as_micros());
    lease.id().filter(|_| clock::boot_us() < lease.valid_until_us())
}
