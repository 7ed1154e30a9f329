//! Runs the tasks of derived work that are leased to this node.

use std::time::Duration;

use base::grant::Grant;
use base::metrics::metrics;
use protocol::derived::{self, Lease, Results, Task};
use protocol::peer::OwnerRequest;
use tracing::{debug, warn};

use super::{CHUNK_TIME, RunningTask, Worker};

/// A node keeps a failed task for this long, so that it does not take all tasks from the nodes that work.
const FAILURE_PAUSE: Duration = Duration::from_secs(1);

impl Worker {
    pub(super) fn accept_derived(&self, lease: Lease, task: Task) {
        let key = (lease.tenant, derived::JOB, lease.number);
        let texts = task.texts.len() as u32;
        let pace = Duration::from_micros(task.time_us) / texts.max(1);
        let attempt = lease.attempt;
        let held = RunningTask {
            attempt,
            waiting: texts,
            left: texts,
            is_finished: false,
            pace: Some(pace),
        };
        let worker = self.clone();
        self.spawn(key, held, async move {
            let Some(group) = worker.inner.router.group_of(lease.tenant) else { return };
            let timer = metrics().task_seconds.start_timer();
            let Some(results) = worker.derive(lease, &task, pace).await else { return };
            timer.observe_duration();
            if let Err(error) = &results {
                warn!(tenant = %lease.tenant, ?task, error, "derived work failed");
                tokio::time::sleep(FAILURE_PAUSE).await;
            }
            worker.change_held(key, attempt, |held| held.is_finished = true);
            // If the result is lost, the lease expires.
            let reported =
                worker.inner.router.request(group, OwnerRequest::CompleteDerived(lease, results));
            if let Err(error) = reported.await.result {
                debug!(%group, %error, "derived work not reported");
            }
        });
    }

    /// `None` if the owner has cancelled the task.
    async fn derive(&self, lease: Lease, task: &Task, pace: Duration) -> Option<Results> {
        let key = (lease.tenant, derived::JOB, lease.number);
        let at_once = (CHUNK_TIME.as_nanos() / pace.as_nanos().max(1)).max(1) as usize;
        let mut results = Vec::new();
        for texts in task.texts.chunks(at_once) {
            let count = texts.len() as u32;
            // From here on the load of the slots includes them.
            self.change_held(key, lease.attempt, |held| held.waiting -= count).then_some(())?;
            match self.inner.encoders.derive(Grant::of_derived_work(task), task.work, texts).await {
                Ok(more) => results.extend(more),
                Err(error) => return Some(Err(error.to_string())),
            }
            self.change_held(key, lease.attempt, |held| held.left -= count);
        }
        Some(Ok(results))
    }
}
