//! Counts the terms of an uncommitted passage, so that a search looks its keywords up and scans no text.

use std::hash::BuildHasher as _;

use rustc_hash::FxBuildHasher;

/// A hash table over terms that are each followed by a space. It always has a free slot. A passage is short, which
/// bounds the cost of collisions.
#[derive(Debug)]
pub(super) struct Counts(Box<[Slot]>);

#[derive(Clone, Copy, Debug, Default)]
struct Slot {
    start: u32,
    /// A part of the hash, which spares most comparisons.
    tag: u16,
    count: u16,
}

impl Counts {
    pub(super) fn of(terms: &str) -> Self {
        let terms = terms.as_bytes();
        let number = terms.iter().filter(|&&byte| byte == b' ').count();
        let mut counts = Self(vec![Slot::default(); number + number / 4 + 1].into());
        let mut start = 0;
        for term in terms.split(|&byte| byte == b' ').take(number) {
            let (at, tag) = counts.find(terms, term);
            counts.0[at] = Slot { start, tag, count: counts.0[at].count + 1 };
            start += term.len() as u32 + 1;
        }
        counts
    }

    /// `terms` are those that were counted.
    pub(super) fn get(&self, terms: &str, term: &str) -> u32 {
        let (at, _) = self.find(terms.as_bytes(), term.as_bytes());
        self.0[at].count.into()
    }

    /// The slot that a term has or would get, and its tag.
    fn find(&self, terms: &[u8], term: &[u8]) -> (usize, u16) {
        let hash = FxBuildHasher.hash_one(term);
        let tag = hash as u16;
        let is_own = |slot: Slot| {
            slot.tag == tag
                && matches!(terms[slot.start as usize..].strip_prefix(term), Some([b' ', ..]))
        };
        let mut at = (((hash >> 32) * self.0.len() as u64) >> 32) as usize;
        while self.0[at].count > 0 && !is_own(self.0[at]) {
            at = at.checked_sub(1).unwrap_or(self.0.len() - 1);
        }
        (at, tag)
    }
}
