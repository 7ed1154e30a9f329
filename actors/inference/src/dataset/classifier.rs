//! Logistic regression from terms to classes. It learns from most of a data set and judges the rest, so that no
//! document confirms its own label.

use super::Labelled;
use super::terms::{Term, mix};

/// Parts of a data set; each is left out once.
pub(super) const FOLDS: u64 = 8;
/// Terms are hashed to this many rows of weights.
const ROWS: usize = 1 << 18;
/// Few passes, because more would also learn the wrong labels.
const PASSES: u64 = 4;
const STEP: f32 = 1.0;

pub(super) struct Classifier {
    fold: u64,
    classes: usize,
    /// Inverse document frequency of each row; 0 for a row of fewer than two documents.
    rarity: Vec<f32>,
    /// One weight for each row and class.
    weights: Vec<f32>,
}

impl Classifier {
    /// Learns from all documents but those of one fold.
    pub(super) fn train(documents: &[Labelled<'_>], classes: usize, fold: u64) -> Self {
        let mut rarity = vec![0.0; ROWS];
        for term in documents.iter().flat_map(|document| &document.terms.distinct) {
            rarity[*term as usize % ROWS] += 1.0;
        }
        for count in &mut rarity {
            *count = if *count < 2.0 { 0.0 } else { 3.0 + (documents.len() as f32 / *count).ln() };
        }
        let mut this = Self { fold, classes, rarity, weights: vec![0.0; ROWS * classes] };
        let mut order: Vec<_> = (0..documents.len()).filter(|&at| !this.has_not_seen(at)).collect();
        for pass in 0..PASSES {
            // Data sets are often sorted by label.
            order.sort_by_cached_key(|&number| mix(mix(pass) ^ number as u64));
            let step = STEP * (classes as f32).ln() * (PASSES - pass) as f32 / PASSES as f32;
            order.iter().for_each(|&number| this.learn(&documents[number], step));
        }
        this
    }

    /// Whether the document with this number was left out.
    pub(super) fn has_not_seen(&self, number: usize) -> bool {
        mix(mix(number as u64)) % FOLDS == self.fold
    }

    /// The logit of each class.
    pub(super) fn scores(&self, terms: &[Term]) -> Vec<f32> {
        self.logits(&self.features(terms))
    }

    fn learn(&mut self, document: &Labelled<'_>, step: f32) {
        let features = self.features(&document.terms.distinct);
        let mut errors = softmax(&self.logits(&features), 1.0);
        errors[document.class] -= 1.0;
        for (start, value) in features {
            for (weight, error) in self.weights[start..].iter_mut().zip(&errors) {
                *weight -= step * value * error;
            }
        }
    }

    /// For each term, the start of its weights and its value.
    fn features(&self, terms: &[Term]) -> Vec<(usize, f32)> {
        let rows =
            terms.iter().map(|term| *term as usize % ROWS).filter(|&row| self.rarity[row] > 0.0);
        let length = rows.clone().map(|row| self.rarity[row].powi(2)).sum::<f32>().sqrt();
        rows.map(|row| (row * self.classes, self.rarity[row] / length)).collect()
    }

    fn logits(&self, features: &[(usize, f32)]) -> Vec<f32> {
        let mut logits = vec![0.0; self.classes];
        for &(start, value) in features {
            for (logit, weight) in logits.iter_mut().zip(&self.weights[start..]) {
                *logit += value * weight;
            }
        }
        logits
    }
}

/// Probabilities from logits that are multiplied by `scale`.
pub(super) fn softmax(logits: &[f32], scale: f32) -> Vec<f32> {
    let top = logits[best(logits)];
    let mut shares: Vec<_> = logits.iter().map(|logit| ((logit - top) * scale).exp()).collect();
    let total: f32 = shares.iter().sum();
    shares.iter_mut().for_each(|share| *share /= total);
    shares
}

/// The class with the highest logit.
pub(super) fn best(logits: &[f32]) -> usize {
    (0..logits.len()).max_by(|&a, &b| logits[a].total_cmp(&logits[b])).unwrap_or(0)
}
