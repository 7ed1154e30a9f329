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
    /// The changes that have the end of a paragraph.
    pub(super) of_blocks: HashSet<u32>,
    /// For each change that inserts or deletes a note, the place of that note in the result.
    pub(super) note_ranks: [HashMap<u32, usize>; 2],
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

/// The white space that comes and goes with a piece.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Separator {
    Before,
    After,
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

    /// Notes where two paired blocks begin and end. That keeps their changes apart from those of their neighbors.
    pub(super) fn surround(&mut self, bytes: Hunk) {
        if bytes.iter().all(|range| !range.is_empty()) {
            self.kept.push(bytes.clone().map(|range| range.start..range.start));
            self.kept.push(bytes.map(|range| range.end..range.end));
        }
    }

    /// The parts of each change within some regions of the texts. No two overlap.
    pub(super) fn parts(mut self, texts: [&str; 2], regions: &[Hunk]) -> Parts {
        self.kept.retain(|hunk| {
            !hunk[OLD].is_empty()
                || SIDES.into_iter().all(|side| is_edge(texts[side], hunk[side].start))
        });
        self.kept.sort_by_key(|hunk| [hunk[OLD].start, hunk[NEW].start, hunk[OLD].end]);
        for side in SIDES {
            // The line break before a region belongs to it, and not to the paragraph that it ends.
            let is_separator = |at: usize| at > 0 && regions.iter().any(|it| it[side].start == at);
            self.kept.retain(|hunk| !is_separator(hunk[side].start) || hunk[side].is_empty());
            self.changed[side].retain(|piece| !is_separator(piece.bytes.start));
            self.changed[side].sort_by_key(|piece| piece.bytes.start);
        }
        let mut parts = Parts::new();
        let borders: Vec<_> =
            regions.iter().flat_map(|region| self.region(texts, region, &mut parts)).collect();
        for (change, Point { side, position }) in self.points {
            let border = borders[borders.partition_point(|it| it[side] <= position) - 1];
            parts.entry(change).or_insert_with(|| vec![border.map(|at| at..at)]);
        }
        parts
    }

    /// Adds the parts of a region, and returns positions that are in none of them.
    fn region(&self, texts: [&str; 2], region: &Hunk, parts: &mut Parts) -> Vec<[usize; 2]> {
        let mut previous = region.clone().map(|range| range.start..range.start);
        let end = region.clone().map(|range| range.end..range.end);
        let mut borders = vec![SIDES.map(|side| region[side].start)];
        let mut last_change = None;
        for kept in self.kept.iter().chain([&end]) {
            if SIDES.into_iter().any(|side| {
                kept[side].start < previous[side].end || kept[side].end > region[side].end
            }) {
                continue;
            }
            let mut gap = SIDES.map(|side| previous[side].end..kept[side].start);
            let pieces = SIDES.map(|side| within(&self.changed[side], &gap[side]));
            last_change = pieces.iter().flatten().last().map(|it| it.change).or(last_change);
            if self.are_last_blocks(shown(texts, &gap), &pieces) {
                if shown(texts, &previous).iter().all(|it| matches!(*it, "\n" | " ")) {
                    gap = SIDES.map(|side| previous[side].start..gap[side].end);
                    borders.pop();
                }
                self.divide(texts, &gap, &pieces, Separator::Before, parts);
            } else if pieces.iter().any(|side| !side.is_empty()) {
                self.divide(texts, &trimmed(texts, gap, &pieces), &pieces, Separator::After, parts);
            } else if let Some(change) = last_change.filter(|_| words_differ(shown(texts, &gap))) {
                // The reader repeats a cell that spans rows.
                parts.entry(change).or_default().push(gap);
            }
            borders.push(SIDES.map(|side| kept[side].end));
            previous.clone_from(kept);
        }
        borders
    }

    /// Shares a gap out among its changes.
    fn divide(
        &self,
        texts: [&str; 2],
        gap: &Hunk,
        pieces: &[Vec<Piece>; 2],
        separator: Separator,
        parts: &mut Parts,
    ) {
        let mut inserting: HashSet<_> = pieces[NEW].iter().map(|piece| piece.change).collect();
        let mut rest = pieces.each_ref().map(Vec::as_slice);
        let mut done = SIDES.map(|side| gap[side].start);
        loop {
            let [old, new] =
                SIDES.map(|side| self.note_ranks[side].get(&rest[side].first()?.change));
            let earlier_note = old.zip(new).map(|(old, new)| if old < new { OLD } else { NEW });
            let only_deletes = rest[OLD].first().is_some_and(|it| !inserting.contains(&it.change));
            let side = earlier_note.unwrap_or(if only_deletes { OLD } else { NEW });
            let Some(next) = rest[side].first() else { return };
            inserting.remove(&next.change);
            let start = done;
            for side in SIDES.into_iter().filter(|it| earlier_note.is_none() || *it == side) {
                let Some((piece, later)) =
                    rest[side].split_first().filter(|(it, _)| it.change == next.change)
                else {
                    continue;
                };
                rest[side] = later;
                done[side] = match later.first() {
                    Some(_) if separator == Separator::Before => {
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

    /// Whether a gap has several changes of whole blocks at the end of a region or a cell, where no separator follows.
    fn are_last_blocks(&self, gap: [&str; 2], pieces: &[Vec<Piece>; 2]) -> bool {
        let changes: HashSet<_> = pieces.iter().flatten().map(|piece| piece.change).collect();
        let is_open =
            |side: usize| !pieces[side].is_empty() && !gap[side].ends_with(char::is_whitespace);
        changes.len() > 1 && changes.is_subset(&self.of_blocks) && SIDES.into_iter().any(is_open)
    }
}

/// The differences of the texts within two ranges.
pub(super) fn differences(texts: [&str; 2], ranges: &Hunk, deadline: Instant) -> Vec<Hunk> {
    let [old, new] = shown(texts, ranges);
    let shifted = |hunk: Hunk| {
        SIDES.map(|side| ranges[side].start + hunk[side].start..ranges[side].start + hunk[side].end)
    };
    clauses::hunks(old, new, deadline).into_iter().map(shifted).collect()
}

fn shown<'t>(texts: [&'t str; 2], hunk: &Hunk) -> [&'t str; 2] {
    SIDES.map(|side| &texts[side][hunk[side].clone()])
}

/// False between a word and its notation, such as `~~`.
fn is_edge(text: &str, at: usize) -> bool {
    [text[..at].chars().next_back(), text[at..].chars().next()]
        .iter()
        .any(|it| it.is_none_or(char::is_whitespace))
}

fn words_differ(texts: [&str; 2]) -> bool {
    texts.iter().any(|text| text.contains(char::is_alphabetic))
        && texts[OLD].split_whitespace().ne(texts[NEW].split_whitespace())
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
