//! `POST /v1/search`: the passages of a tenant's documents that fit a question, by words and by meaning.

use std::cell::OnceCell;
use std::collections::HashSet;
use std::sync::LazyLock;

use actors::indexes::{SearchResponse, stored_blocks, unless_lost};
use api::List;
use api::blocks::Location;
use api::search::PassageHit;
use axum::http::StatusCode;
use base::grant::Grant;
use base::shares::{CpuTime, Pool, compute, share_of_cores};
use protocol::TenantId;
use protocol::documents::Unit;
use protocol::documents::search::{
    self as owner, DEFAULT_ENCODER, Encoder, Match, Mode, PassageMatch, Passages, Tag,
};
use protocol::id::DocumentId;
use protocol::prices::Meter;
use protocol::versions::ProtocolRange;
use search::IsLate;
use search::answer::Source;
use search::answer::reading::{labelled, probability};
use search::outline::{Cursor, Outline};
use serde::Serialize;
use serde_json::value::RawValue;
use structure::Structure;
use web::app::{App, CommittedWrite, unanswered};
use web::auth::{Caller, DOCUMENTS_READ};
use web::boxed;
use web::error::{Code, HttpResult, Outcome, Problem, internal};
use web::grants::Viewpoint;
use web::json::{BodyDigests, FromShape, Item, Json, Object, request_schemas};
use web::memory::READ_WAIT;
use web::operations::{Guards, Operations, handler};
use web::quoted::Quoted;
use web::reads::{self, Fetched};
use web::replies::IdempotentRequest;
use web::served::Served;

use crate::documents;
use crate::documents::blocks::{Locator, Spots};

pub mod indexes;
pub mod metering;
pub mod occurrences;
pub(crate) mod pairs;
pub(crate) mod quarantine;
pub mod sent_texts;

use pairs::{Model, Pairs};

pub const QUESTION_CHARS_MAX: usize = 4_000;
pub const PASSAGES_MAX: usize = search::ranking::DEPTH;
/// With `rerank`, the reranker reads at least the first number of passages, and at most the second.
const RERANKED_MIN: usize = 20;
const RERANKED_MAX: usize = 50;
const MODES: [(&str, Mode); 3] =
    [("hybrid", Mode::Hybrid), ("text", Mode::Text), ("vector", Mode::Vector)];

/// A longer text is searched on another thread.
const INLINE_BYTES_MAX: u64 = 8 << 10;
const LONG_TEXTS_MAX: usize = 12;

/// Long texts that a node holds and searches at a time.
static LONG_TEXTS: LazyLock<Pool> =
    LazyLock::new(|| Pool::new("searched_texts", LONG_TEXTS_MAX, share_of_cores()));

/// The routes of all searches.
pub fn operations() -> Operations {
    Operations::new()
        .with(handler!(passages), Guards::READ)
        .merge(occurrences::operations())
        .merge(indexes::operations())
}

/// A search for passages.
#[derive(Debug)]
pub struct Search {
    pub question: String,
    pub tags: Vec<Tag>,
    pub mode: Mode,
    pub limit: usize,
    /// Also finds the headings of the hits, which takes a pass over their documents.
    pub with_outlines: bool,
    /// The reranker orders the hits.
    pub is_reranked: bool,
}

/// The result of a [`Search`].
#[derive(Debug)]
pub struct Retrieved {
    pub hits: Vec<Hit>,
    /// That of the first line of each hit.
    pub outlines: Vec<Outline>,
    pub weights: Vec<(String, f32)>,
    pub encoder: Option<Encoder>,
    /// The document and the start of each hit whose verdict was stored.
    judged: HashSet<(String, usize)>,
}

impl Retrieved {
    /// The documents of all hits.
    pub fn documents(&self) -> Quoted {
        Quoted(self.hits.iter().map(|hit| hit.document_id.clone()).collect())
    }
}

