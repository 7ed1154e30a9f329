//! Tables of CSV and XLSX: finds the header and the column with the text. Each row below the header is a document.

use std::collections::BTreeMap;

use crate::error::{ReadError, shortened};
use crate::sink::{Document, Options, Sink, position};

/// The header is among so many first rows that are not blank.
pub(crate) const SAMPLE_ROWS: usize = 50;
/// A cell with more words is not the name of a column.
const NAME_WORDS_MAX: usize = 4;

pub(crate) type Row = Vec<String>;

/// The meaning of cells to the right of the header.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExtraCells {
    /// A separator has cut a text, so the column may have only a part of it.
    Mistake,
    Remarks,
}

pub(crate) fn read(
    rows: impl Iterator<Item = Result<Row, ReadError>>,
    extra: ExtraCells,
    sink: &mut Sink<'_>,
) -> Result<(), ReadError> {
    let mut rows = rows.filter(|row| !row.as_ref().is_ok_and(|row| width(row) == 0));
    let mut sample: Vec<Row> = rows.by_ref().take(SAMPLE_ROWS).collect::<Result<_, _>>()?;
    if sample.is_empty() {
        return Ok(());
    }
    let header = match header(&sample, sink.options) {
        Some(at) => {
            if at > 0 {
                sink.note(format!("rows above the header are left out: {at}"))?;
            }
            sample.drain(..=at).next_back().unwrap_or_default()
        }
        None => Row::new(),
    };
    let (column, label) = (column(&header, &sample, sink)?, position(&header, "label"));
    let name = header.get(column).map_or_else(|| format!("column {}", column + 1), shortened);
    let wanted = sink.options.field_columns(&header);
    for row in sample.into_iter().map(Ok).chain(rows) {
        let mut row = row?;
        let label = label.and_then(|at| row.get(at)).map(|label| label.trim().to_owned());
        let cell = |at: usize| row.get(at).map_or("", |cell| cell.trim());
        let fields = wanted.iter().map(|(name, at)| (name.clone(), cell(*at).into())).collect();
        let text =
            if extra == ExtraCells::Mistake && !header.is_empty() && width(&row) > header.len() {
                Err(ReadError::ExtraCells)
            } else {
                let text = row.get_mut(column).filter(|text| is_filled(text)).map(std::mem::take);
                text.ok_or_else(|| ReadError::EmptyField(name.clone()))
            };
        sink.row(
            text.map(|text| crate::content::Content::of("row", text)),
            Document { label, fields, ..Document::default() },
        )?;
    }
    Ok(())
}

/// Position of the header; `None` if the table begins with data.
fn header(rows: &[Row], options: &Options) -> Option<usize> {
    let (usual, _) = most_frequent(rows.iter().map(|row| width(row)));
    // Titles are narrower than the table.
    let first_wide = rows.iter().position(|row| width(row) >= usual)?;
    let is_header = |&at: &usize| {
        // Further down, "text" may be a value, for example in a column of types.
        options.text_column(&rows[at]).is_some_and(|column| {
            at <= first_wide
                || !options.columns.is_empty()
                || longest_column(&rows[at + 1..]) == Some(column)
        })
    };
    let named = Some(first_wide).into_iter().chain(0..rows.len()).find(is_header);
    let has_names = |at: &usize| {
        rows.get(*at).is_some_and(|row| row.iter().all(|cell| is_name(cell) && !is_time(cell)))
    };
    // A row with gaps above a full row of names has the headings of groups of columns.
    let gaps =
        |at: usize| rows[at].iter().take(usual).skip(1).filter(|cell| !is_filled(cell)).count();
    let below = Some(first_wide + 1).filter(has_names).filter(|&at| gaps(at) < gaps(first_wide));
    named.or_else(|| has_names(&first_wide).then(|| below.unwrap_or(first_wide)))
}

fn column(header: &[String], rows: &[Row], sink: &mut Sink<'_>) -> Result<usize, ReadError> {
    if let Some(column) = sink.options.text_column(header) {
        return Ok(column);
    }
    if let Some(wanted) = sink.options.columns.first().cloned() {
        return Err(ReadError::NoColumn {
            wanted,
            found: shortened(format!("{:?}", &header[..width(header)])),
        });
    }
    let column = longest_column(rows).unwrap_or_default();
    sink.note(match header.get(column) {
        Some(name) => format!("the text is taken from the column {:?}", name.trim()),
        None => format!("no header is found, the text is taken from column {}", column + 1),
    })?;
    Ok(column)
}

/// The column with the most letters and spaces. Cells of one word count less: they are ids, hashes and addresses.
fn longest_column(rows: &[Row]) -> Option<usize> {
    let size = |cell: &String| {
        let letters =
            cell.trim().chars().filter(|next| next.is_alphabetic() || *next == ' ').count();
        if cell.is_ascii() && !cell.trim().contains(' ') { letters } else { 8 * letters }
    };
    let columns = 0..rows.iter().map(|row| width(row)).max()?;
    columns
        .rev()
        .max_by_key(|&at| rows.iter().filter_map(|row| row.get(at)).map(size).sum::<usize>())
}

/// Whether a cell can be the name of a column: it is neither a number nor a sentence.
pub(crate) fn is_name(cell: &str) -> bool {
    let (cell, words) = (cell.trim(), cell.split_whitespace().count());
    let is_sentence =
        words > NAME_WORDS_MAX || words > 2 && cell.ends_with(['.', '!']) || cell.ends_with('。');
    !is_sentence && cell.parse::<f64>().is_err()
}

/// Whether a cell looks like a date, a time or a duration of ISO 8601.
fn is_time(cell: &str) -> bool {
    let cell = cell.trim();
    cell.len() >= "00:00:00".len()
        && cell.chars().all(|next| next.is_ascii_digit() || "-:.PTHMS".contains(next))
}

/// The most frequent number, the larger of equally frequent ones, and how often it occurs.
pub(crate) fn most_frequent(numbers: impl Iterator<Item = usize>) -> (usize, usize) {
    let mut counts = BTreeMap::new();
    numbers.for_each(|number| *counts.entry(number).or_default() += 1);
    counts.into_iter().max_by_key(|&(_, count)| count).unwrap_or_default()
}

/// Number of cells up to the last one that is filled.
fn width(row: &[String]) -> usize {
    row.iter().rposition(|cell| is_filled(cell)).map_or(0, |last| last + 1)
}

fn is_filled(cell: &str) -> bool {
    !cell.trim().is_empty()
}
