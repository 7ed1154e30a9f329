//! Writes all text of a page as paragraphs, also that of navigation and of elements that a style hides.

use dom_query::NodeRef;
use structure::Kind;

use super::elements::{children, is_block};
use super::notation::{is_annotation, is_struck};
use super::{lists, table};

/// Selects the text of a reading.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reading {
    All,
    /// Also has the numbers of list items.
    Numbered,
    /// Leaves out struck text and annotations.
    Standing,
}

/// The paragraphs of a page. A row of a table is one, with tabs between its cells.
pub(super) fn paragraphs(root: NodeRef<'_>, reading: Reading) -> Vec<(Kind, String)> {
    let mut writer = Writer {
        reading,
        paragraphs: Vec::new(),
        text: String::new(),
        label: String::new(),
        kind: Kind::Paragraph,
    };
    writer.node(root, false);
    writer.end_paragraph();
    writer.paragraphs
}

struct Writer {
    reading: Reading,
    paragraphs: Vec<(Kind, String)>,
    kind: Kind,
    /// The unfinished paragraph.
    text: String,
    /// The numbers of the list items that begin with the next paragraph.
    label: String,
}

impl Writer {
    fn node(&mut self, node: NodeRef<'_>, keeps_spaces: bool) {
        if node.is_text() {
            return if keeps_spaces {
                self.text.push_str(&node.text())
            } else {
                self.words(&node.text())
            };
        }
        let name = node.node_name().unwrap_or_default();
        if self.reading == Reading::Standing && (is_annotation(&name) || is_struck(node, &name)) {
            return;
        }
        match &*name {
            "script" | "style" => {}
            "br" => {
                self.text.truncate(self.text.trim_ascii_end().len());
                self.text.push('\n');
            }
            // A template may stand between the cells, where no row has its text.
            "table"
                if table::has_data(node)
                    && !node.descendants_it().any(|inner| inner.has_name("template")) =>
            {
                self.table(node);
            }
            "ol" if self.reading == Reading::Numbered => self.list(node, keeps_spaces),
            name if is_block(name) || stands_apart(name) => {
                self.end_paragraph();
                let outer = self.kind;
                self.kind = kind_of(name).unwrap_or(outer);
                children(node).for_each(|child| self.node(child, keeps_spaces || name == "pre"));
                self.end_paragraph();
                self.kind = outer;
            }
            _ => children(node).for_each(|child| self.node(child, keeps_spaces)),
        }
    }

    fn list(&mut self, list: NodeRef<'_>, keeps_spaces: bool) {
        self.end_paragraph();
        for (child, label) in lists::labelled(list) {
            if label.is_some() {
                self.end_paragraph();
            }
            let outer = self.label.len();
            self.label.extend(label);
            self.node(child, keeps_spaces);
            self.label.truncate(outer);
        }
        self.end_paragraph();
    }

    fn table(&mut self, node: NodeRef<'_>) {
        self.end_paragraph();
        table::captions(node).for_each(|caption| self.node(caption, false));
        let reading = self.reading;
        let rows = table::rows(node, |cell| {
            let texts: Vec<_> =
                paragraphs(cell, reading).into_iter().map(|(_, text)| text).collect();
            texts.join(" ").replace('\n', " ")
        });
        for cells in rows {
            self.paragraphs
                .push((Kind::Row, std::mem::take(&mut self.label) + cells.join("\t").trim_end()));
        }
    }

    fn words(&mut self, text: &str) {
        for next in text.chars() {
            if !next.is_ascii_whitespace() {
                self.text.push(next);
            } else if !self.text.is_empty() && !self.text.ends_with([' ', '\n']) {
                self.text.push(' ');
            }
        }
    }

    fn end_paragraph(&mut self) {
        let text = self.text.trim_ascii_end().trim_start_matches('\n');
        if !text.is_empty() {
            self.paragraphs.push((self.kind, std::mem::take(&mut self.label) + text));
        }
        self.text.clear();
    }
}

fn kind_of(name: &str) -> Option<Kind> {
    match name.as_bytes() {
        [b'h', level @ b'1'..=b'6'] => Some(Kind::Heading(level - b'0')),
        b"li" => Some(Kind::Item(0)),
        b"blockquote" => Some(Kind::Quote),
        b"pre" => Some(Kind::Code),
        _ => None,
    }
}

/// Whether an element that extraction removes has lines of its own.
fn stands_apart(name: &str) -> bool {
    matches!(name, "aside" | "button" | "figcaption" | "nav" | "option" | "textarea" | "title")
}
