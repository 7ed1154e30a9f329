//! XLSX: each sheet is a table. Cells are read one by one, because a single cell in a far corner would make the
//! rectangle of a sheet take gigabytes.

use std::io::{Read, Seek};

use calamine::{Data, Reader as _, SheetType, Xlsx, XlsxError};

use crate::error::ReadError;
use crate::sink::Sink;
use crate::table::{self, Row};

/// Columns of a sheet in Excel.
const COLUMNS_MAX: usize = 16_384;

pub(crate) fn read(file: impl Read + Seek, sink: &mut Sink<'_>) -> Result<(), ReadError> {
    let mut book = Xlsx::new(file).map_err(damaged)?;
    let sheets = book.sheets_metadata().iter().filter(|sheet| sheet.typ == SheetType::WorkSheet);
    let mut missing = None;
    let names: Vec<_> = sheets.map(|sheet| sheet.name.clone()).collect();
    if names.len() > 1 {
        sink.note(format!("rows are counted through all sheets: {names:?}"))?;
    }
    for name in names {
        let mut reader = book.worksheet_cells_reader(&name).map_err(damaged)?;
        let cells = std::iter::from_fn(|| reader.next_cell().transpose()).fuse().map(|cell| {
            cell.map(|cell| (cell.get_position(), Data::from(cell.get_value().clone()).to_string()))
        });
        match table::read(rows(cells), table::ExtraCells::Remarks, sink) {
            Err(error @ ReadError::NoColumn { .. }) => {
                sink.note(format!("the sheet {name:?} lacks the column and is left out"))?;
                missing = Some(error);
            }
            read => read?,
        }
    }
    missing.filter(|_| sink.is_empty()).map_or(Ok(()), Err)
}

fn rows(
    cells: impl Iterator<Item = Result<((u32, u32), String), XlsxError>>,
) -> impl Iterator<Item = Result<Row, ReadError>> {
    let mut cells = cells.peekable();
    std::iter::from_fn(move || {
        let number = cells.peek()?.as_ref().map_or(0, |((number, _), _)| *number);
        let mut row = Row::new();
        while let Some(cell) =
            cells.next_if(|cell| !cell.as_ref().is_ok_and(|((at, _), _)| *at != number))
        {
            let (column, text) = match cell {
                Ok(((_, column), text)) => ((column as usize).min(COLUMNS_MAX), text),
                Err(error) => return Some(Err(damaged(error))),
            };
            row.resize(row.len().max(column + 1), String::new());
            row[column] = text;
        }
        Some(Ok(row))
    })
}

fn damaged(error: XlsxError) -> ReadError {
    ReadError::damaged("XLSX", error)
}
