//! Ranks passages by their words, by their vectors, or by both.

use std::collections::BTreeMap;

use crate::text::{Error, Scored, Scores, Visible};
use crate::vectors::{Filter, VectorIndex};
use crate::{IsLate, Passage};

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

/// The best passages for a question, in order.
#[derive(Debug, PartialEq)]
pub struct Ranking {
    pub hits: Vec<Ranked>,
    /// The inverse document frequency of each stem.
    pub weights: Vec<f32>,
}

/// Ranks passages for the stems and the vector of a question.
pub fn rank(
    index: &Visible<'_>,
    stems: &[String],
    by_vector: Option<(&VectorIndex, &[f32])>,
    filter: Filter<'_>,
    limit: usize,
    is_late: IsLate<'_>,
) -> Result<Option<Ranking>, Error> {
    let vectors =
        by_vector.map(|(index, query)| index.nearest(query, DEPTH, filter)).unwrap_or_default();
    let named = vectors.iter().map(|hit| hit.0).collect();
    // Without vectors, the order of the words is final.
    let best = if by_vector.is_some() { DEPTH } else { limit };
    let scores = index.score_passages(stems, Scored { best, filter, named: &named }, is_late)?;
    let Some(Scores { best: texts, named: mut by_text, weights }) = scores else { return Ok(None) };
    by_text.extend(texts.iter().copied());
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
    Ok(Some(Ranking { hits: ranked, weights }))
}
