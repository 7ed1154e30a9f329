//! Estimates the end of a job: from the rate of its own results, or before the first of them from the rate of the
//! workers and the queue of its tenant.

use actors::jobs::WorkerLoad;
use api::pipelines::JobEstimate;
use protocol::jobs::{Event, Job, JobType, Status};
use protocol::{TenantId, Time};
use web::app::App;
use web::auth::{Caller, JOBS_READ};
use web::error::{HttpResult, Problem};
use web::query::key;
use web::{boxed, reads};

use super::Named;

/// The rate of a job is measured over this many of its last events, so that it follows a change of the load.
const EVENTS_MEASURED: usize = 32;

/// Documents that have to be done, and how fast that goes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Estimate {
    start: Time,
    left: u64,
    per_s: Option<f64>,
}

impl Estimate {
    /// The estimate for a job with its events.
    #[boxed]
    pub async fn of(app: &App, tenant: TenantId, job: &Job) -> Result<Self, Problem> {
        let now = base::clock::now();
        let kind = job.lifecycle.profile().kind;
        let counts = job.counts;
        let left = u64::from(counts.total - counts.done - counts.failed);
        if !matches!(job.status, Status::Queued | Status::Running) || kind == JobType::Crawl {
            return Ok(Self { start: now, left, per_s: None });
        }
        if let Some(per_s) = measured(&job.events, now) {
            return Ok(Self { start: now, left, per_s: Some(per_s) });
        }
        let start = job.ready_at().max(now);
        let queued =
            if start > now { 0 } else { app.fetch(reads::queue(tenant)).await?.value.documents };
        Ok(Self { start, left: left.max(queued), per_s: of_workers(app, job) })
    }

    /// `None` while no rate is known.
    #[must_use]
    pub fn end(&self) -> Option<Time> {
        self.per_s.map(|per_s| self.start.plus_ms((self.left as f64 * 1_000.0 / per_s) as u64))
    }
}

/// The documents per second since a recent event. A pause of the job does not count.
fn measured(events: &[Event], now: Time) -> Option<f64> {
    let running = events.iter().rev().take_while(|event| event.status == Status::Running);
    let first = running.take(EVENTS_MEASURED).last()?;
    let last = events.last()?;
    let ended = (last.done + last.failed) - (first.done + first.failed);
    (ended > 0).then(|| f64::from(ended) * 1_000.0 / now.ms_since(first.at).max(1) as f64)
}

/// The documents per second that all nodes have reached with the model of a job.
fn of_workers(app: &App, job: &Job) -> Option<f64> {
    let loads = app.system.workers.near_loads();
    let per_s = match (job.lifecycle.profile().kind, job.lifecycle.spec.model) {
        (JobType::Scan, None) => loads
            .values()
            .filter(|load| load.document_us > 0)
            .map(WorkerLoad::documents_per_s)
            .sum(),
        (JobType::Scan | JobType::Embed, Some(model)) => {
            let slots: f64 = loads.values().map(|load| f64::from(load.slots)).sum();
            slots / app.system.models.pace(model).as_secs_f64()
        }
        _ => return None,
    };
    per_s.is_normal().then_some(per_s)
}

/// Estimate when a job ends
#[utoipa::path(get, path = "/v1/jobs/{id}/estimate", tag = "jobs",
    operation_id = "jobs_estimate",
    params(("id" = String, Path, description = "The job")),
    responses((status = 200, description = "The estimate", body = JobEstimate)))]
pub(super) async fn get(app: App, caller: Caller<JOBS_READ>, path: Named) -> HttpResult {
    let fetched = app.fetch(reads::job(caller.tenant, key(path)?)).await?;
    let estimate = Estimate::of(&app, caller.tenant, &fetched.value).await?;
    Ok(fetched.render(|_, _| JobEstimate {
        estimated_end_at: estimate.end().map(|end| end.to_string()),
        documents_left: estimate.left,
        documents_per_s: estimate.per_s,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_counts_from_the_last_start() {
        let event = |status, at, done| Event { at: Time(at), status, done, failed: 0, cached: 0 };
        let mut events = vec![event(Status::Queued, 0, 0), event(Status::Running, 5_000, 0)];
        assert_eq!(measured(&events, Time(6_000)), None);
        events.push(event(Status::Running, 6_000, 50));
        assert_eq!(measured(&events, Time(7_000)), Some(25.0));
        events.extend([event(Status::Paused, 7_000, 50), event(Status::Running, 90_000, 50)]);
        events.push(event(Status::Running, 91_000, 150));
        let estimate =
            Estimate { start: Time(91_000), left: 250, per_s: measured(&events, Time(91_000)) };
        assert_eq!(estimate.end(), Some(Time(93_500)));
    }
}
