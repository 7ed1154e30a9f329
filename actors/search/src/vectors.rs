//! Nearest vectors by cosine, without a graph: a scan over one bit per dimension chooses candidates, and one byte per
//! dimension ranks them. So inserts are appends, deletions are immediate, and filters do not lower the recall.

use std::collections::HashMap;
use std::ops::Range;

use rten_simd::{Isa, SimdOp};

use crate::{Key, Passage, best};

/// Vectors that are ranked by their bytes. Up to this size, a search is exact.
const CANDIDATES: usize = 8_000;
/// Share of the dimensions that the scan ignores. In these the query is near the centre, so its signs are noise.
const IGNORED_SHARE: f32 = 0.4;
/// Vectors from which the centre is computed.
const CENTRE_SAMPLE: usize = 4_000;
/// Queries and neighbours with which the recall is measured.
const RECALL_QUERIES: usize = 32;
const RECALL_AT: usize = 10;

/// Decides which texts a search may return.
pub type Filter<'a> = Option<&'a dyn Fn(Key) -> bool>;

/// The direction of a vector, with one byte per dimension.
#[must_use]
pub fn quantise(vector: &[f32]) -> Vec<i8> {
    let largest = vector.iter().fold(f32::MIN_POSITIVE, |largest, value| largest.max(value.abs()));
    vector.iter().map(|value| (value / largest * 127.0).round() as i8).collect()
}

/// The cosine of the angle between two vectors.
#[must_use]
pub fn cosine(a: &[f32], b: &[f32]) -> f32 {
    let dot = |a: &[f32], b: &[f32]| a.iter().zip(b).map(|(a, b)| a * b).sum::<f32>();
    dot(a, b) / (dot(a, a) * dot(b, b)).sqrt().max(f32::MIN_POSITIVE)
}

/// The vectors of one tenant and one encoder.
#[derive(Debug, Default)]
pub struct VectorIndex {
    /// A bit says on which side of the centre a vector lies. Its length is the number of dimensions.
    centre: Vec<f32>,
    /// Rows that were added since the centre was computed.
    added: usize,
    /// One column for each 64 dimensions, so that vector instructions compare several rows at once.
    bits: Vec<Vec<u64>>,
    bytes: Vec<i8>,
    /// The factor that gives a row the length 1; 0 for a deleted row.
    scales: Vec<f32>,
    passages: Vec<Passage>,
    rows: HashMap<Key, Range<usize>>,
    deleted: usize,
}

impl VectorIndex {
    /// Number of vectors.
    #[must_use]
    pub fn vectors(&self) -> usize {
        self.passages.len() - self.deleted
    }

    /// Number of the vectors of one text.
    #[must_use]
    pub fn vectors_of(&self, key: Key) -> usize {
        self.rows.get(&key).map_or(0, ExactSizeIterator::len)
    }

    /// Sets the vectors of a text, in the order of its passages. One with other dimensions than the first is left out.
    pub fn insert(&mut self, key: Key, vectors: impl IntoIterator<Item = (Range<u32>, Vec<i8>)>) {
        self.remove(key);
        let first = self.passages.len();
        for (Range { start, end }, vector) in vectors {
            if self.centre.is_empty() {
                self.centre = vec![0.0; vector.len()];
            }
            let square: i32 = vector.iter().map(|&value| i32::from(value).pow(2)).sum();
            if vector.len() == self.centre.len() && square > 0 {
                self.scales.push((square as f32).sqrt().recip());
                self.passages.push(Passage { key, start, end });
                self.bytes.extend(vector);
                self.added += 1;
            }
        }
        self.rows.insert(key, first..self.passages.len());
        if self.added > self.passages.len() / 2 {
            self.recentre();
        }
        for row in self.bits.first().map_or(0, Vec::len)..self.passages.len() {
            let signs = self.signs(&self.vector(row));
            self.bits.resize(signs.len(), Vec::new());
            self.bits.iter_mut().zip(signs).for_each(|(column, word)| column.push(word));
        }
    }

    pub fn remove(&mut self, key: Key) {
        let Some(rows) = self.rows.remove(&key) else { return };
        self.deleted += rows.len();
        self.scales[rows].fill(0.0);
        if self.deleted > self.passages.len() / 4 {
            self.compact();
        }
    }

    /// The passages that are nearest to a vector, with their cosines.
    #[must_use]
    pub fn nearest(&self, query: &[f32], limit: usize, filter: Filter<'_>) -> Vec<(Passage, f32)> {
        Scan { index: self, query, limit, filter, candidates: CANDIDATES }.dispatch()
    }

    /// The cosine between a vector and that of a passage, if the passage has one.
    #[must_use]
    pub fn similarity(&self, query: &[f32], passage: Passage) -> Option<f32> {
        let rows = self.rows.get(&passage.key)?;
        let row = rows.start + self.passages[rows.clone()].binary_search(&passage).ok()?;
        Some(cosine(query, &self.vector(row)))
    }

    /// The share of the ten nearest neighbours by a scan of all bytes that a search finds, for a sample of the vectors.
    #[must_use]
    pub fn recall(&self) -> f32 {
        let (mut found, mut wanted) = (0, 0);
        for row in self.sample(RECALL_QUERIES) {
            let (query, limit) = (&self.vector(row), RECALL_AT + 1);
            let exact =
                Scan { index: self, query, limit, filter: None, candidates: usize::MAX }.dispatch();
            let least = exact.last().map_or(0.0, |&(_, cosine)| cosine);
            // The first neighbour is the query itself.
            found += self
                .nearest(query, limit, None)
                .iter()
                .skip(1)
                .filter(|hit| hit.1 >= least)
                .count();
            wanted += exact.len().saturating_sub(1);
        }
        if wanted == 0 { 1.0 } else { found as f32 / wanted as f32 }
    }

