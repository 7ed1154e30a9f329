//! `POST /v1/schedules/{id}/backfill`: starts the work of past ticks, one after the other.

use api::records::Resource as _;
use api::schedules::ScheduleRun;
use axum::http::StatusCode;
use protocol::Time;
use web::app::App;
use web::auth::{Caller, JOBS_WRITE};
use web::error::{HttpResult, Problem};
use web::json::{FromShape, Json, Object, request_schemas};
use web::optimistic::{Cost, replacing};
use web::query::{Keyed, key, time};

use super::coverage::Coverage;
use super::{Stored, check_caller};

/// Ticks that may wait. The history of a schedule shows as many.
const TICKS_MAX: usize = 100;
/// Ticks between `from` and `to`, with those that have run.
const EXAMINED_MAX: usize = 10_000;

/// Body of the request.
pub(super) struct Backfill {
    from: Time,
    to: Time,
    repeats: bool,
}

request_schemas!(Backfill = "BackfillSchedule");

impl FromShape for Backfill {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let from = object.required("from", |at| at.about("The earliest tick").parsed(time));
        let to = object.required("to", |at| {
            at.about("Only ticks before this time, and before now").parsed(time)
        });
        let again =
            object.optional("again", |flag| flag.about("Also the ticks that have run").boolean());
        Some(Self { from: from?, to: to?, repeats: again.unwrap_or(false) })
    }
}

impl Backfill {
    /// The ticks that the request adds to those that wait.
    fn ticks(&self, stored: &Stored, history: &[ScheduleRun]) -> Result<Vec<Time>, Problem> {
        let schedule = &stored.routine;
        let to = self.to.min(base::clock::now());
        let mut ticks: Vec<_> =
            schedule.timetable.within(self.from, to).take(EXAMINED_MAX + 1).collect();
        if ticks.is_empty() {
            return Err(Problem::invalid("/from", "no past tick lies between from and to"));
        }
        if ticks.len() > EXAMINED_MAX {
            let detail = format!("at most {EXAMINED_MAX} ticks may lie between from and to");
            return Err(Problem::invalid("/to", detail));
        }
        let mut waiting = Coverage::default();
        for &tick in &schedule.backfill {
            waiting.add(tick, &schedule.timetable);
        }
        // Overdue ticks wait too: they are the next regular ones.
        ticks.retain(|&tick| !waiting.contains(tick) && stored.due.is_none_or(|due| tick < due));
        if !self.repeats {
            // Only the history has the ticks that an earlier release has run.
            let submitted = history
                .iter()
                .filter(|run| run.ticks > 0 && (run.job_id.is_some() || run.run_id.is_some()));
            let logged: Vec<Time> = submitted.filter_map(|run| time(&run.due_at).ok()).collect();
            ticks.retain(|tick| !schedule.coverage.contains(*tick) && !logged.contains(tick));
        }
        Ok(ticks)
    }
}

/// Start the job or the pipeline of a schedule for each of its ticks in a past time
#[utoipa::path(post, path = "/v1/schedules/{id}/backfill", tag = "schedules",
    operation_id = "schedules_backfill",
    params(("id" = String, Path, description = "The schedule")),
    responses((status = 202, description = "The schedule; its runs show each tick", body = api::schedules::Schedule)))]
pub(super) async fn backfill(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed,
    body: Json<Backfill>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let key = key(path)?;
    let request = body.value;
    let decide = || async {
        let found = app.find::<Stored>(caller.tenant, key.clone()).await?;
        let (mut stored, version) = found.ok_or_else(Problem::not_found)?;
        check_caller(&caller, &stored.routine)?;
        let history = Stored::entries(&app, caller.tenant, key.clone()).await?;
        let ticks = request.ticks(&stored, &history)?;
        let waiting = &mut stored.routine.backfill;
        if waiting.len() + ticks.len() > TICKS_MAX {
            return Err(Problem::invalid("/to", format!("at most {TICKS_MAX} ticks may wait")));
        }
        waiting.extend(ticks);
        waiting.make_contiguous().sort_unstable();
        Ok((replacing(&stored, version)?, stored))
    };
    let terms = (StatusCode::ACCEPTED, Cost::Units(0));
    let (written, stored) = app.commit_decision(&caller, &write, terms, decide).await?;
    let shown = stored.show(written.versioned()?);
    Ok(written.respond(StatusCode::ACCEPTED, &shown))
}
