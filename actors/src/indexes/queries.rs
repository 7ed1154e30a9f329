//! Answers searches on the replicas of a shard.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use api::search::IndexStatus;
use base::grant::Grant;
use base::shares::{Busy, CpuTime, Permit};
use blobs::BlobError;
use futures::future::BoxFuture;
use protocol::documents::Document;
use protocol::documents::search::{
    DEFAULT_ENCODER, Match, Mode, PassageMatch, Passages, Request, Tag,
};
use protocol::peer::OwnerResponse;
use protocol::people::UserId;
use protocol::records::Collection as _;
use protocol::{GroupId, Refusal, TenantId};
use raft::Group;
use search::query::{BadQuery, Query, Syntax};
use search::ranking::{self, Ranked, Ranking};
use search::vectors::Filter;
use search::{IsLate, Key};
use tokio::sync::OwnedRwLockReadGuard;
use tokio::time::{Instant, timeout};
use tracing::{debug, warn};

use super::corpus::{Corpus, SpaceId, State};
use super::{IndexError, Indexes};
use crate::models::NotReady;
use crate::owner_request::{OwnerError, OwnerResult};
use crate::router::LocalIndexes;
use crate::slots::SlotError;

/// Longest wait for the text index. The node of the client waits 8 s for the answer.
const TEXTS_TIMEOUT: Duration = Duration::from_secs(6);
/// The same on a follower, which can leave the search to the owner.
const FOLLOWER_TEXTS_TIMEOUT: Duration = Duration::from_millis(250);
/// Longest wait for a place among the searches that compute.
const SEARCH_WAIT: Duration = Duration::from_secs(2);
/// Longest wait for stored vectors that are not loaded yet.
const VECTORS_WAIT: Duration = Duration::from_secs(1);

/// The answer to a search. It travels between nodes as JSON.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub enum SearchResponse {
    Documents(Vec<Match>),
    Passages(Passages),
    Status(Vec<IndexStatus>),
    /// The index lacks acknowledged changes, and goes on reading them.
    Behind,
    NoEncoder,
    /// Ranges of jobs or audit records without a match.
    Skip(Vec<RangeInclusive<u128>>),
}

/// The documents in which a search looks.
struct Selection {
    tags: Vec<Tag>,
    /// The caller, if documents may be hidden from it.
    user: Option<UserId>,
}

impl LocalIndexes for Indexes {
    fn search_replica(
        self: Arc<Self>,
        group: Group,
        tenant: TenantId,
        request: Request,
    ) -> BoxFuture<'static, Option<OwnerResult>> {
        Box::pin(async move {
            group.view().tenants.get(tenant)?;
            match self.search(&group, tenant, request).await {
                Ok(response) => {
                    serde_json::to_vec(&response).ok().map(OwnerResponse::Found).map(Ok)
                }
                // The owner would spend the same on these.
                Err(error @ (IndexError::Deadline | IndexError::Busy(Busy::Share { .. }))) => {
                    Some(Err(failure(error, group.id(), tenant)))
                }
                Err(error) => {
                    debug!(%tenant, %error, "search left to the owner");
                    None
                }
            }
        })
    }
}

impl Indexes {
    pub(crate) async fn answer(
        self: Arc<Self>,
        group: Group,
        tenant: TenantId,
        request: Request,
    ) -> OwnerResult {
        if group.read().await?.tenants.get(tenant).is_none() {
            return Ok(OwnerResponse::Refused(Refusal::NoTenant));
        }
        let response = match Box::pin(self.search(&group, tenant, request)).await {
            Err(IndexError::Behind) => Ok(SearchResponse::Behind),
            response => response,
        };
        let json = response.and_then(|response| Ok(serde_json::to_vec(&response)?));
        json.map(OwnerResponse::Found).map_err(|error| failure(error, group.id(), tenant))
    }

    async fn search(
        self: &Arc<Self>,
        group: &Group,
        tenant: TenantId,
        request: Request,
    ) -> Result<SearchResponse, IndexError> {
        let (user, request) = request.without_user();
        match request {
            Request::Documents { query, tags, ranks } => {
                self.documents(group, tenant, Query::parse(&query), Selection { tags, user }, ranks)
                    .await
            }
            Request::BooleanDocuments { query, tags, ranks } => {
                let query = Query::parse_in(Syntax::Boolean, &query);
                self.documents(group, tenant, query, Selection { tags, user }, ranks).await
            }
            Request::Passages { question, tags, mode, limit } => {
                let corpus = self.current(group, tenant).await?;
                self.passages(group, &corpus, &question, Selection { tags, user }, mode, limit)
                    .await
            }
            Request::Status => {
                let corpus = self.current(group, tenant).await?;
                Ok(SearchResponse::Status(self.status(group, &corpus, user.as_ref()).await?))
            }
            Request::StoreVerdicts => {
                let corpus = self.current(group, tenant).await?;
                corpus.wants_verdicts.store(true, Ordering::Relaxed);
                corpus.may_lack_vectors.store(true, Ordering::Relaxed);
                Ok(SearchResponse::Status(Vec::new()))
            }
            Request::History(search) => self.search_history(group, tenant, search).await,
            // A request has one user.
            Request::ForUser(..) => Err(OwnerError::Internal { group: group.id() }.into()),
        }
    }

