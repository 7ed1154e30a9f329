//! Admits searches from quota batches. As at the owner, the admission spends nothing, so a failed search is free.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use base::grant::Grant;
use protocol::Refusal;
use protocol::limits::{Policies, Policy, Scope};
use protocol::peer::{AdmissionMode, LimitState, OwnerRequest, OwnerResponse};
use raft::boxed;
use tokio::time::Instant;

use super::quota::WAIT_MAX;
use super::{CachedKey, KeyCache, TightestLimit, clock};
use crate::owner_request::OwnerError;

/// A key that searches slowly holds at most this fraction of a limit of its tenant, which may have many such users.
const IDLE_SHARE_DIVISOR: u64 = 64;
/// With a smaller batch, the first search would already request the next one.
const IDLE_BATCH_MIN: u64 = 3;

/// The answer of the key cache to a search.
#[derive(Debug)]
pub enum SearchAdmission {
    /// This node has quota for it, which [`KeyCache::spend`] takes after the work.
    Granted(Grant),
    /// The owner has to admit and to charge it.
    AtOwner,
    Refused(Box<Refusal>),
    Unanswered(OwnerError),
}

impl KeyCache {
    /// Admits a search if this node has quota for it, or can get a batch.
    #[boxed]
    pub async fn admit_search(&self, key: &Arc<CachedKey>) -> SearchAdmission {
        if key.admission() == AdmissionMode::Owner || !key.may_work() {
            return SearchAdmission::AtOwner;
        }
        key.has_searched.store(true, Ordering::Relaxed);
        let deadline = Instant::now() + WAIT_MAX;
        while key.is_valid(clock::boot_us()) && Instant::now() < deadline {
            let has_quota = key.remaining() > 0 && !key.is_stale(clock::boot_us());
            if has_quota || key.admission() == AdmissionMode::Unlimited {
                return SearchAdmission::Granted(Grant::of_search(key.tenant.id));
            }
            if let Some(refusal) = key.exhausted() {
                return SearchAdmission::Refused(Box::new(refusal));
            }
            if self.known_limits(key).iter().any(is_mostly_reserved) {
                break;
            }
            if let Err(error) = self.more(key, 1, deadline).await {
                return SearchAdmission::Unanswered(error);
            }
        }
        SearchAdmission::AtOwner
    }

    /// The tightest of the limits of the month, which no quota batch reports.
    #[must_use]
    pub fn tightest_of_month(&self, key: &CachedKey) -> Option<TightestLimit> {
        if !key.limits().iter().any(is_of_month) {
            return None;
        }
        let states = self.known_limits(key).into_iter().filter(is_of_month);
        states.min_by_key(|state| state.remaining).as_ref().map(TightestLimit::from)
    }

    /// The limits of a key in the replica on this node; without one, as they were when the key was cached.
    fn known_limits(&self, key: &CachedKey) -> Vec<LimitState> {
        let request = OwnerRequest::Limits { tenant: key.tenant.id, key: Some(key.key) };
        if let Some(router) = self.inner.router.get()
            && let Some(read) = router.stale_read(key.lease.group, &request)
            && let OwnerResponse::Limits(view) = read.response
        {
            return view.states;
        }
        key.limits().to_vec()
    }
}

/// The most requests that a key which searches may hold beyond those that its pace needs.
pub(super) fn idle_batch_max(limits: &[LimitState]) -> u64 {
    let smallest = limits.iter().filter(|state| is_shared(state)).map(LimitState::most).min();
    smallest.map_or(u64::MAX, |most| (most / IDLE_SHARE_DIVISOR).max(IDLE_BATCH_MIN))
}

/// Further batches would take the room that the other requests of the tenant need.
fn is_mostly_reserved(state: &LimitState) -> bool {
    is_shared(state) && state.reserved > state.most() / 2
}

/// Whether the batches of all keys and users of a tenant come from this limit.
fn is_shared(state: &LimitState) -> bool {
    !state.shadow && state.scope == Scope::Tenant && Policies::of_requests().has(state.policy)
}

fn is_of_month(state: &LimitState) -> bool {
    !state.shadow && matches!(state.policy, Policy::PerMonth | Policy::Budget)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key_cache::terms::tests::state;

    #[test]
    fn batches_for_searches_leave_room_in_the_limits_of_the_tenant() {
        let day = state(Policy::PerDay, Scope::Tenant, 640);
        let month = state(Policy::PerMonth, Scope::Tenant, 5);
        let own = state(Policy::KeyRate, Scope::Key, 50);
        assert_eq!(idle_batch_max(&[day, month, own]), 10);
        assert_eq!(idle_batch_max(&[month, own]), u64::MAX);
        assert!(!is_mostly_reserved(&LimitState { reserved: 320, ..day }));
        assert!(is_mostly_reserved(&LimitState { reserved: 321, ..day }));
    }
}
