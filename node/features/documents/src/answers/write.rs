//! Lets the language model write an answer. Invariant: its text replaces the quoted sentences only if the passages
//! support at least one of its sentences.

use std::collections::BTreeSet;

use api::search::{Citation, CitedAnswer, NoticeReason};
use protocol::documents::Judgement;
use search::answer::{self, Claim, Source};

use super::extract::{cite, overlap};
use super::model::{Fallback, LanguageModel};
use super::notices::has_conflict;
use super::prompt::Prompt;
use super::{Draft, NO_ANSWER};
use crate::search::quarantine;

impl Draft {
    /// Replaces the extractive answer by that of the model. After an error it is unchanged.
    pub(super) async fn write_with(
        &self,
        model: &LanguageModel,
        answer: &mut CitedAnswer,
        emit: &(dyn Fn(&str) + Sync),
    ) -> Result<(), Fallback> {
        // A repeated request is not counted, so it must not cost the operator anything.
        if self.is_repeated {
            return Err(Fallback::Repeated);
        }
        let sources = self.sources();
        // An outright attack in a heading discredits its whole section.
        let labels = sources.iter().flat_map(Source::labels);
        let answers = self.earlier.iter().map(|turn| turn.answer.as_str());
        let texts = labels.chain(answers).collect();
        let attacks = self.attacks(texts).await?;
        let mut hits = Vec::from_iter(&self.found.hits);
        hits.retain(|hit| {
            let is_attack = |label| attacks.contains(label) && !hit.is_released(label);
            !hit.source().text.trim().is_empty() && !hit.source().labels().any(is_attack)
        });
        let outlines = Vec::from_iter(
            hits.iter().map(|hit| hit.outline.without(|label| hit.withholds(label))),
        );
        let sources = Vec::from_iter(
            hits.iter().zip(&outlines).map(|(hit, outline)| Source { outline, ..hit.source() }),
        );
        if sources.is_empty() {
            return Err(Fallback::Withheld);
        }
        let mut earlier = self.earlier.clone();
        earlier.retain(|turn| !attacks.contains(turn.answer.as_str()));
        let prompt = Prompt::new(&self.question, &sources, &earlier, model.prompt_bytes_max)
            .ok_or(Fallback::TooLong)?;
        let text =
            model.write(&self.app.system.outbound, self.grant.tenant(), &prompt, emit).await?;

        let question = answer::in_context(&self.corrected, &self.subject);
        let mut claims = answer::check_claims(&question, &text, &sources[..prompt.passages]);
        claims.retain(|claim| text[claim.bytes.clone()] != *NO_ANSWER);
        if claims.is_empty() {
            return Err(Fallback::Declined);
        }
        let mut citations = Vec::new();
        let mut unsupported = Vec::new();
        for Claim { bytes, support } in claims {
            unsupported.extend(support.is_empty().then(|| text[bytes].to_owned()));
            citations.extend(support.iter().map(|sentence| cite(hits[sentence.source], sentence)));
        }
        if citations.is_empty() {
            return Err(Fallback::Unsupported);
        }
        citations.dedup_by_key(|citation| (citation.source, citation.start));
        let is_cited = |quoted: &Citation| citations.iter().any(|own| overlap(own, quoted));
        if !answer.citations.is_empty() && !answer.citations.iter().any(is_cited) {
            // The confidence belongs to the quoted sentences, which leaves only the rest to all others.
            answer.confidence = answer.confidence.min(1.0 - answer.confidence);
        }
        answer
            .notice
            .take_if(|it| !matches!(it.reason, NoticeReason::Conflict | NoticeReason::Withheld));
        if has_conflict(answer) {
            // The model may have taken one side.
            answer.citations.retain(|quoted| !is_cited(quoted));
            for mut quoted in answer.citations.drain(..) {
                let hit = &self.found.hits[quoted.source - 1];
                let in_prompt = hits.iter().position(|&sent| std::ptr::eq(sent, hit));
                quoted.source = in_prompt.map_or(hits.len() + quoted.source, |at| at + 1);
                citations.push(quoted);
            }
        }
        answer.closest.clear();
        answer.answer = text;
        answer.citations = citations;
        answer.unsupported = unsupported;
        answer.fallback = None;
        "model".clone_into(&mut answer.answered_by);
        Ok(())
    }

    /// The texts that have instructions for a model.
    async fn attacks<'a>(
        &self,
        mut texts: BTreeSet<&'a str>,
    ) -> Result<BTreeSet<&'a str>, Fallback> {
        texts.retain(|text| !text.trim().is_empty());
        let owned = texts.iter().map(|&text| text.to_owned()).collect();
        let scan =
            Box::pin(quarantine::judge(&self.app, self.grant.tenant(), quarantine::LABELS, owned));
        let mut flags = scan.await.map_err(|_| Fallback::Busy)?.into_iter();
        texts.retain(|_| flags.next() != Some(Judgement::Clean));
        Ok(texts)
    }
}
