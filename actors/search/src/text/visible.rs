//! Scores the texts of an index that one reader may see.
//!
//! Invariant: each result is that of an index that never had the hidden texts.

use std::collections::HashSet;

use super::{Error, Level, Posting, Ranking, Size, TextIndex};
use crate::query::{Pattern, Phrase, Query};
use crate::{IsLate, Key, Passage};

const BM25_K1: f32 = 1.2;
const BM25_B: f32 = 0.75;

/// An index without some of its texts.
#[derive(Debug)]
pub struct Visible<'a> {
    index: &'a TextIndex,
    hidden: &'a HashSet<Key>,
    /// The size of the other texts, by level.
    total: [Size; 2],
}

impl<'a> Visible<'a> {
    pub(super) fn new(index: &'a TextIndex, hidden: &'a HashSet<Key>) -> Self {
        let mut total = index.total;
        for sizes in hidden.iter().filter_map(|key| index.sizes.get(key)) {
            for (total, size) in total.iter_mut().zip(sizes) {
                total.units -= size.units;
                total.terms -= size.terms;
            }
        }
        Self { index, hidden, total }
    }

    #[must_use]
    pub fn passages(&self) -> u64 {
        self.total[Level::Passage as usize].units
    }

    /// The texts that have the words of a query, with their scores. Some may lack a phrase, which
    /// [`Query::occurrences`] shows.
    pub fn find(
        &self,
        query: &Query,
        is_late: IsLate<'_>,
    ) -> Result<Option<Vec<(Key, f32)>>, Error> {
        let mut found = None;
        for choice in query.choices() {
            let Some(any) = self.find_any(choice, is_late)? else { return Ok(None) };
            found = Some(in_both(found, any));
        }
        let mut found = found.unwrap_or_default();
        // Only the text shows whether it has a longer phrase.
        for phrase in query.excluded().filter(|phrase| phrase.patterns.len() == 1) {
            let Some(having) = self.with_words(phrase, is_late)? else { return Ok(None) };
            found.retain(|(unit, _)| having.binary_search_by_key(unit, |&(unit, _)| unit).is_err());
        }
        Ok(Some(found.into_iter().map(|(unit, score)| (unit.key, score)).collect()))
    }

    /// The texts that may have one of some phrases, sorted. A score counts the words in any order, because it must not
    /// depend on whether the store knows their positions yet.
    fn find_any(
        &self,
        phrases: &[Phrase],
        is_late: IsLate<'_>,
    ) -> Result<Option<Vec<(Passage, f32)>>, Error> {
        let mut all = Vec::new();
        let mut possible = Vec::new();
        for phrase in phrases {
            let Some(mut found) = self.with_words(phrase, is_late)? else { return Ok(None) };
            all.extend_from_slice(&found);
            for words in phrase.patterns.split(|part| part.word().is_none()) {
                if is_late() {
                    return Ok(None);
                }
                if words.len() > 1 {
                    let keys = self.index.store.phrase(&self.index.tenant, words)?;
                    found.retain(|(unit, _)| {
                        keys.contains(&unit.key) || self.index.recent.contains_key(&unit.key)
                    });
                }
            }
            if phrases.len() == 1 {
                return Ok(Some(found));
            }
            possible.extend(found.into_iter().map(|(unit, _)| unit));
        }
        possible.sort_unstable();
        all.retain(|(unit, _)| possible.binary_search(unit).is_ok());
        all.sort_by_key(|&(unit, _)| unit);
        let of_units = all.chunk_by(|one, other| one.0 == other.0);
        Ok(Some(of_units.map(|same| (same[0].0, same.iter().map(|it| it.1).sum())).collect()))
    }

    /// The texts that have all words of a phrase, sorted.
    fn with_words(
        &self,
        phrase: &Phrase,
        is_late: IsLate<'_>,
    ) -> Result<Option<Vec<(Passage, f32)>>, Error> {
        let mut found = None;
        for pattern in &phrase.patterns {
            if is_late() {
                return Ok(None);
            }
            found = Some(in_both(found, self.scores(Level::Text, pattern)?.1));
        }
        Ok(Some(found.unwrap_or_default()))
    }

    /// Scores the passages that have any of the stems.
    pub fn rank(&self, stems: &[String], is_late: IsLate<'_>) -> Result<Option<Ranking>, Error> {
        let mut ranking = Ranking::default();
        for stem in stems {
            if is_late() {
                return Ok(None);
            }
            let (weight, scores) = self.scores(Level::Passage, &Pattern::Word(stem.clone()))?;
            ranking.weights.push(weight);
            for (passage, score) in scores {
                *ranking.scores.entry(passage).or_default() += score;
            }
        }
        Ok(Some(ranking))
    }

    /// The inverse document frequency of a pattern, and its BM25 score in each unit that has it, sorted by unit.
    fn scores(&self, level: Level, pattern: &Pattern) -> Result<(f32, Vec<(Passage, f32)>), Error> {
        let mut postings = self.index.postings(level, pattern)?;
        if !self.hidden.is_empty() {
            postings.retain(|posting| !self.hidden.contains(&posting.unit.key));
        }
        let Size { units, terms } = self.total[level as usize];
        let weight = ((units as f32 + 1.0) / (postings.len() as f32 + 0.5)).ln();
        let average = terms as f32 / units as f32;
        let score = |Posting { unit, count, length }| {
            let damping = BM25_K1 * (1.0 - BM25_B + BM25_B * length as f32 / average);
            (unit, weight * count as f32 * (BM25_K1 + 1.0) / (count as f32 + damping))
        };
        Ok((weight, postings.into_iter().map(score).collect()))
    }
}

/// The units of two sorted lists that both have, with the sums of their scores. `None` has all units.
fn in_both(
    before: Option<Vec<(Passage, f32)>>,
    mut scores: Vec<(Passage, f32)>,
) -> Vec<(Passage, f32)> {
    if let Some(before) = before {
        scores.retain_mut(|(unit, score)| {
            let at = before.binary_search_by_key(unit, |&(unit, _)| unit);
            at.map(|at| *score += before[at].1).is_ok()
        });
    }
    scores
}
