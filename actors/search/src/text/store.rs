//! The postings of all tenants of a node, in one tantivy index. Every term begins with its tenant, so a search reads
//! nothing of other tenants, not even their vocabulary.

use std::collections::{BTreeSet, HashSet};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use encryption::Keyring;
pub use tantivy::TantivyError as Error;
use tantivy::columnar::Column;
use tantivy::directory::{Directory as _, META_LOCK};
use tantivy::indexer::{IndexWriterOptions, LogMergePolicy};
use tantivy::postings::{Postings as _, TermInfo};
use tantivy::query::{EnableScoring, PhraseQuery, Query as _, TermSetQuery};
use tantivy::schema::{
    FAST, Field, IndexRecordOption, STRING, Schema, TextFieldIndexing, TextOptions,
};
use tantivy::{
    DocSet as _, Index, IndexWriter, InvertedIndexReader, SegmentReader, TERMINATED, Term, doc,
};

use super::directory::EncryptedDirectory;
use super::near::Near;
use super::tokenizer::Prefixed;
use super::{Changes, FORMAT, Level, Posting};
use crate::Key;
use crate::query::Pattern;

mod cursor;
mod passages;
mod rewrite;
mod sets;

pub(super) use passages::Stored;
pub use rewrite::{OldFiles, Outdated};

const WRITER_BYTES: usize = 32 << 20;
/// More texts are deleted by one query. The writer keeps a kilobyte for each deletion, but a set is slower to build.
const SINGLE_DELETIONS_MAX: usize = 64;
/// Fields, in the order of [`schema`]. `SET` has the prefix of a unit's terms, `TEXT` the name of its text.
const TERMS: Field = Field::from_field_id(0);
const SET: Field = Field::from_field_id(1);
const TEXT: Field = Field::from_field_id(2);
const COLUMNS: [&str; 4] = ["key", "start", "end", "length"];

/// The index files of a node.
pub struct Store {
    index: Index,
    directory: EncryptedDirectory,
    /// Those of the last commit.
    segments: Mutex<Arc<[Segment]>>,
    /// Started by the first commit, and after a failed one. It stays, because dropping it stops merges.
    writer: Mutex<Option<IndexWriter>>,
}

/// A segment with its columns. A commit opens them, so that no search has to.
#[derive(Clone)]
struct Segment {
    reader: SegmentReader,
    columns: [Column<u64>; 4],
}

impl std::fmt::Debug for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("text store")
    }
}

impl Store {
    /// Opens or creates the index in a directory. Fails if it is damaged or of another format.
    pub fn open(dir: &Path, keys: Keyring) -> Result<Self, Error> {
        let directory = EncryptedDirectory::open(dir, keys)?;
        let index = Index::open_or_create(directory.clone(), schema())?;
        // Reading a damaged file could panic.
        if let Some(file) = index.validate_checksum()?.iter().next() {
            return Err(std::io::Error::other(format!("{} is damaged", file.display())).into());
        }
        index.tokenizers().register(FORMAT, Prefixed);
        let store = Self { index, directory, segments: Mutex::default(), writer: Mutex::default() };
        store.reload()?;
        Ok(store)
    }

    /// Writes the changes of some tenants.
    pub fn commit(&self, changes: &[(String, Changes)]) -> Result<(), Error> {
        self.write(|writer| {
            changes.iter().try_for_each(|(tenant, changes)| write(writer, tenant, changes))
        })
    }

    /// Removes all texts of some tenants.
    pub fn remove(&self, mut tenants: Vec<String>) -> Result<(), Error> {
        tenants
            .retain(|tenant| self.units(tenant, Level::Text).is_ok_and(|units| !units.is_empty()));
        if tenants.is_empty() {
            return Ok(());
        }
        self.write(|writer| {
            for set in tenants
                .iter()
                .flat_map(|tenant| [Level::Text, Level::Passage].map(|level| prefix(tenant, level)))
            {
                writer.delete_term(Term::from_field_text(SET, &set));
            }
            Ok(())
        })
    }

    fn write(&self, change: impl FnOnce(&IndexWriter) -> Result<(), Error>) -> Result<(), Error> {
        self.with_writer(|writer| {
            change(writer)?;
            writer.commit()?;
            self.reload()
        })
    }

