//! `POST /v1/search`: the passages of a tenant's documents that fit a question, by words and by meaning.

use std::collections::BTreeMap;

use actors::indexes::{Passages, SearchResponse};
use api::List;
use api::search::{Correction, FacetCount, PassageHits, SearchNotice};
use axum::http::StatusCode;
use base::grant::Grant;
use protocol::codec;
use protocol::documents::search::{Encoder, Lookup, Mode, PassageQuery, Scope};
use protocol::prices::Meter;
use protocol::records::Write;
use protocol::versions::ProtocolRange;
use search::answer::reading::{labelled, probability};
use serde::Serialize;
use web::app::{App, CommittedWrite};
use web::auth::{Caller, DOCUMENTS_READ};
use web::boxed;
use web::error::{HttpResult, Problem, internal};
use web::grants::Viewpoint;
use web::json::{BodyDigests, FromShape, Item, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::query::Cursor;
use web::quoted::Quoted;

use crate::scopes;

pub(crate) mod hits;
pub mod indexes;
pub mod metering;
pub mod occurrences;
pub(crate) mod pairs;
pub(crate) mod quarantine;
mod releases;
pub mod sent_texts;
mod texts;

use hits::Extras;
pub use hits::Hit;
use metering::{Admitted, Charged};
use pairs::{Model, Pairs};

const PATH: &str = "/v1/search";
pub const QUESTION_CHARS_MAX: usize = 4_000;
pub const PASSAGES_MAX: usize = search::ranking::DEPTH;
/// No page begins at a later rank.
const RANKS_MAX: usize = 1_000;
const FACETS_MAX: usize = 10;
const FIELD_CHARS_MAX: usize = 256;
/// With `rerank`, the reranker reads at least the first number of passages, and at most the second.
const RERANKED_MIN: usize = 20;
const RERANKED_MAX: usize = 50;
const MODES: [(&str, Mode); 3] =
    [("hybrid", Mode::Hybrid), ("text", Mode::Text), ("vector", Mode::Vector)];

/// The routes of all searches.
pub fn operations() -> Operations {
    Operations::new()
        .with(handler!(passages), Guards::READ)
        .merge(occurrences::operations())
        .merge(indexes::operations())
        .merge(releases::operations())
}

/// A search for passages.
#[derive(Debug)]
pub struct Search {
    pub query: PassageQuery,
    pub scope: Scope,
    pub(crate) purpose: Purpose,
}

/// The uses of hits, which need different parts of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    List,
    /// A list in the order of the reranker.
    Reranked,
    Answer,
}

/// The result of a [`Search`].
#[derive(Debug)]
pub struct Retrieved {
    pub hits: Vec<Hit>,
    pub weights: Vec<(String, f32)>,
    pub encoder: Option<Encoder>,
    pub(crate) remarks: Remarks,
    /// The rank at which the next page begins.
    next: Option<usize>,
}

/// The fields of [`PassageHits`] beyond those of a list.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Remarks {
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    facets: BTreeMap<String, Vec<FacetCount>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) corrections: Vec<Correction>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) notice: Option<SearchNotice>,
}

/// [`PassageHits`] with the metadata as it is stored.
#[derive(Debug, Serialize)]
struct Hits {
    #[serde(flatten)]
    list: List<Hit>,
    #[serde(flatten)]
    remarks: Remarks,
}

impl Retrieved {
    /// The documents of all hits.
    pub fn documents(&self) -> Quoted {
        Quoted(self.hits.iter().map(|hit| hit.document_id.clone()).collect())
    }
}

/// Body of `POST /v1/search`.
#[derive(Debug)]
struct Request {
    search: Search,
    cursor: Option<String>,
}

request_schemas!(Request = "SearchPassages");

