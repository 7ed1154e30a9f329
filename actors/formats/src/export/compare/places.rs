//! Finds the bytes of each change in the two texts. The reader adds separators and notation that no element has, so a
//! change takes all that differs between the unchanged units around it.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Range;
use std::time::Instant;

use structure::clauses;
use structure::diff::Hunk;

use super::{NEW, OLD, SIDES};

#[derive(Default)]
pub(super) struct Places {
    kept: Vec<Hunk>,
    changed: [Vec<Piece>; 2],
    /// Where a change is that may have no text.
    points: HashMap<u32, Point>,
}

struct Piece {
    bytes: Range<usize>,
    change: u32,
}

struct Point {
    side: usize,
    position: usize,
}

type Parts = BTreeMap<u32, Vec<Hunk>>;

impl Places {
    pub(super) fn keep(&mut self, bytes: Hunk) {
        if bytes.iter().all(|range| !range.is_empty()) {
            self.kept.push(bytes);
        }
    }

    pub(super) fn change(&mut self, side: usize, bytes: Range<usize>, change: u32) {
        if bytes.is_empty() {
            self.points.insert(change, Point { side, position: bytes.start });
        } else {
            self.changed[side].push(Piece { bytes, change });
        }
    }

    /// The parts of each change. No two overlap.
    pub(super) fn parts(mut self, texts: [&str; 2]) -> Parts {
        self.kept.retain(|hunk| SIDES.into_iter().all(|side| hunk[side].end <= texts[side].len()));
        self.kept.sort_by_key(|hunk| (hunk[OLD].start, hunk[NEW].start));
        self.kept.push(texts.map(|text| text.len()..text.len()));
        self.changed.iter_mut().for_each(|pieces| pieces.sort_by_key(|piece| piece.bytes.start));
        let mut parts = Parts::new();
        let mut borders = vec![[0, 0]];
        let mut last_change = None;
        for kept in &self.kept {
            let done = borders[borders.len() - 1];
            if SIDES.into_iter().any(|side| kept[side].start < done[side]) {
                continue;
            }
            borders.push(SIDES.map(|side| kept[side].end));
            let gap = SIDES.map(|side| done[side]..kept[side].start);
            if gap.iter().all(Range::is_empty) {
                continue;
            }
            let pieces = SIDES.map(|side| within(&self.changed[side], &gap[side]));
            let [old, new] = SIDES.map(|side| texts[side][gap[side].clone()].split_whitespace());
            if let Some(piece) = pieces.iter().flatten().last() {
                last_change = Some(piece.change);
                divide(texts, &trimmed(texts, gap, &pieces), &pieces, &mut parts);
            } else if let Some(change) = last_change.filter(|_| {
                old.clone().chain(new.clone()).any(|it| it.contains(char::is_alphabetic))
                    && old.ne(new)
            }) {
                // The reader repeats a cell that spans rows.
                parts.entry(change).or_default().push(gap);
            }
        }
        for (change, Point { side, position }) in self.points {
            let border = borders[borders.partition_point(|it| it[side] <= position) - 1];
            parts.entry(change).or_insert_with(|| vec![border.map(|at| at..at)]);
        }
        parts
    }
}

/// The differences of the texts within two ranges.
pub(super) fn differences(texts: [&str; 2], ranges: &Hunk, deadline: Instant) -> Vec<Hunk> {
    let [old, new] = SIDES.map(|side| &texts[side][ranges[side].clone()]);
    let shifted = |hunk: Hunk| {
        SIDES.map(|side| ranges[side].start + hunk[side].start..ranges[side].start + hunk[side].end)
    };
    clauses::hunks(old, new, deadline).into_iter().map(shifted).collect()
}

/// The pieces in a gap. Neighbors of one change are joined.
fn within(all: &[Piece], gap: &Range<usize>) -> Vec<Piece> {
    let mut pieces: Vec<Piece> = Vec::new();
    let rest = &all[all.partition_point(|piece| piece.bytes.start < gap.start)..];
    for piece in rest.iter().take_while(|piece| piece.bytes.start < gap.end) {
        let end = piece.bytes.end.min(gap.end);
        match pieces
            .last_mut()
            .filter(|last| last.change == piece.change || piece.bytes.start < last.bytes.end)
        {
            Some(last) => last.bytes.end = last.bytes.end.max(end),
            None => pieces.push(Piece { bytes: piece.bytes.start..end, change: piece.change }),
        }
    }
    pieces
}

/// A gap without the characters around its pieces that both texts have.
fn trimmed(texts: [&str; 2], gap: Hunk, pieces: &[Vec<Piece>; 2]) -> Hunk {
    fn common(old: impl Iterator<Item = char>, new: impl Iterator<Item = char>) -> usize {
        old.zip(new).take_while(|(old, new)| old == new).map(|(old, _)| old.len_utf8()).sum()
    }
    let [old, new] = SIDES.map(|side| {
        &texts[side]
            [gap[side].start..pieces[side].first().map_or(gap[side].end, |it| it.bytes.start)]
    });
    let before = common(old.chars(), new.chars());
    let [old, new] = SIDES.map(|side| {
        &texts[side]
            [pieces[side].last().map_or(gap[side].start + before, |it| it.bytes.end)..gap[side].end]
    });
    let after = common(old.chars().rev(), new.chars().rev());
    gap.map(|range| range.start + before..range.end - after)
}

/// Shares a gap out among its changes.
fn divide(texts: [&str; 2], gap: &Hunk, pieces: &[Vec<Piece>; 2], parts: &mut Parts) {
    // At the end of a text or a cell, a paragraph has its separator before it.
    let leads =
        SIDES.map(|side| pieces[side].first().is_some_and(|it| it.bytes.start > gap[side].start));
    let mut inserting: HashSet<_> = pieces[NEW].iter().map(|piece| piece.change).collect();
    let mut rest = pieces.each_ref().map(Vec::as_slice);
    let mut done = SIDES.map(|side| gap[side].start);
    while let Some(next) =
        rest[OLD].first().filter(|it| !inserting.contains(&it.change)).or_else(|| rest[NEW].first())
    {
        inserting.remove(&next.change);
        let start = done;
        for side in SIDES {
            let Some((piece, later)) =
                rest[side].split_first().filter(|(it, _)| it.change == next.change)
            else {
                continue;
            };
            rest[side] = later;
            done[side] = match later.first() {
                Some(_) if leads[side] => {
                    piece.bytes.start + texts[side][piece.bytes.clone()].trim_end().len()
                }
                Some(following) => following.bytes.start,
                None => gap[side].end,
            };
        }
        if rest.iter().all(|side| side.is_empty()) {
            done = SIDES.map(|side| gap[side].end);
        }
        parts.entry(next.change).or_default().push(SIDES.map(|side| start[side]..done[side]));
    }
}