    async fn documents(
        self: &Arc<Self>,
        group: &Group,
        tenant: TenantId,
        query: Result<Query, BadQuery>,
        selection: Selection,
        ranks: Range<usize>,
    ) -> Result<SearchResponse, IndexError> {
        // The node of the client has checked the query.
        let Ok(query) = query else { return Ok(SearchResponse::Documents(Vec::new())) };
        let corpus = self.current(group, tenant).await?;
        let state = Arc::clone(&corpus.state).read_owned().await;
        let found = self.compute(tenant, state, move |state, is_late| {
            documents(state, &query, selection, ranks, is_late)
        });
        let mut found = found.await?;
        if let SearchResponse::Documents(matches) = &mut found {
            for of in matches {
                if let Some(document) = corpus.record(group, &Document::record(of.id))? {
                    of.is_audited = corpus.is_audited(group, &document)?;
                }
            }
        }
        Ok(found)
    }

    /// Waits until the text index of a tenant has all documents of the replica.
    async fn current(
        self: &Arc<Self>,
        group: &Group,
        tenant: TenantId,
    ) -> Result<Arc<Corpus>, IndexError> {
        if let Some(corpus) = self.up_to_date(group, tenant) {
            corpus.may_lack_vectors.store(true, Ordering::Relaxed);
            return Ok(corpus);
        }
        let waiting = self.waiting.try_take(tenant, 1).map_err(|_| IndexError::Behind)?;
        let (indexes, replica) = (Arc::clone(self), group.clone());
        // The task goes on when the search stops waiting, because a commit must not be cancelled halfway.
        let caught_up =
            tokio::spawn(async move { (indexes.catch_up(&replica, tenant).await, waiting).0 });
        let wait = if group.is_owner() { TEXTS_TIMEOUT } else { FOLLOWER_TEXTS_TIMEOUT };
        timeout(wait, caught_up).await.map_err(|_| IndexError::Behind)??
    }

    /// The indexes of a tenant, if they have nothing to read.
    fn up_to_date(&self, group: &Group, tenant: TenantId) -> Option<Arc<Corpus>> {
        let corpus = Arc::clone(self.tenants().get(&tenant)?);
        let read = *corpus.texts_read.try_lock().ok()?;
        let (position, _) = group.view().records.changes(tenant, Document::NAME, None);
        (read == Some(position)).then_some(corpus)
    }

    async fn passages(
        &self,
        group: &Group,
        corpus: &Corpus,
        question: &str,
        Selection { tags, user }: Selection,
        mode: Mode,
        limit: usize,
    ) -> Result<SearchResponse, IndexError> {
        let (state, vector) = loop {
            let vector = if mode == Mode::Text {
                None
            } else {
                match self.embed_question(group, corpus, question).await {
                    // The endpoint of the encoder is down, and the words still find something.
                    Err(IndexError::Slot(SlotError::NoModel(_))) if mode == Mode::Hybrid => None,
                    vector => vector?,
                }
            };
            let state = Arc::clone(&corpus.state).read_owned().await;
            // Another generation may have become active meanwhile.
            if vector.as_ref().is_none_or(|(space, _)| state.spaces.contains_key(space)) {
                break (state, vector);
            }
        };
        let has_encoder =
            || self.router.map().is_some_and(|map| map.models.encoder(DEFAULT_ENCODER).is_some());
        if mode == Mode::Vector && vector.is_none() && !has_encoder() {
            return Ok(SearchResponse::NoEncoder);
        }
        let encoder = vector.as_ref().map(|&((_, encoder), _)| encoder);
        let stems = if mode == Mode::Vector { Vec::new() } else { search::answer::terms(question) };
        let reader = user.clone();
        let ranked = self.compute(corpus.tenant, state, move |state, is_late| {
            let hidden = state.hidden_from(reader.as_ref());
            let by_vector =
                vector.as_ref().map(|(space, vector)| (&state.spaces[space].index, &vector[..]));
            let is_filtered = !tags.is_empty() || !hidden.is_empty();
            let has_tags = state.filter(tags, is_late)?;
            let allows = |key: Key| !hidden.contains(&key) && has_tags(key);
            let filter: Filter<'_> = if is_filtered { Some(&allows) } else { None };
            let texts = state.text.without(&hidden);
            let ranked = ranking::rank(&texts, &stems, by_vector, filter, limit, is_late)?;
            let Ranking { hits, weights } = ranked.ok_or(IndexError::Deadline)?;
            let ranked = hits
                .into_iter()
                .filter_map(|hit| Some((state.found(hit.passage.key, hit.score)?, hit)));
            Ok((ranked.collect::<Vec<_>>(), stems.into_iter().zip(weights).collect()))
        });
        let ((ranked, weights), mut passages) = (ranked.await?, Vec::new());
        let detector = self.detector();
        for (mut of, Ranked { passage, text: text_score, vector: vector_score, .. }) in ranked {
            // The record may be newer than the index.
            if let Some(document) = corpus.record::<Document>(group, &Document::record(of.id))?
                && !user.as_ref().is_some_and(|user| document.access.excludes(user))
            {
                of.is_audited = corpus.is_audited(group, &document)?;
                let place = (passage.key, passage.start..passage.end);
                let is_attack = self
                    .stored_verdict((group, corpus), detector, (&document, of.text), place)
                    .await?;
                let Document { title, metadata, .. } = document;
                let bytes = passage.start as usize..passage.end as usize;
                passages.push(PassageMatch {
                    of,
                    title,
                    metadata,
                    bytes,
                    text_score,
                    vector_score,
                    is_attack,
                });
            }
        }
        let lacks_verdict = passages.iter().any(|passage| passage.is_attack.is_none());
        self.ask_for_verdicts(group, corpus, lacks_verdict);
        Ok(SearchResponse::Passages(Passages { passages, weights, encoder }))
    }

