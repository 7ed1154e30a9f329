//! Tables of CSV and workbooks: finds the header and names the cells. Each row below the header is a document.

use std::collections::BTreeMap;

use super::choice::{Choice, Layout, is_wordy, long_number, unnamed};
use super::node::{Field, Node};
use super::record::{Record, Records};
use crate::content::Content;
use crate::error::{ReadError, shortened};
use crate::sink::{Options, Sink};

/// The header is among so many first rows that are not blank.
pub(super) const SAMPLE_ROWS: usize = 50;
/// The search for the header ends after so many bytes, because the rows wait in memory.
const SAMPLE_BYTES_MAX: usize = 8 << 20;
/// A cell with more words is not the name of a column.
const NAME_WORDS_MAX: usize = 4;
const ABOVE: &str = "rows above the header";

pub(super) type Row = Vec<String>;

/// A row as its reader found it. The header is found by the values, because a format makes a number look like a name.
#[derive(Default)]
pub(super) struct Line {
    pub(super) values: Row,
    /// The text that a sheet shows for a value with a number format, by column.
    pub(super) shown: BTreeMap<usize, String>,
    /// Whether empty rows of a sheet are above it.
    pub(super) follows_gap: bool,
}

impl Line {
    pub(super) fn of(values: Row) -> Self {
        Self { values, ..Self::default() }
    }

    pub(super) fn is_blank(&self) -> bool {
        width(&self.values) == 0
    }

    /// The cells as they are shown. A scan also gets values that a format hides, and the bare digits of long numbers.
    fn into_shown(mut self, options: &Options) -> Row {
        for (column, shown) in self.shown {
            let value = &mut self.values[column];
            let is_wanted = options.with_hidden
                && shown != *value
                && (shown.is_empty() || !options.is_anonymizing && long_number(value).is_some());
            *value =
                if is_wanted { format!("{shown}\n{value}").trim_start().to_owned() } else { shown };
        }
        self.values
    }
}

impl AsRef<[String]> for Line {
    fn as_ref(&self) -> &[String] {
        &self.values
    }
}

/// Returns the position of a cell that may have swallowed rows.
pub(super) type Swallows<'a> = &'a dyn Fn(&Row) -> Option<usize>;

/// Reads one table. An error of the iterator ends it, after the rows before it.
pub(super) fn read(
    rows: impl Iterator<Item = Result<Line, ReadError>>,
    swallows: Swallows<'_>,
    records: &mut Records,
    sink: &mut Sink<'_>,
) -> Result<(), ReadError> {
    let mut rows = rows.filter(|row| !row.as_ref().is_ok_and(Line::is_blank));
    let mut sample = Vec::new();
    let sampled = fill_sample(&mut rows, &mut sample);
    if sample.is_empty() {
        return sampled;
    }
    if sample.iter().any(|row| swallows(&row.values).is_some()) {
        note_swallowed(sink)?;
    }
    let above = header_row(&sample, sink.options).map_or(0, |at| at + 1);
    let mut above: Vec<Row> =
        sample.drain(..above).map(|row| row.into_shown(sink.options)).collect();
    let mut header = above.pop().unwrap_or_default();
    header.truncate(width(&header));
    records.see(&header);
    let mut table = Table::new(&header, records.layout, sink.options);
    // Excel names the separator in a first line.
    above.retain(|row| !row[0].starts_with("sep=") || width(row) > 1);
    while table.choice == Choice::Lines
        && let Some(groups) = above.pop_if(|row| names_groups(row, &header))
    {
        table.qualify(&groups, &header);
    }
    if records.layout == Layout::Separated {
        records.check_columns()?;
    } else if table.choice == Choice::Named && sink.options.text_column(&header).is_none() {
        sink.note("sheets that lack the column are left out".to_owned())?;
        return sampled;
    }
    table.attach_top(&above, &header, sink)?;
    if table.choice == Choice::Lines && may_be_data(&header, &sample, sink.options) {
        let row = if above.is_empty() { "the first row" } else { "the first full row" };
        sink.note(format!("{row} is taken as the header"))?;
    }
    records.guessed = table.guess(&sample, sink)?;
    for row in sample.into_iter().map(Ok).chain(sampled.err().map(Err)).chain(rows) {
        let row = row?;
        let swallowing = swallows(&row.values);
        if swallowing.is_some() {
            note_swallowed(sink)?;
        }
        records.send(table.record(row.into_shown(sink.options), swallowing), sink)?;
    }
    Ok(())
}

fn fill_sample(
    rows: impl Iterator<Item = Result<Line, ReadError>>,
    sample: &mut Vec<Line>,
) -> Result<(), ReadError> {
    let mut bytes = 0;
    for row in rows.take(SAMPLE_ROWS) {
        let row = row?;
        bytes += row.values.iter().map(String::len).sum::<usize>();
        sample.push(row);
        if bytes > SAMPLE_BYTES_MAX {
            break;
        }
    }
    Ok(())
}

