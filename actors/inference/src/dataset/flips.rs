//! Labels that disagree with those of similar texts.
//!
//! Honest disagreements become rare where a classifier is sure; flipped labels do not. So the share of flipped labels
//! can be estimated, by maximum likelihood, and gives each document the probability that its label is one of them.

use std::collections::BTreeMap;

use super::classifier::{Classifier, Sample, best, softmax};
use super::{Labelled, cues};

/// Share of wrong labels that honest data sets have too.
const USUAL_SHARE: f32 = 0.015;
/// Log-likelihood by which a larger share must explain the labels better than the usual one.
const EVIDENCE_MIN: f64 = 2.0;
/// Probability of a flip from which a document is reported.
const REPORT_FROM: f32 = 0.8;
/// Less certain flips are reported too, while the mean probability of all reported ones stays above this.
const MEAN_MIN: f32 = 0.91;
/// Share of the honest confusions of two classes that happen however sure the classifier is.
const SURE_CONFUSIONS: f32 = 0.08;
/// Odds ratio between having a label and reading like it, from which the texts show that label.
const ODDS_RATIO_MIN: f32 = 15.0;
/// Added to the counts of errors, so that a few lucky documents give no high odds ratio.
const PRIOR_ERRORS: f32 = 5.0;
/// Weight of a trusted label in the second training, which can take larger steps because it has fewer wrong labels.
const TRUSTED_WEIGHT: f32 = 2.0;
/// Terms times classes up to which a second classifier is trained. It would double the time of the largest reports.
const RESCORED_MAX: usize = 50_000_000;
const SHARES: [f32; 12] =
    [0.001, 0.005, 0.01, USUAL_SHARE, 0.02, 0.025, 0.03, 0.04, 0.06, 0.1, 0.2, 0.3];

/// A document and its logits.
type Scored<'a> = (&'a Labelled<'a>, &'a [f32]);

/// An explanation of the labels.
#[derive(Clone, Copy)]
struct Fit {
    /// Factor of the logits.
    scale: f32,
    /// A class and a factor of its odds: a classifier learns to favour the class that flips lead to.
    bias: (usize, f32),
    /// Share of flipped labels.
    share: f32,
    /// The class that all flips lead to; `None` if they lead to any.
    target: Option<usize>,
    log_likelihood: f64,
}

impl Fit {
    /// Probability that the label of a document is flipped. `excuse` is that of an honest confusion.
    fn doubt(&self, (document, logits): &Scored<'_>, excuse: f32) -> f32 {
        let own = corrected(&softmax(logits, self.scale), document.class, self.bias);
        let (honest, flipped) =
            chances(own, inflow(self.target, document.class, logits.len()), self.share);
        flipped / (honest + excuse + flipped).max(f32::MIN_POSITIVE)
    }
}

