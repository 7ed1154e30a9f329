//! Keeps the vector indexes of all tenants up to date. Every replica loads the stored vectors. The owner also has
//! the missing ones computed, and the verdicts.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::FutureExt as _;
use futures::future::try_join_all;
use protocol::documents::search::{Generations, Vectors, passages_digest};
use protocol::records::Collection as _;
use raft::Group;
use tracing::warn;

use super::corpus::{Corpus, Entry, SpaceId};
use super::{INTERVAL, IndexError, Indexes, TURN_WAIT, unless_lost, vector_file};
use crate::derived_backlog::Backlog;

/// Documents whose vectors are loaded together, and the size from which no further one is added.
const LOAD_DOCUMENTS_MAX: usize = 256;
const LOAD_BYTES: u64 = 8 << 20;

impl Indexes {
    pub(super) async fn keep_vectors(self: Arc<Self>) {
        let mut ticks = raft::ticks::ticks(INTERVAL);
        loop {
            ticks.tick().await;
            for corpus in self.all() {
                if corpus.may_lack_vectors.load(Ordering::Relaxed)
                    && !corpus.has_vector_task.swap(true, Ordering::Relaxed)
                {
                    tokio::spawn(Arc::clone(&self).keep_vectors_of(corpus));
                }
            }
        }
    }

    /// Each tenant has a task of its own, so that no tenant waits for the locks of another.
    async fn keep_vectors_of(self: Arc<Self>, corpus: Arc<Corpus>) {
        while corpus.may_lack_vectors.swap(false, Ordering::Relaxed) {
            match Box::pin(self.take_turn(&corpus)).await {
                Ok(true) => corpus.may_lack_vectors.store(true, Ordering::Relaxed),
                Ok(false) => break,
                Err(error) => {
                    // The next sweep tries again.
                    warn!(tenant = %corpus.tenant, %error, "vectors or verdicts not stored");
                    break;
                }
            }
        }
        self.derived_backlog.set(corpus.tenant, Backlog::default());
        corpus.has_vector_task.store(false, Ordering::Relaxed);
    }

    /// Returns whether there was work.
    async fn take_turn(&self, corpus: &Arc<Corpus>) -> Result<bool, IndexError> {
        let group = self.router.group_of(corpus.tenant).and_then(|group| self.host.group(group));
        let Some(group) = group else { return Ok(false) };
        self.read_texts(&group, corpus).await?;
        while self.load_vectors(&group, corpus).await? {}
        Ok(group.is_owner() && blobs::operation(self.build(&group, corpus)).await?)
    }

    /// Loads some stored vectors. Returns whether there may be more.
    pub(super) async fn load_vectors(
        &self,
        group: &Group,
        corpus: &Corpus,
    ) -> Result<bool, IndexError> {
        let mut read = corpus.vectors_read.lock().await;
        let generations = corpus.record(group, &Generations::record())?;
        let (position, keys) = group.view().records.changes(corpus.tenant, Vectors::NAME, *read);
        if *read != Some(position) || corpus.state.read().await.generations != generations {
            let mut state = corpus.state.write().await;
            state.set_generations(generations);
            for space in state.spaces.values_mut() {
                space.progress.note_changes(keys.as_ref());
            }
            *read = Some(position);
        }
        let unread = corpus
            .state
            .read()
            .await
            .spaces
            .iter()
            .find(|(_, space)| !space.progress.unread.is_empty())
            .map(|(&id, _)| id);
        let Some(space) = unread else { return Ok(false) };
        // Documents leave `unread` before their blobs are read. After a failure, all pending ones are read again.
        *read = None;
        self.load_some(group, corpus, space).await?;
        *read = Some(position);
        Ok(true)
    }

    async fn load_some(
        &self,
        group: &Group,
        corpus: &Corpus,
        id: SpaceId,
    ) -> Result<(), IndexError> {
        let (mut state, mut records, mut bytes) = (corpus.state.write().await, Vec::new(), 0);
        for _ in 0..LOAD_DOCUMENTS_MAX {
            let space = state.spaces.get_mut(&id).filter(|_| bytes < LOAD_BYTES);
            let Some(document) = space.and_then(|space| space.progress.unread.pop_first()) else {
                break;
            };
            let record = corpus.record::<Vectors>(group, &Vectors::record(document, id.0))?;
            if let Some(record) = record.filter(|record| record.encoder == id.1) {
                bytes += record.blob.bytes;
                records.push(record);
            }
        }
        drop(state);
        let turn = self.vector_loads.take(corpus.tenant, 1, TURN_WAIT).await?;
        let blobs = self.blobs.of(corpus.tenant);
        let files =
            try_join_all(records.iter().map(|record| blobs.get(record.blob).map(unless_lost)))
                .await?;
        let loaded = corpus.change(move |state| {
            let Some(space) = state.spaces.get_mut(&id) else { return };
            for (record, file) in records.into_iter().zip(files) {
                // The document stays pending, so the owner computes lost vectors again.
                let Some(file) = file else { continue };
                let key = state.keys.get(&record.document);
                let is_current =
                    |entry: &Entry| passages_digest(entry.text, entry.blocks) == record.text;
                let Some(&key) = key.filter(|key| is_current(&state.entries[*key])) else {
                    continue;
                };
                space
                    .index
                    .insert(key, vector_file::rows(&file).map(|row| (row.bytes, row.vector)));
                if record.is_complete {
                    space.progress.remove(record.document);
                }
            }
        });
        let loaded = loaded.await;
        drop(turn);
        loaded
    }
}
