//! Lists of documents, without their texts, and of their collections.

use actors::indexes::{SearchResponse, unless_lost};
use api::List;
use api::collections::CollectionSize;
use api::documents::StoredDocument;
use axum::Extension;
use axum::response::IntoResponse as _;
use protocol::Digest;
use protocol::documents::search::{Listed, Lookup, Part, Scope};
use protocol::documents::{Document, ExternalId};
use protocol::id::DocumentId;
use protocol::records::RecordKey;
use search::words::fold;
use serde_json::Value;
use web::app::App;
use web::auth::{Caller, DOCUMENTS_READ};
use web::boxed;
use web::error::{Code, HttpResult, Problem, internal};
use web::grants::Viewpoint;
use web::json::WithStored;
use web::memory::{self, PAGE_BYTES_MAX};
use web::query::{Consistency, FromQuery, Order, PAGE_LIMIT_MAX, Page, Parameters, Query, Read};
use web::served::Served;

use super::store::{self, visible_documents};
use super::{ALL, stored_metadata};
use crate::scopes;

const COLLECTIONS: &str = "/v1/documents/collections";
/// Pages of records that one page of a list looks through for a title or a hash.
const PAGES_SCANNED_MAX: usize = 10;
/// Most bytes of a document in a list, without its metadata and the names of its source.
const ROW_BYTES_MAX: usize = 2 << 10;

/// Query of `GET /v1/documents`.
#[derive(Debug)]
pub(super) struct Listing {
    scope: Scope,
    title: Option<String>,
    external_id: Option<String>,
    source_sha256: Option<String>,
    is_only_unread: bool,
    page: Page,
}

impl FromQuery for Listing {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let scope = scopes::of_query(parameters);
        let title = parameters.text("title").map(|title| folded(&title));
        parameters.about("title", "Part of the title, in any case");
        let external_id = parameters.text("external_id");
        parameters
            .about("external_id", "Only the document with it, in `collection` or outside of any");
        let source_sha256 = parameters.parsed("source_sha256", sha256).map(|it| it.to_string());
        parameters.about("source_sha256", "Only documents whose file or text has this SHA-256");
        let is_only_unread = parameters.flag("unread");
        parameters.about("unread", "Only documents whose file was read in part, or waits for OCR");
        Some(Self {
            scope,
            title,
            external_id,
            source_sha256,
            is_only_unread,
            page: Page::read(parameters),
        })
    }
}

fn sha256(hex: &str) -> Result<Digest, &'static str> {
    Digest::parse(hex).map_err(|_| "must be 64 hexadecimal digits in lower case")
}

/// Whether the text, the file that it comes from, or an earlier kept file has a hash.
fn has_source(document: &Document, sha256: &str) -> bool {
    document.text.sha256 == sha256
        || document.reading.as_ref().is_some_and(|reading| reading.source.sha256 == sha256)
        || document.file_with(sha256).is_some()
}

fn folded(title: &str) -> String {
    title.split(' ').map(fold).collect::<Vec<_>>().join(" ")
}

/// Documents of the tenant, without their texts
#[utoipa::path(get, path = ALL, tag = "documents", operation_id = "documents_list",
    params(Query<Read<Listing>>),
    responses((status = 200, body = List<StoredDocument>,
        description = "A page. A rare `title`, `source_sha256` or `unread` may fill it in part, or not at all: `next_cursor` goes on")))]
pub(super) async fn list(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    Query(Read { query: listing, consistency }): Query<Read<Listing>>,
) -> HttpResult {
    let cursors = app.cursors()?;
    let scope = caller.tenant.to_string();
    let after = listing.page.after(&cursors, &scope, ALL)?.and_then(|bytes| bytes.try_into().ok());
    let after = after.map(|bytes| DocumentId(u128::from_be_bytes(bytes)));
    let viewpoint = caller.viewpoint();
    let mut found = listing.scan(&app, &viewpoint, after, consistency).await?;
    let bytes = found.cut_to_page(listing.page.limit);
    let next = found.last.map(|id| listing.page.next(&cursors, &scope, ALL, &id.0.to_be_bytes()));
    let _memory = memory::for_read(caller.tenant, bytes).await?;
    let blobs = app.system.blobs.of(caller.tenant);
    let mut shown = Vec::new();
    for document in found.documents {
        // Lost metadata is `null`, so that the client can still find and delete the document.
        let metadata = unless_lost(stored_metadata(&blobs, document.metadata).await)?;
        let document = StoredDocument::seen_by(viewpoint.user(), document, Value::Null);
        shown.push(WithStored::new(document, "metadata", metadata));
    }
    Ok((found.served.map(Extension), axum::Json(List::new(shown, next))).into_response())
}