    fn with_writer<T>(
        &self,
        work: impl FnOnce(&mut IndexWriter) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let mut kept = self.writer.lock().unwrap_or_else(PoisonError::into_inner);
        let mut writer = kept.take().map_or_else(|| self.start_writer(), Ok)?;
        let done = work(&mut writer)?;
        *kept = Some(writer);
        Ok(done)
    }

    /// Opens the segments that are new or have new deletions. tantivy's own reader would open all again.
    fn reload(&self) -> Result<(), Error> {
        // The lock keeps a finished merge from deleting files meanwhile.
        let _files = self.index.directory().acquire_lock(&META_LOCK)?;
        let (before, mut segments) = (self.segments(), Vec::new());
        for segment in self.index.searchable_segments()? {
            let version = (segment.id(), segment.meta().delete_opstamp());
            if let Some(open) = before
                .iter()
                .find(|open| (open.reader.segment_id(), open.reader.delete_opstamp()) == version)
            {
                segments.push(open.clone());
                continue;
            }
            let reader = SegmentReader::open(&segment)?;
            let [key, start, end, length] = COLUMNS.map(|name| reader.fast_fields().u64(name));
            segments.push(Segment { reader, columns: [key?, start?, end?, length?] });
        }
        *self.segments.lock().unwrap_or_else(PoisonError::into_inner) = segments.into();
        Ok(())
    }

