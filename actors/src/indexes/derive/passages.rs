//! Reads the passages of a pending document, and the results that are known for them. Those of unchanged passages come
//! from earlier versions.

use std::collections::{HashMap, HashSet};
use std::ops::Range;

use protocol::Digest;
use protocol::documents::search::{Vectors, passages_digest};
use protocol::documents::{Document, JudgedPassages, Verdicts};
use protocol::id::DocumentId;
use protocol::jobs::Blob;
use raft::Group;
use search::Key;
use search::passages::passages_along;
use structure::Structure;
use tokio::task::spawn_blocking;

use crate::indexes::corpus::{Corpus, Target, key_of};
use crate::indexes::vector_file::{self, Row, TITLE};
use crate::indexes::{IndexError, Indexes, stored_blocks, unless_lost};

/// The vectors of a document are one blob. Passages beyond this size are found by their words only.
const FILE_BYTES_MAX: usize = 30 << 20;

/// Results by the hashes of their passages.
type Results = HashMap<u64, Vec<i8>>;

/// A document that lacks results, and those that earlier turns have computed and not stored.
pub(super) struct Pending {
    pub(super) document: DocumentId,
    pub(super) content: Key,
    pub(super) text: Blob,
    pub(super) blocks: Option<Blob>,
    pub(super) unstored: Results,
}

/// A passage or the title.
#[derive(Clone)]
pub(super) struct Part {
    hash: u64,
    bytes: Range<u32>,
}

impl Part {
    pub(super) fn is_title(&self) -> bool {
        self.bytes == TITLE
    }
}

/// A pending document during a turn.
pub(super) struct Passages {
    pub(super) pending: Pending,
    /// The results that the record of this text has.
    pub(super) stored_count: usize,
    stored: Results,
    text: String,
    title: String,
    parts: Vec<Part>,
}

impl Indexes {
    /// `None` if the text is lost.
    pub(super) async fn read_passages(
        &self,
        group: &Group,
        corpus: &Corpus,
        target: Target,
        mut pending: Pending,
    ) -> Result<Option<Passages>, IndexError> {
        let Pending { document, content, text: blob, .. } = pending;
        let Some(text) = unless_lost(self.blobs.of(corpus.tenant).text(blob).await)? else {
            self.change(corpus, 0, move |state| state.lose_text(document, blob)).await?;
            return Ok(None);
        };
        let (stored, stored_count) = self.stored_results(group, corpus, target, &pending).await?;
        pending.unstored.retain(|hash, _| !stored.contains_key(hash));
        let blocks = stored_blocks(&self.blobs.of(corpus.tenant), pending.blocks).await?;
        let (mut parts, text) = spawn_blocking(move || {
            let structure = blocks.and_then(|stored| Structure::decode(&stored, &text));
            let part = |bytes: Range<usize>| Part {
                hash: Digest::blake3(&text[bytes.clone()]).prefix(),
                bytes: bytes.start as u32..bytes.end as u32,
            };
            (Vec::from_iter(passages_along(&text, structure.as_ref()).into_iter().map(part)), text)
        })
        .await?;
        let mut title = String::new();
        if let Target::Verdicts(_) = target {
            // A newer record has another key, so the results of this turn are not stored.
            let record = corpus.record::<Document>(group, &Document::record(document))?;
            title = record
                .filter(|it| key_of(it) == content)
                .and_then(|it| it.title)
                .unwrap_or_default();
            let hash = !Digest::blake3(&title).prefix();
            parts.splice(..0, (!title.is_empty()).then_some(Part { hash, bytes: TITLE }));
        }
        Ok(Some(Passages { pending, stored_count, stored, text, title, parts }))
    }

    /// The stored results of the target's model, and how many of them are in the record that the target would write.
    async fn stored_results(
        &self,
        group: &Group,
        corpus: &Corpus,
        target: Target,
        pending: &Pending,
    ) -> Result<(Results, usize), IndexError> {
        let (mut results, mut files) = (Results::new(), Vec::new());
        match target {
            Target::Vectors((number, encoder)) => {
                for generation in [0, 1] {
                    let record = corpus
                        .record::<Vectors>(group, &Vectors::record(pending.document, generation))?;
                    let is_own = |it: &Vectors| {
                        it.generation == number
                            && it.text == passages_digest(pending.text, pending.blocks)
                    };
                    files.extend(
                        record.filter(|it| it.encoder == encoder).map(|it| (it.blob, is_own(&it))),
                    );
                }
            }
            Target::Verdicts(detector) => {
                let record =
                    corpus.record::<Verdicts>(group, &Verdicts::record(pending.document))?;
                match record
                    .filter(|it| it.detector == detector.hash)
                    .map(|it| (it.passages, it.content))
                {
                    Some((JudgedPassages::Blob(blob), content)) => {
                        files.push((blob, content == pending.content))
                    }
                    Some((JudgedPassages::List(all), _)) => {
                        results.extend(all.into_iter().map(|(hash, it)| (hash, vec![it.into()])))
                    }
                    None => {}
                }
            }
        }
        let mut own_count = 0;
        for (blob, is_own) in files {
            let Some(file) = unless_lost(self.blobs.of(corpus.tenant).get(blob).await)? else {
                continue;
            };
            let rows = vector_file::rows(&file).inspect(|_| own_count += usize::from(is_own));
            results.extend(rows.map(|row| (row.hash, row.vector)));
        }
        Ok((results, own_count))
    }
}

impl Passages {
    /// The parts without a result, each text once.
    pub(super) fn missing(&self) -> impl Iterator<Item = Part> {
        let mut seen = HashSet::new();
        self.parts[..self.kept()]
            .iter()
            .filter(move |part| self.result(part).is_none() && seen.insert(part.hash))
            .cloned()
    }

    pub(super) fn text_of(&self, part: &Part) -> &str {
        if part.is_title() {
            &self.title
        } else {
            &self.text[part.bytes.start as usize..part.bytes.end as usize]
        }
    }

    pub(super) fn add(&mut self, part: &Part, result: Vec<i8>) {
        self.pending.unstored.insert(part.hash, result);
    }

    /// The known results in the order of the text, and whether they are all.
    pub(super) fn rows(&self) -> (Vec<Row>, bool) {
        let row = |part: &Part| {
            Some(Row {
                hash: part.hash,
                bytes: part.bytes.clone(),
                vector: self.result(part)?.clone(),
            })
        };
        let rows = Vec::from_iter(self.parts[..self.kept()].iter().filter_map(row));
        let is_complete = rows.len() == self.kept();
        (rows, is_complete)
    }

    fn result(&self, part: &Part) -> Option<&Vec<i8>> {
        self.stored.get(&part.hash).or_else(|| self.pending.unstored.get(&part.hash))
    }

    /// The number of parts whose results fit into a file.
    fn kept(&self) -> usize {
        let longest =
            self.stored.values().chain(self.pending.unstored.values()).map(Vec::len).max();
        self.parts.len().min(FILE_BYTES_MAX / vector_file::row_bytes(longest.unwrap_or(0)))
    }
}