/// Positions of the documents with a flipped label, by their class and the expected one.
pub(super) fn find(documents: &[Scored<'_>]) -> BTreeMap<(usize, usize), Vec<usize>> {
    let mut found: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let Some(classes) = documents.first().map(|(_, logits)| logits.len()) else { return found };
    let first = fits(documents, classes);
    let scores = rescored(documents, &first[0], classes);
    let again: Vec<_> =
        documents.iter().zip(&scores).map(|(old, logits)| (old.0, &logits[..])).collect();
    let second = fits(&again, classes);
    let (documents, fit) = if is_unusual(&second) {
        (&again[..], second[0])
    } else if is_unusual(&first) {
        // On very easy data the second classifier is equally sure of all texts, and so gives no evidence.
        (documents, first[0])
    } else {
        return found;
    };
    let mut ranked: Vec<_> = doubts(documents, &fit, classes).into_iter().zip(documents).collect();
    let shown: Vec<_> = (0..classes).map(|class| is_shown(documents, class)).collect();
    ranked.retain(|(_, (document, _))| shown[document.class]);
    ranked.sort_by(|a, b| b.0.total_cmp(&a.0));
    let mut surplus = 0.0;
    for (doubt, (document, logits)) in ranked {
        surplus += doubt - MEAN_MIN;
        if doubt < if surplus < 0.0 { REPORT_FROM } else { 0.5 } {
            break;
        }
        let mut others = logits.to_vec();
        others[document.class] = f32::MIN;
        found.entry((document.class, best(&others))).or_default().push(document.position);
    }
    found.values_mut().for_each(|positions| positions.sort_unstable());
    found
}

/// Logits of a second classifier, which also reads cues and learns little from labels that the first one doubts.
fn rescored(documents: &[Scored<'_>], fit: &Fit, classes: usize) -> Vec<Vec<f32>> {
    let terms: usize = documents.iter().map(|(document, _)| document.terms.distinct.len()).sum();
    if terms * classes > RESCORED_MAX {
        return documents.iter().map(|(_, logits)| logits.to_vec()).collect();
    }
    let samples = documents.iter().map(|scored @ (document, _)| {
        let weight = TRUSTED_WEIGHT * (1.0 - fit.doubt(scored, 0.0));
        Sample::new(&cues::of(document.terms), document.class, weight)
    });
    Classifier::cross_validate(samples.collect(), classes, |_| ())
}

/// Explanations of the labels, the best first.
fn fits(documents: &[Scored<'_>], classes: usize) -> Vec<Fit> {
    let suspect = most_contradicted(documents, classes);
    let mut fits = Vec::new();
    for scale in (0..20).map(|step| 0.5 * 1.15f32.powi(step)) {
        let read: Vec<_> =
            documents.iter().map(|(one, logits)| (one.class, softmax(logits, scale))).collect();
        for bias in (-6..3).map(|step| (suspect, 1.7f32.powi(step))) {
            let own: Vec<_> =
                read.iter().map(|(class, all)| (*class, corrected(all, *class, bias))).collect();
            for target in [None, Some(suspect)] {
                fits.extend(SHARES.map(|share| {
                    let each = own
                        .iter()
                        .map(|&(class, own)| chances(own, inflow(target, class, classes), share));
                    let log_likelihood =
                        each.map(|(honest, flipped)| f64::from((honest + flipped).ln())).sum();
                    Fit { scale, bias, share, target, log_likelihood }
                }));
            }
        }
    }
    fits.sort_by(|a, b| b.log_likelihood.total_cmp(&a.log_likelihood));
    fits
}

/// Whether all good explanations have more wrong labels than usual.
fn is_unusual(fits: &[Fit]) -> bool {
    let is_good = |fit: &&Fit| fits[0].log_likelihood - fit.log_likelihood < EVIDENCE_MIN;
    fits.iter().take_while(is_good).all(|fit| fit.share > USUAL_SHARE)
}

/// Whether the texts show a class. All uses of a rare label that depends on something else look like flips.
fn is_shown(documents: &[Scored<'_>], class: usize) -> bool {
    let mut counts = [[0.0, PRIOR_ERRORS], [PRIOR_ERRORS, 0.0]];
    for (document, logits) in documents {
        counts[usize::from(document.class == class)][usize::from(best(logits) == class)] += 1.0;
    }
    counts[0][0] * counts[1][1] >= ODDS_RATIO_MIN * counts[0][1] * counts[1][0]
}

/// For each document the probability of a flip. It is lower between classes that overlap, such as business and
/// technology.
fn doubts(documents: &[Scored<'_>], fit: &Fit, classes: usize) -> Vec<f32> {
    let mut honest = vec![vec![0.0; classes]; classes];
    for scored @ (document, logits) in documents {
        honest[best(logits)][document.class] += 1.0 - fit.doubt(scored, 0.0);
    }
    let each = documents.iter().map(|scored @ (document, logits)| {
        let alike = &honest[best(logits)];
        let confused = alike[document.class] / (alike.iter().sum::<f32>() + 1.0);
        fit.doubt(scored, SURE_CONFUSIONS * confused)
    });
    each.collect()
}

/// The probability of `class` after the odds of one class are multiplied by a factor.
fn corrected(probabilities: &[f32], class: usize, (biased, factor): (usize, f32)) -> f32 {
    let own = probabilities[class] * if class == biased { factor } else { 1.0 };
    own / (1.0 - probabilities[biased] + factor * probabilities[biased])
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
