//! The postings of all tenants of a node, in one tantivy index. Every term begins with a hash of its tenant, so a
//! search reads nothing of other tenants, not even their vocabulary.

use std::collections::{BTreeSet, HashSet};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use encryption::Keyring;
pub use tantivy::TantivyError as Error;
use tantivy::columnar::Column;
use tantivy::directory::{Directory as _, META_LOCK};
use tantivy::indexer::{IndexWriterOptions, LogMergePolicy, UserOperation};
use tantivy::postings::{Postings as _, TermInfo};
use tantivy::query::{EnableScoring, PhraseQuery, Query as _, TermSetQuery};
use tantivy::schema::{
    FAST, Field, IndexRecordOption, STORED, STRING, Schema, TextFieldIndexing, TextOptions,
};
use tantivy::store::StoreReader;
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
mod window;

pub(super) use passages::Stored;
pub use rewrite::{OldFiles, Outdated};

const WRITER_BYTES: usize = 32 << 20;
/// More texts are deleted by one query. The writer keeps a kilobyte for each deletion, but a set is slower to build.
const SINGLE_DELETIONS_MAX: usize = 64;
/// Units that the writer's thread gets at a time.
const BATCH_UNITS: usize = 128;
/// A longer unit ends its batch, because the writer checks its memory between batches.
const BATCHED_BYTES_MAX: usize = 8 << 10;
/// Characters of a [`prefix`], with six bits each. Two of a million tenants share one with a chance of 3 in 10^14.
const PREFIX_CHARS: usize = 14;
/// Fields, in the order of [`schema`]. `TERMS` has the words of texts with their positions, and `STEMS` the terms of
/// passages without. `SET` has the tenant and the level of a unit, `TEXT` the name of its text.
const TERMS: Field = Field::from_field_id(0);
const SET: Field = Field::from_field_id(1);
const TEXT: Field = Field::from_field_id(2);
const STEMS: Field = Field::from_field_id(3);
const COLUMNS: [&str; 4] = ["key", "start", "end", "length"];
const EXCERPT: Field = Field::from_field_id(8);

/// The index files of a node.
pub struct Store {
    index: Index,
    directory: EncryptedDirectory,
    /// Those of the last commit.
    segments: Mutex<Arc<[Segment]>>,
    /// Started by the first commit, and after a failed one. It stays, because dropping it stops merges.
    writer: Mutex<Option<IndexWriter>>,
    /// The tenants whose recent texts the segments may have too: from a commit until their index has heard of it.
    unconfirmed: Mutex<HashSet<String>>,
}