/// The collections that have documents, by name, with their sizes
#[utoipa::path(get, path = COLLECTIONS, tag = "documents", operation_id = "documents_collections",
    params(Query<Page>),
    responses((status = 200, description = "A page", body = List<CollectionSize>)))]
pub(super) async fn collections(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    Query(page): Query<Page>,
) -> HttpResult {
    let cursors = app.cursors()?;
    let tenant = caller.tenant.to_string();
    let after = page.after(&cursors, &tenant, COLLECTIONS)?;
    let after = after.and_then(|name| RecordKey::parse(str::from_utf8(&name).ok()?).ok());
    let part = Part { after, ascending: page.order == Order::Ascending, limit: page.limit + 1 };
    let viewpoint = caller.viewpoint();
    let (response, served) =
        scopes::look_up(&app, &viewpoint, Scope::default(), Lookup::Collections(part)).await?;
    let SearchResponse::Collections(mut sizes) = response else { return Err(internal(())) };
    let has_more = sizes.len() > page.limit;
    sizes.truncate(page.limit);
    let last = sizes.last().filter(|_| has_more);
    let next = last.map(|last| page.next(&cursors, &tenant, COLLECTIONS, last.name.as_bytes()));
    Ok((Extension(served), axum::Json(List::new(sizes, next))).into_response())
}

impl Listing {
    /// Reads documents until a page is full or [`PAGES_SCANNED_MAX`] pages of records are read.
    async fn scan(
        &self,
        app: &App,
        viewpoint: &Viewpoint,
        after: Option<DocumentId>,
        consistency: Consistency,
    ) -> Result<Found, Problem> {
        if let Some(external_id) = &self.external_id {
            return self.look_up(app, viewpoint, external_id, consistency).await;
        }
        let mut found = Found { documents: Vec::new(), last: after, served: None };
        for _ in 0..PAGES_SCANNED_MAX {
            let missing = self.page.limit - found.documents.len();
            let limit = if self.skips_rows() { PAGE_LIMIT_MAX } else { missing };
            let next = if self.needs_index() {
                self.read_index(app, viewpoint, self.scope.clone(), found.last, limit).await?
            } else {
                self.read_records(app, viewpoint, consistency, found.last, limit).await?
            };
            found.documents.extend(next.documents);
            found.last = next.last;
            found.served = next.served;
            if found.last.is_none() || found.documents.len() >= self.page.limit {
                break;
            }
        }
        Ok(found)
    }

    fn skips_rows(&self) -> bool {
        self.title.is_some() || self.source_sha256.is_some() || self.is_only_unread
    }

    fn needs_index(&self) -> bool {
        self.scope.filter.is_some() || self.scope.documents.is_some()
    }

    async fn read_index(
        &self,
        app: &App,
        viewpoint: &Viewpoint,
        scope: Scope,
        after: Option<DocumentId>,
        limit: usize,
    ) -> Result<Found, Problem> {
        let part = Part { after, ascending: self.page.order == Order::Ascending, limit };
        let (response, served) = scopes::look_up(app, viewpoint, scope, Lookup::List(part)).await?;
        let SearchResponse::Listed(Listed { mut documents, last }) = response else {
            return Err(internal(()));
        };
        documents.retain(|document| self.matches(document));
        Ok(Found { documents, last, served: Some(served) })
    }