/// A [`PassageHit`] with its metadata as it is stored.
#[derive(Debug, Serialize)]
pub struct Hit {
    pub document_id: String,
    pub(super) version: u64,
    pub title: Option<String>,
    pub metadata: Box<RawValue>,
    pub(super) start: usize,
    end: usize,
    pub text: String,
    pub score: f32,
    text_score: Option<f32>,
    vector_score: Option<f32>,
    /// A scan finds an attack in the passage or in the title.
    pub quarantined: bool,
    #[serde(flatten)]
    pub location: Location,
    #[serde(skip)]
    pub(crate) spots: Spots,
    /// Its document, if the audit records that it is shown.
    #[serde(skip)]
    audited: Option<DocumentId>,
}

request_schemas!(Search = "SearchPassages");

impl FromShape for Search {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let mode = object.optional("mode", |mode| mode.about("`hybrid` if absent").one_of(&MODES));
        let limit =
            object.optional("limit", |limit| limit.about("10 if absent").integer(1..=PASSAGES_MAX));
        let rerank = object.optional("rerank", |flag| {
            flag.about("Order the hits with the reranker; `limit` is then at most 50").boolean()
        });
        let is_reranked = rerank.unwrap_or(false);
        if is_reranked && limit.is_some_and(|limit| limit > RERANKED_MAX) {
            object.mistake("limit", format_args!("must be at most {RERANKED_MAX} with `rerank`"));
        }
        let tags = tags(object);
        let question = object.required("query", question)?;
        Some(Self {
            question,
            tags,
            mode: mode.unwrap_or(Mode::Hybrid),
            limit: limit.unwrap_or(10),
            with_outlines: is_reranked,
            is_reranked,
        })
    }
}

pub fn question(item: Item<'_, '_>) -> Option<String> {
    item.text(1..=QUESTION_CHARS_MAX)
}

/// Reads the fields `collection` and `filter`.
pub(super) fn tags(object: &mut Object<'_, '_>) -> Vec<Tag> {
    Tag::all(documents::collection(object).as_ref(), documents::metadata(object, "filter").as_ref())
}

/// Find passages by words and by meaning
#[utoipa::path(post, path = "/v1/search", tag = "search", operation_id = "search_passages",
    responses((status = 200, description = "The best passages first", body = List<PassageHit>)))]
async fn passages(app: App, caller: Caller<DOCUMENTS_READ>, body: Json<Search>) -> HttpResult {
    let once = IdempotentRequest::new(&app, &caller, body.digests).demand(metering::demand());
    let compute = async |grant| {
        let (admitted, found) = body.value.run_counted(&app, &caller, grant, body.digests).await?;
        Ok(admitted.respond(StatusCode::OK, &List::new(found.hits, None)))
    };
    once.respond(compute).await
}

impl Search {
    pub fn hybrid(question: String, tags: Vec<Tag>, limit: usize) -> Self {
        Self { question, tags, mode: Mode::Hybrid, limit, with_outlines: false, is_reranked: false }
    }

    /// Searches, and counts a request and a search of the caller if that succeeded.
    #[boxed]
    pub async fn run_counted(
        self,
        app: &App,
        caller: &Caller<DOCUMENTS_READ>,
        grant: Grant,
        body: BodyDigests,
    ) -> Result<(CommittedWrite, Retrieved), Problem> {
        self.run_as(Meter::Searches, app, caller, grant, body).await
    }

    /// Like [`Self::run_counted`], for the work of another meter that begins with a search.
    pub(crate) async fn run_as(
        self,
        meter: Meter,
        app: &App,
        caller: &Caller<DOCUMENTS_READ>,
        grant: Grant,
        body: BodyDigests,
    ) -> Result<(CommittedWrite, Retrieved), Problem> {
        let viewpoint = caller.viewpoint(app).await?;
        let found = self.run(app, &viewpoint, grant).await?;
        let write = caller.idempotent_write(body);
        let mut written = app.transact(caller, Vec::new(), app.metered(meter), &write).await?;
        written.quoted = found.documents();
        Ok((written, found))
    }

