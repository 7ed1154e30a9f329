//! The BM25 score of a term in a unit.

use super::Size;

const K1: f32 = 1.2;
const B: f32 = 0.75;

/// The statistics of one term.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bm25 {
    /// The inverse document frequency.
    pub(super) weight: f32,
    average_length: f32,
}

impl Bm25 {
    pub(super) fn new(Size { units, terms }: Size, units_with_term: usize) -> Self {
        let weight = ((units as f32 + 1.0) / (units_with_term as f32 + 0.5)).ln();
        Self { weight, average_length: terms as f32 / units as f32 }
    }

    /// No unit has a higher score.
    pub(super) fn bound(self) -> f32 {
        self.weight * (K1 + 1.0)
    }

    pub(super) fn score(self, count: u32, length: u32) -> f32 {
        self.score_of(count as f32, length as f32)
    }

    pub(super) fn score_of(self, count: f32, length: f32) -> f32 {
        let damping = K1 * (1.0 - B + B * length / self.average_length);
        self.weight * count * (K1 + 1.0) / (count + damping)
    }
}
