//! The origin in the XML of each piece of a DOCX's text. The reader records it as it goes, so an export that changes
//! the XML cannot disagree with the reader about it.

use std::collections::HashMap;
use std::ops::Range;

use super::MarginOrder;
use crate::lines::Lines;
use crate::xml::Element;

/// The pieces of a text in their order, before white space is trimmed and before notation is added.
#[derive(Default)]
pub(crate) struct Trace {
    /// Only an export pays for the record.
    is_on: bool,
    pub(crate) tokens: Vec<Token>,
    /// The entries that were read, beginning with the main one.
    pub(crate) parts: Vec<Part>,
    pub(crate) has_hidden_text: bool,
    pub(crate) margin_order: MarginOrder,
    /// The tokens of the parts that repeat an earlier one.
    pub(crate) repeated: Vec<Token>,
    /// Those of the part that is being read.
    items: HashMap<usize, ListItem>,
}

/// An entry with text.
pub(crate) struct Part {
    pub(crate) entry: String,
    /// The earlier part with the same text, which is shown only once.
    pub(crate) repeats: Option<usize>,
    /// The paragraphs that are counted, by [`Element::index`].
    pub(crate) items: HashMap<usize, ListItem>,
}

/// The place of a paragraph in a list, whether its style or its own properties give it.
#[derive(Clone, Copy)]
pub(crate) struct ListItem {
    pub(crate) list: u32,
    pub(crate) definition: u32,
    pub(crate) level: usize,
}

/// A piece of text, and the element that it comes from.
pub(crate) struct Token {
    pub(crate) text: String,
    pub(crate) kind: Kind,
    pub(crate) part: usize,
    /// See [`Element::index`].
    pub(crate) node: usize,
    /// Whether it is in a row of several cells, where tabs and line breaks are read as spaces.
    pub(crate) is_in_row: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The characters of a `t`.
    Text,
    /// The same, but struck, raised or lowered, so that the text may have notation.
    Styled,
    /// An element in a run that is read as a whole, such as a tab or a symbol.
    Whole,
    Formula,
    /// The mark of a note in the text.
    Reference,
    /// The mark before a note.
    NoteMark,
    /// The number or the bullet of a paragraph.
    Label,
    ParagraphEnd,
    CellEnd,
    RowEnd,
    /// Text that no run has, such as that of a chart or a form field.
    Fixed,
}

impl Kind {
    /// Whether it is content of a paragraph, beside which text can be inserted.
    pub(crate) fn is_in_paragraph(self) -> bool {
        matches!(self, Self::Text | Self::Styled | Self::Whole | Self::Formula | Self::Reference)
    }

    /// Whether Word computes the text by counting.
    pub(crate) fn is_counted(self) -> bool {
        matches!(self, Self::Reference | Self::NoteMark | Self::Label)
    }
}

impl Trace {
    pub(crate) fn on(margin_order: MarginOrder) -> Self {
        Self { is_on: true, margin_order, ..Self::default() }
    }

    pub(super) fn position(&self) -> usize {
        self.tokens.len()
    }

    pub(super) fn push(&mut self, kind: Kind, element: Element<'_>, text: &str) {
        self.insert(self.position(), kind, element, text);
    }

    /// Records a mark that stands before the tokens from a position on, with a space after it.
    pub(super) fn mark(&mut self, position: usize, kind: Kind, element: Element<'_>, mark: &str) {
        if self.is_on && !mark.trim().is_empty() {
            self.insert(position, kind, element, &format!("{} ", mark.trim()));
        }
    }

    /// Ends the row that began at a position, as [`push_row`](crate::flow::push_row) has written it. Each of its cells
    /// has ended with a token.
    pub(super) fn end_row(&mut self, start: usize, row: Element<'_>, cells: &[Lines]) {
        self.tokens.truncate(self.position().saturating_sub(1).max(start));
        if cells.len() == 1 {
            return;
        }
        if cells.iter().all(|cell| cell.trim().is_empty()) {
            return self.tokens.truncate(start);
        }
        self.push(Kind::RowEnd, row, "\n");
    }

    /// Records that tokens are in a cell of a row with several. The tables in it lose their rows and cells.
    pub(super) fn flatten(&mut self, cell: Range<usize>) {
        for token in &mut self.tokens[cell] {
            token.is_in_row = true;
            if matches!(token.kind, Kind::CellEnd | Kind::RowEnd) {
                token.kind = Kind::Fixed;
            }
        }
    }

    pub(super) fn count(&mut self, paragraph: Element<'_>, item: Option<ListItem>) {
        self.items.extend(item.filter(|_| self.is_on).map(|item| (paragraph.index(), item)));
    }

    pub(super) fn end_part(&mut self, entry: &str) {
        self.parts.push(Part {
            entry: entry.to_owned(),
            repeats: None,
            items: std::mem::take(&mut self.items),
        });
    }

    /// Records that the last part is left out, because it repeats an earlier one.
    pub(super) fn repeat(&mut self, earlier: usize) {
        let last = self.parts.len() - 1;
        self.parts[last].repeats = Some(earlier);
        let start = self.tokens.partition_point(|token| token.part < last);
        self.repeated.extend(self.tokens.drain(start..));
    }

    fn insert(&mut self, position: usize, kind: Kind, element: Element<'_>, text: &str) {
        if self.is_on && !text.is_empty() {
            let part = self.parts.len();
            let node = element.index();
            let token = Token { text: text.to_owned(), kind, part, node, is_in_row: false };
            self.tokens.insert(position, token);
        }
    }
}
