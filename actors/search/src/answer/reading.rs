//! Chooses the answer from the scores of a reranker, a reader and the words. The caller runs the models.
//!
//! A reranker measures the topic and a reader overlooks similar names, so the words weigh in as a veto. The weights
//! come from logistic regressions on the sets that `node/docs/answer-quality.md` names. `benches questions` shows the effect
//! of a change.

use std::collections::HashSet;
use std::ops::Range;

use super::evidence::{self, Subject};
use super::languages::Language;
use super::question::Question;
use super::quotes::{Form, quotes};
use super::{SENTENCES_MAX, Sentence, Source, terms};

/// Least probability of an answer. It is below a half because nearly half of the questions to which the weights were
/// fitted are written to mislead.
const PROBABILITY_MIN: f32 = 0.4;
/// Log-odds and scores beyond this bound add no evidence. A sentence without a word of the question has the lower one.
const ODDS_MAX: f32 = 8.0;
/// Below these log-odds by words, a sentence is usually about something else.
const VETO_ODDS: f32 = -4.7;
/// A further sentence is cited if its log-odds are at most this far below the best.
const FURTHER_GAP: f32 = 1.0;
/// Bytes of the title and headings that a model reads before a text.
const LABELS_BYTES_MAX: usize = 300;

/// The model that proposes answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Judge {
    /// It marks the answer in a passage.
    Reader,
    /// It scores single sentences.
    Reranker,
}

/// A part of a source that a model takes for the answer.
#[derive(Clone, Debug, PartialEq)]
pub struct Proposal {
    /// Index in the list of sources.
    pub source: usize,
    pub bytes: Range<usize>,
    /// The logit of the reranker for the whole source.
    pub relevance: f32,
    /// The margin of the reader over "no answer", or the logit of the reranker for the sentence.
    pub score: f32,
}

/// The sentences of the sources, compared with the words of a question.
#[derive(Debug)]
pub struct Reading<'a> {
    sentences: Vec<Compared<'a>>,
    is_english: bool,
}

#[derive(Debug)]
struct Compared<'a> {
    source: usize,
    bytes: Range<usize>,
    text: &'a str,
    by_words: f32,
    /// The passage lacks a name or a number of the question.
    lacks_name: bool,
}