    fn segments(&self) -> Arc<[Segment]> {
        Arc::clone(&self.segments.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// The tenants that have texts here, or had some since the last merge.
    pub fn tenants(&self) -> Result<BTreeSet<String>, Error> {
        let mut tenants = BTreeSet::new();
        for segment in self.segments().iter() {
            let sets = segment.reader.inverted_index(SET)?;
            let mut sets = sets.terms().stream()?;
            while let Some((set, _)) = sets.next() {
                tenants.extend(String::from_utf8_lossy(set).split('/').next().map(str::to_owned));
            }
        }
        Ok(tenants)
    }

    pub(super) fn units(&self, tenant: &str, level: Level) -> Result<Vec<Posting>, Error> {
        self.read(SET, &prefix(tenant, level), &Pattern::Word(String::new()))
    }

    pub(super) fn postings(
        &self,
        tenant: &str,
        level: Level,
        pattern: &Pattern,
    ) -> Result<Vec<Posting>, Error> {
        self.read(TERMS, &prefix(tenant, level), pattern)
    }

    /// The words of whole texts that match a pattern, also those of deleted texts.
    pub(super) fn words(&self, tenant: &str, pattern: &Pattern) -> Result<BTreeSet<String>, Error> {
        let prefix = prefix(tenant, Level::Text);
        let near = Near::of(&prefix, pattern);
        let mut found = BTreeSet::new();
        for segment in self.segments().iter() {
            let terms = segment.reader.inverted_index(TERMS)?;
            each_match(&terms, &prefix, pattern, near.as_ref(), |term, _| {
                found.insert(String::from_utf8_lossy(&term[prefix.len()..]).into_owned());
            })?;
        }
        Ok(found)
    }

    /// The texts that have two or more words in a row.
    pub(super) fn phrase(&self, tenant: &str, words: &[Pattern]) -> Result<HashSet<Key>, Error> {
        let term = |word: &Pattern| {
            Term::from_field_text(TERMS, &(prefix(tenant, Level::Text) + word.beginning()))
        };
        let query = PhraseQuery::new(words.iter().map(term).collect());
        let weight = query.weight(EnableScoring::disabled_from_schema(&self.index.schema()))?;
        let mut found = HashSet::new();
        for Segment { reader, columns: [keys, ..] } in self.segments().iter() {
            weight.for_each_no_score(reader, &mut |units| {
                found.extend(units.iter().filter_map(|&unit| keys.first(unit)));
            })?;
        }
        Ok(found)
    }

    /// One posting for each unit that has a matching term.
    fn read(&self, field: Field, prefix: &str, pattern: &Pattern) -> Result<Vec<Posting>, Error> {
        let near = Near::of(prefix, pattern);
        let mut found = Vec::new();
        for segment @ Segment { reader, columns: [.., lengths] } in self.segments().iter() {
            let (terms, mut counts) = (reader.inverted_index(field)?, Vec::new());
            for term in matches(&terms, prefix, pattern, near.as_ref())? {
                let mut postings =
                    terms.read_postings_from_terminfo(&term, IndexRecordOption::WithFreqs)?;
                while postings.doc() != TERMINATED {
                    counts.push((postings.doc(), postings.term_freq()));
                    postings.advance();
                }
            }
            counts.retain(|&(unit, _)| !reader.is_deleted(unit));
            counts.sort_unstable();
            found.extend(counts.chunk_by(|a, b| a.0 == b.0).map(|counts| Posting {
                unit: segment.passage(counts[0].0),
                count: counts.iter().map(|(_, count)| count).sum(),
                length: lengths.first(counts[0].0).unwrap_or(0) as u32,
            }));
        }
        Ok(found)
    }

    fn start_writer(&self) -> Result<IndexWriter, Error> {
        let options = IndexWriterOptions::builder()
            .memory_budget_per_thread(WRITER_BYTES)
            .num_merge_threads(1);
        let writer = self.index.writer_with_options(options.build())?;
        let mut merges = LogMergePolicy::default();
        // With the default of 10,000, small commits would rewrite the largest segment below it again and again.
        merges.set_min_layer_size(500);
        merges.set_del_docs_ratio_before_merge(0.25);
        writer.set_merge_policy(Box::new(merges));
        Ok(writer)
    }
}

/// The format is the name of the tokenizer, so tantivy refuses an index of another format.
fn schema() -> Schema {
    let terms = TextFieldIndexing::default().set_tokenizer(FORMAT).set_fieldnorms(false);
    let terms = terms.set_index_option(IndexRecordOption::WithFreqsAndPositions);
    let mut schema = Schema::builder();
    schema.add_text_field("terms", TextOptions::default().set_indexing_options(terms));
    schema.add_text_field("set", STRING);
    schema.add_text_field("text", STRING);
    for name in COLUMNS {
        schema.add_u64_field(name, FAST);
    }
    schema.build()
}

fn prefix(tenant: &str, level: Level) -> String {
    format!("{tenant}/{}", level as u8)
}

fn text_name(tenant: &str, key: Key) -> String {
    format!("{tenant}/{key:x}")
}

fn write(writer: &IndexWriter, tenant: &str, changes: &Changes) -> Result<(), Error> {
    let outdated = changes.keys().map(|&key| Term::from_field_text(TEXT, &text_name(tenant, key)));
    if changes.len() > SINGLE_DELETIONS_MAX {
        writer.delete_query(Box::new(TermSetQuery::new(outdated)))?;
    } else {
        for term in outdated {
            writer.delete_term(term);
        }
    }
    for (&key, text) in changes {
        let name = text_name(tenant, key);
        for unit in text.iter().flat_map(|text| text.0.iter()) {
            let set = prefix(tenant, unit.level);
            let mut row =
                doc!(TERMS => format!("{set} {}", unit.terms), SET => set, TEXT => name.as_str());
            let values = [key, unit.bytes.start.into(), unit.bytes.end.into(), unit.length.into()];
            for (column, value) in (TEXT.field_id() + 1..).zip(values) {
                row.add_u64(Field::from_field_id(column), value);
            }
            writer.add_document(row)?;
        }
    }
    Ok(())
}

fn matches(
    index: &InvertedIndexReader,
    prefix: &str,
    pattern: &Pattern,
    near: Option<&Near<'_>>,
) -> Result<Vec<TermInfo>, Error> {
    let mut found = Vec::new();
    each_match(index, prefix, pattern, near, |_, term| found.push(term.clone()))?;
    Ok(found)
}

fn each_match(
    index: &InvertedIndexReader,
    prefix: &str,
    pattern: &Pattern,
    near: Option<&Near<'_>>,
    mut visit: impl FnMut(&[u8], &TermInfo),
) -> Result<(), Error> {
    let first = [prefix, pattern.beginning()].concat().into_bytes();
    if let Some(near) = near {
        let mut terms = index.terms().search(near).into_stream()?;
        while terms.advance() {
            visit(terms.key(), terms.value());
        }
    } else if pattern.word().is_none() {
        // No UTF-8 has the byte 0xFF.
        let end = [&first[..], &[0xFF]].concat();
        let mut terms = index.terms().range().ge(first).lt(end).into_stream()?;
        while terms.advance() {
            visit(terms.key(), terms.value());
        }
    } else if let Some(term) = index.terms().get(&first)? {
        visit(&first, &term);
    }
    Ok(())
}
