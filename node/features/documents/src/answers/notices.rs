//! Tells the reader why there is no answer, or why it is unsure. Invariant: a notice quotes no withheld text.

use std::collections::{BTreeSet, HashSet};

use api::search::{CitedAnswer, NoticeReason, SearchNotice, WithheldSource};
use search::answer::{Sentence, Source, contradictions, differs_only_in_values};
use search::words::stems;

use super::Draft;
use super::extract::cite;
use crate::search::Hit;

/// The confidence of an answer against which another source may speak.
const DOUBTFUL_MAX: f32 = 0.5;
const CLOSEST_MAX: usize = 3;
/// Documents that are cited for one disagreement.
const RIVALS_MAX: usize = 4;
const CONFLICT: &str = "The sources disagree";

impl Draft {
    /// A chosen sentence and those of other documents that contradict it, newest first, if there are any.
    pub(super) fn rivals(&self, best: &Sentence) -> Option<Vec<Sentence>> {
        let hits = &self.found.hits;
        // Copies of a text count as one document.
        let texts = Vec::from_iter(hits.iter().map(|hit| &hit.found.of.text));
        if texts.iter().all(|text| *text == texts[0]) {
            return None;
        }
        let mut all = contradictions(
            &self.corrected,
            &self.subject,
            &self.found.weights,
            &self.sources(),
            &texts,
            best,
        );
        all.extend(
            self.other_editions(best)
                .into_iter()
                .filter(|it| texts[it.source] != texts[best.source]),
        );
        all.insert(0, best.clone());
        let mut seen = HashSet::new();
        all.retain(|sentence| seen.insert(&hits[sentence.source].document_id));
        let age = |it: &Sentence| {
            std::cmp::Reverse((hits[it.source].date(), hits[it.source].found.written_at))
        };
        all[1..].sort_by_cached_key(age);
        all.truncate(RIVALS_MAX);
        all.sort_by_cached_key(age);
        (all.len() > 1).then_some(all)
    }

    /// The copies of a sentence that announce the same list or code with other values.
    fn other_editions(&self, chosen: &Sentence) -> Vec<Sentence> {
        let hits = &self.found.hits;
        let own = &hits[chosen.source];
        let Some(lead) = own.text.get(chosen.bytes.clone()).filter(|it| it.ends_with(':')) else {
            return Vec::new();
        };
        let step = |hit: &Hit, start: usize| [&hit.source().text[start..], &hit.sequel].concat();
        let named = |hit: &Hit| self.asked_among(hit.source().labels().flat_map(stems));
        let copies = hits.iter().enumerate().filter_map(|(source, hit)| {
            let start = hit.source().text.find(lead).filter(|_| named(hit) >= named(own))?;
            differs_only_in_values(&step(own, chosen.bytes.start), &step(hit, start)).then(|| {
                Sentence { source, bytes: start..start + lead.len(), support: chosen.support }
            })
        });
        copies.collect()
    }

    /// Adds the reason of a refusal with the closest passages, and the withheld passages that may answer.
    pub(super) async fn explain(&self, answer: &mut CitedAnswer) {
        let is_refusal = answer.citations.is_empty();
        if is_refusal {
            let passages = self.found.hits.iter().enumerate().filter_map(|(source, hit)| {
                let bytes = self.clean_part(hit, &(0..hit.text.len()));
                (!bytes.is_empty())
                    .then(|| cite(hit, &Sentence { source, bytes, support: hit.score.max(0.0) }))
            });
            answer.closest = passages.take(CLOSEST_MAX).collect();
            answer.notice = Some(self.refusal());
        }
        if answer.withheld > 0 {
            answer.withheld_sources = Box::pin(self.withheld_sources(is_refusal)).await;
            note_withheld(answer);
        }
        // In these two cases, it would be false that the documents do not say.
        if let Some(SearchNotice {
            reason: NoticeReason::NoCollection | NoticeReason::Withheld,
            detail,
        }) = &answer.notice
            && is_refusal
        {
            answer.answer.clone_from(detail);
        }
    }

