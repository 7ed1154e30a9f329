//! Lets the reranker and the reader propose answers. Each step reads a bounded number of passages.

use std::ops::Range;

use inference::outputs::Span;
use protocol::models::{READER, RERANKER, Task};
use search::answer::Source;
use search::answer::reading::{Judge, Proposal, Reading, is_english, labelled};
use web::app::App;

use super::excerpt::excerpt;
use crate::search::Hit;
use crate::search::pairs::{Failure, Model, Pairs};

/// The reranker reads the best hits up to this size in all. It needs about 50 ms for 1,000 bytes.
const PASSAGES_BYTES_MAX: usize = 3_000;
/// The same for the excerpts that it chooses from for a reader.
const EXCERPTS_BYTES_MAX: usize = 2_000;
const RANKED_PASSAGES_MAX: usize = 8;
/// The reranker skips a hit whose score is below this share of the best.
const RANKED_SHARE_MIN: f32 = 0.65;
/// A second passage is read if its logit is at most this far below the best.
const READ_GAP: f32 = 1.0;
/// The reader skips an excerpt with a lower logit, which is about another topic.
const READ_RELEVANCE_MIN: f32 = -6.0;
/// Sentences of a passage that the reranker scores in the place of a reader.
const SENTENCES_MAX: usize = 8;
/// A question, a passage that answers it and one that does not. The first is Russian and the second shares
/// signs with the Chinese question, so a reranker that knows only English prefers the second.
const PROBE_QUESTION: &str = "这本书多少钱？";
const PROBE_PASSAGES: [&str; 2] = ["Цена этой книги — двадцать евро.", "这条河在冬天多少会结冰。"];
/// A reranker knows other languages if its logit for the first probe exceeds that for the second by this much.
const PROBE_LEAD_MIN: f32 = 2.0;

/// The reranker, and the reader if there is one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Serving {
    pub(super) reranker: Model,
    reader: Option<Model>,
}

/// Why the words answer although models serve. Tenants see the message.
#[derive(Debug, thiserror::Error)]
pub(super) enum Fallback {
    #[error(transparent)]
    Model(#[from] Failure),
    #[error(
        "the models know only English; an operator adds other languages with `skep model install multilingual`"
    )]
    Language,
}

/// A question and the passages that a search has found for it.
#[derive(Debug)]
pub(super) struct Inquiry<'a> {
    pub(super) pairs: Pairs<'a>,
    pub(super) question: &'a str,
    pub(super) sources: &'a [Source<'a>],
    /// The hit of each source.
    pub(super) hits: &'a [Hit],
    pub(super) reading: &'a Reading<'a>,
}

/// The bytes of a source that the models read.
#[derive(Clone, Debug)]
struct Part {
    source: usize,
    bytes: Range<usize>,
}

/// A part with the logit of the reranker.
#[derive(Clone, Debug)]
struct Ranked {
    part: Part,
    relevance: f32,
}

impl Serving {
    /// `None` if no reranker serves.
    pub(super) fn on(app: &App) -> Option<Self> {
        let map = app.map().ok()?;
        let reranker = map.models.serving(RERANKER, Task::Reranker)?;
        Some(Self { reranker, reader: map.models.serving(READER, Task::Reader) })
    }
}

