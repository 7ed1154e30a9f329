//! `/v1/documents`: a tenant's texts with their titles and metadata.

use actors::blobs::{BlobError, TenantBlobs};
use actors::indexes::unless_lost;
use axum::Extension;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use protocol::Digest;
use protocol::api::List;
use protocol::api::documents::StoredDocument;
use protocol::api::records::DeletedRecord;
use protocol::documents::{Change, Document, Unit, Update};
use protocol::id::DocumentId;
use protocol::jobs::Blob;
use protocol::records::RecordKey;
use search::words::fold;
use serde_json::Value;
use serde_json::value::RawValue;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::admission::storing;
use super::app::App;
use super::auth::{Caller, Idempotency, JOBS_READ, JOBS_WRITE};
use super::conditions::{Conditions, tagged};
use super::error::{Code, Problem};
use super::idempotency::IdempotentWrite;
use super::json::{BodyDigests, Json, WithStored};
use super::memory::{self, PAGE_BYTES_MAX};
use super::openapi::ProblemResponse;
use super::query::{
    Consistency, FromQuery, NoQuery, Order, PAGE_LIMIT_MAX, Page, Parameters, Query, Read, Segments,
};
use super::records::internal;
use super::replies::Once;

mod diff;
mod fields;
pub(super) mod history;
pub(super) mod redline;
mod store;

use fields::Patch;
pub(crate) use fields::title_of;
pub(super) use fields::{Create, NewText, check_title, collection, metadata, new_id, text};

const ALL: &str = "/v1/documents";
const ONE: &str = "/v1/documents/{id}";
/// The largest whole number that every reader of JSON holds exactly.
pub(super) const NUMBER_MAX: u64 = (1 << 53) - 1;
/// Pages of records that one page of a list looks through for a title.
const PAGES_SCANNED_MAX: usize = 10;
/// Most bytes of a document in a list, without its metadata.
const ROW_BYTES_MAX: usize = 2 << 10;

/// The document id in the request path.
pub(super) type Named = Result<Segments<(DocumentId,)>, Problem>;

/// The routes of documents.
pub fn routes() -> OpenApiRouter<App> {
    let own =
        OpenApiRouter::new().routes(routes!(list, create)).routes(routes!(get, patch, delete));
    own.routes(routes!(put_text)).merge(history::routes()).merge(redline::routes())
}

/// Store a document
#[utoipa::path(post, path = ALL, tag = "documents", operation_id = "documents_create",
    responses((status = 201, description = "The document", body = StoredDocument)))]
pub(super) async fn create(
    State(app): State<App>,
    caller: Caller<JOBS_WRITE>,
    _: NoQuery,
    idempotency: Idempotency,
    body: Json<Create>,
) -> Result<Response, Problem> {
    let write = caller.idempotent_write(&idempotency, body.digests);
    let is_file = body.value.is_file();
    let create = async |grant| {
        let (change, note) = match body.value.into_change(&app, &caller, grant).await {
            Ok(found) => found,
            Err(problem) => (replay_only(problem, &write)?, None),
        };
        write_one(&app, &caller, change, &write, StatusCode::CREATED, note).await
    };
    if !is_file {
        return Box::pin(create(None)).await;
    }
    let once = Once::new(&app, &caller, &idempotency, body.digests).demand(storing(1));
    Ok(tagged(once.status(StatusCode::CREATED).respond(|grant| create(Some(grant))).await?, 1))
}

/// Query of `GET /v1/documents`.
#[derive(Debug)]
struct Listing {
    collection: Option<RecordKey>,
    title: Option<String>,
    page: Page,
}

impl FromQuery for Listing {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let collection = parameters.parsed("collection", RecordKey::parse);
        let title = parameters.text("title").map(|title| folded(&title));
        parameters.about("collection", "Only documents of this collection");
        parameters.about("title", "Part of the title, in any case");
        Some(Self { collection, title, page: Page::read(parameters) })
    }
}

fn folded(title: &str) -> String {
    title.split(' ').map(fold).collect::<Vec<_>>().join(" ")
}

/// Documents of the tenant, without their texts
#[utoipa::path(get, path = ALL, tag = "documents", operation_id = "documents_list",
    params(Query<Read<Listing>>),
    responses((status = 200, body = List<StoredDocument>,
        description = "A page. A rare `title` may fill it in part, or not at all: `next_cursor` goes on")))]