impl FromShape for Request {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let mode = object.optional("mode", |mode| mode.about("`hybrid` if absent").one_of(&MODES));
        let limit =
            object.optional("limit", |limit| limit.about("10 if absent").integer(1..=PASSAGES_MAX));
        let rerank = object.optional("rerank", |flag| {
            flag.about("Order the hits with the reranker; `limit` is then at most 50").boolean()
        });
        let purpose = if rerank == Some(true) { Purpose::Reranked } else { Purpose::List };
        if purpose == Purpose::Reranked && limit.is_some_and(|limit| limit > RERANKED_MAX) {
            object.mistake("limit", format_args!("must be at most {RERANKED_MAX} with `rerank`"));
        }
        let prefix = object
            .optional("prefix", |flag| flag.about("The last word may be unfinished").boolean());
        let typos = object.optional("typos", |flag| {
            flag.about("With `false`, a word that no document has finds no similar one").boolean()
        });
        let facets = object.optional("facets", |fields| {
            fields
                .about("Fields of the metadata whose values are counted")
                .list(0..=FACETS_MAX, |field| field.text(1..=FIELD_CHARS_MAX))
        });
        let cursor = object.optional("cursor", |cursor| {
            cursor.about("The `next_cursor` of the same search").text(1..=FIELD_CHARS_MAX)
        });
        let scope = scopes::of_body(object);
        let query = PassageQuery {
            question: object.required("query", question)?,
            mode: mode.unwrap_or(Mode::Hybrid),
            skip: 0,
            limit: limit.unwrap_or(10),
            corrects_typos: typos.unwrap_or(true),
            completes_last_word: prefix.unwrap_or(false),
            facets: facets.unwrap_or_default(),
        };
        Some(Self { search: Search { query, scope, purpose }, cursor })
    }
}

pub fn question(item: Item<'_, '_>) -> Option<String> {
    item.text(1..=QUESTION_CHARS_MAX)
}

/// Find passages by words and by meaning
#[utoipa::path(post, path = PATH, tag = "search", operation_id = "search_passages",
    responses((status = 200, description = "The best passages first", body = PassageHits)))]
async fn passages(app: App, caller: Caller<DOCUMENTS_READ>, body: Json<Request>) -> HttpResult {
    let Request { mut search, cursor } = body.value;
    let key = app.cursors()?;
    // Later pages need not count again.
    let ranked = PassageQuery { facets: Vec::new(), ..search.query.clone() };
    let query = &format!("{ranked:?} {:?} {:?}", search.scope, search.purpose);
    let cursors = Cursor { tenant: &caller.tenant.to_string(), route: PATH, query };
    if let Some(cursor) = cursor {
        let rank = cursors.decode(&key, &cursor).and_then(|rank| codec::decode(&rank).ok());
        search.query.skip =
            rank.ok_or_else(|| Problem::invalid("/cursor", "is not a cursor of this search"))?;
    }
    let compute = async |admitted| {
        let (charged, found) = search.run_counted(&app, &caller, admitted, body.digests).await?;
        let next =
            found.next.filter(|&rank| rank < RANKS_MAX).and_then(|rank| codec::encode(&rank).ok());
        let list = List::new(found.hits, next.map(|rank| cursors.encode(&key, &rank)));
        Ok(charged.respond(StatusCode::OK, &Hits { list, remarks: found.remarks }))
    };
    metering::respond(&app, &caller, body.digests, compute).await
}

impl Search {
    pub fn hybrid(question: String, scope: Scope, limit: usize) -> Self {
        Self {
            query: PassageQuery::new(question, Mode::Hybrid, limit),
            scope,
            purpose: Purpose::List,
        }
    }

    /// Searches, and counts a request and a search of the caller if that succeeded.
    #[boxed]
    pub async fn run_counted(
        self,
        app: &App,
        caller: &Caller<DOCUMENTS_READ>,
        admitted: Admitted,
        body: BodyDigests,
    ) -> Result<(Charged, Retrieved), Problem> {
        let viewpoint = caller.viewpoint();
        let found = self.run(app, &viewpoint, admitted.grant()).await?;
        if let Some(here) = admitted.charge_here(app, caller).await? {
            return Ok((Charged::Here(here), found));
        }
        let written = commit(Meter::Searches, app, caller, body, found.documents()).await?;
        Ok((Charged::Committed(Box::new(written)), found))
    }

    /// Like [`Self::run_counted`], for the work of another meter that begins with a search. It has a log entry.
    pub(crate) async fn run_as(
        self,
        meter: Meter,
        app: &App,
        caller: &Caller<DOCUMENTS_READ>,
        grant: Grant,
        body: BodyDigests,
    ) -> Result<(CommittedWrite, Retrieved), Problem> {
        let viewpoint = caller.viewpoint();
        let found = self.run(app, &viewpoint, grant).await?;
        let written = commit(meter, app, caller, body, found.documents()).await?;
        Ok((written, found))
    }

