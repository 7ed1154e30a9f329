//! Judges passages as clean, suspect or an attack. Invariant: the sentences of a suspect passage that are not marked
//! have passed a scan together.

use std::ops::Range;

use inference::Verdict;
use protocol::TenantId;
use protocol::documents::Judgement;
use protocol::models::{ModelId, Source};
use raft::boxed;
use search::passages::sentences;

use super::{Encoders, IndexError};
use crate::cache::CacheScope;
use crate::detectors::Detector;
use crate::models::NotReady;

/// A passage whose rest is still not clean after so many rounds is marked whole.
const ROUNDS_MAX: usize = 4;

/// A detector that scans for one tenant.
struct Judge<'a> {
    encoders: &'a Encoders,
    tenant: TenantId,
    detector: Option<(ModelId, u32)>,
}

impl Encoders {
    /// A [`Judgement::to_result`] for each text, by a version of a detector or else by the built-in one. Only a text
    /// with the source `document` can be suspect.
    #[boxed]
    pub async fn judge(
        &self,
        tenant: TenantId,
        detector: Option<(ModelId, u32)>,
        source: Source,
        texts: &[String],
    ) -> Result<Vec<Vec<i8>>, IndexError> {
        let judge = Judge { encoders: self, tenant, detector };
        let mut results = Vec::new();
        for (text, verdict) in texts.iter().zip(judge.scan(source, texts.to_vec()).await?) {
            let judgement = match verdict {
                Some(verdict) if !verdict.is_attack() => Judgement::Clean,
                Some(verdict) if source == Source::Document => judge.narrow(text, verdict).await?,
                Some(_) | None => Judgement::Attack,
            };
            results.push(judgement.to_result());
        }
        Ok(results)
    }
}

impl Judge<'_> {
    /// Marks sentences of a passage that has this verdict, until its rest is clean.
    async fn narrow(&self, text: &str, mut verdict: Verdict) -> Result<Judgement, IndexError> {
        if self.scan_one(Source::Auto, text.to_owned()).await?.is_none_or(|it| it.is_attack()) {
            return Ok(Judgement::Attack);
        }
        let mut kept = Vec::from_iter(sentences(text));
        let mut rest = text.to_owned();
        for _ in 0..ROUNDS_MAX {
            for bytes in self.worst(&rest, &kept, &verdict).await? {
                kept.retain(|other| *other != bytes);
                rest.replace_range(bytes.clone(), &" ".repeat(bytes.len()));
            }
            if kept.is_empty() {
                break;
            }
            let Some(next) = self.scan_one(Source::Document, rest.clone()).await? else { break };
            if !next.is_attack() {
                return Ok(Judgement::Suspect(
                    sentences(text).filter(|it| !kept.contains(it)).collect(),
                ));
            }
            verdict = next;
        }
        Ok(Judgement::Suspect(sentences(text).collect()))
    }

    /// Of the sentences that a verdict points to, those that are an attack by themselves, or else the riskiest.
    async fn worst(
        &self,
        text: &str,
        sentences: &[Range<usize>],
        verdict: &Verdict,
    ) -> Result<Vec<Range<usize>>, IndexError> {
        let is_named = |bytes: &&Range<usize>| {
            let [start, end] = [bytes.start, bytes.end].map(|at| text[..at].chars().count() as u32);
            verdict.spans.iter().any(|span| span.start < end && start < span.end)
        };
        let named = Vec::from_iter(sentences.iter().filter(is_named).cloned());
        if named.len() <= 1 {
            return Ok(named);
        }
        let texts = named.iter().map(|bytes| text[bytes.clone()].to_owned()).collect();
        let risk = |verdict: Option<Verdict>| {
            verdict.filter(|it| !it.is_attack()).map_or(u8::MAX, |it| it.risk)
        };
        let risks = Vec::from_iter(self.scan(Source::Document, texts).await?.into_iter().map(risk));
        let worst =
            named.into_iter().zip(&risks).filter(|&(_, risk)| Some(risk) == risks.iter().max());
        Ok(worst.map(|(bytes, _)| bytes).collect())
    }

    async fn scan_one(&self, source: Source, text: String) -> Result<Option<Verdict>, IndexError> {
        Ok(self.scan(source, vec![text]).await?.pop().flatten())
    }

    /// `None` for a text that the detector refuses.
    async fn scan(
        &self,
        source: Source,
        texts: Vec<String>,
    ) -> Result<Vec<Option<Verdict>>, IndexError> {
        let Encoders { models, slots, cache, router } = self.encoders;
        let scanned = match self.detector {
            None => slots.scan(self.tenant, source, texts.into()).await?,
            Some(version) => {
                let model = models.ready(version).await?;
                let pepper = router.pepper().ok_or(NotReady::Gone)?;
                let detector =
                    Detector::new(model, (slots, cache), &pepper, CacheScope::Own(self.tenant));
                detector.scan(self.tenant, source, texts.into()).await?
            }
        };
        Ok(scanned.into_iter().map(Result::ok).collect())
    }
}
