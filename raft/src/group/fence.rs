//! The fence of a shard with a standby. Its voters may still have a majority among themselves after the rest of the
//! cluster has promoted the standby, so they serve only under a lease from the meta group.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use rustix::time::{ClockId, clock_gettime};
use tokio::sync::watch;

/// The end of a lease that never ends.
pub(crate) const NEVER: u64 = u64::MAX;

/// Milliseconds on the clock that also runs while the machine is suspended.
pub(crate) fn boot_ms() -> u64 {
    let now = clock_gettime(ClockId::Boottime);
    now.tv_sec as u64 * 1_000 + now.tv_nsec as u64 / 1_000_000
}

/// Until when a replica may serve. Clones share their state.
#[derive(Clone, Debug)]
pub(crate) struct Fence {
    until_ms: Arc<AtomicU64>,
    /// Whether the fence was open when it was last set.
    was_open: watch::Sender<bool>,
}

impl Fence {
    pub(super) fn new() -> Self {
        Self { until_ms: Arc::new(AtomicU64::new(NEVER)), was_open: watch::Sender::new(true) }
    }

    pub(crate) fn set(&self, until_ms: u64) {
        self.until_ms.store(until_ms, Ordering::Release);
        let is_open = self.is_open();
        self.was_open.send_if_modified(|was| std::mem::replace(was, is_open) != is_open);
    }

    /// Reads the clock, because the process may have been paused since the fence was set.
    pub(crate) fn is_open(&self) -> bool {
        let until_ms = self.until_ms.load(Ordering::Acquire);
        until_ms == NEVER || boot_ms() < until_ms
    }

    pub(super) fn changes(&self) -> watch::Receiver<bool> {
        self.was_open.subscribe()
    }
}
