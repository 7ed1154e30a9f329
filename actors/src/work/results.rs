//! Stores the result of a task and brings it to the owner.

use std::time::Duration;

use base::grant::Grant;
use base::metrics::metrics;
use protocol::GroupId;
use protocol::jobs::{Assignment, Command, JobType, TaskResult, TaskSpec};
use protocol::peer::{BlobProposal, OwnerRequest, OwnerResponse};
use tokio::time::Instant;
use tracing::{debug, info, warn};

use super::workload::Output;
use super::{TaskError, Worker, failed};
use crate::owner_request::OwnerError;

/// Time for which a result is offered to an owner that does not answer.
const OFFER_TIMEOUT: Duration = Duration::from_secs(60);
const OFFER_PAUSE: Duration = Duration::from_millis(200);

/// The outcome of a task, for its owner.
pub(super) struct TaskReport {
    pub(super) request: OwnerRequest,
    /// These documents count once the owner has committed the result.
    pub(super) quarantined: u64,
}

impl Worker {
    /// The request that completes a task. It has a small result itself; a larger one is stored first.
    pub(super) async fn completion(
        &self,
        task: Assignment,
        Output { lines, counts, next }: Output,
    ) -> Result<OwnerRequest, TaskError> {
        let grant = Grant::of_task(task);
        let store = |content| self.store(task, content);
        let Assignment { tenant, job, task, attempt, .. } = task;
        let blobs = self.inner.blobs.for_command(tenant, |node| self.inner.workers.is_full(node));
        if next.is_none()
            && let Some(output) = blobs.keep(grant, &lines).map_err(failed)?
        {
            let result = TaskResult { output, ..counts };
            return Ok(OwnerRequest::ProposeWithBlobs(Box::new(BlobProposal {
                command: protocol::Command::Job(
                    tenant,
                    Command::Complete { job, task, attempt, result },
                ),
                idempotency: None,
                request_info: None,
                blobs: blobs.into_inline(),
            })));
        }
        let output = store(lines).await?;
        let result = TaskResult { output, ..counts };
        let Some((input, documents)) = next else {
            return Ok(OwnerRequest::CompleteTask { tenant, job, task, attempt, result });
        };
        let input = store(input).await?;
        let next = TaskSpec { input, documents };
        let command = Command::Continue { job, task, attempt, result, next };
        Ok(OwnerRequest::propose(Box::new(protocol::Command::Job(tenant, command))))
    }

    /// Offers the outcome of a task to its owner until the owner accepts or refuses it.
    pub(super) async fn offer(&self, group: GroupId, task: Assignment, report: TaskReport) {
        let TaskReport { request, quarantined } = report;
        let Assignment { job, task: number, attempt, .. } = task;
        let deadline = Instant::now() + OFFER_TIMEOUT;
        while Instant::now() < deadline {
            match self.inner.router.request(group, request.clone()).await.result {
                Ok(OwnerResponse::Applied(applied)) => {
                    let outcome = if applied.outcome.is_ok() { "committed" } else { "refused" };
                    metrics().task_results.with_label_values(&[outcome]).inc();
                    match applied.outcome {
                        Ok(_) => {
                            self.inner.slots.quarantined.add(task.tenant, quarantined);
                            debug!(%job, task = number, attempt, "result committed");
                        }
                        Err(refusal) => {
                            info!(%job, task = number, attempt, %refusal, "result refused")
                        }
                    }
                    return;
                }
                Ok(_) => return,
                Err(OwnerError::TooLarge) => return,
                // It is safe to offer the result again: the first committed one wins.
                Err(error) => {
                    debug!(%job, task = number, %error, "result not committed yet");
                    tokio::time::sleep(OFFER_PAUSE).await;
                }
            }
        }
        warn!(%job, task = number, "no owner took the result in time");
    }
}

/// The quarantined documents among the results of a task. No text imitates the field, because its quotes are escaped.
pub(super) fn quarantined(task: Assignment, lines: &[u8]) -> u64 {
    if task.work.kind != JobType::Scan {
        return 0;
    }
    std::str::from_utf8(lines).unwrap_or_default().matches(r#""quarantine":true"#).count() as u64
}
