//! Computes vectors with an encoder of the registry, through the result cache that jobs use, too.

use std::sync::Arc;

use base::grant::Grant;
use protocol::documents::search::Encoder;
use raft::boxed;

use super::IndexError;
use crate::cache::{CacheScope, ModelCacheKeys, ModelOutput, ResultCache, ScoredText};
use crate::models::{Models, NotReady};
use crate::router::Router;
use crate::slots::Slots;

/// The parts of a node that compute vectors.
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
}

fn vector(scored: ScoredText) -> Arc<[f32]> {
    match scored.result.map(|result| result.output) {
        Ok(ModelOutput::Scores(vector)) => vector,
        Ok(ModelOutput::Verdict(_)) | Err(_) => Arc::default(),
    }
}
