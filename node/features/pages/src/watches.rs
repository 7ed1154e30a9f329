//! `/v1/watches`: pages whose main text is compared at an interval.

use api::List;
use api::records::DeletedRecord;
use axum::http::StatusCode;
use fetch::outbound;
use jobs::recurring::Recurring;
use protocol::features::Feature;
use protocol::id::WatchId;
use protocol::records::RecordKey;
use web::app::{App, CommittedWrite};
use web::auth::{Caller, JOBS_READ, JOBS_WRITE};
use web::conditions::Conditions;
use web::error::{HttpResult, Problem};
use web::idempotency::IdempotentWrite;
use web::json::{BodyDigests, Empty, FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::optimistic::Cost;
use web::portable::{Kind, require};
use web::query::{Keyed, Page, Query, Read, key};
use web::{boxed, closed};

mod check;
mod difference;
mod segments;

pub use check::Watch;

/// The seconds between two checks.
pub const EVERY_S: std::ops::RangeInclusive<u64> = 60..=366 * 86_400;

/// A watch as it is stored.
pub type Stored = Recurring<Watch>;

pub fn operations() -> Operations {
    Operations::new()
        .with(handler!(create), Guards::closed_by(&[Feature::Extract]))
        .with(handler!(list), Guards::READ)
        .with(handler!(get), Guards::READ)
        .with(handler!(delete), Guards::WRITE)
        .with(handler!(events), Guards::READ)
        .with(handler!(pause), Guards::WRITE)
        .with(handler!(resume), Guards::closed_by(&[Feature::Extract]))
}

request_schemas!(Watch = "CreateWatch");

impl FromShape for Watch {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let url = object.required("url", |url| {
            url.example("https://site.example/terms").parsed(outbound::parse_url)
        });
        let every_s = object.required("every_s", |s| s.integer(EVERY_S));
        let callback_url = object.optional("callback_url", |url| {
            let url = url.about("Gets a signed message for each change");
            url.example("https://receiver.example/pages").parsed(outbound::parse_url)
        });
        let threshold = object.optional("threshold", |share| {
            share.about("Least share of changed words; any change if absent").number(0.0..=1.0)
        });
        let callback_url = callback_url.map(String::from);
        Some(Self::new(url?.into(), every_s?, callback_url, threshold.unwrap_or_default()))
    }
}

impl Watch {
    /// A watch before its first check. `threshold` is a share of the words, 0 to 1.
    #[must_use]
    pub fn new(url: String, every_s: u64, callback_url: Option<String>, threshold: f64) -> Self {
        Self { url, every_s, callback_url, threshold, progress: check::Progress::default() }
    }
}

/// A watch moves without the text of its page, and arrives paused.
pub(crate) fn portable() -> Kind {
    let kind = Kind::new(|stored: &mut Stored, import| {
        require(WatchId::parse(stored.id.as_str()).is_ok(), "id")?;
        stored.reset_for_import();
        let Watch { url, every_s, callback_url, threshold, progress } = &mut stored.routine;
        *progress = check::Progress::default();
        require(EVERY_S.contains(every_s), "every_s")?;
        require((0.0..=1.0).contains(threshold), "threshold")?;
        callback_url.iter().chain([&*url]).try_for_each(|url| import.calls(url))
    });
    kind.cleaned(|stored: &mut Stored| stored.routine.progress = check::Progress::default())
}

/// Watch a page; the first check runs at once
#[utoipa::path(post, path = "/v1/watches", tag = "watches",
    operation_id = "watches_create",
    responses((status = 201, description = "The watch", body = api::watches::Watch)))]
async fn create(app: App, caller: Caller<JOBS_WRITE>, body: Json<Watch>) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let (written, shown) = add(&app, &caller, &write, body.value, "/callback_url").await?;
    Ok(written.respond(StatusCode::CREATED, &shown))
}