/// A segment with its columns. A commit opens them, so that no search has to.
#[derive(Clone)]
struct Segment {
    reader: SegmentReader,
    columns: [Column<u64>; 4],
    stems: Arc<InvertedIndexReader>,
    excerpts: Arc<StoreReader>,
    /// The unpacked column of lengths. Only that of a passage is sure to fit.
    lengths: Arc<[u16]>,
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
        let store = Self {
            index,
            directory,
            segments: Mutex::default(),
            writer: Mutex::default(),
            unconfirmed: Mutex::default(),
        };
        store.reload()?;
        Ok(store)
    }

    /// Writes the changes of some tenants.
    pub fn commit(&self, changes: &[(String, Changes)]) -> Result<(), Error> {
        self.with_writer(|writer| {
            for (tenant, changes) in changes {
                write(writer, tenant, changes, self.is_unconfirmed(tenant))?;
            }
            // A commit that fails may have taken effect.
            let committed = writer.commit();
            let opened = committed.and_then(|_| self.open_segments());
            self.unconfirmed().extend(changes.iter().map(|(tenant, _)| tenant.clone()));
            opened.map(|segments| self.publish(segments))
        })
    }

    pub(super) fn confirm(&self, tenant: &str) {
        self.unconfirmed().remove(tenant);
    }

    pub(super) fn is_unconfirmed(&self, tenant: &str) -> bool {
        self.unconfirmed().contains(tenant)
    }

    fn unconfirmed(&self) -> MutexGuard<'_, HashSet<String>> {
        self.unconfirmed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Removes all texts of some tenants.
    pub fn remove(&self, mut tenants: Vec<String>) -> Result<(), Error> {
        tenants
            .retain(|tenant| self.units(tenant, Level::Text).is_ok_and(|units| !units.is_empty()));
        if tenants.is_empty() {
            return Ok(());
        }
        self.with_writer(|writer| {
            for set in tenants.iter().flat_map(|tenant| {
                [Level::Text, Level::Passage].map(|level| set_name(tenant, level))
            }) {
                writer.delete_term(Term::from_field_text(SET, &set));
            }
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

    fn reload(&self) -> Result<(), Error> {
        self.open_segments().map(|segments| self.publish(segments))
    }

    /// Opens the segments that are new or have new deletions. tantivy's own reader would open all again.
    fn open_segments(&self) -> Result<Vec<Segment>, Error> {
        // The lock keeps a finished merge from deleting files meanwhile.
        let _files = self.index.directory().acquire_lock(&META_LOCK)?;
        let (before, mut segments) = (self.segments(), Vec::new());
        for segment in self.index.searchable_segments()? {
            let deletions = segment.meta().delete_opstamp();
            segments.push(match before.iter().find(|it| it.reader.segment_id() == segment.id()) {
                Some(open) if open.reader.delete_opstamp() == deletions => open.clone(),
                Some(open) => Segment { reader: SegmentReader::open(&segment)?, ..open.clone() },
                None => Segment::open(SegmentReader::open(&segment)?)?,
            });
        }
        Ok(segments)
    }

    fn publish(&self, segments: Vec<Segment>) {
        let mut current = self.segments.lock().unwrap_or_else(PoisonError::into_inner);
        let replaced = std::mem::replace(&mut *current, segments.into());
        // Searches must not wait while the system frees the files of merged segments.
        drop(current);
        drop(replaced);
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
        self.read(SET, &set_name(tenant, level), &Pattern::Word(String::new()))
    }

    pub(super) fn postings(&self, tenant: &str, pattern: &Pattern) -> Result<Vec<Posting>, Error> {
        self.read(TERMS, &prefix(tenant), pattern)
    }

    /// The words of whole texts that match a pattern, also those of deleted texts.
    pub(super) fn words(&self, tenant: &str, pattern: &Pattern) -> Result<BTreeSet<String>, Error> {
        let prefix = prefix(tenant);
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
        let term =
            |word: &Pattern| Term::from_field_text(TERMS, &(prefix(tenant) + word.beginning()));
        let query = PhraseQuery::new(words.iter().map(term).collect());
        let weight = query.weight(EnableScoring::disabled_from_schema(&self.index.schema()))?;
        let mut found = HashSet::new();
        for Segment { reader, columns: [keys, ..], .. } in self.segments().iter() {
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
        for segment @ Segment { reader, columns: [.., lengths], .. } in self.segments().iter() {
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

impl Segment {
    fn open(reader: SegmentReader) -> Result<Self, Error> {
        let [key, start, end, length] = COLUMNS.map(|name| reader.fast_fields().u64(name));
        let length = length?;
        let lengths =
            (0..reader.max_doc()).map(|unit| length.first(unit).unwrap_or(0) as u16).collect();
        let stems = reader.inverted_index(STEMS)?;
        // The directory has a cache of blocks.
        let excerpts = Arc::new(reader.get_store_reader(0)?);
        Ok(Self { reader, columns: [key?, start?, end?, length], stems, excerpts, lengths })
    }
}

/// The format is the name of the tokenizer, so tantivy refuses an index of another format.
fn schema() -> Schema {
    let terms = TextFieldIndexing::default().set_tokenizer(FORMAT).set_fieldnorms(false);
    let stems = terms.clone().set_index_option(IndexRecordOption::WithFreqs);
    let terms = terms.set_index_option(IndexRecordOption::WithFreqsAndPositions);
    let mut schema = Schema::builder();
    schema.add_text_field("terms", TextOptions::default().set_indexing_options(terms));
    schema.add_text_field("set", STRING);
    schema.add_text_field("text", STRING);
    schema.add_text_field("stems", TextOptions::default().set_indexing_options(stems));
    for name in COLUMNS {
        schema.add_u64_field(name, FAST);
    }
    schema.add_bytes_field("excerpt", STORED);
    schema.build()
}

/// The beginning of a tenant's terms. It is shorter than the name, because it is hashed and compared with each word.
fn prefix(tenant: &str) -> String {
    let hash = blake3::hash(tenant.as_bytes());
    hash.as_bytes()[..PREFIX_CHARS].iter().map(|byte| char::from(b'!' + byte % 64)).collect()
}

fn set_name(tenant: &str, level: Level) -> String {
    format!("{tenant}/{}", level as u8)
}

fn text_name(prefix: &str, key: Key) -> String {
    format!("{prefix}{key:x}")
}

/// A deletion makes the commit open and search every segment, so a new text has none unless it may be repeated.
fn write(
    writer: &IndexWriter,
    tenant: &str,
    changes: &Changes,
    may_repeat: bool,
) -> Result<(), Error> {
    let prefix = &prefix(tenant);
    let outdated =
        changes.iter().filter(|(_, text)| may_repeat || !text.as_ref().is_some_and(|it| it.is_new));
    let outdated = Vec::from_iter(
        outdated.map(|(&key, _)| Term::from_field_text(TEXT, &text_name(prefix, key))),
    );
    if outdated.len() > SINGLE_DELETIONS_MAX {
        writer.delete_query(Box::new(TermSetQuery::new(outdated)))?;
    } else {
        for term in outdated {
            writer.delete_term(term);
        }
    }
    let mut batch = Vec::new();
    // Units of one level lie together, so that the gaps in their postings are small.
    for (level, field) in [(Level::Passage, STEMS), (Level::Text, TERMS)] {
        let set = set_name(tenant, level);
        for (&key, text) in changes {
            let name = text_name(prefix, key);
            let units = text.iter().flat_map(|text| text.units.iter());
            for unit in units.filter(|unit| unit.level == level) {
                let terms = [prefix, " ", &unit.terms].concat();
                let mut row = doc!(field => terms, SET => set.as_str(), TEXT => name.as_str());
                let values =
                    [key, unit.bytes.start.into(), unit.bytes.end.into(), unit.length.into()];
                for (column, value) in (STEMS.field_id() + 1..).zip(values) {
                    row.add_u64(Field::from_field_id(column), value);
                }
                if let Some(excerpt) = &unit.excerpt {
                    row.add_bytes(EXCERPT, excerpt);
                }
                batch.push(UserOperation::Add(row));
                if batch.len() == BATCH_UNITS || unit.terms.len() > BATCHED_BYTES_MAX {
                    writer.run(std::mem::take(&mut batch))?;
                }
            }
        }
    }
    writer.run(batch).map(drop)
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
