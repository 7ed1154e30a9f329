//! Compares texts clause by clause. An inserted clause changes the numbers of all later ones, and a comparison of mere
//! words would match parts of those numbers with each other.

mod alignment;
mod numbers;
#[cfg(test)]
mod tests;

use std::collections::HashSet;
use std::ops::Range;
use std::time::Instant;

pub use self::alignment::Alignment;
use self::numbers::Number;
use crate::diff::{self, DiffTag, Hunk, steps};

const NUMBER_CHARS_MAX: usize = 12;
/// The new lines among which a changed line looks for its counterpart.
const CANDIDATES_MAX: usize = 20;

/// A line with its break.
struct Line<'a> {
    start: usize,
    /// The number or the bullet at its beginning, or nothing.
    number: &'a str,
    rest: &'a str,
}

struct Comparison<'a> {
    texts: [&'a str; 2],
    lines: [Vec<Line<'a>>; 2],
    deadline: Instant,
    hunks: Vec<Hunk>,
    /// The lines that both texts have, but with another beginning.
    relabelled: Vec<[usize; 2]>,
}

/// The words in which two texts differ. A number changes as a whole, and a new clause comes with its number.
#[must_use]
pub fn hunks(old: &str, new: &str, deadline: Instant) -> Vec<Hunk> {
    Comparison::new([old, new], deadline).hunks
}

/// Those of the [`hunks`] that only count anew: the numbers of clauses, and the marks of notes, that both texts have.
#[must_use]
pub fn renumbered(old: &str, new: &str, deadline: Instant) -> Vec<Hunk> {
    Comparison::new([old, new], deadline).renumbered(Number::can_become)
}

/// As [`renumbered`], for a text that lags behind the one that Word has counted. A number needs no neighbour there.
#[must_use]
pub fn recounted(stale: &str, counted: &str, deadline: Instant) -> Vec<Hunk> {
    let comparison = Comparison::new([stale, counted], deadline);
    let numbers: HashSet<_> = comparison.renumbered(Number::lags_behind).into_iter().collect();
    // After a space a mark may be a blank of a draft. It is none if a note would have no mark without it.
    let notes: HashSet<_> =
        counted.lines().filter_map(|it| bracketed(it.strip_prefix('[')?)).collect();
    let marks = stale.lines().flat_map(|line| line.trim_start_matches('[').split('[').skip(1));
    let lost = &notes - &marks.filter_map(bracketed).collect();
    let mut hunks = comparison.hunks;
    hunks.retain(|hunk @ [old, new]| {
        numbers.contains(hunk)
            || is_mark(stale, old) && is_mark(counted, new) && lost.contains(&counted[new.clone()])
    });
    hunks
}

/// Those of the [`hunks`] that have the form of [`renumbered`] ones, whether or not the texts count along. They may be
/// amounts, so the caller must know which numbers are counted.
#[must_use]
pub fn relabelled(old: &str, new: &str, deadline: Instant) -> Vec<Hunk> {
    let Comparison { lines, mut hunks, relabelled, .. } = Comparison::new([old, new], deadline);
    let pairs = relabelled.into_iter().map(|[from, to]| [&lines[0][from], &lines[1][to]]);
    let numbered = pairs.filter(|pair| pair.iter().all(|line| !line.number.is_empty()));
    let places: HashSet<_> = numbered.map(|pair| pair.map(Line::number_bytes)).collect();
    hunks.retain(|hunk| places.contains(hunk) || is_mark(old, &hunk[0]) && is_mark(new, &hunk[1]));
    hunks
}

/// The [`hunks`] without those of [`renumbered`].
#[must_use]
pub fn changes(old: &str, new: &str, deadline: Instant) -> Vec<Hunk> {
    let comparison = Comparison::new([old, new], deadline);
    let renumbered: HashSet<_> = comparison.renumbered(Number::can_become).into_iter().collect();
    comparison.hunks.into_iter().filter(|hunk| !renumbered.contains(hunk)).collect()
}

impl<'a> Comparison<'a> {
    fn new(texts: [&'a str; 2], deadline: Instant) -> Self {
        let lines = [Vec::new(), Vec::new()];
        let mut comparison =
            Self { texts, lines, deadline, hunks: Vec::new(), relabelled: Vec::new() };
        let has_clauses = texts.iter().any(|text| text.contains('\n'))
            && texts.iter().any(|text| text.lines().any(|line| !number(line).is_empty()));
        if has_clauses && Instant::now() < deadline {
            comparison.clauses();
        } else {
            comparison.hunks = diff::hunks(texts[0], texts[1], deadline);
        }
        comparison
    }

    fn clauses(&mut self) {
        self.lines = self.texts.map(lines);
        let wordings = self.lines.each_ref().map(|it| Vec::from_iter(it.iter().map(Line::wording)));
        let [old, new] =
            wordings.each_ref().map(|it| Vec::from_iter(it.iter().map(String::as_str)));
        let mut ends = [0, 0];
        for step in steps(&old, &new, self.deadline) {
            // Only the lengths of a step are reliable: its empty side may name another place.
            let old = ends[0]..ends[0] + step.old_range().len();
            let new = ends[1]..ends[1] + step.new_range().len();
            ends = [old.end, new.end];
            match step.tag() {
                DiffTag::Equal => old.zip(new).for_each(|(a, b)| self.pair([a, b])),
                DiffTag::Delete | DiffTag::Insert | DiffTag::Replace => self.changed(old, new),
            }
        }
    }

    fn renumbered(&self, fits: fn(&Number<'a>, &Number<'a>, usize) -> bool) -> Vec<Hunk> {
        if self.relabelled.is_empty() {
            return Vec::new();
        }
        let [old, new] = self.texts.map(numbers::of_lines);
        let shift_max = old.iter().flatten().count().max(new.iter().flatten().count());
        let mut places = HashSet::new();
        let mut notes = HashSet::new();
        for &[from, to] in &self.relabelled {
            let numbers = old[from].as_ref().zip(new[to].as_ref());
            if numbers.is_some_and(|(old, new)| fits(old, new, shift_max)) {
                let lines = [&self.lines[0][from], &self.lines[1][to]];
                places.insert(lines.map(Line::number_bytes));
                if lines[0].number.starts_with('[') {
                    notes.insert(lines.map(|line| Some(line.number)));
                }
            }
        }
        // A mark follows its note. After a space it may be a blank of a draft, as in `within [3] days`.
        let mark = |hunk: &Hunk, side: usize| {
            let (before, rest) =
                self.texts[side].split_at_checked(hunk[side].start.checked_sub(1)?)?;
            rest.get(..hunk[side].len() + "[]".len())
                .filter(|_| !before.ends_with([' ', '\t', '$', '€', '£']))
        };
        let is_counted = |hunk: &&Hunk| {
            places.contains(*hunk) || notes.contains(&[mark(hunk, 0), mark(hunk, 1)])
        };
        self.hunks.iter().filter(is_counted).cloned().collect()
    }

    /// Pairs the lines that resemble each other.
    fn changed(&mut self, mut old: Range<usize>, mut new: Range<usize>) {
        let bytes = self.bytes(&[old.clone(), new.clone()]);
        let tabs = [0, 1].map(|side| self.texts[side][bytes[side].clone()].matches('\t').count());
        let are_rows = self.lines[0][old.clone()].iter().all(|line| line.rest.contains('\t'));
        // The same cells on more or fewer lines: a line break in a cell, and no new row.
        if are_rows && tabs[0] > 0 && tabs[0] == tabs[1] && old.len() != new.len() {
            return self.words(&bytes);
        }
        let deadline = self.deadline;
        for line in old.clone().take_while(|_| Instant::now() < deadline) {
            let words: HashSet<_> = self.lines[0][line].rest.split_whitespace().collect();
            let resembles = |other: &usize| {
                let others: HashSet<_> = self.lines[1][*other].rest.split_whitespace().collect();
                3 * others.intersection(&words).count() > others.len() + words.len()
            };
            if let Some(other) = new.clone().take(CANDIDATES_MAX).find(resembles) {
                self.replace([old.start..line, new.start..other]);
                self.pair([line, other]);
                old.start = line + 1;
                new.start = other + 1;
            }
        }
        self.replace([old, new]);
    }

    fn pair(&mut self, indexes: [usize; 2]) {
        let lines = [0, 1].map(|side| &self.lines[side][indexes[side]]);
        let rests =
            lines.map(|it| it.start + it.number.len()..it.start + it.number.len() + it.rest.len());
        let is_same = lines[0].rest == lines[1].rest;
        if lines[0].number != lines[1].number {
            self.hunks.push(lines.map(Line::number_bytes));
            self.relabelled.push(indexes);
        }
        if !is_same {
            self.words(&rests);
        }
    }

    /// Lines without a counterpart. One clause in the place of another is still compared by its words.
    fn replace(&mut self, indexes: [Range<usize>; 2]) {
        let lines = [0, 1].map(|side| &self.lines[side][indexes[side].clone()]);
        let bytes = self.bytes(&indexes);
        match lines {
            [[], []] => {}
            [[old], [new]] if old.number == new.number => self.words(&bytes),
            _ if lines.into_iter().flatten().all(|line| line.number.is_empty()) => {
                self.words(&bytes)
            }
            _ => self.hunks.push(bytes),
        }
    }

    fn bytes(&self, indexes: &[Range<usize>; 2]) -> Hunk {
        [0, 1].map(|side| {
            let start =
                |at: usize| self.lines[side].get(at).map_or(self.texts[side].len(), |it| it.start);
            start(indexes[side].start)..start(indexes[side].end)
        })
    }

    fn words(&mut self, bytes: &Hunk) {
        let [old, new] = [0, 1].map(|side| &self.texts[side][bytes[side].clone()]);
        for hunk in diff::hunks(old, new, self.deadline) {
            let start = |side: usize| bytes[side].start;
            self.hunks.push([0, 1].map(|it| start(it) + hunk[it].start..start(it) + hunk[it].end));
        }
    }
}

impl Line<'_> {
    fn number_bytes(&self) -> Range<usize> {
        self.start..self.start + self.number.len()
    }

    /// The line without all that Word may count.
    fn wording(&self) -> String {
        if self.rest.trim().is_empty() && !self.number.contains([' ', '[']) {
            // A column of figures has nothing else to pair its lines by. The mark of a note is no figure.
            return self.number.to_owned();
        }
        let pieces = self.rest.trim_end_matches('\n').split_inclusive(['[', ']']);
        pieces.filter(|piece| piece.strip_suffix(']').and_then(numbers::mark).is_none()).collect()
    }
}

/// Whether some bytes are a number in brackets.
fn is_mark(text: &str, bytes: &Range<usize>) -> bool {
    text[..bytes.start].ends_with('[')
        && text[bytes.end..].starts_with(']')
        && numbers::mark(&text[bytes.clone()]).is_some()
}

fn bracketed(rest: &str) -> Option<&str> {
    rest.split_once(']').map(|(number, _)| number)
}

fn lines(text: &str) -> Vec<Line<'_>> {
    let mut start = 0;
    let mut lines = Vec::new();
    for line in text.split_inclusive('\n') {
        let (number, rest) = line.split_at(number(line).len());
        lines.push(Line { start, number, rest });
        start += line.len();
    }
    lines
}

/// The first word of a line if it is like `1.2`, `(a)` or `•`. It serves to pair lines, and may be an amount.
fn number(line: &str) -> &str {
    if let Some(label) = numbers::label(line) {
        return label;
    }
    let word = line.split_once(' ').map_or("", |(word, _)| word);
    let is_number = word.ends_with(['.', ')']) || !word.contains(char::is_alphabetic);
    if is_number && word.chars().count() <= NUMBER_CHARS_MAX && !word.contains('\t') {
        word
    } else {
        ""
    }
}