    async fn read_records(
        &self,
        app: &App,
        viewpoint: &Viewpoint,
        consistency: Consistency,
        after: Option<DocumentId>,
        limit: usize,
    ) -> Result<Found, Problem> {
        let mut query =
            store::query::<Document>(after.map(Document::record), limit, self.page.order);
        query.index = self.scope.collection.clone().map(Document::in_collection);
        let rows = visible_documents(app, viewpoint, query, consistency).await?;
        let last = rows.values.last().filter(|_| rows.has_more).map(|last| last.id);
        let documents = rows.values.into_iter().filter(|row| self.matches(row)).collect();
        Ok(Found { documents, last, served: Some(rows.served) })
    }

    async fn look_up(
        &self,
        app: &App,
        viewpoint: &Viewpoint,
        external_id: &str,
        consistency: Consistency,
    ) -> Result<Found, Problem> {
        let mut found = Found { documents: Vec::new(), last: None, served: None };
        let key = ExternalId::record(self.scope.collection.as_ref(), external_id).key;
        let Some((entry, _)) = app.find::<ExternalId>(viewpoint.tenant, key).await? else {
            return Ok(found);
        };
        if self.needs_index() {
            return self
                .read_index(app, viewpoint, scopes::only(&self.scope, entry.document), None, 1)
                .await;
        }
        match store::stored_document(app, viewpoint, entry.document, consistency).await {
            Ok((document, served)) => {
                found.served = Some(served);
                found.documents.extend(Some(document).filter(|it| self.matches(it)));
            }
            Err(problem) if problem.code() == Code::NotFound => {}
            Err(problem) => return Err(problem),
        }
        Ok(found)
    }

    fn matches(&self, document: &Document) -> bool {
        if self.is_only_unread && document.unread().is_empty() {
            return false;
        }
        if self.source_sha256.as_ref().is_some_and(|hash| !has_source(document, hash)) {
            return false;
        }
        let Some(part) = &self.title else { return true };
        document.title.as_deref().is_some_and(|title| folded(title).contains(part))
    }
}

/// The documents that match a [`Listing`].
struct Found {
    documents: Vec<Document>,
    /// The last document that was read, if more follow.
    last: Option<DocumentId>,
    served: Option<Served>,
}

impl Found {
    /// Keeps the documents that fit into a page, and returns the bytes to reserve for it.
    fn cut_to_page(&mut self, limit: usize) -> usize {
        let mut bytes = 0;
        let fitting = self.documents.iter().take(limit).take_while(|document| {
            let file_name = document.files.last().and_then(|kept| kept.file.name.as_ref());
            bytes += document.external_id.iter().chain(file_name).map(String::len).sum::<usize>();
            bytes += document
                .unread()
                .iter()
                .map(|(part, reason)| part.len() + reason.len())
                .sum::<usize>();
            bytes += ROW_BYTES_MAX + document.metadata.map_or(0, |blob| blob.bytes as usize);
            bytes <= PAGE_BYTES_MAX
        });
        let rows = fitting.count();
        if self.documents.len() > rows {
            self.documents.truncate(rows);
            self.last = self.documents.last().map(|last| last.id);
        }
        bytes
    }
}

/// All documents that exist for a caller, the oldest first, for clients that know no pages. More than 10,000 are refused.
#[boxed]
pub async fn all(app: &App, caller: &Caller<DOCUMENTS_READ>) -> Result<Vec<Document>, Problem> {
    const MAX: usize = PAGES_SCANNED_MAX * PAGE_LIMIT_MAX;
    let _memory = memory::for_read(caller.tenant, PAGE_BYTES_MAX).await?;
    let viewpoint = caller.viewpoint();
    let mut all: Vec<Document> = Vec::new();
    while all.len() < MAX {
        let after = all.last().map(|last| Document::record(last.id));
        let query =
            store::query::<Document>(after, PAGE_LIMIT_MAX.min(MAX - all.len()), Order::Ascending);
        let rows = visible_documents(app, &viewpoint, query, Consistency::Linearizable).await?;
        all.extend(rows.values);
        if !rows.has_more {
            // Ids that a facade derives from names are not in the order of creation.
            all.sort_by_key(|document| document.created_at);
            return Ok(all);
        }
    }
    Err(Problem::too_large(MAX as u64, MAX as u64 + 1)
        .detail(format!("more than {MAX} documents: use {ALL}")))
}
