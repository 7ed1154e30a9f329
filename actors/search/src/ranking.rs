//! Ranks passages by their words, by their vectors, or by both.

use std::collections::{BTreeMap, HashMap};

use crate::vectors::{Filter, VectorIndex};
use crate::{Passage, best};

/// Passages that each of the two rankings contributes.
pub const DEPTH: usize = 100;
/// Weight of the words in a hybrid score. Cosines lie closer together than BM25 scores, so they need the larger one.
const TEXT_WEIGHT: f32 = 0.3;

/// A passage with its scores.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Ranked {
    pub passage: Passage,
    /// At most 1.
    pub score: f32,
    /// BM25; `None` if the passage has no word of the question.
    pub text: Option<f32>,
    /// The cosine; `None` if the passage has no vector yet.
    pub vector: Option<f32>,
}

/// The best passages, given their BM25 scores and the vector of the question.
#[must_use]
pub fn rank(
    by_text: &HashMap<Passage, f32>,
    by_vector: Option<(&VectorIndex, &[f32])>,
    filter: Filter<'_>,
    limit: usize,
) -> Vec<Ranked> {
    let allowed =
        by_text.iter().filter(|(passage, _)| filter.is_none_or(|allows| allows(passage.key)));
    let texts = best(allowed.map(|(&passage, &score)| (passage, score)).collect(), DEPTH);
    let vectors =
        by_vector.map(|(index, query)| index.nearest(query, DEPTH, filter)).unwrap_or_default();
    let [best_text, best_vector] =
        [&texts, &vectors].map(|hits| hits.first().map_or(1.0, |hit| hit.1.max(1e-6)));
    let weight = if texts.is_empty() { 0.0 } else { TEXT_WEIGHT };
    // One sentence hardly moves the vector of a long passage, so a quarter of the places go to the best words.
    let reserved: Vec<_> = texts.iter().take(limit / 4).map(|hit| hit.0).collect();
    let both: BTreeMap<_, _> = texts.into_iter().chain(vectors).collect();
    let score = |passage| {
        let text = by_text.get(&passage).copied();
        let vector = by_vector.and_then(|(index, query)| index.similarity(query, passage));
        let share = text.unwrap_or(0.0) / best_text;
        // A new passage competes by its words until it has a vector.
        let score = weight * share + (1.0 - weight) * vector.unwrap_or(share * best_vector);
        Ranked { passage, score, text, vector }
    };
    let mut ranked: Vec<_> = both.into_keys().map(score).collect();
    ranked.sort_by(|a, b| b.score.total_cmp(&a.score));
    ranked.sort_by_key(|hit| !reserved.contains(&hit.passage));
    ranked.truncate(limit);
    ranked.sort_by(|a, b| b.score.total_cmp(&a.score));
    ranked
}
