//! The documents of one tenant as its indexes know them. Invariant: a vector index has only current texts.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use protocol::documents::Document;
use protocol::documents::search::{Encoder, Generations, Match, Tag};
use protocol::id::DocumentId;
use protocol::jobs::Blob;
use protocol::records::{Collection, RecordId};
use protocol::{Digest, TenantId};
use raft::Group;
use search::Key;
use search::text::{Analysed, TextIndex};
use search::vectors::VectorIndex;
use tokio::sync::{Mutex, RwLock};

use super::IndexError;

/// The search indexes of one tenant, and how far they have followed its records.
#[derive(Debug)]
pub(super) struct Corpus {
    pub(super) tenant: TenantId,
    pub(super) state: Arc<RwLock<State>>,
    /// The position up to which documents were read. Its lock admits one reader at a time.
    pub(super) texts_read: Mutex<Option<u64>>,
    /// The same for the records of vectors.
    pub(super) vectors_read: Mutex<Option<u64>>,
    pub(super) may_lack_vectors: AtomicBool,
}

/// The text index, the vector indexes, and the mapping between their keys and the documents.
#[derive(Debug)]
pub(super) struct State {
    pub(super) text: TextIndex,
    pub(super) keys: HashMap<DocumentId, Key>,
    pub(super) entries: HashMap<Key, Entry>,
    pub(super) generations: Option<Generations>,
    /// Those of the active generation and of the one that is being built.
    pub(super) spaces: HashMap<SpaceId, Space>,
}

/// An indexed document.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) id: DocumentId,
    pub(super) version: u64,
    pub(super) text: Blob,
    pub(super) tags: Box<[Tag]>,
}

/// The number of a generation, and its encoder.
pub(super) type SpaceId = (u64, Encoder);

/// The vectors of one generation.
#[derive(Debug, Default)]
pub(super) struct Space {
    pub(super) index: VectorIndex,
    /// Documents that lack some or all vectors here.
    pub(super) pending: BTreeSet<DocumentId>,
    /// Those of them for which vectors may be stored.
    pub(super) unread: BTreeSet<DocumentId>,
    /// The document that was embedded last. Documents take turns, so a long one holds up no other.
    pub(super) embedded: Option<DocumentId>,
}

impl Corpus {
    pub(super) fn new(tenant: TenantId, text: TextIndex) -> Self {
        let (keys, entries, generations, spaces) = Default::default();
        let state = Arc::new(RwLock::new(State { text, keys, entries, generations, spaces }));
        let (texts_read, vectors_read, may_lack_vectors) = Default::default();
        Self { tenant, state, texts_read, vectors_read, may_lack_vectors }
    }

    /// A record of the tenant in the local replica.
    pub(super) fn record<C: Collection>(
        &self,
        group: &Group,
        id: &RecordId,
    ) -> Result<Option<C>, IndexError> {
        Ok(group.view().records.get(self.tenant, id).map(|record| record.value()).transpose()?)
    }

    /// Changes the state on a thread that may compute for long.
    pub(super) async fn change(
        &self,
        change: impl FnOnce(&mut State) + Send + 'static,
    ) -> Result<(), IndexError> {
        let mut state = Arc::clone(&self.state).write_owned().await;
        Ok(tokio::task::spawn_blocking(move || change(&mut state)).await?)
    }
}

impl State {
    /// Adds or replaces a document. `text` is needed unless the text index has it.
    pub(super) fn put(&mut self, document: &Document, tags: Vec<Tag>, text: Option<Analysed>) {
        let (id, key) = (document.id, key_of(document));
        if self.keys.get(&id) != Some(&key) {
            self.remove(id);
            self.keys.insert(id, key);
            for space in self.spaces.values_mut() {
                space.pending.insert(id);
                space.unread.insert(id);
            }
        }
        if let Some(text) = text {
            self.text.insert(key, text);
        }
        self.entries.insert(
            key,
            Entry { id, version: document.version, text: document.text.blob, tags: tags.into() },
        );
    }

    pub(super) fn remove(&mut self, id: DocumentId) {
        let Some(key) = self.keys.remove(&id) else { return };
        self.entries.remove(&key);
        self.text.remove(key);
        for space in self.spaces.values_mut() {
            space.index.remove(key);
            space.pending.remove(&id);
            space.unread.remove(&id);
        }
    }

    pub(super) fn set_generations(&mut self, generations: Option<Generations>) {
        let live =
            generations.iter().flat_map(|all| all.building().into_iter().chain([&all.active]));
        let live: Vec<SpaceId> =
            live.map(|generation| (generation.number, generation.encoder)).collect();
        self.spaces.retain(|id, _| live.contains(id));
        for id in live {
            let all = || self.keys.keys().copied().collect();
            self.spaces.entry(id).or_insert_with(|| Space {
                pending: all(),
                unread: all(),
                ..Space::default()
            });
        }
        self.generations = generations;
    }

    pub(super) fn active(&self) -> Option<SpaceId> {
        self.generations.as_ref().map(|all| (all.active.number, all.active.encoder))
    }

    pub(super) fn has_tags(&self, key: Key, tags: &[Tag]) -> bool {
        self.entries.get(&key).is_some_and(|entry| tags.iter().all(|tag| entry.tags.contains(tag)))
    }

    pub(super) fn found(&self, key: Key, score: f32) -> Option<Match> {
        self.entries.get(&key).map(|&Entry { id, version, text, .. }| Match {
            id,
            version,
            text,
            score,
        })
    }
}

/// The key changes with the text and with the title, because the index has both.
pub(super) fn key_of(document: &Document) -> Key {
    let title = document.title.as_deref().unwrap_or_default();
    let name = [&document.id.0.to_be_bytes(), title.as_bytes()].concat();
    Digest::keyed_blake3(&document.text.blob.digest.0, name).prefix()
}
