//! Divides a sheet into the tables that stand one below the other. Empty rows also divide the groups of one table, so
//! a new table needs a row that is recognizably a header.

use std::collections::VecDeque;
use std::iter::Fuse;
use std::ops::Range;

use crate::error::ReadError;
use crate::rows::table::{Line, Row, is_filled, is_name, is_time};
use crate::sink::Options;

/// Most rows of one cell between the empty rows and the header.
const TITLE_ROWS_MAX: usize = 3;
/// A table has a header and a row. A row of one cell counts half, because titles consist of such rows.
const TABLE_WEIGHT_MIN: usize = 4;
/// Words that stand for a missing number, in lower case.
const PLACEHOLDERS: [&str; 9] =
    ["n/a", "#n/a", "na", "n.a.", "none", "null", "tba", "tbd", "unknown"];

/// The rows of a sheet. The iterator ends with each table, until [`Self::next_table`] is called.
pub(super) struct Stacked<'a, I> {
    lines: Fuse<I>,
    ahead: VecDeque<Result<Line, ReadError>>,
    options: &'a Options,
    /// The first row of the current table that has several cells.
    top: Option<Row>,
    /// The rows of the current table so far, as [`TABLE_WEIGHT_MIN`] counts them.
    weight: usize,
    /// Rows that remain of the titles and the header of the current table.
    opening: usize,
}

impl<'a, I: Iterator<Item = Result<Line, ReadError>>> Stacked<'a, I> {
    pub(super) fn new(lines: I, options: &'a Options) -> Self {
        let lines = lines.fuse();
        Self { lines, ahead: VecDeque::new(), options, top: None, weight: 0, opening: 0 }
    }

    /// Skips the rest of the current table. Returns whether another one follows.
    pub(super) fn next_table(&mut self) -> Result<bool, ReadError> {
        self.try_for_each(|line| line.map(drop))?;
        let Some(at) = self.next_header() else { return Ok(false) };
        self.top = None;
        self.weight = 0;
        self.opening = at + 1;
        Ok(true)
    }

    /// The position of the header among the next rows, if they begin another table.
    fn next_header(&mut self) -> Option<usize> {
        if self.opening > 0 || self.weight < TABLE_WEIGHT_MIN || !self.peek(0)?.follows_gap {
            return None;
        }
        let at = (0..=TITLE_ROWS_MAX)
            .find(|&at| self.peek(at).is_none_or(|line| filled(&line.values).count() > 1))?;
        self.peek(at + 1).filter(|below| !below.follows_gap)?;
        let row = &self.ahead[at].as_ref().ok()?.values;
        let below = &self.ahead[at + 1].as_ref().ok()?.values;
        self.is_header(row, below).then_some(at)
    }

    fn is_header(&self, row: &Row, below: &Row) -> bool {
        // A wrong guess would keep the further rows of a named column from a scan.
        if self.options.with_hidden && !self.options.columns.is_empty() {
            return self.options.text_column(row).is_some() && has_only_names(row);
        }
        let top = self.top.as_ref();
        let repeats_a_name = top.is_some_and(|top| {
            has_only_names(top)
                && top.iter().zip(row).any(|(old, new)| is_filled(new) && old == new)
        });
        let has_other_columns = top.is_some_and(|top| {
            let old = columns(top);
            let new = columns(row);
            new == columns(below) && (new.start < old.start || new.end > old.end)
        });
        let heads_numbers =
            row.iter().zip(below).any(|(name, cell)| is_word(name) && is_number(cell));
        repeats_a_name || has_only_names(row) && (has_other_columns || heads_numbers)
    }

    /// A row ahead. An error stays in the queue, so that the iterator returns it in its place.
    fn peek(&mut self, at: usize) -> Option<&Line> {
        while self.ahead.len() <= at && !self.ahead.back().is_some_and(Result::is_err) {
            self.ahead.push_back(self.lines.next()?);
        }
        self.ahead.get(at)?.as_ref().ok()
    }

    fn count_in(&mut self, row: &Row) {
        self.opening = self.opening.saturating_sub(1);
        // Rows such as `Author: | Ann` belong to the title.
        if filled(row).next().is_some_and(|cell| cell.trim_end().ends_with(':')) {
            return;
        }
        let cells = filled(row).take(2).count();
        self.weight += cells;
        if cells > 1 && self.top.is_none() {
            self.top = Some(row.clone());
        }
    }
}

impl<I: Iterator<Item = Result<Line, ReadError>>> Iterator for Stacked<'_, I> {
    type Item = Result<Line, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.next_header().is_some() {
            return None;
        }
        let line = self.ahead.pop_front().or_else(|| self.lines.next())?;
        Some(line.inspect(|line| self.count_in(&line.values)))
    }
}

fn filled(row: &Row) -> impl Iterator<Item = &String> {
    row.iter().filter(|cell| is_filled(cell))
}

/// The columns from the first filled cell to the last.
fn columns(row: &Row) -> Range<usize> {
    let start = row.iter().position(|cell| is_filled(cell)).unwrap_or(0);
    start..row.iter().rposition(|cell| is_filled(cell)).map_or(0, |last| last + 1)
}

fn has_only_names(row: &Row) -> bool {
    filled(row).all(|cell| is_name(cell) && !is_number(cell))
}

fn is_word(cell: &str) -> bool {
    cell.contains(char::is_alphabetic) && !PLACEHOLDERS.contains(&&*cell.trim().to_lowercase())
}

/// Whether a cell is a number or a time, also with the signs of a format, as in ODS.
fn is_number(cell: &str) -> bool {
    is_time(cell) || cell.contains(char::is_numeric) && !cell.contains(char::is_alphabetic)
}