    /// Finds the passages, orders them, and marks those with an attack.
    #[boxed]
    pub async fn run(
        self,
        app: &App,
        viewpoint: &Viewpoint,
        grant: Grant,
    ) -> Result<Retrieved, Problem> {
        let tenant = grant.tenant();
        let mut found = if self.is_reranked {
            let reranker = pairs::reranker(app).await?;
            self.reranked(app, viewpoint, grant, reranker).await?
        } else {
            self.retrieve(app, viewpoint).await?
        };
        viewpoint
            .record_reads(app, found.hits.iter().filter_map(|hit| hit.audited).collect())
            .await?;
        let is_new = |hit: &&mut Hit| !found.judged.contains(&(hit.document_id.clone(), hit.start));
        let new = Vec::from_iter(found.hits.iter_mut().filter(is_new));
        let passages = new.iter().map(|hit| hit.text.clone()).collect();
        let titles = new.iter().map(|hit| hit.title.clone()).collect();
        let attacks = quarantine::of_hits(app, tenant, passages, titles).await?;
        for (hit, is_attack) in new.into_iter().zip(attacks) {
            hit.quarantined = is_attack;
        }
        Ok(found)
    }

    async fn reranked(
        self,
        app: &App,
        viewpoint: &Viewpoint,
        grant: Grant,
        reranker: Model,
    ) -> Result<Retrieved, Problem> {
        let question = self.question.clone();
        let limit = self.limit;
        let wider = Self { limit: limit.max(RERANKED_MIN), ..self };
        let found = wider.retrieve(app, viewpoint).await?;
        let mut hits: Vec<_> = found.hits.into_iter().zip(found.outlines).collect();
        let passage = |(hit, outline): &(Hit, Outline)| {
            let title = hit.title.as_deref().unwrap_or_default();
            labelled(&Source { title, outline, text: &hit.text }, &hit.text)
        };
        let passages: Vec<_> = hits.iter().map(passage).collect();
        let logits = Pairs::new(app, grant).rank(reranker, &question, &passages).await?;
        for ((hit, _), logit) in hits.iter_mut().zip(logits) {
            hit.score = probability(logit);
        }
        hits.sort_by(|a, b| b.0.score.total_cmp(&a.0.score));
        let (hits, outlines) = hits.into_iter().take(limit).unzip();
        Ok(Retrieved {
            hits,
            outlines,
            weights: found.weights,
            encoder: found.encoder,
            judged: found.judged,
        })
    }

    async fn retrieve(self, app: &App, viewpoint: &Viewpoint) -> Result<Retrieved, Problem> {
        let tenant = viewpoint.tenant;
        let Self { question, tags, mode, limit, with_outlines, .. } = self;
        let (response, _) =
            ask_owner(app, viewpoint, owner::Request::Passages { question, tags, mode, limit })
                .await?;
        let SearchResponse::Passages(Passages { mut passages, weights, encoder }) = response else {
            return Err(internal(()));
        };
        // Each text is read once.
        passages.sort_by_key(|passage| (passage.of.id, passage.bytes.start));
        let blobs = app.system.blobs.of(tenant);
        let mut time = CpuTime::OF_SEARCH;
        let (mut hits, mut judged) = (Vec::new(), HashSet::new());
        for own in passages.chunk_by(is_same_document) {
            let metadata = documents::stored_metadata(&blobs, own[0].metadata).await;
            let Some(metadata) = unless_lost(metadata)? else { continue };
            let matches = own.to_vec();
            let read = in_text(app, tenant, own[0].of, &mut time, move |text, is_late| {
                (!is_late()).then(|| hits_in(text, matches, &metadata, with_outlines))
            });
            if let Some(found) = read.await? {
                let found = found.ok_or_else(|| internal(()))?;
                let stored = found.iter().zip(own).filter(|(_, of)| of.is_attack.is_some());
                judged.extend(stored.map(|((hit, _), _)| (hit.document_id.clone(), hit.start)));
                hits.extend(found);
            }
        }
        hits.sort_by(|a, b| b.0.score.total_cmp(&a.0.score));
        let (hits, outlines) = hits.into_iter().unzip();
        Ok(Retrieved { hits, outlines, weights, encoder, judged })
    }
}

