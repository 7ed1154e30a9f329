//! Finds the passages with the highest BM25 scores for the stems of a question, in memory that does not grow with the
//! index.
//!
//! Invariant: the scores of a passage are added in the order of the stems, so it has the same sum in the store and
//! among the recent texts.

use std::collections::HashMap;

use rustc_hash::FxHashSet;

use super::bm25::Bm25;
use super::store::Stored;
use super::{Error, Level, Posting, Visible};
use crate::query::Pattern;
use crate::vectors::Filter;
use crate::{IsLate, Passage, best};

/// The passages whose scores a search needs.
pub(crate) struct Scored<'a> {
    /// The number of the best ones that the filter allows.
    pub(crate) best: usize,
    pub(crate) filter: Filter<'a>,
    /// These are wanted whatever their score.
    pub(crate) named: &'a FxHashSet<Passage>,
}

/// The wanted passages that have a stem of a question.
#[derive(Debug)]
pub(crate) struct Scores {
    /// In order.
    pub(crate) best: Vec<(Passage, f32)>,
    pub(crate) named: HashMap<Passage, f32>,
    /// The inverse document frequency of each stem.
    pub(crate) weights: Vec<f32>,
}

/// Keeps the wanted passages of those that it is shown.
struct Collector<'a> {
    wanted: Scored<'a>,
    best: Vec<(Passage, f32)>,
    /// No passage with a lower score is among the best.
    threshold: f32,
    named: HashMap<Passage, f32>,
}

impl Visible<'_> {
    pub(crate) fn score_passages(
        &self,
        stems: &[String],
        wanted: Scored<'_>,
        is_late: IsLate<'_>,
    ) -> Result<Option<Scores>, Error> {
        let index = self.index;
        let left_out = index.recent.keys().chain(self.hidden).copied().collect();
        let mut stored = Stored::new(&index.store, &index.tenant, left_out);
        let mut recent = HashMap::<Passage, f32>::new();
        let mut terms = Vec::new();
        for stem in stems {
            if is_late() {
                return Ok(None);
            }
            let mut postings = index.recent_postings(Level::Passage, &Pattern::Word(stem.clone()));
            postings.retain(|posting| !self.hidden.contains(&posting.unit.key));
            let passages = stored.add_stem(stem)? + postings.len();
            let bm25 = Bm25::new(self.total[Level::Passage as usize], passages);
            for Posting { unit, count, length } in postings {
                *recent.entry(unit).or_default() += bm25.score(count, length);
            }
            terms.push(bm25);
        }
        let mut collector =
            Collector { wanted, best: Vec::new(), threshold: 0.0, named: HashMap::new() };
        for (passage, score) in recent {
            collector.add(passage, score);
        }
        let is_complete = stored.score(&terms, is_late, |score, passage| {
            if collector.may_want(score)
                && let Some(passage) = passage()
            {
                collector.add(passage, score);
            }
        });
        Ok(is_complete.then(|| Scores {
            best: best(collector.best, collector.wanted.best),
            named: collector.named,
            weights: terms.iter().map(|term| term.weight).collect(),
        }))
    }
}

impl Collector<'_> {
    fn may_want(&self, score: f32) -> bool {
        score >= self.threshold || !self.wanted.named.is_empty()
    }

    fn add(&mut self, passage: Passage, score: f32) {
        let Scored { best: count, filter, named } = self.wanted;
        if named.contains(&passage) {
            self.named.insert(passage, score);
        }
        if score < self.threshold || filter.is_some_and(|allows| !allows(passage.key)) {
            return;
        }
        self.best.push((passage, score));
        if self.best.len() > 2 * count {
            self.best = best(std::mem::take(&mut self.best), count);
            self.threshold = self.best.last().map_or(0.0, |last| last.1);
        }
    }
}
