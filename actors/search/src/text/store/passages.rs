//! Scores the stored passages of a tenant. Their postings are read side by side, one window of units at a time.

use std::sync::Arc;

use rustc_hash::FxHashSet;
use tantivy::postings::BlockSegmentPostings;
use tantivy::schema::IndexRecordOption;
use tantivy::{DocId, TERMINATED};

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
    /// Those of each segment.
    postings: Vec<Vec<Cursor>>,
    stems: usize,
}

/// The unread postings of a stem in a segment. They are decoded a block at a time.
#[derive(Clone)]
struct Cursor {
    stem: usize,
    blocks: BlockSegmentPostings,
    /// The first unread posting of the current block.
    at: usize,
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
            let blocks =
                terms.read_block_postings_from_terminfo(&found, IndexRecordOption::WithFreqs)?;
            let postings = Cursor { stem: self.stems, blocks, at: 0 };
            passages += if self.left_out.is_empty() && !segment.reader.has_deletes() {
                found.doc_freq as usize
            } else {
                postings.clone().count(|unit| segment.has(unit, &self.left_out))
            };
            all.push(postings);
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
        let mut read = Vec::new();
        for (segment, all) in self.segments.iter().zip(&mut self.postings) {
            let [.., lengths] = &segment.columns;
            while let Some(first) = all.iter().filter_map(Cursor::unit).min() {
                if is_late() {
                    return false;
                }
                let end = first.saturating_add(WINDOW as DocId).min(TERMINATED);
                for postings in all.iter_mut() {
                    let term = terms[postings.stem];
                    postings.read_until(end, |units, counts| {
                        read.resize(units.len(), None);
                        lengths.first_vals(units, &mut read);
                        for ((&unit, &count), length) in units.iter().zip(counts).zip(&read) {
                            let sum = &mut scores[(unit - first) as usize];
                            if *sum == 0.0 {
                                scored.push(unit);
                            }
                            *sum += term.score(count, length.unwrap_or(0) as u32);
                        }
                    });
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

impl Cursor {
    fn unit(&self) -> Option<DocId> {
        self.blocks.docs().get(self.at).copied()
    }

    /// Calls `read` with the units before `end`, and with the number of times that each has the stem.
    fn read_until(&mut self, end: DocId, mut read: impl FnMut(&[DocId], &[u32])) {
        while self.unit().is_some_and(|unit| unit < end) {
            let units = self.blocks.docs();
            let range = self.at..units.partition_point(|&unit| unit < end);
            read(&units[range.clone()], &self.blocks.freqs()[range.clone()]);
            self.at = range.end;
            if self.at == units.len() {
                self.blocks.advance();
                self.at = 0;
            }
        }
    }

    fn count(mut self, counts: impl Fn(DocId) -> bool) -> usize {
        let mut count = 0;
        self.read_until(TERMINATED, |units, _| {
            count += units.iter().filter(|&&unit| counts(unit)).count();
        });
        count
    }
}
