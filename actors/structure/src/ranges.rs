//! Moves ranges through the changes of their text. Invariant: a range counts as kept only on the same whole words, in a
//! line that resembles its own.

use std::collections::HashSet;
use std::ops::Range;
use std::time::{Duration, Instant};

use crate::diff::{Hunk, is_word_end};
use crate::{Label, clauses};

/// For the comparison of words, and again for the search for moved ones. After it, doubtful ranges are not kept.
const TIME_LIMIT: Duration = Duration::from_secs(1);
/// Of a longer line, so much on each side of a range counts.
const CONTEXT_BYTES_MAX: usize = 1 << 10;

/// The changes between two texts.
#[derive(Debug)]
pub struct Edits<'a> {
    old: &'a str,
    new: &'a str,
    /// Outside of these, the texts are known to be the same.
    replaced: Vec<Hunk>,
    /// The words in them that differ.
    words: Vec<Hunk>,
    deadline: Instant,
}

impl<'a> Edits<'a> {
    /// `new` results from `old` by replacements that are in order.
    #[must_use]
    pub fn new(old: &'a str, new: &'a str, replaced: Vec<Hunk>) -> Self {
        let deadline = Instant::now() + TIME_LIMIT;
        let mut words = Vec::new();
        for [from, to] in &replaced {
            for [gone, added] in clauses::hunks(&old[from.clone()], &new[to.clone()], deadline) {
                words.push([
                    from.start + gone.start..from.start + gone.end,
                    to.start + added.start..to.start + added.end,
                ]);
            }
        }
        Self { old, new, replaced, words, deadline: Instant::now() + TIME_LIMIT }
    }

    /// For a new text whose edits are not known.
    #[must_use]
    pub fn between(old: &'a str, new: &'a str) -> Self {
        Self::new(old, new, vec![[0..old.len(), 0..new.len()]])
    }

    /// The range of the new text that stands in the place of an old one.
    #[must_use]
    pub fn place(&self, range: &Range<usize>) -> Range<usize> {
        moved(&self.words, range)
    }

    /// The new range of some words, unless they have changed.
    #[must_use]
    pub fn kept(&self, range: &Range<usize>) -> Option<Range<usize>> {
        let is_same = |found: &Range<usize>| self.has_same_words(range, found);
        let next = self.replaced.partition_point(|[from, _]| from.end <= range.start);
        if self.replaced.get(next).is_none_or(|[from, _]| range.end <= from.start) {
            return Some(moved(&self.replaced, range)).filter(is_same);
        }
        let line = line_of(self.old, range);
        let line_at = |found: &Range<usize>| &self.new[line_of(self.new, found)];
        let aligned = Some(self.place(range)).filter(is_same);
        if aligned.as_ref().is_some_and(|found| *line_at(found) == self.old[line.clone()]) {
            return aligned;
        }
        // A diff sees a moved line as a deleted and a new one, and matches common words of different lines.
        let is_alike = |found: &Range<usize>| resemble(&self.old[line.clone()], line_at(found));
        let in_moved_line = self.only(&line).map(|start| start + range.start - line.start);
        let from = |start: usize| Some(start..start + range.len()).filter(is_same).filter(is_alike);
        in_moved_line
            .and_then(from)
            .or_else(|| aligned.filter(is_alike))
            .or_else(|| from(self.only(range)?))
    }

    /// The new place of a point as seen from the word before it, and from the word after it, if that is kept.
    #[must_use]
    pub fn point(&self, at: usize) -> [Option<usize>; 2] {
        let is_in_word = |sign: char| !sign.is_whitespace();
        let start = self.old[..at].trim_end().trim_end_matches(is_in_word).len();
        let end = self.old.len() - self.old[at..].trim_start().trim_start_matches(is_in_word).len();
        [
            if at == 0 { Some(0) } else { self.kept(&(start..at)).map(|it| it.end) },
            if at == end { Some(self.new.len()) } else { self.kept(&(at..end)).map(|it| it.start) },
        ]
    }