/// A text in which hits are looked for. Its blocks are inferred only if there is one.
struct Searched {
    text: String,
    structure: OnceCell<Structure>,
    is_from_file: bool,
}

impl Searched {
    fn locator(&self) -> Locator<'_> {
        Locator::new(&self.text, self.structure.get_or_init(|| Structure::inferred(&self.text)))
    }
}

/// Reads a text and searches it within the time that the request has left. `None` if the text is lost.
async fn in_text<T: Send + 'static>(
    app: &App,
    tenant: TenantId,
    Match { text, blocks, .. }: Match,
    time: &mut CpuTime,
    search: impl FnOnce(&Searched, IsLate<'_>) -> Option<T> + Send + 'static,
) -> Result<Option<T>, Problem> {
    let is_long = text.bytes > INLINE_BYTES_MAX;
    let place = if is_long { Some(LONG_TEXTS.take(tenant, 1, READ_WAIT).await?) } else { None };
    let Some(text) = unless_lost(app.system.blobs.of(tenant).text(text).await)? else {
        return Ok(None);
    };
    let stored = stored_blocks(&app.system.blobs.of(tenant), blocks).await?;
    let bytes = text.len();
    let mut left = *time;
    let run = move || {
        let _place = place;
        let own = stored.and_then(|stored| Structure::decode(&stored, &text));
        let searched = Searched {
            is_from_file: own.is_some(),
            structure: own.map_or_else(OnceCell::new, OnceCell::from),
            text,
        };
        let found = left.spend(|is_late| search(&searched, is_late));
        (found, left)
    };
    let (found, left) = if is_long { compute(bytes, run).await.map_err(internal)? } else { run() };
    *time = left;
    found.map(Some).ok_or_else(|| unanswered(&actors::OwnerError::Deadline))
}

/// The hits of one text, from matches with ascending starts. `None` if one is not in the text.
fn hits_in(
    searched: &Searched,
    matches: Vec<PassageMatch>,
    metadata: &RawValue,
    with_outlines: bool,
) -> Option<Vec<(Hit, Outline)>> {
    let whole = &searched.text;
    let locator = searched.locator();
    let mut cursor = with_outlines
        .then(|| Cursor::along(whole, searched.structure.get().filter(|_| searched.is_from_file)));
    let mut hits = Vec::new();
    let mut counted = 0;
    let mut start = 0;
    for PassageMatch { of, title, bytes, text_score, vector_score, is_attack, .. } in matches {
        let Match { id, version, score, is_audited, .. } = of;
        let text = whole.get(bytes.clone())?.to_owned();
        start += Unit::Char.count(whole.get(counted..bytes.start)?);
        counted = bytes.start;
        let outline = cursor.as_mut().map(|cursor| cursor.at(bytes.start).clone());
        let spots = locator.spots(&bytes);
        let hit = Hit {
            location: spots.location(&(0..text.len())),
            spots,
            document_id: id.to_string(),
            version,
            title,
            metadata: metadata.to_owned(),
            start,
            end: start + Unit::Char.count(&text),
            text,
            score,
            text_score,
            vector_score,
            quarantined: is_attack == Some(true),
            audited: is_audited.then_some(id),
        };
        hits.push((hit, outline.unwrap_or_default()));
    }
    Some(hits)
}

fn is_same_document(a: &PassageMatch, b: &PassageMatch) -> bool {
    a.of.id == b.of.id
}

async fn ask_owner(
    app: &App,
    viewpoint: &Viewpoint,
    request: owner::Request,
) -> Result<(SearchResponse, Served), Problem> {
    app.check_protocol(ProtocolRange::WORKLOADS)?;
    let request = match viewpoint.limited_to() {
        Some(user) => owner::Request::ForUser(user.clone(), Box::new(request)),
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

fn no_encoder() -> Problem {
    let detail = format!(
        "vectors need a sentence encoder, which an operator adds with `skep model install {DEFAULT_ENCODER}`"
    );
    Problem::new(Code::Conflict).detail(detail)
}
