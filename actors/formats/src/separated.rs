//! CSV and TSV: finds the separator and splits the rows.

use std::io::{self, Read};

use crate::error::ReadError;
use crate::sink::{Options, Sink};
use crate::table::{self, Row, SAMPLE_ROWS};

/// Of two that fit equally well, the later one is taken: it is rarer in prose.
const SEPARATORS: [u8; 4] = *b",|;\t";
/// The separator of a table with one column. This byte does not occur in UTF-8.
const NO_SEPARATOR: u8 = 0xff;
/// A row that is appended to the file. It ends up inside a cell if a quote is never closed.
const END: &str = "\n\u{0}end\u{0}";

/// Whether the text is a table whose header names the column with the text.
pub(crate) fn has_header(head: &str, options: &Options) -> bool {
    SEPARATORS.into_iter().any(|separator| {
        let rows = sample(head, separator);
        let Some(at) = named(&rows, options) else { return false };
        let (header, below) = (&rows[at], &rows[at + 1..]);
        header.iter().all(|cell| table::is_name(cell))
            && below.iter().filter(|row| row.len() == header.len()).count() * 2 > below.len()
    })
}

pub(crate) fn read(content: impl Read, head: &str, sink: &mut Sink<'_>) -> Result<(), ReadError> {
    let separator = separator(head, sink.options);
    if has_plain_quotes(head, separator) {
        sink.note("quotes are read as a part of the text".to_owned())?;
    }
    let rows = rows(content.chain(END.as_bytes()), head, separator);
    let rows = rows.filter_map(|row| match row.as_deref() {
        Ok([cell]) if *cell == END[1..] || cell == "\u{1a}" => None,
        Ok([.., cell]) if cell.ends_with(END) => {
            Some(Err(ReadError::damaged("CSV", "a quote is never closed")))
        }
        _ => Some(row),
    });
    table::read(rows, table::ExtraCells::Mistake, sink)
}

/// The separator that gives a header with the wanted column, or else the most rows of equal length.
fn separator(head: &str, options: &Options) -> u8 {
    let fit = |separator| {
        let rows = sample(head, separator);
        let (_, equal) = table::most_frequent(rows.iter().map(Vec::len).filter(|&cells| cells > 1));
        let has_names = |row: &Row| row.len() > 1 && row.iter().all(|cell| table::is_name(cell));
        // In a single column of sentences, commas are punctuation.
        let is_table = equal == rows.len() || rows.iter().any(has_names);
        (named(&rows, options).is_some(), if is_table { equal } else { 0 }, separator)
    };
    let best =
        SEPARATORS.map(fit).into_iter().max_by_key(|&(is_named, equal, _)| (is_named, equal));
    let is_one_column =
        || sample(head, NO_SEPARATOR).iter().any(|row| options.text_column(row).is_some());
    match best {
        Some((is_named, equal, separator)) if is_named || equal > 1 && !is_one_column() => {
            separator
        }
        _ => NO_SEPARATOR,
    }
}

fn named(rows: &[Row], options: &Options) -> Option<usize> {
    rows.iter().position(|row| row.len() > 1 && options.text_column(row).is_some())
}

fn sample(head: &str, separator: u8) -> Vec<Row> {
    rows(head.as_bytes(), head, separator).take(SAMPLE_ROWS).map_while(Result::ok).collect()
}

/// Many programs write TSV without quoting. It shows where more text follows a quote that would close a cell.
fn has_plain_quotes(head: &str, separator: u8) -> bool {
    let mut cells = Unpadded { content: (), separator, position: Position::MayQuote };
    let mut has_closed = false;
    let is_stray = |byte: u8| {
        let was_quoted = matches!(cells.position, Position::Quoted);
        cells.keeps(byte);
        let goes_on = has_closed && byte != b' ' && matches!(cells.position, Position::Unquoted);
        has_closed = was_quoted && byte == b'"' || has_closed && byte == b' ';
        goes_on
    };
    // A line without a tab is the rest of a quoted cell.
    let has_wrapped_cell = || {
        let mut rows = head.lines().skip_while(|line| !line.contains('\t'));
        rows.any(|line| !line.contains('\t') && line.trim_end().ends_with('"'))
    };
    separator == b'\t' && head.bytes().any(is_stray) && !has_wrapped_cell()
}

fn rows(
    content: impl Read,
    head: &str,
    separator: u8,
) -> impl Iterator<Item = Result<Row, ReadError>> {
    let reader = csv::ReaderBuilder::new()
        .has_headers(false)
        .flexible(true)
        .delimiter(separator)
        .quoting(!has_plain_quotes(head, separator))
        .from_reader(Unpadded { content, separator, position: Position::MayQuote });
    reader.into_records().map(|record| match record {
        Ok(record) => Ok(record.iter().map(str::to_owned).collect()),
        Err(error) => Err(ReadError::damaged("CSV", error)),
    })
}

/// Drops the spaces after each separator, because `csv` sees a quote only in the first byte of a cell. Spaces after a
/// tab stay: they are the indentation of a text.
struct Unpadded<R> {
    content: R,
    separator: u8,
    position: Position,
}

/// The place of the next byte in its cell.
#[derive(Clone, Copy)]
enum Position {
    AfterSeparator,
    /// At the start of a row, or after a quote that closes a cell or is the first of a pair.
    MayQuote,
    Quoted,
    Unquoted,
}

impl<R> Unpadded<R> {
    fn keeps(&mut self, byte: u8) -> bool {
        self.position = match (self.position, byte) {
            (Position::AfterSeparator, b' ') if self.separator != b'\t' => return false,
            (Position::Quoted, b'"') => Position::MayQuote,
            (Position::Quoted, _) | (Position::AfterSeparator | Position::MayQuote, b'"') => {
                Position::Quoted
            }
            (_, b'\r' | b'\n') => Position::MayQuote,
            _ if byte == self.separator => Position::AfterSeparator,
            _ => Position::Unquoted,
        };
        true
    }
}

impl<R: Read> Read for Unpadded<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let (length, mut kept) = (self.content.read(buffer)?, 0);
            for at in 0..length {
                let byte = buffer[at];
                buffer[kept] = byte;
                kept += usize::from(self.keeps(byte));
            }
            // Returning 0 after a piece that had only spaces would end the file.
            if kept > 0 || length == 0 {
                return Ok(kept);
            }
        }
    }
}