fn note_swallowed(sink: &mut Sink<'_>) -> Result<(), ReadError> {
    sink.note("a cell in quotes has lines that look like rows: a quote may be stray".to_owned())
}

/// The columns of a table, and how its rows are read.
struct Table {
    names: Vec<String>,
    layout: Layout,
    choice: Choice,
}

impl Table {
    fn new(header: &[String], layout: Layout, options: &Options) -> Self {
        let name = |(at, name): (usize, &String)| {
            if is_filled(name) { shortened(name.trim()) } else { unnamed(at) }
        };
        let names: Vec<String> = header.iter().enumerate().map(name).collect();
        Self { choice: Choice::of(&names, layout, options), names, layout }
    }

    /// Puts the name of its group before the name of each column. A group reaches to the next one.
    fn qualify(&mut self, groups: &[String], header: &[String]) {
        let mut group = "";
        for (at, name) in self.names.iter_mut().enumerate() {
            group = groups.get(at).filter(|cell| is_filled(cell)).map_or(group, |cell| cell.trim());
            match header[at].trim() {
                _ if group.is_empty() => {}
                // The name of such a column fills all rows of the header.
                own if own == group => group = "",
                "" => *name = shortened(std::mem::take(&mut group)),
                _ => *name = shortened(format_args!("{group} {name}")),
            }
        }
    }

    fn name(&self, at: usize) -> String {
        self.names.get(at).cloned().unwrap_or_else(|| unnamed(at))
    }

    /// Accounts for the header and the rows above it.
    fn attach_top(
        &self,
        above: &[Row],
        header: &[String],
        sink: &mut Sink<'_>,
    ) -> Result<(), ReadError> {
        let mut content = Content::default();
        match self.choice {
            Choice::Strings | Choice::Lines => {
                let cells = above.iter().flatten().filter(|cell| is_filled(cell));
                cells.for_each(|cell| content.show(ABOVE, cell.clone()));
            }
            Choice::Named | Choice::One if above.is_empty() => {}
            Choice::Named => sink.note(format!("{ABOVE} are left out: {}", above.len()))?,
            Choice::One => {
                sink.note(format!("{ABOVE} are left out: {}", above.len()))?;
                content.leave_out(ABOVE, "they belong to no column");
            }
        }
        if self.choice == Choice::Strings {
            // The first row of a sheet that is no data set is often no header either.
            let is_guess =
                self.layout == Layout::Sheet && sink.options.text_column(header).is_none();
            let is_scan = !sink.options.is_anonymizing;
            let names = header.iter().filter(|name| is_guess || is_scan && is_wordy(name));
            names.for_each(|name| content.hide("header", name.clone()));
        }
        sink.attach(content);
        Ok(())
    }

    /// The column with the most prose, if the text is one column and the header does not name it.
    fn guess(&self, rows: &[Line], sink: &mut Sink<'_>) -> Result<Option<String>, ReadError> {
        if self.choice != Choice::One || sink.options.text_column(&self.names).is_some() {
            return Ok(None);
        }
        let name = self.name(longest_column(rows).unwrap_or(0));
        sink.note(if self.names.is_empty() {
            format!("no header is found, the text is taken from {name}")
        } else {
            format!("the text is taken from the column {name:?}")
        })?;
        Ok(Some(name))
    }

    fn record(&self, mut row: Row, swallowing: Option<usize>) -> Record {
        let has_extra_cells = !self.names.is_empty() && width(&row) > self.names.len();
        let is_narrow = matches!(self.choice, Choice::Named | Choice::One);
        // A separator has cut a text, so the column may have only a part of it.
        if has_extra_cells && is_narrow && self.layout == Layout::Separated {
            return Record::new(Err(ReadError::ExtraCells));
        }
        row.resize(row.len().max(self.names.len()), String::new());
        let cells = row.into_iter().enumerate();
        let cells = cells.filter(|(at, cell)| *at < self.names.len() || is_filled(cell));
        let fields = cells.map(|(at, cell)| Field { name: self.name(at), value: Node::Text(cell) });
        let mut record = Record::new(Ok(Node::Fields(fields.collect())));
        if let Some(at) = swallowing.filter(|_| is_narrow) {
            let part = format!("rows inside of the cell {:?}", self.name(at));
            record.unread.leave_out(part, "a quote may be stray");
        }
        record
    }
}

