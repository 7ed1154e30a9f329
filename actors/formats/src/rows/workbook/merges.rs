//! Merged cells. A cell that spans rows belongs to each of them, so it is repeated in those that have a cell of their
//! own. A cell that spans columns stands once, in the first.

use std::collections::{BTreeMap, HashMap};

use calamine::Dimensions;

use crate::error::ReadError;
use crate::packed::Room;
use crate::rows::node::{ROW_BYTES_MAX, row_too_large};
use crate::rows::table::{Line, is_filled};

/// A row with its position in the sheet, which counts from 0.
pub(super) struct Numbered {
    pub(super) number: u64,
    pub(super) line: Line,
}

/// The first column of a merged range.
pub(super) struct Merge {
    pub(super) column: usize,
    pub(super) first_row: u64,
    pub(super) last_row: u64,
}

impl Merge {
    pub(super) fn of_range(range: &Dimensions) -> Self {
        Self {
            column: range.start.1 as usize,
            first_row: range.start.0.into(),
            last_row: range.end.0.into(),
        }
    }
}

/// A merged cell that reaches into further rows.
struct Open {
    last_row: u64,
    value: String,
    shown: Option<String>,
}

/// The merged cells of a sheet that is being read.
#[derive(Default)]
pub(super) struct Merges {
    by_first_row: HashMap<u64, Vec<Merge>>,
    by_column: BTreeMap<usize, Open>,
    /// The last row that a cell with text has reached.
    last_row: u64,
}

impl Merges {
    pub(super) fn new(all: impl Iterator<Item = Merge>) -> Self {
        let mut merges = Self::default();
        for merge in all.filter(|merge| merge.last_row > merge.first_row) {
            merges.by_first_row.entry(merge.first_row).or_default().push(merge);
        }
        merges
    }

    /// Completes the next row that is not blank, and marks it if empty rows are above it. The copies take `room`.
    pub(super) fn complete(&mut self, row: Numbered, room: &mut Room) -> Result<Line, ReadError> {
        let Numbered { number, mut line } = row;
        line.follows_gap = number > self.last_row.saturating_add(1);
        self.last_row = self.last_row.max(number);
        self.by_column.retain(|_, open| open.last_row >= number);
        room.take(self.repeat(&mut line)? as u64)?;
        for Merge { column, last_row, .. } in
            self.by_first_row.remove(&number).into_iter().flatten()
        {
            let value = line.values.get(column).filter(|value| is_filled(value));
            // Ranges cannot overlap in a sound file, so the first one counts.
            if let Some(value) = value.filter(|_| !self.by_column.contains_key(&column)) {
                let shown = line.shown.get(&column).cloned();
                self.by_column.insert(column, Open { last_row, value: value.clone(), shown });
                self.last_row = self.last_row.max(last_row);
            }
        }
        Ok(line)
    }

    /// Copies the open cells into a row, and returns the bytes that this adds.
    fn repeat(&self, line: &mut Line) -> Result<usize, ReadError> {
        let width = self.by_column.last_key_value().map_or(0, |(column, _)| column + 1);
        let mut bytes = width.saturating_sub(line.values.len());
        line.values.resize(line.values.len().max(width), String::new());
        for (&column, open) in &self.by_column {
            // A covered cell may have a text of its own, which must not get lost.
            if is_filled(&line.values[column]) {
                continue;
            }
            bytes += open.value.len() + open.shown.as_ref().map_or(0, String::len);
            if bytes > ROW_BYTES_MAX {
                return Err(row_too_large());
            }
            line.values[column].clone_from(&open.value);
            line.shown.extend(open.shown.clone().map(|shown| (column, shown)));
        }
        Ok(bytes)
    }
}
