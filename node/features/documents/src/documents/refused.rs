//! `/v1/documents/refused`: the files that an import has found and could not store, so that a collection accounts for
//! each file of its folder. The client reads the files, so it also keeps this list.

use api::List;
use api::blocks::{RefusedFile, RefusedFilesChanged};
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use protocol::documents::{
    BATCH_DOCUMENTS_MAX, Denial, Document, DocumentRole, EXTERNAL_ID_CHARS_MAX, ExternalId,
};
use protocol::features::Feature;
use protocol::records::{Collection, IndexEntry, Record, RecordId, RecordKey, Write};
use protocol::versions::ProtocolRange;
use serde::{Deserialize, Serialize};
use web::app::{App, denied};
use web::auth::{Caller, DOCUMENTS_READ, DOCUMENTS_WRITE};
use web::error::{HttpResult, internal};
use web::json::{FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::portable::{Kind, is_line, require};
use web::query::{FromQuery, Page, Parameters, Query, Read};

use super::fields::{check_title, collection};

const PATH: &str = "/v1/documents/refused";
const REASON_CHARS_MAX: usize = 500;

pub(super) fn operations() -> Operations {
    Operations::new().with(handler!(list), Guards::READ).with(
        handler!(report),
        Guards::closed_by(&[Feature::Documents]).since(ProtocolRange::BLOCKS),
    )
}

/// The record of a refused file.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Refused {
    collection: Option<RecordKey>,
    external_id: String,
    reason: String,
    /// Its document would be restricted, so only admins and API keys see its name.
    is_restricted: bool,
}

impl Collection for Refused {
    const NAME: &'static str = "refused_files";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = Document::RECORDS_MAX;

    fn key(&self) -> RecordKey {
        ExternalId::record(self.collection.as_ref(), &self.external_id).key
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        let own = || self.collection.iter().map(Some);
        let for_all =
            own().chain([None]).filter(|_| !self.is_restricted).map(|within| index(within, true));
        for_all.chain(own().map(|within| index(within, false))).flatten().collect()
    }
}

/// The entry of the files of a collection or of all: of those that every user sees, or also of the others.
fn index(collection: Option<&RecordKey>, is_only_open: bool) -> Option<IndexEntry> {
    let (index, value) = match (collection, is_only_open) {
        (None, false) => return None,
        (None, true) => ("open", RecordKey::constant("all")),
        (Some(name), false) => ("in", name.clone()),
        (Some(name), true) => ("open_in", name.clone()),
    };
    Some(IndexEntry { index: RecordKey::constant(index), value })
}

pub(crate) fn portable() -> Kind {
    Kind::new(|file: &mut Refused, _| {
        require(is_line(Some(&file.external_id), EXTERNAL_ID_CHARS_MAX), "external_id")?;
        require(is_line(Some(&file.reason), REASON_CHARS_MAX), "reason")
    })
}

/// Query of the list.
#[derive(Debug)]
struct Listing {
    collection: Option<RecordKey>,
    page: Page,
}

impl FromQuery for Listing {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let collection = parameters.parsed("collection", RecordKey::parse);
        parameters.about("collection", "Only files of this collection");
        Some(Self { collection, page: Page::read(parameters) })
    }
}

/// The files that imports could not store
#[utoipa::path(get, path = PATH, tag = "documents", operation_id = "documents_refused",
    params(Query<Read<Listing>>),
    responses((status = 200, description = "A page", body = List<RefusedFile>)))]
async fn list(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    Query(Read { query, consistency }): Query<Read<Listing>>,
) -> HttpResult {
    let reader = caller.viewpoint().reader();
    let selection = (Some(Refused::NAME), index(query.collection.as_ref(), reader.is_some()));
    let is_hidden = |record: &Record| {
        let Some(reader) = &reader else { return false };
        record.value::<Refused>().is_ok_and(|file| reader.reach.closes(file.collection.as_ref()))
    };
    let page = Read { query: query.page, consistency };
    let (records, next, served) =
        app.read_page_without(caller.tenant, selection, page, Some(&is_hidden)).await?;
    let mut shown = Vec::new();
    for (_, record) in records {
        let Refused { collection, external_id, reason, .. } = record.value().map_err(internal)?;
        shown.push(RefusedFile {
            collection: collection.map(|name| name.to_string()),
            external_id,
            reason,
            created_at: record.created_at.to_string(),
        });
    }
    Ok((axum::Extension(served), axum::Json(List::new(shown, next))).into_response())
}

/// Files with the reason of their refusal, and those to take off the list.
#[derive(Debug)]
struct Report {
    collection: Option<RecordKey>,
    is_restricted: bool,
    files: Vec<(String, Option<String>)>,
}

request_schemas!(Report = "RefusedFilesReport");

impl FromShape for Report {
    const BODY_BYTES_MAX: usize = 2 << 20;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let file = |object: &mut Object<'_, '_>| {
            let external_id =
                object.required("external_id", |id| id.text(1..=EXTERNAL_ID_CHARS_MAX));
            let reason = object.optional("reason", |reason| {
                reason
                    .about("Without it, the file is taken off the list")
                    .text(1..=REASON_CHARS_MAX)
            });
            check_title(object, "external_id", external_id.as_deref());
            check_title(object, "reason", reason.as_deref());
            Some((external_id?, reason))
        };
        let collection = collection(object);
        let is_restricted = object.optional("restricted", |flag| {
            flag.about("Only admins and API keys see these files").boolean()
        });
        let files = object.required("files", |all| {
            all.excess_is_413()
                .list(1..=BATCH_DOCUMENTS_MAX, |one| one.named("ReportedFile").object(file))
        });
        Some(Self { collection, is_restricted: is_restricted.unwrap_or(false), files: files? })
    }
}

/// List files as refused, or take them off the list
#[utoipa::path(post, path = PATH, tag = "documents", operation_id = "documents_report_refused",
    responses((status = 200, description = "The list is changed", body = RefusedFilesChanged)))]
async fn report(app: App, caller: Caller<DOCUMENTS_WRITE>, body: Json<Report>) -> HttpResult {
    let request = caller.idempotent_write(body.digests);
    let Report { collection, is_restricted, files } = body.value;
    let listed = files.iter().filter(|(_, reason)| reason.is_some()).count();
    let changed = RefusedFilesChanged { listed, removed: files.len() - listed };
    let reader = caller.viewpoint().reader();
    let is_limited = reader.is_some();
    if reader.is_some_and(|it| {
        it.reach.closes(collection.as_ref())
            || it.reach.role_in(collection.as_ref()).is_some_and(|role| role < DocumentRole::Editor)
    }) {
        return Err(denied(Denial::Collection(DocumentRole::Editor)));
    }
    let mut writes = Vec::new();
    for (external_id, reason) in files {
        let key = ExternalId::record(collection.as_ref(), &external_id).key;
        // The response does not tell that a hidden entry has stayed.
        if is_limited
            && app
                .find::<Refused>(caller.tenant, key.clone())
                .await?
                .is_some_and(|(it, _)| it.is_restricted)
        {
            continue;
        }
        let collection = collection.clone();
        writes.push(match reason {
            Some(reason) => Write::put(&Refused { collection, external_id, reason, is_restricted })
                .map_err(internal)?,
            None => Write::Delete(RecordId::of::<Refused>(key)),
        });
    }
    Ok(app.transact(&caller, Vec::new(), writes, &request).await?.respond(StatusCode::OK, &changed))
}
