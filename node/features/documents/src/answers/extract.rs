//! The answer that consists of sentences of the passages. Invariant: it quotes no quarantined passage.

use api::search::{AnswerTimings, Citation, CitedAnswer};
use protocol::documents::Unit;
use search::answer::reading::{Judge, Reading};
use search::answer::{Candidates, Sentence, Source, in_context};
use search::vectors::cosine;
use tracing::warn;
use web::boxed;

use super::{Draft, NO_ANSWER};
use crate::search::pairs::Pairs;
use crate::search::{Hit, Retrieved, indexes};

mod excerpt;
mod models;

use models::{Fallback, Inquiry, Serving};

/// The sentences of an answer, and how they were chosen.
#[derive(Debug)]
struct Choice {
    sentences: Vec<Sentence>,
    confidence: f32,
    /// `None` if the words chose.
    judge: Option<Judge>,
}

impl Draft {
    /// The answer that consists of sentences of the passages.
    #[boxed]
    pub async fn extract(&self) -> CitedAnswer {
        let by_models = match Serving::on(&self.app) {
            Some(models) => self.by_models(models).await.map(Some),
            None => Ok(None),
        };
        let fallback = by_models.as_ref().err().map(ToString::to_string);
        let Choice { sentences, confidence, judge } = match by_models {
            Ok(Some(choice)) => choice,
            Ok(None) | Err(_) => self.by_words().await,
        };
        let hits = &self.found.hits;
        let citations: Vec<_> =
            sentences.iter().map(|sentence| cite(&hits[sentence.source], sentence)).collect();
        let quoted: Vec<_> = citations.iter().map(|citation| citation.text.as_str()).collect();
        let answer = if quoted.is_empty() { NO_ANSWER.to_owned() } else { quoted.join(" ") };
        let answered_by = match judge {
            None => "extractive",
            Some(Judge::Reader) => "reader",
            Some(Judge::Reranker) => "reranker",
        };
        CitedAnswer {
            conversation_error: None,
            id: String::new(),
            answer,
            citations,
            unsupported: Vec::new(),
            confidence,
            answered_by: answered_by.to_owned(),
            fallback,
            withheld: hits.iter().filter(|hit| hit.quarantined).count(),
            timings: AnswerTimings::default(),
        }
    }

    async fn by_models(&self, models: Serving) -> Result<Choice, Fallback> {
        let sources = self.sources();
        let reading = Reading::new(&self.question, &self.subject, &self.found.weights, &sources);
        let question = in_context(&self.question, &self.subject);
        let inquiry = Inquiry {
            pairs: Pairs::new(&self.app, self.grant),
            question: &question,
            sources: &sources,
            scores: self.found.hits.iter().map(|hit| hit.score).collect(),
            reading: &reading,
        };
        let (judge, proposals) = inquiry.propose(models).await?;
        let (sentences, confidence) = reading.choose(judge, &proposals);
        Ok(Choice { sentences, confidence, judge: Some(judge) })
    }

    async fn by_words(&self) -> Choice {
        let Retrieved { weights, encoder, .. } = &self.found;
        let candidates = Candidates::new(&self.question, &self.subject, weights, &self.sources());
        let mut cosines = Vec::new();
        if let &Some(encoder) = encoder {
            let texts = candidates.texts();
            let texts: Vec<&str> = texts.iter().map(String::as_str).collect();
            match self.app.system.indexes.encoders.embed(self.grant, encoder, &texts).await {
                Ok(vectors) => {
                    cosines.extend(vectors.iter().skip(1).map(|it| cosine(&vectors[0], it)))
                }
                Err(error) => warn!(%error, "sentences are chosen by their words alone"),
            }
        }
        let (sentences, confidence) = candidates.choose(&cosines, self.passages().await);
        Choice { sentences, confidence, judge: None }
    }

    /// The number of passages that the search has chosen from, or 0 if it is unknown.
    async fn passages(&self) -> usize {
        // A filter may leave a single document, in which a common word is enough.
        if self.is_filtered || self.found.hits.is_empty() {
            return 0;
        }
        match indexes::status(&self.app, &self.viewpoint).await {
            Ok(all) => all.first().map_or(0, |text| text.passages),
            Err(problem) => {
                warn!(code = ?problem.code(), "an answer ignores the size of the index");
                0
            }
        }
    }

    /// One source for each hit. That of a quarantined hit has no text, so it has no sentence to quote.
    pub(super) fn sources(&self) -> Vec<Source<'_>> {
        let all = self.found.hits.iter().zip(&self.found.outlines);
        all.map(|(hit, outline)| Source {
            title: hit.title.as_deref().unwrap_or_default(),
            outline,
            text: if hit.quarantined { "" } else { &hit.text },
        })
        .collect()
    }
}

pub(super) fn cite(hit: &Hit, sentence: &Sentence) -> Citation {
    let [start, end] = [sentence.bytes.start, sentence.bytes.end]
        .map(|at| hit.start + Unit::Char.count(&hit.text[..at]));
    let document_id = hit.document_id.clone();
    let title = hit.title.clone();
    let text = hit.text[sentence.bytes.clone()].to_owned();
    Citation {
        document_id,
        version: hit.version,
        title,
        start,
        end,
        text,
        score: sentence.support,
        source: sentence.source + 1,
        location: hit.spots.location(&sentence.bytes),
    }
}