    fn sample(&self, size: usize) -> impl Iterator<Item = usize> {
        let rows = (0..self.scales.len()).filter(|&row| self.scales[row] > 0.0);
        rows.step_by(self.scales.len() / size + 1)
    }

    /// Moves the centre to the mean, which invalidates all bits.
    fn recentre(&mut self) {
        let sample: Vec<_> = self.sample(CENTRE_SAMPLE).map(|row| self.vector(row)).collect();
        for (dimension, mean) in self.centre.iter_mut().enumerate() {
            *mean = sample.iter().map(|vector| vector[dimension] / sample.len() as f32).sum();
        }
        self.added = 0;
        self.bits.clear();
    }

    fn compact(&mut self) {
        let (dimensions, mut end) = (self.centre.len(), 0);
        let mut texts: Vec<_> = self.rows.values_mut().collect();
        texts.sort_unstable_by_key(|rows| rows.start);
        for rows in texts {
            self.bytes
                .copy_within(rows.start * dimensions..rows.end * dimensions, end * dimensions);
            self.bits.iter_mut().for_each(|column| column.copy_within(rows.clone(), end));
            self.scales.copy_within(rows.clone(), end);
            self.passages.copy_within(rows.clone(), end);
            *rows = end..end + rows.len();
            end = rows.end;
        }
        self.bytes.truncate(end * dimensions);
        self.bytes.shrink_to(2 * end * dimensions);
        self.bits.iter_mut().for_each(|column| column.truncate(end));
        self.scales.truncate(end);
        self.passages.truncate(end);
        self.deleted = 0;
    }

    fn row(&self, row: usize) -> &[i8] {
        &self.bytes[row * self.centre.len()..][..self.centre.len()]
    }

    fn vector(&self, row: usize) -> Vec<f32> {
        let scale = self.scales[row];
        self.row(row).iter().map(|&value| f32::from(value) * scale).collect()
    }

    fn signs(&self, vector: &[f32]) -> Vec<u64> {
        self.bits_where(vector, |offset| offset > 0.0)
    }

    /// The dimensions in which the scan compares signs with a query.
    fn mask(&self, query: &[f32]) -> Vec<u64> {
        let mut offsets: Vec<_> =
            query.iter().zip(&self.centre).map(|(value, mean)| (value - mean).abs()).collect();
        offsets.sort_by(f32::total_cmp);
        let least = offsets.get((offsets.len() as f32 * IGNORED_SHARE) as usize);
        self.bits_where(query, |offset| Some(&offset.abs()) >= least)
    }

    /// One bit for each dimension, from its offset to the centre.
    fn bits_where(&self, vector: &[f32], is_set: impl Fn(f32) -> bool) -> Vec<u64> {
        let word = |(values, means): (&[f32], &[f32])| {
            values
                .iter()
                .zip(means)
                .fold(0, |word, (value, mean)| word << 1 | u64::from(is_set(value - mean)))
        };
        vector.chunks(64).zip(self.centre.chunks(64)).map(word).collect()
    }
}

/// One search. `dispatch` compiles its loops for each instruction set and runs the best one.
struct Scan<'a> {
    index: &'a VectorIndex,
    query: &'a [f32],
    limit: usize,
    filter: Filter<'a>,
    candidates: usize,
}

impl SimdOp for Scan<'_> {
    type Output = Vec<(Passage, f32)>;

    #[inline(always)]
    fn eval<I: Isa>(self, _: I) -> Self::Output {
        let Self { index, query, limit, filter, candidates } = self;
        if query.len() != index.centre.len() {
            return Vec::new();
        }
        let length = query.iter().map(|value| value * value).sum::<f32>().sqrt();
        let query: Vec<f32> = query.iter().map(|value| value / length).collect();
        let mut distances = vec![0_u16; index.scales.len()];
        for ((column, signs), mask) in
            index.bits.iter().zip(index.signs(&query)).zip(index.mask(&query))
        {
            for (distance, bits) in distances.iter_mut().zip(column) {
                *distance += ((bits ^ signs) & mask).count_ones() as u16;
            }
        }
        let mut counts = vec![0; query.len() + 1];
        for ((distance, &scale), passage) in
            distances.iter_mut().zip(&index.scales).zip(&index.passages)
        {
            if scale > 0.0 && filter.is_none_or(|allows| allows(passage.key)) {
                counts[usize::from(*distance)] += 1;
            } else {
                *distance = u16::MAX;
            }
        }
        let mut nearer = 0;
        let radius = counts.iter().take_while(|&&count| {
            nearer += count;
            nearer < candidates
        });
        let radius = radius.count() as u16;
        // Sums of integers are equal on every processor.
        let one = f32::from(i16::MAX);
        let query: Vec<i16> = query.iter().map(|value| (value * one).round() as i16).collect();
        let mut found = Vec::new();
        for (row, _) in distances.iter().enumerate().filter(|&(_, &distance)| distance <= radius) {
            let mut dot = 0;
            for (&a, &b) in index.row(row).iter().zip(&query) {
                dot += i32::from(a) * i32::from(b);
            }
            found.push((index.passages[row], dot as f32 * index.scales[row] / one));
        }
        best(found, limit)
    }
}
