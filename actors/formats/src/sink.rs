//! The options of the reader and its output. The readers of all formats write to a [`Sink`], which numbers and
//! checks their documents.

use std::collections::BTreeMap;
use std::io;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use structure::{Block, Kind, Place};

use crate::content::{Content, Joined, Origin, Unread};
use crate::error::{ReadError, shortened};
use crate::lines::Lines;
use crate::recognition::Recognitions;

/// Names of the column or field with the text, unless the caller names another.
pub(crate) const TEXT_NAMES: [&str; 2] = ["text", "content"];
/// Most notes about one file.
const NOTES_MAX: usize = 8;
/// Levels of files inside of files, such as a document in a forwarded mail.
const NESTING_MAX: usize = 4;

/// Reads a file of any format.
pub(crate) type ReadAny = fn(&[u8], &mut Sink<'_>) -> Result<(), ReadError>;

/// How a file of plain characters is divided into documents. Binary formats are recognized by their content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Format {
    Text,
    Html,
    JsonLines,
    Csv,
    Json,
}

impl Format {
    /// The format that the extension of a file name stands for, also before `.gz` or `.zst`.
    #[must_use]
    pub fn of_name(name: &str) -> Option<Self> {
        let name = name.to_ascii_lowercase();
        let packings = [".gz", ".gzip", ".zst", ".zstd"];
        let unpacked = packings.iter().find_map(|packing| name.strip_suffix(packing));
        match unpacked.unwrap_or(&name).rsplit_once('.')?.1 {
            "json" | "ipynb" | "geojson" | "har" => Some(Self::Json),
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
    /// The columns or fields with the text.
    pub columns: Vec<String>,
    /// Without [`Self::columns`], the text of a table's row has all its cells with the names of their columns.
    pub all_columns: bool,
    /// Further columns or fields, for [`Document::fields`].
    pub fields: Vec<String>,
    /// Also reads hidden text, where attacks may hide. Without [`Self::columns`], a row has all its strings.
    pub with_hidden: bool,
    /// With [`Self::with_hidden`], adds no decoded copies, and puts the values of a row behind the names of their
    /// fields, by which personal data is recognized.
    pub is_anonymizing: bool,
    /// Passes HTML on with its markup.
    pub keeps_html: bool,
    /// A longer document fails.
    pub characters_max: Option<usize>,
    /// Reads only the main content of a web page.
    pub is_main_content: bool,
    /// The pages that OCR has read so far. With it, a file that has only scanned pages is a document without text.
    pub ocr: Option<Recognitions>,
}

impl Options {
    /// Reads the text that is stored as a document.
    #[must_use]
    pub fn of_import() -> Self {
        Self { all_columns: true, is_main_content: true, ..Self::default() }
    }

    /// Position of the column with the text among these names.
    pub(crate) fn text_column<S: AsRef<str>>(&self, names: &[S]) -> Option<usize> {
        if self.columns.is_empty() {
            TEXT_NAMES.iter().find_map(|name| position(names, name))
        } else {
            self.columns.iter().find_map(|name| position(names, name))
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
    /// The field `id` in JSON and Parquet.
    pub id: Option<String>,
    /// The column or field `label`.
    pub label: Option<String>,
    /// The values of [`Options::fields`]. Cells of a table are strings.
    pub fields: BTreeMap<String, Value>,
    pub text: String,
    /// The blocks that the reader knows. A scan gets none.
    pub blocks: Vec<Block>,
    /// The sheet of a row.
    pub sheet: Option<String>,
    /// The pages that OCR has yet to read, if [`Options::ocr`] is set.
    pub scanned_pages: Vec<u32>,
    /// The places of the file that the text comes from.
    pub origins: Vec<Origin>,
    /// The parts of the file or the row that were left out.
    pub unread: Vec<Unread>,
    /// Why this row has no text. The other rows are read all the same.
    pub error: Option<ReadError>,
}

/// Each row has a copy of the name of its sheet. Excel allows 31 characters.
const SHEET_BYTES_MAX: usize = 124;

impl Document {
    /// Appends it to the one text of its file, after a blank line.
    pub fn append_to(&self, text: &mut String, blocks: &mut Vec<Block>) {
        text.push_str(if text.is_empty() { "" } else { "\n\n" });
        let place = self
            .sheet
            .as_deref()
            .map(|name| Place::Sheet(name[..name.floor_char_boundary(SHEET_BYTES_MAX)].into()));
        let row = place
            .is_some()
            .then(|| Block { place, ..Block::new(Kind::Paragraph, 0..self.text.len()) });
        blocks
            .extend(self.blocks.iter().cloned().chain(row).map(|block| block.shifted(text.len())));
        blocks.truncate(structure::BLOCKS_MAX);
        text.push_str(&self.text);
    }
}

/// One piece of the reader's output.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::large_enum_variant, reason = "nearly all items are documents")]
pub enum Item {
    /// A guess that applies to the documents after it.
    Note(String),
    Document(Document),
}

/// Numbers and checks the documents of a file, and passes them and the notes to the caller.
pub(crate) struct Sink<'a> {
    pub(crate) options: &'a Options,
    /// The format in the options, unless the reader has a reason to guess.
    pub(crate) format: Option<Format>,
    /// That of the options, unless the file is packed, so that its pages cannot be drawn.
    pub(crate) ocr: Option<&'a Recognitions>,
    each: &'a mut dyn FnMut(Item) -> io::Result<()>,
    read_any: ReadAny,
    /// Number of files around this one.
    nesting: usize,
    /// Rows and documents so far, with the skipped ones.
    documents: u64,
    skipped: u64,
    notes: Vec<String>,
    /// Parts outside of the rows, for the next document.
    attached: Content,
    /// Parts outside of the rows that were left out. All further documents report them.
    unread: Vec<Unread>,
}

impl<'a> Sink<'a> {
    pub(crate) fn new(
        options: &'a Options,
        read_any: ReadAny,
        each: &'a mut dyn FnMut(Item) -> io::Result<()>,
    ) -> Self {
        Self {
            options,
            format: options.format,
            ocr: options.ocr.as_ref(),
            each,
            read_any,
            nesting: 0,
            documents: 0,
            skipped: 0,
            notes: Vec::new(),
            attached: Content::default(),
            unread: Vec::new(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.documents == self.skipped
    }

    pub(crate) fn note(&mut self, note: String) -> Result<(), ReadError> {
        if self.notes.len() < NOTES_MAX && !self.notes.contains(&note) {
            (self.each)(Item::Note(shortened(&note)))?;
            self.notes.push(note);
        }
        Ok(())
    }

    /// Adds parts of a file with rows that belong to no row, such as its properties. The next document gets their
    /// text, and all further documents report those that are unread.
    pub(crate) fn attach(&mut self, content: Content) {
        self.attached.append(content);
    }

    /// Reads a file inside of this one, such as an attachment. All its documents become visible parts with its name;
    /// if it cannot be read, it is unread.
    pub(crate) fn nested(&self, name: &str, bytes: &[u8]) -> Content {
        let mut content = Content::default();
        if self.nesting == NESTING_MAX {
            content.leave_out(name, ReadError::TooDeep);
            return content;
        }
        let options = Options {
            format: Format::of_name(name),
            all_columns: true,
            with_hidden: self.options.with_hidden,
            is_anonymizing: self.options.is_anonymizing,
            characters_max: self.options.characters_max,
            ..Options::default()
        };
        let mut each = |item| {
            let Item::Document(Document { text, blocks, unread, error, .. }) = item else {
                return Ok(());
            };
            // The pages of an inner file are not those of the document.
            let blocks = blocks.into_iter().map(|block| Block::new(block.kind, block.bytes));
            content.show(name, Lines::of(text, blocks.collect()));
            for Unread { part, reason } in unread {
                content.leave_out(format_args!("{name}: {part}"), reason);
            }
            error.into_iter().for_each(|error| content.leave_out(name, error));
            Ok(())
        };
        let mut inner = Sink::new(&options, self.read_any, &mut each);
        inner.nesting = self.nesting + 1;
        match (self.read_any)(bytes, &mut inner) {
            Ok(()) | Err(ReadError::Empty) => {}
            Err(error) => content.leave_out(name, error),
        }
        content
    }

    /// The content of a file that is one document.
    pub(crate) fn whole(&mut self, content: Content) -> Result<(), ReadError> {
        let mut document = Document::default();
        self.fill(&mut document, content)?;
        self.documents += 1;
        Ok((self.each)(Item::Document(document))?)
    }

    /// The next row, with the fields of `document`.
    pub(crate) fn row(
        &mut self,
        content: Result<Content, ReadError>,
        mut document: Document,
    ) -> Result<(), ReadError> {
        self.documents += 1;
        document.row = Some(self.documents);
        document.label.take_if(|label| label.is_empty());
        document.error = content.and_then(|content| self.fill(&mut document, content)).err();
        Ok((self.each)(Item::Document(document))?)
    }

    /// Counts a row that has no text, so that the later rows keep their numbers.
    pub(crate) fn skip_row(&mut self) {
        self.documents += 1;
        self.skipped += 1;
    }

    /// Accounts for the attached parts that no row has followed. Their text is one more row.
    pub(crate) fn end_rows(&mut self) -> Result<(), ReadError> {
        if self.attached.has_text(self.options.with_hidden) {
            return self.row(Ok(Content::default()), Document::default());
        }
        for Unread { part, reason } in self.attached.take_unread() {
            if self.is_empty() {
                return Err(ReadError::OnlyUnread { part, reason });
            }
            self.note(format!("not read: {part}: {reason}"))?;
        }
        Ok(())
    }

    fn fill(&mut self, document: &mut Document, mut content: Content) -> Result<(), ReadError> {
        let mut attached = std::mem::take(&mut self.attached);
        self.unread.extend(attached.take_unread());
        content.append(attached);
        self.unread.iter().for_each(|Unread { part, reason }| content.leave_out(part, reason));
        document.scanned_pages = std::mem::take(&mut content.scanned_pages);
        let has_scans =
            !document.scanned_pages.is_empty() || self.ocr.is_some_and(|read| !read.is_empty());
        let Joined { text, blocks, origins, unread } = content.join(self.options.with_hidden);
        if let Some(most) = self.options.characters_max
            && text.len() > most
            && text.chars().count() > most
        {
            return Err(ReadError::too_large(most as u64, "characters"));
        }
        // A verdict on no text would pass for a verdict on the file.
        if text.is_empty()
            && (!has_scans || self.options.with_hidden && document.scanned_pages.is_empty())
        {
            let only = |Unread { part, reason }| ReadError::OnlyUnread { part, reason };
            return Err(unread.into_iter().next().map_or(ReadError::Empty, only));
        }
        document.text = text;
        document.blocks = if self.options.with_hidden { Vec::new() } else { blocks };
        document.origins = origins;
        document.unread = unread;
        Ok(())
    }
}
