//! Cancel, pause, resume, retry and delete jobs; the queue of a tenant.

use actors::task_lines;
use api::records::DeletedRecord;
use axum::http::StatusCode;
use base::grant::Grant;
use protocol::jobs::{Command, Job, RetrySpec, TaskResult, TaskSpec, TaskState};
use protocol::{JobId, Reply, windows};
use web::admission::{Admitted, storing};
use web::app::App;
use web::auth::{Caller, JOBS_READ, JOBS_WRITE};
use web::error::{Code, HttpResult, Problem};
use web::idempotency::IdempotentWrite;
use web::json::{BodyDigests, Empty, Json};
use web::openapi::ProblemResponse;
use web::query::Segments;
use web::{closed, reads};

use super::result_lines::lines;
use super::submission::submitted;
use super::{Named, unread};
use crate::copies;

/// Cancel a job; documents without a result are not billed
#[utoipa::path(post, path = "/v1/jobs/{id}/cancel", tag = "jobs",
    operation_id = "jobs_cancel",
    params(("id" = String, Path, description = "The job")),
    responses((status = 200, description = "It is cancelled", body = api::jobs::Job),
        (status = 409, response = ProblemResponse)))]
pub(super) async fn cancel(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Named,
    body: Json<Empty>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    change(&app, &caller, path, |job| Command::Cancel { job }, &write).await
}

/// Pause a job: none of its tasks start until it is resumed
#[utoipa::path(post, path = "/v1/jobs/{id}/pause", tag = "jobs",
    operation_id = "jobs_pause",
    params(("id" = String, Path, description = "The job")),
    responses((status = 200, description = "It is paused", body = api::jobs::Job),
        (status = 409, response = ProblemResponse)))]
pub(super) async fn pause(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Named,
    body: Json<Empty>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    change(&app, &caller, path, |job| Command::Pause { job }, &write).await
}

/// Resume a paused job
#[utoipa::path(post, path = "/v1/jobs/{id}/resume", tag = "jobs",
    operation_id = "jobs_resume",
    params(("id" = String, Path, description = "The job")),
    responses((status = 200, description = "It goes on", body = api::jobs::Job),
        (status = 409, response = ProblemResponse)))]
pub(super) async fn resume(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Named,
    body: Json<Empty>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    change(&app, &caller, path, |job| Command::Resume { job }, &write).await
}

async fn change(
    app: &App,
    caller: &Caller<JOBS_WRITE>,
    path: Named,
    command: impl FnOnce(JobId) -> Command,
    write: &IdempotentWrite,
) -> HttpResult {
    let Segments((job,)) = path?;
    let tenant = caller.tenant;
    copies::check_control(app, caller, job).await?;
    let command = protocol::Command::Job(tenant, command(job));
    let written = app.propose(tenant, command, write, None, StatusCode::OK).await?.written()?;
    let Reply::Job(job) = written.reply.clone() else { return Err(Problem::new(Code::Internal)) };
    let body = api::jobs::Job::of(&job, written.group);
    Ok(written.respond(StatusCode::OK, &body))
}

/// Delete a job that has ended, with its documents and results
#[utoipa::path(delete, path = "/v1/jobs/{id}", tag = "jobs",
    operation_id = "jobs_delete",
    params(("id" = String, Path, description = "The job")),
    responses((status = 200, description = "It is deleted", body = DeletedRecord),
        (status = 409, response = ProblemResponse)))]
pub(super) async fn delete(app: App, caller: Caller<JOBS_WRITE>, path: Named) -> HttpResult {
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    let Segments((job,)) = path?;
    copies::check_control(&app, &caller, job).await?;
    let command = protocol::Command::Job(caller.tenant, Command::Delete { job });
    let written =
        app.propose(caller.tenant, command, &write, None, StatusCode::OK).await?.written()?;
    Ok(written.respond(StatusCode::OK, &DeletedRecord { id: job.to_string(), deleted: true }))
}

