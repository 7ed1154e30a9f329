//! Cuts a text into sentences, and into passages that a sentence encoder reads whole. Cuts depend on the text near
//! them, so an edit leaves most passages and their vectors as they are. A change here needs a new `text::FORMAT`.

use std::ops::Range;

/// About 256 tokens of English.
pub const PASSAGE_BYTES_MAX: usize = 1200;
/// A shorter paragraph, such as a heading, is joined to the next one.
const PARAGRAPH_BYTES_MIN: usize = 120;
/// From this size on, a passage ends after one sentence in three, chosen by its length.
const EARLY_CUT_BYTES: usize = 850;
/// A line of at least this size without a full stop was probably wrapped.
const WRAPPED_BYTES_MIN: usize = 55;
const ABBREVIATIONS: [&str; 12] =
    ["Dr", "Mr", "Mrs", "Ms", "Prof", "St", "No", "Fig", "vs", "e.g", "i.e", "U.S"];

/// The passages of a text, as ranges of bytes.
#[must_use]
pub fn passages(text: &str) -> Vec<Range<usize>> {
    let mut passages: Vec<Range<usize>> = Vec::new();
    for sentence in sentences(text) {
        let has_room = |last: &&mut Range<usize>| {
            let is_paragraph = text[last.end..sentence.start].matches('\n').nth(1).is_some();
            let ends = is_paragraph && last.len() >= PARAGRAPH_BYTES_MIN
                || last.len() >= EARLY_CUT_BYTES && sentence.len() % 3 == 0;
            !ends && sentence.end - last.start <= PASSAGE_BYTES_MAX
        };
        match passages.last_mut().filter(has_room) {
            Some(last) => last.end = sentence.end,
            None => passages.push(sentence),
        }
    }
    passages
}

/// The sentences of a text without the white space around them. One that is longer than a passage is divided.
pub fn sentences(text: &str) -> impl Iterator<Item = Range<usize>> {
    let mut end = 0;
    std::iter::from_fn(move || {
        let rest = text[end..].trim_start();
        let start = text.len() - rest.len();
        end = start + rest[..sentence_bytes(rest)].trim_end().len();
        (start < end).then_some(start..end)
    })
}

fn sentence_bytes(text: &str) -> usize {
    let window = &text[..text.floor_char_boundary(PASSAGE_BYTES_MAX)];
    for (at, sign) in window.match_indices(['.', '!', '?', '\n', '。', '！', '？', '؟', '।'])
    {
        let (before, after) = (&window[..at], &window[at + sign.len()..]);
        if sign == "\n" {
            if ends_with_line(before, after) {
                return at;
            }
            continue;
        }
        let after = after.trim_start_matches(['"', '”', '’', ')']);
        let is_stop = || sign != "." || !is_abbreviation(before);
        if !sign.is_ascii() || after.starts_with(char::is_whitespace) && is_stop() {
            return window.len() - after.len();
        }
    }
    window.rfind(char::is_whitespace).filter(|_| window.len() < text.len()).unwrap_or(window.len())
}

pub(crate) fn ends_with_line(before: &str, after: &str) -> bool {
    let line = before.rsplit('\n').next().unwrap_or(before);
    let next = after.trim_start_matches([' ', '\t', '\r']);
    next.starts_with(['\n', '-', '*', '#', '|'])
        || line.len() < WRAPPED_BYTES_MIN && !next.starts_with(char::is_lowercase)
}

pub(crate) fn is_abbreviation(before: &str) -> bool {
    let word = before.rsplit([' ', '\n', '(']).next().unwrap_or(before);
    ABBREVIATIONS.contains(&word) || word.len() == 1 && word.starts_with(char::is_uppercase)
}
