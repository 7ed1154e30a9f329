//! Workbooks: each sheet is a table. Cells of XLSX and XLSB are read one by one, because a single cell in a far
//! corner would make the rectangle of a sheet take gigabytes.

mod number_formats;
pub(crate) mod ods;
mod sheet_xml;
mod sheets;

use std::collections::HashSet;
use std::io::{Cursor, Read, Seek};
use std::ops::Range;

use calamine::{Cell, Data, DataRef, Reader as _, Sheet, SheetType, Xls, XlsError, XlsOptions};
use calamine::{Xlsb, Xlsx};
use memchr::memmem;

use self::sheets::{COLUMNS_MAX, Sheets};
use super::table::Row;
use crate::archive::Archive;
use crate::content::Content;
use crate::error::ReadError;
use crate::package;
use crate::sink::Sink;

pub(crate) const XLSB_BOOK: &str = "xl/workbook.bin";
/// Serial numbers of the days that Excel shows as dates, up to the year 9999.
const DAYS: Range<f64> = 0.0..2_958_466.0;
/// Cells in the rectangles around the sheets of an XLS of any size. Each takes 64 bytes of memory.
const XLS_CELLS_BASE: usize = 1_500_000;
/// An XLS may have one more cell for so many bytes.
const XLS_BYTES_PER_CELL: usize = 6;

pub(crate) fn is_xlsx(names: &[String]) -> bool {
    sheet_xml::folder(names).is_some()
}

pub(crate) fn read_xlsx(
    mut archive: Archive<impl Read + Seek>,
    sink: &mut Sink<'_>,
) -> Result<(), ReadError> {
    if sink.options.columns.is_empty() {
        sink.attach(sheet_xml::account(&mut archive, sink));
    }
    let damaged = |error| ReadError::damaged("XLSX", error);
    let mut book = Xlsx::new(archive.into_file()).map_err(damaged)?;
    let names = worksheets(book.sheets_metadata());
    let mut sheets = Sheets::begin(&names, sink)?;
    for name in names {
        let mut reader = book.worksheet_cells_reader(&name).map_err(damaged)?;
        let cells = std::iter::from_fn(|| reader.next_cell().map_err(damaged).transpose());
        sheets.read(rows(cells), sink)?;
    }
    sheets.finish(sink)
}

pub(crate) fn read_xlsb(
    mut archive: Archive<impl Read + Seek>,
    sink: &mut Sink<'_>,
) -> Result<(), ReadError> {
    if sink.options.columns.is_empty() {
        let is_read = |name: &str| {
            let known = [XLSB_BOOK, "xl/styles.bin", "xl/sharedStrings.bin"];
            known.contains(&name) || name.starts_with("xl/worksheets/") && name.ends_with(".bin")
        };
        let mut content = package::account(&mut archive, sink, is_read);
        if sink.options.with_hidden {
            let parts = "headers, footers, prompts, formulas and unused strings, if there are any";
            content.leave_out(parts, "they are not read in XLSB");
        }
        sink.attach(content);
    }
    let damaged = |error| ReadError::damaged("XLSB", error);
    let mut book = Xlsb::new(archive.into_file()).map_err(damaged)?;
    let names = worksheets(book.sheets_metadata());
    let mut sheets = Sheets::begin(&names, sink)?;
    for name in names {
        let mut reader = book.worksheet_cells_reader(&name).map_err(damaged)?;
        let cells = std::iter::from_fn(|| reader.next_cell().map_err(damaged).transpose());
        sheets.read(rows(cells), sink)?;
    }
    sheets.finish(sink)
}

/// Reads a file in the older container of Office. Returns `false` if it has no workbook.
pub(crate) fn read_xls(bytes: &[u8], sink: &mut Sink<'_>) -> Result<bool, ReadError> {
    let mut options = XlsOptions::default();
    options.max_cells = XLS_CELLS_BASE + bytes.len() / XLS_BYTES_PER_CELL;
    let damaged = |error| ReadError::damaged("XLS", error);
    let mut book = match Xls::new_with_options(Cursor::new(bytes), options) {
        Ok(book) => book,
        Err(XlsError::Cfb(_)) => return Ok(false),
        Err(XlsError::Password) => return Err(ReadError::Encrypted),
        Err(XlsError::CellLimitExceeded { max, .. }) => {
            return Err(ReadError::too_large(max as u64, "cells, with the empty ones between"));
        }
        Err(error) => return Err(damaged(error)),
    };
    if sink.options.columns.is_empty() {
        sink.attach(unread_of_xls(bytes));
    }
    let names = worksheets(book.sheets_metadata());
    let mut sheets = Sheets::begin(&names, sink)?;
    for name in names {
        let range = book.worksheet_range(&name).map_err(damaged)?;
        let margin = range.start().map_or(0, |(_, column)| column as usize);
        let row = |cells: &[Data]| {
            Ok(std::iter::repeat_n(String::new(), margin).chain(cells.iter().map(text)).collect())
        };
        sheets.read(range.rows().map(row), sink)?;
    }
    sheets.finish(sink).map(|()| true)
}

/// The library gives only cells. Macros and embedded files show in the names of the container's streams.
fn unread_of_xls(bytes: &[u8]) -> Content {
    let mut content = Content::default();
    let parts =
        "comments, text boxes, pictures, headers, formulas and properties, if there are any";
    content.leave_out(parts, "only cells are read in XLS");
    for (stream, part) in [("_VBA_PROJECT_CUR", "macros"), ("MBD0", "embedded files")] {
        let name: Vec<u8> = stream.encode_utf16().flat_map(u16::to_le_bytes).collect();
        if memmem::find(bytes, &name).is_some() {
            content.leave_out(part, "only cells are read in XLS");
        }
    }
    content
}

/// The names of the sheets with cells. The library finds only the first sheet of a name.
fn worksheets(sheets: &[Sheet]) -> Vec<String> {
    let mut seen = HashSet::new();
    let distinct = sheets.iter().filter(|sheet| seen.insert(&sheet.name));
    distinct
        .filter(|sheet| sheet.typ == SheetType::WorkSheet)
        .map(|sheet| sheet.name.clone())
        .collect()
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

fn rows<'a>(
    cells: impl Iterator<Item = Result<Cell<DataRef<'a>>, ReadError>>,
) -> impl Iterator<Item = Result<Row, ReadError>> {
    let mut cells = cells.fuse().peekable();
    std::iter::from_fn(move || {
        let number = cells.peek()?.as_ref().map_or(0, |cell| cell.get_position().0);
        let mut row = Row::new();
        while let Some(cell) =
            cells.next_if(|cell| !cell.as_ref().is_ok_and(|cell| cell.get_position().0 != number))
        {
            let cell = match cell {
                Ok(cell) => cell,
                Err(error) => return Some(Err(error)),
            };
            let text = text(&Data::from(cell.get_value().clone()));
            if text.is_empty() {
                continue;
            }
            let column = (cell.get_position().1 as usize).min(COLUMNS_MAX);
            row.resize(row.len().max(column + 1), String::new());
            // A second cell in the same place must not replace the first.
            let joint = if row[column].is_empty() { "" } else { "\n" };
            row[column].extend([joint, &text]);
        }
        Some(Ok(row))
    })
}
