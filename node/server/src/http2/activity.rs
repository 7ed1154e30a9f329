//! Counts the requests of an HTTP/2 connection, to end one that is idle or that cancels too much.

use std::sync::{Arc, Mutex, MutexGuard};

use tokio::sync::Notify;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::Limits;

/// Limit on the number by which cancelled requests may exceed completed ones. It stops rapid reset attacks: cancelling
/// costs the client nothing, but the node has already started a handler.
const RESETS_MAX: u64 = 100;

/// The request counts of one connection, with signals for a change and for too many cancellations.
#[derive(Debug, Default)]
pub(super) struct Activity {
    counts: Mutex<Counts>,
    changed: Notify,
    excessive: CancellationToken,
}

#[derive(Debug, Default, Clone, Copy)]
struct Counts {
    begun: u64,
    open: u64,
    completed: u64,
    cancelled: u64,
}

impl Activity {
    /// Waits until the client has been without a request for too long. A connection that is `stopping` gets no new ones.
    pub(super) async fn idle(&self, limits: &Limits, stopping: bool) {
        loop {
            let Counts { begun, open, .. } = *self.counts();
            let limit = match (stopping, begun) {
                (true, _) => limits.linger_time,
                (false, 0) => limits.head_time,
                (false, _) => limits.idle_time,
            };
            // `Notify` stores a permit, so a change since the counts were read still wakes this task.
            let changed = self.changed.notified();
            if open > 0 {
                changed.await;
            } else if timeout(limit, changed).await.is_err() {
                return;
            }
        }
    }

    pub(super) async fn excessive_resets(&self) {
        self.excessive.cancelled().await;
    }

    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.counts.lock().unwrap_or_else(|_| std::process::abort())
    }
}

/// A request from its head to the end of its response.
#[derive(Debug)]
pub(super) struct InFlight {
    activity: Arc<Activity>,
    completed: bool,
}

impl InFlight {
    pub(super) fn begin(activity: &Arc<Activity>) -> Self {
        let mut counts = activity.counts();
        counts.begun += 1;
        counts.open += 1;
        drop(counts);
        activity.changed.notify_one();
        Self { activity: Arc::clone(activity), completed: false }
    }

    /// Marks the request as completed. Otherwise it counts as cancelled when it is dropped.
    pub(super) fn complete(&mut self) {
        self.completed = true;
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        let mut counts = self.activity.counts();
        counts.open -= 1;
        *(if self.completed { &mut counts.completed } else { &mut counts.cancelled }) += 1;
        if counts.cancelled > counts.completed + RESETS_MAX {
            self.activity.excessive.cancel();
        }
        drop(counts);
        self.activity.changed.notify_one();
    }
}
