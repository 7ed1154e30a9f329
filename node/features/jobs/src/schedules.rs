//! `/v1/schedules`: jobs and runs of pipelines that start by a cron expression or at an interval.

use api::List;
use api::records::{DeletedRecord, Resource as _};
use axum::http::StatusCode;
use base::clock;
use protocol::Name;
use protocol::features::Feature;
use protocol::id::ScheduleId;
use protocol::limits::BillingContext;
use protocol::records::RecordKey;
use web::admission::{Admitted, storing};
use web::app::App;
use web::auth::{Caller, JOBS_READ, JOBS_WRITE};
use web::conditions::Conditions;
use web::error::{HttpResult, Problem, internal};
use web::json::fields::zone;
use web::json::{BodyDigests, Empty, FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::optimistic::Cost;
use web::query::{Keyed, Page, Query, Read, key};
use web::{closed, reads};

use crate::recurring::Recurring;

mod backfill;
mod coverage;
mod firing;
mod local_time;
pub(crate) mod portable;
mod timetable;
mod update;
mod work;

pub use firing::Schedule;
use timetable::{CatchUp, Rhythm, Timetable};
use work::Work;

const EVERY_S_MAX: u64 = 366 * 86_400;

type Stored = Recurring<Schedule>;

pub fn operations() -> Operations {
    Operations::new()
        .with(handler!(create), Guards::closed_by(&[Feature::Jobs]))
        .with(handler!(list), Guards::READ)
        .with(handler!(get), Guards::READ)
        .with(handler!(update::update), Guards::closed_by(&[Feature::Jobs]))
        .with(handler!(delete), Guards::WRITE)
        .with(handler!(runs), Guards::READ)
        .with(handler!(pause), Guards::WRITE)
        .with(handler!(resume), Guards::closed_by(&[Feature::Jobs]))
        .with(handler!(trigger), Guards::closed_by(&[Feature::Jobs]))
        .with(handler!(backfill::backfill), Guards::closed_by(&[Feature::Jobs]))
}

/// Body of `POST /v1/schedules`.
struct Create {
    rhythm: Option<Rhythm>,
    time_zone: Option<Name>,
    catch_up: CatchUp,
    work: Work,
}

request_schemas!(Create = "CreateSchedule");

impl FromShape for Create {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let cron = object.optional("cron", |cron| {
            cron.about("Five fields, or six with seconds first")
                .example("30 2 * * MON-FRI")
                .parsed(Rhythm::cron)
        });
        let every_s = object.optional("every_s", |s| {
            s.about("Instead of `cron`").integer(1..=EVERY_S_MAX).map(Rhythm::EveryS)
        });
        let time_zone =
            object.optional("time_zone", |name| zone(name.about("That of the tenant if absent")));
        let catch_up = object.optional("catch_up", |rule| {
            rule.about("The overdue ticks that still run; `last` if absent").one_of(&CatchUp::NAMES)
        });
        let work = Work::read(object);
        Some(Self {
            rhythm: cron.xor(every_s),
            time_zone,
            catch_up: catch_up.unwrap_or(CatchUp::Last),
            work: work?,
        })
    }
}

/// Create a schedule
#[utoipa::path(post, path = "/v1/schedules", tag = "schedules",
    operation_id = "schedules_create",
    responses((status = 201, description = "The schedule", body = api::schedules::Schedule)))]
async fn create(app: App, caller: Caller<JOBS_WRITE>, body: Json<Create>) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let Create { rhythm, time_zone, catch_up, work } = body.value;
    let rhythm = rhythm.ok_or_else(|| Problem::invalid("/cron", "give either cron or every_s"))?;
    work.check()?;
    caller.check_size(0, body.digests.bytes)?;
    let (tenant, _) = app.fetch(reads::tenant(caller.tenant)).await?.value;
    let time_zone = time_zone.or(tenant.time_zone).as_ref().map_or("UTC", Name::as_str).to_owned();
    let timetable = Timetable { rhythm, time_zone, catch_up };
    check_future(&timetable)?;
    let callback_secret = app.callback_secret(caller.tenant, work.callback_url())?;
    let grant = match caller.admit(&app, &write, storing(work.bytes())).await? {
        Admitted::Work(grant) => grant,
        Admitted::Repeated(first) => {
            let sealed = first.replayed.clone().flatten().ok_or_else(|| internal(()))?;
            let created: Stored =
                serde_json::from_str(&app.unseal(&write, &sealed)?).map_err(internal)?;
            let shown = created.show(first.versioned()?);
            return Ok(first.respond(
                StatusCode::CREATED,
                &api::schedules::Schedule { callback_secret, ..shown },
            ));
        }
    };
    let schedule = work.store(&app, &caller, grant, timetable).await?;
    let id = RecordKey::of_id(ScheduleId(clock::new_id().as_u128()));
    let (written, shown) = Stored::create(&app, &caller, &write, id, schedule).await?;
    Ok(written.respond(StatusCode::CREATED, &api::schedules::Schedule { callback_secret, ..shown }))
}

fn check_future(timetable: &Timetable) -> Result<(), Problem> {
    if timetable.after(clock::now()).next().is_none() {
        return Err(Problem::invalid("/cron", "matches no time in the future"));
    }
    Ok(())
}

/// Submit the job of a schedule now; its ticks stay as they are
#[utoipa::path(post, path = "/v1/schedules/{id}/trigger", tag = "schedules",
    operation_id = "schedules_trigger",
    params(("id" = String, Path, description = "The schedule")),
    responses((status = 200, description = "The run", body = api::schedules::ScheduleRun)))]
