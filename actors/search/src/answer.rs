//! Answers a question by quoting sentences from the passages that a search has found.
//!
//! [`Candidates::new`] ranks the sentences by their words. The caller may then embed [`Candidates::texts`] with a
//! sentence encoder, and [`Candidates::choose`] picks the answer. The support of the best sentence is the
//! estimated probability that the answer is right.

use std::collections::HashSet;
use std::ops::Range;

use crate::outline::Outline;

mod claims;
mod conflicts;
mod evidence;
mod forms;
mod languages;
mod question;
mod quotes;
pub mod reading;
pub mod steps;
mod weights;
mod wording;

pub use claims::{Claim, check_claims};
pub use conflicts::{contradictions, differs_only_in_values};
use evidence::Evidence;
use question::Question;
pub use question::{in_context, subject, terms};
use quotes::Form;
pub use weights::Feature;

/// Below this support, a sentence that is chosen by its words does not answer. Many right ones get about one half.
const WORDS_SUPPORT_MIN: f32 = 0.45;
/// Least support of a second or third sentence.
const FURTHER_SUPPORT_MIN: f32 = 0.25;
/// Sentences that are compared with the question by their vectors.
const CANDIDATES_MAX: usize = 8;
const SENTENCES_MAX: usize = 3;
/// A further sentence is cited if its log-odds are at most this far below the best.
const FURTHER_GAP: f32 = 1.5;

/// A passage from which an answer may quote.
#[derive(Clone, Copy, Debug)]
pub struct Source<'a> {
    pub title: &'a str,
    /// The headings and other labels above the first line of the passage.
    pub outline: &'a Outline,
    pub text: &'a str,
}

impl<'a> Source<'a> {
    /// The title, if there is one, and the lines that the passage stands under.
    pub fn labels(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        let text = self.text;
        let all = [self.title].into_iter().chain(self.outline.labels());
        all.filter(move |label| !text.starts_with(label))
    }
}

/// A sentence of a source.
#[derive(Clone, Debug, PartialEq)]
pub struct Sentence {
    /// Index in the list of sources.
    pub source: usize,
    pub bytes: Range<usize>,
    /// How well it answers the question or supports the claim, from 0 to 1.
    pub support: f32,
}

/// A sentence with the features from which its support is computed.
#[derive(Clone, Debug)]
pub struct Weighed {
    pub sentence: Sentence,
    pub features: Vec<Feature>,
}

/// The sentences that fit a question best by their words.
#[derive(Debug)]
pub struct Candidates<'a> {
    question: Question,
    best: Vec<Candidate<'a>>,
}

#[derive(Debug)]
struct Candidate<'a> {
    source: usize,
    bytes: Range<usize>,
    text: &'a str,
    label: String,
    evidence: Evidence,
}

impl<'a> Candidates<'a> {
    /// `subject` is the result of [`subject`], and `weights` has the inverse document frequencies of stems.
    #[must_use]
    pub fn new(
        question: &str,
        subject: &str,
        weights: &[(String, f32)],
        sources: &[Source<'a>],
    ) -> Self {
        let is_follow_up = question != subject && question::is_follow_up(question);
        let (question, mut best) = (Question::new(question, subject, weights, sources), Vec::new());
        for (number, source) in sources.iter().enumerate() {
            for (bytes, label, evidence) in evidence::of(&question, source) {
                let text = &source.text[bytes.clone()];
                best.push(Candidate { source: number, bytes, text, label, evidence });
            }
        }
        // A line of code is no statement, even if it has all words of the question.
        best.retain(|one| one.evidence.form != Form::Code);
        // The few words of a follow-up fit many passages, so only its subject can choose among them.
        best.retain(|one| !is_follow_up || one.evidence.subject != evidence::Subject::Missing);
        best.sort_by(|a, b| b.evidence.log_odds(None).total_cmp(&a.evidence.log_odds(None)));
        // Copies of a sentence are not its rivals.
        let mut seen = HashSet::new();
        let distinct = best.into_iter().filter(|one| seen.insert(one.text));
        let best = distinct.take(CANDIDATES_MAX).collect();
        Self { question, best }
    }

    /// The texts to embed: the question, and then each sentence after its nearest label. The names that the question
    /// mentions are removed, because they would make all sentences about the same thing similar.
    #[must_use]
    pub fn texts(&self) -> Vec<String> {
        let sentences = self.best.iter().map(|one| format!("{} {}", one.label, one.text));
        let all = [self.question.text.clone()].into_iter().chain(sentences);
        all.map(|text| self.question.without_names(&text)).collect()
    }

    /// The sentences of the answer, best first and without repetitions, and the best support of any candidate.
    /// `cosines` compares each sentence of [`Self::texts`] with the question, or is empty. `passages` is the number of
    /// passages that the search has chosen from, or 0 if it is unknown.
    #[must_use]
    pub fn choose(&self, cosines: &[f32], passages: usize) -> (Vec<Sentence>, f32) {
        let mut close = self.close(cosines, passages);
        let confidence = close.first().map_or(0.0, |best| best.sentence.support);
        close.retain(|one| {
            confidence >= WORDS_SUPPORT_MIN && one.sentence.support >= FURTHER_SUPPORT_MIN
        });
        (close.into_iter().map(|one| one.sentence).collect(), confidence)
    }

    /// The sentences that an answer would have, best first, with the features of their support.
    #[must_use]
    pub fn close(&self, cosines: &[f32], passages: usize) -> Vec<Weighed> {
        let numbered = self.best.iter().enumerate();
        let mut all: Vec<_> = numbered
            .map(|(at, one)| (one.evidence.log_odds(cosines.get(at).copied()), one))
            .collect();
        all.sort_by(|a, b| b.0.total_cmp(&a.0));
        let mut seen = HashSet::new();
        all.retain(|(_, one)| seen.insert(terms(one.text)));
        let Some(&(best, first)) = all.first() else { return Vec::new() };
        let close = all.iter().take(SENTENCES_MAX).filter(|(odds, _)| *odds >= best - FURTHER_GAP);
        let rival = all.get(close.clone().count()).map(|(odds, _)| *odds);
        let vagueness = first.evidence.vagueness(passages);
        close.map(|&(odds, one)| one.weighed(weights::of_answer(odds, rival, vagueness))).collect()
    }

    /// All candidates, with the features by which they are ranked.
    pub fn ranked(&self) -> impl Iterator<Item = Weighed> {
        self.best.iter().map(|one| one.weighed(one.evidence.features()))
    }
}

impl Candidate<'_> {
    fn weighed(&self, features: impl Iterator<Item = Feature>) -> Weighed {
        let features: Vec<_> = features.collect();
        let support = reading::probability(weights::sum(features.iter().copied()));
        let sentence = Sentence { source: self.source, bytes: self.bytes.clone(), support };
        Weighed { sentence, features }
    }
}