    /// `30 days` is not in `130 days`.
    fn has_same_words(&self, old: &Range<usize>, new: &Range<usize>) -> bool {
        let is_edge = |text: &str, at: usize| is_word_end(&text[..at], &text[at..]);
        let stays_edge = |from, to| !is_edge(self.old, from) || is_edge(self.new, to);
        self.old[old.clone()] == self.new[new.clone()]
            && stays_edge(old.start, new.start)
            && stays_edge(old.end, new.end)
    }

    /// The new start of words that each text has once.
    fn only(&self, range: &Range<usize>) -> Option<usize> {
        let once = |text: &str| {
            let mut all = text.match_indices(&self.old[range.clone()]);
            all.next().filter(|_| all.next().is_none()).map(|(at, _)| at)
        };
        (Instant::now() < self.deadline).then_some(())?;
        once(self.new).filter(|_| once(self.old).is_some())
    }
}

/// A range after replacements that are in order. It covers those that it overlaps, and no insertion at its edges.
#[must_use]
pub fn moved(hunks: &[Hunk], range: &Range<usize>) -> Range<usize> {
    let after = |count: usize, at: usize| {
        hunks[..count].last().map_or(at, |[from, to]| to.end + at.saturating_sub(from.end))
    };
    let before = hunks.partition_point(|[from, _]| from.end <= range.start);
    let around = hunks.get(before).filter(|[from, _]| from.start <= range.start);
    let start = around.map_or_else(|| after(before, range.start), |[_, to]| to.start);
    let within = hunks.partition_point(|[from, _]| from.start < range.end);
    start..after(within, range.end).max(start)
}

/// The lines of a range, without a number before it.
fn line_of(text: &str, range: &Range<usize>) -> Range<usize> {
    let first = text.ceil_char_boundary(range.start.saturating_sub(CONTEXT_BYTES_MAX));
    let last = text.floor_char_boundary(range.end + CONTEXT_BYTES_MAX);
    let start = text[first..range.start].rfind('\n').map_or(first, |at| first + at + 1);
    let end = if text[range.clone()].ends_with('\n') {
        range.end
    } else {
        text[range.end..last].find('\n').map_or(last, |at| range.end + at)
    };
    let label = Label::of(&text[start..end]).map_or(0, |label| label.bytes);
    (start + label).min(range.start)..end
}

/// Whether two lines share over half of their words, or one has nearly all of the other.
fn resemble(old: &str, new: &str) -> bool {
    let [old, new] = [old, new].map(|line| -> HashSet<&str> {
        line.split(|sign: char| !sign.is_alphanumeric()).filter(|it| !it.is_empty()).collect()
    });
    let shared = old.intersection(&new).count();
    4 * shared > old.len() + new.len() || 5 * shared >= 4 * old.len().min(new.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Brackets mark the range; a new text without them has lost it.
    fn check(old: &str, new: &str) {
        let range = |text: &str| Some(text.find('<')?..text.find('>')? - 1);
        let [before, after] = [old, new].map(|text| text.replace(['<', '>'], ""));
        assert_eq!(Edits::between(&before, &after).kept(&range(old).unwrap()), range(new), "{new}");
    }

    #[test]
    fn words_stay_between_edits_and_in_a_moved_clause() {
        check("Müller pays in <30 days> net.", "The Bäcker pays in <30 days> net and in cash.");
        check(
            "1. Pay in <30 days>.\n2. Ship in 30 days.\n3. Law.\n4. End.",
            "1. Ship in 30 days.\n2. Law.\n3. End.\n4. Pay in <30 days>.",
        );
    }

    #[test]
    fn the_same_words_elsewhere_are_other_words() {
        check("Pay in <30 days>.\nShip in 30 days.", "Ship in 30 days.");
        check("The buyer pays all fees in <30 days>.", "Either party may give 30 days of notice.");
    }

    #[test]
    fn a_digit_at_the_edge_changes_an_amount() {
        let edits = Edits::new("in 30 days", "in 130 days", vec![[3..3, 3..4]]);
        assert_eq!([edits.kept(&(3..10)), edits.kept(&(6..10))], [None, Some(7..11)]);
    }
}
