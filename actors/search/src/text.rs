//! The full-text index of one tenant: texts in the node's [`Store`], and recent ones that are searched directly.
//!
//! Invariant: a score depends only on the tenant's current texts. BM25 is computed here from the postings of these
//! texts, because tantivy's statistics also count deleted texts and other tenants.

use std::cell::LazyCell;
use std::collections::{BTreeSet, HashMap};
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use rustc_hash::FxHashMap;
use structure::Structure;

use crate::answer::Source;
use crate::languages::{Language, MARK};
use crate::outline::Cursor;
use crate::passages::passages_along;
use crate::query::{Pattern, Query};
use crate::words::{fold, push_stem, stems, words};
use crate::{IsLate, Key, Keys, Passage};

mod bm25;
mod counts;
mod directory;
mod hidden;
mod near;
mod scores;
mod sets;
mod spelling;
mod store;
mod tokenizer;
mod visible;

use counts::Counts;
pub use hidden::Hidden;
pub(crate) use scores::{Scored, Scores};
pub use sets::Sets;
pub use spelling::{Spelled, Tolerance};
pub use store::{Error, OldFiles, Outdated, Store};
pub use visible::Visible;

/// Version of the terms and files. An index of another version is deleted and built again.
const FORMAT: &str = "7";
/// Stems of its title and labels that a passage gets, and the longest of them.
const LABEL_STEMS_MAX: usize = 32;
const LABEL_STEM_BYTES_MAX: usize = 40;

/// The granularity of an index entry. Each text is indexed at both levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Level {
    /// The words of the whole text, for queries.
    Text,
    /// The stems of each passage, for questions.
    Passage,
}

/// A text or one of its passages.
#[derive(Debug)]
struct Unit {
    level: Level,
    bytes: Range<u32>,
    /// Each term is followed by a space.
    terms: String,
    /// The terms of its language do not count, because each repeats a word.
    length: u32,
    language: Language,
    /// Those of a passage, from its first search on.
    counts: OnceLock<Counts>,
    /// See [`Analysed::set_excerpts`].
    excerpt: Option<Box<[u8]>>,
}

/// The occurrences of a term in a unit.
#[derive(Clone, Copy, Debug)]
struct Posting {
    unit: Passage,
    count: u32,
    /// Number of all terms of the unit.
    length: u32,
}

/// A text that is ready to be indexed.
#[derive(Clone, Debug)]
pub struct Analysed {
    units: Arc<[Unit]>,
    /// Its index had no text under its key, so its first commit has nothing to delete.
    is_new: bool,
}

impl Analysed {
    /// A passage is also found by the title and by the lines that it stands under.
    #[must_use]
    pub fn new(title: &str, text: &str) -> Self {
        Self::along(title, text, None)
    }

    /// The same for a text that may have blocks from a file.
    #[must_use]
    pub fn along(title: &str, text: &str, structure: Option<&Structure>) -> Self {
        let mut cursor = Cursor::along(text, structure);
        let of_text = LazyCell::new(|| Language::of(text));
        let mut language = None;
        let mut units = Vec::new();
        let mut whole = Unit::whole("");
        whole.terms.reserve(text.len() + 1);
        // The bytes whose words `whole` has.
        let mut read = 0;
        for bytes in passages_along(text, structure) {
            let source =
                Source { title, outline: cursor.at(bytes.start), text: &text[bytes.clone()] };
            // A passage that may be cut within a word has other words than the whole text.
            let shares_words =
                read <= bytes.start && is_gap(text, bytes.start) && is_gap(text, bytes.end);
            if shares_words {
                whole.push_words(&text[read..bytes.start]);
                read = bytes.end;
            }
            let mut unit = Unit::passage(bytes, &source, shares_words.then_some(&mut whole));
            let own = if source.text == text { None } else { Language::of(source.text) };
            language = own.or(language).or_else(|| *of_text);
            if let Some(language) = language.filter(|it| !it.is_english()) {
                unit.add_terms_of(language, &source);
            }
            units.push(unit);
        }
        whole.push_words(&text[read..]);
        units.push(whole);
        Self::of(units)
    }

    /// Gives the passages of a new text, in their order, some bytes that [`TextIndex::excerpt`] returns.
    pub fn set_excerpts<E>(
        &mut self,
        mut excerpt: impl FnMut(Range<usize>) -> Result<Vec<u8>, E>,
    ) -> Result<(), E> {
        let units = Arc::get_mut(&mut self.units).into_iter().flatten();
        for unit in units.filter(|unit| unit.level == Level::Passage) {
            let bytes = unit.bytes.start as usize..unit.bytes.end as usize;
            unit.excerpt = Some(excerpt(bytes)?.into());
        }
        Ok(())
    }

    /// A set of terms without spaces, for [`TextIndex::sets_with`].
    #[must_use]
    pub fn of_terms(terms: &BTreeSet<String>) -> Self {
        Self::of(vec![Unit::new(Level::Text, 0..0, terms.iter())])
    }

