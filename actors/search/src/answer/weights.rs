//! Turns the evidence for a sentence into a probability.
//!
//! The weights come from logistic regressions on the sets that `node/docs/answers.md` names, with the sign of each
//! weight fixed beforehand. No weight rewards the length of a question or a sentence. `benches answers` shows the
//! effect of a change.

use super::evidence::{Evidence, Subject};
use super::question::Value;

/// More words than these add no evidence.
const WORDS_MAX: f32 = 8.0;
/// A sentence with at most so many words of its own has no room to say a missing word in another way.
const TERSE_WORDS: f32 = 5.0;
/// A greater lead over the other sentences makes an answer no more likely.
const LEAD_MAX: f32 = 4.0;
/// A lead is measured from these log-odds at least, because among few documents even a poor sentence has no rival.
const RIVAL_MIN: f32 = -3.0;

impl Evidence {
    /// The log-odds that the sentence answers the question. `similarity` is the cosine of their vectors.
    pub(super) fn log_odds(&self, similarity: Option<f32>) -> f32 {
        let is_complete = self.is_complete;
        let is_terse = !is_complete && self.new_words <= TERSE_WORDS;
        let rows = [
            (1.0, -5.6),
            (self.in_sentence, 1.7),
            (self.with_previous, 1.1),
            (self.in_passage, 0.6),
            (self.rare, 0.7),
            (self.pairs, 1.3),
            (is_complete.into(), 1.0),
            (self.found_words.clamp(1.0, WORDS_MAX).ln(), 1.5),
            ((is_terse && !self.lacks_category).into(), -0.5),
            (if is_terse { self.pairs } else { 0.0 }, -0.8),
            ((is_terse && self.has_only_names).into(), -1.2),
            ((is_terse && self.has_substitute).into(), -0.8),
            ((is_terse && self.lacks_name).into(), -2.9),
            (self.lacks_category.into(), 1.1),
            (self.lacks_negation.into(), -4.5),
            (self.only_repeats.into(), -1.4),
            (self.defines.into(), 2.0),
            ((self.lacks.is_some() && !is_complete).into(), -1.1),
            ((self.lacks == Some(Value::Number) && is_complete).into(), -2.2),
            ((self.subject == Subject::Unnamed).into(), -0.9),
            ((self.subject == Subject::Missing).into(), -0.8),
            (self.is_label.into(), -1.7),
        ];
        let by_words: f32 = rows.iter().map(|(value, weight)| value * weight).sum();
        match similarity.filter(|_| self.is_english) {
            Some(cosine) => 0.9 * by_words + 5.0 * cosine - 2.3,
            None => by_words,
        }
    }
}

/// The probability that an answer is right, from the log-odds of its best sentence and those of the best sentence that
/// it leaves out. If many sentences fit equally well, the words of the question say little.
pub(super) fn probability(log_odds: f32, rival: Option<f32>) -> f32 {
    let lead = (log_odds - rival.unwrap_or(RIVAL_MIN).max(RIVAL_MIN)).max(0.0);
    let calibrated = 0.49 * log_odds + 0.74 * lead.min(LEAD_MAX) - 0.09;
    1.0 / (1.0 + (-calibrated).exp())
}
