//! Repeats the fetches of a task while the node is busy or a site asks for a pause. The pause that one page has been
//! told holds for all pages of the task with the same origin.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use actors::work::{TaskError, Worker, failed};
use base::grant::Grant;
use fetch::extract::{ExtractError, Extractor};
use fetch::outbound::RETRY_AFTER_MAX;
use protocol::jobs::Assignment;
use tokio::time::Instant;
use url::Url;

/// Time for which a page waits for a busy node before the attempt fails.
const BUSY_TIMEOUT: Duration = Duration::from_secs(60);
/// Pause between two tries on a busy node, and between two checks whether a waiting task is still wanted.
const PAUSE: Duration = Duration::from_millis(200);
/// Times that one page is requested again at the wish of its site.
const REPEATS_MAX: u32 = 5;

/// The pauses of one attempt of a task.
pub(super) struct Retries<'a> {
    worker: &'a Worker,
    pub(super) task: Assignment,
    began: Instant,
    /// Earliest time of the next request, by origin.
    not_before: Mutex<BTreeMap<String, Instant>>,
}

impl<'a> Retries<'a> {
    pub(super) fn new(worker: &'a Worker, task: Assignment) -> Self {
        Self { worker, task, began: Instant::now(), not_before: Mutex::default() }
    }

    pub(super) fn extractor(&self) -> &'a Extractor {
        self.worker.extractor()
    }

    pub(super) fn grant(&self) -> Grant {
        Grant::of_task(self.task)
    }

    /// Runs `attempt` until it has a final result. `url` is absent for content that needs no fetch.
    pub(super) async fn run<T, F: Future<Output = Result<T, ExtractError>>>(
        &self,
        url: Option<&Url>,
        attempt: impl Fn() -> F,
    ) -> Result<Result<T, ExtractError>, TaskError> {
        let origin = url.map(|url| url.origin().ascii_serialization()).unwrap_or_default();
        let mut busy_since = None;
        let mut repeats = 0;
        loop {
            if !self.worker.is_wanted(self.task) {
                return Err(TaskError::Unwanted);
            }
            if self.is_paused(&origin) {
                busy_since = None;
            } else {
                let tried_at = Instant::now();
                match Box::pin(attempt()).await {
                    Err(error) if error.is_busy() => {
                        if busy_since.get_or_insert(tried_at).elapsed() >= BUSY_TIMEOUT {
                            return Err(failed(ExtractError::Busy));
                        }
                    }
                    Err(ExtractError::RetryLater { wait, .. }) if self.may_wait(wait, repeats) => {
                        repeats += 1;
                        self.pause(&origin, wait);
                    }
                    result => return Ok(result),
                }
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// An old task begins no further pause, so that a site cannot hold it for ever.
    fn may_wait(&self, wait: Duration, repeats: u32) -> bool {
        repeats < REPEATS_MAX && wait <= RETRY_AFTER_MAX && self.began.elapsed() < RETRY_AFTER_MAX
    }

    fn is_paused(&self, origin: &str) -> bool {
        self.not_before().get(origin).is_some_and(|&end| Instant::now() < end)
    }

    fn pause(&self, origin: &str, wait: Duration) {
        let end = Instant::now() + wait;
        let mut not_before = self.not_before();
        let latest = not_before.entry(origin.to_owned()).or_insert(end);
        *latest = end.max(*latest);
    }

    fn not_before(&self) -> MutexGuard<'_, BTreeMap<String, Instant>> {
        self.not_before.lock().unwrap_or_else(|_| std::process::abort())
    }
}