/// Retry the failed documents of a job, as a new job
#[utoipa::path(post, path = "/v1/jobs/{id}/retry", tag = "jobs",
    operation_id = "jobs_retry",
    params(("id" = String, Path, description = "The job, which has ended")),
    responses((status = 202, description = "The new job; it spends no units",
        body = api::jobs::Submitted),
        (status = 409, response = ProblemResponse)))]
pub(super) async fn retry(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Named,
    body: Json<Empty>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let Segments((of,)) = path?;
    copies::check_control(&app, &caller, of).await?;
    let job = app.fetch(reads::job(caller.tenant, of)).await?.value;
    closed::check(caller.key(), closed::needs_of_job(job.lifecycle.profile()))?;
    let may_be_retried =
        job.status.is_terminal() && job.counts.failed > 0 && job.lifecycle.retried_as.is_none();
    let tasks = if may_be_retried {
        match caller.admit(&app, &write, storing(1)).await? {
            Admitted::Work(grant) => failed_part(&app, grant, &job).await?,
            Admitted::Repeated(first) => return submitted(&app, caller.tenant, *first),
        }
    } else {
        // Only the owner refuses such a job: it has the latest state and the first response.
        Vec::new()
    };
    let (billing, _held) = caller.billing(&app);
    let retry_spec = RetrySpec { id: JobId(base::clock::new_id().as_u128()), tasks };
    let command = protocol::Command::Job(
        caller.tenant,
        Command::Retry { job: of, retry: retry_spec, billing },
    );
    let asked = app.propose(caller.tenant, command, &write, None, StatusCode::ACCEPTED).await?;
    submitted(&app, caller.tenant, asked.written()?)
}

/// The documents of a finished job that have no result, as tasks.
async fn failed_part(app: &App, grant: Grant, job: &Job) -> Result<Vec<TaskSpec>, Problem> {
    let mut part = Vec::new();
    for task in job.tasks.iter() {
        match task.state {
            TaskState::Failed => {
                part.push(TaskSpec { input: task.input, documents: task.documents });
            }
            TaskState::Done(result) if result.failed > 0 => {
                let whole = TaskSpec { input: task.input, documents: task.documents };
                part.push(failed_of(app, grant, whole, result).await?);
            }
            TaskState::Done(_) | TaskState::Queued | TaskState::Leased(_) => {}
        }
    }
    Ok(part)
}

/// The documents that failed in a task with results for other documents.
async fn failed_of(
    app: &App,
    grant: Grant,
    whole: TaskSpec,
    result: TaskResult,
) -> Result<TaskSpec, Problem> {
    let blobs = app.system.blobs.of(grant.tenant());
    let input = blobs.get(whole.input).await?;
    let output = blobs.get(result.output).await?;
    let mut left = task_lines::read(&input).map_err(unread)?;
    let records = lines(&output).map(serde_json::from_slice::<api::jobs::Record>);
    let records: Vec<api::jobs::Record> = records.collect::<Result<_, _>>().map_err(unread)?;
    let mut failed = records.iter().map(|record| record.status == "failed");
    left.retain(|_| failed.next().unwrap_or(false));
    let input = app.system.blobs.put(grant, task_lines::lines(&left)).await?;
    Ok(TaskSpec {
        input,
        documents: left.iter().map(|document| windows::units(&document.content)).sum(),
    })
}

/// Queue of the tenant's jobs, and how long tasks wait
#[utoipa::path(get, path = "/v1/queue", tag = "jobs",
    operation_id = "jobs_queue",
    responses((status = 200, description = "As the owner of the tenant's shard sees it",
        body = api::jobs::Queue)))]
pub(super) async fn queue(app: App, caller: Caller<JOBS_READ>) -> HttpResult {
    let fetched = app.fetch(reads::queue(caller.tenant)).await?;
    Ok(fetched.render(|queue, group| api::jobs::Queue {
        documents_waiting: queue.documents,
        tasks_waiting: queue.tasks,
        tasks_running: queue.running,
        weight: queue.weight,
        max_running: queue.max_running,
        max_backlog: queue.max_backlog,
        wait_p50_ms: queue.wait_p50_ms,
        wait_p95_ms: queue.wait_p95_ms,
        shard: group.0,
    }))
}
