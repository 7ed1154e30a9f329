//! The facade `/redline` for clients of the Document Redlining API. As there, each change of a document refers to the
//! result of the one before. Unlike there, a missing target or a bad range is no success and makes no version.

use std::collections::BTreeMap;

use api::List;
use api::documents::{DocumentVersion, RedlineResult, StoredDocument};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Redirect;
use documents::redline::{self as native, Asked, DOCUMENTS_MAX};
use documents::search::metering;
use documents::search::occurrences::Find;
use documents::{
    Create, Granted, NUMBER_MAX, NewText, Parts, Redliner, change_documents, old_ids,
    required_version,
};
use protocol::documents::{Base, Change, Document, OnRefusal, Place, Redline, Remark, Unit};
use protocol::features::Feature;
use protocol::id::DocumentId;
use serde_json::{Value, json};
use web::app::{App, CommittedWrite};
use web::auth::{Caller, DOCUMENTS_READ, DOCUMENTS_WRITE};
use web::conditions::{Conditions, differs, tagged};
use web::error::{Code, HttpResult, Problem, internal};
use web::json::{BodyDigests, FromShape, Item, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::query::{
    Consistency, FromQuery, Keyed, NoQuery, PAGE_LIMIT_MAX, Page, Parameters, Query, Read,
    Segments, key,
};

const ALL: &str = "/redline/documents";
const ONE: &str = "/redline/documents/{id}";
const OFFSET_MAX: u64 = 5_000;

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(root), Guards::OPEN.at_every_version())
        .undescribed(
            "/redline/docs",
            axum::routing::get(async || Redirect::temporary("/docs/")),
            Guards::OPEN,
        )
        .with(handler!(list), Guards::READ)
        .with(handler!(create), Guards::closed_by(&[Feature::Documents]))
        .with(handler!(get), Guards::READ)
        .with(handler!(change), Guards::closed_by(&[Feature::Documents]))
        .with(handler!(delete), Guards::WRITE)
        .with(handler!(append), Guards::closed_by(&[Feature::Documents]))
        .with(handler!(changes), Guards::READ)
        .with(handler!(by_range), Guards::closed_by(&[Feature::Documents]))
        .with(handler!(by_target), Guards::closed_by(&[Feature::Documents]))
        .with(handler!(search_all), Guards::READ)
        .with(handler!(search_one), Guards::READ)
}

request_schemas!(
    Ranges = "RedlineByRange",
    Targets = "RedlineByTarget",
    Changes = "RedlineChanges"
);

/// Body with replacements in several documents, located by their offsets.
#[derive(Debug)]
struct Ranges(Vec<Redline>);
/// Body with replacements in several documents, located by the text to replace.
#[derive(Debug)]
struct Targets(Vec<Redline>);
/// Body with the replacements in one document.
#[derive(Debug)]
struct Changes(Vec<Asked>);

impl FromShape for Ranges {
    const BODY_BYTES_MAX: usize = native::BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        batch(object, |object| object.required("range", signed_range)).map(Self)
    }
}

impl FromShape for Targets {
    const BODY_BYTES_MAX: usize = native::BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        batch(object, |object| native::target(object, "target_text").map(Place::Target)).map(Self)
    }
}

impl FromShape for Changes {
    const BODY_BYTES_MAX: usize = native::BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let change = |object: &mut Object<'_, '_>| {
            object.optional("operation", |name| name.one_of(&[("replace", ())]));
            let place = native::place(object);
            let text = object.optional("text", documents::text);
            let replacement = object.optional("replacement", documents::text).xor(text);
            Some((place.filter(|_| replacement.is_some()), replacement.unwrap_or_default()))
        };
        object
            .required("changes", |all| all.list(1..=DOCUMENTS_MAX, |one| one.object(change)))
            .map(Self)
    }
}

/// Reads a range of a batch. A negative offset becomes one beyond every text, so that only its document is skipped.
fn signed_range(item: Item<'_, '_>) -> Option<Place> {
    const MAX: i64 = NUMBER_MAX as i64;
    item.named("RedlineSignedRange").object(|object| {
        let [start, end] = ["start", "end"].map(|name| {
            let offset = object.required(name, |at| at.integer(-MAX..=MAX))?;
            Some(usize::try_from(offset).unwrap_or(NUMBER_MAX as usize))
        });
        Some(Place::Range(start?..end?))
    })
}

