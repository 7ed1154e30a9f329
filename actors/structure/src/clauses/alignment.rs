//! Finds the places of one text in another that differs little, such as in its numbers and its white space.

use std::ops::Range;
use std::time::{Duration, Instant};

use crate::diff::Hunk;

const TIME_LIMIT: Duration = Duration::from_secs(2);

/// Leads from bytes of an old text to those of a new one. It keeps their order and the boundaries of characters.
#[derive(Clone, Debug)]
pub struct Alignment {
    hunks: Vec<Hunk>,
    old_bytes: usize,
}

impl Alignment {
    #[must_use]
    pub fn new(old: &str, new: &str) -> Self {
        let deadline = Instant::now() + TIME_LIMIT;
        let hunks = if old == new { Vec::new() } else { super::hunks(old, new, deadline) };
        Self { hunks, old_bytes: old.len() }
    }

    /// Text that is inserted at an end of the range stays outside. A replaced word belongs to the range that has its
    /// first byte, so ranges that do not overlap never come to.
    #[must_use]
    pub fn map(&self, range: Range<usize>) -> Range<usize> {
        let [start, end] = [range.start, range.end].map(|at| at.min(self.old_bytes));
        let to_start = self.hunks.partition_point(|[it, _]| it.start < start || it.end <= start);
        let to_end = self.hunks.partition_point(|[it, _]| it.start < end);
        let start = self.after(to_start, start);
        start..self.after(to_end, end).max(start)
    }

    fn after(&self, hunks: usize, byte: usize) -> usize {
        self.hunks[..hunks].last().map_or(byte, |[from, to]| to.end + byte.saturating_sub(from.end))
    }
}
