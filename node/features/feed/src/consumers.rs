//! `/v1/events/consumers`: the positions of readers, under names that the clients choose.

use api::List;
use api::records::{DeletedRecord, Resource, Versioned};
use protocol::TenantId;
use protocol::records::{Collection, RecordId, RecordKey};
use serde::{Deserialize, Serialize};
use web::app::App;
use web::auth::{Caller, JOBS_READ, JOBS_WRITE};
use web::conditions::Conditions;
use web::error::{HttpResult, Problem};
use web::json::{BodyDigests, FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::query::{Keyed, Page, Query, Read, key};
use web::reads;

const ONE: &str = "/v1/events/consumers/{name}";
/// The largest integer that JavaScript holds exactly.
const SEQ_MAX: u64 = (1 << 53) - 1;

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(list), Guards::READ)
        .with(handler!(get), Guards::READ)
        .with(handler!(put), Guards::WRITE)
        .with(handler!(delete), Guards::WRITE)
}

/// The stored position of a reader.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Consumer {
    name: RecordKey,
    seq: u64,
}

impl Collection for Consumer {
    const NAME: &'static str = "event_consumers";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 1_000;

    fn key(&self) -> RecordKey {
        self.name.clone()
    }
}

impl Resource for Consumer {
    type Shown = api::feed::Consumer;

    fn show(self, versioned: Versioned) -> Self::Shown {
        api::feed::Consumer { name: self.name.to_string(), seq: self.seq, versioned }
    }
}

/// The position of a reader; 0 if it has stored none.
pub(crate) async fn position_of(
    app: &App,
    tenant: TenantId,
    name: &RecordKey,
) -> Result<Option<u64>, Problem> {
    Ok(app.find::<Consumer>(tenant, name.clone()).await?.map(|(consumer, _)| consumer.seq))
}

/// Body of `PUT`.
#[derive(Debug)]
struct Put(u64);

request_schemas!(Put = "PutConsumer");

impl FromShape for Put {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let about = "The last event that the reader has handled";
        object.required("seq", |seq| seq.about(about).integer(0..=SEQ_MAX)).map(Self)
    }
}

/// Store the position of a reader
#[utoipa::path(put, path = ONE, tag = "consumers", operation_id = "consumers_put",
    params(("name" = String, Path, description = "The reader"), Conditions),
    responses((status = 200, description = "The position", body = api::feed::Consumer)))]
async fn put(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed,
    conditions: Conditions,
    body: Json<Put>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let consumer = Consumer { name: key(path)?, seq: body.value.0 };
    let ends = reads::feed_ends(app.map()?.shard_of(caller.tenant), vec![caller.tenant]);
    let last = app.fetch(ends).await?.value.pop().unwrap_or(0);
    if consumer.seq > last {
        return Err(Problem::invalid("/seq", format!("must be at most {last}, the newest event")));
    }
    app.put_record(&caller, consumer, &conditions, &write).await
}

/// The positions of all readers, by name
#[utoipa::path(get, path = "/v1/events/consumers", tag = "consumers", operation_id = "consumers_list",
    params(Query<Read<Page>>),
    responses((status = 200, description = "A page", body = List<api::feed::Consumer>)))]
async fn list(app: App, caller: Caller<JOBS_READ>, Query(page): Query<Read<Page>>) -> HttpResult {
    app.list_records::<Consumer>(caller.tenant, None, page).await
}

/// The position of a reader
#[utoipa::path(get, path = ONE, tag = "consumers", operation_id = "consumers_get",
    params(("name" = String, Path, description = "The reader"), Query<Read<()>>, Conditions),
    responses((status = 200, description = "The position", body = api::feed::Consumer)))]
async fn get(
    app: App,
    caller: Caller<JOBS_READ>,
    path: Keyed,
    Query(read): Query<Read<()>>,
    conditions: Conditions,
) -> HttpResult {
    app.get_record::<Consumer>(caller.tenant, key(path)?, read.consistency, &conditions).await
}

/// Delete the position of a reader
#[utoipa::path(delete, path = ONE, tag = "consumers", operation_id = "consumers_delete",
    params(("name" = String, Path, description = "The reader"), Conditions),
    responses((status = 200, description = "It is deleted", body = DeletedRecord)))]
async fn delete(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed,
    conditions: Conditions,
) -> HttpResult {
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    app.delete_record(&caller, RecordId::of::<Consumer>(key(path)?), &conditions, &write).await
}
