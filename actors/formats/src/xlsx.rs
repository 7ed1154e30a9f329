//! XLSX: each sheet is a table. Cells are read one by one, because a single cell in a far corner would make the
//! rectangle of a sheet take gigabytes.

use std::io::{Read, Seek};
use std::ops::Range;

use calamine::{Data, Reader as _, SheetType, Xlsx, XlsxError};

use crate::error::ReadError;
use crate::sink::Sink;
use crate::table::{self, Row};

/// Columns of a sheet in Excel.
const COLUMNS_MAX: usize = 16_384;
/// Serial numbers of the days that Excel shows as dates, up to the year 9999.
const DAYS: Range<f64> = 0.0..2_958_466.0;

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
            cell.map(|cell| (cell.get_position(), text(&Data::from(cell.get_value().clone()))))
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

/// The text of a cell. Dates, times and durations are written as in ISO 8601.
fn text(value: &Data) -> String {
    let Data::DateTime(serial) = value else { return value.to_string() };
    let days = serial.as_f64();
    if !DAYS.contains(&days) {
        return value.to_string();
    }
    if serial.is_duration() {
        let ms = (days * 86_400_000.0).round() as u64;
        let seconds = (ms % 60_000) as f64 / 1000.0;
        return format!("PT{}H{}M{seconds}S", ms / 3_600_000, ms / 60_000 % 60);
    }
    let (year, month, day, hour, minute, second, ms) = serial.to_ymd_hms_milli();
    let fraction = if ms == 0 { String::new() } else { format!(".{ms:03}") };
    let date = format!("{year}-{month:02}-{day:02}");
    let time = format!("{hour:02}:{minute:02}:{second:02}{fraction}");
    if days < 1.0 {
        time
    } else if time == "00:00:00" {
        date
    } else {
        format!("{date}T{time}")
    }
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
