//! `/v1/incidents`: lists incidents, and takes a person's decision about one.

use api::List;
use api::incidents::{Incident, IncidentStatus};
use api::records::{DeletedRecord, Resource as _};
use axum::http::StatusCode;
use base::clock;
use protocol::records::{IndexEntry, RecordId, RecordKey, Transaction};
use tokio::sync::{MutexGuard, OnceCell};
use web::app::App;
use web::auth::{Caller, JOBS_READ, JOBS_WRITE};
use web::conditions::{Conditions, tagged};
use web::error::{Code, HttpResult, Problem};
use web::json::{BodyDigests, FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::optimistic::Cost;
use web::query::{FromQuery, Keyed, Page, Parameters, Query, Read, key};

use crate::incidents::{StoredIncident, selection};
use crate::tracker::{TenantRecords, Tracker};

const ONE: &str = "/v1/incidents/{id}";
const NOTE_CHARS_MAX: usize = 500;

pub(super) fn operations() -> Operations {
    Operations::new()
        .with(handler!(list), Guards::READ)
        .with(handler!(get), Guards::READ)
        .with(handler!(update), Guards::WRITE)
        .with(handler!(delete), Guards::WRITE)
}

/// Query of the list.
struct Listing(Option<IndexEntry>, Page);

impl FromQuery for Listing {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let status = parameters.one_of("status", &IncidentStatus::NAMES);
        let source = parameters.parsed("source", RecordKey::parse);
        parameters.about("status", "Only incidents with this status");
        parameters.about("source", "Only incidents of this source");
        Some(Self(selection(status, source.as_ref()), Page::read(parameters)))
    }
}

/// Incidents in the order in which they were opened; closed ones stay for 90 days
#[utoipa::path(get, path = "/v1/incidents", tag = "incidents",
    operation_id = "incidents_list",
    params(Query<Read<Listing>>),
    responses((status = 200, description = "A page", body = List<Incident>)))]
async fn list(
    app: App,
    caller: Caller<JOBS_READ>,
    Query(Read { query: Listing(index, query), consistency }): Query<Read<Listing>>,
) -> HttpResult {
    app.list_records::<StoredIncident>(caller.tenant, index, Read { query, consistency }).await
}

/// One incident with its evidence
#[utoipa::path(get, path = ONE, tag = "incidents",
    operation_id = "incidents_get",
    params(("id" = String, Path, description = "The incident"), Query<Read<()>>, Conditions),
    responses((status = 200, description = "The incident", body = Incident)))]
async fn get(
    app: App,
    caller: Caller<JOBS_READ>,
    path: Keyed,
    Query(read): Query<Read<()>>,
    conditions: Conditions,
) -> HttpResult {
    app.get_record::<StoredIncident>(caller.tenant, key(path)?, read.consistency, &conditions).await
}

/// Body of `PATCH /v1/incidents/{id}`.
struct Update {
    status: IncidentStatus,
    note: Option<String>,
}

request_schemas!(Update = "UpdateIncident");

impl FromShape for Update {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let status = object.required("status", |status| status.one_of(&IncidentStatus::NAMES));
        let note = object.optional("note", |note| {
            note.about("Replaces the note; an empty one removes it").text(0..=NOTE_CHARS_MAX)
        });
        Some(Self { status: status?, note })
    }
}

/// Acknowledge an incident, mark it as expected, or close it
#[utoipa::path(patch, path = ONE, tag = "incidents",
    operation_id = "incidents_update",
    params(("id" = String, Path, description = "The incident"), Conditions),
    responses((status = 200, description = "The incident as it is now", body = Incident),
        (status = 409, response = ProblemResponse)))]
async fn update(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed,
    conditions: Conditions,
    body: Json<Update>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let Update { status, note } = body.value;
    let change = Change::new(&app, &caller, key(path)?, conditions);
    let decide = || async {
        let (mut tracker, mut transaction) = change.begin().await?;
        let incident = tracker.incident(&change.id).await?.ok_or_else(Problem::not_found)?;
        incident.note =
            note.clone().or_else(|| incident.note.take()).filter(|note| !note.is_empty());
        incident.rewrite();
        let mut changed = StoredIncident::clone(incident);
        if let Err(why) = tracker.check_status(changed.status, status) {
            // A repeated request goes on, and gets its first response from the commit.
            app.replay_or(
                Problem::new(Code::Conflict).detail(why.to_string()),
                caller.tenant,
                &write,
            )
            .await?;
        }
        tracker.set_status(&change.id, status).await?;
        tracker.write(&mut transaction)?;
        changed.status = status;
        Ok((transaction, changed))
    };
    let (written, incident) =
        app.commit_decision(&caller, &write, (StatusCode::OK, Cost::Units(0)), decide).await?;
    let shown = incident.show(written.versioned()?);
    Ok(tagged(written.respond(StatusCode::OK, &shown), shown.versioned.version))
}

/// Delete an incident with its evidence; one that is not closed is closed first
#[utoipa::path(delete, path = ONE, tag = "incidents",
    operation_id = "incidents_delete",
    params(("id" = String, Path, description = "The incident"), Conditions),
    responses((status = 200, description = "It is deleted", body = DeletedRecord)))]
async fn delete(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed,
    conditions: Conditions,
) -> HttpResult {
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    let change = Change::new(&app, &caller, key(path)?, conditions);
    let decide = || async {
        let (mut tracker, mut transaction) = change.begin().await?;
        tracker.set_status(&change.id, IncidentStatus::Closed).await?;
        tracker.incident(&change.id).await?.ok_or_else(Problem::not_found)?.delete();
        tracker.write(&mut transaction)?;
        Ok((transaction, ()))
    };
    let (written, ()) =
        app.commit_decision(&caller, &write, (StatusCode::OK, Cost::Free), decide).await?;
    Ok(written.respond(StatusCode::OK, &DeletedRecord { id: change.id.to_string(), deleted: true }))
}

/// A request that changes one incident.
struct Change<'a> {
    records: TenantRecords<'a>,
    id: RecordKey,
    conditions: Conditions,
    /// Taken by the first attempt, which learns the source.
    turn: OnceCell<MutexGuard<'static, ()>>,
}

impl<'a> Change<'a> {
    fn new(
        app: &'a App,
        caller: &Caller<JOBS_WRITE>,
        id: RecordKey,
        conditions: Conditions,
    ) -> Self {
        Self {
            records: TenantRecords { app, tenant: caller.tenant },
            id,
            conditions,
            turn: OnceCell::new(),
        }
    }

    /// The source of the incident, and a transaction with the conditions of the request.
    async fn begin(&self) -> Result<(Tracker<TenantRecords<'a>>, Transaction), Problem> {
        let TenantRecords { app, tenant } = self.records;
        let found = app.find::<StoredIncident>(tenant, self.id.clone()).await?;
        let (incident, _) = found.ok_or_else(Problem::not_found)?;
        self.turn.get_or_try_init(|| self.records.turn(&incident.source)).await?;
        let checks = app
            .checks(tenant, RecordId::of::<StoredIncident>(self.id.clone()), &self.conditions)
            .await?;
        let tracker = Tracker::read(self.records, &incident.source, clock::now()).await?;
        Ok((tracker, Transaction { checks, ..Transaction::default() }))
    }
}