async fn trigger(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed,
    body: Json<Empty>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let key = key(path)?;
    let now = clock::now();
    let billing = BillingContext { key: caller.key().map(|key| key.key), slot: None };
    let decide = || async {
        let found = app.find::<Stored>(caller.tenant, key.clone()).await?;
        let (mut schedule, version) = found.ok_or_else(Problem::not_found)?;
        check_caller(&caller, &schedule.routine)?;
        let (mut transaction, run) =
            schedule.submit(&app, caller.tenant, billing, now, now).await?;
        let run = api::schedules::ScheduleRun { ticks: 0, ..run };
        transaction.writes.extend(schedule.log(run.clone())?);
        transaction.replace(&schedule, version).map_err(internal)?;
        Ok((transaction, run))
    };
    let (written, run) =
        app.commit_decision(&caller, &write, (StatusCode::OK, Cost::Units(0)), decide).await?;
    Ok(written.respond(StatusCode::OK, &run))
}

/// Refuses a caller who may not start the work of a schedule.
fn check_caller(caller: &Caller<JOBS_WRITE>, schedule: &Schedule) -> Result<(), Problem> {
    closed::check(caller.key(), schedule.needs())?;
    check_right(caller, schedule)
}

/// 403 for a caller who could not have created a schedule. A run writes documents whatever their grants are.
fn check_right(caller: &Caller<JOBS_WRITE>, schedule: &Schedule) -> Result<(), Problem> {
    if schedule.pipeline.is_none() {
        return Ok(());
    }
    caller.viewpoint().check_unlimited()
}

/// The schedule in the path, if the caller may change it.
async fn controlled(
    app: &App,
    caller: &Caller<JOBS_WRITE>,
    path: Keyed,
) -> Result<RecordKey, Problem> {
    let key = key(path)?;
    if let Some((schedule, _)) = app.find::<Stored>(caller.tenant, key.clone()).await? {
        check_right(caller, &schedule.routine)?;
    }
    Ok(key)
}

/// Schedules of the tenant
#[utoipa::path(get, path = "/v1/schedules", tag = "schedules",
    operation_id = "schedules_list",
    params(Query<Read<Page>>),
    responses((status = 200, description = "A page", body = List<api::schedules::Schedule>)))]
async fn list(app: App, caller: Caller<JOBS_READ>, Query(page): Query<Read<Page>>) -> HttpResult {
    app.list_records::<Stored>(caller.tenant, None, page).await
}

/// One schedule
#[utoipa::path(get, path = "/v1/schedules/{id}", tag = "schedules",
    operation_id = "schedules_get",
    params(("id" = String, Path, description = "The schedule"), Query<Read<()>>, Conditions),
    responses((status = 200, description = "The schedule", body = api::schedules::Schedule)))]
async fn get(
    app: App,
    caller: Caller<JOBS_READ>,
    path: Keyed,
    Query(read): Query<Read<()>>,
    conditions: Conditions,
) -> HttpResult {
    app.get_record::<Stored>(caller.tenant, key(path)?, read.consistency, &conditions).await
}

/// Delete a schedule and its runs
#[utoipa::path(delete, path = "/v1/schedules/{id}", tag = "schedules",
    operation_id = "schedules_delete",
    params(("id" = String, Path, description = "The schedule"), Conditions),
    responses((status = 200, description = "It is deleted", body = DeletedRecord)))]
async fn delete(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed,
    conditions: Conditions,
) -> HttpResult {
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    let key = controlled(&app, &caller, path).await?;
    Stored::delete(&app, &caller, key, &conditions, &write).await
}

/// The last 100 runs of a schedule
#[utoipa::path(get, path = "/v1/schedules/{id}/runs", tag = "schedules",
    operation_id = "schedules_runs",
    params(("id" = String, Path, description = "The schedule"), Query<Read<Page>>),
    responses((status = 200, description = "A page", body = List<api::schedules::ScheduleRun>)))]
async fn runs(
    app: App,
    caller: Caller<JOBS_READ>,
    path: Keyed,
    Query(page): Query<Read<Page>>,
) -> HttpResult {
    Stored::history(&app, caller.tenant, key(path)?, page).await
}

/// Pause a schedule
#[utoipa::path(post, path = "/v1/schedules/{id}/pause", tag = "schedules",
    operation_id = "schedules_pause",
    params(("id" = String, Path, description = "The schedule")),
    responses((status = 200, description = "It is paused", body = api::schedules::Schedule)))]
async fn pause(app: App, caller: Caller<JOBS_WRITE>, path: Keyed, body: Json<Empty>) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let key = controlled(&app, &caller, path).await?;
    app.change_record(&caller, key, &write, Cost::Free, Stored::pause).await
}

/// Resume a schedule; from now on it counts for the key of this request
#[utoipa::path(post, path = "/v1/schedules/{id}/resume", tag = "schedules",
    operation_id = "schedules_resume",
    params(("id" = String, Path, description = "The schedule")),
    responses((status = 200, description = "It is active", body = api::schedules::Schedule)))]
async fn resume(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed,
    body: Json<Empty>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let key = controlled(&app, &caller, path).await?;
    app.change_record(&caller, key, &write, Cost::Units(0), |schedule: &mut Stored| {
        schedule.resume(&caller)
    })
    .await
}
