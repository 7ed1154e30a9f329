//! Analyses the texts of a batch before its entry. A search waits for all applied changes, and then has only their
//! records to wait for.
//!
//! Invariant: a key is a hash of all that an analysis depends on, so a refused batch leaves nothing wrong behind.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use protocol::Digest;
use protocol::documents::{Change, Document};
use protocol::records::{Collection as _, Write};
use raft::background::compute;
use rustc_hash::FxHashMap;
use search::Key;
use search::text::Analysed;

use super::corpus::{Corpus, key_of};
use super::texts::analyse_text;

/// Fewer documents are indexed within a few milliseconds.
const DOCUMENTS_MIN: usize = 64;
/// Limits the time that this adds to a write.
const BYTES_MAX: usize = 2 << 20;
/// Without searches it is better that the index works while the next batch arrives.
const SEARCHED_WITHIN: Duration = Duration::from_secs(10);

/// The analysed texts of one batch.
pub(super) type Analyses = FxHashMap<Key, Analysed>;

/// The analyses of a tenant's batches. Each lasts as long as the room of its batch in the backlog.
#[derive(Debug, Default)]
pub(super) struct Ahead(Mutex<Vec<Weak<Analyses>>>);

impl Ahead {
    pub(super) fn all(&self) -> Vec<Arc<Analyses>> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.iter().filter_map(Weak::upgrade).collect()
    }

    fn add(&self, analyses: Analyses) -> Arc<Analyses> {
        let analyses = Arc::new(analyses);
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|earlier| earlier.strong_count() > 0);
        all.push(Arc::downgrade(&analyses));
        analyses
    }
}

impl Corpus {
    /// The first texts of a change, if they are worth an analysis before the entry.
    pub(super) fn texts_ahead(&self, change: &Change) -> Vec<String> {
        let (Change::Create(documents) | Change::Batch(documents)) = change else {
            return Vec::new();
        };
        if documents.len() < DOCUMENTS_MIN || !self.activity().has_searched_within(SEARCHED_WITHIN)
        {
            return Vec::new();
        }
        let mut bytes = 0;
        let first = documents.iter().take_while(|new| {
            bytes += new.text.len();
            bytes <= BYTES_MAX
        });
        first.map(|new| new.text.clone()).collect()
    }

    /// Analyses those of the texts that the writes give to a document.
    pub(super) async fn analyse_ahead(
        &self,
        texts: Vec<String>,
        writes: &[Write],
    ) -> Option<Arc<Analyses>> {
        let mut records = Vec::new();
        for write in writes {
            if let Write::Put { id, content, .. } = write
                && id.collection.as_str() == Document::NAME
            {
                records.push(content.body.clone());
            }
        }
        let bytes = texts.iter().map(String::len).sum();
        // After a failure the index reads the texts as usual, and reports the cause.
        let analyses = compute(bytes, move || analyse(&texts, &records)).await.ok()?;
        Some(self.ahead.add(analyses))
    }
}

/// Leaves out a document with blocks from a file, which are in a blob.
fn analyse(texts: &[String], records: &[Vec<u8>]) -> Analyses {
    let by_hash =
        HashMap::<_, _>::from_iter(texts.iter().map(|it| (Digest::of(it).to_string(), it)));
    let mut analyses = Analyses::default();
    for record in records {
        if let Ok(document) = serde_json::from_slice::<Document>(record)
            && document.blocks().is_none()
            && let Some(text) = by_hash.get(&document.text.sha256)
            && let Ok(analysed) = analyse_text(&document, text, None)
        {
            analyses.insert(key_of(&document), analysed);
        }
    }
    analyses
}
