//! Lets the reranker choose a whole step for a question that asks for more than a fact.

use search::answer::Sentence;
use search::answer::reading::{Judge, is_english, labelled};
use search::answer::steps::{self, Need};

use super::Choice;
use super::models::Inquiry;
use crate::search::pairs::{Failure, Model};

/// Among more hits, the reranker finds more steps on the same topic, and no more right ones.
const STEPS_MAX: usize = 5;
/// From this support on, a sentence gives advice without the rest of its step.
const SENTENCE_SUPPORT_MIN: f32 = 0.7;
/// From this one on, it needs no agreement of the reranker.
const SURE_SUPPORT_MIN: f32 = 0.8;

impl Inquiry<'_> {
    /// The best steps, unless `sentences` answers better.
    pub(super) async fn with_steps(
        &self,
        reranker: Model,
        sentences: Choice,
    ) -> Result<Choice, Failure> {
        let need = Need::of(self.question);
        if need == Need::Fact || !is_english(self.question) {
            return Ok(sentences);
        }
        let has_text = |&source: &usize| !self.sources[source].text.trim().is_empty();
        let sources = Vec::from_iter((0..self.sources.len()).take(STEPS_MAX).filter(has_text));
        let step = |&at: &usize| {
            labelled(&self.sources[at], self.sources[at].text) + &self.hits[at].sequel
        };
        let texts = Vec::from_iter(sources.iter().map(step));
        let logits = self.pairs.rank(reranker, self.question, &texts).await?;
        let (chosen, mut confidence) = steps::choose(&logits);
        // The reranker confuses similar names.
        let mut chosen = Vec::from_iter(chosen.into_iter().map(|at| sources[at]));
        chosen.retain(|&source| !self.reading.lacks_name(source));
        let best = search::best(sources.into_iter().zip(logits).collect(), 1).pop().map(|it| it.0);
        let read = sentences.sentences.first().map(|sentence| sentence.source);
        // Both models may have chosen the same passage.
        if let Some(agreed) = read.filter(|source| best == Some(*source) || chosen.contains(source))
        {
            if need == Need::Advice && sentences.confidence >= SENTENCE_SUPPORT_MIN {
                return Ok(sentences);
            }
            confidence = confidence.max(sentences.confidence);
            chosen.extend(chosen.is_empty().then_some(agreed));
        } else if chosen.is_empty() {
            let is_sure = sentences.confidence >= SURE_SUPPORT_MIN;
            let confidence = sentences.confidence.min(confidence);
            return Ok(if is_sure {
                sentences
            } else {
                Choice { sentences: Vec::new(), confidence, ..sentences }
            });
        }
        let whole = |source: usize| Sentence {
            source,
            bytes: 0..self.sources[source].text.len(),
            support: confidence,
        };
        Ok(Choice {
            sentences: chosen.into_iter().map(whole).collect(),
            confidence,
            judge: Some(Judge::Reranker),
        })
    }
}
