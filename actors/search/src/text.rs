//! The full-text index of one tenant: texts in the node's [`Store`], and recent ones that are searched directly.
//!
//! Invariant: a score depends only on the tenant's current texts. BM25 is computed here from the postings of these
//! texts, because tantivy's statistics also count deleted texts and other tenants.

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;

use crate::answer::Source;
use crate::outline::Cursor;
use crate::passages::passages;
use crate::query::{Pattern, Phrase, Query};
use crate::words::{fold, stems, words};
use crate::{IsLate, Key, Passage};

mod near;
mod store;
mod tokenizer;

pub use store::{Error, Store};

/// Version of the terms and files. An index of another version is deleted and built again.
const FORMAT: &str = "4";
/// Stems of its title and labels that a passage gets, and the longest of them.
const LABEL_STEMS_MAX: usize = 32;
const LABEL_STEM_BYTES_MAX: usize = 40;
const BM25_K1: f32 = 1.2;
const BM25_B: f32 = 0.75;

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
    length: u32,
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
pub struct Analysed(Arc<[Unit]>);

impl Analysed {
    /// A passage is also found by the title and by the lines that it stands under.
    #[must_use]
    pub fn new(title: &str, text: &str) -> Self {
        let mut cursor = Cursor::new(text);
        let part = |bytes: Range<usize>| {
            let source =
                Source { title, outline: cursor.at(bytes.start), text: &text[bytes.clone()] };
            let labels = source.labels().flat_map(stems).take(LABEL_STEMS_MAX);
            let labels = labels.filter(|stem| stem.len() <= LABEL_STEM_BYTES_MAX);
            Unit::new(Level::Passage, bytes, labels.chain(stems(source.text)))
        };
        Self(passages(text).into_iter().map(part).chain([Unit::whole(text)]).collect())
    }

    /// A set of terms without spaces, for [`TextIndex::with_all`].
    #[must_use]
    pub fn of_terms(terms: impl Iterator<Item = String>) -> Self {
        Self([Unit::new(Level::Text, 0..0, terms)].into())
    }

