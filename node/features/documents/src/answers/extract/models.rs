//! Lets the reranker and the reader propose answers. Each step reads a bounded number of passages.

use inference::outputs::Span;
use protocol::models::{READER, RERANKER, Task};
use search::answer::Source;
use search::answer::reading::{Judge, Proposal, Reading, is_english, labelled};
use web::app::App;

use crate::search::pairs::{Failure, Model, Pairs};

/// The reranker reads the best hits up to this size in all. It needs about 50 ms for 1,000 bytes.
const RANKED_BYTES_MAX: usize = 3_000;
const RANKED_PASSAGES_MAX: usize = 8;
/// The reranker skips a hit whose score is below this share of the best.
const RANKED_SHARE_MIN: f32 = 0.65;
/// A second passage is read if its logit is at most this far below the best.
const READ_GAP: f32 = 1.0;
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
    reranker: Model,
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
    /// The score of the search for each source.
    pub(super) scores: Vec<f32>,
    pub(super) reading: &'a Reading<'a>,
}

/// A source with the logit of the reranker.
#[derive(Clone, Copy, Debug)]
struct Ranked {
    source: usize,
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
        let candidates = self.candidates();
        // A short question often has no word that shows its language, and its best passage has.
        let best = candidates.first().map_or("", |&source| self.sources[source].text);
        let in_english = is_english(self.question) && is_english(best);
        if !in_english && !self.knows_other_languages(reranker).await? {
            return Err(Fallback::Language);
        }
        let ranked = self.rank(reranker, &candidates).await?;
        Ok(match reader.filter(|_| in_english) {
            Some(reader) => (Judge::Reader, self.read(reader, &ranked).await?),
            None => (Judge::Reranker, self.score_sentences(reranker, &ranked).await?),
        })
    }

    /// The sources that the reranker reads. One without a sentence, such as a block of code, has no answer to quote.
    fn candidates(&self) -> Vec<usize> {
        let mut found: Vec<usize> = Vec::new();
        let mut bytes = 0;
        for (number, source) in self.sources.iter().enumerate() {
            if self.reading.sentences_of(number).is_empty() {
                continue;
            }
            bytes += source.text.len();
            let is_weak =
                |&best: &usize| self.scores[number] < RANKED_SHARE_MIN * self.scores[best];
            let is_full = bytes > RANKED_BYTES_MAX || found.len() == RANKED_PASSAGES_MAX;
            if is_full || found.first().is_some_and(is_weak) {
                break;
            }
            found.push(number);
        }
        let by_words = self.reading.best_by_words().filter(|best| !found.contains(best));
        found.extend(by_words);
        found
    }

    /// The registry does not know the languages of a model, so the reranker is tested. The cache keeps the result.
    async fn knows_other_languages(&self, reranker: Model) -> Result<bool, Failure> {
        let passages = PROBE_PASSAGES.map(str::to_owned);
        let logits = self.pairs.rank(reranker, PROBE_QUESTION, &passages).await?;
        Ok(matches!(logits[..], [right, wrong] if right - wrong >= PROBE_LEAD_MIN))
    }

    /// The candidates in which an answer is looked for: the most relevant, then the best by words or a close second.
    async fn rank(&self, reranker: Model, candidates: &[usize]) -> Result<Vec<Ranked>, Failure> {
        let passages: Vec<_> = candidates.iter().map(|&source| self.passage(source)).collect();
        let logits = self.pairs.rank(reranker, self.question, &passages).await?;
        let both = candidates.iter().zip(logits);
        let mut ranked: Vec<_> =
            both.map(|(&source, relevance)| Ranked { source, relevance }).collect();
        ranked.sort_by(|a, b| b.relevance.total_cmp(&a.relevance));
        let Some((best, others)) = ranked.split_first() else { return Ok(ranked) };
        let by_words = self.reading.best_by_words();
        let close = others.first().filter(|next| next.relevance >= best.relevance - READ_GAP);
        let second = others.iter().find(|one| Some(one.source) == by_words).or(close);
        Ok([best].into_iter().chain(second).copied().collect())
    }

    async fn read(&self, reader: Model, ranked: &[Ranked]) -> Result<Vec<Proposal>, Failure> {
        let passages: Vec<_> = ranked.iter().map(|one| self.passage(one.source)).collect();
        let outputs = self.pairs.run(reader, self.question, &passages).await?;
        let mut proposals = Vec::new();
        for (at, &Ranked { source, relevance }) in ranked.iter().enumerate() {
            let span = outputs.get(at).and_then(|output| Span::of(output));
            let Span { bytes, margin } = span.ok_or(Failure::Failed)?;
            // A span within the labels becomes empty, and touches no sentence.
            let labels = passages[at].len() - self.sources[source].text.len();
            let bytes = bytes.start.saturating_sub(labels)..bytes.end.saturating_sub(labels);
            proposals.push(Proposal { source, bytes, relevance, score: margin });
        }
        Ok(proposals)
    }

    async fn score_sentences(
        &self,
        reranker: Model,
        ranked: &[Ranked],
    ) -> Result<Vec<Proposal>, Failure> {
        let mut proposals = Vec::new();
        for &Ranked { source, relevance } in ranked {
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

    fn passage(&self, source: usize) -> String {
        let source = &self.sources[source];
        labelled(source, source.text)
    }
}
