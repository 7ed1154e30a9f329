//! `POST /v1/schedules/{id}/backfill`: starts the work of past ticks, one after the other.

use api::records::Resource as _;
use axum::http::StatusCode;
use protocol::Time;
use protocol::versions::ProtocolRange;
use web::app::App;
use web::auth::{Caller, JOBS_WRITE};
use web::error::{HttpResult, Problem};
use web::json::{FromShape, Json, Object, request_schemas};
use web::optimistic::{Cost, replacing};
use web::query::{Keyed, key, time};

use super::{Stored, check_caller};

/// Ticks that may wait. The history of a schedule shows as many.
const TICKS_MAX: usize = 100;

/// Body of the request.
pub(super) struct Backfill {
    from: Time,
    to: Time,
}

request_schemas!(Backfill = "BackfillSchedule");

impl FromShape for Backfill {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let from = object.required("from", |at| at.about("The earliest tick").parsed(time));
        let to = object.required("to", |at| {
            at.about("Only ticks before this time, and before now").parsed(time)
        });
        Some(Self { from: from?, to: to? })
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
    app.check_protocol(ProtocolRange::FEED)?;
    let write = caller.idempotent_write(body.digests);
    let key = key(path)?;
    let Backfill { from, to } = body.value;
    let to = to.min(base::clock::now());
    let decide = || async {
        let found = app.find::<Stored>(caller.tenant, key.clone()).await?;
        let (mut stored, version) = found.ok_or_else(Problem::not_found)?;
        check_caller(&app, &caller, &stored.routine).await?;
        let ticks: Vec<_> = stored.routine.timetable.within(from, to).take(TICKS_MAX + 1).collect();
        if ticks.is_empty() {
            return Err(Problem::invalid("/from", "no past tick lies between from and to"));
        }
        if stored.routine.backfill.len() + ticks.len() > TICKS_MAX {
            return Err(Problem::invalid("/to", format!("at most {TICKS_MAX} ticks may wait")));
        }
        stored.routine.backfill.extend(ticks);
        Ok((replacing(&stored, version)?, stored))
    };
    let terms = (StatusCode::ACCEPTED, Cost::Units(0));
    let (written, stored) = app.commit_decision(&caller, &write, terms, decide).await?;
    let shown = stored.show(written.versioned()?);
    Ok(written.respond(StatusCode::ACCEPTED, &shown))
}
