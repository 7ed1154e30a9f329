//! Scores the stored passages of a tenant. Their postings are read side by side, one window of units at a time.

use std::ops::Range;
use std::sync::Arc;

use tantivy::schema::IndexRecordOption;
use tantivy::{DocId, DocSet as _, TERMINATED, Term};

use super::cursor::Cursor;
use super::{Error, Segment, Store, TERMS, TEXT, matches, prefix, text_name};
use crate::query::Pattern;
use crate::text::Level;
use crate::text::bm25::Bm25;
use crate::{IsLate, Keys, Passage};

/// Units whose scores are added at a time. They fit into the fastest cache of a processor.
const WINDOW: usize = 4096;
/// Looking up a text in a segment takes about as long as scoring so many postings.
const LOOKUP_POSTINGS: usize = 32;

/// The postings of some keywords, in the segments of one commit.
pub(in crate::text) struct Stored<'a> {
    segments: Arc<[Segment]>,
    tenant: &'a str,
    prefix: String,
    /// Texts that are hidden, or have changed since they were stored.
    left_out: Keys,
    /// For each segment, those of each keyword.
    postings: Vec<Vec<Cursor>>,
}

impl<'a> Stored<'a> {
    pub(in crate::text) fn new(store: &Store, tenant: &'a str, left_out: Keys) -> Self {
        let segments = store.segments();
        let postings = vec![Vec::new(); segments.len()];
        Self { segments, tenant, prefix: prefix(tenant, Level::Passage), left_out, postings }
    }

    /// Whether a passage has one of the forms of a keyword.
    pub(in crate::text) fn has_any(&self, forms: &[Pattern]) -> Result<bool, Error> {
        for form in forms.chunks(1) {
            for segment in self.segments.iter() {
                let mut units = segment.postings(&self.prefix, form)?.units();
                if units.any(|unit| segment.has(unit, &self.left_out)) {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Opens the postings of a keyword, and returns the number of passages that have it.
    pub(in crate::text) fn add_keyword(&mut self, forms: &[Pattern]) -> Result<usize, Error> {
        let mut passages = 0;
        for (segment, all) in self.segments.iter().zip(&mut self.postings) {
            let postings = segment.postings(&self.prefix, forms)?;
            passages += if self.left_out.is_empty() && !segment.reader.has_deletes() {
                postings.total()
            } else {
                postings.clone().count(|unit| segment.has(unit, &self.left_out))
            };
            all.push(postings);
        }
        Ok(passages)
    }

    /// Calls `visit` with the score of each unit that has a keyword, and with a function that reads its passage, unless
    /// that is left out. It may skip the texts that `within` lacks. Returns `false` if the time was up before the end.
    pub(in crate::text) fn score(
        mut self,
        terms: &[Bm25],
        within: Option<&Keys>,
        is_late: IsLate<'_>,
        mut visit: impl FnMut(f32, &dyn Fn() -> Option<Passage>),
    ) -> Result<bool, Error> {
        let mut window =
            Window { scores: vec![0.0; WINDOW], scored: Vec::new(), lengths: Vec::new() };
        for (segment, all) in self.segments.iter().zip(&mut self.postings) {
            let mut visit = |unit, score| {
                visit(score, &|| segment.has(unit, &self.left_out).then(|| segment.passage(unit)));
            };
            let postings: usize = all.iter().map(Cursor::total).sum();
            if let Some(few) = within.filter(|keys| keys.len() * LOOKUP_POSTINGS < postings) {
                for unit in segment.units_of(self.tenant, few)? {
                    all.iter_mut().for_each(|postings| postings.seek(unit));
                    window.score(segment, all, terms, unit..unit + 1, &mut visit);
                }
                continue;
            }
            while let Some(first) = all.iter().filter_map(Cursor::unit).min() {
                if is_late() {
                    return Ok(false);
                }
                let end = first.saturating_add(WINDOW as DocId).min(TERMINATED);
                window.score(segment, all, terms, first..end, &mut visit);
            }
        }
        Ok(true)
    }
}

/// The buffers for the units of one window.
struct Window {
    scores: Vec<f32>,
    scored: Vec<DocId>,
    lengths: Vec<Option<u64>>,
}

impl Window {
    fn score(
        &mut self,
        segment: &Segment,
        all: &mut [Cursor],
        terms: &[Bm25],
        Range { start, end }: Range<DocId>,
        mut visit: impl FnMut(DocId, f32),
    ) {
        let Self { scores, scored, lengths } = self;
        let [.., column] = &segment.columns;
        for (postings, term) in all.iter_mut().zip(terms) {
            postings.read_until(end, |units, counts| {
                lengths.resize(units.len(), None);
                column.first_vals(units, lengths);
                for ((&unit, &count), length) in units.iter().zip(counts).zip(&*lengths) {
                    let sum = &mut scores[(unit - start) as usize];
                    if *sum == 0.0 {
                        scored.push(unit);
                    }
                    *sum += term.score(count, length.unwrap_or(0) as u32);
                }
            });
        }
        // Rounding can make the weight of a keyword zero, and then a unit is listed for each further one.
        if terms.iter().any(|term| term.weight <= 0.0) {
            scored.sort_unstable();
            scored.dedup();
        }
        for unit in scored.drain(..) {
            visit(unit, std::mem::take(&mut scores[(unit - start) as usize]));
        }
    }
}

impl Segment {
    fn postings(&self, prefix: &str, forms: &[Pattern]) -> Result<Cursor, Error> {
        let index = self.reader.inverted_index(TERMS)?;
        let mut terms = Vec::new();
        for form in forms {
            terms.append(&mut matches(&index, prefix, form, None)?);
        }
        Cursor::of(&index, &terms)
    }

    /// The units of some texts, in order.
    fn units_of(&self, tenant: &str, keys: &Keys) -> Result<Vec<DocId>, Error> {
        let index = self.reader.inverted_index(TEXT)?;
        let mut units = Vec::new();
        for &key in keys {
            let name = Term::from_field_text(TEXT, &text_name(tenant, key));
            let Some(mut own) = index.read_postings(&name, IndexRecordOption::Basic)? else {
                continue;
            };
            while own.doc() != TERMINATED {
                units.push(own.doc());
                own.advance();
            }
        }
        units.sort_unstable();
        Ok(units)
    }

    fn has(&self, unit: DocId, left_out: &Keys) -> bool {
        let [keys, ..] = &self.columns;
        let is_left_out = || keys.first(unit).is_some_and(|key| left_out.contains(&key));
        !self.reader.is_deleted(unit) && (left_out.is_empty() || !is_left_out())
    }

    pub(super) fn passage(&self, unit: DocId) -> Passage {
        let [key, start, end] =
            [0, 1, 2].map(|column| self.columns[column].first(unit).unwrap_or(0));
        Passage { key, start: start as u32, end: end as u32 }
    }
}
