//! `/v1/documents`: a tenant's texts with their titles and metadata.

use actors::indexes::unless_lost;
use api::documents::StoredDocument;
use api::records::DeletedRecord;
use axum::Extension;
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use blobs::{BlobError, TenantBlobs};
use protocol::Digest;
use protocol::documents::{Change, Unit, Update};
use protocol::features::Feature;
use protocol::id::DocumentId;
use protocol::jobs::Blob;
use serde_json::Value;
use serde_json::value::RawValue;
use web::app::App;
use web::auth::{Caller, DOCUMENTS_READ, DOCUMENTS_WRITE};
use web::boxed;
use web::conditions::Conditions;
use web::error::{HttpResult, Problem};
use web::grants::Viewpoint;
use web::json::{BodyDigests, Json, WithStored};
use web::operations::{Guards, Operations, handler};
use web::query::{Consistency, FromQuery, Parameters, Query, Read, Segments, key};

mod access;
mod batch;
pub(crate) mod blocks;
mod diff;
mod export;
mod fields;
mod granted;
pub mod history;
mod lineage;
mod list;
mod markup;
pub(crate) mod moves;
pub(crate) mod ocr;
pub mod old_ids;
pub(crate) mod portable;
pub mod redline;
pub(crate) mod refused;
mod store;
mod write;

pub(crate) use access::SentMails;
pub use access::{PutAccess, show_access};
use fields::{Content, Patch, PutText, check_unconditional};
pub use fields::{Create, NewText, check_title, metadata, new_id, text};
pub use granted::{Commenter, Granted, Redliner};
pub use list::all;
pub use portable::check_access;
pub use store::{
    change_as_system, change_documents, required_version, store_batch, stored_document,
};
use write::Request;

const ALL: &str = "/v1/documents";
const ONE: &str = "/v1/documents/{id}";
/// The largest whole number that every reader of JSON holds exactly.
pub const NUMBER_MAX: u64 = (1 << 53) - 1;

/// The document id in the request path.
pub type Named = Result<Segments<(DocumentId,)>, Problem>;

/// The routes of documents.
pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(list::list), Guards::READ)
        .with(handler!(list::collections), Guards::READ)
        .with(handler!(create), Guards::closed_by(&[Feature::Documents]))
        .with(handler!(get), Guards::READ)
        .with(handler!(patch), Guards::closed_by(&[Feature::Documents]))
        .with(handler!(delete), Guards::WRITE)
        .with(handler!(put_text), Guards::closed_by(&[Feature::Documents]))
        .merge(access::operations())
        .merge(history::operations())
        .merge(export::operations())
        .merge(redline::operations())
        .merge(markup::operations())
        .merge(batch::operations())
        .merge(lineage::operations())
        .merge(blocks::operations())
        .merge(refused::operations())
}

/// Store a document
#[utoipa::path(post, path = ALL, tag = "documents", operation_id = "documents_create",
    responses((status = 201, description = "The document", body = StoredDocument),
        (status = 200, description = "The `external_id` exists: its next version, or the same if nothing differs",
            body = StoredDocument)))]
async fn create(
    app: App,
    caller: Caller<DOCUMENTS_WRITE>,
    headers: HeaderMap,
    body: Json<Create>,
) -> HttpResult {
    store_new(&app, &caller, &headers, body).await
}

/// Stores a new document, from a text or from an uploaded file.
#[boxed]
pub async fn store_new(
    app: &App,
    caller: &Caller<DOCUMENTS_WRITE>,
    headers: &HeaderMap,
    body: Json<Create>,
) -> HttpResult {
    check_unconditional(headers, [&body.value.document])?;
    let status = StatusCode::CREATED;
    let request = Request { app, caller, body: body.digests, status };
    let is_file = body.value.content.is_file();
    let change = async |grant| {
        let (change, account) = body.value.into_change(app, caller, grant).await?;
        Ok((change, Some(account)))
    };
    if is_file {
        return request.commit_file(|grant| change(Some(grant))).await;
    }
    request.commit(change(None).await).await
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
pub struct Parts {
    /// The old id by which the client of a facade has named the document.
    pub shown_id: Option<String>,
    pub text: bool,
    pub version: Option<u64>,
}

impl FromQuery for Parts {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let text = parameters.flag("text");
        let version = parameters.integer("version", 1..=NUMBER_MAX);
        parameters.about("text", "With the text");
        parameters.about(
            "version",
            "An earlier version of the text. Title and metadata are the current ones",
        );
        Some(Self { shown_id: None, text, version })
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
    responses((status = 200, description = "The document", body = StoredDocument)))]
async fn get(
    app: App,
    Granted(caller): Granted<DOCUMENTS_READ>,
    path: Named,
    Query(Read { query: parts, consistency }): Query<Read<Parts>>,
    conditions: Conditions,
) -> HttpResult {
    let Segments((id,)) = path?;
    read(&app, &caller.viewpoint(), id, &parts, consistency, &conditions).await
}

