//! Runs the tasks of derived work that are leased to this node.

use std::time::Duration;

use base::grant::Grant;
use base::metrics::metrics;
use fetch::parsers;
use formats::ocr::Recognition;
use protocol::derived::{self, Lease, Results, Task, Work};
use protocol::jobs::Blob;
use protocol::peer::OwnerRequest;
use tracing::{debug, warn};

use super::{CHUNK_TIME, RunningTask, Worker};
use crate::indexes::unless_lost;

/// A node keeps a failed task for this long, so that it does not take all tasks from the nodes that work.
const FAILURE_PAUSE: Duration = Duration::from_secs(1);

/// A result must fit into a message to the owner.
const PAGE_BYTES_MAX: usize = 400 << 10;

impl Worker {
    pub(super) fn accept_derived(&self, lease: Lease, task: Task) {
        let key = (lease.tenant, derived::JOB, lease.number);
        let texts = task.texts.len().max(1) as u32;
        let pace = Duration::from_micros(task.time_us) / texts;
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
        if let Work::Ocr { file, page } = task.work {
            return Some(self.recognize(Grant::of_derived_work(task), file, page).await);
        }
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

    async fn recognize(&self, grant: Grant, file: Blob, page: u32) -> Results {
        let tesseract = self.inner.tesseract.clone().ok_or("this node has no Tesseract")?;
        let file = unless_lost(self.inner.blobs.of(grant.tenant()).get(file).await);
        let unread = |reason: &str| Recognition::Unread(reason.to_owned());
        let found = match file.map_err(|error| error.to_string())? {
            Some(file) => parsers::recognize(grant, tesseract, file, page)
                .await
                .map_err(|error| error.to_string())?,
            None => unread("no replica has the file"),
        };
        let json = serde_json::to_vec(&found).ok().filter(|json| json.len() <= PAGE_BYTES_MAX);
        let json = json.or_else(|| serde_json::to_vec(&unread("OCR finds too many words")).ok());
        Ok(vec![json.into_iter().flatten().map(u8::cast_signed).collect()])
    }
}
