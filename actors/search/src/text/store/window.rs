//! Scores the units of a segment, a window at a time, with the `MaxScore` algorithm. Keywords that together cannot reach
//! the best hits are minor: they are only looked up in the units of the others, which skips most of their blocks.
//!
//! Invariant: a reported score is the sum in the order of the keywords, whichever are minor.

use tantivy::{DocId, TERMINATED};

use super::cursor::Cursor;
use crate::text::bm25::Bm25;

/// Units whose scores are added at a time. They fit into the fastest cache of a processor.
const UNITS: usize = 1024;
/// An estimate is added in another order than the score. This factor covers the rounding of both.
const SLACK: f32 = 1.0001;

/// The keywords of a search, and the buffers for one window.
pub(super) struct Window<'a> {
    terms: &'a [Bm25],
    /// The numbers of the keywords, that with the lowest bound first.
    weakest: Vec<usize>,
    /// For each of these, its bound plus those of all before it.
    reaches: Vec<f32>,
    sums: Vec<f32>,
    scores: Vec<f32>,
    /// One bit for each unit that has a sum.
    scored: [u64; UNITS / 64],
}

/// The postings of each keyword in a segment, for scores of single units in rising order.
#[derive(Clone)]
pub(super) struct Probe<'a> {
    pub(super) terms: &'a [Bm25],
    pub(super) lengths: &'a [u16],
    pub(super) postings: Vec<Cursor>,
}

impl<'a> Window<'a> {
    pub(super) fn new(terms: &'a [Bm25]) -> Self {
        let mut weakest = Vec::from_iter(0..terms.len());
        weakest.sort_by(|&a, &b| terms[a].bound().total_cmp(&terms[b].bound()));
        let reaches = weakest.iter().scan(0.0, |sum, &at| {
            *sum += terms[at].bound();
            Some(*sum)
        });
        let reaches = reaches.collect();
        Self { terms, weakest, reaches, sums: vec![0.0; UNITS], scores: Vec::new(), scored: [0; _] }
    }

    /// Reads the next window, and calls `visit` for its units that may reach `floor`. `visit` returns the new floor,
    /// which never falls within a segment. Returns `false` at the end of the segment.
    pub(super) fn advance(
        &mut self,
        postings: &mut [Cursor],
        probe: &mut Probe<'_>,
        mut floor: f32,
        mut visit: impl FnMut(DocId, f32) -> f32,
    ) -> bool {
        let minor = self.reaches.partition_point(|reach| reach * SLACK < floor);
        let next = self.weakest[minor..].iter().filter_map(|&at| postings[at].unit()).min();
        let Some(start) = next else { return false };
        for (at, postings) in postings.iter_mut().enumerate() {
            if !self.weakest[..minor].contains(&at) {
                self.add(self.terms[at], postings, probe.lengths, start);
            }
        }
        let reach = self.reaches[..minor].last().copied().unwrap_or(0.0);
        for (word, mut bits) in std::mem::take(&mut self.scored).into_iter().enumerate() {
            while bits != 0 {
                let at = word * 64 + bits.trailing_zeros() as usize;
                bits &= bits - 1;
                let unit = start + at as DocId;
                let sum = std::mem::take(&mut self.sums[at]);
                if (sum + reach) * SLACK >= floor
                    && let Some(score) = self.complete(probe, minor, unit, sum, floor)
                    && score >= floor
                {
                    floor = visit(unit, score);
                }
            }
        }
        true
    }

    fn add(&mut self, term: Bm25, postings: &mut Cursor, lengths: &[u16], start: DocId) {
        let Self { sums, scores, scored, .. } = self;
        postings.read_until((start + UNITS as DocId).min(TERMINATED), |units, counts| {
            scores.clear();
            scores.extend(units.iter().map(|&unit| f32::from(lengths[unit as usize])));
            // In a loop of their own, the divisions become vector instructions.
            for (length, &count) in scores.iter_mut().zip(counts) {
                *length = term.score_of(count as f32, *length);
            }
            for (&unit, score) in units.iter().zip(&*scores) {
                let at = (unit - start) as usize;
                sums[at] += score;
                scored[at / 64] |= 1 << (at % 64);
            }
        });
    }

    /// The score of a unit with the minor keywords. `None` as soon as it cannot reach the floor.
    fn complete(
        &self,
        probe: &mut Probe<'_>,
        minor: usize,
        unit: DocId,
        mut sum: f32,
        floor: f32,
    ) -> Option<f32> {
        if minor == 0 {
            return Some(sum);
        }
        for (&at, reach) in self.weakest[..minor].iter().zip(&self.reaches).rev() {
            if (sum + reach) * SLACK < floor {
                return None;
            }
            sum += probe.part(at, unit).unwrap_or(0.0);
        }
        if sum * SLACK < floor { None } else { probe.score(unit) }
    }
}

impl Probe<'_> {
    /// `None` for a unit without a keyword.
    pub(super) fn score(&mut self, unit: DocId) -> Option<f32> {
        (0..self.terms.len()).filter_map(|at| self.part(at, unit)).reduce(|sum, part| sum + part)
    }

    fn part(&mut self, keyword: usize, unit: DocId) -> Option<f32> {
        let count = self.postings[keyword].count_in(unit)?;
        Some(self.terms[keyword].score(count, self.lengths[unit as usize].into()))
    }
}
