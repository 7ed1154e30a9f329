//! Turns the rows of a file into documents. Invariant: a row without text is left out with a note, and a file fails
//! if a column that the caller names is in none of its rows.

use std::collections::BTreeMap;

use super::choice::{self, Choice, Layout};
use super::node::{Node, written};
use crate::content::Content;
use crate::error::{ReadError, shortened};
use crate::sink::{Document, Options, Sink, position};

/// The field with the text is guessed from the first rows, up to so many bytes.
pub(super) const SAMPLE_BYTES: usize = 256 << 10;

/// A row as its reader found it.
pub(super) struct Record {
    /// The values, or why this row alone fails.
    pub(super) node: Result<Node, ReadError>,
    pub(super) line: Option<u64>,
    /// Parts of the row that its reader left out.
    pub(super) unread: Content,
}

impl Record {
    pub(super) fn new(node: Result<Node, ReadError>) -> Self {
        Self { node, line: None, unread: Content::default() }
    }
}

/// The state of one file.
pub(super) struct Records {
    pub(super) layout: Layout,
    /// The field with the text, in rows without the usual one.
    pub(super) guessed: Option<String>,
    /// The sheet that is being read, and whether its workbook has others.
    pub(super) sheet: Option<(String, bool)>,
    /// The named columns that no row had so far.
    missing: Vec<String>,
    /// The names in the first row, for an error.
    found: Option<String>,
}

/// Reads rows that have their own names. An error of the iterator ends the file, after the rows before it.
pub(super) fn read(
    mut rows: impl Iterator<Item = Result<Record, ReadError>>,
    layout: Layout,
    sink: &mut Sink<'_>,
) -> Result<(), ReadError> {
    let mut sample = Vec::new();
    let mut bytes = 0;
    while bytes < SAMPLE_BYTES
        && let Some(row) = rows.next()
    {
        let size = |row: &Record| row.node.as_ref().map_or(size_of::<Record>(), Node::bytes);
        bytes += row.as_ref().map_or(SAMPLE_BYTES, size);
        sample.push(row);
    }
    let mut records = Records::new(layout, sink.options);
    records.guess(sample.iter().flatten().flat_map(|row| &row.node), sink)?;
    for row in sample.into_iter().chain(rows) {
        records.send(row?, sink)?;
    }
    records.finish(sink)
}

impl Records {
    pub(super) fn new(layout: Layout, options: &Options) -> Self {
        Self { layout, guessed: None, sheet: None, missing: options.columns.clone(), found: None }
    }

    /// Takes the field with the most words, if the text is one field and no row has the usual one.
    pub(super) fn guess<'a>(
        &mut self,
        rows: impl Iterator<Item = &'a Node>,
        sink: &mut Sink<'_>,
    ) -> Result<(), ReadError> {
        let mut sizes = BTreeMap::<&str, (usize, usize)>::new();
        for field in rows.flat_map(Node::fields) {
            let (words, bytes) = sizes.entry(&field.name).or_default();
            field.value.each_text(&mut |text| {
                *words += text.split_whitespace().count();
                *bytes += text.len();
            });
        }
        let names: Vec<&str> = sizes.keys().copied().collect();
        if Choice::of(&names, self.layout, sink.options) != Choice::One
            || sink.options.text_column(&names).is_some()
        {
            return Ok(());
        }
        sizes.retain(|name, (words, _)| *words > 0 && !choice::is_mark(name));
        let Some((name, _)) = sizes.into_iter().max_by_key(|(_, size)| *size) else {
            return Ok(());
        };
        self.guessed = Some(name.to_owned());
        let kind = if self.layout == Layout::Json { "field" } else { "column" };
        sink.note(format!("the text is taken from the {kind} {name:?}"))
    }

    pub(super) fn send(&mut self, record: Record, sink: &mut Sink<'_>) -> Result<(), ReadError> {
        let sheet = self.sheet.as_ref().map(|(name, _)| name.clone());
        let mut document = Document { line: record.line, sheet, ..Document::default() };
        let content = record.node.map(|node| {
            self.describe(&node, sink.options, &mut document);
            self.content(node, sink.options)
        });
        match content {
            Ok(mut content)
                if content.has_text(sink.options.with_hidden)
                    || self.is_only_binary(&content, sink) =>
            {
                if let Some((name, true)) = &self.sheet
                    && sink.options.all_columns
                    && sink.options.columns.is_empty()
                    && !sink.options.with_hidden
                {
                    let row = std::mem::replace(
                        &mut content,
                        Content::of("sheet", format!("Sheet: {name}")),
                    );
                    content.append(row);
                }
                content.append(record.unread);
                sink.row(Ok(content), document)
            }
            Ok(content) => {
                sink.skip_row();
                let is_narrowed = content.has_unread() || !sink.options.columns.is_empty();
                let place = if is_narrowed { " in the chosen column" } else { "" };
                sink.note(format!("rows without text{place} are left out"))
            }
            Err(error) => sink.row(Err(error), document),
        }
    }

    /// A scan leaves out nothing by choice, so a row of it with only unread parts fails instead of being skipped.
    fn is_only_binary(&self, content: &Content, sink: &Sink<'_>) -> bool {
        self.layout == Layout::Parquet && sink.options.with_hidden && content.has_unread()
    }

    pub(super) fn content(&mut self, node: Node, options: &Options) -> Content {
        if !self.missing.is_empty() && !node.fields().is_empty() {
            self.see(&node.fields().iter().map(|field| &field.name).collect::<Vec<_>>());
        }
        choice::content(node, self.layout, self.guessed.as_deref(), options)
    }

    /// Notes the names of a header or a row.
    pub(super) fn see(&mut self, names: &[impl AsRef<str> + std::fmt::Debug]) {
        self.missing.retain(|wanted| position(names, wanted).is_none());
        self.found.get_or_insert_with(|| shortened(format!("{names:?}")));
    }

    /// Fails if a named column was in no header and no row so far.
    pub(super) fn check_columns(&self) -> Result<(), ReadError> {
        let Some(wanted) = self.missing.first().cloned() else { return Ok(()) };
        let found = self.found.clone().unwrap_or_else(|| "[]".to_owned());
        Err(ReadError::NoColumn { wanted, found })
    }

    pub(super) fn finish(self, sink: &mut Sink<'_>) -> Result<(), ReadError> {
        self.check_columns()?;
        sink.end_rows()
    }

    /// Gives a document the id, the label and the wanted fields of its row.
    fn describe(&self, row: &Node, options: &Options, document: &mut Document) {
        let fields = row.fields();
        let is_table = matches!(self.layout, Layout::Separated | Layout::Sheet);
        let value = |at: usize| {
            let value = fields[at].value.to_value();
            value.as_str().filter(|_| is_table).map(|cell| cell.trim().into()).unwrap_or(value)
        };
        let named = |wanted: &str| {
            let is_named = |name: &str| {
                if is_table { name.eq_ignore_ascii_case(wanted) } else { name == wanted }
            };
            written(&value(fields.iter().rposition(|field| is_named(&field.name))?))
        };
        document.id = if is_table { None } else { named("id") };
        document.label = named("label");
        if !options.fields.is_empty() {
            let names: Vec<&str> = fields.iter().map(|field| field.name.as_str()).collect();
            let wanted = options.field_columns(&names).into_iter();
            document.fields = wanted.map(|(name, at)| (name, value(at))).collect();
        }
    }
}
