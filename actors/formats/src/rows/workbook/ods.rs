//! ODS. Its cells are read from the XML as they are shown. A library would fill the rectangle of each sheet, which
//! repeat counts make huge, and would drop annotations and shapes.

use std::io::{Read, Seek};

use super::merges::{Merge, Numbered};
use super::sheets::{COLUMNS_MAX, Sheets, report_missing_values};
use crate::archive::Archive;
use crate::content::Content;
use crate::error::ReadError;
use crate::packed::Room;
use crate::rows::choice::is_wordy;
use crate::rows::node::{ROW_BYTES_MAX, row_too_large};
use crate::rows::table::{Line, Row};
use crate::sink::Sink;
use crate::xml::{Child, Element, is_among};
use crate::{markup, package};

const CONTENT: &str = "content.xml";
const MEDIA_TYPE: &[u8] = b"application/vnd.oasis.opendocument.spreadsheet";
const MANIFEST: &str = "META-INF/manifest.xml";
const ROW_GROUPS: &str = "table-row-group table-header-rows table-rows";
const CELLS: &str = "table-cell covered-table-cell";
const ROW_REPEATS: &str = "number-rows-repeated";
const COLUMN_REPEATS: &str = "number-columns-repeated";
/// Attributes with the value of a cell that has no paragraph.
const VALUES: [&str; 5] = ["string-value", "date-value", "time-value", "boolean-value", "value"];
/// Most rows that repeat counts add to a file. Further copies of a row have no new text.
const REPEATED_ROWS_MAX: usize = 100_000;
/// Most spaces that one element stands for.
const SPACES_MAX: usize = 64;

pub(crate) fn is_ods(archive: &mut Archive<impl Read + Seek>) -> bool {
    archive.bytes("mimetype").is_ok_and(|kind| kind.starts_with(MEDIA_TYPE))
}

pub(crate) fn read(
    mut archive: Archive<impl Read + Seek>,
    sink: &mut Sink<'_>,
) -> Result<(), ReadError> {
    if archive.text(MANIFEST).is_ok_and(|manifest| manifest.contains("encryption-data")) {
        return Err(ReadError::Encrypted);
    }
    let tree = archive.tree(CONTENT)?;
    let mut book = Book::default();
    book.find(tree.top());
    if sink.options.columns.is_empty() {
        let mut content = package::account(&mut archive, sink, |name| name == CONTENT);
        if book.lacks_values {
            report_missing_values(&mut content);
        }
        if sink.options.with_hidden {
            content.append(book.hidden);
            content.hide("other parts", markup::annotations(&tree).trim_end().to_owned());
        }
        sink.attach(content);
    }
    let name = |table: &Table<'_>| table.element.attribute("name").unwrap_or_default().into_owned();
    let mut sheets = Sheets::begin(&book.tables.iter().map(name).collect::<Vec<_>>(), sink)?;
    let mut room = Room::of(0);
    let mut copies_left = REPEATED_ROWS_MAX;
    let mut is_cut = false;
    for table in &book.tables {
        let rows = table.numbered_rows().flat_map(|(first, element)| {
            let row = row(element);
            let is_blank = row.as_ref().map_or(true, Vec::is_empty);
            let wanted = if is_blank { 0 } else { repeats(element, ROW_REPEATS) - 1 };
            let copies = wanted.min(copies_left);
            copies_left -= copies;
            is_cut |= copies < wanted;
            let numbered = move |(copy, row): (usize, Result<Row, ReadError>)| {
                Ok(Numbered { number: first.saturating_add(copy as u64), line: Line::of(row?) })
            };
            std::iter::repeat_n(row, copies + 1).enumerate().map(numbered)
        });
        let rows = rows.map(|row: Result<Numbered, ReadError>| {
            let row = row?;
            room.take(row.line.values.iter().map(|cell| cell.len() as u64 + 1).sum())?;
            Ok(row)
        });
        sheets.read(&name(table), rows, table.merges().into_iter(), sink)?;
    }
    if is_cut {
        sink.note(format!("rows are repeated only {REPEATED_ROWS_MAX} times in all"))?;
    }
    sheets.finish(sink)
}

/// The sheets, and all text that is not the value of a cell.
#[derive(Default)]
struct Book<'a> {
    tables: Vec<Table<'a>>,
    hidden: Content,
    /// Whether a formula has no saved value.
    lacks_values: bool,
}

struct Table<'a> {
    element: Element<'a>,
    rows: Vec<Element<'a>>,
}

impl<'a> Table<'a> {
    /// The rows, each after the position of its first copy.
    fn numbered_rows(&self) -> impl Iterator<Item = (u64, Element<'a>)> {
        self.rows.iter().scan(0_u64, |next, &row| {
            let number = *next;
            *next = number.saturating_add(repeats(row, ROW_REPEATS) as u64);
            Some((number, row))
        })
    }

