//! Finds the numbers and passwords that the header of their column identifies, in tables of plain text.
//!
//! It reads the original text, because the normal form has no tabs.

use std::ops::Range;

use super::{Found, Kind, labels, numbers, passwords, text::Text};
use crate::normal::Normal;

const SEPARATORS: [u8; 4] = *b"\t|;,";
/// Bytes of the longest cell that can be a label or a number.
const CELL_BYTES_MAX: usize = 48;

#[derive(Clone, Copy)]
enum Column {
    /// Numbers, with their label.
    Numbers(&'static str),
    Passwords,
}

struct Header {
    separator: u8,
    columns: Vec<Option<Column>>,
    /// Blanks stand around the names, as they do in sentences, code and manuals.
    is_spaced: bool,
}

/// The values in labelled columns, in bytes of `text`. A table ends at a line that has text but not its separator.
pub(super) fn find(text: &str) -> Vec<Found> {
    let mut found = Vec::new();
    let mut header: Option<Header> = None;
    let mut previous = "";
    let mut start = 0;
    while let Some(line) = text[start..].split_inclusive('\n').next() {
        let mut end = start + line.len();
        let mut is_row = line.trim().is_empty();
        if !is_row && let Some(table) = header.take() {
            let cells = cells(text, start, table.separator);
            end = cells.last().map_or(end, |last| last.end);
            is_row = cells.len() == table.columns.len();
            // After a blank line, a line that is no row with a digit begins something else.
            let goes_on = !previous.trim().is_empty()
                || is_row && line.contains(|c: char| c.is_ascii_digit());
            is_row &= goes_on;
            if goes_on && cells.len() > 1 {
                found.extend(table.values(text, &cells));
                header = Some(table);
            }
        }
        if !is_row {
            header = Header::of(line, previous).or(header);
        }
        previous = line;
        start = end;
    }
    found
}

impl Header {
    fn of(line: &str, previous: &str) -> Option<Header> {
        let separator = SEPARATORS.into_iter().find(|sign| line.as_bytes().contains(sign))?;
        let cells = cells(line, 0, separator);
        let names: Vec<&str> = cells.iter().map(|cell| &line[content(line, cell)]).collect();
        // In a list of settings or of arguments, "password" is a value and no header.
        let is_name =
            |name: &&str| name.chars().all(|c| c.is_alphanumeric() || " _-./#\u{feff}".contains(c));
        let is_first = !previous.as_bytes().contains(&separator) && names.iter().all(is_name);
        let column = |name: &&str| {
            let name = Normal::of(Some(*name).filter(|name| name.len() <= CELL_BYTES_MAX)?).text;
            let joined = name.replace([' ', '_', '-'], "");
            if is_first && passwords::NAMES.split('|').any(|known| joined.ends_with(known)) {
                return Some(Column::Passwords);
            }
            labels::of_column(&name).map(Column::Numbers)
        };
        let columns: Vec<_> = names.iter().map(column).collect();
        let is_spaced =
            names.contains(&"") || cells.iter().any(|cell| line[cell.clone()].starts_with(' '));
        columns.iter().any(Option::is_some).then_some(Header { separator, columns, is_spaced })
    }

    fn values(&self, text: &str, cells: &[Range<usize>]) -> Vec<Found> {
        let mut found = Vec::new();
        for (cell, column) in cells.iter().zip(&self.columns) {
            match column {
                Some(Column::Numbers(label)) => {
                    found.extend(in_cell(label, cell.start, &text[cell.clone()]));
                }
                Some(Column::Passwords) if cells.len() == self.columns.len() => {
                    let bytes = content(text, cell);
                    let value = text[bytes.clone()].to_lowercase();
                    let is_random = passwords::is_random(&value) && !value.contains(' ');
                    if passwords::is_value(&value) && (is_random || !self.is_spaced) {
                        found.push(Found { kind: Kind::Secret, bytes });
                    }
                }
                Some(Column::Passwords) | None => {}
            }
        }
        found
    }
}

/// The cells of the row at `start`; the last one has the line break. A quoted cell can have separators and lines.
fn cells(text: &str, mut start: usize, separator: u8) -> Vec<Range<usize>> {
    let mut cells = Vec::new();
    loop {
        let rest = start + quoted_bytes(&text[start..], separator).unwrap_or(0);
        let length = text[rest..].find([char::from(separator), '\n']);
        let end = length.map_or(text.len(), |length| rest + length);
        if text.as_bytes().get(end) != Some(&separator) {
            cells.push(start..text.len().min(end + 1));
            return cells;
        }
        cells.push(start..end);
        start = end + 1;
    }
}

/// The length of the quoted cell at the start of a text. The search ends at the next quoted cell, so it is linear.
fn quoted_bytes(text: &str, separator: u8) -> Option<usize> {
    let mut rest = text.trim_start_matches(' ').strip_prefix('"')?.split_once('"')?.1;
    while let Some(inner) = rest.strip_prefix('"') {
        rest = inner.split_once('"')?.1;
    }
    let next = rest.bytes().find(|byte| !b" \r".contains(byte));
    next.is_none_or(|next| next == separator || next == b'\n').then_some(text.len() - rest.len())
}

/// A cell without the blanks and quotation marks around it.
fn content(text: &str, cell: &Range<usize>) -> Range<usize> {
    let is_frame = |c: char| c.is_whitespace() || c == '"' || c == '`';
    let rest = text[cell.clone()].trim_start_matches(is_frame);
    let start = cell.end - rest.len();
    start..start + rest.trim_end_matches(is_frame).len()
}

/// The numbers in the cell at `start`, read as if the label stood right before it.
fn in_cell(label: &str, start: usize, cell: &str) -> Vec<Found> {
    let is_number = cell.is_ascii() && !cell.contains(char::is_alphabetic);
    if !is_number || cell.trim().len() > CELL_BYTES_MAX {
        return Vec::new();
    }
    let normal = Normal::of(&format!("{label} {cell}"));
    let place = |character: u32| start + character as usize - label.len() - 1;
    let mut found = numbers::find(Text::of(&normal));
    for number in &mut found {
        let (first, end) = normal.origin(number.bytes.start, number.bytes.end);
        number.bytes = place(first)..place(end);
    }
    found
}
