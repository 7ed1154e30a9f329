//! Joins the lines of a table into rows. A cell may have several lines.

use std::ops::Range;

use super::{Piece, Row, area_of, is_value};
use crate::layout::glyphs::without_hyphen;
use crate::layout::paragraphs::joint;

/// Steps between lines, in units of the font size. Closer lines overlap, as those of centred cells do.
const OVERLAP_STEP: f64 = 0.85;
const WRAP_STEP_MAX: f64 = 1.6;
const HEADER_LINES_MAX: usize = 5;

/// A piece in its columns.
#[derive(Clone)]
pub(super) struct Entry<'a> {
    pub(super) piece: Piece<'a>,
    pub(super) columns: Range<usize>,
}

/// The entries on one baseline. There is at least one.
pub(super) type Line<'a> = Vec<Entry<'a>>;

/// Divides the lines between two rules into rows. `is_ruled` says that the table has a rule below most of its rows.
pub(super) fn of_band<'l, 'a>(
    lines: &'l [Line<'a>],
    is_ruled: bool,
    is_first: bool,
) -> Vec<&'l [Line<'a>]> {
    let is_record = |line: &&Line<'_>| {
        label(line).is_some_and(|label| !label.starts_with(is_continuing))
            && values(line).next().is_some()
    };
    // A list of amounts may leave the first column empty.
    let is_posting = |line: &&Line<'_>| line.len() > 2 && values(line).next().is_some();
    let has_postings = !is_first && lines.iter().filter(is_posting).nth(2).is_some();
    if is_ruled && !has_postings && lines.iter().filter(is_record).nth(1).is_none() {
        return vec![lines];
    }
    let header = lines.iter().position(|line| is_record(&line)).unwrap_or(lines.len());
    let has_header =
        is_first && header <= HEADER_LINES_MAX && (header < lines.len() || lines.len() <= 3);
    let mut rows = Vec::new();
    let mut first = 0;
    for at in 1..lines.len() {
        let is_in_header = has_header && at < header;
        if !continues(&lines[first..at], &lines[at], is_in_header) {
            rows.push(&lines[std::mem::replace(&mut first, at)..at]);
        }
    }
    rows.push(&lines[first..]);
    rows
}

fn is_continuing(first: char) -> bool {
    first.is_lowercase() || first == '('
}

fn label<'a>(line: &Line<'a>) -> Option<&'a str> {
    line.iter().find(|entry| entry.columns.start == 0).map(|entry| &*entry.piece.segment.text)
}

/// The columns after the first that have a number.
fn values<'l>(line: &'l Line<'_>) -> impl Iterator<Item = usize> + 'l {
    let valued =
        line.iter().filter(|entry| entry.columns.start > 0 && is_value(&entry.piece.segment.text));
    valued.map(|entry| entry.columns.start)
}

fn continues(row: &[Line<'_>], line: &Line<'_>, is_in_header: bool) -> bool {
    let Some(above) = row.last() else { return false };
    let own = line[0].piece.segment;
    let step = (own.baseline - above[0].piece.segment.baseline) / own.size;
    let has_column =
        |line: &Line<'_>, column| line.iter().any(|entry| entry.columns.start == column);
    let has_two_values =
        values(line).any(|column| row.iter().flat_map(values).any(|other| other == column));
    let has_span = row.iter().flatten().any(|entry| entry.columns.len() > 1);
    if step > WRAP_STEP_MAX || has_two_values || is_in_header && has_span {
        return false;
    }
    let row_label = row.iter().find_map(label);
    if is_in_header {
        return line.len() > 1 || label(line).is_none_or(|label| label.starts_with(is_continuing));
    }
    let is_only_label = row.iter().flatten().all(|entry| entry.columns.start == 0);
    match label(line) {
        _ if step < OVERLAP_STEP => true,
        Some(label) => {
            let is_lower_table =
                row_label.is_some_and(|first| first.starts_with(char::is_lowercase));
            label.starts_with(is_continuing)
                && !is_lower_table
                && (is_only_label || values(line).next().is_none())
        }
        None if is_only_label => true,
        None => {
            values(line).next().is_none()
                && line
                    .iter()
                    .all(|entry| row.iter().any(|above| has_column(above, entry.columns.start)))
        }
    }
}

/// The row that some lines make.
pub(super) fn row(lines: &[Line<'_>], columns: usize) -> Row {
    let mut cells = vec![String::new(); columns];
    for Entry { piece, columns } in lines.iter().flatten() {
        append(&mut cells[columns.start], &piece.segment.text);
    }
    Row { cells, area: area_of(lines.iter().flatten().map(|entry| &entry.piece)) }
}

pub(super) fn append(cell: &mut String, text: &str) {
    match without_hyphen(cell, text) {
        Some(length) => cell.truncate(length),
        None if !cell.is_empty() => cell.push_str(joint(cell, text)),
        None => {}
    }
    cell.push_str(text);
}