/// Reads one change for each item, and joins those of the same document.
fn batch(
    object: &mut Object<'_, '_>,
    place: fn(&mut Object<'_, '_>) -> Option<Place>,
) -> Option<Vec<Redline>> {
    let item = |object: &mut Object<'_, '_>| {
        let id = object.required("document_id", native::id);
        let text = object.required("replacement", documents::text);
        id.zip(place(object).zip(text))
    };
    let mut all: Vec<Redline> = Vec::new();
    for (id, change) in
        object.required("documents", |all| all.list(0..=DOCUMENTS_MAX, |one| one.object(item)))?
    {
        join(&mut all, id, vec![change]);
    }
    Some(all)
}

fn join(all: &mut Vec<Redline>, id: String, changes: Vec<(Place, String)>) {
    match all.iter_mut().find(|known| known.id == id) {
        Some(known) => known.changes.extend(changes),
        None => all.push(Redline { id, if_version: None, changes }),
    }
}

/// Redlining: the name of the service
#[utoipa::path(get, path = "/redline/", tag = "operations", operation_id = "operations_redline_root",
    responses((status = 200, description = "`message`, `version` and `docs`", body = Value)))]
async fn root(_: NoQuery) -> axum::Json<Value> {
    let version = env!("CARGO_PKG_VERSION");
    axum::Json(json!({"message": "Document Redlining API", "version": version, "docs": "/docs/"}))
}

/// Redlining: store a document
#[utoipa::path(post, path = ALL, tag = "facades", operation_id = "redline_create",
    responses((status = 201, description = "The document", body = StoredDocument)))]
async fn create(
    app: App,
    caller: Caller<DOCUMENTS_WRITE>,
    headers: HeaderMap,
    body: Json<Create>,
) -> HttpResult {
    documents::store_new(&app, &caller, &headers, body).await
}

/// Redlining: the ids of all documents
#[utoipa::path(get, path = ALL, tag = "facades", operation_id = "redline_list",
    responses((status = 200, description = "At most 10,000 ids", body = Vec<String>)))]
async fn list(app: App, caller: Caller<DOCUMENTS_READ>) -> Result<axum::Json<Value>, Problem> {
    let all = documents::all(&app, &caller).await?;
    Ok(axum::Json(all.iter().map(old_ids::listed).collect()))
}

/// Redlining: a document with its text
#[utoipa::path(get, path = ONE, tag = "facades", operation_id = "redline_get",
    params(("id" = String, Path, description = "The document")),
    responses((status = 200, description = "The document", body = StoredDocument)))]
async fn get(
    app: App,
    Granted(caller): Granted<DOCUMENTS_READ>,
    path: Keyed<String>,
) -> HttpResult {
    let name = key(path)?;
    let id = old_ids::resolve(&app, &caller, &name).await?;
    let parts = Parts { shown_id: Some(name), text: true, version: None };
    let consistency = Consistency::Linearizable;
    let viewpoint = caller.viewpoint();
    documents::read(&app, &viewpoint, id, &parts, consistency, &Conditions::default()).await
}

/// Redlining: delete a document
#[utoipa::path(delete, path = ONE, tag = "facades", operation_id = "redline_delete",
    params(("id" = String, Path, description = "The document"), Conditions),
    responses((status = 200, description = "`message`", body = Value)))]
async fn delete(
    app: App,
    Granted(caller): Granted<DOCUMENTS_WRITE>,
    path: Keyed<String>,
    conditions: Conditions,
) -> HttpResult {
    let name = key(path)?;
    let body = json!({"message": format!("Document {name} deleted successfully")});
    let Some(id) = old_ids::find(&app, &caller, &name).await? else {
        // An old id ends with its document, and a repeated request still gets the first response.
        let write = caller.idempotent_write(BodyDigests::of_nothing());
        let first = app.replay_or(Problem::not_found(), caller.tenant, &write).await?;
        return Ok(first.respond(StatusCode::OK, &body));
    };
    documents::remove(&app, &caller, id, &conditions, &body).await
}

/// Redlining: the log of changes of a document
#[utoipa::path(get, path = "/redline/documents/{id}/changes", tag = "facades", operation_id = "redline_changes",
    params(("id" = String, Path, description = "The document"), Query<Read<Page>>),
    responses((status = 200, description = "A page", body = List<DocumentVersion>)))]
async fn changes(
    app: App,
    Granted(caller): Granted<DOCUMENTS_READ>,
    path: Keyed<String>,
    Query(read): Query<Read<Page>>,
) -> HttpResult {
    let id = old_ids::resolve(&app, &caller, &key(path)?).await?;
    documents::history::version_page(&app, &caller, Ok(Segments((id,))), read).await
}