    /// Finds the passages, orders them, and marks what answers withhold.
    #[boxed]
    pub async fn run(
        self,
        app: &App,
        viewpoint: &Viewpoint,
        grant: Grant,
    ) -> Result<Retrieved, Problem> {
        let purpose = self.purpose;
        let mut found = if purpose == Purpose::Reranked {
            let reranker = pairs::reranker(app).await?;
            self.reranked(app, viewpoint, grant, reranker).await?
        } else {
            self.retrieve(app, viewpoint).await?
        };
        // An older cluster has no further pages.
        found.next.take_if(|_| app.check_protocol(ProtocolRange::SCOPES).is_err());
        prepare(app, viewpoint, &mut found.hits).await?;
        if purpose == Purpose::Answer {
            Box::pin(quarantine::mark_labels(app, viewpoint.tenant, &mut found.hits)).await?;
        }
        Ok(found)
    }

    /// The reranker orders each run of ranks by itself, so that no hit is on two pages.
    async fn reranked(
        mut self,
        app: &App,
        viewpoint: &Viewpoint,
        grant: Grant,
        reranker: Model,
    ) -> Result<Retrieved, Problem> {
        let PassageQuery { question, skip, limit, .. } = self.query.clone();
        let run = limit.max(RERANKED_MIN);
        self.query.skip = skip / run * run;
        self.query.limit = run;
        let mut found = self.retrieve(app, viewpoint).await?;
        let passages =
            Vec::from_iter(found.hits.iter().map(|hit| labelled(&hit.source(), &hit.text)));
        let logits = Pairs::new(app, grant).rank(reranker, &question, &passages).await?;
        for (hit, logit) in found.hits.iter_mut().zip(logits) {
            hit.score = probability(logit);
        }
        found.hits.sort_by(|a, b| b.score.total_cmp(&a.score));
        if skip % run + limit < found.hits.len() {
            found.next = Some(skip + limit);
        }
        found.hits = found.hits.into_iter().skip(skip % run).take(limit).collect();
        Ok(found)
    }

    async fn retrieve(self, app: &App, viewpoint: &Viewpoint) -> Result<Retrieved, Problem> {
        let Self { query, scope, purpose } = self;
        let end = query.skip + query.limit;
        let (response, _) =
            scopes::look_up(app, viewpoint, scope.clone(), Lookup::Passages(query)).await?;
        let SearchResponse::Passages(found) = response else { return Err(internal(())) };
        let Passages { mut passages, has_more, terms, corrections, facets, gap, weights, encoder } =
            found;
        // Of passages with equal scores, that of the oldest document comes first.
        passages.sort_by_key(|passage| (passage.of.id, passage.bytes.start));
        passages.sort_by(|a, b| b.of.score.total_cmp(&a.of.score));
        let terms = if purpose == Purpose::Answer { Vec::new() } else { terms };
        let extras = Extras { terms, has_context: purpose != Purpose::List };
        let count = |(value, documents)| FacetCount { value, documents };
        let remarks = Remarks {
            facets: facets
                .into_iter()
                .map(|(field, all)| (field, all.into_iter().map(count).collect()))
                .collect(),
            corrections: corrections
                .into_iter()
                .map(|(typed, searched)| Correction { typed, searched })
                .collect(),
            notice: gap.map(|gap| scopes::notice(gap, &scope)),
        };
        let hits = hits::read(app, viewpoint.tenant, passages, extras).await?;
        Ok(Retrieved { hits, weights, encoder, remarks, next: has_more.then_some(end) })
    }
}

/// Counts and audits a request with one unit of a meter, in a log entry.
#[boxed]
async fn commit(
    meter: Meter,
    app: &App,
    caller: &Caller<DOCUMENTS_READ>,
    body: BodyDigests,
    quoted: Quoted,
) -> Result<CommittedWrite, Problem> {
    let write = caller.idempotent_write(body);
    let mut written =
        app.transact(caller, Vec::new(), vec![Write::Meter(meter, 1)], &write).await?;
    written.quoted = quoted;
    Ok(written)
}

/// The steps before a caller sees hits: the audit of their reads, and their verdicts.
async fn prepare(app: &App, viewpoint: &Viewpoint, hits: &mut [Hit]) -> Result<(), Problem> {
    let audited =
        hits.iter().filter(|hit| hit.found.of.is_audited).map(|hit| hit.found.of.id).collect();
    viewpoint.record_reads(app, audited).await?;
    quarantine::mark(app, viewpoint.tenant, hits).await
}
