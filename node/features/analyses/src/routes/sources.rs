//! `/v1/sources`: the baselines and the settings of the systems whose data is analysed.

use api::List;
use api::analyses::SourceSettings;
use api::records::{DeletedRecord, Resource as _};
use axum::http::StatusCode;
use base::clock;
use protocol::features::Feature;
use protocol::records::{Check, RecordId, Transaction};
use protocol::versions::ProtocolRange;
use web::app::App;
use web::auth::{Caller, JOBS_READ, JOBS_WRITE};
use web::conditions::Conditions;
use web::error::HttpResult;
use web::json::{BodyDigests, FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::optimistic::Cost;
use web::query::{Keyed, Page, Query, Read, key};

use crate::sources::Source;
use crate::tracker::{TenantRecords, Tracker};

const SILENCE_S_MAX: u64 = 366 * 86_400;

pub(super) fn operations() -> Operations {
    Operations::new()
        .with(handler!(sources), Guards::READ)
        .with(handler!(source), Guards::READ)
        .with(handler!(delete_source), Guards::WRITE)
        .with(
            handler!(put_settings),
            Guards::closed_by(&[Feature::Analyses]).since(ProtocolRange::INCIDENTS),
        )
}

/// Sources of the tenant, by name
#[utoipa::path(get, path = "/v1/sources", tag = "sources",
    operation_id = "sources_list",
    params(Query<Read<Page>>),
    responses((status = 200, description = "A page", body = List<api::analyses::AnalysisSource>)))]
async fn sources(
    app: App,
    caller: Caller<JOBS_READ>,
    Query(page): Query<Read<Page>>,
) -> HttpResult {
    app.list_records::<Source>(caller.tenant, None, page).await
}

/// The baselines of a source
#[utoipa::path(get, path = "/v1/sources/{name}", tag = "sources",
    operation_id = "sources_get",
    params(("name" = String, Path, description = "The source"), Query<Read<()>>, Conditions),
    responses((status = 200, description = "The source", body = api::analyses::AnalysisSource)))]
async fn source(
    app: App,
    caller: Caller<JOBS_READ>,
    path: Keyed,
    Query(read): Query<Read<()>>,
    conditions: Conditions,
) -> HttpResult {
    app.get_record::<Source>(caller.tenant, key(path)?, read.consistency, &conditions).await
}

/// Delete the baselines of a source, so that it learns anew
#[utoipa::path(delete, path = "/v1/sources/{name}", tag = "sources",
    operation_id = "sources_delete",
    params(("name" = String, Path, description = "The source"), Conditions),
    responses((status = 200, description = "They are deleted", body = DeletedRecord)))]
async fn delete_source(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed,
    conditions: Conditions,
) -> HttpResult {
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    let name = key(path)?;
    let id = RecordId::of::<Source>(name.clone());
    let mut checks = vec![(id.clone(), Check::Exists)];
    checks.extend(app.checks(caller.tenant, id, &conditions).await?);
    let records = TenantRecords { app: &app, tenant: caller.tenant };
    let _turn = records.turn(&name).await?;
    let decide = || async {
        let mut tracker = Tracker::read(records, &name, clock::now()).await?;
        tracker.forget();
        let mut transaction = Transaction { checks: checks.clone(), ..Transaction::default() };
        tracker.write(&mut transaction)?;
        Ok((transaction, ()))
    };
    let (written, ()) =
        app.commit_decision(&caller, &write, (StatusCode::OK, Cost::Free), decide).await?;
    Ok(written.respond(StatusCode::OK, &DeletedRecord { id: name.to_string(), deleted: true }))
}

/// Body of `PUT /v1/sources/{name}/settings`.
struct PutSettings(SourceSettings);

request_schemas!(PutSettings = "PutSourceSettings");

impl FromShape for PutSettings {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let silence_after_s = object.optional("silence_after_s", |seconds| {
            seconds
                .about("Seconds without data that open an incident; 0: never; absent: learned")
                .integer(0..=SILENCE_S_MAX)
        });
        let every_finding = object.optional("every_finding", |flag| {
            flag.about("Sends `analysis.finding` also for repetitions").boolean()
        });
        Some(Self(SourceSettings {
            silence_after_s,
            every_finding: every_finding.unwrap_or_default(),
        }))
    }
}

/// Replace the settings of a source, which is created if it is new
#[utoipa::path(put, path = "/v1/sources/{name}/settings", tag = "sources",
    operation_id = "sources_put_settings",
    params(("name" = String, Path, description = "The source")),
    responses((status = 200, description = "The source", body = api::analyses::AnalysisSource)))]
async fn put_settings(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed,
    body: Json<PutSettings>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let PutSettings(settings) = body.value;
    let name = key(path)?;
    let records = TenantRecords { app: &app, tenant: caller.tenant };
    let _turn = records.turn(&name).await?;
    let decide = || async {
        let now = clock::now();
        let mut tracker = Tracker::read(records, &name, now).await?;
        tracker.source.settings = settings;
        tracker.source.rewrite();
        tracker.monitor.await_data(settings, now);
        let source = Source::clone(&tracker.source);
        let mut transaction = Transaction::default();
        tracker.write(&mut transaction)?;
        Ok((transaction, source))
    };
    let (written, source) =
        app.commit_decision(&caller, &write, (StatusCode::OK, Cost::Units(0)), decide).await?;
    let shown = source.show(written.versioned()?);
    Ok(written.respond(StatusCode::OK, &shown))
}
