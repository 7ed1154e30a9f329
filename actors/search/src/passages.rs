//! Cuts a text into sentences, and into passages that a sentence encoder reads whole. Cuts depend on the text near
//! them, so an edit leaves most passages and their vectors as they are. A change here needs a new `text::FORMAT`.

use std::ops::Range;

use structure::{Kind, Place, Structure};

/// About 256 tokens of English.
pub const PASSAGE_BYTES_MAX: usize = 1200;
/// A shorter paragraph, such as a heading, is joined to the next one.
const PARAGRAPH_BYTES_MIN: usize = 120;
/// The same for the blocks of a file, whose paragraphs are often single lines.
const BLOCKS_BYTES_MIN: usize = 400;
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
        let gap = &text[passages.last().map_or(0, |last| last.end)..sentence.start];
        let is_paragraph = gap.matches('\n').nth(1).is_some();
        add(
            &mut passages,
            sentence,
            if is_paragraph { PARAGRAPH_BYTES_MIN } else { PASSAGE_BYTES_MAX },
        );
    }
    passages
}

/// The passages of a text from a file. Each has whole rows of one table, or sentences of one section.
#[must_use]
pub fn passages_along(text: &str, structure: Option<&Structure>) -> Vec<Range<usize>> {
    let Some(structure) = structure else { return passages(text) };
    let blocks = structure.blocks();
    let mut passages: Vec<Range<usize>> = Vec::new();
    let mut has_body = false;
    for (at, block) in
        blocks.iter().enumerate().filter(|&(at, _)| !structure.continues_line(text, at))
    {
        let pieces =
            (at + 1..blocks.len()).take_while(|&next| structure.continues_line(text, next));
        let start = block.bytes.start;
        let own = &text[start..blocks[pieces.last().unwrap_or(at)].bytes.end];
        let above = &blocks[at.saturating_sub(1)];
        let is_other_part =
            above.place != block.place && !matches!(block.place, Some(Place::Page(_)));
        // A passage that has reached this size ends before the block.
        let mut bytes_max = match block.kind {
            _ if is_other_part || above.kind != block.kind && block.kind == Kind::Margin => 0,
            _ if !has_body => PASSAGE_BYTES_MAX,
            Kind::Row if structure.continues_table(text, at) => PASSAGE_BYTES_MAX,
            Kind::Heading(_) => 0,
            _ if above.kind == Kind::Row => 0,
            Kind::Item(1..) | Kind::Code | Kind::Margin => PASSAGE_BYTES_MAX,
            Kind::Item(0) | Kind::Paragraph | Kind::Quote | Kind::Row => BLOCKS_BYTES_MIN,
        };
        has_body = !matches!(block.kind, Kind::Heading(_));
        let whole = own.len() - own.trim_start_matches(' ').len()..own.trim_end().len();
        let is_whole =
            block.kind == Kind::Row && own.len() <= PASSAGE_BYTES_MAX && !whole.is_empty();
        for part in if is_whole { vec![whole] } else { sentences(own).collect() } {
            add(&mut passages, start + part.start..start + part.end, bytes_max);
            bytes_max = PASSAGE_BYTES_MAX;
        }
    }
    passages
}

/// Adds a sentence to the last passage, unless that has `bytes_max` or no room.
fn add(passages: &mut Vec<Range<usize>>, sentence: Range<usize>, bytes_max: usize) {
    let has_room = |last: &&mut Range<usize>| {
        let ends = last.len() >= bytes_max
            || last.len() >= EARLY_CUT_BYTES && sentence.len().is_multiple_of(3);
        !ends && sentence.end - last.start <= PASSAGE_BYTES_MAX
    };
    match passages.last_mut().filter(has_room) {
        Some(last) => last.end = sentence.end,
        None => passages.push(sentence),
    }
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
    let may_end = |sign| matches!(sign, '.' | '!' | '?' | '\n' | '。' | '！' | '？' | '؟' | '।');
    for (at, sign) in window.match_indices(may_end) {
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
