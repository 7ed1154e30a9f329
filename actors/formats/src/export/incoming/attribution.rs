//! Attributes the differences that a comparison finds to the edits that were made. The two need not have the same
//! borders: a comparison takes whole words, and may keep another one of two equal words or swapped clauses.

use std::ops::Range;

use structure::clauses;
use structure::diff::Hunk;

use super::deadline;
use super::edits::{Cause, Edit, Edits};
use super::places::{distance, lines_around};
use super::reading::UNTRACKED;
use crate::export::compare::Credits;

impl Edits {
    /// The revision of each hunk: that of the nearest edit. An untracked edit also claims the hunk that is nearest to it.
    /// One in a header or a footer claims none before `margins_start`: it may be the number of a page, which has no hunk.
    pub(super) fn revisions_of(&self, hunks: &[Hunk], margins_start: [usize; 2]) -> Vec<usize> {
        let is_margin = |hunk: &Hunk| hunk.iter().zip(margins_start).all(|(it, at)| it.start >= at);
        let nearest = |hunk| self.all.iter().min_by_key(|edit| edit.rank(hunk));
        let mut revisions: Vec<_> =
            hunks.iter().map(|hunk| nearest(hunk).map_or(UNTRACKED, Edit::revision)).collect();
        for edit in self.all.iter().filter(|edit| edit.cause == Cause::Untracked) {
            let near =
                (0..hunks.len()).filter(|at| !is_margin(&edit.hunk) || is_margin(&hunks[*at]));
            if let Some(index) = near.min_by_key(|index| edit.distance(&hunks[*index])) {
                revisions[index] = UNTRACKED;
            }
        }
        revisions
    }

    pub(super) fn credits(&self, texts: [&str; 2]) -> Credits {
        let hunks = clauses::changes(texts[0], texts[1], deadline());
        let revisions = self.revisions_of(&hunks, texts.map(str::len));
        let [deleted, inserted] = [0, 1].map(|side| {
            let mut bytes = self.surroundings(texts[side], side);
            for (hunk, revision) in hunks.iter().zip(&revisions) {
                bytes[hunk[side].clone()].fill(*revision);
            }
            let mut edits: Vec<_> =
                self.all.iter().filter(|it| it.cause != Cause::Layout).collect();
            edits.sort_by_key(|edit| edit.cause == Cause::Untracked);
            edits.iter().for_each(|edit| bytes[edit.hunk[side].clone()].fill(edit.revision()));
            ranges(&bytes)
        });
        Credits { revisions: self.revisions.clone(), deleted, inserted, otherwise: UNTRACKED }
    }

    /// For each byte of a line with edits, the revision of the nearest one.
    fn surroundings(&self, text: &str, side: usize) -> Vec<usize> {
        let mut edits: Vec<_> = self.all.iter().collect();
        edits.sort_by_key(|edit| edit.hunk[side].start);
        let mut bytes = vec![UNTRACKED; text.len()];
        let mut last: Option<usize> = None;
        for edit in edits {
            let range = &edit.hunk[side];
            let lines = lines_around(text, range);
            let before = last.filter(|end| *end >= lines.start);
            let start = before.map_or_else(
                || lines.start.saturating_sub(1),
                |end| end.midpoint(range.start).min(range.start),
            );
            bytes[text.floor_char_boundary(start)..lines.end].fill(edit.revision());
            last = Some(range.end);
        }
        bytes
    }
}

impl Edit {
    fn revision(&self) -> usize {
        match self.cause {
            Cause::Tracked(revision) => revision,
            Cause::Untracked | Cause::Layout => UNTRACKED,
        }
    }

    fn distance(&self, [old, new]: &Hunk) -> usize {
        distance(&self.hunk[0], old).min(distance(&self.hunk[1], new))
    }

    /// Among tracked edits in one hunk, the author of the most new text comes first.
    fn rank(&self, hunk: &Hunk) -> impl Ord + use<> {
        let kind = match self.cause {
            Cause::Tracked(_) => Cause::Tracked(0),
            Cause::Untracked | Cause::Layout => self.cause,
        };
        let shared = [1, 0].map(|side| {
            let end = self.hunk[side].end.min(hunk[side].end);
            end.saturating_sub(self.hunk[side].start.max(hunk[side].start))
        });
        (self.distance(hunk), kind, std::cmp::Reverse(shared))
    }
}

fn ranges(revisions: &[usize]) -> Vec<(Range<usize>, usize)> {
    let mut ranges = Vec::new();
    let mut start = 0;
    for run in revisions.chunk_by(usize::eq) {
        ranges.push((start..start + run.len(), run[0]));
        start += run.len();
    }
    ranges
}
