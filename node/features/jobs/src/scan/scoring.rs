//! Admits, charges and scores the texts of a request. Invariant: one log entry charges all of them.

use std::sync::Arc;

use actors::cache::{CacheScope, Lookup, ModelCacheKeys, ModelOutput, ScoredText};
use actors::detectors::Detector;
use actors::models::Loaded;
use actors::scans::PlacedScan;
use actors::slots::{Scanned, SlotError};
use actors::texts::Texts;
use actors::verdict::RenderedVerdict;
use axum::http::StatusCode;
use base::pepper::Pepper;
use futures::StreamExt as _;
use protocol::limits::BillingContext;
use protocol::models::Source;
use protocol::usage::Command;
use protocol::{Digest, Reply, TenantId};
use web::app::{App, CommittedWrite};
use web::auth::{Caller, SCAN};
use web::error::{Code, Outcome, Problem};
use web::idempotency::IdempotentWrite;
use web::served::PlacementReasons;

use super::TIME_MAX;
use super::depth::{self, Depth};

/// Documents that an inference slot gets at a time.
const CHUNK_DOCUMENTS: usize = 16;
/// Bytes of a chunk of long documents. The scans of other tenants wait for the chunk that a slot has begun.
const CHUNK_BYTES: usize = 16 << 10;
/// Chunks of one request that are queued at a time, so that one request does not fill the queues of the slots.
const CHUNKS_AT_ONCE: usize = 8;

/// Texts that come from the same source.
pub(super) struct Group {
    pub(super) source: Source,
    pub(super) texts: Vec<String>,
}

/// The result of a document, as the response shows it.
pub(super) struct Shown {
    pub(super) rendered: Arc<RenderedVerdict>,
    pub(super) sha256: Digest,
    pub(super) cached: bool,
}

/// One result per document, group after group, and the nodes that scored them.
pub(super) struct Scores {
    pub(super) results: Vec<Shown>,
    pub(super) nodes: PlacementReasons,
    /// The detector; `None` is the built-in one.
    pub(super) model: Option<Arc<Loaded>>,
}

/// A group after its lookup in the result cache.
struct LookedUp {
    source: Source,
    documents: usize,
    lookup: Lookup,
}

/// Admits a request and scores its texts.
pub(super) async fn admit_and_scan(
    app: &App,
    caller: &Caller<SCAN>,
    write: &IdempotentWrite,
    bytes: u64,
    groups: Vec<Group>,
    depth: Option<Depth>,
) -> Result<(CommittedWrite, Scores), Problem> {
    let documents = groups.iter().map(|group| group.texts.len()).sum();
    caller.check_size(documents, bytes)?;
    if write.key.is_none() {
        caller.check_exhausted(app, documents)?;
    }
    let tenant = caller.key().map(|key| &key.tenant);
    let model = match depth::is_thorough(depth, tenant) {
        true => Some(Box::pin(depth::thorough(app, tenant, &groups)).await?),
        false => None,
    };
    let (billing, _held) = caller.billing(app);
    let scored = charge_and_score(app, caller, write, billing, groups, model);
    match tokio::time::timeout(TIME_MAX, scored).await {
        Ok(scored) => scored,
        Err(_) => Err(Problem::new(Code::Deadline).outcome(Outcome::Unknown)),
    }
}

/// Looks the texts up in the result cache, charges the request, and then scores the texts without a result.
async fn charge_and_score(
    app: &App,
    caller: &Caller<SCAN>,
    write: &IdempotentWrite,
    billing: BillingContext,
    groups: Vec<Group>,
    model: Option<Arc<Loaded>>,
) -> Result<(CommittedWrite, Scores), Problem> {
    let system = &app.system;
    let secret = app.map()?.secrets.pepper;
    let scope = cache_scope(caller);
    let (names, pace, detector) = match &model {
        None => (system.scans.cache_keys(&secret, scope), system.slots.pace(), None),
        Some(model) => {
            let pepper = Pepper::new(&secret);
            let detector =
                Detector::new(Arc::clone(model), (&system.slots, &system.cache), &pepper, scope);
            (ModelCacheKeys::new(&pepper, model.identity()).of(scope), model.pace(), Some(detector))
        }
    };
    let mut looked_up = Vec::with_capacity(groups.len());
    for Group { source, texts } in groups {
        let documents = texts.len();
        let names = names.clone().for_source(source);
        let lookup = system.cache.look_up(&names, texts.into(), pace).await;
        looked_up.push(LookedUp { source, documents, lookup });
    }
    let command = protocol::Command::Usage(caller.tenant, charge(&looked_up, billing));
    let charged = app.propose(caller.tenant, command, write, None, StatusCode::OK).await?;
    let written = charged.written()?;
    // The request is committed and counted: repeating it with its Idempotency-Key costs nothing more.
    let scored = score(app, caller.tenant, looked_up, detector, &written).await;
    let (results, nodes) = scored.map_err(|problem| problem.outcome(Outcome::Unknown))?;
    if written.replayed.is_none() {
        let quarantined = results.iter().filter(|result| result.rendered.verdict.quarantine);
        system.slots.quarantined.add(caller.tenant, quarantined.count() as u64);
    }
    Ok((written, Scores { results, nodes, model }))
}

