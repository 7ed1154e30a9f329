//! `/v1/datasets`: the catalogue of a tenant's data sets, with the jobs that scanned them and their status.

use api::List;
use api::records::{DeletedRecord, Resource, Versioned};
use protocol::jobs::Blob;
use protocol::records::timers::Timer;
use protocol::records::{Collection, IndexEntry, RecordId, RecordKey};
use protocol::{JobId, Time};
use serde::{Deserialize, Serialize};
use web::app::App;
use web::auth::{Caller, JOBS_READ, JOBS_WRITE};
use web::conditions::Conditions;
use web::error::HttpResult;
use web::json::fields::future;
use web::json::{BodyDigests, FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::portable::{Kind, is_short, require};
use web::query::{FromQuery, Keyed, Page, Parameters, Query, Read, Segments};

const ONE: &str = "/v1/datasets/{name}";
const STATUSES: [(&str, &str); 3] =
    [("draft", "draft"), ("approved", "approved"), ("rejected", "rejected")];
const DESCRIPTION_CHARS_MAX: usize = 2_000;
const JOBS_MAX: usize = 1_000;
/// The end of the year 9999, which is the last time that a request can name.
const LAST_TIME: Time = Time(253_402_300_799_999);

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(list), Guards::READ)
        .with(handler!(get), Guards::READ)
        .with(handler!(put), Guards::WRITE)
        .with(handler!(delete), Guards::WRITE)
}

/// A data set as it is stored.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Dataset {
    name: RecordKey,
    status: RecordKey,
    description: String,
    jobs: Vec<String>,
    expires_at: Option<Time>,
}

impl Collection for Dataset {
    const NAME: &'static str = "datasets";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 10_000;

    fn key(&self) -> RecordKey {
        self.name.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        vec![by_status(self.status.clone())]
    }

    fn blobs(&self) -> Vec<Blob> {
        Vec::new()
    }

    fn timer(&self) -> Option<Timer> {
        self.expires_at.map(|at| RecordId::of::<Self>(self.key()).expiry(at))
    }
}

pub(crate) fn portable() -> Kind {
    Kind::new(|set: &mut Dataset, _| {
        require(STATUSES.iter().any(|(name, _)| *name == set.status.as_str()), "status")?;
        require(is_short(Some(&set.description), DESCRIPTION_CHARS_MAX), "description")?;
        let are_jobs = set.jobs.iter().all(|job| JobId::parse(job).is_ok());
        require(are_jobs && set.jobs.len() <= JOBS_MAX, "jobs")?;
        require(set.expires_at.is_none_or(|at| at <= LAST_TIME), "expires_at")
    })
}

fn by_status(value: RecordKey) -> IndexEntry {
    IndexEntry { index: RecordKey::constant("status"), value }
}

impl Resource for Dataset {
    type Shown = api::datasets::Dataset;

    fn show(self, versioned: Versioned) -> api::datasets::Dataset {
        let Self { name, status, description, jobs, expires_at } = self;
        let name = name.to_string();
        let status = status.to_string();
        let expires_at = expires_at.map(|at| at.to_string());
        api::datasets::Dataset { name, status, description, jobs, expires_at, versioned }
    }
}

request_schemas!(Dataset = "PutDataset");

/// The body of `PUT`; the name comes from the path.
impl FromShape for Dataset {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let status =
            object.optional("status", |status| status.about("`draft` if absent").one_of(&STATUSES));
        let description =
            object.optional("description", |text| text.text(0..=DESCRIPTION_CHARS_MAX));
        let jobs =
            object.optional("jobs", |jobs| jobs.list(0..=JOBS_MAX, |job| job.parsed(JobId::parse)));
        let expires_at = object
            .optional("expires_at", |at| at.about("When the entry is deleted").parsed(future));
        Some(Self {
            name: RecordKey::default(),
            status: RecordKey::constant(status.unwrap_or("draft")),
            description: description.unwrap_or_default(),
            jobs: jobs.iter().flatten().map(JobId::to_string).collect(),
            expires_at,
        })
    }
}

/// Query of the list.
#[derive(Debug)]
struct Listing(Option<IndexEntry>, Page);

impl FromQuery for Listing {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let status = parameters.one_of("status", &STATUSES).map(RecordKey::constant);
        let page = Page::read(parameters);
        parameters.about("status", "Only data sets with this status");
        parameters.about("order", "By name: `asc`, the default, or `desc`");
        Some(Self(status.map(by_status), page))
    }
}

/// Data sets of the tenant, by name
#[utoipa::path(get, path = "/v1/datasets", tag = "datasets",
    operation_id = "datasets_list",
    params(Query<Read<Listing>>),
    responses((status = 200, description = "A page", body = List<api::datasets::Dataset>)))]
async fn list(
    app: App,
    caller: Caller<JOBS_READ>,
    Query(Read { query: Listing(index, query), consistency }): Query<Read<Listing>>,
) -> HttpResult {
    app.list_records::<Dataset>(caller.tenant, index, Read { query, consistency }).await
}

/// One data set
#[utoipa::path(get, path = ONE, tag = "datasets",
    operation_id = "datasets_get",
    params(("name" = String, Path, description = "The data set"), Query<Read<()>>, Conditions),
    responses((status = 200, description = "The data set", body = api::datasets::Dataset)))]
async fn get(
    app: App,
    caller: Caller<JOBS_READ>,
    path: Keyed,
    Query(Read { query: (), consistency }): Query<Read<()>>,
    conditions: Conditions,
) -> HttpResult {
    let Segments((name,)) = path?;
    app.get_record::<Dataset>(caller.tenant, name, consistency, &conditions).await
}

/// Create or replace a data set
#[utoipa::path(put, path = ONE, tag = "datasets",
    operation_id = "datasets_put",
    params(("name" = String, Path, description = "The data set; at most 200 bytes"), Conditions),
    responses((status = 200, description = "The data set as it is now", body = api::datasets::Dataset)))]
async fn put(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed,
    conditions: Conditions,
    body: Json<Dataset>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let Segments((name,)) = path?;
    app.put_record(&caller, Dataset { name, ..body.value }, &conditions, &write).await
}

/// Delete a data set; its jobs stay
#[utoipa::path(delete, path = ONE, tag = "datasets",
    operation_id = "datasets_delete",
    params(("name" = String, Path, description = "The data set"), Conditions),
    responses((status = 200, description = "It is deleted", body = DeletedRecord)))]
async fn delete(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed,
    conditions: Conditions,
) -> HttpResult {
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    let Segments((name,)) = path?;
    app.delete_record(&caller, RecordId::of::<Dataset>(name), &conditions, &write).await
}
