//! Runs tasks with models of the registry. Documents are sorted by length and divided into chunks, and each gets its
//! version of the model when it runs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _};
use protocol::jobs::{Assignment, TASK_DOCUMENTS_MAX};
use protocol::models::{ModelId, Task};

use super::{CHUNKS_AT_ONCE, TaskError, Worker, failed, with_room};
use crate::cache::ScoredText;
use crate::detectors::Detector;
use crate::models::{Key, Loaded};

/// Time for which a chunk should hold a slot. Its documents have similar lengths; smaller chunks would need more
/// padding.
const CHUNK_TIME: Duration = Duration::from_millis(300);
/// Bytes of text in a chunk, at most: a chunk goes to another process in one piece.
const CHUNK_BYTES: usize = 2 << 20;

/// A document with its position in the task.
type Placed = (usize, String);
/// Position and result of a document, and the version that computed it.
type Done = (usize, ScoredText, Arc<Loaded>);

impl Worker {
    /// Returns the results of texts in order, and the version that computed each.
    pub(super) async fn infer(
        &self,
        model: ModelId,
        task: Assignment,
        texts: Vec<String>,
    ) -> Result<(Vec<ScoredText>, Vec<Arc<Loaded>>), TaskError> {
        let chunks = cut(texts, self.documents_at_once(model));
        let scores = chunks.into_iter().map(|chunk| self.score_chunk(model, task, chunk));
        let scored = futures::stream::iter(scores).buffer_unordered(CHUNKS_AT_ONCE);
        let scored: Vec<Vec<Done>> = scored.try_collect().await?;
        let mut scored: Vec<Done> = scored.into_iter().flatten().collect();
        scored.sort_unstable_by_key(|&(place, ..)| place);
        Ok(scored.into_iter().map(|(_, scored, by)| (scored, by)).unzip())
    }

    /// Number of documents that hold a slot for [`CHUNK_TIME`].
    fn documents_at_once(&self, model: ModelId) -> usize {
        let most = CHUNK_TIME.as_micros() / self.inner.models.pace(model).as_micros().max(1);
        (most as usize).clamp(1, TASK_DOCUMENTS_MAX as usize)
    }

    async fn score_chunk(
        &self,
        model: ModelId,
        task: Assignment,
        chunk: Vec<Placed>,
    ) -> Result<Vec<Done>, TaskError> {
        let count = chunk.len() as u32;
        // From here on the load of the slots includes them.
        if !self.change(task, |held| held.waiting = held.waiting.saturating_sub(count)) {
            return Err(TaskError::Unwanted);
        }
        let (places, texts): (Vec<usize>, Vec<String>) = chunk.into_iter().unzip();
        let keys = self.inner.models.choose(model, &texts).map_err(failed)?;
        let mut by_version: BTreeMap<Key, Vec<Placed>> = BTreeMap::new();
        for (key, placed) in keys.into_iter().zip(places.into_iter().zip(texts)) {
            by_version.entry(key).or_default().push(placed);
        }
        let mut done = Vec::with_capacity(count as usize);
        for (key, placed) in by_version {
            let loaded = self.inner.models.ready(key).await.map_err(failed)?;
            let (places, texts): (Vec<usize>, Vec<String>) = placed.into_iter().unzip();
            let scored = self.score_cached(task, &loaded, texts).await?;
            let by = |(place, scored)| (place, scored, Arc::clone(&loaded));
            done.extend(places.into_iter().zip(scored).map(by));
        }
        self.change(task, |held| held.left = held.left.saturating_sub(count));
        Ok(done)
    }

    async fn score_cached(
        &self,
        task: Assignment,
        model: &Arc<Loaded>,
        texts: Vec<String>,
    ) -> Result<Vec<ScoredText>, TaskError> {
        let names = self.cache_keys(task, model.identity())?;
        let (slots, cache) = (&self.inner.slots, &self.inner.cache);
        let mut lookup = cache.look_up(&names, texts.into(), model.pace()).await;
        while let Some(missing) = lookup.missing().await {
            if model.task() == Task::Detector {
                let (pepper, scope) = self.cache_scope(task)?;
                let detector = Detector::new(Arc::clone(model), (slots, cache), &pepper, scope);
                let scan = || detector.scan(task.tenant, task.work.source, missing.clone());
                lookup.store(with_room(scan).await?);
            } else {
                lookup.store(
                    with_room(|| slots.score(task.tenant, Arc::clone(model), missing.clone()))
                        .await?,
                );
            }
        }
        Ok(lookup.into_results())
    }
}

/// Divides the texts into chunks of similar lengths, the shortest first, because the texts of a chunk are padded to the
/// longest one.
fn cut(mut texts: Vec<String>, documents_max: usize) -> Vec<Vec<Placed>> {
    let mut order: Vec<usize> = (0..texts.len()).collect();
    order.sort_by_key(|&place| (texts[place].len(), place));
    let (mut chunks, mut bytes) = (vec![Vec::new()], 0);
    for place in order {
        let content = std::mem::take(&mut texts[place]);
        let full = |chunk: &Vec<Placed>| {
            chunk.len() >= documents_max || !chunk.is_empty() && bytes + content.len() > CHUNK_BYTES
        };
        if chunks.last().is_none_or(full) {
            chunks.push(Vec::new());
            bytes = 0;
        }
        bytes += content.len();
        if let Some(chunk) = chunks.last_mut() {
            chunk.push((place, content));
        }
    }
    chunks
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(lengths: &[usize], documents_max: usize, expected: &[&[usize]]) {
        let chunks = cut(lengths.iter().map(|&length| "x".repeat(length)).collect(), documents_max);
        let places: Vec<Vec<usize>> =
            chunks.iter().map(|chunk| chunk.iter().map(|&(place, _)| place).collect()).collect();
        assert_eq!(places, expected);
    }

    #[test]
    fn like_lengths_go_together_and_both_bounds_hold() {
        check(&[9, 1, 5, 1], 2, &[&[1, 3], &[2, 0]]);
        check(&[9, 1, 5, 1], 9, &[&[1, 3, 2, 0]]);
        check(&[CHUNK_BYTES, 4, CHUNK_BYTES - 4, CHUNK_BYTES + 9], 9, &[&[1, 2], &[0], &[3]]);
    }
}
