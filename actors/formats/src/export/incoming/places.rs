//! Ranges in two texts, and the way from one text to the other along known hunks.

use std::ops::Range;

use structure::diff::Hunk;

use crate::export::check;

/// The new bytes for some old ones. A border inside of a hunk moves out to its edge, and new text at a border stays
/// outside. The hunks are sorted.
pub(super) fn mapped(hunks: &[Hunk], range: &Range<usize>) -> Range<usize> {
    let after = |[old, new]: &Hunk, at: usize| new.end + at.saturating_sub(old.end);
    let begun = hunks.partition_point(|[old, _]| old.start < range.end);
    let end = hunks[..begun].last().map_or(range.end, |hunk| after(hunk, range.end));
    let ended = hunks.partition_point(|[old, _]| old.end <= range.start);
    let start = match hunks.get(ended).filter(|[old, _]| old.start < range.start) {
        Some([_, new]) => new.start,
        None => hunks[..ended].last().map_or(range.start, |hunk| after(hunk, range.start)),
    };
    start.min(end)..end
}

/// Old bytes together with the hunks that their borders cut.
pub(super) fn widened(hunks: &[Hunk], range: &Range<usize>) -> Range<usize> {
    let around = |at: usize| {
        let next = hunks.get(hunks.partition_point(|[old, _]| old.end <= at));
        next.filter(|[old, _]| old.start < at).map_or(at..at, |[old, _]| old.clone())
    };
    around(range.start).start..around(range.end).end
}

pub(super) fn reversed(hunks: &[Hunk]) -> Vec<Hunk> {
    hunks.iter().map(|[old, new]| [new.clone(), old.clone()]).collect()
}

/// 0 for ranges that share a byte, 1 for those that touch, and more with each byte between them.
pub(super) fn distance(one: &Range<usize>, other: &Range<usize>) -> usize {
    (one.start.max(other.start) + 1).saturating_sub(one.end.min(other.end))
}

/// The whole lines that a range touches, with their breaks.
pub(super) fn lines_around(text: &str, range: &Range<usize>) -> Range<usize> {
    let start = text[..range.start].rfind('\n').map_or(0, |at| at + 1);
    start..text[range.end..].find('\n').map_or(text.len(), |at| range.end + at + 1)
}

/// Whether a replacement only changes white space that separates no words, cells or lines.
pub(in crate::export) fn is_spacing(text: &str, range: &Range<usize>, replacement: &str) -> bool {
    if !text[range.clone()].split_whitespace().eq(replacement.split_whitespace()) {
        return false;
    }
    let lines = lines_around(text, range);
    let changed = [&text[lines.start..range.start], replacement, &text[range.end..lines.end]];
    check::lines(&text[lines]).eq(check::lines(&changed.concat()))
}
