//! CSV and TSV: finds the separator and splits the rows.

use std::io::{self, Read};

use super::choice::Layout;
use super::node::{ROW_BYTES_MAX, row_too_large};
use super::record::Records;
use super::table::{self, Line, Row, SAMPLE_ROWS};
use crate::error::ReadError;
use crate::sink::{Options, Sink};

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
        let header = &rows[at];
        let below = &rows[at + 1..];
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
        _ => Some(row.map(Line::of)),
    });
    let padding = format!("{} ", char::from(separator));
    let is_padded = separator == b'\t' || head.lines().take(1).any(|line| line.contains(&padding));
    let mut records = Records::new(Layout::Separated, sink.options);
    table::read(rows, &|row| swallowing(row, separator, is_padded), &mut records, sink)?;
    records.finish(sink)
}

/// A cell that begins and ends with stray quotes in different rows. Without the quotes, the line in which it begins
/// would be a whole row, and so would one more. A separator before a space is punctuation, unless the header has one.
fn swallowing(row: &Row, separator: u8, is_padded: bool) -> Option<usize> {
    let separators = |line: &str| {
        let bytes = line.as_bytes();
        let is_tight = |at: &usize| is_padded || bytes.get(at + 1) != Some(&b' ');
        memchr::memchr_iter(separator, bytes).filter(is_tight).count()
    };
    let last = row.len().checked_sub(1).filter(|&last| last > 0)?;
    (0..=last).find(|&at| {
        let Some((first, rest)) = row[at].split_once(['\r', '\n']) else { return false };
        let mut below = rest.rsplit(['\r', '\n']).map(separators);
        let closes_a_row = below.next().is_some_and(|count| count >= at);
        let has_whole_row = below.any(|count| count >= last);
        let opens_a_row = at + separators(first) >= last;
        opens_a_row && closes_a_row || has_whole_row && (opens_a_row || closes_a_row)
    })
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
    let mut cells = Unpadded::new((), separator, true);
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
    let has_quoting = !has_plain_quotes(head, separator);
    let reader = csv::ReaderBuilder::new()
        .has_headers(false)
        .flexible(true)
        .delimiter(separator)
        .quoting(has_quoting)
        .from_reader(Unpadded::new(content, separator, has_quoting));
    reader.into_records().map(|record| match record {
        Ok(record) => Ok(record.iter().map(str::to_owned).collect()),
        Err(error) => {
            let damaged = ReadError::damaged("CSV", &error);
            Err(if let csv::ErrorKind::Io(error) = error.into_kind() {
                error.into()
            } else {
                damaged
            })
        }
    })
}

/// Drops the spaces after each separator, because `csv` sees a quote only in the first byte of a cell. Spaces after a
/// tab stay: they are the indentation of a text. Fails when a row grows beyond its limit.
struct Unpadded<R> {
    content: R,
    separator: u8,
    has_quoting: bool,
    position: Position,
    row_bytes: usize,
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
    fn new(content: R, separator: u8, has_quoting: bool) -> Self {
        Self { content, separator, has_quoting, position: Position::MayQuote, row_bytes: 0 }
    }

    fn keeps(&mut self, byte: u8) -> bool {
        self.row_bytes += 1;
        self.position = match (self.position, byte) {
            (Position::AfterSeparator, b' ') if self.separator != b'\t' => return false,
            (Position::Quoted, b'"') => Position::MayQuote,
            (Position::Quoted, _) | (Position::AfterSeparator | Position::MayQuote, b'"')
                if self.has_quoting =>
            {
                Position::Quoted
            }
            (_, b'\r' | b'\n') => {
                self.row_bytes = 0;
                Position::MayQuote
            }
            _ if byte == self.separator => Position::AfterSeparator,
            _ => Position::Unquoted,
        };
        true
    }
}

impl<R: Read> Read for Unpadded<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            if self.row_bytes > ROW_BYTES_MAX {
                return Err(io::Error::other(row_too_large()));
            }
            let length = self.content.read(buffer)?;
            let mut kept = 0;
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
