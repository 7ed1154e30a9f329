//! The owner's steps for the indexes of a tenant: it has missing vectors and verdicts computed, and switches to a new
//! generation of vectors when that is complete and good enough.

use std::sync::Arc;

use protocol::documents::search::{DEFAULT_ENCODER, Generation, Generations};
use protocol::records::{Check, Write};
use raft::Group;
use tokio::task::spawn_blocking;
use tracing::info;

use super::corpus::{Corpus, Target};
use super::{IndexError, Indexes};

/// A new generation with a lower recall does not serve.
const RECALL_MIN: f32 = 0.97;

impl Indexes {
    /// Does one step. Returns whether it changed something.
    pub(super) async fn build(&self, group: &Group, corpus: &Corpus) -> Result<bool, IndexError> {
        let Some(map) = self.router.map() else { return Ok(false) };
        let record = group
            .view()
            .records
            .get(corpus.tenant, &Generations::record())
            .map(|record| record.into_owned());
        let unchanged = (
            Generations::record(),
            Check::Unchanged(record.as_ref().map_or(0, |record| record.version)),
        );
        let now: Option<Generations> = record.map(|record| record.value()).transpose()?;
        let mut usable = Vec::new();
        for &Generation { number, encoder, .. } in
            now.iter().flat_map(|now| now.building().into_iter().chain([&now.active]))
        {
            if map.models.has(encoder) {
                usable.push((number, encoder));
            }
        }
        let mut targets = Vec::from_iter(usable.iter().map(|&space| Target::Vectors(space)));
        let detector = self.load_verdicts(group, corpus).await?;
        targets.extend(detector.filter(|&it| corpus.is_judging(it)).map(Target::Verdicts));
        let worked = self.derive(group, corpus, &targets).await?;
        corpus.rest_if_judged().await;
        let changed = if usable.is_empty() {
            // The tenant has no encoder yet, or the operator has removed it.
            let tried = now.as_ref().and_then(|now| now.next.as_ref()).map(|next| next.encoder);
            let encoder =
                map.models.encoder(DEFAULT_ENCODER).filter(|&encoder| Some(encoder) != tried);
            encoder.map(|encoder| Generations::rebuild(now, DEFAULT_ENCODER.to_owned(), encoder))
        } else {
            self.load_vectors(group, corpus).await?;
            judge(corpus, now).await?
        };
        match changed {
            Some(changed) => {
                Ok(self.write(group, corpus, &[(unchanged, Write::put(&changed)?)]).await?
                    || worked)
            }
            None => Ok(worked),
        }
    }
}

/// Measures a new generation once it has every document that the active one has, and activates or rejects it.
async fn judge(
    corpus: &Corpus,
    now: Option<Generations>,
) -> Result<Option<Generations>, IndexError> {
    let Some((next, now)) = now.and_then(|now| Some((now.building()?.clone(), now))) else {
        return Ok(None);
    };
    let state = Arc::clone(&corpus.state).read_owned().await;
    let recall = spawn_blocking(move || {
        let (new, old) =
            (state.spaces.get(&(next.number, next.encoder))?, state.spaces.get(&state.active()?)?);
        new.progress.pending.is_subset(&old.progress.pending).then(|| new.index.recall())
    });
    let Some(recall) = recall.await? else { return Ok(None) };
    info!(tenant = %corpus.tenant, generation = next.number, recall, "vector index built");
    let next = Generation { recall: Some(recall), ..next };
    Ok(Some(if recall >= RECALL_MIN {
        Generations { active: next, next: None, previous: Some(now.active) }
    } else {
        Generations { next: Some(next), ..now }
    }))
}