impl Inquiry<'_> {
    /// The proposals of the reader for English, and otherwise those of the reranker.
    pub(super) async fn propose(
        &self,
        Serving { reranker, reader }: Serving,
    ) -> Result<(Judge, Vec<Proposal>), Fallback> {
        // A passage without a sentence, such as a block of code, has no answer to quote.
        let has_sentences = |&source: &usize| !self.reading.sentences_of(source).is_empty();
        let quotable: Vec<_> = (0..self.sources.len()).filter(has_sentences).collect();
        // A short question often has no word that shows its language, and its best passage has.
        let best = quotable.first().map_or("", |&source| self.sources[source].text);
        let in_english = is_english(self.question) && is_english(best);
        if !in_english && !self.knows_other_languages(reranker).await? {
            return Err(Fallback::Language);
        }
        let reader = reader.filter(|_| in_english);
        let judge = if reader.is_some() { Judge::Reader } else { Judge::Reranker };
        let ranked = self.rank(reranker, self.candidates(&quotable, judge)).await?;
        let proposals = match reader {
            Some(reader) => self.read(reader, ranked).await?,
            None => self.score_sentences(reranker, &ranked).await?,
        };
        Ok((judge, proposals))
    }

    /// The parts that the reranker reads: excerpts for a reader, and otherwise whole passages.
    fn candidates(&self, quotable: &[usize], judge: Judge) -> Vec<Part> {
        let part = |source: usize| {
            let text = self.sources[source].text;
            let bytes = match judge {
                Judge::Reader => excerpt(self.reading, source, text)?,
                Judge::Reranker => 0..text.len(),
            };
            Some(Part { source, bytes })
        };
        let bytes_max = match judge {
            Judge::Reader => EXCERPTS_BYTES_MAX,
            Judge::Reranker => PASSAGES_BYTES_MAX,
        };
        let least = quotable.first().map_or(0.0, |&best| RANKED_SHARE_MIN * self.hits[best].score);
        let is_strong =
            |source: &usize| Some(source) == quotable.first() || self.hits[*source].score >= least;
        let strong = quotable.iter().copied().take_while(is_strong);
        let mut found = Vec::new();
        let mut bytes = 0;
        for next in strong.filter_map(part).take(RANKED_PASSAGES_MAX) {
            bytes += next.bytes.len();
            if bytes > bytes_max {
                break;
            }
            found.push(next);
        }
        let is_new = |best: &usize| found.iter().all(|other| other.source != *best);
        let by_words = self.reading.best_by_words().filter(is_new);
        found.extend(by_words.and_then(part));
        found
    }

    /// The registry does not know the languages of a model, so the reranker is tested. The cache keeps the result.
    async fn knows_other_languages(&self, reranker: Model) -> Result<bool, Failure> {
        let passages = PROBE_PASSAGES.map(str::to_owned);
        let logits = self.pairs.rank(reranker, PROBE_QUESTION, &passages).await?;
        Ok(matches!(logits[..], [right, wrong] if right - wrong >= PROBE_LEAD_MIN))
    }

    /// The candidates in which an answer is looked for: the most relevant, then the best by words or a close second.
    async fn rank(&self, reranker: Model, candidates: Vec<Part>) -> Result<Vec<Ranked>, Failure> {
        let passages: Vec<_> = candidates.iter().map(|part| self.text(part)).collect();
        let logits = self.pairs.rank(reranker, self.question, &passages).await?;
        let both = candidates.into_iter().zip(logits);
        let mut ranked: Vec<_> = both.map(|(part, relevance)| Ranked { part, relevance }).collect();
        ranked.sort_by(|a, b| b.relevance.total_cmp(&a.relevance));
        let Some((best, others)) = ranked.split_first() else { return Ok(ranked) };
        let by_words = self.reading.best_by_words();
        let close = others.first().filter(|next| next.relevance >= best.relevance - READ_GAP);
        let second = others.iter().find(|one| Some(one.part.source) == by_words).or(close);
        Ok([best].into_iter().chain(second).cloned().collect())
    }

    async fn read(&self, reader: Model, mut ranked: Vec<Ranked>) -> Result<Vec<Proposal>, Failure> {
        ranked.retain(|one| one.relevance >= READ_RELEVANCE_MIN);
        let passages: Vec<_> = ranked.iter().map(|one| self.text(&one.part)).collect();
        let outputs = self.pairs.run(reader, self.question, &passages).await?;
        let mut proposals = Vec::new();
        for (at, Ranked { part, relevance }) in ranked.into_iter().enumerate() {
            let span = outputs.get(at).and_then(|output| Span::of(output));
            let Span { bytes, margin } = span.ok_or(Failure::Failed)?;
            // A span within the labels becomes empty, and touches no sentence.
            let labels = passages[at].len() - part.bytes.len();
            let in_source = |byte: usize| part.bytes.start + byte.saturating_sub(labels);
            let bytes = in_source(bytes.start)..in_source(bytes.end);
            proposals.push(Proposal { source: part.source, bytes, relevance, score: margin });
        }
        Ok(proposals)
    }

    async fn score_sentences(
        &self,
        reranker: Model,
        ranked: &[Ranked],
    ) -> Result<Vec<Proposal>, Failure> {
        let mut proposals = Vec::new();
        for &Ranked { part: Part { source, .. }, relevance } in ranked {
            let own = &self.sources[source];
            let mut sentences = self.reading.sentences_of(source);
            sentences.truncate(SENTENCES_MAX);
            let texts: Vec<_> =
                sentences.iter().map(|bytes| labelled(own, &own.text[bytes.clone()])).collect();
            let logits = self.pairs.rank(reranker, self.question, &texts).await?;
            let both = sentences.into_iter().zip(logits);
            proposals.extend(both.map(|(bytes, score)| Proposal {
                source,
                bytes,
                relevance,
                score,
            }));
        }
        Ok(proposals)
    }

    fn text(&self, part: &Part) -> String {
        let source = self.sources[part.source];
        let text = &source.text[part.bytes.clone()];
        labelled(&Source { text, ..source }, text)
    }
}
