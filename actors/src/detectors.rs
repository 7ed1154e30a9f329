//! Scans texts with a detector of the registry: its process scores windows, and the rules run in the node. Windows
//! are cached one by one, so an edited text costs only those that have changed.

use std::sync::Arc;
use std::time::Duration;

use base::pepper::Pepper;
use futures::{StreamExt as _, TryStreamExt as _};
use inference::ModelIdentity;
use protocol::TenantId;
use protocol::models::Source;
use raft::boxed;

use crate::cache::{
    CacheScope, ModelCacheKeys, ModelOutput, ResultCache, ScopedCacheKeys, ScoredText,
};
use crate::models::{Loaded, Scored};
use crate::slots::{Scanned, SlotError, Slots, WindowScores};
use crate::texts::Texts;

/// Texts whose windows are in memory and reserved in the cache at a time.
const GROUP_TEXTS: usize = 32;
/// Bytes of text that a slot gets at a time. They take about a third of a second, for which other scans wait.
const CHUNK_BYTES: usize = 3_000;
const CHUNKS_AT_ONCE: usize = 4;
/// Least expected time of a window, because a version has no pace before its first one.
const PACE_MIN: Duration = Duration::from_millis(10);

/// A loaded detector with the cached results that one caller may use.
#[derive(Debug)]
pub struct Detector<'a> {
    model: Arc<Loaded>,
    slots: &'a Slots,
    cache: &'a ResultCache,
    window_keys: ScopedCacheKeys,
}

impl<'a> Detector<'a> {
    #[must_use]
    pub fn new(
        model: Arc<Loaded>,
        (slots, cache): (&'a Slots, &'a ResultCache),
        pepper: &Pepper,
        scope: CacheScope,
    ) -> Self {
        // A short text is its own window, but its verdict and its scores need different keys.
        let version = format!("{} windows", model.identity().version);
        let identity = ModelIdentity { version, ..model.identity().clone() };
        Self { window_keys: ModelCacheKeys::new(pepper, &identity).of(scope), model, slots, cache }
    }

    /// One verdict per text, in order. A window has the scores for all sources, so they share its cached result.
    #[boxed]
    pub async fn scan(
        &self,
        tenant: TenantId,
        source: Source,
        texts: Texts,
    ) -> Result<Vec<Scanned>, SlotError> {
        let mut scanned = Vec::with_capacity(texts.len());
        for group in texts.parts(GROUP_TEXTS) {
            let scores = self.window_scores(tenant, &group).await?;
            scanned.extend(self.slots.judge(tenant, source, group, scores).await?);
        }
        Ok(scanned)
    }

    async fn window_scores(
        &self,
        tenant: TenantId,
        texts: &Texts,
    ) -> Result<Vec<WindowScores>, SlotError> {
        let (mut windows, mut counts) = (Vec::new(), Vec::new());
        for text in texts.iter() {
            let of_text = inference::windows(text);
            counts.push(of_text.len());
            windows.extend(of_text.into_iter().map(|bytes| text[bytes].to_owned()));
        }
        let pace = self.model.pace().max(PACE_MIN);
        let mut lookup = self.cache.look_up(&self.window_keys, windows.into(), pace).await;
        while let Some(missing) = lookup.missing().await {
            lookup.store(self.score(tenant, &missing).await?);
        }
        let results = lookup.into_results();
        let mut rest = &results[..];
        let of_texts = counts.into_iter().filter_map(|count| rest.split_off(..count));
        Ok(of_texts.map(|of_text| of_text.iter().map(scores).collect()).collect())
    }

    async fn score(&self, tenant: TenantId, windows: &Texts) -> Result<Vec<Scored>, SlotError> {
        let bytes: usize = windows.iter().map(str::len).sum();
        let chunks = windows.parts(windows.len().div_ceil(bytes / CHUNK_BYTES + 1));
        let runs = chunks.map(|chunk| self.slots.score(tenant, Arc::clone(&self.model), chunk));
        futures::stream::iter(runs).buffered(CHUNKS_AT_ONCE).try_concat().await
    }
}

fn scores(window: &ScoredText) -> Result<Arc<[f32]>, String> {
    match &window.result.as_ref()?.output {
        ModelOutput::Scores(scores) => Ok(Arc::clone(scores)),
        ModelOutput::Verdict(_) => Err("the result of a window is a verdict".to_owned()),
    }
}
