//! An index of a long list of rows, such as jobs. It knows the words of each block of neighbouring rows, and tells a
//! search which ranges it can skip. The search checks the other rows itself.
//!
//! Invariant: a range is skipped only if it was indexed after the last change of a row in it.

use std::collections::{BTreeMap, HashSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::query::Query;
use crate::text::{Analysed, Error, Store, TextIndex};
use crate::{IsLate, Key};

/// Most rows of a block.
pub const BLOCK_ROWS: usize = 256;
/// Most ranges that one search returns.
const RANGES_MAX: usize = 64;

/// The place of a row in its list, from 1. A list may have gaps, and get new rows in them.
pub type Position = u128;

/// The indexed blocks of one list.
#[derive(Debug)]
pub struct RowIndex {
    text: TextIndex,
    /// Blocks by their last position; each begins after the one before. A block that has changed has no key.
    blocks: BTreeMap<Position, Option<Key>>,
    next_key: Key,
}

impl RowIndex {
    /// An empty index, under a name that the store does not have yet.
    pub fn new(store: Arc<Store>, name: String) -> Result<Self, Error> {
        Ok(Self { text: TextIndex::open(store, name)?, blocks: BTreeMap::new(), next_key: 0 })
    }

    /// Notes that a row was added, changed or deleted.
    pub fn invalidate(&mut self, row: Position) {
        if let Some(key) = self.blocks.range_mut(row..).next().and_then(|(_, key)| key.take()) {
            self.text.remove(key);
        }
    }

    /// Indexes the next changed or new block and returns its end, which is `after` of the next call; the first has 0.
    /// `read` gives the [`BLOCK_ROWS`] rows that follow a position. Fewer rows at the end of the list are not indexed.
    pub fn index_next(
        &mut self,
        mut after: Position,
        read: impl FnOnce(Position) -> Vec<(Position, String)>,
    ) -> Option<Position> {
        let mut changed_end = None;
        for (&end, key) in self.blocks.range((Excluded(after), Unbounded)) {
            if key.is_none() {
                changed_end = Some(end);
                break;
            }
            after = end;
        }
        let rows = read(after);
        let end = rows.get(BLOCK_ROWS - 1).map(|row| row.0).into_iter().chain(changed_end).min()?;
        let text: String =
            rows.iter().filter(|row| row.0 <= end).flat_map(|row| [row.1.as_str(), " "]).collect();
        self.text.insert(self.next_key, Analysed::without_passages(&text));
        self.blocks.insert(end, Some(self.next_key));
        self.next_key += 1;
        Some(end)
    }

    /// Moves new blocks from memory to the store, and deletes the words of changed ones there.
    pub fn commit(&mut self) -> Result<(), Error> {
        self.text.commit()
    }

    /// Ranges in which no row matches: the next ones for a search that has come to `from`. A late search gets none.
    pub fn ranges_without(
        &self,
        query: Query,
        from: Position,
        ascending: bool,
        is_late: IsLate<'_>,
    ) -> Result<Vec<RangeInclusive<Position>>, Error> {
        let Some(query) = query.without_short_prefixes() else { return Ok(Vec::new()) };
        let Some(found) = self.text.find(&query, is_late)? else { return Ok(Vec::new()) };
        let found: HashSet<_> = found.into_iter().map(|(key, _)| key).collect();
        let (mut ranges, mut after) = (Vec::<RangeInclusive<Position>>::new(), 0);
        for (&end, key) in &self.blocks {
            if key.is_some_and(|key| !found.contains(&key)) {
                let adjacent = ranges.pop_if(|last| *last.end() == after);
                ranges.push(adjacent.map_or(after + 1, |last| *last.start())..=end);
            }
            after = end;
        }
        if ascending {
            ranges.retain(|range| *range.end() > from);
        } else {
            ranges.retain(|range| *range.start() < from);
            ranges.reverse();
        }
        ranges.truncate(RANGES_MAX);
        Ok(ranges)
    }
}
