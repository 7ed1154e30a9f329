//! The owner's part of a vector index: it computes and stores missing vectors, and switches to a new generation when
//! that is complete and good enough. Progress is in records, so the next owner goes on from there.
//!
//! Invariant: the vectors of a text are stored when they are complete or have doubled, so all writes together have at
//! most three times their size.

use std::collections::HashMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;
use std::time::{Duration, Instant};

use base::grant::Grant;
use futures::future::try_join_all;
use protocol::documents::Document;
use protocol::documents::search::{DEFAULT_ENCODER, Generation, Generations, Vectors};
use protocol::id::DocumentId;
use protocol::jobs::Blob;
use protocol::peer::{OwnerRequest, OwnerResponse};
use protocol::records::{Check, Collection, RecordId, Transaction, Write};
use protocol::{Command, Digest, Refusal, TenantId};
use raft::Group;
use search::passages::passages;
use search::vectors::quantise;
use tokio::task::spawn_blocking;
use tracing::info;

use super::corpus::{Corpus, SpaceId};
use super::vector_file::{self, Row};
use super::{IndexError, Indexes, unless_lost};

/// The time of the encoder and the documents that a tenant gets in one turn.
const TURN: Duration = Duration::from_secs(1);
const TURN_DOCUMENTS_MAX: usize = 64;
/// Passages that hold an inference slot together. Queries and scans may wait behind them.
const BATCH: usize = 4;
/// A new generation with a lower recall does not serve.
const RECALL_MIN: f32 = 0.97;
/// The vectors of a document are one blob. Passages beyond this size are found by their words only.
const FILE_BYTES_MAX: usize = 30 << 20;

/// A document that lacks vectors, and those that earlier turns have computed and not stored.
struct Pending {
    document: DocumentId,
    text: Blob,
    unstored: HashMap<u64, Vec<i8>>,
}

/// The vectors of a text after a turn.
struct Progress {
    file: Vec<u8>,
    is_complete: bool,
    /// The file is worth a write.
    is_due: bool,
    /// The vectors that no stored file has.
    unstored: HashMap<u64, Vec<i8>>,
}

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
        if let Ok(grant) = may_work(group, corpus.tenant) {
            for &space in &usable {
                worked |= self.embed_some(grant, group, corpus, space).await?;
            }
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
        grant: Grant,
        group: &Group,
        corpus: &Corpus,
        space: SpaceId,
    ) -> Result<bool, IndexError> {
        let mut time_left = TURN;
        let mut seen = Vec::new();
        let mut writes = Vec::new();
        let mut has_advanced = false;
        while !time_left.is_zero() && seen.len() < TURN_DOCUMENTS_MAX {
            let Some(pending) = next_pending(corpus, space).await else { break };
            let Pending { document, text, .. } = pending;
            if seen.contains(&document) {
                break;
            }
            seen.push(document);
            let Some(progress) =
                self.embed(grant, group, corpus, space, pending, &mut time_left).await?
            else {
                self.change(corpus, 0, move |state| state.lose_text(document, text)).await?;
                has_advanced = true;
                continue;
            };
            let Progress { file, is_complete, is_due, unstored } = progress;
            let mut state = corpus.state.write().await;
            if let Some(space) = state.spaces.get_mut(&space)
                && space.pending.contains(&document)
            {
                space.unstored.insert(document, unstored);
            }
            drop(state);
            if !is_due {
                has_advanced = true;
                continue;
            }
            writes.push(async move {
                let blob = self.blobs.put(grant, file).await?;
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
        Ok(try_join_all(writes).await?.contains(&true) || has_advanced)
    }

    /// Computes vectors until the time is up. Those of unchanged passages come from earlier versions. `None` if the
    /// text is lost.
    async fn embed(
        &self,
        grant: Grant,
        group: &Group,
        corpus: &Corpus,
        (number, encoder): SpaceId,
        Pending { document, text, mut unstored }: Pending,
        time_left: &mut Duration,
    ) -> Result<Option<Progress>, IndexError> {
        let _turn = self.encoder_turn.lock().await;
        let deadline = Instant::now() + *time_left;
        let blobs = self.blobs.of(corpus.tenant);
        let mut known = HashMap::new();
        let mut stored_bytes = 0;
        for generation in [0, 1] {
            let stored = corpus.record::<Vectors>(group, &Vectors::record(document, generation))?;
            if let Some(stored) = stored.filter(|stored| stored.encoder == encoder)
                && let Some(file) = unless_lost(blobs.get(stored.blob).await)?
            {
                known.extend(vector_file::rows(&file).map(|row| (row.hash, row.vector)));
                if stored.generation == number && stored.text == text.digest {
                    stored_bytes = file.len();
                }
            }
        }
        unstored.retain(|hash, _| !known.contains_key(hash));
        let Some(text) = unless_lost(blobs.text(text).await)? else { return Ok(None) };
        let (parts, text) = spawn_blocking(move || {
            let hashed = passages(&text)
                .into_iter()
                .map(|bytes| (Digest::blake3(&text[bytes.clone()]).prefix(), bytes));
            (hashed.collect::<Vec<_>>(), text)
        })
        .await?;
        let is_new = |hash| !known.contains_key(hash) && !unstored.contains_key(hash);
        let new: Vec<_> = parts.iter().filter(|(hash, _)| is_new(hash)).collect();
        for batch in new.chunks(BATCH) {
            let texts: Vec<&str> = batch.iter().map(|(_, bytes)| &text[bytes.clone()]).collect();
            let vectors = self.encoders.embed(grant, encoder, &texts).await?;
            unstored.extend(
                batch.iter().zip(vectors).map(|((hash, _), vector)| (*hash, quantise(&vector))),
            );
            if Instant::now() >= deadline {
                break;
            }
        }
        *time_left = deadline.saturating_duration_since(Instant::now());

        let (mut file, mut is_complete) = (vector_file::empty(), true);
        for (hash, bytes) in parts {
            let bytes = bytes.start as u32..bytes.end as u32;
            match known.get(&hash).or_else(|| unstored.get(&hash)) {
                _ if file.len() > FILE_BYTES_MAX => break,
                Some(vector) => {
                    vector_file::append(&mut file, &Row { hash, bytes, vector: vector.clone() })
                }
                None => is_complete = false,
            }
        }
        let is_due = is_complete || file.len() >= 2 * stored_bytes;
        Ok(Some(Progress { file, is_complete, is_due, unstored }))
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

/// Embedding rests while this fails.
pub(super) fn may_work(group: &Group, tenant: TenantId) -> Result<Grant, Refusal> {
    crate::admission::may_work(&group.view(), tenant)
}

async fn next_pending(corpus: &Corpus, space: SpaceId) -> Option<Pending> {
    let mut state = corpus.state.write().await;
    let space = state.spaces.get_mut(&space)?;
    let later = space.pending.range((space.embedded.map_or(Unbounded, Excluded), Unbounded));
    let id = *later.chain(&space.pending).next()?;
    space.embedded = Some(id);
    let unstored = space.unstored.get(&id).cloned().unwrap_or_default();
    Some(Pending { document: id, text: state.entries.get(state.keys.get(&id)?)?.text, unstored })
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
