//! A resource that the tenants of a node share, such as memory or processes.
//!
//! Invariants: a tenant holds at most its share. It waits for the pool only with what its share has granted, so its
//! backlog delays no other tenant. A tenant that neither holds nor waits has no entry.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use protocol::TenantId;
pub use raft::background::compute;
use raft::boxed;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

mod cpu;
mod cpu_time;

pub use cpu::{in_turns, over_bytes, step_aside};
pub use cpu_time::CpuTime;
pub(crate) use cpu_time::thread_time;

/// Requests of one tenant that wait for one pool.
const WAITERS_MAX: usize = 1024;

/// Why a tenant got no permit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Busy {
    /// The client gets 429.
    #[error("the tenant uses its whole share of {pool}")]
    Share { pool: &'static str, share: usize },
    /// Several tenants together have taken everything. The client gets 503.
    #[error("the node has no room for more {pool}")]
    Pool { pool: &'static str },
}

/// A number of units, of which one tenant may hold a part. Clones share them.
#[derive(Clone, Debug)]
pub struct Pool(Arc<Units>);

#[derive(Debug)]
struct Units {
    name: &'static str,
    share: usize,
    free: Arc<Semaphore>,
    tenants: Mutex<BTreeMap<TenantId, Weak<Share>>>,
}

/// The part of a pool that is open to one tenant.
#[derive(Debug)]
struct Share {
    pool: Arc<Units>,
    tenant: TenantId,
    free: Arc<Semaphore>,
    waiters: Semaphore,
}

/// Units of a pool, until this is dropped.
#[derive(Debug)]
pub struct Permit {
    of_pool: OwnedSemaphorePermit,
    of_share: OwnedSemaphorePermit,
    share: Arc<Share>,
}

/// A share of threads or processes: one for each core. At least two, so that one slow request does not hold up all
/// others of its tenant.
#[must_use]
pub fn share_of_cores() -> usize {
    std::thread::available_parallelism().map_or(2, usize::from).clamp(2, 8)
}

impl Pool {
    /// `name` is the `policy` of a 429. A share has at most `u32::MAX` units.
    #[must_use]
    pub fn new(name: &'static str, capacity: usize, share: usize) -> Self {
        let share = share.min(capacity).min(u32::MAX as usize);
        let free = Arc::new(Semaphore::new(capacity));
        Self(Arc::new(Units { name, share, free, tenants: Mutex::default() }))
    }

    /// Takes units if they are free now.
    pub fn try_take(&self, tenant: TenantId, units: usize) -> Result<Permit, Busy> {
        self.share_of(tenant).try_take(units)
    }

    /// Waits for units in the order of arrival. A request for more than a share takes the whole share.
    #[boxed]
    pub async fn take(
        &self,
        tenant: TenantId,
        units: usize,
        wait_max: Duration,
    ) -> Result<Permit, Busy> {
        let deadline = Instant::now() + wait_max;
        let units = units.min(self.0.share) as u32;
        let share = self.share_of(tenant);
        let _waiter = share.waiters.try_acquire().map_err(|_| self.0.share_is_used())?;
        let acquire = |free: Arc<Semaphore>| timeout_at(deadline, free.acquire_many_owned(units));
        let Ok(Ok(of_share)) = acquire(Arc::clone(&share.free)).await else {
            return Err(self.0.share_is_used());
        };
        let Ok(Ok(of_pool)) = acquire(Arc::clone(&self.0.free)).await else {
            return Err(Busy::Pool { pool: self.0.name });
        };
        Ok(Permit { of_pool, of_share, share: Arc::clone(&share) })
    }

    /// The units that a tenant holds.
    #[must_use]
    pub fn held_by(&self, tenant: TenantId) -> usize {
        self.0.share - self.share_of(tenant).free.available_permits()
    }

    fn share_of(&self, tenant: TenantId) -> Arc<Share> {
        let mut tenants = self.0.tenants();
        if let Some(share) = tenants.get(&tenant).and_then(Weak::upgrade) {
            return share;
        }
        let share = Arc::new(Share {
            pool: Arc::clone(&self.0),
            tenant,
            free: Arc::new(Semaphore::new(self.0.share)),
            waiters: Semaphore::new(WAITERS_MAX),
        });
        tenants.insert(tenant, Arc::downgrade(&share));
        share
    }
}

impl Permit {
    /// Returns units, or takes more if they are free now. It never waits, because holders that wait for each other
    /// would all time out. After a failure the permit is unchanged.
    pub fn resize(&mut self, units: usize) -> Result<(), Busy> {
        let held = self.units();
        if units > held {
            let more = self.share.try_take(units - held)?;
            self.of_pool.merge(more.of_pool);
            self.of_share.merge(more.of_share);
        } else {
            drop(self.of_pool.split(held - units));
            drop(self.of_share.split(held - units));
        }
        Ok(())
    }

    #[must_use]
    pub fn units(&self) -> usize {
        self.of_share.num_permits()
    }
}

impl Units {
    fn share_is_used(&self) -> Busy {
        Busy::Share { pool: self.name, share: self.share }
    }

    fn tenants(&self) -> MutexGuard<'_, BTreeMap<TenantId, Weak<Share>>> {
        self.tenants.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Share {
    fn try_take(self: &Arc<Self>, units: usize) -> Result<Permit, Busy> {
        let units = u32::try_from(units).map_err(|_| self.pool.share_is_used())?;
        let acquire = |free: &Arc<Semaphore>| Arc::clone(free).try_acquire_many_owned(units).ok();
        let of_share = acquire(&self.free).ok_or_else(|| self.pool.share_is_used())?;
        let of_pool = acquire(&self.pool.free).ok_or(Busy::Pool { pool: self.pool.name })?;
        Ok(Permit { of_pool, of_share, share: Arc::clone(self) })
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        let mut tenants = self.pool.tenants();
        // Another request of the tenant may have made a new entry already.
        if tenants.get(&self.tenant).is_some_and(|share| share.strong_count() == 0) {
            tenants.remove(&self.tenant);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    const LONG: Duration = Duration::from_secs(3600);
    const SHARE_USED: Busy = Busy::Share { pool: "things", share: 4 };

    fn pool() -> Pool {
        Pool::new("things", 6, 4)
    }

    #[test]
    fn a_refusal_says_whether_the_share_or_the_pool_is_used() {
        let pool = pool();
        let _first = pool.try_take(TenantId(1), 4).unwrap();
        assert_eq!(pool.try_take(TenantId(1), 1).unwrap_err(), SHARE_USED);
        let mut second = pool.try_take(TenantId(2), 2).unwrap();
        assert_eq!(second.resize(3), Err(Busy::Pool { pool: "things" }));
        assert_eq!(second.units(), 2);
        second.resize(1).unwrap();
        assert!(pool.try_take(TenantId(3), 1).is_ok());
    }

    #[tokio::test]
    async fn the_backlog_of_a_tenant_is_bounded_and_delays_no_other() {
        let pool = pool();
        let held = pool.take(TenantId(1), 100, LONG).await.unwrap();
        assert_eq!(pool.take(TenantId(1), 1, Duration::ZERO).await.unwrap_err(), SHARE_USED);
        let wait = || Box::pin(pool.take(TenantId(1), 4, LONG));
        let mut waiters: Vec<_> = (0..WAITERS_MAX).map(|_| wait()).collect();
        assert!(waiters.iter_mut().all(|waiter| waiter.now_or_never().is_none()));
        assert_eq!(wait().await.unwrap_err(), SHARE_USED);
        assert!(pool.try_take(TenantId(2), 2).is_ok());
        drop(held);
        assert_eq!(waiters.remove(0).await.unwrap().units(), 4);
    }

    #[test]
    fn a_tenant_without_permits_has_no_entry() {
        let pool = pool();
        let held = pool.try_take(TenantId(1), 1).unwrap();
        assert!(pool.try_take(TenantId(2), 5).is_err());
        assert_eq!(pool.0.tenants().len(), 1);
        drop(held);
        assert!(pool.0.tenants().is_empty());
    }
}
