//! Full-text search with one hit for each occurrence. The owner ranks documents, and this node finds the places.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::ops::Range;

use actors::indexes::SearchResponse;
use api::List;
use api::blocks::Location;
use api::search::Occurrence;
use axum::response::IntoResponse;
use axum::{Extension, Json};
use base::shares::CpuTime;
use protocol::codec;
use protocol::documents::Unit;
use protocol::documents::search::{Lookup, Match, Scope};
use protocol::id::DocumentId;
use search::IsLate;
use search::query::Syntax;
use web::app::App;
use web::auth::{Caller, DOCUMENTS_READ};
use web::boxed;
use web::error::{HttpResult, Problem, internal};
use web::grants::Viewpoint;
use web::memory::PAGE_BYTES_MAX;
use web::operations::{Guards, Operations, handler};
use web::query::{Consistency, FromQuery, Order, PAGE_LIMIT_MAX, Page, Parameters, Query};
use web::served::Served;

use super::metering;
use super::texts::{INLINE_BYTES_MAX, Searched, in_text};
use crate::documents::{Granted, Named, stored_document};
use crate::scopes;

const BUFFER_MAX: u64 = 1_000;
/// A page ends after this many bytes of text were read, each document counting as at least [`INLINE_BYTES_MAX`].
const READ_BYTES_MAX: u64 = 64 << 20;
/// Most bytes of a hit in JSON, without its context.
const HIT_BYTES_MAX: usize = 320;

/// The rank of a document and the number of an occurrence in it.
type Position = (usize, usize);

pub(super) fn operations() -> Operations {
    Operations::new().with(handler!(in_all), Guards::READ).with(handler!(in_one), Guards::READ)
}

/// A full-text search.
#[derive(Debug, Clone)]
pub struct Find {
    text: String,
    syntax: Syntax,
    query: search::query::Query,
    scope: Scope,
    buffer: usize,
    unit: Unit,
}

/// A page of hits.
#[derive(Debug, Default)]
pub struct Found {
    hits: Vec<Occurrence>,
    next: Option<Position>,
    served: Option<Served>,
    /// The documents of the hits whose reads the audit records.
    audited: BTreeSet<DocumentId>,
}

impl Found {
    /// The hits for a client without cursors, which takes a short page for the last one; 413 if it is not.
    pub fn complete(self, limit: usize) -> Result<Vec<Occurrence>, Problem> {
        if self.next.is_none() || self.hits.len() >= limit {
            return Ok(self.hits);
        }
        let detail = format!(
            "the hits are too long, or in more than {READ_BYTES_MAX} bytes of text: use /v1/documents/search"
        );
        Err(Problem::too_large(READ_BYTES_MAX, READ_BYTES_MAX + 1).detail(detail))
    }
}

impl FromQuery for Find {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let syntaxes = [("plain", Syntax::Plain), ("boolean", Syntax::Boolean)];
        let syntax = parameters.one_of("syntax", &syntaxes).unwrap_or_default();
        parameters.about("syntax", "With `boolean`, `q` may have `OR` and `-word`");
        let query = parameters.required("q", |text| {
            search::query::Query::parse_in(syntax, text).map(|query| (text.to_owned(), query))
        });
        let scope = scopes::of_query(parameters);
        let buffer = parameters.integer("buffer", 0..=BUFFER_MAX).unwrap_or(50) as usize;
        let unit = parameters.one_of("unit", &Unit::NAMES).unwrap_or_default();
        parameters.about("q", "Words, phrases in quotes, `prefix*` and `fuzzy~1`; all must occur");
        parameters.about("buffer", "Characters of context on each side; 50 if absent");
        parameters.about("unit", "The unit of offsets; `char` if absent");
        query.map(|(text, query)| Self { text, syntax, query, scope, buffer, unit })
    }
}

/// Query of a search with its pagination parameters.
#[derive(Debug)]
struct Paged(Find, Page);

impl FromQuery for Paged {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let find = Find::from_query(parameters);
        let page = Page::read(parameters);
        parameters
            .about("order", "Only `asc`: the best document first, and its hits from the beginning");
        if page.order == Order::Descending {
            parameters.mistake("order", "must be asc");
        }
        Some(Self(find?, page))
    }
}