    fn merges(&self) -> Vec<Merge> {
        let mut merges = Vec::new();
        for (first_row, row) in self.numbered_rows() {
            let mut column = 0_usize;
            for cell in row.children().filter(|cell| is_among(CELLS, cell.name())) {
                let below = repeats(cell, "number-rows-spanned") as u64 - 1;
                if below > 0 {
                    merges.push(Merge {
                        column,
                        first_row,
                        last_row: first_row.saturating_add(below),
                    });
                }
                column = column.saturating_add(repeats(cell, COLUMN_REPEATS));
            }
        }
        merges
    }
}

impl<'a> Book<'a> {
    fn find(&mut self, parent: Element<'a>) {
        for element in self.elements(parent) {
            match element.name() {
                "document-content" | "body" | "spreadsheet" => self.find(element),
                "table" => {
                    let mut rows = Vec::new();
                    self.find_rows(element, &mut rows);
                    self.tables.push(Table { element, rows });
                }
                _ => self.hide(element),
            }
        }
    }

    fn find_rows(&mut self, parent: Element<'a>, rows: &mut Vec<Element<'a>>) {
        for element in self.elements(parent) {
            if is_among(ROW_GROUPS, element.name()) {
                self.find_rows(element, rows);
            } else if element.name() == "table-row" {
                rows.push(element);
                self.elements(element).into_iter().for_each(|cell| self.hide_beside_value(cell));
            } else {
                self.hide(element);
            }
        }
    }

    fn hide_beside_value(&mut self, cell: Element<'a>) {
        if !is_among(CELLS, cell.name()) {
            return self.hide(cell);
        }
        for element in self.elements(cell) {
            if !is_paragraph(element) {
                self.hide(element);
            }
        }
        self.lacks_values |= cell.attribute("formula").is_some()
            && !cell.children().any(is_paragraph)
            && VALUES.iter().all(|name| cell.attribute(name).is_none());
        let links = cell.all("a").filter_map(|link| link.attribute("href"));
        links.for_each(|target| self.hidden.hide("links", target.into_owned()));
    }

    /// The children of an element that should have no text between them. Such text is hidden.
    fn elements(&mut self, parent: Element<'a>) -> Vec<Element<'a>> {
        let mut elements = Vec::new();
        for child in parent.content() {
            match child {
                Child::Element(element) => elements.push(element),
                Child::Text(text) if text.get().trim().is_empty() => {}
                Child::Text(text) => self.hidden.hide("other parts", text.get().into_owned()),
            }
        }
        elements
    }

    fn hide(&mut self, element: Element<'_>) {
        let part = match element.name() {
            "annotation" => "comments",
            "shapes" | "frame" | "custom-shape" => "drawings",
            _ => "other parts",
        };
        let text = markup::text(element);
        // Number styles have single signs, such as the dots of a date.
        let is_text = |line: &&str| element.name() != "automatic-styles" || is_wordy(line);
        self.hidden.hide(part, text.lines().filter(is_text).collect::<Vec<_>>().join("\n"));
    }
}

fn row(element: Element<'_>) -> Result<Row, ReadError> {
    let mut row = Row::new();
    let mut column = 0;
    let mut bytes = 0;
    for cell in element.children().filter(|cell| is_among(CELLS, cell.name())) {
        let text = value(cell);
        // A cell beyond the last column stands once, so that its text is read.
        let count = repeats(cell, COLUMN_REPEATS);
        let count = count.min(COLUMNS_MAX.saturating_sub(column)).max(1);
        if !text.is_empty() {
            bytes += text.len() * count;
            if bytes > ROW_BYTES_MAX {
                return Err(row_too_large());
            }
            row.resize(column, String::new());
            row.resize(column + count, text);
        }
        column += count;
    }
    Ok(row)
}

fn repeats(element: Element<'_>, attribute: &str) -> usize {
    element.number(attribute).unwrap_or(1).max(1)
}

fn value(cell: Element<'_>) -> String {
    let mut text = String::new();
    for (at, paragraph) in cell.children().filter(|child| is_paragraph(*child)).enumerate() {
        text.extend((at > 0).then_some('\n'));
        push_text(paragraph, &mut text);
    }
    if text.is_empty() {
        return VALUES
            .iter()
            .find_map(|name| cell.attribute(name))
            .unwrap_or_default()
            .into_owned();
    }
    text
}

fn is_paragraph(element: Element<'_>) -> bool {
    is_among("p h", element.name())
}

fn push_text(element: Element<'_>, text: &mut String) {
    for child in element.content() {
        match child {
            Child::Text(piece) => text.push_str(&piece.get()),
            Child::Element(child) => {
                match child.name() {
                    "s" => text.push_str(&" ".repeat(repeats(child, "c").min(SPACES_MAX))),
                    "tab" => text.push('\t'),
                    "line-break" | "p" => text.push('\n'),
                    _ => {}
                }
                push_text(child, text);
            }
        }
    }
}