/// The response with one document.
#[boxed]
pub async fn read(
    app: &App,
    viewpoint: &Viewpoint,
    id: DocumentId,
    parts: &Parts,
    consistency: Consistency,
    conditions: &Conditions,
) -> HttpResult {
    let tenant = viewpoint.tenant;
    let (document, served) = stored_document(app, viewpoint, id, consistency).await?;
    let metadata = stored_metadata(&app.system.blobs.of(tenant), document.metadata).await;
    let metadata = content_of(id, metadata)?;
    let mut shown = StoredDocument::seen_by(viewpoint.user(), document.clone(), Value::Null);
    shown.id = parts.shown_id.clone().unwrap_or(shown.id);
    let mut _memory = None;
    let version = parts.version.unwrap_or(document.version);
    if parts.text || version != document.version {
        let history::TextAt { text, written_at, memory, .. } =
            history::text_at(app, tenant, &document, version).await?;
        _memory = memory;
        if version != document.version {
            shown.version = version;
            shown.updated_at = written_at.to_string();
            shown.characters = Unit::Char.count(&text) as u64;
            shown.sha256 = Digest::of(&text).to_string();
        }
        shown.text = parts.text.then_some(text);
    }
    // Only short fields pass through a `Value`.
    let text = shown.text.take();
    let shown = Shown { document: WithStored::new(shown, "metadata", metadata), text };
    let response =
        conditions.select((Extension(served), axum::Json(shown)).into_response(), version)?;
    if response.status() == StatusCode::OK {
        viewpoint.record_read(app, &document, consistency).await?;
    }
    Ok(response)
}

/// Replace the text of a document, by a text or an uploaded file
#[utoipa::path(put, path = "/v1/documents/{id}/text", tag = "documents", operation_id = "documents_put_text",
    params(("id" = String, Path, description = "The document"), Conditions),
    responses((status = 200, description = "The new version", body = StoredDocument)))]
async fn put_text(
    app: App,
    Granted(caller): Granted<DOCUMENTS_WRITE>,
    path: Named,
    conditions: Conditions,
    body: Json<PutText>,
) -> HttpResult {
    let id = key(path)?;
    let request = Request::update(&app, &caller, body.digests);
    let is_file = body.value.is_file();
    let change = async |grant| {
        let Content { text, origin, mut account, .. } =
            body.value.read(&app, &caller, grant).await?;
        if let Some((grant, file)) =
            grant.zip(origin.file.as_ref().filter(|it| !it.is_other_format))
        {
            // A text that is lost or too long to compare can still be replaced.
            let note = markup::rounds::untracked_note(&app, &caller, grant, id, file).await;
            let note = note.unwrap_or_else(|_| {
                Some("the file was not checked for untracked edits".to_owned())
            });
            account.note =
                account.note.into_iter().chain(note).reduce(|all, next| format!("{all}; {next}"));
        }
        let if_version = required_version(&app, &caller, id, &conditions).await?;
        let update = Update { text: Some(text), origin, ..Update::default() };
        Ok((Change::Update { id, if_version, update }, is_file.then_some(account)))
    };
    if is_file {
        return request.commit_file(|grant| change(Some(grant))).await;
    }
    request.commit(change(None).await).await
}

/// Replace the title, the metadata, the external id or the collection of a document
#[utoipa::path(patch, path = ONE, tag = "documents", operation_id = "documents_update",
    params(("id" = String, Path, description = "The document"), Conditions),
    responses((status = 200, description = "The new version", body = StoredDocument)))]
async fn patch(
    app: App,
    Granted(caller): Granted<DOCUMENTS_WRITE>,
    path: Named,
    conditions: Conditions,
    body: Json<Patch>,
) -> HttpResult {
    let id = key(path)?;
    let if_version = required_version(&app, &caller, id, &conditions).await?;
    let destination = body.value.0.destination.as_ref().map(|it| it.collection.clone());
    let change = Change::Update { id, if_version, update: body.value.0 };
    let response = Request::update(&app, &caller, body.digests).commit(Ok((change, None))).await?;
    if let Some(collection) = destination {
        Box::pin(moves::journal(&app, caller.tenant, id, collection)).await;
    }
    Ok(response)
}

/// Delete a document with all its versions
#[utoipa::path(delete, path = ONE, tag = "documents", operation_id = "documents_delete",
    params(("id" = String, Path, description = "The document"), Conditions),
    responses((status = 200, description = "It is deleted", body = DeletedRecord)))]
async fn delete(
    app: App,
    Granted(caller): Granted<DOCUMENTS_WRITE>,
    path: Named,
    conditions: Conditions,
) -> HttpResult {
    let Segments((id,)) = path?;
    let body = DeletedRecord { id: id.to_string(), deleted: true };
    remove(&app, &caller, id, &conditions, &body).await
}

/// Deletes a document and answers with a body.
pub async fn remove(
    app: &App,
    caller: &Caller<DOCUMENTS_WRITE>,
    id: DocumentId,
    conditions: &Conditions,
    body: &impl serde::Serialize,
) -> HttpResult {
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    let if_version = required_version(app, caller, id, conditions).await?;
    let (written, _) =
        change_documents(app, caller, Change::Delete { id, if_version }, &write, StatusCode::OK)
            .await?;
    Ok(written.respond(StatusCode::OK, body))
}
