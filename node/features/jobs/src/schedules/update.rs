//! `PATCH /v1/schedules/{id}`: changes the timetable or the work of a schedule, which keeps its id and its history.

use api::records::Resource as _;
use axum::http::StatusCode;
use protocol::records::{RecordId, RecordKey, Transaction};
use web::admission::{Admitted, storing};
use web::app::{App, CommittedWrite};
use web::auth::{Caller, JOBS_WRITE};
use web::conditions::{Conditions, tagged};
use web::error::{HttpResult, Problem, internal};
use web::json::fields::zone;
use web::json::{FromShape, Json, Object, request_schemas};
use web::optimistic::Cost;
use web::query::{Keyed, key};

use super::timetable::{CatchUp, Rhythm, Timetable};
use super::work::Work;
use super::{EVERY_S_MAX, Schedule, Stored, check_caller, check_future, check_right};

/// Body of the request. Absent fields keep their values.
pub(super) struct Update {
    times: TimetableChange,
    work: Option<Work>,
}

/// The fields of the request that belong to the timetable.
struct TimetableChange {
    rhythm: Option<Rhythm>,
    time_zone: Option<String>,
    catch_up: Option<CatchUp>,
}

request_schemas!(Update = "UpdateSchedule");

impl FromShape for Update {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let cron = object.optional("cron", |cron| {
            cron.about("Five fields, or six with seconds first")
                .example("30 2 * * MON-FRI")
                .parsed(Rhythm::cron)
        });
        let every_s = object.optional("every_s", |s| {
            s.about("Instead of `cron`").integer(1..=EVERY_S_MAX).map(Rhythm::EveryS)
        });
        if cron.is_some() && every_s.is_some() {
            object.mistake("every_s", "cannot be given together with cron");
        }
        let time_zone = object.optional("time_zone", zone).map(|name| name.as_str().to_owned());
        let catch_up = object.optional("catch_up", |rule| {
            rule.about("The overdue ticks that still run").one_of(&CatchUp::NAMES)
        });
        let times = TimetableChange { rhythm: cron.or(every_s), time_zone, catch_up };
        Some(Self { times, work: Work::read_optional(object) })
    }
}

/// Change the timetable or the work of a schedule; from now on it counts for the key of this request
#[utoipa::path(patch, path = "/v1/schedules/{id}", tag = "schedules",
    operation_id = "schedules_update",
    params(("id" = String, Path, description = "The schedule"), Conditions),
    responses((status = 200, description = "The schedule", body = api::schedules::Schedule)))]
pub(super) async fn update(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed,
    conditions: Conditions,
    body: Json<Update>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let key = key(path)?;
    let Update { times, work } = body.value;
    work.as_ref().map_or(Ok(()), Work::check)?;
    caller.check_size(0, body.digests.bytes)?;
    let secret = app.callback_secret(caller.tenant, work.as_ref().and_then(Work::callback_url))?;
    let mut prepared = None;
    if let Some(work) = work {
        let grant = match caller.admit(&app, &write, storing(work.bytes())).await? {
            Admitted::Work(grant) => grant,
            Admitted::Repeated(first) => {
                let sealed = first.replayed.clone().flatten().ok_or_else(|| internal(()))?;
                let stored =
                    serde_json::from_str(&app.unseal(&write, &sealed)?).map_err(internal)?;
                return respond(*first, stored, secret);
            }
        };
        let (stored, _) = find(&app, &caller, &key).await?;
        prepared = Some(work.store(&app, &caller, grant, stored.routine.timetable).await?);
    }
    let id = RecordId::of::<Stored>(key.clone());
    let checks = app.checks(caller.tenant, id, &conditions).await?;
    let decide = || async {
        let (mut stored, version) = find(&app, &caller, &key).await?;
        times.apply(&mut stored)?;
        if let Some(prepared) = &prepared {
            replace_work(&mut stored.routine, prepared.clone());
        }
        check_caller(&caller, &stored.routine)?;
        stored.bill_to(&caller);
        let mut transaction = Transaction { checks: checks.clone(), ..Transaction::default() };
        transaction.replace(&stored, version).map_err(internal)?;
        Ok((transaction, stored))
    };
    let terms = (StatusCode::OK, Cost::Units(0));
    let (written, stored) = app.commit_decision(&caller, &write, terms, decide).await?;
    respond(written, stored, secret)
}

/// A schedule and its version, if the caller may change it.
async fn find(
    app: &App,
    caller: &Caller<JOBS_WRITE>,
    key: &RecordKey,
) -> Result<(Stored, u64), Problem> {
    let found = app.find::<Stored>(caller.tenant, key.clone()).await?;
    let (stored, version) = found.ok_or_else(Problem::not_found)?;
    check_right(caller, &stored.routine)?;
    Ok((stored, version))
}

impl TimetableChange {
    fn apply(&self, stored: &mut Stored) -> Result<(), Problem> {
        let old = &stored.routine.timetable;
        let new = Timetable {
            rhythm: self.rhythm.as_ref().unwrap_or(&old.rhythm).clone(),
            time_zone: self.time_zone.as_ref().unwrap_or(&old.time_zone).clone(),
            catch_up: self.catch_up.unwrap_or(old.catch_up),
        };
        // A deployment that sends the same interval each hour must not put off a daily tick for ever.
        let has_other_ticks = new.rhythm != old.rhythm
            || (new.time_zone != old.time_zone && matches!(new.rhythm, Rhythm::Cron(_)));
        stored.routine.timetable = new;
        if has_other_ticks {
            check_future(&stored.routine.timetable)?;
            let now = base::clock::now();
            stored.routine.coverage.end_at(now);
            stored.reschedule(now);
        }
        Ok(())
    }
}

fn replace_work(schedule: &mut Schedule, new: Schedule) {
    schedule.profile = new.profile;
    schedule.spec = new.spec;
    schedule.tasks = new.tasks;
    schedule.pipeline = new.pipeline;
    schedule.last_run = None;
}

fn respond(written: CommittedWrite, stored: Stored, callback_secret: Option<String>) -> HttpResult {
    let shown = api::schedules::Schedule { callback_secret, ..stored.show(written.versioned()?) };
    Ok(tagged(written.respond(StatusCode::OK, &shown), shown.recurrence.versioned.version))
}
