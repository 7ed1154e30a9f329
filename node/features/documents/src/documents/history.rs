//! The versions of a document: their list, their texts, the difference of two, and the return to one.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use actors::documents::edit;
use api::List;
use api::documents::{DocumentDiff, DocumentVersion, ReplacedFields, StoredDocument};
use axum::Extension;
use axum::response::IntoResponse;
use base::shares::{Permit, Pool, compute};
use protocol::documents::{
    Change, Document, Layout, Origin, Splice, TEXT_CHARS_MAX, Unit, Update, Version,
    WHOLE_TEXT_EVERY,
};
use protocol::features::Feature;
use protocol::jobs::Blob;
use protocol::people::User;
use protocol::{TenantId, Time};
use web::app::App;
use web::auth::{Caller, DOCUMENTS_READ, DOCUMENTS_WRITE};
use web::boxed;
use web::conditions::Conditions;
use web::error::{HttpResult, Problem, internal};
use web::json::{FromShape, Json, Object, request_schemas};
use web::memory::{self, READ_WAIT};
use web::operations::{Guards, Operations, handler};
use web::query::{Consistency, FromQuery, Order, Page, Parameters, Query, Read, Segments};

use super::blocks::{self, Structured};
use super::diff::Numbers;
use super::granted::Granted;
use super::redline::CHANGES_MAX;
use super::write::Request;
use super::{NUMBER_MAX, Named, content_of, store};
use crate::documents::store::{required_version, stored_document, values};

/// Diffs and exports that a node computes at a time. One of long texts takes a second and many times their memory.
pub(super) static DIFFS: LazyLock<Pool> = LazyLock::new(|| Pool::new("diffs", 2, 1));

/// The text of a version.
#[derive(Debug)]
pub struct TextAt {
    pub text: String,
    /// Its blocks, unless they are inferred.
    pub blocks: Option<Blob>,
    pub written_at: Time,
    /// Counts the text until it is dropped.
    pub memory: Option<Permit>,
}

pub(super) fn operations() -> Operations {
    Operations::new()
        .with(handler!(versions), Guards::READ)
        .with(handler!(diff), Guards::READ)
        .with(handler!(restore), Guards::closed_by(&[Feature::Documents]))
}

/// The text of a version and its time; 404 if it is not kept. Edits are undone from the next whole text.
#[boxed]
pub async fn text_at(
    app: &App,
    tenant: TenantId,
    document: &Document,
    version: u64,
) -> Result<TextAt, Problem> {
    let blobs = app.system.blobs.of(tenant);
    if version == document.version {
        let memory = memory::for_read(tenant, document.text.blob.bytes as usize).await?;
        let text = content_of(document.id, blobs.text(document.text.blob).await)?;
        return Ok(TextAt {
            text,
            blocks: document.blocks(),
            written_at: document.updated_at,
            memory,
        });
    }
    let whole = version.next_multiple_of(WHOLE_TEXT_EVERY).min(document.version);
    let query = store::query::<Version>(
        Some(Version::record(document.id, version - 1)),
        WHOLE_TEXT_EVERY as usize + 1,
        Order::Ascending,
    );
    let mut chain = values::<Version>(app, tenant, query, Consistency::Linearizable).await?.values;
    let next = chain.get(1).filter(|next| next.document == document.id);
    let blocks = next.and_then(|next| next.earlier_blocks);
    chain.retain(|link| link.document == document.id && link.version <= whole);
    let wanted =
        chain.first().filter(|first| first.version == version).ok_or_else(Problem::not_found)?;
    let newest = chain.last().and_then(|last| last.text).unwrap_or(document.text.blob);
    let undone: u64 = chain[1..].iter().filter_map(|link| link.undo).map(|undo| undo.bytes).sum();
    let bytes = ((newest.bytes + undone) as usize).min(TEXT_CHARS_MAX * size_of::<char>());
    let memory = memory::for_read(tenant, bytes).await?;
    let mut text = content_of(document.id, blobs.text(newest).await)?;
    for link in chain[1..].iter().rev() {
        let Some(undo) = link.undo else { continue };
        let splices: Vec<Splice> = content_of(document.id, blobs.json(undo).await)?;
        // The edits of an import are not checked against their texts, so they might add up to any length.
        let fits = |text: &String| {
            text.len() <= TEXT_CHARS_MAX || Unit::Char.count(text) <= TEXT_CHARS_MAX
        };
        text = edit::apply(&text, &splices).filter(fits).ok_or_else(|| internal(()))?;
    }
    Ok(TextAt { text, blocks, written_at: wanted.created_at, memory })
}

