//! Evaluates conditions on the stored sets of terms, with one bit for each unit of a segment. A late call returns a
//! part of its result.

use std::collections::BTreeMap;
use std::ops::Range;

use tantivy::postings::TermInfo;
use tantivy::schema::IndexRecordOption;
use tantivy::{DocId, InvertedIndexReader};

use super::{Error, Segment, Store, TERMS, prefix};
use crate::filter::Condition;
use crate::{IsLate, Key};

/// Terms between two looks at the clock.
const TERMS_AT_ONCE: u64 = 1024;

/// The terms of one tenant in a segment.
struct Terms<'a> {
    index: &'a InvertedIndexReader,
    prefix: &'a str,
    is_late: IsLate<'a>,
}

impl Store {
    /// The condition fails for the empty set, and so for each unit of another tenant.
    pub(in crate::text) fn sets_with(
        &self,
        tenant: &str,
        condition: &Condition,
        is_late: IsLate<'_>,
    ) -> Result<Vec<Key>, Error> {
        let prefix = &prefix(tenant);
        let mut keys = Vec::new();
        for segment in self.segments().iter() {
            let index = &segment.reader.inverted_index(TERMS)?;
            let mut bits = vec![0; segment.reader.max_doc().div_ceil(u64::BITS) as usize];
            Terms { index, prefix, is_late }.add(condition, &mut bits)?;
            if is_late() {
                break;
            }
            for (at, mut word) in (0..).zip(bits) {
                while word != 0 {
                    keys.extend(segment.key(at * u64::BITS + word.trailing_zeros()));
                    word &= word - 1;
                }
            }
        }
        Ok(keys)
    }

    pub(in crate::text) fn count_terms(
        &self,
        tenant: &str,
        beginning: &str,
        is_chosen: &dyn Fn(Key) -> bool,
        is_late: IsLate<'_>,
    ) -> Result<BTreeMap<String, usize>, Error> {
        let prefix = &(prefix(tenant) + beginning);
        let mut counts = BTreeMap::new();
        for segment in self.segments().iter() {
            let index = &segment.reader.inverted_index(TERMS)?;
            let terms = Terms { index, prefix, is_late };
            terms.each(&(String::new()..char::MAX.into()), |rest, term| {
                let mut count = 0;
                terms.units(term, |unit| {
                    count += usize::from(segment.key(unit).is_some_and(is_chosen))
                })?;
                if count > 0 {
                    *counts.entry(String::from_utf8_lossy(rest).into_owned()).or_default() += count;
                }
                Ok(())
            })?;
        }
        Ok(counts)
    }
}

impl Terms<'_> {
    /// Sets the bits of the units that meet a condition.
    fn add(&self, condition: &Condition, bits: &mut [u64]) -> Result<(), Error> {
        let words = bits.len();
        let of = |inner| {
            let mut own = vec![0; words];
            self.add(inner, &mut own).map(|()| own)
        };
        let mut set = |unit: DocId| bits[(unit / u64::BITS) as usize] |= 1 << (unit % u64::BITS);
        match condition {
            _ if (self.is_late)() => {}
            Condition::Term(term) => {
                if let Some(term) = self.index.terms().get([self.prefix, term].concat())? {
                    self.units(&term, set)?;
                }
            }
            Condition::Between(range) => self.each(range, |_, term| self.units(term, &mut set))?,
            Condition::Any(all) => all.iter().try_for_each(|inner| self.add(inner, bits))?,
            Condition::Not(inner) => {
                bits.iter_mut().zip(of(inner)?).for_each(|(word, own)| *word |= !own);
            }
            Condition::All(all) => {
                let mut common = vec![u64::MAX; words];
                for inner in all {
                    common.iter_mut().zip(of(inner)?).for_each(|(word, own)| *word &= own);
                    if common.iter().all(|&word| word == 0) {
                        break;
                    }
                }
                bits.iter_mut().zip(common).for_each(|(word, own)| *word |= own);
            }
        }
        Ok(())
    }

    fn each(
        &self,
        range: &Range<String>,
        mut visit: impl FnMut(&[u8], &TermInfo) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let [first, end] = [&range.start, &range.end].map(|term| [self.prefix, term].concat());
        let mut terms = self.index.terms().range().ge(first).lt(end).into_stream()?;
        while terms.advance()
            && !(terms.term_ord().is_multiple_of(TERMS_AT_ONCE) && (self.is_late)())
        {
            visit(&terms.key()[self.prefix.len()..], terms.value())?;
        }
        Ok(())
    }

    fn units(&self, term: &TermInfo, mut visit: impl FnMut(DocId)) -> Result<(), Error> {
        let mut blocks =
            self.index.read_block_postings_from_terminfo(term, IndexRecordOption::Basic)?;
        while !blocks.docs().is_empty() {
            blocks.docs().iter().copied().for_each(&mut visit);
            blocks.advance();
        }
        Ok(())
    }
}

impl Segment {
    /// `None` for a deleted unit.
    fn key(&self, unit: DocId) -> Option<Key> {
        let [keys, ..] = &self.columns;
        keys.first(unit).filter(|_| !self.reader.is_deleted(unit))
    }
}
