//! Compares the text that a redline leads to with the text that an accepted export has. Word counts clauses and notes
//! by itself, so their numbers are compared apart from the words.

use std::collections::{BTreeSet, HashSet};

use super::atoms::{Atom, Count};
use super::check;
use super::redline::Side;
use crate::docx::trace::Kind;

/// Stands for a number. Texts have lost this character, because XML forbids it.
const NUMBER: &str = "\u{ffff}";

/// A new text. Each of its lines and numbers has the index of the group of atoms that it comes from.
#[derive(Default)]
pub(super) struct Outcome {
    lines: Vec<(String, usize)>,
    pub(super) numbers: Vec<Number>,
    last_group: usize,
}

/// A number, a bullet or the mark of a note.
pub(super) struct Number {
    pub(super) text: String,
    count: Count,
    group: usize,
}

impl Outcome {
    pub(super) fn push(&mut self, group: usize, atoms: &[Atom<'_>]) {
        self.last_group = group;
        let is_row = atoms.iter().any(|atom| atom.kind() == Some(Kind::RowEnd));
        let mut text = String::new();
        for atom in atoms.iter().filter(|atom| atom.fate.is_in(Side::New)) {
            let Some(count) = atom.count() else {
                // The reader has spaces for the tabs and line breaks inside of a cell.
                let is_in_cell =
                    is_row && atom.is_inserted() || atom.token().is_some_and(|it| it.is_in_row);
                text.extend(
                    atom.text
                        .chars()
                        .map(|it| if is_in_cell && it.is_whitespace() { ' ' } else { it }),
                );
                continue;
            };
            let number = atom.text.trim_end();
            text.extend([NUMBER, &atom.text[number.len()..]]);
            self.numbers.push(Number { text: number.to_owned(), count, group });
        }
        self.lines.extend(check::lines(&text).map(|line| (line, group)));
    }

    /// The groups that `found` does not have as it should. `None` if the two agree. Only the first
    /// `numbers_max` wrong numbers count.
    pub(super) fn wrong_groups(&self, found: &Self, numbers_max: usize) -> Option<BTreeSet<usize>> {
        let pairs = self.lines.iter().zip(&found.lines);
        let equal = pairs.take_while(|((wanted, _), (found, _))| wanted == found).count();
        if equal == self.lines.len() && equal == found.lines.len() {
            let wrong = self.renumbered(found).filter(|number| number.count == Count::Same);
            let groups: BTreeSet<_> = wrong.take(numbers_max).map(|number| number.group).collect();
            return (!groups.is_empty()).then_some(groups);
        }
        let all: HashSet<_> = found.lines.iter().map(|(line, _)| line).collect();
        let missing = self.lines.iter().filter(|(line, _)| !all.contains(line));
        let missing: BTreeSet<_> = missing.map(|(_, group)| *group).collect();
        if !missing.is_empty() {
            return Some(missing);
        }
        // A surplus or displaced line comes from a group between the last equal line and the next one.
        let first = self.lines[..equal].last().map_or(0, |(_, group)| *group);
        let last = self.lines.get(equal).map_or(self.last_group, |(_, group)| *group);
        Some((first..=last).collect())
    }

    /// The numbers that differ in a text with the same lines.
    pub(super) fn renumbered<'a>(&'a self, found: &'a Self) -> impl Iterator<Item = &'a Number> {
        let pairs = self.numbers.iter().zip(&found.numbers);
        pairs.filter(|(wanted, found)| wanted.text != found.text).map(|(wanted, _)| wanted)
    }
}
