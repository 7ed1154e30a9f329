//! Compares two texts, or two lists of words or lines. The algorithm is large and generic, so it is compiled here alone.

use std::fmt::Write as _;
use std::ops::Range;
use std::time::Instant;

use similar::algorithms::{Capture, Compact, Replace, myers};
use similar::udiff::UnifiedHunkHeader;
use similar::{DiffableStr as _, group_diff_ops};

pub use similar::{DiffOp, DiffTag};

/// Bytes of the old text, and the bytes of the new text that replace them.
pub type Hunk = [Range<usize>; 2];

/// The steps that turn `old` into `new`. After the deadline they are coarser, and still correct.
#[must_use]
pub fn steps(old: &[&str], new: &[&str], deadline: Instant) -> Vec<DiffOp> {
    let mut steps = Compact::new(Replace::new(Capture::new()), old, new);
    let Ok(()) =
        myers::diff_deadline(&mut steps, old, 0..old.len(), new, 0..new.len(), Some(deadline));
    steps.into_inner().into_inner().into_ops()
}

/// A unified diff without context, of texts whose last lines end with a line break.
#[must_use]
pub fn unified(old: &str, new: &str, deadline: Instant) -> String {
    let old = old.tokenize_lines();
    let new = new.tokenize_lines();
    let mut diff = String::new();
    for hunk in group_diff_ops(steps(&old, &new, deadline), 0) {
        // Writing to a string cannot fail.
        let _ = writeln!(diff, "{}", UnifiedHunkHeader::new(&hunk));
        for step in hunk {
            diff.extend(old[step.old_range()].iter().flat_map(|line| ["-", line]));
            diff.extend(new[step.new_range()].iter().flat_map(|line| ["+", line]));
        }
    }
    diff
}

/// The words in which two texts differ: lines are compared first, then the words of changed lines.
#[must_use]
pub fn hunks(old: &str, new: &str, deadline: Instant) -> Vec<Hunk> {
    narrowed([old, new], [0..old.len(), 0..new.len()], deadline)
}

/// A text with the changes that two others have made to it. Where both have changed the same words, `first` wins. An
/// insertion of `second` always stays.
#[must_use]
pub fn merged(base: &str, first: &str, second: &str, deadline: Instant) -> String {
    let own = hunks(base, first, deadline);
    let is_free = |[from, _]: &Hunk| {
        let next = own.get(own.partition_point(|[other, _]| other.end <= from.start));
        from.is_empty() || next.is_none_or(|[other, _]| from.end <= other.start)
    };
    let others = hunks(base, second, deadline).into_iter().filter(is_free);
    let others = others.map(|[from, to]| (from, &second[to]));
    let mut all: Vec<_> =
        own.iter().map(|[from, to]| (from.clone(), &first[to.clone()])).chain(others).collect();
    all.sort_by_key(|(from, _)| (from.start, from.end));
    let mut text = String::new();
    let mut done = None;
    for (from, words) in all {
        let copied = done.unwrap_or(0);
        let from = from.start.max(copied)..from.end.max(copied);
        text.push_str(&base[copied..from.start]);
        // Insertions at one place would run into each other.
        let is_apart = text.ends_with('\n') || words.starts_with('\n') || words.is_empty();
        if done == Some(from.start) && from.is_empty() && !is_apart {
            text.push_str("\n\n");
        }
        text.push_str(words);
        done = Some(from.end);
    }
    text + &base[done.unwrap_or(0)..]
}

/// The words of a hunk that differ.
pub(crate) fn narrowed(texts: [&str; 2], hunk: Hunk, deadline: Instant) -> Vec<Hunk> {
    let lines = refine(texts, hunk, |before, _| before.ends_with('\n'), deadline);
    lines.into_iter().flat_map(|lines| refine(texts, lines, is_word_end, deadline)).collect()
}

/// Whether a word ends between two texts. An amount such as `1,300.50` is one word.
pub(crate) fn is_word_end(before: &str, after: &str) -> bool {
    const SEPARATORS: [char; 2] = [',', '.'];
    let are_digits = |before: &str, after: &str| {
        before.ends_with(|sign: char| sign.is_ascii_digit())
            && after.starts_with(|sign: char| sign.is_ascii_digit())
    };
    let is_in_word =
        before.ends_with(char::is_alphanumeric) && after.starts_with(char::is_alphanumeric);
    !(is_in_word
        || before.strip_suffix(SEPARATORS).is_some_and(|before| are_digits(before, after))
        || after.strip_prefix(SEPARATORS).is_some_and(|after| are_digits(before, after)))
}

/// The parts of a hunk that differ, in pieces that end where `is_cut` says.
fn refine(
    texts: [&str; 2],
    hunk: Hunk,
    is_cut: fn(&str, &str) -> bool,
    deadline: Instant,
) -> Vec<Hunk> {
    if Instant::now() >= deadline {
        return vec![hunk];
    }
    let pieces = [0, 1].map(|side| pieces(&texts[side][hunk[side].clone()], is_cut));
    let mut ends = hunk.map(|range| range.start);
    let mut hunks = Vec::new();
    for step in steps(&pieces[0], &pieces[1], deadline) {
        let (tag, old, new) = step.as_tag_tuple();
        let hunk = [(0, old), (1, new)].map(|(side, range): (usize, _)| {
            let start = ends[side];
            ends[side] += range.map(|piece| pieces[side][piece].len()).sum::<usize>();
            start..ends[side]
        });
        hunks.extend((tag != DiffTag::Equal).then_some(hunk));
    }
    hunks
}

fn pieces(text: &str, is_cut: fn(&str, &str) -> bool) -> Vec<&str> {
    let places = text.char_indices().skip(1).map(|(at, _)| at);
    let cuts = places.filter(|&at| is_cut(&text[..at], &text[at..]));
    let mut start = 0;
    let all = cuts.chain([text.len()]).map(|end| &text[std::mem::replace(&mut start, end)..end]);
    all.filter(|piece| !piece.is_empty()).collect()
}