/// Whether a row above the header names groups of its columns, and is neither a title nor a field such as an author.
fn names_groups(row: &[String], header: &[String]) -> bool {
    let filled: Vec<usize> = (0..row.len()).filter(|&at| is_filled(&row[at])).collect();
    if filled.last().is_none_or(|&last| last >= header.len()) {
        return false;
    }
    let is_group = |&at: &usize| {
        let next = row.get(at + 1).map_or("", |cell| cell.trim());
        at > 0 && at + 1 < header.len() && (next.is_empty() || next == row[at].trim())
    };
    let has_twins =
        (1..header.len()).any(|at| is_filled(&header[at]) && header[..at].contains(&header[at]));
    let fills_header = filled.iter().any(|&at| row[at] == header[at] || !is_filled(&header[at]));
    let groups = filled.iter().filter(|at| is_group(at)).count();
    !filled.iter().any(|&at| row[at].trim_end().ends_with(':'))
        && (groups > 1 || groups == 1 && (has_twins || fills_header))
}

/// Whether nothing sets a header apart from its rows, as a name above numbers, dates or sentences does.
fn may_be_data(header: &[String], rows: &[Line], options: &Options) -> bool {
    let is_value = |cell: &String| {
        !is_name(cell) || cell.trim_start().starts_with(|next: char| next.is_ascii_digit())
    };
    let is_apart = |(at, name): (usize, &String)| {
        let mut cells = rows
            .iter()
            .filter_map(|row| row.values.get(at))
            .filter(|cell| is_filled(cell))
            .peekable();
        is_filled(name) && !is_value(name) && cells.peek().is_some() && cells.all(is_value)
    };
    !header.is_empty()
        && options.text_column(header).is_none()
        && !header.iter().enumerate().any(is_apart)
}

/// Position of the header in a table that may begin in any column.
fn header_row(rows: &[Line], options: &Options) -> Option<usize> {
    let margin =
        rows.iter().filter_map(|row| row.values.iter().position(|cell| is_filled(cell))).min()?;
    let rows: Vec<&[String]> = rows.iter().map(|row| &row.values[margin..]).collect();
    // Names without a row below them are the data.
    header(&rows, options)
        .filter(|&at| at + 1 < rows.len() || options.text_column(rows[at]).is_some())
}

/// Position of the header; `None` if the table begins with data.
fn header(rows: &[&[String]], options: &Options) -> Option<usize> {
    let (usual, _) = most_frequent(rows.iter().map(|row| width(row)));
    // Titles are narrower than the table.
    let first_wide = rows.iter().position(|row| width(row) >= usual)?;
    let is_header = |&at: &usize| {
        // Further down, "text" may be a value, for example in a column of types.
        options.text_column(rows[at]).is_some_and(|column| {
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

/// The column with the most letters and spaces. Cells of one word count less: they are ids, hashes and addresses.
fn longest_column(rows: &[impl AsRef<[String]>]) -> Option<usize> {
    let size = |cell: &String| {
        let letters =
            cell.trim().chars().filter(|next| next.is_alphabetic() || *next == ' ').count();
        if cell.is_ascii() && !cell.trim().contains(' ') { letters } else { 8 * letters }
    };
    let columns = 0..rows.iter().map(|row| width(row.as_ref())).max()?;
    let is_used = |at: &usize| {
        rows.iter().any(|row| row.as_ref().get(*at).is_some_and(|cell| is_filled(cell)))
    };
    columns.filter(is_used).rev().max_by_key(|&at| {
        rows.iter().filter_map(|row| row.as_ref().get(at)).map(size).sum::<usize>()
    })
}

/// Whether a cell can be the name of a column: it is neither a number nor a sentence.
pub(super) fn is_name(cell: &str) -> bool {
    let cell = cell.trim();
    let words = cell.split_whitespace().count();
    let is_sentence =
        words > NAME_WORDS_MAX || words > 2 && cell.ends_with(['.', '!']) || cell.ends_with('。');
    !is_sentence && cell.parse::<f64>().is_err()
}

/// Whether a cell looks like a date, a time or a duration of ISO 8601.
pub(super) fn is_time(cell: &str) -> bool {
    let cell = cell.trim();
    cell.len() >= "00:00:00".len()
        && cell.chars().all(|next| next.is_ascii_digit() || "-:.PTHMS".contains(next))
}

/// The most frequent number, the larger of equally frequent ones, and how often it occurs.
pub(super) fn most_frequent(numbers: impl Iterator<Item = usize>) -> (usize, usize) {
    let mut counts = BTreeMap::new();
    numbers.for_each(|number| *counts.entry(number).or_default() += 1);
    counts.into_iter().max_by_key(|&(_, count)| count).unwrap_or_default()
}

/// Number of cells up to the last one that is filled.
fn width(row: &[String]) -> usize {
    row.iter().rposition(|cell| is_filled(cell)).map_or(0, |last| last + 1)
}

pub(super) fn is_filled(cell: &str) -> bool {
    !cell.trim().is_empty()
}
