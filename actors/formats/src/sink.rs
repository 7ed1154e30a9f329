//! The options of the reader and its output. The readers of all formats write to a [`Sink`], which numbers and
//! checks their documents.

use std::collections::BTreeMap;
use std::io;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::error::ReadError;

/// Names of the column or field with the text, unless the caller names another.
const TEXT_NAMES: [&str; 2] = ["text", "content"];
/// Most notes about one file.
const NOTES_MAX: usize = 8;

/// How a file of plain characters is divided into documents. Binary formats are recognized by their content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Format {
    Text,
    Html,
    JsonLines,
    Csv,
}

impl Format {
    /// The format that the extension of a file name stands for.
    #[must_use]
    pub fn of_name(name: &str) -> Option<Self> {
        match name.rsplit_once('.')?.1.to_ascii_lowercase().as_str() {
            "txt" | "text" | "md" | "markdown" => Some(Self::Text),
            "html" | "htm" | "xhtml" => Some(Self::Html),
            "jsonl" | "ndjson" => Some(Self::JsonLines),
            "csv" | "tsv" => Some(Self::Csv),
            _ => None,
        }
    }
}

/// How to read a file. The reader guesses a missing format, encoding or column, and says so in a note.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Options {
    pub format: Option<Format>,
    /// A name that browsers know, for files without a byte order mark.
    pub encoding: Option<String>,
    /// The column or field with the text.
    pub column: Option<String>,
    /// Further columns or fields, for [`Document::fields`].
    pub fields: Vec<String>,
    /// Also reads comments, scripts, descriptions of images and deleted text, where attacks may hide.
    pub with_hidden: bool,
    /// Passes HTML on with its markup.
    pub keeps_html: bool,
    /// A longer document fails.
    pub characters_max: Option<usize>,
}

impl Options {
    /// Position of the column with the text among these names.
    pub(crate) fn text_column<S: AsRef<str>>(&self, names: &[S]) -> Option<usize> {
        match &self.column {
            Some(column) => position(names, column),
            None => TEXT_NAMES.iter().find_map(|name| position(names, name)),
        }
    }

    /// Each of [`Self::fields`] that is among these names, with its position.
    pub(crate) fn field_columns<S: AsRef<str>>(&self, names: &[S]) -> Vec<(String, usize)> {
        let found = |field: &String| Some((field.clone(), position(names, field)?));
        self.fields.iter().filter_map(found).collect()
    }
}

/// Position of a name, ignoring case and outer spaces.
pub(crate) fn position<S: AsRef<str>>(names: &[S], wanted: &str) -> Option<usize> {
    let lower = wanted.trim().to_lowercase();
    let exact = names.iter().position(|name| name.as_ref() == wanted);
    exact.or_else(|| names.iter().position(|name| name.as_ref().trim().to_lowercase() == lower))
}

/// A whole file, or one of its rows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Document {
    /// Counts the rows that are not blank, from 1. `None` for a whole file.
    pub row: Option<u64>,
    /// Its line in JSON Lines.
    pub line: Option<u64>,
    /// The field `id` in JSON Lines.
    pub id: Option<String>,
    /// The column or field `label`.
    pub label: Option<String>,
    /// The values of [`Options::fields`]. Cells of a table are strings.
    pub fields: BTreeMap<String, Value>,
    pub text: String,
    /// Why this row has no text. The other rows are read all the same.
    pub error: Option<ReadError>,
}

/// One piece of the reader's output.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Item {
    /// A guess that applies to the documents after it.
    Note(String),
    Document(Document),
}

/// Numbers and checks the documents of a file, and passes them and the notes to the caller.
pub(crate) struct Sink<'a> {
    pub(crate) options: &'a Options,
    each: &'a mut dyn FnMut(Item) -> io::Result<()>,
    documents: u64,
    notes: Vec<String>,
}

impl<'a> Sink<'a> {
    pub(crate) fn new(
        options: &'a Options,
        each: &'a mut dyn FnMut(Item) -> io::Result<()>,
    ) -> Self {
        Self { options, each, documents: 0, notes: Vec::new() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.documents == 0
    }

    pub(crate) fn note(&mut self, note: String) -> Result<(), ReadError> {
        if self.notes.len() < NOTES_MAX && !self.notes.contains(&note) {
            (self.each)(Item::Note(crate::error::shortened(&note)))?;
            self.notes.push(note);
        }
        Ok(())
    }

    /// The text of a file that is one document.
    pub(crate) fn whole(&mut self, text: String) -> Result<(), ReadError> {
        let text = self.checked(text)?;
        self.documents += 1;
        Ok((self.each)(Item::Document(Document { text, ..Document::default() }))?)
    }

    /// The next row, with the fields of `document`.
    pub(crate) fn row(
        &mut self,
        text: Result<String, ReadError>,
        mut document: Document,
    ) -> Result<(), ReadError> {
        self.documents += 1;
        document.row = Some(self.documents);
        document.label.take_if(|label| label.is_empty());
        match text.and_then(|text| self.checked(text)) {
            Ok(text) => document.text = text,
            Err(error) => document.error = Some(error),
        }
        Ok((self.each)(Item::Document(document))?)
    }

    fn checked(&self, text: String) -> Result<String, ReadError> {
        match self.options.characters_max {
            Some(most) if text.len() > most && text.chars().count() > most => {
                Err(ReadError::too_large(most as u64, "characters"))
            }
            _ if text.trim().is_empty() => Err(ReadError::Empty),
            _ => Ok(text),
        }
    }
}