    /// The vector of a question in the active generation, if there is one and its encoder still exists.
    async fn embed_question(
        &self,
        group: &Group,
        corpus: &Corpus,
        question: &str,
    ) -> Result<Option<(SpaceId, Arc<[f32]>)>, IndexError> {
        let began = Instant::now();
        while self.load_vectors(group, corpus).await? {
            if began.elapsed() < VECTORS_WAIT {
                continue;
            }
            if !group.is_owner() {
                return Err(IndexError::Behind);
            }
            break;
        }
        let Some(space) = corpus.state.read().await.active() else { return Ok(None) };
        match self.encoders.embed(Grant::of_search(corpus.tenant), space.1, &[question]).await {
            Err(IndexError::Model(NotReady::Gone)) => Ok(None),
            vectors => Ok(vectors?.pop().map(|vector| (space, vector))),
        }
    }

    async fn compute<T: Send + 'static>(
        &self,
        tenant: TenantId,
        state: OwnedRwLockReadGuard<State>,
        search: impl FnOnce(&State, IsLate<'_>) -> Result<T, IndexError> + Send + 'static,
    ) -> Result<T, IndexError> {
        let place = self.search_place(tenant).await?;
        let computed = tokio::task::spawn_blocking(move || {
            // The thread holds the place, because it goes on when the caller has gone.
            let _place = place;
            let mut time = CpuTime::OF_SEARCH;
            base::tallies::timed(tenant, || time.spend(|is_late| search(&state, is_late)))
        });
        computed.await?
    }

    pub(super) async fn search_place(&self, tenant: TenantId) -> Result<Permit, IndexError> {
        Ok(self.searches.take(tenant, 1, SEARCH_WAIT).await?)
    }
}

/// The true cause of a failed search, for the node of the client.
fn failure(error: IndexError, group: GroupId, tenant: TenantId) -> OwnerError {
    let failure = match &error {
        IndexError::Busy(busy) => return OwnerError::busy(group, *busy),
        IndexError::Deadline => return OwnerError::Deadline,
        IndexError::Owner(error) => error.clone(),
        IndexError::Blob(BlobError::Missing(_) | BlobError::NoMap) => {
            OwnerError::NoQuorum { group }
        }
        IndexError::Model(_)
        | IndexError::Slot(_)
        | IndexError::Derived(_)
        | IndexError::Behind => OwnerError::Overloaded { group },
        IndexError::Blob(_)
        | IndexError::Files(_)
        | IndexError::Record(_)
        | IndexError::Panicked(_) => OwnerError::Internal { group },
    };
    warn!(%tenant, %error, "search failed");
    failure
}

fn documents(
    state: &State,
    query: &Query,
    Selection { tags, user }: Selection,
    ranks: Range<usize>,
    is_late: IsLate<'_>,
) -> Result<SearchResponse, IndexError> {
    let hidden = state.hidden_from(user.as_ref());
    let mut found =
        state.text.without(&hidden).find(query, is_late)?.ok_or(IndexError::Deadline)?;
    let allows = state.filter(tags, is_late)?;
    found.retain(|&(key, _)| allows(key));
    // Of documents with equal scores, the oldest comes first.
    let found = found.into_iter().map(|(key, score)| ((state.entries[&key].id, key), score));
    let best = search::best(found.collect(), ranks.end).into_iter().skip(ranks.start);
    Ok(SearchResponse::Documents(
        best.filter_map(|((_, key), score)| state.found(key, score)).collect(),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_panic_or_an_undecodable_record_is_a_defect_and_no_overload() {
        let group = GroupId(1);
        let panicked = tokio::spawn(async { panic!("a defect") }).await.unwrap_err();
        let undecodable = serde_json::from_str::<Document>("{").unwrap_err();
        for error in [IndexError::Panicked(panicked), IndexError::Record(undecodable)] {
            assert_eq!(failure(error, group, TenantId(1)), OwnerError::Internal { group });
        }
    }
}
