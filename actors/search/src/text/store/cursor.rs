//! The unread postings of a keyword in a segment.

use std::rc::Rc;

use tantivy::postings::{BlockSegmentPostings, TermInfo};
use tantivy::schema::IndexRecordOption;
use tantivy::{DocId, InvertedIndexReader, TERMINATED};

use super::Error;

#[derive(Clone)]
pub(super) struct Cursor {
    postings: Postings,
    /// The first unread posting of the current block.
    at: usize,
}

#[derive(Clone)]
enum Postings {
    /// Those of one term are decoded a block at a time.
    Stored(Box<BlockSegmentPostings>),
    /// Those of several terms are one block. A unit has the count of its most frequent term.
    Merged { units: Rc<Vec<DocId>>, counts: Rc<Vec<u32>> },
}

impl Cursor {
    pub(super) fn of(index: &InvertedIndexReader, terms: &[TermInfo]) -> Result<Self, Error> {
        if let [only] = terms {
            let blocks =
                index.read_block_postings_from_terminfo(only, IndexRecordOption::WithFreqs)?;
            return Ok(Self { postings: Postings::Stored(Box::new(blocks)), at: 0 });
        }
        let longest = terms.chunks(1).max_by_key(|term| term[0].doc_freq);
        let mut all = Vec::new();
        for term in terms.chunks(1).filter(|&term| Some(term) != longest) {
            Self::of(index, term)?.read_until(TERMINATED, |units, counts| {
                all.extend(units.iter().copied().zip(counts.iter().copied()));
            });
        }
        // The stable sort merges sorted runs.
        all.sort();
        let size = all.len() + longest.map_or(0, |term| term[0].doc_freq as usize);
        let mut units = Vec::with_capacity(size);
        let mut counts = Vec::with_capacity(size);
        // One form usually has most postings, which are copied in runs.
        if let Some(longest) = longest {
            let mut longest = Self::of(index, longest)?;
            let most = all.chunk_by(|a, b| a.0 == b.0).map(|same| same[same.len() - 1]);
            for next in most.map(Some).chain([None]) {
                longest.read_until(next.map_or(TERMINATED, |(unit, _)| unit + 1), |run, own| {
                    units.extend_from_slice(run);
                    counts.extend_from_slice(own);
                });
                let Some((unit, count)) = next else { break };
                match counts.last_mut().filter(|_| units.last() == Some(&unit)) {
                    Some(own) => *own = count.max(*own),
                    None => {
                        units.push(unit);
                        counts.push(count);
                    }
                }
            }
        }
        Ok(Self {
            postings: Postings::Merged { units: units.into(), counts: counts.into() },
            at: 0,
        })
    }

    /// The number of all its units.
    pub(super) fn total(&self) -> usize {
        match &self.postings {
            Postings::Stored(blocks) => blocks.doc_freq() as usize,
            Postings::Merged { units, .. } => units.len(),
        }
    }

    pub(super) fn unit(&self) -> Option<DocId> {
        self.block().0.get(self.at).copied()
    }

    /// Skips the units before one, without decoding their blocks.
    pub(super) fn seek(&mut self, first: DocId) {
        if self.unit().is_some_and(|unit| unit < first) {
            self.at = match &mut self.postings {
                Postings::Stored(blocks) => blocks.seek(first),
                Postings::Merged { units, .. } => units.partition_point(|&unit| unit < first),
            };
        }
    }

    /// Skips to a unit, and returns the number of times that it has the keyword.
    pub(super) fn count_in(&mut self, unit: DocId) -> Option<u32> {
        self.seek(unit);
        (self.unit() == Some(unit)).then(|| self.block().1[self.at])
    }

    /// Calls `read` with the units before `end`, and with the number of times that each has the keyword.
    pub(super) fn read_until(&mut self, end: DocId, mut read: impl FnMut(&[DocId], &[u32])) {
        while self.unit().is_some_and(|unit| unit < end) {
            let (units, counts) = self.block();
            let range = self.at..units.partition_point(|&unit| unit < end);
            read(&units[range.clone()], &counts[range.clone()]);
            self.at = range.end;
            if let Postings::Stored(blocks) = &mut self.postings
                && self.at == blocks.docs().len()
            {
                blocks.advance();
                self.at = 0;
            }
        }
    }

    pub(super) fn count(mut self, counts: impl Fn(DocId) -> bool) -> usize {
        let mut count = 0;
        self.read_until(TERMINATED, |units, _| {
            count += units.iter().filter(|&&unit| counts(unit)).count();
        });
        count
    }

    pub(super) fn units(mut self) -> impl Iterator<Item = DocId> {
        std::iter::from_fn(move || self.unit().inspect(|unit| self.seek(unit + 1)))
    }

    fn block(&self) -> (&[DocId], &[u32]) {
        match &self.postings {
            Postings::Stored(blocks) => (blocks.docs(), blocks.freqs()),
            Postings::Merged { units, counts } => (units, counts),
        }
    }
}
