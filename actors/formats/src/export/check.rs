//! Reads an export again, and says which differences between two texts count.

use std::io::Cursor;

use super::pack::FORMAT;
use crate::archive::Archive;
use crate::docx::trace::Trace;
use crate::error::ReadError;
use crate::sink::{Item, Options, Sink};
use crate::{docx, file};

/// The text that an import of this file gives.
pub(super) fn text(file: &[u8], trace: &mut Trace) -> Result<String, ReadError> {
    let mut text = String::new();
    let mut each = |item| {
        if let Item::Document(document) = item {
            text = document.text;
        }
        Ok(())
    };
    let options = Options::default();
    let mut archive = Archive::open(Cursor::new(file), FORMAT)?;
    match docx::read_traced(&mut archive, &mut Sink::new(&options, file::nested, &mut each), trace)
    {
        Ok(()) | Err(ReadError::Empty | ReadError::OnlyUnread { .. }) => Ok(text),
        Err(error) => Err(error),
    }
}

/// Whether a file has this text, as [`lines`] sees it.
pub(super) fn has_text(file: &[u8], wanted: &str) -> Result<bool, ReadError> {
    Ok(lines(&text(file, &mut Trace::default())?).eq(lines(wanted)))
}

/// The lines that have words, with their tabs and with single spaces. The reader itself trims cells, notes and the ends
/// of a text, so other white space cannot be compared.
pub(super) fn lines(text: &str) -> impl Iterator<Item = String> {
    let words = |cell: &str| cell.split_whitespace().collect::<Vec<_>>().join(" ");
    let cells = move |line: &str| line.split('\t').map(words).collect::<Vec<_>>().join("\t");
    text.split('\n').map(str::trim).filter(|line| !line.is_empty()).map(cells)
}
