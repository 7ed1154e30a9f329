//! The documents in which a search, a question or a list looks, and the way to the index that knows them.

use actors::indexes::SearchResponse;
use api::search::{NoticeReason, SearchNotice};
use protocol::documents::search::{
    DEFAULT_ENCODER, Gap, Lookup, Part, PassageQuery, Request, Scope, Tag,
};
use protocol::id::DocumentId;
use protocol::records::RecordKey;
use protocol::versions::ProtocolRange;
use search::filter::{Condition, has_operator};
use serde_json::Value;
use web::app::App;
use web::boxed;
use web::error::{Code, Outcome, Problem, internal};
use web::grants::Viewpoint;
use web::json::Object;
use web::query::Parameters;
use web::reads::{self, Fetched};
use web::served::Served;

const DOCUMENTS_MAX: usize = 1_000;
const FILTER_BYTES_MAX: usize = 16 << 10;

/// Reads the fields `collection`, `filter` and `document_ids`.
pub(crate) fn of_body(object: &mut Object<'_, '_>) -> Scope {
    let collection =
        object.optional("collection", |name| name.example("contracts").parsed(RecordKey::parse));
    let filter = filter(object, "filter");
    let documents = object.optional("document_ids", |ids| {
        ids.about("Only these documents").list(0..=DOCUMENTS_MAX, |id| id.parsed(DocumentId::parse))
    });
    Scope { collection, filter, documents }
}

/// Reads a filter for metadata.
pub fn filter(object: &mut Object<'_, '_>, name: &str) -> Option<String> {
    let value = object.optional(name, |value| {
        value.about("Conditions on the metadata, such as `{\"year\": {\"$gte\": 2025}}`, with the operators of MongoDB")
            .exact_object()
    })?;
    let json = value.to_string();
    check(&json).map_err(|detail| object.mistake(name, detail)).ok()?;
    Some(json).filter(|json| json != "{}")
}

/// Reads the same from a query. [`look_up`] checks its filter, because a wrong operator is 422 everywhere.
pub(crate) fn of_query(parameters: &mut Parameters<'_>) -> Scope {
    let collection = parameters.parsed("collection", RecordKey::parse);
    parameters.about("collection", "Only documents of this collection");
    let filter = parameters.text("filter");
    parameters.about(
        "filter",
        "Conditions on the metadata, as JSON such as `{\"year\": {\"$gte\": 2025}}`",
    );
    let documents =
        parameters.parsed("document_ids", |ids| ids.split(',').map(DocumentId::parse).collect());
    parameters.about("document_ids", "Only these documents, with commas between them");
    Scope { collection, filter, documents }
}

fn check(filter: &str) -> Result<(), String> {
    if filter.len() > FILTER_BYTES_MAX {
        return Err(format!("must be an object of at most {FILTER_BYTES_MAX} bytes"));
    }
    let value = serde_json::from_str(filter).map_err(|error| format!("is no JSON: {error}"))?;
    Condition::parse(&value).map(drop).map_err(|bad| bad.to_string())
}

/// Tells the reader why passages are missing.
pub(crate) fn notice(gap: Gap, scope: &Scope) -> SearchNotice {
    let name = scope.collection.as_ref().map_or("", RecordKey::as_str);
    let (reason, detail) = match gap {
        Gap::NoCollection => (
            NoticeReason::NoCollection,
            format!("There is no collection \"{name}\" with documents."),
        ),
        Gap::NoDocuments if *scope == Scope::default() => {
            (NoticeReason::NoDocuments, "There are no documents yet.".to_owned())
        }
        Gap::NoDocuments => (
            NoticeReason::NoDocuments,
            "No document meets the filter or has one of the ids.".to_owned(),
        ),
        Gap::Unjudged(count) => {
            (NoticeReason::Pending, format!("Documents that have yet to be scanned: {count}."))
        }
    };
    SearchNotice { reason, detail }
}

