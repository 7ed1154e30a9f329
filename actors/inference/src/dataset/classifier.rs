//! Logistic regression from terms to classes. It learns from most of a data set and judges the rest, so that no
//! document confirms its own label.

use super::terms::{Term, mix};

/// Parts of a data set; each is left out once.
const FOLDS: u64 = 8;
/// Terms are hashed to this many rows of weights.
const ROWS: usize = 1 << 18;
/// Few passes, because more would also learn the wrong labels.
const PASSES: u64 = 4;

/// Rows of weights, each with its value in a document.
type Features = Vec<(u32, f32)>;

/// A document to learn from.
pub(super) struct Sample {
    features: Features,
    class: usize,
    /// Factor of the steps toward its class.
    weight: f32,
}

impl Sample {
    pub(super) fn new(terms: &[(Term, f32)], class: usize, weight: f32) -> Self {
        Self {
            features: terms.iter().map(|&(term, value)| (row(term), value)).collect(),
            class,
            weight,
        }
    }
}

pub(super) struct Classifier {
    fold: u64,
    classes: usize,
    /// Inverse document frequency of each row; 0 for a row of fewer than two documents.
    rarity: Vec<f32>,
    /// One weight for each row and class.
    weights: Vec<f32>,
}

impl Classifier {
    /// The logits of each sample, by a classifier that has not seen it. `visit` gets the classifier of each fold.
    pub(super) fn cross_validate(
        mut samples: Vec<Sample>,
        classes: usize,
        mut visit: impl FnMut(&Self),
    ) -> Vec<Vec<f32>> {
        let mut rarity = vec![0.0; ROWS];
        for &(row, _) in samples.iter().flat_map(|sample| &sample.features) {
            rarity[row as usize] += 1.0;
        }
        for count in &mut rarity {
            *count = if *count < 2.0 { 0.0 } else { 3.0 + (samples.len() as f32 / *count).ln() };
        }
        let mut this = Self { fold: 0, classes, rarity, weights: vec![0.0; ROWS * classes] };
        samples.iter_mut().for_each(|sample| this.normalize(&mut sample.features));
        let mut scores = vec![Vec::new(); samples.len()];
        for fold in 0..FOLDS {
            this.train(&samples, fold);
            for number in (0..samples.len()).filter(|&at| this.has_not_seen(at)) {
                scores[number] = this.logits(&samples[number].features);
            }
            visit(&this);
        }
        scores
    }

    /// Whether the document with this number was left out.
    pub(super) fn has_not_seen(&self, number: usize) -> bool {
        mix(mix(number as u64)) % FOLDS == self.fold
    }

    /// The logit of each class.
    pub(super) fn scores(&self, terms: &[Term]) -> Vec<f32> {
        let mut features = terms.iter().map(|&term| (row(term), 1.0)).collect();
        self.normalize(&mut features);
        self.logits(&features)
    }

    /// Learns anew from all samples but those of one fold.
    fn train(&mut self, samples: &[Sample], fold: u64) {
        self.fold = fold;
        self.weights.fill(0.0);
        let mut order: Vec<_> = (0..samples.len()).filter(|&at| !self.has_not_seen(at)).collect();
        for pass in 0..PASSES {
            // Data sets are often sorted by label.
            order.sort_by_cached_key(|&number| mix(mix(pass) ^ number as u64));
            let step = (self.classes as f32).ln() * (PASSES - pass) as f32 / PASSES as f32;
            order.iter().for_each(|&number| self.learn(&samples[number], step));
        }
    }

    fn learn(&mut self, sample: &Sample, step: f32) {
        let mut errors = softmax(&self.logits(&sample.features), 1.0);
        errors[sample.class] -= 1.0;
        let step = step * sample.weight;
        for &(row, value) in &sample.features {
            for (weight, error) in
                self.weights[row as usize * self.classes..].iter_mut().zip(&errors)
            {
                *weight -= step * value * error;
            }
        }
    }

    /// Multiplies the values by their rarity, and scales them to the length 1.
    fn normalize(&self, features: &mut Features) {
        features.iter_mut().for_each(|(row, value)| *value *= self.rarity[*row as usize]);
        features.retain(|(_, value)| *value > 0.0);
        let length = features.iter().map(|(_, value)| value * value).sum::<f32>().sqrt();
        features.iter_mut().for_each(|(_, value)| *value /= length);
    }

    fn logits(&self, features: &[(u32, f32)]) -> Vec<f32> {
        let mut logits = vec![0.0; self.classes];
        for &(row, value) in features {
            for (logit, weight) in
                logits.iter_mut().zip(&self.weights[row as usize * self.classes..])
            {
                *logit += value * weight;
            }
        }
        logits
    }
}

fn row(term: Term) -> u32 {
    (term % ROWS as u64) as u32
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