    /// A text for [`TextIndex::find`] only.
    pub(crate) fn without_passages(text: &str) -> Self {
        Self([Unit::whole(text)].into())
    }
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
        Self { level, bytes: bytes.start as u32..bytes.end as u32, terms, length }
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

/// The passages that have a stem of a question.
#[derive(Debug, Default, PartialEq)]
pub struct Ranking {
    pub scores: HashMap<Passage, f32>,
    /// The inverse document frequency of each stem.
    pub weights: Vec<f32>,
}

/// The texts of one tenant.
#[derive(Debug)]
pub struct TextIndex {
    store: Arc<Store>,
    tenant: String,
    /// The size of each current text, by level.
    sizes: HashMap<Key, [Size; 2]>,
    total: [Size; 2],
    recent: Changes,
}

impl TextIndex {
    /// Opens the texts that the store has of a tenant. Its name has neither spaces nor slashes.
    pub fn open(store: Arc<Store>, tenant: String) -> Result<Self, Error> {
        let (sizes, total, recent) = Default::default();
        let mut index = Self { store, tenant, sizes, total, recent };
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

    pub fn insert(&mut self, key: Key, text: Analysed) {
        self.remove(key);
        for unit in text.0.iter() {
            self.count(key, unit.level, unit.length);
        }
        self.recent.insert(key, Some(text));
    }

    pub fn remove(&mut self, key: Key) {
        let Some(sizes) = self.sizes.remove(&key) else { return };
        for (total, size) in self.total.iter_mut().zip(sizes) {
            total.units -= size.units;
            total.terms -= size.terms;
        }
        self.recent.insert(key, None);
    }

    /// The changes to pass to [`Store::commit`].
    #[must_use]
    pub fn uncommitted(&self) -> &Changes {
        &self.recent
    }

    /// Forgets changes that the store has now. Later changes of the same keys stay.
    pub fn committed(&mut self, changes: &Changes) {
        let identity = |text: &Option<Analysed>| text.as_ref().map(|text| text.0.as_ptr());
        self.recent.retain(|key, text| changes.get(key).map(identity) != Some(identity(text)));
        self.recent.shrink_to_fit();
    }

    /// Writes the changes of this index alone.
    pub fn commit(&mut self) -> Result<(), Error> {
        if !self.recent.is_empty() {
            self.store.commit(&[(self.tenant.clone(), self.recent.clone())])?;
            self.recent.clear();
        }
        Ok(())
    }

    /// The texts that have the words of a query, with their scores. Some may lack a phrase, which
    /// [`Query::occurrences`] shows.
    pub fn find(
        &self,
        query: &Query,
        is_late: IsLate<'_>,
    ) -> Result<Option<Vec<(Key, f32)>>, Error> {
        let mut found = None;
        for choice in query.choices() {
            let Some(any) = self.find_any(choice, is_late)? else { return Ok(None) };
            found = Some(in_both(found, any));
        }
        let mut found = found.unwrap_or_default();
        // Only the text shows whether it has a longer phrase.
        for phrase in query.excluded().filter(|phrase| phrase.patterns.len() == 1) {
            let Some(having) = self.with_words(phrase, is_late)? else { return Ok(None) };
            found.retain(|(unit, _)| having.binary_search_by_key(unit, |&(unit, _)| unit).is_err());
        }
        Ok(Some(found.into_iter().map(|(unit, score)| (unit.key, score)).collect()))
    }

    /// The texts that may have one of some phrases, sorted. A score counts the words in any order, because it must not
    /// depend on whether the store knows their positions yet.
    fn find_any(
        &self,
        phrases: &[Phrase],
        is_late: IsLate<'_>,
    ) -> Result<Option<Vec<(Passage, f32)>>, Error> {
        let mut all = Vec::new();
        let mut possible = Vec::new();
        for phrase in phrases {
            let Some(mut found) = self.with_words(phrase, is_late)? else { return Ok(None) };
            all.extend_from_slice(&found);
            for words in phrase.patterns.split(|part| part.word().is_none()) {
                if is_late() {
                    return Ok(None);
                }
                if words.len() > 1 {
                    let keys = self.store.phrase(&self.tenant, words)?;
                    found.retain(|(unit, _)| {
                        keys.contains(&unit.key) || self.recent.contains_key(&unit.key)
                    });
                }
            }
            if phrases.len() == 1 {
                return Ok(Some(found));
            }
            possible.extend(found.into_iter().map(|(unit, _)| unit));
        }
        possible.sort_unstable();
        all.retain(|(unit, _)| possible.binary_search(unit).is_ok());
        all.sort_by_key(|&(unit, _)| unit);
        let of_units = all.chunk_by(|one, other| one.0 == other.0);
        Ok(Some(of_units.map(|same| (same[0].0, same.iter().map(|it| it.1).sum())).collect()))
    }

    /// The texts that have all words of a phrase, sorted.
    fn with_words(
        &self,
        phrase: &Phrase,
        is_late: IsLate<'_>,
    ) -> Result<Option<Vec<(Passage, f32)>>, Error> {
        let mut found = None;
        for pattern in &phrase.patterns {
            if is_late() {
                return Ok(None);
            }
            found = Some(in_both(found, self.scores(Level::Text, pattern)?.1));
        }
        Ok(Some(found.unwrap_or_default()))
    }

    /// The sets of [`Analysed::of_terms`] that have all of one or more terms.
    pub fn with_all(
        &self,
        terms: &[String],
        is_late: IsLate<'_>,
    ) -> Result<Option<HashSet<Key>>, Error> {
        let wanted: HashSet<&str> = terms.iter().map(String::as_str).collect();
        let mut found = HashSet::new();
        for (number, &term) in wanted.iter().enumerate() {
            if is_late() {
                return Ok(None);
            }
            let pattern = Pattern::Word(term.to_owned());
            let postings = self.store.postings(&self.tenant, Level::Text, &pattern)?;
            let keys = postings.into_iter().map(|posting| posting.unit.key);
            found = keys.filter(|key| number == 0 || found.contains(key)).collect();
            if found.is_empty() {
                break;
            }
        }
        found.retain(|key| !self.recent.contains_key(key));
        for (&key, set) in &self.recent {
            let Some(unit) = set.as_ref().and_then(|set| set.0.first()) else { continue };
            let own = unit.terms.split_terminator(' ');
            if own.filter(|term| wanted.contains(term)).count() == wanted.len() {
                found.insert(key);
            }
        }
        Ok(Some(found))
    }

    /// Scores the passages that have any of the stems.
    pub fn rank(&self, stems: &[String], is_late: IsLate<'_>) -> Result<Option<Ranking>, Error> {
        let mut ranking = Ranking::default();
        for stem in stems {
            if is_late() {
                return Ok(None);
            }
            let (weight, scores) = self.scores(Level::Passage, &Pattern::Word(stem.clone()))?;
            ranking.weights.push(weight);
            for (passage, score) in scores {
                *ranking.scores.entry(passage).or_default() += score;
            }
        }
        Ok(Some(ranking))
    }

    fn count(&mut self, key: Key, level: Level, length: u32) {
        for sizes in [self.sizes.entry(key).or_default(), &mut self.total] {
            sizes[level as usize].units += 1;
            sizes[level as usize].terms += u64::from(length);
        }
    }

    /// The inverse document frequency of a pattern, and its BM25 score in each unit that has it, sorted by unit.
    fn scores(&self, level: Level, pattern: &Pattern) -> Result<(f32, Vec<(Passage, f32)>), Error> {
        let postings = self.postings(level, pattern)?;
        let Size { units, terms } = self.total[level as usize];
        let weight = ((units as f32 + 1.0) / (postings.len() as f32 + 0.5)).ln();
        let average = terms as f32 / units as f32;
        let score = |Posting { unit, count, length }| {
            let damping = BM25_K1 * (1.0 - BM25_B + BM25_B * length as f32 / average);
            (unit, weight * count as f32 * (BM25_K1 + 1.0) / (count as f32 + damping))
        };
        Ok((weight, postings.into_iter().map(score).collect()))
    }

    fn postings(&self, level: Level, pattern: &Pattern) -> Result<Vec<Posting>, Error> {
        let mut postings = self.store.postings(&self.tenant, level, pattern)?;
        postings.retain(|posting| !self.recent.contains_key(&posting.unit.key));
        for (&key, text) in &self.recent {
            let units = text.iter().flat_map(|text| text.0.iter());
            for Unit { bytes, terms, length, .. } in units.filter(|unit| unit.level == level) {
                if !terms.contains(pattern.beginning()) {
                    continue;
                }
                let count =
                    terms.split_terminator(' ').filter(|term| pattern.matches(term)).count() as u32;
                let unit = Passage { key, start: bytes.start, end: bytes.end };
                postings.extend((count > 0).then_some(Posting { unit, count, length: *length }));
            }
        }
        postings.sort_unstable_by_key(|posting| posting.unit);
        Ok(postings)
    }
}

/// The units of two sorted lists that both have, with the sums of their scores. `None` has all units.
fn in_both(
    before: Option<Vec<(Passage, f32)>>,
    mut scores: Vec<(Passage, f32)>,
) -> Vec<(Passage, f32)> {
    if let Some(before) = before {
        scores.retain_mut(|(unit, score)| {
            let at = before.binary_search_by_key(unit, |&(unit, _)| unit);
            at.map(|at| *score += before[at].1).is_ok()
        });
    }
    scores
}