    fn refusal(&self) -> SearchNotice {
        let (reason, detail) = if self.found.hits.is_empty() {
            (NoticeReason::NoMatch, "No passage matches the question.")
        } else {
            (NoticeReason::NoSentence, "No sentence was found that answers the question.")
        };
        self.found
            .remarks
            .notice
            .clone()
            .unwrap_or_else(|| SearchNotice { reason, detail: detail.to_owned() })
    }

    /// Asks the question again of the marked passages alone. Neither a reranker nor a reader follows instructions.
    async fn withheld_sources(&self, is_refusal: bool) -> Vec<WithheldSource> {
        let hits = &self.found.hits;
        let sources = Vec::from_iter(hits.iter().map(|hit| Source {
            title: hit.title.as_deref().unwrap_or_default(),
            outline: &hit.outline,
            text: if hit.quarantined { &hit.text } else { "" },
        }));
        let (mut choice, _) = self.choose(&sources).await;
        if choice.judge.is_some() {
            choice.sentences.extend(self.by_words(&sources).await.sentences);
        }
        let may_answer = |&(source, hit): &(usize, &Hit)| {
            hit.withholding.iter().flat_map(|it| &it.sentences).any(|bytes| {
                let touches = |it: &Sentence| {
                    it.source == source && it.bytes.start < bytes.end && bytes.start < it.bytes.end
                };
                choice.sentences.iter().any(touches)
                    || is_refusal
                        && source == 0
                        && self.asked_among(stems(&hit.text[bytes.clone()])) > 0
            })
        };
        let named = hits.iter().enumerate().filter(may_answer).map(|(_, hit)| WithheldSource {
            document_id: hit.document_id.clone(),
            version: hit.version,
            title: hit.quotable_title().map(str::to_owned),
            start: hit.start,
            end: hit.end,
            date: hit.date(),
        });
        named.collect()
    }
}

/// The first `count` citations disagree.
pub(super) fn note_conflict(answer: &mut CitedAnswer, count: usize) {
    let names = answer
        .citations
        .iter()
        .map(|it| name(it.title.as_ref(), &it.document_id, it.date.as_ref()));
    let detail = format!("{CONFLICT}: {}.", Vec::from_iter(names.take(count)).join(" and "));
    answer.notice = Some(SearchNotice { reason: NoticeReason::Conflict, detail });
    answer.confidence = answer.confidence.min(DOUBTFUL_MAX);
}

/// Whether its citations disagree, also if the reason of its notice is a withheld passage.
pub(super) fn has_conflict(answer: &CitedAnswer) -> bool {
    answer.notice.as_ref().is_some_and(|notice| notice.detail.starts_with(CONFLICT))
}

fn note_withheld(answer: &mut CitedAnswer) {
    let names = answer
        .withheld_sources
        .iter()
        .map(|it| name(it.title.as_ref(), &it.document_id, it.date.as_ref()));
    let names = Vec::from_iter(BTreeSet::from_iter(names)).join(" and ");
    if names.is_empty() {
        return;
    }
    let mut detail = format!(
        "A passage of {names} may answer this, and is withheld until a person releases it."
    );
    if let Some(conflict) = answer.notice.take().filter(|it| it.reason == NoticeReason::Conflict) {
        detail = format!("{} {detail}", conflict.detail);
    }
    answer.notice = Some(SearchNotice { reason: NoticeReason::Withheld, detail });
    answer.confidence = answer.confidence.min(DOUBTFUL_MAX);
}

fn name(title: Option<&String>, id: &str, date: Option<&String>) -> String {
    let date = date.map(|date| format!(" ({date})")).unwrap_or_default();
    format!("\"{}\"{date}", title.filter(|it| !it.is_empty()).map_or(id, String::as_str))
}
