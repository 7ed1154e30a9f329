//! Brings the text index of a tenant up to date with a replica. After a start, or when the replica's journal has a gap,
//! it compares all documents. It reads only the texts that the index lacks.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use protocol::documents::Document;
use protocol::documents::search::Tag;
use protocol::id::DocumentId;
use protocol::records::{Collection as _, Query, RecordKey};
use raft::Group;
use search::text::Analysed;

use super::corpus::{Corpus, State, key_of};
use super::{IndexError, Indexes};

/// Every search scans the texts that are not committed, so above this size a commit comes first.
const UNCOMMITTED_BYTES_MAX: usize = 4 << 20;
/// Records that are read while the replica cannot apply entries.
const PAGE: usize = 256;

impl Indexes {
    pub(super) async fn read_texts(
        &self,
        group: &Group,
        corpus: &Corpus,
    ) -> Result<(), IndexError> {
        let mut read = corpus.texts_read.lock().await;
        let (position, keys) = group.view().records.changes(corpus.tenant, Document::NAME, *read);
        if keys.is_none() {
            self.compare_all(group, corpus).await?;
        }
        for key in keys.into_iter().flatten() {
            let Ok(id) = DocumentId::parse(key.as_str()) else { continue };
            match corpus.record(group, &Document::record(id))? {
                Some(document) => self.index(corpus, document).await?,
                None => self.change(corpus, 0, move |state| state.remove(id)).await?,
            }
        }
        *read = Some(position);
        Ok(())
    }

    async fn compare_all(&self, group: &Group, corpus: &Corpus) -> Result<(), IndexError> {
        let mut deleted: BTreeSet<DocumentId> =
            corpus.state.read().await.keys.keys().copied().collect();
        let collection = Some(RecordKey::constant(Document::NAME));
        let mut query =
            Query { collection, index: None, after: None, limit: PAGE as u32, ascending: true };
        loop {
            let page = group.view().records.page(corpus.tenant, &query, PAGE);
            for (id, record) in page.records {
                let document: Document = record.value()?;
                deleted.remove(&document.id);
                self.index(corpus, document).await?;
                query.after = Some(id);
            }
            if !page.has_more {
                break;
            }
        }
        self.change(corpus, 0, |state| {
            deleted.into_iter().for_each(|id| state.remove(id));
            let outdated: Vec<_> =
                state.text.keys().filter(|key| !state.entries.contains_key(key)).collect();
            outdated.into_iter().for_each(|key| state.text.remove(key));
        })
        .await
    }

    async fn index(&self, corpus: &Corpus, document: Document) -> Result<(), IndexError> {
        let (key, blobs) = (key_of(&document), self.blobs.of(corpus.tenant));
        let state = corpus.state.read().await;
        if state.entries.get(&key).is_some_and(|entry| entry.version == document.version) {
            return Ok(());
        }
        let has_text = state.text.contains(key);
        drop(state);
        let tags =
            Tag::all(document.collection.as_ref(), Some(&blobs.object(document.metadata).await?));
        if has_text {
            corpus.state.write().await.put(&document, tags, None);
            return Ok(());
        }
        if self.uncommitted_bytes.load(Ordering::Relaxed) > UNCOMMITTED_BYTES_MAX {
            self.commit().await?;
        }
        let text = blobs.text(document.text.blob).await?;
        self.change(corpus, text.len(), move |state| {
            let title = document.title.as_deref().unwrap_or_default();
            state.put(&document, tags, Some(Analysed::new(title, &text)))
        })
        .await
    }

    async fn change(
        &self,
        corpus: &Corpus,
        bytes: usize,
        change: impl FnOnce(&mut State) + Send + 'static,
    ) -> Result<(), IndexError> {
        corpus.change(change).await?;
        // A deletion has no text and needs a commit, too.
        self.uncommitted_bytes.fetch_add(bytes + 1, Ordering::Relaxed);
        Ok(())
    }
}
