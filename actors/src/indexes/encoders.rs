//! Computes vectors and verdicts on this node. Models of the registry go through the result cache that jobs use, too.

use std::sync::Arc;

use base::grant::Grant;
use protocol::derived::Work;
use protocol::documents::search::Encoder;
use protocol::models::Source;
use raft::boxed;
use search::vectors::quantise;

use super::IndexError;
use crate::cache::{CacheScope, ModelCacheKeys, ModelOutput, ResultCache, ScoredText};
use crate::models::{Models, NotReady};
use crate::router::Router;
use crate::slots::Slots;

/// The parts of a node that compute them.
#[derive(Debug)]
pub struct Encoders {
    pub models: Models,
    pub(crate) slots: Slots,
    pub(crate) cache: ResultCache,
    pub router: Router,
}

impl Encoders {
    /// One vector for each text. It is empty if the encoder refuses the text.
    #[boxed]
    pub async fn embed(
        &self,
        grant: Grant,
        encoder: Encoder,
        texts: &[&str],
    ) -> Result<Vec<Arc<[f32]>>, IndexError> {
        let model = self.models.ready(encoder).await?;
        let pepper = self.router.pepper().ok_or(NotReady::Gone)?;
        let names = ModelCacheKeys::new(&pepper, model.identity())
            .of(CacheScope::of(grant.tenant(), false));
        let texts: Vec<String> = texts.iter().map(ToString::to_string).collect();
        let mut lookup = self.cache.look_up(&names, texts.into(), model.pace()).await;
        while let Some(missing) = lookup.missing().await {
            lookup.store(self.slots.score(grant.tenant(), Arc::clone(&model), missing).await?);
        }
        Ok(lookup.into_results().into_iter().map(vector).collect())
    }

    /// The results of derived work. A text that cannot be scanned counts as an attack.
    pub(crate) async fn derive(
        &self,
        grant: Grant,
        work: Work,
        texts: &[String],
    ) -> Result<Vec<Vec<i8>>, IndexError> {
        match work {
            Work::Vectors(encoder) => {
                let vectors = self
                    .embed(grant, encoder, &Vec::from_iter(texts.iter().map(String::as_str)))
                    .await?;
                Ok(vectors.iter().map(|vector| quantise(vector)).collect())
            }
            Work::Ocr { .. } => Err(IndexError::Derived("OCR needs no model".to_owned())),
            Work::Titles => self.judge(grant.tenant(), None, Source::Auto, texts).await,
            Work::Verdicts(detector) => {
                self.judge(grant.tenant(), detector, Source::Document, texts).await
            }
        }
    }
}

fn vector(scored: ScoredText) -> Arc<[f32]> {
    match scored.result.map(|result| result.output) {
        Ok(ModelOutput::Scores(vector)) => vector,
        Ok(ModelOutput::Verdict(_)) | Err(_) => Arc::default(),
    }
}