fn charge(groups: &[LookedUp], billing: BillingContext) -> Command {
    let documents = groups.iter().map(|group| group.documents as u32).sum();
    let tokens = groups.iter().map(|group| group.lookup.words()).sum();
    let cached = groups
        .iter()
        .flat_map(|group| (0..group.documents).map(|number| group.lookup.cached().has(number)));
    Command::Scan { documents, cached: cached.collect(), tokens, billing }
}

/// Scores the texts that have no result, and stores their results in the cache.
async fn score(
    app: &App,
    tenant: TenantId,
    groups: Vec<LookedUp>,
    detector: Option<Detector<'_>>,
    written: &CommittedWrite,
) -> Result<(Vec<Shown>, PlacementReasons), Problem> {
    let mut nodes = PlacementReasons::default();
    let mut results = Vec::new();
    for LookedUp { source, mut lookup, .. } in groups {
        while let Some(missing) = lookup.missing().await {
            let scanned = match &detector {
                None => compute(app, tenant, source, missing, &mut nodes).await,
                Some(detector) => detector.scan(tenant, source, missing).await,
            };
            lookup.store(scanned.map_err(|error| match error {
                SlotError::Overloaded => Problem::new(Code::Overloaded),
                SlotError::Ended | SlotError::NoModel(_) => Problem::new(Code::NotReady),
            })?);
        }
        results.extend(lookup.into_results());
    }
    Ok((shown(results, written)?, nodes))
}

/// Which cached results the caller may use. An operator has no plan that allows shared results.
fn cache_scope(caller: &Caller<SCAN>) -> CacheScope {
    let shares = caller.key().is_some_and(|key| key.tenant.plan.shares_cache());
    CacheScope::of(caller.tenant, shares)
}

/// Scores texts in chunks, and notes the nodes that did it.
async fn compute(
    app: &App,
    tenant: TenantId,
    source: Source,
    texts: Texts,
    nodes: &mut PlacementReasons,
) -> Result<Vec<Scanned>, SlotError> {
    let scans = &app.system.scans;
    let waiting = futures::stream::iter(
        texts.parts(chunk_documents(&texts)).map(|part| scans.scan(tenant, source, part)),
    );
    let placed: Vec<_> = waiting.buffered(CHUNKS_AT_ONCE).collect().await;
    let mut all = Vec::with_capacity(texts.len());
    for placed in placed {
        let PlacedScan { scanned, node, reason } = placed?;
        nodes.0.insert(node, reason);
        all.extend(scanned);
    }
    Ok(all)
}

/// Documents of one chunk: fewer if they are long on average.
pub(super) fn chunk_documents(texts: &Texts) -> usize {
    let bytes: usize = texts.iter().map(str::len).sum();
    (CHUNK_BYTES * texts.len() / bytes.max(1)).clamp(1, CHUNK_DOCUMENTS)
}

/// The results as the response shows them. A repeated request shows the same documents as cached as the first one.
fn shown(scored: Vec<ScoredText>, written: &CommittedWrite) -> Result<Vec<Shown>, Problem> {
    let Reply::Scanned(cached) = &written.reply else { return Err(Problem::new(Code::Internal)) };
    let one = |(number, scored): (usize, ScoredText)| {
        // A text that the model cannot score is a defect; it must not pass as harmless.
        let made = scored.result.map(|entry| entry.output);
        let Ok(ModelOutput::Verdict(rendered)) = made else {
            return Err(Problem::new(Code::Internal));
        };
        Ok(Shown { rendered, sha256: scored.sha256, cached: cached.has(number) })
    };
    scored.into_iter().enumerate().map(one).collect()
}