/// Redlining: append a text to a document
#[utoipa::path(patch, path = "/redline/documents/{id}/append", tag = "facades", operation_id = "redline_append",
    params(("id" = String, Path, description = "The document"), Conditions),
    responses((status = 200, description = "`id`, `version`, `etag`, `message`", body = Value)))]
async fn append(
    app: App,
    Granted(caller): Granted<DOCUMENTS_WRITE>,
    path: Keyed<String>,
    conditions: Conditions,
    body: Json<NewText>,
) -> HttpResult {
    let call = Call { app, caller, body: body.digests };
    call.one(path, &conditions, vec![(Place::End, body.value.0)], "Text appended successfully")
        .await
}

/// Redlining: apply all changes to a document, or none
#[utoipa::path(patch, path = ONE, tag = "facades", operation_id = "redline_change",
    params(("id" = String, Path, description = "The document"), Conditions),
    responses((status = 200, description = "`id`, `version`, `etag`, `message`", body = Value)))]
async fn change(
    app: App,
    Granted(caller): Granted<DOCUMENTS_WRITE>,
    path: Keyed<String>,
    conditions: Conditions,
    body: Json<Changes>,
) -> HttpResult {
    let call = Call { app, caller, body: body.digests };
    call.one(path, &conditions, native::placed(body.value.0, "")?, "Changes applied").await
}

/// Redlining: replace ranges
#[utoipa::path(patch, path = "/redline/documents/redline/range", tag = "facades", operation_id = "redline_by_range",
    request_body = Ranges,
    responses((status = 200, description = "`documents` and `skipped`", body = Value)))]
async fn by_range(app: App, redliner: Redliner, body: Result<Json<Ranges>, Problem>) -> HttpResult {
    let body = redliner.or_missing_scope(body)?;
    let Redliner(caller) = redliner;
    Call { app, caller, body: body.digests }.many(body.value.0).await
}

/// Redlining: replace quoted texts
#[utoipa::path(patch, path = "/redline/documents/redline/target", tag = "facades", operation_id = "redline_by_target",
    request_body = Targets,
    responses((status = 200, description = "`documents` and `skipped`", body = Value)))]
async fn by_target(
    app: App,
    redliner: Redliner,
    body: Result<Json<Targets>, Problem>,
) -> HttpResult {
    let body = redliner.or_missing_scope(body)?;
    let Redliner(caller) = redliner;
    Call { app, caller, body: body.digests }.many(body.value.0).await
}

/// A request that changes texts.
struct Call {
    app: App,
    caller: Caller<DOCUMENTS_WRITE>,
    body: BodyDigests,
}

impl Call {
    async fn many(&self, named: Vec<Redline>) -> HttpResult {
        self.caller.check_size(named.len(), self.body.bytes)?;
        let mut documents = Vec::new();
        let mut names = BTreeMap::new();
        for Redline { id: name, changes, .. } in named {
            let found = old_ids::find(&self.app, &self.caller, &name).await?;
            let id = found.map_or_else(|| name.clone(), |id| id.to_string());
            names.insert(id.clone(), name);
            join(&mut documents, id, changes);
        }
        let (written, results) = self.commit(documents, OnRefusal::Report).await?;
        let mut done = Vec::new();
        let mut skipped = Vec::new();
        for RedlineResult { id, version, reason, .. } in results {
            let id = names.remove(&id).unwrap_or(id);
            match reason.as_deref() {
                None => done.push(json!({"id": id, "version": version})),
                Some("not_found") => skipped.push(json!({"document": id, "reason": reason})),
                Some(_) => skipped
                    .push(json!({"document": id, "reason": "processing_error", "detail": reason})),
            }
        }
        Ok(written.respond(StatusCode::OK, &json!({"documents": done, "skipped": skipped})))
    }