/// Narrows a scope to one document.
pub(crate) fn only(scope: &Scope, id: DocumentId) -> Scope {
    let is_named = scope.documents.as_ref().is_none_or(|ids| ids.contains(&id));
    Scope { documents: Some(Vec::from_iter(is_named.then_some(id))), ..scope.clone() }
}

/// Whether the caller sees no document in a collection. Always `false` while nodes before protocol 17 cannot tell.
#[boxed]
pub async fn lacks_collection(
    app: &App,
    viewpoint: &Viewpoint,
    name: RecordKey,
) -> Result<bool, Problem> {
    if app.check_protocol(ProtocolRange::SCOPES).is_err() {
        return Ok(false);
    }
    let first = Lookup::List(Part { after: None, ascending: true, limit: 1 });
    let (response, _) = look_up(app, viewpoint, Scope::of_collection(Some(name)), first).await?;
    let SearchResponse::Listed(listed) = response else { return Err(internal(())) };
    Ok(listed.documents.is_empty() && listed.last.is_none())
}

pub(crate) async fn look_up(
    app: &App,
    viewpoint: &Viewpoint,
    scope: Scope,
    lookup: Lookup,
) -> Result<(SearchResponse, Served), Problem> {
    scope
        .filter
        .as_deref()
        .map_or(Ok(()), check)
        .map_err(|detail| Problem::invalid("?filter", detail))?;
    if scope.documents.as_ref().is_some_and(|ids| ids.len() > DOCUMENTS_MAX) {
        return Err(Problem::invalid(
            "?document_ids",
            format!("must have at most {DOCUMENTS_MAX} ids"),
        ));
    }
    let request = match app.check_protocol(ProtocolRange::SCOPES) {
        Ok(()) => Request::Scoped(scope, lookup),
        Err(problem) => with_tags(&scope, lookup).ok_or(problem)?,
    };
    ask_owner(app, viewpoint, request).await
}

/// The request that nodes before protocol 17 understand, if there is one.
fn with_tags(scope: &Scope, lookup: Lookup) -> Option<Request> {
    let filter: Option<Value> =
        scope.filter.as_deref().map(serde_json::from_str).transpose().ok()?;
    if scope.documents.is_some() || filter.as_ref().is_some_and(has_operator) {
        return None;
    }
    let tags = Tag::all(scope.collection.as_ref(), filter.as_ref());
    match lookup {
        Lookup::Words { query, is_boolean: false, ranks } => {
            Some(Request::Documents { query, tags, ranks })
        }
        Lookup::Words { query, is_boolean: true, ranks } => {
            Some(Request::BooleanDocuments { query, tags, ranks })
        }
        Lookup::Passages(PassageQuery {
            question,
            mode,
            limit,
            skip: 0,
            completes_last_word: false,
            facets,
            ..
        }) => facets.is_empty().then_some(Request::Passages { question, tags, mode, limit }),
        Lookup::Passages(_) | Lookup::List(_) | Lookup::Collections(_) | Lookup::Marked(_) => None,
    }
}

pub(crate) async fn ask_owner(
    app: &App,
    viewpoint: &Viewpoint,
    request: Request,
) -> Result<(SearchResponse, Served), Problem> {
    let request = match viewpoint.reader() {
        Some(reader) => request.of(reader),
        None => request,
    };
    let Fetched { value: response, served, .. } =
        app.fetch(reads::search(viewpoint.tenant, request)).await?;
    if matches!(response, SearchResponse::Behind) {
        return Err(Problem::new(Code::NotReady)
            .detail("the search index is being built")
            .outcome(Outcome::NotApplied));
    }
    if matches!(response, SearchResponse::NoEncoder) {
        return Err(no_encoder());
    }
    Ok((response, served))
}

pub(crate) fn no_encoder() -> Problem {
    let detail = format!(
        "vectors need a sentence encoder, which an operator adds with `skep model install {DEFAULT_ENCODER}`"
    );
    Problem::new(Code::Conflict).detail(detail)
}