/// The kept versions of a document
#[utoipa::path(get, path = "/v1/documents/{id}/versions", tag = "documents", operation_id = "documents_versions",
    params(("id" = String, Path, description = "The document"), Query<Read<Page>>),
    responses((status = 200, description = "A page", body = List<DocumentVersion>)))]
async fn versions(
    app: App,
    Granted(caller): Granted<DOCUMENTS_READ>,
    path: Named,
    Query(read): Query<Read<Page>>,
) -> HttpResult {
    version_page(&app, &caller, path, read).await
}

/// The response with a page of the kept versions. A wrong cursor is reported before a wrong path.
#[boxed]
pub async fn version_page(
    app: &App,
    caller: &Caller<DOCUMENTS_READ>,
    path: Named,
    Read { query: page, consistency }: Read<Page>,
) -> HttpResult {
    let cursors = app.cursors()?;
    let scope = caller.tenant.to_string();
    let list = format!("versions {:?}", path.as_ref().ok().map(|path| path.0.0));
    let after = page
        .after(&cursors, &scope, &list)?
        .and_then(|bytes| bytes.try_into().ok())
        .map(u64::from_be_bytes);
    let Segments((id,)) = path?;
    let viewpoint = caller.viewpoint();
    let (document, _) = stored_document(app, &viewpoint, id, consistency).await?;
    let after =
        after.unwrap_or(if page.order == Order::Ascending { 0 } else { document.version + 1 });
    let query =
        store::query::<Version>(Some(Version::record(id, after)), page.limit + 1, page.order);
    let rows = values::<Version>(app, caller.tenant, query, consistency).await?;
    let is_cut = rows.has_more && rows.values.iter().all(|row| row.document == id);
    // A stale read must not need the owner.
    let named = if consistency == Consistency::Linearizable { &rows.values[..] } else { &[] };
    let authors = authors(app, caller.tenant, named).await?;
    let mut own = rows.values.into_iter().filter(|row| row.document == id);
    let show = |Version { version, author, created_at, remark, replaced, .. }| DocumentVersion {
        version,
        author_display_name: authors.get(&author).and_then(User::readable_name),
        author,
        created_at: created_at.to_string(),
        author_name: remark.author_name,
        comment: remark.comment,
        replaced: replaced.map(|it| ReplacedFields { title: it.title, metadata: it.metadata }),
    };
    let shown: Vec<_> = own.by_ref().take(page.limit).map(show).collect();
    let last = shown.last().filter(|_| is_cut || own.next().is_some());
    let next = last.map(|last| page.next(&cursors, &scope, &list, &last.version.to_be_bytes()));
    viewpoint.record_read(app, &document, consistency).await?;
    Ok((Extension(rows.served), axum::Json(List::new(shown, next))).into_response())
}

/// Query of a diff: the two versions, and the form of the changes.
#[derive(Debug)]
struct Compared {
    from: Option<u64>,
    to: Option<u64>,
    unit: Unit,
    numbers: Numbers,
}

impl FromQuery for Compared {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let [from, to] = ["from", "to"].map(|name| parameters.integer(name, 1..=NUMBER_MAX));
        let unit = parameters.one_of("unit", &Unit::NAMES).unwrap_or_default();
        let numbers = parameters.one_of("numbers", &Numbers::NAMES).unwrap_or_default();
        parameters.about("from", "The version before `to` if absent");
        parameters.about("to", "The current version if absent");
        parameters.about("unit", "The unit of offsets; `char` if absent");
        parameters.about("numbers", "`computed` leaves out mere renumbering; `text` if absent");
        Some(Self { from, to, unit, numbers })
    }
}

/// The redline that turns one version of a document into another
#[utoipa::path(get, path = "/v1/documents/{id}/diff", tag = "documents", operation_id = "documents_diff",
    params(("id" = String, Path, description = "The document"), Query<Compared>),
    responses((status = 200, description = "At most 1,000 changes", body = DocumentDiff)))]
