//! The stored passages that a scan has marked, and their release by a person. Invariant: a release covers only the
//! sentences of the version that the person has seen, in their wording.

use std::collections::BTreeSet;

use actors::indexes::SearchResponse;
use api::List;
use api::search::{PassageHits, ReleasedPassage};
use axum::Extension;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use base::shares::CpuTime;
use protocol::codec;
use protocol::documents::search::{Lookup, Match, Part, Scope};
use protocol::documents::{Change, Document, RELEASES_MAX, Release, TEXT_CHARS_MAX};
use protocol::records::RecordKey;
use search::passages::{passages_along, sentences};
use web::app::App;
use web::auth::{Caller, DOCUMENTS_READ, DOCUMENTS_WRITE};
use web::error::{HttpResult, Problem, internal};
use web::json::{FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::query::{Consistency, FromQuery, Order, Page, Parameters, Query, key};

use super::hits::{self, Extras};
use super::texts::{Searched, in_text};
use super::{Hits, PASSAGES_MAX, Remarks, prepare};
use crate::documents::{NUMBER_MAX, Named, change_documents, stored_document};
use crate::scopes;

const PATH: &str = "/v1/documents/quarantine";

pub(super) fn operations() -> Operations {
    Operations::new().with(handler!(list), Guards::READ).with(handler!(release), Guards::WRITE)
}

/// Query of the list.
#[derive(Debug)]
struct Listing {
    scope: Scope,
    page: Page,
}

impl FromQuery for Listing {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let scope = Scope::of_collection(parameters.parsed("collection", RecordKey::parse));
        parameters.about("collection", "Only passages of this collection");
        Some(Self { scope, page: Page::read(parameters) })
    }
}

/// The stored passages that a scan has marked, also the released ones
#[utoipa::path(get, path = PATH, tag = "documents", operation_id = "documents_quarantine",
    params(Query<Listing>),
    responses((status = 200, description = "A page of up to 100, without trusted collections", body = PassageHits)))]
async fn list(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    Query(Listing { scope, page }): Query<Listing>,
) -> HttpResult {
    let cursors = app.cursors()?;
    let tenant = caller.tenant.to_string();
    let after = page.after(&cursors, &tenant, PATH)?.and_then(|after| codec::decode(&after).ok());
    let part = Part {
        after,
        ascending: page.order == Order::Ascending,
        limit: page.limit.min(PASSAGES_MAX),
    };
    let viewpoint = caller.viewpoint();
    let (response, served) =
        scopes::look_up(&app, &viewpoint, scope.clone(), Lookup::Marked(part)).await?;
    let SearchResponse::Passages(found) = response else { return Err(internal(())) };
    let last = found.passages.last().filter(|_| found.has_more);
    let last = last.and_then(|last| codec::encode(&(last.of.id, last.bytes.start)).ok());
    let mut hits = hits::read(&app, caller.tenant, found.passages, Extras::default()).await?;
    prepare(&app, &viewpoint, &mut hits).await?;
    let list = List::new(hits, last.map(|last| page.next(&cursors, &tenant, PATH, &last)));
    let remarks =
        Remarks { notice: found.gap.map(|gap| scopes::notice(gap, &scope)), ..Remarks::default() };
    Ok((Extension(served), axum::Json(Hits { list, remarks })).into_response())
}

/// Body of a release.
#[derive(Clone, Copy, Debug)]
struct Decision {
    version: u64,
    start: usize,
    end: usize,
    released: bool,
}

request_schemas!(Decision = "ReleasePassage");

impl FromShape for Decision {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let version = object.required("version", |version| {
            version
                .about("The version that you have read; it must be the current one")
                .integer(1..=NUMBER_MAX)
        });
        let start = object.required("start", |start| {
            start.about("In characters, as in a hit").integer(0..=TEXT_CHARS_MAX)
        });
        let end = object.required("end", |end| end.integer(1..=TEXT_CHARS_MAX));
        let released = object
            .optional("released", |flag| flag.about("`false` takes a release back").boolean());
        Some(Self {
            version: version?,
            start: start?,
            end: end?,
            released: released.unwrap_or(true),
        })
    }
}

/// Release the sentences in a range and the title as harmless, so that answers quote them
#[utoipa::path(post, path = "/v1/documents/{id}/release", tag = "documents", operation_id = "documents_release",
    params(("id" = String, Path, description = "The document")),
    responses((status = 200, description = "It holds on every node", body = ReleasedPassage)))]
async fn release(
    app: App,
    caller: Caller<DOCUMENTS_WRITE>,
    path: Named,
    body: Json<Decision>,
) -> HttpResult {
    let viewpoint = caller.viewpoint();
    // The user who has planted an attack must not release it.
    viewpoint.check_unlimited()?;
    let id = key(path)?;
    let decision @ Decision { version, start, end, released } = body.value;
    let (document, _) = stored_document(&app, &viewpoint, id, Consistency::Linearizable).await?;
    // The owner refuses another version, or repeats its first response.
    if document.version == version && (end <= start || end as u64 > document.text.characters) {
        return Err(Problem::invalid("/end", "must be after `start` and within the text"));
    }
    let mut time = CpuTime::OF_SEARCH;
    let change = in_text(&app, caller.tenant, Match::of(&document), &mut time, move |text, _| {
        Some(decision.change(&document, text))
    });
    let change = change.await?.ok_or_else(|| Problem::content_lost(id))?;
    let write = caller.idempotent_write(body.digests);
    let (written, _) = change_documents(&app, &caller, change, &write, StatusCode::OK).await?;
    Ok(written.respond(
        StatusCode::OK,
        &ReleasedPassage { document_id: id.to_string(), version, start, end, released },
    ))
}

impl Decision {
    /// It also drops the releases of sentences that the text no longer has.
    fn change(self, document: &Document, searched: &Searched) -> Change {
        let text = &searched.text;
        let byte = |character| text.char_indices().nth(character).map_or(text.len(), |(at, _)| at);
        let range = byte(self.start)..byte(self.end);
        let mut named = BTreeSet::from_iter(document.title.as_deref().map(Release::of));
        let mut removed = document.releases.clone();
        for passage in passages_along(text, searched.file_structure()) {
            for own in sentences(&text[passage.clone()]) {
                let bytes = passage.start + own.start..passage.start + own.end;
                let release = Release::of(&text[bytes.clone()]);
                removed.remove(&release);
                if bytes.start < range.end && range.start < bytes.end {
                    named.insert(release);
                }
            }
        }
        removed.extend(named.intersection(&document.releases));
        // One more than the limit is enough for the owner to refuse.
        let added = named.into_iter().filter(|_| self.released).take(RELEASES_MAX + 1).collect();
        Change::Release { id: document.id, if_version: self.version, added, removed }
    }
}
