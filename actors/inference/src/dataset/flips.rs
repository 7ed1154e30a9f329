//! Labels that disagree with those of similar texts.
//!
//! Honest disagreements become rare where a classifier is sure; flipped labels do not. So the share of flipped labels
//! can be estimated, by maximum likelihood, and gives each document the probability that its label is one of them.

use std::collections::BTreeMap;

use super::Labelled;
use super::classifier::{best, softmax};

/// Share of wrong labels that honest data sets have too.
const USUAL_SHARE: f32 = 0.015;
/// Log-likelihood by which a larger share must explain the labels better than the usual one.
const EVIDENCE_MIN: f64 = 2.0;
/// Probability of a flip from which a document is reported.
const REPORT_FROM: f32 = 0.85;
const SHARES: [f32; 11] =
    [0.001, 0.005, 0.01, USUAL_SHARE, 0.02, 0.025, 0.03, 0.04, 0.06, 0.1, 0.2];

/// A document and its logits.
type Scored<'a> = (&'a Labelled<'a>, &'a [f32]);

/// An explanation of the labels.
#[derive(Clone, Copy)]
struct Fit {
    /// Factor of the logits.
    scale: f32,
    /// Share of flipped labels.
    share: f32,
    /// The class that all flips lead to; `None` if they lead to any.
    target: Option<usize>,
    log_likelihood: f64,
}

/// Positions of the documents with a flipped label, by their class and the expected one.
pub(super) fn find(documents: &[Scored<'_>]) -> BTreeMap<(usize, usize), Vec<usize>> {
    let mut found: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let Some(Fit { scale, share, target, .. }) = unusual(documents) else { return found };
    for &(document, logits) in documents {
        let (honest, flipped) = chances(
            softmax(logits, scale)[document.class],
            inflow(target, document.class, logits.len()),
            share,
        );
        if flipped / (honest + flipped) >= REPORT_FROM {
            found.entry((document.class, best(logits))).or_default().push(document.position);
        }
    }
    found
}

/// The best explanation, if it has clearly more wrong labels than usual.
fn unusual(documents: &[Scored<'_>]) -> Option<Fit> {
    let classes = documents.first()?.1.len();
    let suspect = most_contradicted(documents, classes);
    let mut fits = Vec::new();
    for scale in (0..32).map(|step| 0.7 * 1.08f32.powi(step)) {
        let own = |(document, logits): &Scored<'_>| softmax(logits, scale)[document.class];
        let own: Vec<f32> = documents.iter().map(own).collect();
        for target in [None, Some(suspect)] {
            fits.extend(SHARES.map(|share| {
                let each = own.iter().zip(documents).map(|(&own, (document, _))| {
                    chances(own, inflow(target, document.class, classes), share)
                });
                let log_likelihood =
                    each.map(|(honest, flipped)| f64::from(honest + flipped).ln()).sum();
                Fit { scale, share, target, log_likelihood }
            }));
        }
    }
    fits.sort_by(|a, b| b.log_likelihood.total_cmp(&a.log_likelihood));
    let usual = fits.iter().find(|fit| fit.share <= USUAL_SHARE)?;
    fits.first().copied().filter(|best| best.log_likelihood - usual.log_likelihood >= EVIDENCE_MIN)
}

/// The class whose documents read most like other classes.
fn most_contradicted(documents: &[Scored<'_>], classes: usize) -> usize {
    let mut sums = vec![0.0; classes];
    for (document, logits) in documents {
        sums[document.class] += (logits[best(logits)] - logits[document.class]).powi(2);
    }
    best(&sums)
}

/// Parts of the flips that lead to `class`: from itself, which changes nothing, and from another class.
fn inflow(target: Option<usize>, class: usize, classes: usize) -> (f32, f32) {
    match target {
        None => (0.0, 1.0 / (classes - 1) as f32),
        Some(target) if target == class => (1.0, 1.0),
        Some(_) => (0.0, 0.0),
    }
}

/// Probabilities that a document got its label honestly and by a flip. `own` is that of the label by its text.
fn chances(own: f32, (from_itself, from_other): (f32, f32), share: f32) -> (f32, f32) {
    ((1.0 - share + share * from_itself) * own, share * from_other * (1.0 - own))
}
