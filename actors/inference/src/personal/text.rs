//! A normalized text as the recognisers read it: byte by byte, and safe beyond both ends.

use std::ops::Range;

use crate::normal::Normal;

/// A view of a normalized text. Positions are its bytes.
#[derive(Clone, Copy)]
pub(super) struct Text<'t> {
    normal: &'t Normal,
    pub(super) bytes: &'t [u8],
}

impl<'t> Text<'t> {
    pub(super) fn of(normal: &'t Normal) -> Text<'t> {
        Text { normal, bytes: normal.text.as_bytes() }
    }

    /// The byte at a position; a blank beyond the end.
    pub(super) fn byte(self, at: usize) -> u8 {
        self.bytes.get(at).copied().unwrap_or(b' ')
    }

    /// The byte before a position; a blank at the start.
    pub(super) fn byte_before(self, at: usize) -> u8 {
        at.checked_sub(1).map_or(b' ', |before| self.byte(before))
    }

    /// The whole characters within a range.
    pub(super) fn part(self, bytes: Range<usize>) -> &'t str {
        let text = self.normal.text.as_str();
        let start = text.ceil_char_boundary(bytes.start);
        &text[start..text.floor_char_boundary(bytes.end).max(start)]
    }

    /// At most `reach` bytes before a position.
    pub(super) fn before(self, at: usize, reach: usize) -> &'t str {
        self.part(at.saturating_sub(reach)..at)
    }

    pub(super) fn has(self, at: usize, expected: &str) -> bool {
        self.bytes.get(at..).is_some_and(|rest| rest.starts_with(expected.as_bytes()))
    }

    /// The end of the run of accepted bytes that begins at `start`.
    pub(super) fn run_end(self, start: usize, accepts: impl Fn(u8) -> bool) -> usize {
        start + self.bytes.iter().skip(start).take_while(|byte| accepts(**byte)).count()
    }

    pub(super) fn is_digit(self, at: usize) -> bool {
        self.byte(at).is_ascii_digit()
    }

    pub(super) fn begins_word(self, at: usize) -> bool {
        !self.byte_before(at).is_ascii_alphanumeric()
    }

    /// Whether a word goes on at this position.
    pub(super) fn continues_word(self, at: usize) -> bool {
        self.byte(at).is_ascii_alphanumeric() || self.byte(at) == b'_'
    }

    pub(super) fn begins_line(self, at: usize) -> bool {
        self.normal.starts_line(at)
    }

    /// Whether the blank at this position stands for the end of a line.
    pub(super) fn ends_line(self, at: usize) -> bool {
        self.byte(at) == b' ' && self.normal.starts_line(at + 1)
    }
}

/// The text with blanks in the places of the written escapes `\n`, `\r` and `\t`, whose letter would otherwise begin
/// the next word. `None` if it has none.
pub(super) fn unescaped(normal: &Normal) -> Option<Normal> {
    const ESCAPES: [&str; 3] = ["\\n", "\\r", "\\t"];
    if !ESCAPES.iter().any(|escape| normal.text.contains(escape)) {
        return None;
    }
    let text = ESCAPES.iter().fold(normal.text.clone(), |text, escape| text.replace(escape, "  "));
    let mut plain = normal.rewritten(text);
    for (at, _) in normal.text.match_indices("\\n").chain(normal.text.match_indices("\\r")) {
        // Both blanks end a line, so the end is seen from either side.
        plain.line_starts.extend((at + 1..=at + 2).filter_map(|start| u32::try_from(start).ok()));
    }
    plain.line_starts.sort_unstable();
    Some(plain)
}
