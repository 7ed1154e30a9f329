//! The operations of this node that have stored blobs and have not ended. A blob is stored before the entry that refers
//! to it, so an erasure waits for these operations before it takes a blob without a reference for deleted.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use protocol::TenantId;
use tokio::time::Instant;

use super::gc::OPERATION_MAX;

tokio::task_local! {
    static TICKETS: RefCell<BTreeMap<TenantId, Arc<Ticket>>>;
}

/// Runs an operation that may store blobs, and that ends only after it has proposed the entries which refer to them.
pub fn operation<F: Future>(future: F) -> impl Future<Output = F::Output> {
    TICKETS.scope(RefCell::default(), future)
}

#[derive(Debug, Default)]
pub(super) struct Pending(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    next: u64,
    running: BTreeMap<u64, TenantId>,
    /// When a blob was last stored outside of an [`operation`]. Only time tells that its entry cannot come any more.
    untracked_at: Option<Instant>,
}

/// Stands for an operation until it is dropped.
#[derive(Debug)]
pub(super) struct Ticket {
    pending: Arc<Pending>,
    number: u64,
}

impl Pending {
    /// The ticket of the operation that this task runs.
    pub(super) fn ticket(self: &Arc<Self>, tenant: TenantId) -> Option<Arc<Ticket>> {
        // Parts of models are not erased, and their uploads may take days.
        if tenant == TenantId::CLUSTER {
            return None;
        }
        let new = || {
            let mut state = self.state();
            let number = state.next;
            state.next += 1;
            state.running.insert(number, tenant);
            Arc::new(Ticket { pending: Arc::clone(self), number })
        };
        let held =
            TICKETS.try_with(|all| Arc::clone(all.borrow_mut().entry(tenant).or_insert_with(new)));
        if held.is_err() {
            tracing::warn!(%tenant, "blob stored outside of an operation; erasures are delayed");
            self.state().untracked_at = Some(Instant::now());
        }
        held.ok()
    }

    /// `None` if no operation of these tenants with a ticket before `before` is running. Otherwise the value of
    /// `before` for the next question; the first one passes [`u64::MAX`].
    pub(super) fn running(&self, tenants: Option<&BTreeSet<TenantId>>, before: u64) -> Option<u64> {
        let state = self.state();
        let mut running = state.running.range(..before).map(|(_, tenant)| tenant);
        let is_running = running.any(|tenant| tenants.is_none_or(|all| all.contains(tenant)))
            || state.untracked_at.is_some_and(|at| at.elapsed() < OPERATION_MAX);
        is_running.then(|| before.min(state.next))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.pending.state().running.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_erasure_waits_for_earlier_operations_of_its_tenants_only() {
        let pending = Arc::new(Pending::default());
        let first = operation(async { pending.ticket(TenantId(1)) }).await;
        assert_eq!(pending.running(Some(&BTreeSet::from([TenantId(2)])), u64::MAX), None);
        let before = pending.running(None, u64::MAX).unwrap();
        let _later = operation(async { pending.ticket(TenantId(1)) }).await;
        assert_eq!(pending.running(None, before), Some(before));
        drop(first);
        assert_eq!(pending.running(None, before), None);
        assert!(pending.ticket(TenantId(1)).is_none());
        assert!(pending.running(None, before).is_some(), "a blob outside of an operation");
    }
}