async fn list(
    State(app): State<App>,
    caller: Caller<JOBS_READ>,
    Query(Read { query: Listing { collection, title, page }, consistency }): Query<Read<Listing>>,
) -> Result<Response, Problem> {
    let (cursors, scope) = (app.cursors()?, caller.tenant.to_string());
    let after = page.after(&cursors, &scope, ALL)?.and_then(|bytes| bytes.try_into().ok());
    let mut after = after.map(|bytes| DocumentId(u128::from_be_bytes(bytes)));
    let limit = if title.is_some() { PAGE_LIMIT_MAX } else { page.limit };
    let (mut found, mut served) = (Vec::new(), None);
    for _ in 0..PAGES_SCANNED_MAX {
        let mut query = store::query::<Document>(after.map(Document::record), limit, page.order);
        query.index = collection.clone().map(Document::in_collection);
        let rows = app.values::<Document>(caller.tenant, query, consistency).await?;
        (after, served) =
            (rows.values.last().filter(|_| rows.has_more).map(|last| last.id), Some(rows.served));
        let has = |document: &Document, part| {
            document.title.as_deref().is_some_and(|own| folded(own).contains(part))
        };
        found.extend(
            rows.values
                .into_iter()
                .filter(|document| title.as_ref().is_none_or(|part| has(document, part))),
        );
        if after.is_none() || found.len() >= page.limit {
            break;
        }
    }
    let mut bytes = 0;
    let fitting = found.iter().take(page.limit).take_while(|document| {
        bytes += ROW_BYTES_MAX + document.metadata.map_or(0, |blob| blob.bytes as usize);
        bytes <= PAGE_BYTES_MAX
    });
    let rows = fitting.count();
    if found.len() > rows {
        found.truncate(rows);
        after = found.last().map(|last| last.id);
    }
    let next = after.map(|id| page.next(&cursors, &scope, ALL, &id.0.to_be_bytes()));
    let _memory = memory::for_read(caller.tenant, bytes).await?;
    let blobs = app.system.blobs.of(caller.tenant);
    let mut shown = Vec::new();
    for document in found {
        // Lost metadata is `null`, so that the client can still find and delete the document.
        let metadata = unless_lost(stored_metadata(&blobs, document.metadata).await)?;
        shown.push(WithStored::new(
            StoredDocument::new(document, Value::Null),
            "metadata",
            metadata,
        ));
    }
    Ok((served.map(Extension), axum::Json(List::new(shown, next))).into_response())
}

/// The metadata of a document as it is stored.
pub(super) async fn stored_metadata(
    blobs: &TenantBlobs,
    metadata: Option<Blob>,
) -> Result<Box<RawValue>, BlobError> {
    match metadata {
        Some(blob) => blobs.json(blob).await,
        None => Ok(RawValue::from_string("{}".to_owned()).unwrap_or_default()),
    }
}

/// The content of a document that a client has named; 410 if it is lost.
pub(super) fn content_of<T>(id: DocumentId, read: Result<T, BlobError>) -> Result<T, Problem> {
    unless_lost(read)?.ok_or_else(|| Problem::content_lost(id))
}

/// The parameters that choose what is shown of a document.
#[derive(Debug, Default)]
pub(super) struct Parts {
    pub(super) text: bool,
    pub(super) version: Option<u64>,
}

impl FromQuery for Parts {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let (text, version) =
            (parameters.flag("text"), parameters.integer("version", 1..=NUMBER_MAX));
        parameters.about("text", "With the text");
        parameters.about(
            "version",
            "An earlier version of the text. Title and metadata are the current ones",
        );
        Some(Self { text, version })
    }
}

/// A [`StoredDocument`] in a response.
#[derive(serde::Serialize)]
struct Shown {
    #[serde(flatten)]
    document: WithStored<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<String>,
}

/// One document
#[utoipa::path(get, path = ONE, tag = "documents", operation_id = "documents_get",
    params(("id" = String, Path, description = "The document"), Query<Read<Parts>>, Conditions),
    responses((status = 200, description = "The document", body = StoredDocument),
        (status = 304, description = "It has an entity tag of `If-None-Match`"),
        (status = 404, response = ProblemResponse)))]
pub(super) async fn get(
    State(app): State<App>,
    caller: Caller<JOBS_READ>,
    path: Named,
    Query(Read { query: parts, consistency }): Query<Read<Parts>>,
    conditions: Conditions,
) -> Result<Response, Problem> {
    let (Segments((id,)), tenant) = (path?, caller.tenant);
    let (document, served) = app.document(tenant, id, consistency).await?;
    let metadata = stored_metadata(&app.system.blobs.of(tenant), document.metadata).await;
    let metadata = content_of(id, metadata)?;
    let mut shown = StoredDocument::new(document.clone(), Value::Null);
    let mut _memory = None;
    let version = parts.version.unwrap_or(document.version);
    if parts.text || version != document.version {
        let history::TextAt { text, written_at, memory } =
            history::text_at(&app, tenant, &document, version).await?;
        _memory = memory;
        if version != document.version {
            (shown.version, shown.updated_at) = (version, written_at.to_string());
            (shown.characters, shown.sha256) =
                (Unit::Char.count(&text) as u64, Digest::of(&text).to_string());
        }
        shown.text = parts.text.then_some(text);
    }
    // Only short fields pass through a `Value`.
    let text = shown.text.take();
    let shown = Shown { document: WithStored::new(shown, "metadata", metadata), text };
    conditions.select((Extension(served), axum::Json(shown)).into_response(), version)
}

/// Replace the text of a document
#[utoipa::path(put, path = "/v1/documents/{id}/text", tag = "documents", operation_id = "documents_put_text",
    params(("id" = String, Path, description = "The document"), Conditions),
    responses((status = 200, description = "The new version", body = StoredDocument),
        (status = 404, response = ProblemResponse)))]
