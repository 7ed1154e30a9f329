//! Shows a running run with the progress of its open jobs, and estimates its end.

use api::pipelines::{PipelineRun, RunStatus};
use jobs::estimate::Estimate;
use jobs::runs::{Run, Step};
use protocol::records::{Collection as _, Query, RecordKey};
use protocol::{TenantId, Time};
use web::app::App;
use web::error::Problem;
use web::reads;

use crate::flow::job_if_kept;
use crate::graph::Graph;

/// The newest runs of a pipeline among which a completed one is looked for.
const EARLIER_RUNS: u32 = 10;

/// The run as `GET` shows it.
pub(crate) async fn shown(app: &App, tenant: TenantId, run: &Run) -> Result<PipelineRun, Problem> {
    let mut shown = run.shown();
    if run.status != RunStatus::Running {
        return Ok(shown);
    }
    let now = base::clock::now();
    let earlier = last_completed(app, tenant, run).await?;
    let mut left_ms = Vec::new();
    for (step, shown) in run.steps.iter().zip(&mut shown.steps) {
        let mut measured = by_own_rate(step, now);
        if let Some(id) = step.open_job()
            && let Some(job) = job_if_kept(app, tenant, id).await?
        {
            // A job counts a long text as several documents, and a crawl finds its pages as it goes.
            let open = step.counts.total.saturating_sub(step.counts.done);
            let open = if step.counts.total == 0 { job.counts.total } else { open };
            let share = |count: u32| {
                (u64::from(count) * u64::from(open) / u64::from(job.counts.total.max(1))) as u32
            };
            shown.counts.total = step.counts.done + open;
            shown.counts.done += share(job.counts.done);
            // A job of pages counts the unchanged ones as failed, and only its results tell them apart.
            if run.recipe.is_none() || !job.lifecycle.profile().kind.fetches() {
                shown.counts.failed = share(job.counts.failed);
            }
            let end = Estimate::of(app, tenant, &job).await?.end();
            measured = end
                .or_else(|| job.status.is_terminal().then_some(now))
                .map(|end| end.ms_since(now));
        }
        left_ms.push(match step.status {
            RunStatus::Completed => Some(0),
            RunStatus::Failed | RunStatus::Cancelled => None,
            RunStatus::Pending | RunStatus::Running => {
                measured.or_else(|| by_earlier_run(run, step, earlier.as_ref()?, now))
            }
        });
    }
    let graph = Graph::of(run);
    let mut ends = (0..run.steps.len()).map(|at| longest_ms(&graph, &left_ms, at));
    let left_ms = ends.try_fold(0, |longest, end| Some(end?.max(longest)));
    shown.estimated_end_at = left_ms.map(|ms| now.plus_ms(ms).to_string());
    Ok(shown)
}

/// The time that a step without a job still needs at its rate so far.
fn by_own_rate(step: &Step, now: Time) -> Option<u64> {
    let done = u64::from(step.counts.done);
    let left = u64::from(step.counts.total).saturating_sub(done);
    let spent_ms = now.ms_since(step.started_at.filter(|_| step.status == RunStatus::Running)?);
    (spent_ms * left).checked_div(done)
}

/// The time that a step still needs, if it takes as long for each document as in an earlier run.
fn by_earlier_run(run: &Run, step: &Step, earlier: &Run, now: Time) -> Option<u64> {
    let same =
        earlier.steps.iter().find(|it| it.definition == step.definition && it.attempts == 1)?;
    let took_ms = same.ended_at?.ms_since(same.started_at?);
    let expected_ms = took_ms * u64::from(run.units.max(1)) / u64::from(earlier.units.max(1));
    Some(expected_ms.saturating_sub(step.started_at.map_or(0, |at| now.ms_since(at))))
}

/// The time until a step ends, along the slowest chain of the steps before it.
fn longest_ms(graph: &Graph, left_ms: &[Option<u64>], at: usize) -> Option<u64> {
    let mut before = graph.needs(at).iter().map(|&need| longest_ms(graph, left_ms, need));
    Some(before.try_fold(0, |longest, end| Some(end?.max(longest)))? + left_ms[at]?)
}

async fn last_completed(app: &App, tenant: TenantId, run: &Run) -> Result<Option<Run>, Problem> {
    let query = Query {
        collection: Some(RecordKey::constant(Run::NAME)),
        index: Some(Run::of_pipeline(run.pipeline.clone())),
        after: None,
        limit: EARLIER_RUNS,
        ascending: false,
    };
    let page = app.fetch(reads::records(tenant, query)).await?.value;
    let mut runs = page.records.iter().filter_map(|(_, record)| record.value::<Run>().ok());
    Ok(runs.find(|run| run.status == RunStatus::Completed))
}