/// Stores a new watch, unless one of its URLs may not be called. `callback_pointer` is a place in the request.
#[boxed]
pub async fn add(
    app: &App,
    caller: &Caller<JOBS_WRITE>,
    write: &IdempotentWrite,
    watch: Watch,
    callback_pointer: &'static str,
) -> Result<(CommittedWrite, api::watches::Watch), Problem> {
    closed::check(caller.key(), watch.needs())?;
    app.check_url("/url", &watch.url).await?;
    if let Some(url) = &watch.callback_url {
        app.check_url(callback_pointer, url).await?;
    }
    let callback_secret = app.callback_secret(caller.tenant, watch.callback_url.as_deref())?;
    let id = RecordKey::of_id(WatchId(base::clock::new_id().as_u128()));
    let (written, shown) = Stored::create(app, caller, write, id, watch).await?;
    Ok((written, api::watches::Watch { callback_secret, ..shown }))
}

/// Watches of the tenant
#[utoipa::path(get, path = "/v1/watches", tag = "watches",
    operation_id = "watches_list",
    params(Query<Read<Page>>),
    responses((status = 200, description = "A page", body = List<api::watches::Watch>)))]
async fn list(app: App, caller: Caller<JOBS_READ>, Query(page): Query<Read<Page>>) -> HttpResult {
    app.list_records::<Stored>(caller.tenant, None, page).await
}

/// One watch
#[utoipa::path(get, path = "/v1/watches/{id}", tag = "watches",
    operation_id = "watches_get",
    params(("id" = String, Path, description = "The watch"), Query<Read<()>>, Conditions),
    responses((status = 200, description = "The watch", body = api::watches::Watch)))]
async fn get(
    app: App,
    caller: Caller<JOBS_READ>,
    path: Keyed,
    Query(read): Query<Read<()>>,
    conditions: Conditions,
) -> HttpResult {
    app.get_record::<Stored>(caller.tenant, key(path)?, read.consistency, &conditions).await
}

/// Delete a watch and its events
#[utoipa::path(delete, path = "/v1/watches/{id}", tag = "watches",
    operation_id = "watches_delete",
    params(("id" = String, Path, description = "The watch"), Conditions),
    responses((status = 200, description = "It is deleted", body = DeletedRecord)))]
async fn delete(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed,
    conditions: Conditions,
) -> HttpResult {
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    Stored::delete(&app, &caller, key(path)?, &conditions, &write).await
}

/// The last 100 events of a watch
#[utoipa::path(get, path = "/v1/watches/{id}/events", tag = "watches",
    operation_id = "watches_events",
    params(("id" = String, Path, description = "The watch"), Query<Read<Page>>),
    responses((status = 200, description = "A page", body = List<api::watches::WatchEvent>)))]
async fn events(
    app: App,
    caller: Caller<JOBS_READ>,
    path: Keyed,
    Query(page): Query<Read<Page>>,
) -> HttpResult {
    Stored::history(&app, caller.tenant, key(path)?, page).await
}

/// Pause a watch
#[utoipa::path(post, path = "/v1/watches/{id}/pause", tag = "watches",
    operation_id = "watches_pause",
    params(("id" = String, Path, description = "The watch")),
    responses((status = 200, description = "It is paused", body = api::watches::Watch)))]
async fn pause(app: App, caller: Caller<JOBS_WRITE>, path: Keyed, body: Json<Empty>) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    app.change_record(&caller, key(path)?, &write, Cost::Free, Stored::pause).await
}

/// Resume a watch; from now on it counts for the key of this request
#[utoipa::path(post, path = "/v1/watches/{id}/resume", tag = "watches",
    operation_id = "watches_resume",
    params(("id" = String, Path, description = "The watch")),
    responses((status = 200, description = "It is active", body = api::watches::Watch)))]
async fn resume(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed,
    body: Json<Empty>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    app.change_record(&caller, key(path)?, &write, Cost::Units(0), |watch: &mut Stored| {
        watch.resume(&caller)
    })
    .await
}