async fn put_text(
    State(app): State<App>,
    caller: Caller<JOBS_WRITE>,
    path: Named,
    _: NoQuery,
    conditions: Conditions,
    idempotency: Idempotency,
    body: Json<NewText>,
) -> Result<Response, Problem> {
    let write = caller.idempotent_write(&idempotency, body.digests);
    caller.check_size(1, body.value.0.len() as u64)?;
    let fields = Update { text: Some(body.value.0), ..Update::default() };
    update(&app, &caller, path?.0.0, fields, &conditions, &write).await
}

/// Replace the title or the metadata of a document
#[utoipa::path(patch, path = ONE, tag = "documents", operation_id = "documents_update",
    params(("id" = String, Path, description = "The document"), Conditions),
    responses((status = 200, description = "The new version", body = StoredDocument),
        (status = 404, response = ProblemResponse)))]
async fn patch(
    State(app): State<App>,
    caller: Caller<JOBS_WRITE>,
    path: Named,
    _: NoQuery,
    conditions: Conditions,
    idempotency: Idempotency,
    body: Json<Patch>,
) -> Result<Response, Problem> {
    let write = caller.idempotent_write(&idempotency, body.digests);
    update(&app, &caller, path?.0.0, body.value.0, &conditions, &write).await
}

/// Delete a document with all its versions
#[utoipa::path(delete, path = ONE, tag = "documents", operation_id = "documents_delete",
    params(("id" = String, Path, description = "The document"), Conditions),
    responses((status = 200, description = "It is deleted", body = DeletedRecord),
        (status = 404, response = ProblemResponse)))]
async fn delete(
    State(app): State<App>,
    caller: Caller<JOBS_WRITE>,
    path: Named,
    _: NoQuery,
    conditions: Conditions,
    idempotency: Idempotency,
) -> Result<Response, Problem> {
    let Segments((id,)) = path?;
    remove(
        &app,
        &caller,
        id,
        &conditions,
        &idempotency,
        &DeletedRecord { id: id.to_string(), deleted: true },
    )
    .await
}

/// Deletes a document and answers with a body.
pub(super) async fn remove(
    app: &App,
    caller: &Caller<JOBS_WRITE>,
    id: DocumentId,
    conditions: &Conditions,
    idempotency: &Idempotency,
    body: &impl serde::Serialize,
) -> Result<Response, Problem> {
    let write = caller.idempotent_write(idempotency, BodyDigests::of_nothing());
    let if_version = app.required_version(caller.tenant, id, conditions).await?;
    let (written, _) = app
        .change_documents(caller, Change::Delete { id, if_version }, &write, StatusCode::OK)
        .await?;
    Ok(written.respond(StatusCode::OK, body))
}

/// All documents of a tenant, for clients that know no pages. More than 10,000 are refused.
pub(super) async fn all(app: &App, caller: &Caller<JOBS_READ>) -> Result<Vec<Document>, Problem> {
    const MAX: usize = PAGES_SCANNED_MAX * PAGE_LIMIT_MAX;
    let _memory = memory::for_read(caller.tenant, PAGE_BYTES_MAX).await?;
    let mut all: Vec<Document> = Vec::new();
    while all.len() < MAX {
        let after = all.last().map(|last| Document::record(last.id));
        let query =
            store::query::<Document>(after, PAGE_LIMIT_MAX.min(MAX - all.len()), Order::Ascending);
        let rows = app.values(caller.tenant, query, Consistency::Linearizable).await?;
        all.extend(rows.values);
        if !rows.has_more {
            return Ok(all);
        }
    }
    Err(Problem::too_large(MAX as u64, MAX as u64 + 1)
        .detail(format!("more than {MAX} documents: use {ALL}")))
}

async fn update(
    app: &App,
    caller: &Caller<JOBS_WRITE>,
    id: DocumentId,
    update: Update,
    conditions: &Conditions,
    write: &IdempotentWrite,
) -> Result<Response, Problem> {
    let if_version = app.required_version(caller.tenant, id, conditions).await?;
    let change = Change::Update { id, if_version, update };
    write_one(app, caller, change, write, StatusCode::OK, None).await
}

/// The change for a request whose file or version is missing. It names no existing document, so a repeated request
/// gets its first response and every other one 404.
fn replay_only(problem: Problem, write: &IdempotentWrite) -> Result<Change, Problem> {
    if problem.code() != Code::NotFound || write.key.is_none() {
        return Err(problem);
    }
    Ok(Change::Update { id: new_id(), if_version: None, update: Update::default() })
}

async fn write_one(
    app: &App,
    caller: &Caller<JOBS_WRITE>,
    change: Change,
    write: &IdempotentWrite,
    status: StatusCode,
    note: Option<String>,
) -> Result<Response, Problem> {
    let (written, changed) = app.change_documents(caller, change, write, status).await?;
    let document = changed.documents.into_iter().next().ok_or_else(|| internal(()))?;
    let document = StoredDocument { note, ..document };
    Ok(tagged(written.respond(status, &document), document.version))
}
