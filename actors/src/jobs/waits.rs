//! Wait times of tasks until their first lease. They are exported as a histogram by plan. Each tenant can read its
//! own; a metric with a tenant label would grow without bound.

use std::collections::{BTreeMap, VecDeque};

use base::metrics::metrics;
use protocol::TenantId;

/// Wait times that are kept per tenant.
const SAMPLES_MAX: usize = 128;
/// Tenants whose wait times are kept.
const TENANTS_MAX: usize = 1024;

/// The latest wait times of each tenant, since this node became the owner of the shard.
#[derive(Debug, Default)]
pub(super) struct WaitTimes {
    of: BTreeMap<TenantId, Newest>,
    /// Number of wait times recorded so far.
    noted: u64,
}

/// Wait times of one tenant, and the number of the last one.
#[derive(Debug, Default)]
struct Newest {
    waits: VecDeque<u64>,
    at: u64,
}

impl WaitTimes {
    /// Records the wait time of a task that was leased for the first time, for a tenant on this plan.
    pub(super) fn record(&mut self, tenant: TenantId, plan: &str, wait_ms: u64) {
        metrics().task_wait_seconds.with_label_values(&[plan]).observe(wait_ms as f64 / 1000.0);
        if self.of.len() >= TENANTS_MAX && !self.of.contains_key(&tenant) {
            let quiet =
                self.of.iter().min_by_key(|(_, newest)| newest.at).map(|(&tenant, _)| tenant);
            quiet.map(|tenant| self.of.remove(&tenant));
        }
        self.noted += 1;
        let Newest { waits, at } = self.of.entry(tenant).or_default();
        *at = self.noted;
        if waits.len() == SAMPLES_MAX {
            waits.pop_front();
        }
        waits.push_back(wait_ms);
    }

    /// The wait time that `hundredths` percent of a tenant's tasks did not exceed.
    pub(super) fn percentile(&self, tenant: TenantId, hundredths: usize) -> Option<u64> {
        let mut waits: Vec<u64> = self.of.get(&tenant)?.waits.iter().copied().collect();
        waits.sort_unstable();
        let rank = (waits.len() * hundredths).div_ceil(100).max(1);
        waits.get(rank - 1).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_of_the_newest_tasks_of_one_tenant() {
        let mut waits = WaitTimes::default();
        let (one, other) = (TenantId(1), TenantId(2));
        assert_eq!(waits.percentile(one, 50), None);
        waits.record(other, "trial", 5_000);
        for wait in 1..=100 {
            waits.record(one, "trial", wait);
        }
        assert_eq!((waits.percentile(one, 50), waits.percentile(one, 95)), (Some(50), Some(95)));
        for _ in 0..SAMPLES_MAX {
            waits.record(one, "trial", 7);
        }
        assert_eq!(waits.percentile(one, 95), Some(7));
        assert_eq!(waits.percentile(other, 95), Some(5_000));
        for tenant in 0..2 * TENANTS_MAX as u128 {
            waits.record(TenantId(tenant), "trial", 1);
        }
        assert_eq!(waits.of.len(), TENANTS_MAX);
        let kept = 2 * TENANTS_MAX as u128 - 1;
        waits.record(TenantId(TENANTS_MAX as u128), "trial", 1);
        waits.record(TenantId(0), "trial", 1);
        assert!(waits.percentile(TenantId(TENANTS_MAX as u128), 50).is_some(), "heard of lately");
        assert!(waits.percentile(TenantId(TENANTS_MAX as u128 + 1), 50).is_none(), "quiet longest");
        assert!(waits.percentile(TenantId(kept), 50).is_some());
    }
}