/// Find words in all documents
#[utoipa::path(get, path = "/v1/documents/search", tag = "documents", operation_id = "documents_search",
    params(Query<Paged>),
    responses((status = 200, description = "A page of occurrences", body = List<Occurrence>)))]
async fn in_all(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    Query(query): Query<Paged>,
) -> HttpResult {
    respond(&app, &caller, Ok(None), query).await
}

/// Find words in one document
#[utoipa::path(get, path = "/v1/documents/{id}/search", tag = "documents", operation_id = "documents_search_one",
    params(("id" = String, Path, description = "The document"), Query<Paged>),
    responses((status = 200, description = "A page of occurrences", body = List<Occurrence>)))]
async fn in_one(
    app: App,
    Granted(caller): Granted<DOCUMENTS_READ>,
    path: Named,
    Query(query): Query<Paged>,
) -> HttpResult {
    respond(&app, &caller, path.map(|path| Some(path.0.0)), query).await
}

async fn respond(
    app: &App,
    caller: &Caller<DOCUMENTS_READ>,
    within: Result<Option<DocumentId>, Problem>,
    Paged(find, page): Paged,
) -> HttpResult {
    let viewpoint = &caller.viewpoint();
    let cursors = app.cursors()?;
    let scope = viewpoint.tenant.to_string();
    let list = format!("search {:?}", within.as_ref().ok());
    let from =
        page.after(&cursors, &scope, &list)?.and_then(|position| codec::decode(&position).ok());
    let Found { hits, next, served, .. } =
        find.run(app, viewpoint, within?, from.unwrap_or_default(), page.limit).await?;
    metering::count(app, caller, metering::Request::Uncounted).await?;
    let next = next
        .and_then(|next| codec::encode(&next).ok())
        .map(|next| page.next(&cursors, &scope, &list, &next));
    Ok((served.map(Extension), Json(List::new(hits, next))).into_response())
}

impl Find {
    /// The first `limit` occurrences.
    #[boxed]
    pub async fn first(
        &self,
        app: &App,
        viewpoint: &Viewpoint,
        within: Option<DocumentId>,
        limit: usize,
    ) -> Result<Found, Problem> {
        self.run(app, viewpoint, within, Position::default(), limit).await
    }

    async fn run(
        &self,
        app: &App,
        viewpoint: &Viewpoint,
        within: Option<DocumentId>,
        from: Position,
        limit: usize,
    ) -> Result<Found, Problem> {
        let mut found = self.page(app, viewpoint, within, from, limit).await?;
        viewpoint.record_reads(app, std::mem::take(&mut found.audited)).await?;
        Ok(found)
    }

    async fn page(
        &self,
        app: &App,
        viewpoint: &Viewpoint,
        within: Option<DocumentId>,
        (mut rank, mut skip): Position,
        limit: usize,
    ) -> Result<Found, Problem> {
        let mut found = Found::default();
        let mut read = 0;
        let mut batch = limit.min(PAGE_LIMIT_MAX) + 1;
        let mut time = CpuTime::OF_SEARCH;
        let mut page_bytes = 0;
        loop {
            let (documents, served) = self.rank(app, viewpoint, within, rank..rank + batch).await?;
            found.served = Some(served);
            for &document in &documents {
                if read > READ_BYTES_MAX {
                    return Ok(Found { next: Some((rank, 0)), ..found });
                }
                let numbers = skip..skip + limit - found.hits.len() + 1;
                let find = self.clone();
                let hits =
                    in_text(app, viewpoint.tenant, document, &mut time, move |text, is_late| {
                        find.hits(document, text, numbers, is_late)
                    });
                let hits = match (hits.await?, within) {
                    (None, Some(id)) => return Err(Problem::content_lost(id)),
                    (hits, _) => hits.unwrap_or_default(),
                };
                for (number, hit) in (skip..).zip(hits) {
                    page_bytes += json_bytes(&hit);
                    let is_full = page_bytes > PAGE_BYTES_MAX && !found.hits.is_empty();
                    if is_full || found.hits.len() == limit {
                        return Ok(Found { next: Some((rank, number)), ..found });
                    }
                    found.hits.push(hit);
                    found.audited.extend(document.is_audited.then_some(document.id));
                }
                (rank, skip, read) =
                    (rank + 1, 0, read + document.text.bytes.max(INLINE_BYTES_MAX));
            }
            if documents.len() < batch {
                return Ok(found);
            }
            batch = PAGE_LIMIT_MAX;
        }
    }

