//! Audit records of counted requests without a log entry. Invariant: each call keeps a record of its own, and stays
//! queued until it is written or its tenant is deleted. The queue is bounded because requests ask for room first.

use std::collections::BTreeMap;
use std::sync::MutexGuard;
use std::time::Duration;

use base::metrics::metrics;
use protocol::TenantId;
use protocol::audit::{CALLS_MAX, CallWithResponse};
use tracing::debug;

use super::{Auditor, IN_FLIGHT_MAX};

/// Unwritten calls of one tenant, and of all, at which further requests need a log entry of their own.
const TENANT_CALLS_MAX: usize = 4_096;
const NODE_CALLS_MAX: usize = 32_768;
/// Pause between two flushes of a node that stops.
const DRAIN_PAUSE: Duration = Duration::from_millis(20);

#[derive(Default)]
pub(super) struct Queue {
    tenants: BTreeMap<TenantId, TenantQueue>,
    unwritten: usize,
}

#[derive(Default)]
struct TenantQueue {
    waiting: Vec<CallWithResponse>,
    /// The waiting calls and those that are being written.
    unwritten: usize,
}

impl Auditor {
    /// Whether another request of a tenant may leave its record to [`Self::enqueue_unmerged`].
    #[must_use]
    pub fn has_room(&self, tenant: TenantId) -> bool {
        self.unmerged().has_room(tenant)
    }

    /// Queues a call whose request has found [room](Self::has_room).
    pub fn enqueue_unmerged(&self, tenant: TenantId, call: CallWithResponse) {
        self.unmerged().push(tenant, call);
    }

    /// Writes the waiting calls in the background.
    pub(super) fn flush_unmerged(&self) {
        let due = self.unmerged().take();
        for (tenant, calls) in due {
            tokio::spawn(self.clone().write_unmerged(tenant, calls));
        }
    }

    /// Ends when all calls are written.
    pub(super) async fn drain_unmerged(&self) {
        while self.has_unmerged() {
            self.flush_unmerged();
            tokio::time::sleep(DRAIN_PAUSE).await;
        }
    }

    async fn write_unmerged(self, tenant: TenantId, calls: Vec<CallWithResponse>) {
        let command = protocol::Command::Audit(tenant, self.command_for(calls.clone()));
        match self.write(tenant, command).await {
            // The records of a deleted tenant end with its chain.
            Ok(_) => {
                metrics().audit_calls.inc_by(calls.len() as u64);
                self.unmerged().finish(tenant, calls.len());
            }
            Err(why) => {
                debug!(%why, "audit not written yet");
                self.unmerged().put_back(tenant, calls);
            }
        }
    }

    fn has_unmerged(&self) -> bool {
        self.unmerged().unwritten > 0
    }

    fn unmerged(&self) -> MutexGuard<'_, Queue> {
        self.inner.unmerged.lock().unwrap_or_else(|_| std::process::abort())
    }
}

impl Queue {
    /// The bound on tenants lets one flush reach all of them.
    fn has_room(&self, tenant: TenantId) -> bool {
        let has_own_room = match self.tenants.get(&tenant) {
            Some(queue) => queue.unwritten < TENANT_CALLS_MAX,
            None => self.tenants.len() < IN_FLIGHT_MAX,
        };
        has_own_room && self.unwritten < NODE_CALLS_MAX
    }

    fn push(&mut self, tenant: TenantId, call: CallWithResponse) {
        let queue = self.tenants.entry(tenant).or_default();
        queue.waiting.push(call);
        queue.unwritten += 1;
        self.unwritten += 1;
    }

    /// Takes the calls of the tenants without a write in progress, in parts that fit into a command.
    fn take(&mut self) -> Vec<(TenantId, Vec<CallWithResponse>)> {
        let mut due = Vec::new();
        for (&tenant, queue) in &mut self.tenants {
            if queue.waiting.len() < queue.unwritten {
                continue;
            }
            let mut calls = std::mem::take(&mut queue.waiting).into_iter().peekable();
            while calls.peek().is_some() {
                due.push((tenant, calls.by_ref().take(CALLS_MAX).collect()));
            }
        }
        due
    }

    fn finish(&mut self, tenant: TenantId, count: usize) {
        let Some(queue) = self.tenants.get_mut(&tenant) else { return };
        queue.unwritten -= count;
        self.unwritten -= count;
        if queue.unwritten == 0 {
            self.tenants.remove(&tenant);
        }
    }

    fn put_back(&mut self, tenant: TenantId, mut calls: Vec<CallWithResponse>) {
        let Some(queue) = self.tenants.get_mut(&tenant) else { return };
        calls.append(&mut queue.waiting);
        queue.waiting = calls;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit::tests::call;

    const TENANT: TenantId = TenantId(1);

    #[test]
    fn a_full_queue_has_room_again_only_after_its_calls_are_written() {
        let mut queue = Queue::default();
        // The last request has found room at the same time as another one.
        for _ in 0..=TENANT_CALLS_MAX {
            queue.push(TENANT, call("ok", 200));
        }
        let failed = queue.take();
        assert!(!queue.has_room(TENANT));
        assert!(queue.has_room(TenantId(2)));
        for (tenant, calls) in failed {
            assert!(queue.take().is_empty());
            queue.put_back(tenant, calls);
        }
        let mut written = 0;
        for (tenant, calls) in queue.take() {
            assert!(calls.len() <= CALLS_MAX);
            written += calls.len();
            queue.finish(tenant, calls.len());
        }
        assert_eq!((written, queue.unwritten, queue.tenants.len()), (TENANT_CALLS_MAX + 1, 0, 0));
        assert!(queue.has_room(TENANT));
    }
}
