//! Ranks passages by their words, by their vectors, or by both. Invariant: the pages of a search are parts of one order.

use std::collections::HashSet;

use crate::keywords::Keyword;
use crate::text::{Error, Scored, Scores, Visible};
use crate::vectors::{Filter, VectorIndex};
use crate::{IsLate, Keys, Passage};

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
    pub has_more: bool,
    /// With [`Page::lists_texts`], all texts with a keyword or with one of the [`DEPTH`] nearest vectors.
    pub texts: Keys,
}

/// The passages that a search asks for.
#[derive(Clone, Copy, Default)]
#[expect(missing_debug_implementations, reason = "a filter is a function")]
pub struct Page<'a> {
    pub filter: Filter<'a>,
    /// The filter allows no other texts. If they are few, only their postings are read.
    pub within: Option<&'a Keys>,
    pub skip: usize,
    pub limit: usize,
    pub lists_texts: bool,
}

impl Page<'_> {
    /// The best passages of all texts.
    #[must_use]
    pub fn first(limit: usize) -> Self {
        Self { limit, ..Self::default() }
    }
}

/// Ranks passages for the keywords and the vector of a question.
pub fn rank(
    index: &Visible<'_>,
    keywords: &[Keyword],
    by_vector: Option<(&VectorIndex, &[f32])>,
    Page { filter, within, skip, limit, lists_texts }: Page<'_>,
    is_late: IsLate<'_>,
) -> Result<Option<Ranking>, Error> {
    let needed = skip + limit + 1;
    let depth = DEPTH.max(needed);
    let vectors =
        by_vector.map(|(index, query)| index.nearest(query, depth, filter)).unwrap_or_default();
    let named = vectors.iter().map(|hit| hit.0).collect();
    // Without vectors, the order of the words is final.
    let best = if by_vector.is_some() { depth } else { needed };
    let wanted = Scored { best, filter, within, lists_texts, named: &named };
    let scores = index.score_passages(keywords, wanted, is_late)?;
    let Some(Scores { best: texts, named: mut by_text, weights, texts: mut listed }) = scores
    else {
        return Ok(None);
    };
    listed.extend(vectors.iter().take(DEPTH).filter(|_| lists_texts).map(|hit| hit.0.key));
    by_text.extend(texts.iter().copied());
    let [best_text, best_vector] =
        [&texts, &vectors].map(|hits| hits.first().map_or(1.0, |hit| hit.1.max(1e-6)));
    let weight = if texts.is_empty() { 0.0 } else { TEXT_WEIGHT };
    // One sentence hardly moves the vector of a long passage, so a quarter of the places go to the best words.
    let reserved: Vec<_> = texts.iter().take(limit / 4).map(|hit| hit.0).collect();
    let score = |passage| {
        let text = by_text.get(&passage).copied();
        let vector = by_vector.and_then(|(index, query)| index.similarity(query, passage));
        let share = text.unwrap_or(0.0) / best_text;
        // A new passage competes by its words until it has a vector.
        let score = weight * share + (1.0 - weight) * vector.unwrap_or(share * best_vector);
        Ranked { passage, score, text, vector }
    };
    let mut seen = HashSet::new();
    let first = texts.iter().take(DEPTH).chain(vectors.iter().take(DEPTH));
    let mut ranked = Vec::from_iter(first.filter(|hit| seen.insert(hit.0)).map(|hit| score(hit.0)));
    ranked.sort_by(|a, b| b.score.total_cmp(&a.score));
    ranked.sort_by_key(|hit| !reserved.contains(&hit.passage));
    // A deeper passage could outrank one of an earlier page, so these keep their own orders: by words, then by vectors.
    let deeper = texts.iter().chain(&vectors).filter(|hit| seen.insert(hit.0));
    ranked.extend(deeper.map(|hit| score(hit.0)));
    let has_more = ranked.len() >= needed;
    let mut hits = Vec::from_iter(ranked.into_iter().skip(skip).take(limit));
    hits.sort_by(|a, b| b.score.total_cmp(&a.score));
    Ok(Some(Ranking { hits, weights, has_more, texts: listed }))
}