    async fn rank(
        &self,
        app: &App,
        viewpoint: &Viewpoint,
        within: Option<DocumentId>,
        ranks: Range<usize>,
    ) -> Result<(Vec<Match>, Served), Problem> {
        if let Some(id) = within {
            let (document, served) =
                stored_document(app, viewpoint, id, Consistency::Linearizable).await?;
            let Scope { collection, filter: None, documents: None } = &self.scope else {
                return self.rank_in(app, viewpoint, scopes::only(&self.scope, id), ranks).await;
            };
            let is_wanted = collection.is_none() || *collection == document.collection;
            let is_audited =
                app.is_audited(viewpoint.tenant, &document, Consistency::Linearizable).await?;
            let only = Match { is_audited, ..Match::of(&document) };
            return Ok((is_wanted.then_some(only).into_iter().collect(), served));
        }
        self.rank_in(app, viewpoint, self.scope.clone(), ranks).await
    }

    async fn rank_in(
        &self,
        app: &App,
        viewpoint: &Viewpoint,
        scope: Scope,
        ranks: Range<usize>,
    ) -> Result<(Vec<Match>, Served), Problem> {
        let is_boolean = matches!(self.syntax, Syntax::Boolean);
        let lookup = Lookup::Words { query: self.text.clone(), is_boolean, ranks };
        match scopes::look_up(app, viewpoint, scope, lookup).await? {
            (SearchResponse::Documents(documents), served) => Ok((documents, served)),
            _ => Err(internal(())),
        }
    }

    /// Ends one hit after a page is full.
    fn hits(
        &self,
        Match { id, version, score, .. }: Match,
        searched: &Searched,
        numbers: Range<usize>,
        is_late: IsLate<'_>,
    ) -> Option<Vec<Occurrence>> {
        let text = &searched.text;
        let locator = LazyCell::new(|| searched.locator());
        let mut page_bytes = 0;
        let mut hits = Vec::new();
        let mut byte = 0;
        let mut end = 0;
        for bytes in
            self.query.occurrences(text, numbers.end, is_late)?.into_iter().skip(numbers.start)
        {
            if page_bytes > PAGE_BYTES_MAX && hits.len() > 1 {
                break;
            }
            (byte, end) = (bytes.end, end + self.unit.count(&text[byte..bytes.end]));
            let from = bytes.start
                - text[..bytes.start]
                    .chars()
                    .rev()
                    .take(self.buffer)
                    .map(char::len_utf8)
                    .sum::<usize>();
            let to = bytes.end
                + text[bytes.end..].chars().take(self.buffer).map(char::len_utf8).sum::<usize>();
            let [start, context_start] =
                [bytes.start, from].map(|at| end - self.unit.count(&text[at..bytes.end]));
            let context = text[from..to].to_owned();
            hits.push(Occurrence {
                document_id: id.to_string(),
                version,
                start,
                end,
                context,
                context_start,
                location: locator.spots(&bytes).location(&(0..bytes.len())),
                score,
            });
            page_bytes += hits.last().map_or(0, json_bytes);
        }
        Some(hits)
    }
}

/// At least the size of a hit in a response.
fn json_bytes(hit: &Occurrence) -> usize {
    let Location { sheet, section, table_header, .. } = &hit.location;
    let texts = || [sheet, section, table_header].into_iter().flatten().chain([&hit.context]);
    let escaped = texts()
        .flat_map(|text| text.bytes())
        .filter(|byte| matches!(byte, ..b' ' | b'"' | b'\\'))
        .count();
    HIT_BYTES_MAX + texts().map(String::len).sum::<usize>() + escaped * "u0000".len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_page_is_complete_only_at_the_end_of_the_hits() {
        let page = |next| Found { next, ..Found::default() };
        assert!(page(None).complete(10).is_ok());
        assert!(page(Some((14, 0))).complete(10).is_err());
    }
}
