//! The sheets of a workbook in any format, whose rows are counted through.

use super::merges::{Merge, Merges, Numbered};
use super::stacked::Stacked;
use crate::content::Content;
use crate::error::{ReadError, shortened};
use crate::packed::Room;
use crate::rows::choice::{Layout, is_wordy};
use crate::rows::record::Records;
use crate::rows::table;
use crate::sink::Sink;

/// Columns of a sheet in Excel and `LibreOffice`.
pub(super) const COLUMNS_MAX: usize = 16_384;

pub(super) fn report_missing_values(content: &mut Content) {
    let reason = "open and save the workbook to compute them";
    content.leave_out("formulas without a saved value", reason);
}

/// A workbook that is being read.
pub(super) struct Sheets {
    records: Records,
    /// Bounds the copies of merged cells.
    room: Room,
    has_several: bool,
}

impl Sheets {
    pub(super) fn begin(names: &[String], sink: &mut Sink<'_>) -> Result<Self, ReadError> {
        if names.len() > 1 {
            sink.note(format!("rows are counted through all sheets: {names:?}"))?;
        }
        let mut content = Content::default();
        for name in names.iter().filter(|name| sink.options.columns.is_empty() && is_wordy(name)) {
            content.hide("names of sheets", name.clone());
        }
        sink.attach(content);
        Ok(Self {
            records: Records::new(Layout::Sheet, sink.options),
            room: Room::of(0),
            has_several: names.len() > 1,
        })
    }

    /// Reads the tables of one sheet.
    pub(super) fn read(
        &mut self,
        name: &str,
        rows: impl Iterator<Item = Result<Numbered, ReadError>>,
        merges: impl Iterator<Item = Merge>,
        sink: &mut Sink<'_>,
    ) -> Result<(), ReadError> {
        self.records.sheet = Some((shortened(name), self.has_several));
        let mut merges = Merges::new(merges);
        let rows = rows.filter(|row| !row.as_ref().is_ok_and(|row| row.line.is_blank()));
        let lines = rows.map(|row| merges.complete(row?, &mut self.room));
        let mut tables = Stacked::new(lines, sink.options);
        loop {
            table::read(&mut tables, &|_| None, &mut self.records, sink)?;
            if !tables.next_table()? {
                return Ok(());
            }
            sink.note("a header below empty rows begins another table".to_owned())?;
        }
    }

    pub(super) fn finish(self, sink: &mut Sink<'_>) -> Result<(), ReadError> {
        self.records.finish(sink)
    }
}
