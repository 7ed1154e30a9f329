//! The sheets of a workbook in any format, whose rows are counted through.

use crate::content::Content;
use crate::error::ReadError;
use crate::rows::choice::{Layout, is_wordy};
use crate::rows::record::Records;
use crate::rows::table::{self, Row};
use crate::sink::Sink;

/// Columns of a sheet in Excel and `LibreOffice`.
pub(super) const COLUMNS_MAX: usize = 16_384;

/// A workbook that is being read.
pub(super) struct Sheets(Records);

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
        Ok(Self(Records::new(Layout::Sheet, sink.options)))
    }

    pub(super) fn read(
        &mut self,
        rows: impl Iterator<Item = Result<Row, ReadError>>,
        sink: &mut Sink<'_>,
    ) -> Result<(), ReadError> {
        table::read(rows, &|_| None, &mut self.0, sink)
    }

    pub(super) fn finish(self, sink: &mut Sink<'_>) -> Result<(), ReadError> {
        self.0.finish(sink)
    }
}
