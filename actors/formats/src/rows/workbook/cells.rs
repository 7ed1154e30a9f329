//! The cells of XLSX, XLSB and XLS: writes their values as text and gathers them into rows.

use std::ops::Range;

use calamine::{Data, DataRef, ExcelDateTime};

use super::merges::Numbered;
use super::number_formats::NumberFormats;
use super::sheets::COLUMNS_MAX;
use crate::error::ReadError;
use crate::rows::table::Line;

/// Serial numbers of the days that Excel shows as dates, up to the year 9999.
const DAYS: Range<f64> = 0.0..2_958_466.0;

/// A cell with its position, which counts from 0.
pub(super) struct Cell {
    pub(super) row: u64,
    pub(super) column: usize,
    pub(super) value: Data,
    /// Its position in [`NumberFormats`].
    pub(super) style: usize,
}

impl Cell {
    pub(super) fn of(cell: &calamine::Cell<DataRef<'_>>) -> Self {
        let (row, column) = cell.get_position();
        let value = cell.get_value().clone().into();
        Self { row: row.into(), column: column as usize, value, style: 0 }
    }
}

pub(super) fn rows(
    cells: impl Iterator<Item = Result<Cell, ReadError>>,
    formats: &NumberFormats,
) -> impl Iterator<Item = Result<Numbered, ReadError>> {
    let mut cells = cells.fuse().peekable();
    std::iter::from_fn(move || {
        let number = cells.peek()?.as_ref().map_or(0, |cell| cell.row);
        let mut line = Line::default();
        while let Some(cell) =
            cells.next_if(|cell| !cell.as_ref().is_ok_and(|cell| cell.row != number))
        {
            match cell {
                Ok(cell) => add(&cell, formats, &mut line),
                Err(error) => return Some(Err(error)),
            }
        }
        Some(Ok(Numbered { number, line }))
    })
}

fn add(cell: &Cell, formats: &NumberFormats, line: &mut Line) {
    let text = text(&cell.value);
    if text.is_empty() {
        return;
    }
    let column = cell.column.min(COLUMNS_MAX);
    line.values.resize(line.values.len().max(column + 1), String::new());
    if line.values[column].is_empty() {
        let mut shown = formats.apply(cell.style, &cell.value);
        if formats.is_struck(cell.style) {
            shown = Some(format!("~~{}~~", shown.as_ref().unwrap_or(&text).trim()));
        }
        line.values[column] = text;
        line.shown.extend(shown.map(|shown| (column, shown)));
    } else {
        // A second cell in the same place must not replace the first.
        line.values[column].extend(["\n", &text]);
        line.shown.remove(&column);
    }
}

/// A value without its number format.
fn text(value: &Data) -> String {
    match value {
        Data::DateTime(serial) if serial.is_duration() && DAYS.contains(&serial.as_f64().abs()) => {
            duration(serial.as_f64())
        }
        Data::DateTime(serial) if DAYS.contains(&serial.as_f64()) => iso_8601(serial),
        // A sheet shows at most 15 digits. The others are the error of binary fractions, as in 0.1 + 0.2.
        Data::Float(number) if number.fract() != 0.0 => {
            format!("{number:.14e}").parse().unwrap_or(*number).to_string()
        }
        Data::Int(_)
        | Data::Float(_)
        | Data::String(_)
        | Data::Bool(_)
        | Data::DateTime(_)
        | Data::DateTimeIso(_)
        | Data::DurationIso(_)
        | Data::Error(_)
        | Data::Empty => value.to_string(),
    }
}

fn duration(days: f64) -> String {
    let sign = if days < 0.0 { "-" } else { "" };
    let ms = (days.abs() * 86_400_000.0).round() as u64;
    let hours = ms / 3_600_000;
    format!("{sign}{hours:02}:{:02}:{:02}{}", ms / 60_000 % 60, ms / 1000 % 60, fraction(ms % 1000))
}

fn iso_8601(serial: &ExcelDateTime) -> String {
    let (year, month, day, hour, minute, second, ms) = serial.to_ymd_hms_milli();
    let date = format!("{year}-{month:02}-{day:02}");
    let time = format!("{hour:02}:{minute:02}:{second:02}{}", fraction(ms.into()));
    if serial.as_f64() < 1.0 {
        time
    } else if time == "00:00:00" {
        date
    } else {
        format!("{date}T{time}")
    }
}

fn fraction(ms: u64) -> String {
    if ms == 0 { String::new() } else { format!(".{ms:03}") }
}
