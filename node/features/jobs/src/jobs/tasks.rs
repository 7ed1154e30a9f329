//! The route that lists the tasks of a job and the nodes that run them.

use api::List;
use protocol::jobs::{Job, Status, TaskState};
use web::app::App;
use web::auth::{Caller, JOBS_READ};
use web::error::HttpResult;
use web::query::{Order, Page, Query, Read, Segments};
use web::reads;

use super::Named;

const ROUTE: &str = "/v1/jobs/{id}/tasks";

/// Tasks of a job, with their nodes and failed attempts
#[utoipa::path(get, path = ROUTE, tag = "jobs",
    operation_id = "jobs_tasks",
    params(("id" = String, Path, description = "The job"), Query<Read<Page>>),
    responses((status = 200, description = "A page", body = List<api::jobs::Task>)))]
pub(super) async fn tasks(
    app: App,
    caller: Caller<JOBS_READ>,
    path: Named,
    Query(Read { query: page, consistency }): Query<Read<Page>>,
) -> HttpResult {
    let Segments((id,)) = path?;
    let fetched = app.fetch_with(reads::job(caller.tenant, id), consistency).await?;
    let scope = format!("{} {id}", caller.tenant);
    let cursors = app.cursors()?;
    let after = page.after(&cursors, &scope, ROUTE)?;
    let after = after.and_then(|bytes| bytes.try_into().ok()).map(u32::from_be_bytes);
    Ok(fetched.render(|job, _| {
        let mut numbers = numbers(job.tasks.len() as u32, after, page.order);
        let more = numbers.len() > page.limit;
        numbers.truncate(page.limit);
        let last = numbers.last().filter(|_| more);
        let next = last.map(|last| page.next(&cursors, &scope, ROUTE, &last.to_be_bytes()));
        List::new(numbers.iter().filter_map(|&task| shown(&job, task)).collect(), next)
    }))
}

/// Numbers of the tasks that follow `after`.
fn numbers(count: u32, after: Option<u32>, order: Order) -> Vec<u32> {
    match order {
        Order::Ascending => (after.map_or(0, |after| after + 1)..count).collect(),
        Order::Descending => (0..after.map_or(count, |after| after.min(count))).rev().collect(),
    }
}

fn shown(job: &Job, number: u32) -> Option<api::jobs::Task> {
    let task = job.tasks.get(number as usize)?;
    let state = match task.state {
        TaskState::Done(_) => "done",
        TaskState::Failed => "failed",
        TaskState::Queued | TaskState::Leased(_) if job.status == Status::Cancelled => "cancelled",
        TaskState::Queued => "queued",
        TaskState::Leased(_) => "running",
    };
    Some(api::jobs::Task {
        number: number.into(),
        documents: task.documents.into(),
        state: state.to_owned(),
        attempt: task.attempt.into(),
        node: job.node_of(number).map(|node| node.to_string()),
        cause: job.cause_of(number).map(api::jobs::Failure::from),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_of_tasks_continue_after_the_last_one_in_both_orders() {
        assert_eq!(numbers(3, None, Order::Ascending), [0, 1, 2]);
        assert_eq!(numbers(3, Some(1), Order::Ascending), [2]);
        assert_eq!(numbers(3, None, Order::Descending), [2, 1, 0]);
        assert_eq!(numbers(3, Some(1), Order::Descending), [0]);
        assert!(numbers(3, Some(2), Order::Ascending).is_empty());
        assert!(numbers(3, Some(0), Order::Descending).is_empty());
    }
}
