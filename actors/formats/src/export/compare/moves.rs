//! Turns a deleted and an inserted paragraph with nearly the same words into one move.

use std::collections::HashMap;
use std::time::Instant;

use structure::diff::Hunk;

use super::ledger::Ledger;
use super::pairs::likeness;
use super::script::Script;
use super::story::Role;
use super::{NEW, OLD, SIDES};

/// Shorter paragraphs are alike by chance.
const WORDS_MIN: usize = 3;
const LIKENESS_MIN: f32 = 0.7;

impl Script<'_> {
    pub(super) fn find_moves(&mut self, ledger: &Ledger<'_>) {
        let [deleted, mut inserted] = std::mem::take(&mut self.single);
        let mut joined = HashMap::new();
        let mut previous: Option<Hunk> = None;
        let mut change = 0;
        let long = deleted.iter().filter(|old| old.words.len() >= WORDS_MIN);
        for old in long.take_while(|_| Instant::now() < ledger.deadline) {
            let shares =
                inserted.iter().map(|new| likeness(&old.words, &new.words)).enumerate().rev();
            let best = shares
                .filter(|(_, share)| *share >= LIKENESS_MIN)
                .max_by(|one, other| one.1.total_cmp(&other.1));
            let Some((index, _)) = best else { continue };
            let ranges = [old.units.clone(), inserted.remove(index).units];
            let [Some(from), Some(to)] = SIDES.map(|side| self.marks[side][ranges[side].start])
            else {
                continue;
            };
            // A clause moves together with its sub-clauses.
            if !previous.is_some_and(|last| {
                SIDES.into_iter().all(|side| last[side].end == ranges[side].start)
            }) {
                change = from.change;
            }
            joined.extend([(from.change, change), (to.change, change)]);
            self.set_moved(&ranges, true);
            for hunk in self.differences(&ranges, ledger, |_, unit| {
                matches!(unit.role, Role::Reference | Role::Object)
            }) {
                self.set_moved(&hunk, false);
            }
            self.set_moved(&ranges.clone().map(|range| range.end - 1..range.end), true);
            previous = Some(ranges);
        }
        for mark in self.marks.iter_mut().flatten().flatten() {
            mark.change = joined.get(&mark.change).copied().unwrap_or(mark.change);
        }
    }

    fn set_moved(&mut self, ranges: &Hunk, is_move: bool) {
        for side in [OLD, NEW] {
            self.marks[side][ranges[side].clone()]
                .iter_mut()
                .flatten()
                .for_each(|mark| mark.is_move = is_move);
        }
    }
}
