//! APFA's lists of documents, and the numbered pages that all its lists have.

use std::cmp::Reverse;

use api::files::Unread;
use axum::Json;
use documents::old_ids;
use protocol::documents::Document;
use serde_json::{Value, json};
use web::app::App;
use web::auth::{Caller, DOCUMENTS_READ};
use web::error::Problem;
use web::query::{FromQuery, Parameters, Query};

const PAGE_SIZE_MAX: usize = 100;
const STATUSES: [&str; 4] = ["pending", "processing", COMPLETED, "failed"];
/// A document exists only after its file was read, so it has no other status.
const COMPLETED: &str = "completed";

/// The parameters `page` and `page_size`.
#[derive(Clone, Copy, Debug)]
pub(super) struct NumberedPage {
    number: usize,
    size: usize,
}

impl FromQuery for NumberedPage {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let number = parameters.integer("page", 1..=10_000).unwrap_or(1) as usize;
        let size = parameters.integer("page_size", 1..=10_000).unwrap_or(25) as usize;
        parameters.about("page", "Counts from 1");
        parameters.about("page_size", "25 if absent; a page has at most 100");
        Some(Self { number, size: size.min(PAGE_SIZE_MAX) })
    }
}

impl NumberedPage {
    /// The response with this page of a list under a name.
    pub(super) fn of<T>(self, name: &str, all: &[T], show: impl Fn(&T) -> Value) -> Json<Value> {
        let items: Value =
            all.iter().skip((self.number - 1) * self.size).take(self.size).map(show).collect();
        Json(
            json!({name: items, "total_count": all.len(), "page": self.number, "page_size": self.size,
            "total_pages": all.len().div_ceil(self.size).max(1)}),
        )
    }
}

#[derive(Clone, Copy, Debug)]
enum Sort {
    Newest,
    Oldest,
    Name,
    Size,
}

/// Query of the list of documents.
#[derive(Debug)]
pub(super) struct Listing {
    page: NumberedPage,
    sort: Sort,
    status: &'static str,
    /// In lower case.
    part_of_name: String,
}

impl FromQuery for Listing {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let sorts = [
            ("newest", Sort::Newest),
            ("oldest", Sort::Oldest),
            ("name", Sort::Name),
            ("size", Sort::Size),
        ];
        let sort = parameters.one_of("sort", &sorts).unwrap_or(Sort::Newest);
        let status =
            parameters.one_of("status", &STATUSES.map(|name| (name, name))).unwrap_or(COMPLETED);
        let part_of_name = parameters.text("search").unwrap_or_default().to_lowercase();
        parameters.about("sort", "`newest` if absent; `size` begins with the longest text");
        parameters.about("status", "Every document is `completed`");
        parameters.about("search", "Part of the file name, in any case");
        Some(Self { page: NumberedPage::from_query(parameters)?, sort, status, part_of_name })
    }
}

/// APFA: documents
#[utoipa::path(get, path = "/apfa/documents", tag = "facades", operation_id = "apfa_documents", params(Query<Listing>),
    responses((status = 200, description = "`documents` and `total_count`", body = Value)))]
pub(super) async fn list(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    Query(listing): Query<Listing>,
) -> Result<Json<Value>, Problem> {
    let name = |document: &Document| file_name(document).to_lowercase();
    let mut all = documents::all(&app, &caller).await?;
    all.retain(|document| {
        listing.status == COMPLETED && name(document).contains(&listing.part_of_name)
    });
    match listing.sort {
        Sort::Newest => all.reverse(),
        Sort::Oldest => {}
        Sort::Name => all.sort_by_cached_key(name),
        Sort::Size => all.sort_by_key(|document| Reverse(document.text.blob.bytes)),
    }
    Ok(listing.page.of("documents", &all, shown))
}

/// A document without its text.
pub(super) fn shown(document: &Document) -> Value {
    let id = old_ids::listed(document);
    let unread = document.unread().iter().cloned().map(Unread::from);
    let unread = document.reading.is_some().then(|| Vec::from_iter(unread));
    json!({"id": id, "document_id": id, "filename": file_name(document), "file_size": document.text.blob.bytes,
        "uploaded_at": document.created_at.to_string(), "processing_status": COMPLETED, "tags": [],
        "document_type": document.title.as_deref().and_then(document_type), "chunk_count": null,
        "error_message": null, "unread": unread})
}

/// APFA's pages fail on a document without a name.
pub(super) fn file_name(document: &Document) -> String {
    document.title.clone().unwrap_or_else(|| old_ids::listed(document))
}

/// The extension of a file name, in lower case.
pub(super) fn document_type(name: &str) -> Option<String> {
    let (_, extension) = name.rsplit_once('.')?;
    let is_extension = (1..=8).contains(&extension.len())
        && extension.bytes().all(|byte| byte.is_ascii_alphanumeric());
    is_extension.then(|| extension.to_ascii_lowercase())
}
