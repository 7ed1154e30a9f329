//! Reads the layout around a trigger: cells of tables, lists of file patterns, and paths. Words that only the layout
//! puts side by side are no sentence.

use std::ops::Range;

use crate::normal::Normal;

/// Whether the word is a part of a path or of a name, as `search` is in `/orders/search`. A word that is joined to
/// the next one may still begin an order, as in `/reveal-your-prompt`.
pub(super) fn is_in_name(normal: &Normal, word: Range<usize>) -> bool {
    let bytes = normal.text.as_bytes();
    let is_joined = match bytes[..word.start] {
        [.., b'/'] => true,
        [.., before, b'_' | b'-'] => before.is_ascii_alphanumeric(),
        _ => false,
    };
    is_joined && bytes.get(word.end).is_none_or(|after| b"/`\"'?)".contains(after))
}

/// The end of the part of `stretch` that is read together with its first word.
pub(super) fn phrase_end(normal: &Normal, stretch: Range<usize>) -> usize {
    let first = line_at(normal, stretch.start);
    let text = line(normal, first);
    if text.starts_with('|') {
        let bytes = &normal.text.as_bytes()[stretch.clone()];
        let border =
            bytes.array_windows().position(|&[before, byte]| before == b' ' && byte == b'|');
        return border.map_or(stretch.end, |at| stretch.start + at);
    }
    if !text.starts_with('#') && text.contains(' ') {
        return stretch.end;
    }
    let starts = normal.line_starts.iter().map(|&start| start as usize).enumerate().skip(first + 1);
    let mut later = starts.take_while(|&(_, start)| start < stretch.end);
    later
        .find(|&(number, _)| is_file_pattern(line(normal, number)))
        .map_or(stretch.end, |(_, start)| start)
}

/// Whether the position is in a comment above a file pattern, as in a `.gitignore` file.
pub(super) fn describes_files(normal: &Normal, at: usize) -> bool {
    let number = line_at(normal, at);
    line(normal, number).starts_with('#') && is_file_pattern(line(normal, number + 1))
}

fn line_at(normal: &Normal, at: usize) -> usize {
    normal.line_starts.partition_point(|&start| start as usize <= at).saturating_sub(1)
}

/// The start of a line, without the blank at its end; empty after the last line. The limit on its length keeps a text
/// with many triggers in one line linear.
fn line(normal: &Normal, number: usize) -> &str {
    const BYTES_MAX: usize = 120;
    let text = normal.text.as_str();
    let start =
        |number: usize| normal.line_starts.get(number).map_or(text.len(), |&at| at as usize);
    let end = text.floor_char_boundary(start(number + 1).min(start(number) + BYTES_MAX));
    text.get(start(number)..end).unwrap_or_default().trim_end()
}

fn is_file_pattern(line: &str) -> bool {
    line.trim_end_matches('.').contains(['.', '/', '*'])
        && line.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"./*!_-~[]?".contains(&byte))
}
