//! Scores the stored passages of a tenant. Their postings are read side by side, one window of units at a time.

use std::sync::Arc;

use rustc_hash::FxHashSet;
use tantivy::postings::{Postings as _, SegmentPostings};
use tantivy::schema::IndexRecordOption;
use tantivy::{DocId, DocSet as _, TERMINATED};

use super::{Error, Segment, Store, TERMS, prefix};
use crate::text::Level;
use crate::text::bm25::Bm25;
use crate::{IsLate, Key, Passage};

/// Units whose scores are added at a time. They fit into the fastest cache of a processor.
const WINDOW: usize = 4096;

/// The postings of some stems, in the segments of one commit.
pub(in crate::text) struct Stored {
    segments: Arc<[Segment]>,
    prefix: String,
    /// Texts that are hidden, or have changed since they were stored.
    left_out: FxHashSet<Key>,
    /// Those of each segment, each with the number of its stem.
    postings: Vec<Vec<(usize, SegmentPostings)>>,
    stems: usize,
}

impl Stored {
    pub(in crate::text) fn new(store: &Store, tenant: &str, left_out: FxHashSet<Key>) -> Self {
        let segments = store.segments();
        let postings = vec![Vec::new(); segments.len()];
        Self { segments, prefix: prefix(tenant, Level::Passage), left_out, postings, stems: 0 }
    }

    /// Opens the postings of a stem, and returns the number of passages that have it.
    pub(in crate::text) fn add_stem(&mut self, stem: &str) -> Result<usize, Error> {
        let term = [&self.prefix, stem].concat();
        let mut passages = 0;
        for (segment, all) in self.segments.iter().zip(&mut self.postings) {
            let terms = segment.reader.inverted_index(TERMS)?;
            let Some(found) = terms.terms().get(&term)? else { continue };
            let postings =
                terms.read_postings_from_terminfo(&found, IndexRecordOption::WithFreqs)?;
            passages += if self.left_out.is_empty() && !segment.reader.has_deletes() {
                found.doc_freq as usize
            } else {
                count(postings.clone(), |unit| segment.has(unit, &self.left_out))
            };
            all.push((self.stems, postings));
        }
        self.stems += 1;
        Ok(passages)
    }

    /// Calls `visit` with the score of each unit that has a stem, and with a function that reads its passage, unless
    /// that is left out. Returns `false` if the time was up before the end.
    pub(in crate::text) fn score(
        mut self,
        terms: &[Bm25],
        is_late: IsLate<'_>,
        mut visit: impl FnMut(f32, &dyn Fn() -> Option<Passage>),
    ) -> bool {
        let mut scores = vec![0.0_f32; WINDOW];
        let mut scored = Vec::new();
        for (segment, all) in self.segments.iter().zip(&mut self.postings) {
            let [.., lengths] = &segment.columns;
            while let Some(first) = first_unit(all) {
                if is_late() {
                    return false;
                }
                let end = first.saturating_add(WINDOW as DocId).min(TERMINATED);
                for (stem, postings) in all.iter_mut() {
                    while postings.doc() < end {
                        let unit = postings.doc();
                        let sum = &mut scores[(unit - first) as usize];
                        if *sum == 0.0 {
                            scored.push(unit);
                        }
                        let length = lengths.first(unit).unwrap_or(0) as u32;
                        *sum += terms[*stem].score(postings.term_freq(), length);
                        postings.advance();
                    }
                }
                // Rounding can make the weight of a stem zero, and then a unit is listed for each further stem.
                if terms.iter().any(|term| term.weight <= 0.0) {
                    scored.sort_unstable();
                    scored.dedup();
                }
                for unit in scored.drain(..) {
                    let score = std::mem::take(&mut scores[(unit - first) as usize]);
                    visit(score, &|| {
                        segment.has(unit, &self.left_out).then(|| segment.passage(unit))
                    });
                }
            }
        }
        true
    }
}

impl Segment {
    fn has(&self, unit: DocId, left_out: &FxHashSet<Key>) -> bool {
        let [keys, ..] = &self.columns;
        let is_left_out = || keys.first(unit).is_some_and(|key| left_out.contains(&key));
        !self.reader.is_deleted(unit) && (left_out.is_empty() || !is_left_out())
    }

    pub(super) fn passage(&self, unit: DocId) -> Passage {
        let [key, start, end] =
            [0, 1, 2].map(|column| self.columns[column].first(unit).unwrap_or(0));
        Passage { key, start: start as u32, end: end as u32 }
    }
}

fn first_unit(all: &[(usize, SegmentPostings)]) -> Option<DocId> {
    all.iter().map(|(_, postings)| postings.doc()).min().filter(|&unit| unit != TERMINATED)
}

fn count(mut postings: SegmentPostings, counts: impl Fn(DocId) -> bool) -> usize {
    let mut count = 0;
    while postings.doc() != TERMINATED {
        count += usize::from(counts(postings.doc()));
        postings.advance();
    }
    count
}
