//! Answers a question by quoting sentences from the passages that a search has found.
//!
//! [`Candidates::new`] ranks the sentences by their words. The caller may then embed [`Candidates::texts`] with a
//! sentence encoder, and [`Candidates::choose`] picks the answer. The support of a sentence is the estimated
//! probability that it answers the question.

use std::collections::HashSet;
use std::ops::Range;

use crate::outline::Outline;

mod claims;
mod evidence;
mod forms;
mod question;

pub use claims::check_claims;
use evidence::Evidence;
use question::Question;
pub use question::{in_context, subject, terms};

/// Below this support, the documents do not answer a question.
pub const SUPPORT_MIN: f32 = 0.5;
/// Least support at which a language model is asked. It is lower because a model understands other wordings.
pub const MODEL_SUPPORT_MIN: f32 = 0.02;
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
        let (question, mut best) = (Question::new(question, subject, weights, sources), Vec::new());
        for (number, source) in sources.iter().enumerate() {
            for (bytes, label, evidence) in evidence::of(&question, source) {
                let text = &source.text[bytes.clone()];
                best.push(Candidate { source: number, bytes, text, label, evidence });
            }
        }
        best.sort_by(|a, b| b.evidence.log_odds(None).total_cmp(&a.evidence.log_odds(None)));
        best.truncate(CANDIDATES_MAX);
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
    /// `cosines` compares each sentence of [`Self::texts`] with the question, or is empty.
    #[must_use]
    pub fn choose(self, cosines: &[f32]) -> (Vec<Sentence>, f32) {
        let weigh = |(at, one): (usize, Candidate<'a>)| {
            (one.evidence.log_odds(cosines.get(at).copied()), one)
        };
        let mut all: Vec<_> = self.best.into_iter().enumerate().map(weigh).collect();
        all.sort_by(|a, b| b.0.total_cmp(&a.0));
        let (best, mut seen) =
            (all.first().map_or(f32::NEG_INFINITY, |first| first.0), HashSet::new());
        all.retain(|&(odds, ref one)| {
            support(odds) >= SUPPORT_MIN
                && odds >= best - FURTHER_GAP
                && seen.insert(terms(one.text))
        });
        let sentences =
            all.into_iter().take(SENTENCES_MAX).map(|(odds, Candidate { source, bytes, .. })| {
                Sentence { source, bytes, support: support(odds) }
            });
        (sentences.collect(), support(best))
    }
}

fn support(log_odds: f32) -> f32 {
    1.0 / (1.0 + (-log_odds).exp())
}
