//! Counts the work that needs no log entry of its own: requests and searches without a price, and the CPU time and
//! bytes that tenants take. The key cache reports the counts to the owners, so a crash loses those of a few seconds.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use protocol::TenantId;
use protocol::billing::{Resources, Tallied, Tally};

use crate::shares::thread_time;

pub mod measures;

/// Subjects whose counts wait for a report. The work of further ones is not counted.
const WAITING_MAX: usize = 200_000;

static WAITING: Waiting<Tallied, Tally> = Waiting::new();

/// The counts that no owner has taken yet, by their subject.
struct Waiting<K, V>(LazyLock<Mutex<HashMap<K, V>>>);

impl<K: Eq + Hash, V: Default> Waiting<K, V> {
    const fn new() -> Self {
        Self(LazyLock::new(Mutex::default))
    }

    fn add(&self, of: K, add: impl FnOnce(&mut V)) {
        let mut waiting = self.lock();
        if waiting.len() < WAITING_MAX || waiting.contains_key(&of) {
            add(waiting.entry(of).or_default());
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<K, V>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Adds to the counts of a tenant and key.
pub fn add(of: Tallied, tally: Tally) {
    if of.0 != TenantId::CLUSTER {
        WAITING.add(of, |sum| sum.add(tally));
    }
}

/// Counts resources of a tenant.
pub fn spend(tenant: TenantId, resources: Resources) {
    add((tenant, None), Tally { resources, ..Tally::default() });
}

/// Counts CPU time of a tenant.
pub fn spend_cpu(tenant: TenantId, time: Duration) {
    spend(tenant, Resources { cpu_us: time.as_micros() as u64, ..Resources::default() });
}

/// Runs work of a tenant on this thread, and counts its CPU time.
pub fn timed<T>(tenant: TenantId, work: impl FnOnce() -> T) -> T {
    let began = thread_time();
    let outcome = work();
    spend_cpu(tenant, thread_time().saturating_sub(began));
    outcome
}

/// Takes the counts that are due for a report.
pub fn take(is_due: impl Fn(&Tally) -> bool) -> Vec<(Tallied, Tally)> {
    WAITING.lock().extract_if(|_, tally| is_due(tally)).collect()
}
