//! Moves recent texts and fields from memory to the files of the index.
//!
//! Invariants: the lock of the writer is never held while a lock of a tenant is awaited. The commits of a tenant follow
//! each other, so an older one never overwrites a newer one.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use search::text::Changes;
use tokio::sync::{MutexGuard, OwnedMutexGuard};
use tokio::task::spawn_blocking;

use super::corpus::{Corpus, State};
use super::{IndexError, Indexes};

/// Every search scans the uncommitted texts of its tenant, so above this size a commit comes before further texts.
const TENANT_BYTES_MAX: usize = 4 << 20;
/// The same before a few short texts, for which a search may be waiting. A commit of long texts takes seconds.
const TENANT_BYTES_BEFORE_SHORT_MAX: usize = 24 << 20;
const SHORT_BYTES_MAX: u64 = 16 << 10;
/// The same for the memory of all tenants.
const BYTES_MAX: usize = 32 << 20;

/// The part of one tenant in a commit.
struct Part {
    corpus: Arc<Corpus>,
    /// Those of the texts and those of the fields, each with its name in the store.
    changes: [(String, Changes); 2],
    bytes: usize,
    _turn: OwnedMutexGuard<()>,
}

impl Indexes {
    /// Commits if too many bytes are in memory to add texts of this size.
    pub(super) async fn commit_if_large(
        &self,
        corpus: &Arc<Corpus>,
        added_bytes: u64,
    ) -> Result<(), IndexError> {
        let bytes_max = if added_bytes <= SHORT_BYTES_MAX {
            TENANT_BYTES_BEFORE_SHORT_MAX
        } else {
            TENANT_BYTES_MAX
        };
        let is_large = || corpus.uncommitted_bytes.load(Ordering::Relaxed) > bytes_max;
        if self.recent_bytes.load(Ordering::Relaxed) > BYTES_MAX {
            self.commit_all().await?;
        }
        if !is_large() {
            return Ok(());
        }
        let turn = Arc::clone(&corpus.commit_turn).lock_owned().await;
        if !is_large() {
            return Ok(());
        }
        let part = Part::of(corpus, &*corpus.state.read().await, turn);
        self.commit(vec![part], self.writer.lock().await).await
    }

    /// Commits the changes of one tenant, and waits for its locks.
    pub(super) async fn commit_one(&self, corpus: &Arc<Corpus>) -> Result<(), IndexError> {
        let turn = Arc::clone(&corpus.commit_turn).lock_owned().await;
        let part = Part::of(corpus, &*corpus.state.read().await, turn);
        self.commit(vec![part], self.writer.lock().await).await
    }

    /// Commits the changes of all tenants. One whose locks are taken is left for the next commit.
    pub(super) async fn commit_all(&self) -> Result<(), IndexError> {
        let writer = self.writer.lock().await;
        self.recent_bytes.store(0, Ordering::Relaxed);
        let mut parts = Vec::new();
        for corpus in self.all() {
            if corpus.uncommitted_bytes.load(Ordering::Relaxed) > 0
                && let Ok(turn) = Arc::clone(&corpus.commit_turn).try_lock_owned()
                && let Ok(state) = corpus.state.try_read()
            {
                parts.push(Part::of(&corpus, &state, turn));
            }
        }
        self.commit(parts, writer).await
    }

    async fn commit(
        &self,
        mut parts: Vec<Part>,
        _writer: MutexGuard<'_, ()>,
    ) -> Result<(), IndexError> {
        // A tenant may have left the node while its part waited for the writer.
        parts.retain(|Part { corpus, .. }| {
            self.tenants().get(&corpus.tenant).is_some_and(|known| Arc::ptr_eq(known, corpus))
        });
        let all = parts.iter().flat_map(|part| &part.changes);
        let changes: Vec<_> = all.filter(|(_, changes)| !changes.is_empty()).cloned().collect();
        if !changes.is_empty() {
            let store = self.store().await?;
            spawn_blocking(move || store.commit(&changes)).await??;
        }
        for part in parts {
            tokio::spawn(part.forget());
        }
        Ok(())
    }
}

impl Part {
    fn of(corpus: &Arc<Corpus>, state: &State, turn: OwnedMutexGuard<()>) -> Self {
        let changes = [&state.text, &state.fields]
            .map(|index| (index.name().to_owned(), index.uncommitted().clone()));
        let bytes = corpus.uncommitted_bytes.load(Ordering::Relaxed);
        Self { corpus: Arc::clone(corpus), changes, bytes, _turn: turn }
    }

    /// Frees the memory of the changes, which the files have now.
    async fn forget(self) {
        let [(_, texts), (_, fields)] = &self.changes;
        let mut state = self.corpus.state.write().await;
        state.text.committed(texts);
        state.fields.committed(fields);
        self.corpus.uncommitted_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