impl<'a> Reading<'a> {
    /// The arguments are those of [`super::Candidates::new`].
    #[must_use]
    pub fn new(
        question: &str,
        subject: &str,
        weights: &[(String, f32)],
        sources: &[Source<'a>],
    ) -> Self {
        let question = Question::new(question, subject, weights, sources);
        let mut sentences = Vec::new();
        for (number, source) in sources.iter().enumerate() {
            let found = evidence::of(&question, source);
            let lacks_name = found.iter().any(|(.., it)| it.subject == Subject::Missing);
            for quote in quotes(source).into_iter().filter(|quote| quote.form != Form::Code) {
                let own = found.iter().find(|(bytes, ..)| *bytes == quote.bytes);
                let by_words = own.map_or(-ODDS_MAX, |(.., it)| it.log_odds(None));
                let text = &source.text[quote.bytes.clone()];
                let bytes = quote.bytes;
                sentences.push(Compared { source: number, bytes, text, by_words, lacks_name });
            }
        }
        sentences.retain(|sentence| !sentence.text.ends_with(['?', '？']));
        Self { sentences, is_english: question.language.is_english() }
    }

    /// The source of the best sentence by words, if the words take it for the answer. A reranker overlooks such a
    /// sentence in a passage on another topic.
    #[must_use]
    pub fn best_by_words(&self) -> Option<usize> {
        let best = self.sentences.iter().rev().max_by(|a, b| a.by_words.total_cmp(&b.by_words));
        best.filter(|best| best.by_words >= 0.0).map(|best| best.source)
    }

    /// Whether a source lacks a name or a number of the question.
    #[must_use]
    pub fn lacks_name(&self, source: usize) -> bool {
        self.sentences.iter().any(|it| it.source == source && it.lacks_name)
    }

    /// The sentences of a source that an answer may quote, the best by their words first.
    #[must_use]
    pub fn sentences_of(&self, source: usize) -> Vec<Range<usize>> {
        let mut own: Vec<_> = self.sentences.iter().filter(|it| it.source == source).collect();
        own.sort_by(|a, b| b.by_words.total_cmp(&a.by_words));
        own.into_iter().map(|sentence| sentence.bytes.clone()).collect()
    }

    /// The sentences of the answer, best first and without repetitions, and the probability that it is right.
    #[must_use]
    pub fn choose(&self, judge: Judge, proposals: &[Proposal]) -> (Vec<Sentence>, f32) {
        let column = match judge {
            Judge::Reader => 0,
            Judge::Reranker if self.is_english => 1,
            Judge::Reranker => 2,
        };
        let mut all = Vec::new();
        for proposal in proposals {
            let touched = self.sentences.iter().filter(|sentence| {
                sentence.source == proposal.source
                    && sentence.bytes.start < proposal.bytes.end
                    && proposal.bytes.start < sentence.bytes.end
            });
            all.extend(touched.map(|sentence| (log_odds(column, proposal, sentence), sentence)));
        }
        all.sort_by(|a, b| b.0.total_cmp(&a.0));
        let Some(&(best, _)) = all.first() else { return (Vec::new(), 0.0) };
        let mut seen = HashSet::new();
        all.retain(|&(odds, sentence)| {
            probability(odds) >= PROBABILITY_MIN
                && odds >= best - FURTHER_GAP
                && seen.insert(terms(sentence.text))
        });
        let chosen = all.into_iter().take(SENTENCES_MAX).map(|(odds, sentence)| Sentence {
            source: sentence.source,
            bytes: sentence.bytes.clone(),
            support: probability(odds),
        });
        (chosen.collect(), probability(best))
    }
}

/// The log-odds that a sentence answers the question. The columns are the weights for a reader, for a reranker on
/// English questions, and for a reranker on others.
fn log_odds(column: usize, proposal: &Proposal, sentence: &Compared<'_>) -> f32 {
    let rows = [
        (1.0, [0.0, -0.7, 1.4]),
        (proposal.score.clamp(-ODDS_MAX, ODDS_MAX), [0.23, 0.3, 0.39]),
        (proposal.relevance.clamp(-ODDS_MAX, ODDS_MAX), [0.06, 0.03, 0.0]),
        (sentence.by_words.clamp(-ODDS_MAX, ODDS_MAX), [0.24, 0.09, 0.36]),
        ((sentence.by_words < VETO_ODDS).into(), [-1.5, -0.7, 0.0]),
        (sentence.lacks_name.into(), [-0.8, -0.4, 0.0]),
    ];
    rows.iter().map(|(value, weights)| value * weights[column]).sum()
}

/// The probability that belongs to log-odds or to a logit.
#[must_use]
pub fn probability(log_odds: f32) -> f32 {
    1.0 / (1.0 + (-log_odds).exp())
}

/// A text of a source as a model reads it. The title or a heading may be the only place that names its subject.
#[must_use]
pub fn labelled(source: &Source<'_>, text: &str) -> String {
    let mut labels = String::new();
    for label in source.labels() {
        let label = label.trim_matches(['#', ' ', ':']);
        if !label.is_empty() && labels.len() + label.len() <= LABELS_BYTES_MAX {
            labels.extend([label, ": "]);
        }
    }
    labels + text
}

/// Whether a text is English, by its script and its most common words.
#[must_use]
pub fn is_english(text: &str) -> bool {
    let letters = text.chars().filter(|letter| letter.is_alphabetic());
    let foreign = letters.clone().filter(|letter| !letter.is_ascii()).count();
    // English texts quote names in other scripts.
    5 * foreign <= letters.count() && Language::of(text).is_english()
}
