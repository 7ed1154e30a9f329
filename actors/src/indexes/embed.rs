//! The owner's part of a vector index: it computes and stores missing vectors, and switches to a new generation when
//! that is complete and good enough. All progress is in records, so the next owner goes on from there.

use std::collections::HashMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::try_join_all;
use protocol::documents::Document;
use protocol::documents::search::{DEFAULT_ENCODER, Generation, Generations, Vectors};
use protocol::id::DocumentId;
use protocol::jobs::Blob;
use protocol::peer::{OwnerRequest, OwnerResponse};
use protocol::records::{Check, Collection, RecordId, Transaction, Write};
use protocol::{Command, Digest};
use raft::Group;
use search::passages::passages;
use search::vectors::quantise;
use tokio::task::spawn_blocking;
use tracing::info;

use super::corpus::{Corpus, SpaceId};
use super::vector_file::{self, Row};
use super::{IndexError, Indexes};

/// The time of the encoder and the documents that a tenant gets in one turn.
const TURN: Duration = Duration::from_secs(1);
const TURN_DOCUMENTS_MAX: usize = 64;
/// Passages that hold an inference slot together. Queries and scans may wait behind them.
const BATCH: usize = 4;
/// A new generation with a lower recall does not serve.
const RECALL_MIN: f32 = 0.97;
/// The vectors of a document are one blob. Passages beyond this size are found by their words only.
const FILE_BYTES_MAX: usize = 30 << 20;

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
        let mut worked = false;
        for &space in &usable {
            worked |= self.embed_some(group, corpus, space).await?;
        }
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
            Some(changed) => self.write(group, corpus, unchanged, &changed).await,
            None => Ok(worked),
        }
    }

    async fn embed_some(
        &self,
        group: &Group,
        corpus: &Corpus,
        space: SpaceId,
    ) -> Result<bool, IndexError> {
        let deadline = Instant::now() + TURN;
        let (mut seen, mut writes) = (Vec::new(), Vec::new());
        while Instant::now() < deadline && seen.len() < TURN_DOCUMENTS_MAX {
            let Some((document, text)) = next_pending(corpus, space).await else { break };
            if seen.contains(&document) {
                break;
            }
            seen.push(document);
            let (file, is_complete) =
                self.embed(group, corpus, space, (document, text), deadline).await?;
            writes.push(async move {
                let blob = self.blobs.of(corpus.tenant).put(file).await?;
                let vectors = Vectors {
                    document,
                    generation: space.0,
                    encoder: space.1,
                    text: text.digest,
                    blob,
                    is_complete,
                };
                self.write(group, corpus, (Document::record(document), Check::Exists), &vectors)
                    .await
            });
        }
        Ok(try_join_all(writes).await?.contains(&true))
    }

    /// The vectors of a text, and whether they are all. Those of unchanged passages come from earlier versions.
    async fn embed(
        &self,
        group: &Group,
        corpus: &Corpus,
        (_, encoder): SpaceId,
        (document, text): (DocumentId, Blob),
        deadline: Instant,
    ) -> Result<(Vec<u8>, bool), IndexError> {
        let (blobs, mut known) = (self.blobs.of(corpus.tenant), HashMap::new());
        for generation in [0, 1] {
            let stored = corpus.record::<Vectors>(group, &Vectors::record(document, generation))?;
            if let Some(stored) = stored.filter(|stored| stored.encoder == encoder) {
                let file = blobs.get(stored.blob).await?;
                known.extend(vector_file::rows(&file).map(|row| (row.hash, row.vector)));
            }
        }
        let text = blobs.text(text).await?;
        let (parts, text) = spawn_blocking(move || {
            let hashed = passages(&text)
                .into_iter()
                .map(|bytes| (Digest::blake3(&text[bytes.clone()]).prefix(), bytes));
            (hashed.collect::<Vec<_>>(), text)
        })
        .await?;
        let new: Vec<_> = parts.iter().filter(|(hash, _)| !known.contains_key(hash)).collect();
        for batch in new.chunks(BATCH) {
            let texts: Vec<&str> = batch.iter().map(|(_, bytes)| &text[bytes.clone()]).collect();
            let vectors = self.encoders.embed(corpus.tenant, encoder, &texts).await?;
            known.extend(
                batch.iter().zip(vectors).map(|((hash, _), vector)| (*hash, quantise(&vector))),
            );
            if Instant::now() >= deadline {
                break;
            }
        }

        let (mut file, mut is_complete) = (vector_file::empty(), true);
        for (hash, bytes) in parts {
            let bytes = bytes.start as u32..bytes.end as u32;
            match known.get(&hash) {
                _ if file.len() > FILE_BYTES_MAX => break,
                Some(vector) => {
                    vector_file::append(&mut file, &Row { hash, bytes, vector: vector.clone() })
                }
                None => is_complete = false,
            }
        }
        Ok((file, is_complete))
    }

    /// Returns whether the check held.
    async fn write(
        &self,
        group: &Group,
        corpus: &Corpus,
        check: (RecordId, Check),
        value: &impl Collection,
    ) -> Result<bool, IndexError> {
        let transaction = Transaction {
            checks: vec![check],
            writes: vec![Write::put(value)?],
            ..Transaction::default()
        };
        let request = OwnerRequest::propose(Box::new(Command::Transact(
            corpus.tenant,
            Box::new(transaction),
        )));
        let response = self.router.request_local(group.id(), &request).await?;
        Ok(matches!(response, OwnerResponse::Applied(applied) if applied.outcome.is_ok()))
    }
}

async fn next_pending(corpus: &Corpus, space: SpaceId) -> Option<(DocumentId, Blob)> {
    let mut state = corpus.state.write().await;
    let space = state.spaces.get_mut(&space)?;
    let later = space.pending.range((space.embedded.map_or(Unbounded, Excluded), Unbounded));
    let id = *later.chain(&space.pending).next()?;
    space.embedded = Some(id);
    Some((id, state.entries.get(state.keys.get(&id)?)?.text))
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
        new.pending.is_subset(&old.pending).then(|| new.index.recall())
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