    async fn one(
        &self,
        path: Keyed<String>,
        conditions: &Conditions,
        changes: Vec<(Place, String)>,
        message: &str,
    ) -> HttpResult {
        let name = key(path)?;
        let id = old_ids::resolve(&self.app, &self.caller, &name).await?;
        let if_version = required_version(&self.app, &self.caller, id, conditions).await?;
        let only = Redline { id: id.to_string(), if_version, changes };
        let (written, mut results) = self.commit(vec![only], OnRefusal::Fail).await?;
        // An owner of an older build reports a refusal in the result.
        let Some(RedlineResult { version: Some(version), reason, .. }) = results.pop() else {
            return Err(Problem::not_found());
        };
        let body = json!({"id": name, "version": version, "etag": format!("\"{version}\""), "message": message});
        match reason.as_deref() {
            None => Ok(tagged(written.respond(StatusCode::OK, &body), version)),
            Some("version_conflict") => {
                Err(Problem::new(Code::PreconditionFailed).detail(differs(version)))
            }
            Some(reason) => Err(Problem::malformed(format!("the document is unchanged: {reason}"))),
        }
    }

    async fn commit(
        &self,
        documents: Vec<Redline>,
        on_refusal: OnRefusal,
    ) -> Result<(CommittedWrite, Vec<RedlineResult>), Problem> {
        self.caller.check_size(documents.len(), self.body.bytes)?;
        let write = self.caller.idempotent_write(self.body);
        let change = Change::Redline {
            documents,
            unit: Unit::Char,
            base: Base::Previous,
            on_refusal,
            remark: Remark::default(),
            is_dry_run: false,
        };
        let (written, changed) =
            change_documents(&self.app, &self.caller, change, &write, StatusCode::OK).await?;
        Ok((written, changed.redlines))
    }
}

/// Query of a search, paginated by offset and limit.
#[derive(Debug)]
struct Window {
    find: Find,
    offset: usize,
    limit: Option<u64>,
}

impl FromQuery for Window {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let offset = parameters.integer("offset", 0..=OFFSET_MAX).unwrap_or(0) as usize;
        let limit = parameters.integer("limit", 1..=PAGE_LIMIT_MAX as u64);
        parameters.about("offset", "Hits that are left out");
        parameters.about("limit", "If absent, 10 in all documents and 1,000 in one");
        Some(Self { find: Find::from_query(parameters)?, offset, limit })
    }
}

/// Redlining: find words in all documents
#[utoipa::path(get, path = "/redline/documents/search", tag = "facades", operation_id = "redline_search",
    params(Query<Window>),
    responses((status = 200, description = "`results` with `document_id`, `context`, `position`", body = Value)))]
async fn search_all(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    Query(window): Query<Window>,
) -> Result<axum::Json<Value>, Problem> {
    find(&app, &caller, None, window).await
}

/// Redlining: find words in one document
#[utoipa::path(get, path = "/redline/documents/{id}/search", tag = "facades", operation_id = "redline_search_one",
    params(("id" = String, Path, description = "The document"), Query<Window>),
    responses((status = 200, description = "`results` with `document_id`, `context`, `position`", body = Value)))]
async fn search_one(
    app: App,
    Granted(caller): Granted<DOCUMENTS_READ>,
    path: Keyed<String>,
    Query(window): Query<Window>,
) -> Result<axum::Json<Value>, Problem> {
    let id = old_ids::resolve(&app, &caller, &key(path)?).await?;
    find(&app, &caller, Some(id), window).await
}

async fn find(
    app: &App,
    caller: &Caller<DOCUMENTS_READ>,
    within: Option<DocumentId>,
    Window { find, offset, limit }: Window,
) -> Result<axum::Json<Value>, Problem> {
    let limit = limit.unwrap_or_else(|| within.map_or(10, |_| PAGE_LIMIT_MAX as u64)) as usize;
    let end = offset + limit;
    let found = find.first(app, &caller.viewpoint(), within, end).await?;
    let hits = found.complete(end)?.into_iter().skip(offset);
    metering::count(app, caller, metering::Request::Uncounted).await?;
    let mut ids = BTreeMap::new();
    let mut results = Vec::new();
    for hit in hits {
        let id = match ids.remove(&hit.document_id) {
            Some(id) => id,
            None => listed_id(app, caller, &hit.document_id).await?,
        };
        results.push(json!({"document_id": id, "context": hit.context, "position": hit.start}));
        ids.insert(hit.document_id, id);
    }
    Ok(axum::Json(json!({"results": results})))
}

/// The id under which the list shows the document of a hit.
async fn listed_id(
    app: &App,
    caller: &Caller<DOCUMENTS_READ>,
    id: &str,
) -> Result<String, Problem> {
    let key = Document::record(DocumentId::parse(id).map_err(internal)?).key;
    let found = app.find::<Document>(caller.tenant, key).await?;
    Ok(found.map_or_else(|| id.to_owned(), |(document, _)| old_ids::listed(&document)))
}