async fn diff(
    app: App,
    Granted(caller): Granted<DOCUMENTS_READ>,
    path: Named,
    Query(Compared { from, to, unit, numbers }): Query<Compared>,
) -> HttpResult {
    let turn = DIFFS.take(caller.tenant, 1, READ_WAIT).await?;
    let viewpoint = caller.viewpoint();
    let (document, served) =
        stored_document(&app, &viewpoint, path?.0.0, Consistency::Linearizable).await?;
    let to = to.unwrap_or(document.version);
    // The turn bounds the memory of both texts.
    let old = text_at(&app, caller.tenant, &document, from.unwrap_or(to - 1).max(1)).await?.text;
    let new = text_at(&app, caller.tenant, &document, to).await?.text;
    let bytes = old.len() + new.len();
    let (changes, _) =
        compute(bytes, move || (super::diff::diff(&old, &new, unit, numbers, CHANGES_MAX), turn))
            .await
            .map_err(internal)?;
    viewpoint.record_read(&app, &document, Consistency::Linearizable).await?;
    Ok((Extension(served), axum::Json(DocumentDiff { changes })).into_response())
}

/// Body of a restore: the number of the version to return to.
#[derive(Debug)]
struct Restore(u64);

request_schemas!(Restore = "RestoreDocument");

impl FromShape for Restore {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        object.required("version", |version| version.integer(1..=NUMBER_MAX)).map(Self)
    }
}

/// Make the text of an earlier version the next version
#[utoipa::path(post, path = "/v1/documents/{id}/restore", tag = "documents", operation_id = "documents_restore",
    params(("id" = String, Path, description = "The document"), Conditions),
    responses((status = 200, description = "The new version", body = StoredDocument)))]
async fn restore(
    app: App,
    Granted(caller): Granted<DOCUMENTS_WRITE>,
    path: Named,
    conditions: Conditions,
    body: Json<Restore>,
) -> HttpResult {
    let tenant = caller.tenant;
    let id = path?.0.0;
    let version = body.value.0;
    let viewpoint = caller.viewpoint();
    let earlier = match stored_document(&app, &viewpoint, id, Consistency::Linearizable).await {
        Ok((document, _)) => restored(&app, tenant, &document, version).await,
        Err(problem) => Err(problem),
    };
    let request = Request::update(&app, &caller, body.digests);
    let (update, _memory) = match earlier {
        Ok(earlier) => earlier,
        Err(problem) => return request.commit(Err(problem)).await,
    };
    let if_version = required_version(&app, &caller, id, &conditions).await?;
    request.commit(Ok((Change::Update { id, if_version, update }, None))).await
}

/// The update that brings back the text of a version with its blocks.
async fn restored(
    app: &App,
    tenant: TenantId,
    document: &Document,
    version: u64,
) -> Result<(Update, Option<Permit>), Problem> {
    let earlier = text_at(app, tenant, document, version).await?;
    let stored = earlier.blocks;
    let Structured { text, structure, memory } = Structured::of(app, tenant, earlier).await?;
    let layout = match stored.zip(blocks::source(&structure)) {
        Some((blocks, source)) => Layout::Read { blocks, source },
        None if document.reading.is_some() => Layout::Inferred,
        None => Layout::Followed,
    };
    Ok((
        Update {
            text: Some(text),
            origin: Origin { layout, ..Origin::default() },
            ..Update::default()
        },
        memory,
    ))
}

/// The users who have made some versions, by the `author` of these. A later user of the same name has made none.
pub(super) async fn authors(
    app: &App,
    tenant: TenantId,
    versions: &[Version],
) -> Result<BTreeMap<String, User>, Problem> {
    let names = versions
        .iter()
        .filter_map(|it| it.author.strip_prefix("user:"))
        .map(str::to_owned)
        .collect();
    let mut authors = BTreeMap::new();
    for (name, account) in web::users::existing(app, tenant, names).await? {
        let author = format!("user:{name}");
        if !versions
            .iter()
            .any(|it| it.author == author && it.created_at < account.stored.created_at)
        {
            authors.insert(author, account.user);
        }
    }
    Ok(authors)
}
