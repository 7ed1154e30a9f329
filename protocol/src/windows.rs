//! Splits a text that exceeds the size limit of a document into overlapping windows.

use std::cmp::Reverse;
use std::ops::Range;

/// The largest content of one document, in Unicode scalar values.
pub const CHARACTERS_MAX: usize = 20_000;

/// Characters that two windows share. Any text up to this length lies in one window as a whole.
pub const OVERLAP: usize = 500;

/// Windows begin and end between two words, unless a word is longer than this.
const WORD_MAX: usize = 100;

/// Most spans in the result of one window.
const SPANS_MAX: usize = 64;

/// The number of documents that a text counts as.
#[must_use]
pub fn units(text: &str) -> u32 {
    if text.len() <= CHARACTERS_MAX {
        1
    } else {
        text.chars().count().div_ceil(CHARACTERS_MAX) as u32
    }
}

/// The windows of a text, each with the character that it begins at.
#[must_use]
pub fn cut(text: &str) -> Vec<(usize, &str)> {
    let (mut rest, mut start) = (text.trim_end(), 0);
    let mut windows = Vec::new();
    while let Some((end, _)) = rest.char_indices().nth(CHARACTERS_MAX) {
        let window = &rest[..between_words(rest, end)];
        windows.push((start, window));
        let overlap = window.char_indices().nth_back(OVERLAP).map_or(0, |(at, _)| at);
        let (before, next) = rest.split_at(between_words(window, overlap));
        start += before.chars().count();
        rest = next;
    }
    windows.push((start, rest));
    windows
}

/// The position after the last white space shortly before `at`, or `at` itself.
fn between_words(text: &str, at: usize) -> usize {
    let mut near = text[..at].char_indices().rev().take(WORD_MAX);
    let blank = near.find(|(_, c)| c.is_whitespace());
    blank.map_or(at, |(blank, c)| blank + c.len_utf8())
}

/// Orders spans by position and removes repetitions. Both windows report a span in their overlap, and one of them
/// maybe only a part of it. `parts` gives the position and the reason of a span.
pub fn distinct<S>(mut spans: Vec<S>, parts: impl Fn(&S) -> (Range<u64>, &String)) -> Vec<S> {
    spans.sort_by_key(|span| (parts(span).0.start, Reverse(parts(span).0.end)));
    let mut kept: Vec<S> = Vec::with_capacity(spans.len());
    for span in spans {
        let (place, reason) = parts(&span);
        let mut near = kept.iter().rev().take(2 * SPANS_MAX).map(&parts);
        if !near.any(|(around, other)| other == reason && place.end <= around.end) {
            kept.push(span);
        }
    }
    kept
}
