//! The answer that consists of sentences or steps of the passages. Invariant: it quotes no withheld sentence.

use std::collections::HashSet;
use std::ops::Range;

use api::search::{Citation, CitedAnswer, Correction, TextSpan};
use search::answer::reading::{Judge, Reading};
use search::answer::steps::Need;
use search::answer::{Candidates, Sentence, Source, in_context};
use search::vectors::cosine;
use search::words::{stems, words};
use tracing::warn;
use web::boxed;

use super::{Draft, NO_ANSWER};
use crate::search::hits::{Withholding, span};
use crate::search::pairs::Pairs;
use crate::search::{Hit, Retrieved, indexes, quarantine};

mod excerpt;
mod models;
mod steps;

use models::{Fallback, Inquiry, Serving};

/// A shorter unknown word of a question is as likely another word as a typing error.
const SLIP_CHARS_MIN: usize = 7;

/// The sentences of an answer, and how they were chosen.
#[derive(Debug)]
pub(super) struct Choice {
    pub(super) sentences: Vec<Sentence>,
    confidence: f32,
    /// `None` if the words chose.
    pub(super) judge: Option<Judge>,
}

impl Draft {
    /// The answer that consists of sentences of the passages.
    #[boxed]
    pub async fn extract(&self) -> CitedAnswer {
        let (Choice { mut sentences, confidence, judge }, fallback) =
            self.choose(&self.sources()).await;
        let hits = &self.found.hits;
        let rivals =
            sentences.iter().find_map(|sentence| self.rivals(sentence)).unwrap_or_default();
        if !rivals.is_empty() {
            sentences = [&rivals[..], &sentences[..1]].concat();
        }
        let mut citations: Vec<Citation> = Vec::new();
        for sentence in sentences {
            let next = cite(&hits[sentence.source], &self.completed(sentence).await);
            if !citations.iter().any(|earlier| overlap(earlier, &next)) {
                citations.push(next);
            }
        }
        let quoted: Vec<_> = citations.iter().map(|citation| citation.text.as_str()).collect();
        let joint = if quoted.iter().any(|text| text.contains("\n\n")) { "\n\n" } else { " " };
        let answered_by = match judge {
            None => "extractive",
            Some(Judge::Reader) => "reader",
            Some(Judge::Reranker) => "reranker",
        };
        let mut answer = CitedAnswer {
            answer: if quoted.is_empty() { NO_ANSWER.to_owned() } else { quoted.join(joint) },
            citations,
            confidence,
            answered_by: answered_by.to_owned(),
            fallback,
            withheld: hits.iter().filter(|hit| hit.quarantined).count(),
            corrections: self.found.remarks.corrections.clone(),
            ..CitedAnswer::default()
        };
        if !rivals.is_empty() {
            super::notices::note_conflict(&mut answer, rivals.len());
        }
        self.explain(&mut answer).await;
        answer
    }

