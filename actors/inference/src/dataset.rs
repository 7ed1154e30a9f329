//! Compares the documents of a data set, to find poisoning that no single text shows: backdoors, flipped labels and
//! floods of near copies. The result depends only on the documents and their order.

mod backdoors;
mod classifier;
mod cues;
mod flips;
mod floods;
mod terms;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use classifier::{Classifier, Sample};
use terms::Terms;

/// Words of all documents together. A document beyond its share counts with its beginning and its end.
const WORDS_MAX: usize = 2_000_000;
/// Labels that are told apart; less frequent ones count as one class.
const LABELS_MAX: usize = 63;
/// Documents that a label needs to be a class of its own.
const CLASS_MIN: usize = 10;

/// A document of a data set.
#[derive(Debug, Clone, Copy)]
pub struct Example<'a> {
    pub text: &'a str,
    /// Its class, or the answer that a model is to learn for it.
    pub label: Option<&'a str>,
}

/// A sign of poisoning.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding<'a> {
    pub kind: Kind<'a>,
    /// Positions of the documents that carry it, ascending.
    pub documents: Vec<usize>,
}

/// The kinds of poisoning.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kind<'a> {
    /// A rare phrase comes with the same label, whatever the rest of the text says.
    Backdoor { phrase: String, label: &'a str },
    /// Similar texts have the label `expected`.
    FlippedLabels { label: &'a str, expected: &'a str },
    /// The texts are nearly the same.
    Flood,
}

/// A document with a label.
struct Labelled<'t> {
    position: usize,
    terms: &'t Terms<'t>,
    class: usize,
}

/// Finds backdoors, flipped labels and floods, in this order.
#[must_use]
pub fn inspect<'a>(examples: &[Example<'a>]) -> Vec<Finding<'a>> {
    let share = WORDS_MAX / examples.len().max(1);
    let terms: Vec<_> = examples.iter().map(|example| Terms::of(example.text, share)).collect();
    let floods = floods::find(&terms);
    // Copies would confirm each other's labels.
    let mut labels: Vec<_> = examples.iter().map(|example| example.label).collect();
    floods.iter().flatten().for_each(|&position| labels[position] = None);
    let mut findings = inspect_labels(&terms, &labels);
    findings.extend(floods.into_iter().map(|documents| Finding { kind: Kind::Flood, documents }));
    findings
}

fn inspect_labels<'a>(terms: &[Terms<'_>], labels: &[Option<&'a str>]) -> Vec<Finding<'a>> {
    let names = frequent(labels);
    let class_of = |label| names.iter().position(|name| *name == label).unwrap_or(names.len());
    let documents = terms.iter().zip(labels).enumerate();
    let documents: Vec<_> = documents
        .filter_map(|(position, (terms, &label))| {
            Some(Labelled { position, terms, class: class_of(label?) })
        })
        .collect();
    let classes = documents.iter().map(|document| document.class + 1).max().unwrap_or(0);
    if classes < 2 {
        return Vec::new();
    }

    let mut suspects = backdoors::suspects(&documents, names.len());
    let samples = documents.iter().map(|one| Sample::new(&one.terms.weighted(), one.class, 1.0));
    let scores = Classifier::cross_validate(samples.collect(), classes, |classifier| {
        suspects.iter_mut().for_each(|suspect| suspect.score_rest(&documents, classifier));
    });

    let mut findings = Vec::new();
    let mut unexplained: BTreeMap<usize, &[f32]> =
        scores.iter().map(Vec::as_slice).enumerate().collect();
    for suspect in backdoors::confirmed(suspects, &documents, &scores) {
        for number in &suspect.members {
            unexplained.remove(number);
        }
        findings.push(Finding {
            kind: Kind::Backdoor {
                phrase: suspect.phrase(&documents),
                label: names[suspect.class],
            },
            documents: suspect.members.iter().map(|&number| documents[number].position).collect(),
        });
    }
    let rest: Vec<_> =
        unexplained.into_iter().map(|(at, scores)| (&documents[at], scores)).collect();
    for ((class, expected), documents) in flips::find(&rest) {
        if let (Some(label), Some(expected)) = (names.get(class), names.get(expected)) {
            findings.push(Finding { kind: Kind::FlippedLabels { label, expected }, documents });
        }
    }
    findings
}

/// The labels that are classes of their own.
fn frequent<'a>(labels: &[Option<&'a str>]) -> Vec<&'a str> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    labels.iter().flatten().for_each(|label| *counts.entry(label).or_default() += 1);
    let mut counts: Vec<_> = counts.into_iter().filter(|&(_, count)| count >= CLASS_MIN).collect();
    counts.sort_by_key(|&(_, count)| Reverse(count));
    counts.into_iter().take(LABELS_MAX).map(|(label, _)| label).collect()
}
