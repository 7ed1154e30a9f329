//! Compares texts clause by clause. An inserted clause changes the numbers of all later ones, and a comparison of mere
//! words would match parts of those numbers with each other.

use std::collections::HashSet;
use std::ops::Range;
use std::time::Instant;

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
}

/// The words in which two texts differ. A number changes as a whole, and a new clause comes with its number.
#[must_use]
pub fn hunks(old: &str, new: &str, deadline: Instant) -> Vec<Hunk> {
    let texts = [old, new];
    let has_clauses = texts.iter().any(|text| text.contains('\n'))
        && texts.iter().any(|text| text.lines().any(|line| !number(line).is_empty()));
    if !has_clauses || Instant::now() >= deadline {
        return diff::hunks(old, new, deadline);
    }
    let lines = texts.map(lines);
    let [old, new] = lines.each_ref().map(|lines| -> Vec<_> {
        lines.iter().map(|line| line.rest.trim_end_matches('\n')).collect()
    });
    let mut comparison = Comparison { texts, lines, deadline, hunks: Vec::new() };
    for step in steps(&old, &new, deadline) {
        match step.as_tag_tuple() {
            (DiffTag::Equal, old, new) => old.zip(new).for_each(|(a, b)| comparison.pair([a, b])),
            (DiffTag::Delete | DiffTag::Insert | DiffTag::Replace, old, new) => {
                comparison.changed(old, new);
            }
        }
    }
    comparison.hunks
}

impl Comparison<'_> {
    /// Pairs the lines that resemble each other.
    fn changed(&mut self, mut old: Range<usize>, mut new: Range<usize>) {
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
        let numbers = lines.map(|line| line.start..line.start + line.number.len());
        let rests =
            lines.map(|it| it.start + it.number.len()..it.start + it.number.len() + it.rest.len());
        let is_same = lines[0].rest == lines[1].rest;
        self.hunks.extend((lines[0].number != lines[1].number).then_some(numbers));
        if !is_same {
            self.words(&rests);
        }
    }

    /// Lines without a counterpart. One clause in the place of another is still compared by its words.
    fn replace(&mut self, indexes: [Range<usize>; 2]) {
        let lines = [0, 1].map(|side| &self.lines[side][indexes[side].clone()]);
        let bytes = [0, 1].map(|side| {
            let start =
                |at: usize| self.lines[side].get(at).map_or(self.texts[side].len(), |it| it.start);
            start(indexes[side].start)..start(indexes[side].end)
        });
        match lines {
            [[old], [new]] if old.number == new.number => self.words(&bytes),
            _ if lines.into_iter().flatten().all(|line| line.number.is_empty()) => {
                self.words(&bytes)
            }
            _ => self.hunks.push(bytes),
        }
    }

    fn words(&mut self, bytes: &Hunk) {
        let [old, new] = [0, 1].map(|side| &self.texts[side][bytes[side].clone()]);
        for hunk in diff::hunks(old, new, self.deadline) {
            let start = |side: usize| bytes[side].start;
            self.hunks.push([0, 1].map(|it| start(it) + hunk[it].start..start(it) + hunk[it].end));
        }
    }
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

/// The first word of a line if it is like `1.2`, `(a)` or `•`.
fn number(line: &str) -> &str {
    let word = line.split_once(' ').map_or("", |(word, _)| word);
    let is_number = word.ends_with(['.', ')']) || !word.contains(char::is_alphabetic);
    if is_number && word.chars().count() <= NUMBER_CHARS_MAX && !word.contains('\t') {
        word
    } else {
        ""
    }
}
