//! Moves recent texts and fields from memory to the files of the index.
//!
//! Invariants: the lock of the writer is never held while a lock of a tenant is awaited. The commits of a tenant follow
//! each other, so an older one never overwrites a newer one.

use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use search::text::Changes;
use tokio::sync::{MutexGuard, OwnedMutexGuard};
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use super::corpus::{Corpus, State};
use super::{IndexError, Indexes};

/// Every search visits the uncommitted texts of its tenant, so above this size its writers wait for a commit.
const TENANT_BYTES_MAX: usize = 4 << 20;
/// Above this size a commit comes before further texts, although searches may be waiting for them.
const TENANT_BYTES_BEFORE_TEXTS_MAX: usize = 12 << 20;
/// The same before a few short texts. A commit of long texts takes seconds.
const TENANT_BYTES_BEFORE_SHORT_MAX: usize = 24 << 20;
const SHORT_BYTES_MAX: u64 = 16 << 10;
/// The same for the memory of all tenants.
const BYTES_MAX: usize = 32 << 20;
/// A tenant whose index has changed within this time is likely to change it again.
const BUSY_WITHIN: Duration = Duration::from_millis(300);
/// Intervals in a row in which a busy tenant is not committed.
const DEFERRALS_MAX: u32 = 3;

/// Defers the commits of a tenant that writes and does not search. Each commit writes a dictionary and is merged later,
/// so few large ones cost less.
#[derive(Debug, Default)]
pub(super) struct Activity {
    pub(super) changed_at: Option<Instant>,
    searched_at: Option<Instant>,
    /// Since the last interval.
    has_searched: bool,
    deferrals: u32,
}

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
            TENANT_BYTES_BEFORE_TEXTS_MAX
        };
        if self.recent_bytes.load(Ordering::Relaxed) > BYTES_MAX {
            self.commit_all(|_| true).await?;
        }
        self.commit_above(corpus, bytes_max).await
    }

    /// Commits a tenant with much in memory whose index has just caught up, so that no search waits for the commit.
    pub(super) async fn commit_caught_up(&self, corpus: &Arc<Corpus>) -> Result<(), IndexError> {
        self.commit_above(corpus, TENANT_BYTES_MAX).await
    }

    async fn commit_above(&self, corpus: &Arc<Corpus>, bytes_max: usize) -> Result<(), IndexError> {
        let is_large = || corpus.uncommitted_bytes.load(Ordering::Relaxed) > bytes_max;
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

    /// The commit of an interval.
    pub(super) async fn commit_due(&self) -> Result<(), IndexError> {
        self.commit_all(|corpus| corpus.activity().is_due(Instant::now())).await
    }

    /// Commits the changes of all due tenants. One whose locks are taken is left for the next commit.
    async fn commit_all(&self, is_due: fn(&Corpus) -> bool) -> Result<(), IndexError> {
        let writer = self.writer.lock().await;
        self.recent_bytes.store(0, Ordering::Relaxed);
        let mut parts = Vec::new();
        for corpus in self.all() {
            let bytes = corpus.uncommitted_bytes.load(Ordering::Relaxed);
            if bytes > 0 && !is_due(&corpus) {
                self.recent_bytes.fetch_add(bytes, Ordering::Relaxed);
            } else if bytes > 0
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

impl Corpus {
    pub(super) fn activity(&self) -> std::sync::MutexGuard<'_, Activity> {
        self.activity.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Activity {
    pub(super) fn note_search(&mut self) {
        self.searched_at = Some(Instant::now());
        self.has_searched = true;
    }

    pub(super) fn has_searched_within(&self, time: Duration) -> bool {
        self.searched_at.is_some_and(|at| at.elapsed() < time)
    }

    /// Ends an interval, and returns whether the tenant is committed in it.
    fn is_due(&mut self, now: Instant) -> bool {
        let is_busy = self.changed_at.is_some_and(|at| now < at + BUSY_WITHIN);
        let is_due =
            std::mem::take(&mut self.has_searched) || !is_busy || self.deferrals == DEFERRALS_MAX;
        self.deferrals = if is_due { 0 } else { self.deferrals + 1 };
        is_due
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_commit_is_deferred_until_a_search_a_pause_or_the_fourth_interval() {
        let now = Instant::now();
        let mut activity =
            Activity { changed_at: Some(now), has_searched: true, ..Activity::default() };
        assert_eq!(
            [now; 6].map(|now| activity.is_due(now)),
            [true, false, false, false, true, false]
        );
        assert!(activity.is_due(now + BUSY_WITHIN));
    }
}
