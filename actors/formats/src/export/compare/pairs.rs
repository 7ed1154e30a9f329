//! Finds the blocks of two lists that are versions of each other.

use std::time::Instant;

use structure::diff::{DiffTag, Hunk, steps};

use super::story::Block;
use super::{NEW, OLD, SIDES};

/// The blocks of each side that are weighed against each other at once.
const WINDOW: usize = 200;
/// The share of common words from which two blocks are paired.
const LIKENESS_MIN: f32 = 0.4;

pub(super) type Lists<'b, 'a> = [&'b [Block<'a>]; 2];

/// Pairs in their order. One side has several paragraphs where one was split, or some were joined.
pub(super) fn find(lists: Lists<'_, '_>, deadline: Instant) -> Vec<Hunk> {
    // Empty paragraphs are all alike, so they would tie unrelated places together.
    let shown =
        lists.map(|list| (0..list.len()).filter(|at| !list[*at].is_blank).collect::<Vec<_>>());
    let keys =
        SIDES.map(|side| shown[side].iter().map(|at| &*lists[side][*at].key).collect::<Vec<_>>());
    let mut pairs = Vec::new();
    let mut done = [0, 0];
    for step in steps(&keys[OLD], &keys[NEW], deadline) {
        let old = &shown[OLD][done[OLD]..][..step.old_range().len()];
        let new = &shown[NEW][done[NEW]..][..step.new_range().len()];
        done = [done[OLD] + old.len(), done[NEW] + new.len()];
        if step.tag() == DiffTag::Equal {
            pairs.extend(old.iter().zip(new).map(|(old, new)| [*old, *new]));
        } else {
            push_similar(lists, [old, new], &mut pairs);
        }
    }
    let mut pairs: Vec<Hunk> = pairs.into_iter().map(|pair| pair.map(|at| at..at + 1)).collect();
    for index in 0..pairs.len() {
        SIDES.into_iter().for_each(|side| extend(lists, &mut pairs, index, side));
    }
    pairs
}

/// The share of their words that two sorted lists have in common.
pub(super) fn likeness(one: &[u64], other: &[u64]) -> f32 {
    2.0 * common(one, other) as f32 / (one.len() + other.len()).max(1) as f32
}

fn common(one: &[u64], other: &[u64]) -> usize {
    let mut at = 0;
    let mut count = 0;
    for word in one {
        while at < other.len() && other[at] < *word {
            at += 1;
        }
        if at < other.len() && other[at] == *word {
            at += 1;
            count += 1;
        }
    }
    count
}

fn push_similar(lists: Lists<'_, '_>, mut rest: [&[usize]; 2], pairs: &mut Vec<[usize; 2]>) {
    while rest.iter().all(|side| !side.is_empty()) {
        let window = rest.map(|side| &side[..side.len().min(WINDOW)]);
        let found = best(lists, window);
        pairs.extend(found.iter().map(|pair| SIDES.map(|side| window[side][pair[side]])));
        let longer = usize::from(rest[NEW].len() > rest[OLD].len());
        match found.last() {
            Some(last) => rest = SIDES.map(|side| &rest[side][last[side] + 1..]),
            None => rest[longer] = &rest[longer][window[longer].len()..],
        }
    }
}

/// The positions in a window of the pairs with the greatest sum of likeness.
fn best(lists: Lists<'_, '_>, [old, new]: [&[usize]; 2]) -> Vec<[usize; 2]> {
    let mut sums = vec![vec![0.0_f32; new.len() + 1]; old.len() + 1];
    for row in (0..old.len()).rev() {
        for column in (0..new.len()).rev() {
            let one = &lists[OLD][old[row]];
            let other = &lists[NEW][new[column]];
            let share =
                if one.shape == other.shape { likeness(&one.words, &other.words) } else { 0.0 };
            let paired =
                if share >= LIKENESS_MIN { share + sums[row + 1][column + 1] } else { 0.0 };
            sums[row][column] = paired.max(sums[row + 1][column]).max(sums[row][column + 1]);
        }
    }
    let mut pairs = Vec::new();
    let mut row = 0;
    let mut column = 0;
    while sums[row][column] > 0.0 {
        if sums[row + 1][column] >= sums[row][column] {
            row += 1;
        } else if sums[row][column + 1] >= sums[row][column] {
            column += 1;
        } else {
            pairs.push([row, column]);
            row += 1;
            column += 1;
        }
    }
    pairs
}

/// Adds the free neighbors on one side of a pair whose words the paragraph on the other side has too.
fn extend(lists: Lists<'_, '_>, pairs: &mut [Hunk], index: usize, side: usize) {
    let [whole] = &lists[1 - side][pairs[index][1 - side].clone()] else { return };
    let start = pairs[..index].last().map_or(0, |pair| pair[side].end);
    let end = pairs.get(index + 1).map_or(lists[side].len(), |pair| pair[side].start);
    let range = &mut pairs[index][side];
    let first = &lists[side][range.start];
    let mut words = first.words.clone();
    let mut takes = |block: &Block<'_>| {
        if !whole.is_paragraph() || !block.is_paragraph() || block.parent != first.parent {
            return false;
        }
        let mut joined = [&words[..], &block.words].concat();
        joined.sort_unstable();
        let gained = common(&joined, &whole.words) - common(&words, &whole.words);
        let fits = 4 * gained > 3 * block.words.len();
        if fits {
            words = joined;
        }
        fits
    };
    range.end += lists[side][range.end..end].iter().take_while(|it| takes(it)).count();
    range.start -= lists[side][start..range.start].iter().rev().take_while(|it| takes(it)).count();
}
