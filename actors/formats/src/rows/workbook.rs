//! Workbooks: each sheet is a table. Cells of XLSX and XLSB are read one by one, because a single cell in a far
//! corner would make the rectangle of a sheet take gigabytes.

mod cells;
mod merges;
mod number_formats;
pub(crate) mod ods;
mod sheet_xml;
mod sheets;
mod stacked;

use std::collections::HashSet;
use std::io::{Cursor, Read, Seek};

use calamine::{Data, Dimensions, Reader as _, Sheet, SheetType, Xls, XlsError, XlsOptions};
use calamine::{Xlsb, Xlsx};
use memchr::memmem;

use self::cells::Cell;
use self::merges::Merge;
use self::number_formats::NumberFormats;
use self::sheets::Sheets;
use crate::archive::Archive;
use crate::content::Content;
use crate::error::ReadError;
use crate::package;
use crate::sink::Sink;

pub(crate) const XLSB_BOOK: &str = "xl/workbook.bin";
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
        let content = sheet_xml::account(&mut archive, sink)?;
        sink.attach(content);
    }
    let formats = sheet_xml::formats(&mut archive, sink);
    let book = Xlsx::new(archive.into_file()).map_err(|error| ReadError::damaged("XLSX", error))?;
    read(book, &formats, sink)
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
    let book = Xlsb::new(archive.into_file()).map_err(|error| ReadError::damaged("XLSB", error))?;
    read(book, &NumberFormats::default(), sink)
}

/// Reads a file in the older container of Office. Returns `false` if it has no workbook.
pub(crate) fn read_xls(bytes: &[u8], sink: &mut Sink<'_>) -> Result<bool, ReadError> {
    let mut options = XlsOptions::default();
    options.max_cells = XLS_CELLS_BASE + bytes.len() / XLS_BYTES_PER_CELL;
    let book = match Xls::new_with_options(Cursor::new(bytes), options) {
        Ok(book) => book,
        Err(XlsError::Cfb(_)) => return Ok(false),
        Err(XlsError::Password) => return Err(ReadError::Encrypted),
        Err(XlsError::CellLimitExceeded { max, .. }) => {
            return Err(ReadError::too_large(max as u64, "cells, with the empty ones between"));
        }
        Err(error) => return Err(ReadError::damaged("XLS", error)),
    };
    if sink.options.columns.is_empty() {
        sink.attach(unread_of_xls(bytes));
    }
    read(book, &NumberFormats::default(), sink).map(|()| true)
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

fn read(
    mut book: impl Book,
    formats: &NumberFormats,
    sink: &mut Sink<'_>,
) -> Result<(), ReadError> {
    let names = worksheets(book.sheets(), sink);
    let mut sheets = Sheets::begin(&names, sink)?;
    for name in names {
        let ranges = book.merged_ranges(&name).unwrap_or_else(|error| {
            sink.attach(unread(&format!("merged cells of the sheet {name:?}"), error));
            Vec::new()
        });
        let merges = ranges.iter().map(Merge::of_range);
        book.with_cells(&name, |all| sheets.read(&name, cells::rows(all, formats), merges, sink))?;
    }
    sheets.finish(sink)
}

/// The names of the sheets with cells. The library finds only the first sheet of a name.
fn worksheets(sheets: &[Sheet], sink: &mut Sink<'_>) -> Vec<String> {
    let mut seen = HashSet::new();
    let mut names = Vec::new();
    for Sheet { name, typ, .. } in sheets {
        if !seen.insert(name) {
            sink.attach(unread(&format!("sheet {name:?}"), "an earlier sheet has the same name"));
        } else if *typ == SheetType::WorkSheet {
            names.push(name.clone());
        }
    }
    names
}

fn unread(part: &str, reason: impl std::fmt::Display) -> Content {
    let mut content = Content::default();
    content.leave_out(part, reason);
    content
}

type Cells<'a> = &'a mut dyn Iterator<Item = Result<Cell, ReadError>>;

/// A workbook of the library, whose formats have no common trait for these calls.
trait Book {
    fn sheets(&self) -> &[Sheet];

    fn merged_ranges(&mut self, sheet: &str) -> Result<Vec<Dimensions>, ReadError>;

    /// Lends the cells of a sheet in the order of its rows.
    fn with_cells(
        &mut self,
        sheet: &str,
        read: impl FnOnce(Cells<'_>) -> Result<(), ReadError>,
    ) -> Result<(), ReadError>;
}

impl<R: Read + Seek> Book for Xlsx<R> {
    fn sheets(&self) -> &[Sheet] {
        self.sheets_metadata()
    }

    fn merged_ranges(&mut self, sheet: &str) -> Result<Vec<Dimensions>, ReadError> {
        self.merge_cells_by_sheet_name(sheet).map_err(|error| ReadError::damaged("XLSX", error))
    }

    fn with_cells(
        &mut self,
        sheet: &str,
        read: impl FnOnce(Cells<'_>) -> Result<(), ReadError>,
    ) -> Result<(), ReadError> {
        let damaged = |error| ReadError::damaged("XLSX", error);
        let mut reader = self.worksheet_cells_reader(sheet).map_err(damaged)?;
        let cells = std::iter::from_fn(|| reader.next_cell_with_style_id().transpose());
        let styled = |(cell, style)| Cell { style, ..Cell::of(&cell) };
        read(&mut cells.map(|cell| cell.map(styled).map_err(damaged)))
    }
}

impl<R: Read + Seek> Book for Xlsb<R> {
    fn sheets(&self) -> &[Sheet] {
        self.sheets_metadata()
    }

    fn merged_ranges(&mut self, sheet: &str) -> Result<Vec<Dimensions>, ReadError> {
        self.merge_cells_by_sheet_name(sheet).map_err(|error| ReadError::damaged("XLSB", error))
    }

    fn with_cells(
        &mut self,
        sheet: &str,
        read: impl FnOnce(Cells<'_>) -> Result<(), ReadError>,
    ) -> Result<(), ReadError> {
        let damaged = |error| ReadError::damaged("XLSB", error);
        let mut reader = self.worksheet_cells_reader(sheet).map_err(damaged)?;
        let cells = std::iter::from_fn(|| reader.next_cell().transpose());
        read(&mut cells.map(|cell| Ok(Cell::of(&cell.map_err(damaged)?))))
    }
}

impl<R: Read + Seek> Book for Xls<R> {
    fn sheets(&self) -> &[Sheet] {
        self.sheets_metadata()
    }

    fn merged_ranges(&mut self, sheet: &str) -> Result<Vec<Dimensions>, ReadError> {
        self.merge_cells_by_sheet_name(sheet).map_err(|error| ReadError::damaged("XLS", error))
    }

    fn with_cells(
        &mut self,
        sheet: &str,
        read: impl FnOnce(Cells<'_>) -> Result<(), ReadError>,
    ) -> Result<(), ReadError> {
        let range =
            self.worksheet_range(sheet).map_err(|error| ReadError::damaged("XLS", error))?;
        let (top, left) = range.start().unwrap_or_default();
        let cell = |(row, column, value): (usize, usize, &Data)| Cell {
            row: u64::from(top) + row as u64,
            column: left as usize + column,
            value: value.clone(),
            style: 0,
        };
        read(&mut range.used_cells().map(cell).map(Ok))
    }
}