    /// A text for [`TextIndex::find`] only.
    pub(crate) fn without_passages(text: &str) -> Self {
        Self::of(vec![Unit::whole(text)])
    }

    fn of(units: Vec<Unit>) -> Self {
        Self { units: units.into(), is_new: false }
    }
}

/// Whether a position is beside white space or at an end of the text.
fn is_gap(text: &str, at: usize) -> bool {
    let neighbours = [text[..at].chars().next_back(), text[at..].chars().next()];
    neighbours.into_iter().any(|sign| sign.is_none_or(char::is_whitespace))
}

impl Unit {
    fn whole(text: &str) -> Self {
        Self::new(Level::Text, 0..0, words(text).map(|word| fold(&text[word])))
    }

    fn new(level: Level, bytes: Range<usize>, found: impl Iterator<Item: AsRef<str>>) -> Self {
        let (mut terms, mut length) = (String::new(), 0);
        for term in found {
            terms.extend([term.as_ref(), " "]);
            length += 1;
        }
        let bytes = bytes.start as u32..bytes.end as u32;
        Self {
            level,
            bytes,
            terms,
            length,
            language: Language::default(),
            counts: OnceLock::new(),
            excerpt: None,
        }
    }

    /// Also adds the words of the passage to `whole`, so that a text is split and folded once.
    fn passage(bytes: Range<usize>, source: &Source<'_>, mut whole: Option<&mut Self>) -> Self {
        let labels = source.labels().flat_map(stems).take(LABEL_STEMS_MAX);
        let labels = labels.filter(|stem| stem.len() <= LABEL_STEM_BYTES_MAX);
        let mut unit = Self::new(Level::Passage, bytes, labels);
        unit.terms.reserve(source.text.len() + 1);
        for word in words(source.text).map(|word| fold(&source.text[word])) {
            if push_stem(&word, &mut unit.terms) {
                unit.end_term();
            }
            if let Some(whole) = &mut whole {
                whole.terms.push_str(&word);
                whole.end_term();
            }
        }
        unit
    }

    fn push_words(&mut self, text: &str) {
        for word in words(text) {
            self.terms.push_str(&fold(&text[word]));
            self.end_term();
        }
    }

    fn end_term(&mut self) {
        self.terms.push(' ');
        self.length += 1;
    }

    /// Its terms that match a pattern.
    fn matches(&self, pattern: &Pattern) -> impl Iterator<Item = &str> {
        let terms = if self.terms.contains(pattern.beginning()) { &*self.terms } else { "" };
        // A search for a character would call `memchr`, which is slower for short terms.
        terms.split_terminator([' ']).filter(move |term| pattern.matches(term))
    }

    /// The count of the most frequent term of a passage that matches a pattern.
    fn most(&self, pattern: &Pattern) -> u32 {
        let count =
            |term| self.counts.get_or_init(|| Counts::of(&self.terms)).get(&self.terms, term);
        match pattern.word() {
            Some(term) if term.starts_with(MARK) && self.language.is_english() => 0,
            Some(term) => count(term),
            None => self.matches(pattern).map(count).max().unwrap_or(0),
        }
    }

    fn add_terms_of<'a>(&mut self, language: Language, source: &Source<'a>) {
        let terms = |text: &'a str| words(text).filter_map(move |word| language.term(&text[word]));
        let labels = source.labels().flat_map(terms).take(LABEL_STEMS_MAX);
        for term in labels.chain(terms(source.text)).chain([language.mark()]) {
            self.terms.extend([&term, " "]);
        }
        self.language = language;
    }
}

/// Number of units and of their terms.
#[derive(Clone, Copy, Debug, Default)]
struct Size {
    units: u64,
    terms: u64,
}

/// Changes that the store lacks: new texts, and `None` for deleted ones.
pub type Changes = HashMap<Key, Option<Analysed>>;

/// The texts of one tenant.
#[derive(Debug)]
pub struct TextIndex {
    store: Arc<Store>,
    tenant: String,
    /// The size of each current text, by level.
    sizes: FxHashMap<Key, [Size; 2]>,
    total: [Size; 2],
    recent: Changes,
    /// The recent keys that have had another text, which the store may have.
    replaced: Keys,
    /// Those in which it has or had passages, apart from English.
    languages: BTreeSet<Language>,
}

impl TextIndex {
    /// Opens the texts that the store has of a tenant. Its name has neither spaces nor slashes.
    pub fn open(store: Arc<Store>, tenant: String) -> Result<Self, Error> {
        let (sizes, total, recent, replaced) = Default::default();
        let nothing = Hidden::default();
        let stored = store::Stored::new(&store, &tenant, &nothing);
        let mut languages = BTreeSet::new();
        for language in Language::others() {
            languages
                .extend(stored.has_any(&[Pattern::Word(language.mark())])?.then_some(language));
        }
        let mut index = Self { store, tenant, sizes, total, recent, replaced, languages };
        for level in [Level::Text, Level::Passage] {
            for Posting { unit, length, .. } in index.store.units(&index.tenant, level)? {
                index.count(unit.key, level, length);
            }
        }
        Ok(index)
    }