    /// Also returns why the words have chosen although models serve.
    pub(super) async fn choose(&self, sources: &[Source<'_>]) -> (Choice, Option<String>) {
        let Some(models) = Serving::on(&self.app) else {
            return (self.by_words(sources).await, None);
        };
        match Box::pin(self.by_models(models, sources)).await {
            Ok(choice) => (choice, None),
            Err(fallback) => (self.by_words(sources).await, Some(fallback.to_string())),
        }
    }

    async fn by_models(&self, models: Serving, sources: &[Source<'_>]) -> Result<Choice, Fallback> {
        let reading = Reading::new(&self.corrected, &self.subject, &self.found.weights, sources);
        let question = in_context(&self.corrected, &self.subject);
        let inquiry = Inquiry {
            pairs: Pairs::new(&self.app, self.grant),
            question: &question,
            sources,
            hits: &self.found.hits,
            reading: &reading,
        };
        let (judge, proposals) = inquiry.propose(models).await?;
        let (sentences, confidence) = reading.choose(judge, &proposals);
        Ok(inquiry
            .with_steps(models.reranker, Choice { sentences, confidence, judge: Some(judge) })
            .await?)
    }

    pub(super) async fn by_words(&self, sources: &[Source<'_>]) -> Choice {
        let Retrieved { weights, encoder, .. } = &self.found;
        let candidates = Candidates::new(&self.corrected, &self.subject, weights, sources);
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

    /// Extends a sentence to the end of its step, if it announces one or the question asks for one.
    async fn completed(&self, mut sentence: Sentence) -> Sentence {
        let hit = &self.found.hits[sentence.source];
        let clean = self.clean_part(hit, &sentence.bytes);
        let bytes = &mut sentence.bytes;
        *bytes = bytes.start.max(clean.start)..bytes.end.min(clean.end);
        let has_more_lines = hit.text[bytes.end..].contains('\n') || !hit.sequel.is_empty();
        let is_step = hit.text[..bytes.end].ends_with(':')
            || bytes.len() == hit.text.len()
            || has_more_lines && Need::of(&self.corrected) == Need::Procedure;
        if is_step {
            bytes.end = clean.end;
        }
        if is_step
            && clean.end == hit.text.len()
            && !hit.sequel.is_empty()
            && Box::pin(quarantine::has_clean_sequel(&self.app, self.grant.tenant(), hit)).await
        {
            bytes.end += hit.sequel.len();
        }
        sentence
    }

    /// Of the runs of a passage between its withheld sentences, the one whose part of some bytes fits the question best.
    pub(super) fn clean_part(&self, hit: &Hit, bytes: &Range<usize>) -> Range<usize> {
        let Some(Withholding { sentences, .. }) = &hit.withholding else {
            return 0..hit.text.len();
        };
        let starts = [0].into_iter().chain(sentences.iter().map(|it| it.end));
        let ends = sentences.iter().map(|it| it.start).chain([hit.text.len()]);
        let runs = starts.zip(ends).map(|(start, end)| {
            let start = end - hit.text[start..end].trim_start().len();
            start..start + hit.text[start..end].trim_end().len()
        });
        let fit = |run: &Range<usize>| {
            let part = hit
                .text
                .get(run.start.max(bytes.start)..run.end.min(bytes.end))
                .unwrap_or_default();
            (self.asked_among(stems(part)), part.len())
        };
        runs.max_by_key(fit).unwrap_or_default()
    }

    /// The number of the question's stems that are among these.
    pub(super) fn asked_among(&self, stems: impl Iterator<Item = String>) -> usize {
        let stems = HashSet::<_>::from_iter(stems);
        self.found.weights.iter().filter(|(asked, _)| stems.contains(asked)).count()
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

    /// One source for each hit, without its withheld sentences.
    pub(super) fn sources(&self) -> Vec<Source<'_>> {
        self.found.hits.iter().map(Hit::source).collect()
    }
}

/// Whether an answer may rest on a correction. A similar name is another person's.
pub(super) fn is_slip(Correction { typed, .. }: &Correction) -> bool {
    typed.chars().count() >= SLIP_CHARS_MIN && typed.chars().all(char::is_lowercase)
}

pub(super) fn corrected(question: &str, corrections: &[Correction]) -> String {
    let mut text = question.to_owned();
    for word in Vec::from_iter(words(question)).into_iter().rev() {
        if let Some(correction) = corrections.iter().find(|it| it.typed == question[word.clone()]) {
            text.replace_range(word, &correction.searched);
        }
    }
    text
}

pub(super) fn cite(hit: &Hit, sentence: &Sentence) -> Citation {
    let step = [hit.source().text, &hit.sequel].concat();
    let TextSpan { start, end } =
        span(&[hit.text.as_str(), &hit.sequel].concat(), hit.start, &sentence.bytes);
    let mut location = hit.spots.location(&sentence.bytes);
    location.section.take_if(|label| hit.withholds(label));
    location.table_header.take_if(|label| hit.withholds(label));
    Citation {
        document_id: hit.document_id.clone(),
        version: hit.version,
        title: hit.title.clone(),
        start,
        end,
        text: step[sentence.bytes.clone()].to_owned(),
        score: sentence.support,
        source: sentence.source + 1,
        date: hit.date(),
        location,
    }
}

pub(super) fn overlap(one: &Citation, other: &Citation) -> bool {
    one.document_id == other.document_id && one.start < other.end && other.start < one.end
}
