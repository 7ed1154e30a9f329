//! The characters, pieces or tokens of a text, each with the parts of the text that have it.

use std::ops::Range;

use super::Parts;

/// The units of a text, in order.
pub(super) struct Units<T> {
    /// The first byte of each unit.
    starts: Vec<usize>,
    pub(super) all: Vec<(T, Parts)>,
}

/// The units that a part has as a text of its own.
pub(super) struct Own<T> {
    pub(super) all: Vec<(T, Parts)>,
    /// Numbers of the first and of the last units that the whole text lacks.
    head: usize,
    tail: usize,
}

impl<T: Copy> Units<T> {
    /// Takes each unit after its first byte.
    pub(super) fn new(units: impl Iterator<Item = (usize, T)>) -> Self {
        let (starts, all) = units.map(|(start, unit)| (start, (unit, 0))).unzip();
        Self { starts, all }
    }

    /// Marks and returns the units that begin in these bytes.
    pub(super) fn mark(&mut self, bytes: Range<usize>, bit: Parts) -> &[(T, Parts)] {
        let unit = |byte| self.starts.partition_point(|&start| start < byte);
        let marked = &mut self.all[unit(bytes.start)..unit(bytes.end)];
        marked.iter_mut().for_each(|(_, parts)| *parts |= bit);
        marked
    }

    /// Marks the units of the whole words of a part, and splits the words that its ends cut. A unit may have a blank
    /// only at its start, and `text` has a character on both sides of the part.
    pub(super) fn share(
        &mut self,
        text: &str,
        part: Range<usize>,
        bit: Parts,
        split: fn(&str) -> Self,
    ) -> Own<T> {
        let is_blank = |at: &usize| text.as_bytes()[*at] == b' ';
        let start = (part.start - 1..part.end).find(is_blank).unwrap_or(part.end);
        let end = (start..=part.end).rfind(is_blank).unwrap_or(start);
        let head = text
            .get(part.start..start)
            .map(|cut| split(&[" ", cut].concat()).all)
            .unwrap_or_default();
        let tail = split(&text[end..part.end]).all;
        let mut all = [&head[..], self.mark(start..end, bit), &tail[..]].concat();
        all.iter_mut().for_each(|(_, parts)| *parts = bit);
        Own { all, head: head.len(), tail: tail.len() }
    }
}

impl<T: Copy> Own<T> {
    /// Adds a unit that marks both ends.
    pub(super) fn between(self, end: (T, Parts)) -> Self {
        let all = [&[end], &self.all[..], &[end]].concat();
        Self { all, head: self.head + 1, tail: self.tail + 1 }
    }

    /// The units that the whole text lacks, with `reach` neighbours.
    pub(super) fn edges(&self, reach: usize) -> impl Iterator<Item = &[(T, Parts)]> {
        let count = self.all.len();
        let head = (self.head > 0).then(|| &self.all[..count.min(self.head + reach)]);
        let tail = (self.tail > 0).then(|| &self.all[count.saturating_sub(self.tail + reach)..]);
        head.into_iter().chain(tail)
    }
}