    /// The name of these texts in the store.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.tenant
    }

    pub fn keys(&self) -> impl Iterator<Item = Key> {
        self.sizes.keys().copied()
    }

    #[must_use]
    pub fn contains(&self, key: Key) -> bool {
        self.sizes.contains_key(&key)
    }

    #[must_use]
    pub fn passages(&self) -> u64 {
        self.total[Level::Passage as usize].units
    }

    /// The number of the passages of one text.
    #[must_use]
    pub fn passages_of(&self, key: Key) -> u64 {
        self.sizes.get(&key).map_or(0, |sizes| sizes[Level::Passage as usize].units)
    }

    pub fn insert(&mut self, key: Key, text: Analysed) {
        self.remove(key);
        for unit in text.units.iter() {
            self.count(key, unit.level, unit.length);
            self.languages.extend(Some(unit.language).filter(|it| !it.is_english()));
        }
        self.recent.insert(key, Some(Analysed { is_new: !self.replaced.contains(&key), ..text }));
    }

    pub fn remove(&mut self, key: Key) {
        let Some(sizes) = self.sizes.remove(&key) else { return };
        for (total, size) in self.total.iter_mut().zip(sizes) {
            total.units -= size.units;
            total.terms -= size.terms;
        }
        self.recent.insert(key, None);
        self.replaced.insert(key);
    }

    /// The excerpt of a passage, if it has one.
    pub fn excerpt(&self, passage: Passage) -> Result<Option<Vec<u8>>, Error> {
        let Some(recent) = self.recent.get(&passage.key) else {
            return self.store.excerpt(&self.tenant, passage);
        };
        let mut units = recent.iter().flat_map(|text| text.units.iter());
        let unit = units.find(|unit| unit.bytes == (passage.start..passage.end));
        Ok(unit.and_then(|unit| unit.excerpt.as_deref()).map(Vec::from))
    }

    /// The changes to pass to [`Store::commit`].
    #[must_use]
    pub fn uncommitted(&self) -> &Changes {
        &self.recent
    }

    /// Forgets changes that the store has now. Later changes of the same keys stay.
    pub fn committed(&mut self, changes: &Changes) {
        let identity = |text: &Option<Analysed>| text.as_ref().map(|text| text.units.as_ptr());
        self.recent.retain(|key, text| changes.get(key).map(identity) != Some(identity(text)));
        self.recent.shrink_to_fit();
        self.replaced.retain(|key| self.recent.contains_key(key));
        self.replaced.shrink_to_fit();
        self.store.confirm(&self.tenant);
    }

    /// Writes the changes of this index alone.
    pub fn commit(&mut self) -> Result<(), Error> {
        if !self.recent.is_empty() {
            let changes = self.recent.clone();
            self.store.commit(&[(self.tenant.clone(), changes.clone())])?;
            self.committed(&changes);
        }
        Ok(())
    }

    /// The index as if it had none of some texts.
    #[must_use]
    pub fn without<'a>(&'a self, hidden: &'a Hidden) -> Visible<'a> {
        Visible::new(self, hidden)
    }

    /// [`Visible::find`] in all texts.
    pub fn find(
        &self,
        query: &Query,
        is_late: IsLate<'_>,
    ) -> Result<Option<Vec<(Key, f32)>>, Error> {
        self.without(&Hidden::default()).find(query, is_late)
    }

    fn count(&mut self, key: Key, level: Level, length: u32) {
        for sizes in [self.sizes.entry(key).or_default(), &mut self.total] {
            sizes[level as usize].units += 1;
            sizes[level as usize].terms += u64::from(length);
        }
    }

    /// Those of whole texts.
    fn postings(&self, pattern: &Pattern) -> Result<Vec<Posting>, Error> {
        let mut postings = self.store.postings(&self.tenant, pattern)?;
        postings.retain(|posting| !self.recent.contains_key(&posting.unit.key));
        postings.extend(self.recent_postings(pattern));
        postings.sort_unstable_by_key(|posting| posting.unit);
        Ok(postings)
    }

    fn recent_postings(&self, pattern: &Pattern) -> Vec<Posting> {
        let mut postings = Vec::new();
        for (&key, text) in &self.recent {
            let units = text.iter().flat_map(|text| text.units.iter());
            for own @ Unit { bytes, length, .. } in units.filter(|unit| unit.level == Level::Text) {
                let count = own.matches(pattern).count() as u32;
                let unit = Passage { key, start: bytes.start, end: bytes.end };
                postings.extend((count > 0).then_some(Posting { unit, count, length: *length }));
            }
        }
        postings
    }
}
