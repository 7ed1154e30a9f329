//! Writes an element as blocks of plain text or Markdown. Every sign costs the reader tokens, so the Markdown has no
//! emphasis, images or link targets, and escapes only text that would become HTML, a link or another kind of block.

use dom_query::NodeRef;
use serde::{Deserialize, Serialize};

use crate::html::elements::is_block;
use crate::html::{lists, table};

/// Deepest indentation of nested lists and quotes.
const INDENT_BYTES_MAX: usize = 32;

/// A heading, a paragraph or another part of a text that stands on lines of its own.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Block {
    pub kind: Kind,
    pub text: String,
}

/// The kind of a block. A heading has a level from 1 to 6.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    #[default]
    Paragraph,
    Heading(u8),
    ListItem,
    Quote,
    Code,
    Table,
}

impl From<Kind> for structure::Kind {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::Paragraph => Self::Paragraph,
            Kind::Heading(level) => Self::Heading(level),
            Kind::ListItem => Self::Item(0),
            Kind::Quote => Self::Quote,
            Kind::Code => Self::Code,
            Kind::Table => Self::Row,
        }
    }
}

impl From<structure::Kind> for Kind {
    fn from(kind: structure::Kind) -> Self {
        match kind {
            structure::Kind::Paragraph | structure::Kind::Margin => Self::Paragraph,
            structure::Kind::Heading(level) => Self::Heading(level),
            structure::Kind::Item(_) => Self::ListItem,
            structure::Kind::Quote => Self::Quote,
            structure::Kind::Code => Self::Code,
            structure::Kind::Row => Self::Table,
        }
    }
}

pub(super) fn of(root: NodeRef<'_>, markdown: bool) -> Vec<Block> {
    let mut writer = Writer { markdown, ..Writer::default() };
    writer.block(root, Kind::Paragraph, "");
    writer.blocks
}

pub(super) fn plain_text(root: NodeRef<'_>) -> String {
    join(&of(root, false))
}

/// Joins blocks with blank lines, and the items of a list with line breaks.
pub(super) fn join(blocks: &[Block]) -> String {
    let mut text = blocks.first().map(|first| first.text.clone()).unwrap_or_default();
    for pair in blocks.windows(2) {
        let is_list = pair.iter().all(|block| block.kind == Kind::ListItem);
        text.extend([if is_list { "\n" } else { "\n\n" }, &pair[1].text]);
    }
    text
}

#[rustfmt::skip]
pub(super) fn is_invisible(name: &str) -> bool {
    matches!(name, "audio" | "button" | "head" | "iframe" | "script" | "select" | "style" | "textarea" | "video")
}

/// Collects blocks during a walk over the elements of a page.
#[derive(Default)]
struct Writer {
    markdown: bool,
    blocks: Vec<Block>,
    /// The kind and the text of the unfinished block.
    kind: Kind,
    text: String,
    /// The start of the next line of Markdown, such as `> - `.
    prefix: String,
}

impl Writer {
    fn node(&mut self, node: NodeRef<'_>) {
        if node.is_text() {
            return self.words(&node.text());
        }
        match &*node.node_name().unwrap_or_default() {
            name @ ("h1" | "h2" | "h3" | "h4" | "h5" | "h6") => {
                let level = name.as_bytes()[1] - b'0';
                self.block(node, Kind::Heading(level), &("#".repeat(level.into()) + " "));
            }
            "li" => self.block(node, Kind::ListItem, "- "),
            "ol" => self.numbered(node),
            "blockquote" => self.block(node, Kind::Quote, "> "),
            "pre" => self.code(node),
            "table" if table::has_data(node) => self.table(node),
            "br" => self.text.push('\n'),
            "code" if self.markdown && !node.text().contains(['`', '\n']) => {
                let code = node.text();
                let quote = if code.is_empty() { "" } else { "`" };
                self.text.extend([quote, &code, quote]);
            }
            name if is_invisible(name) => {}
            name if is_block(name) => self.block(node, self.kind, ""),
            _ => node.children_it(false).for_each(|child| self.node(child)),
        }
    }

    fn block(&mut self, node: NodeRef<'_>, kind: Kind, marker: &str) {
        self.end_block();
        let outer = std::mem::replace(&mut self.kind, kind);
        let indent = self.prefix.len();
        if self.markdown && indent < INDENT_BYTES_MAX {
            self.prefix.push_str(marker);
        }
        node.children_it(false).for_each(|child| self.node(child));
        self.end_block();
        self.kind = outer;
        self.prefix.truncate(indent);
    }

    fn numbered(&mut self, list: NodeRef<'_>) {
        for (child, label) in lists::labelled(list) {
            match label {
                Some(label) => self.block(child, Kind::ListItem, &label),
                None => self.node(child),
            }
        }
    }

    fn words(&mut self, text: &str) {
        for sign in text.chars() {
            let last = self.text.bytes().last().unwrap_or(b'\n');
            if sign.is_whitespace() {
                self.text.extend((!last.is_ascii_whitespace()).then_some(' '));
                continue;
            }
            let is_markup = matches!(
                (last, sign),
                (_, '<' | '`' | '\\') | (b']', '(' | ':') | (b'\n', '#' | '>')
            );
            // Two tildes mark struck text, and a third one would begin a block of code.
            let is_fence = sign == '~' && (self.text == "~~" || self.text.ends_with("\n~~"));
            if self.markdown && (is_markup || is_fence) {
                self.text.push('\\');
            }
            self.text.push(sign);
        }
    }

    fn code(&mut self, pre: NodeRef<'_>) {
        self.end_block();
        let mut code = String::new();
        let mut language = language_of(pre);
        for node in pre.descendants_it() {
            language = language.or_else(|| language_of(node));
            if node.is_text() {
                code.push_str(&node.text());
            } else if node.has_name("br") {
                code.push('\n');
            }
        }
        let code = code.trim_end().trim_start_matches('\n');
        if !self.markdown || code.is_empty() {
            return self.push(Kind::Code, code);
        }
        let longest = code.split(|sign| sign != '`').map(str::len).max().unwrap_or(0);
        let fence = "`".repeat(longest.max(2) + 1);
        let language = language.unwrap_or_default();
        self.push(Kind::Code, &format!("{fence}{language}\n{code}\n{fence}"));
    }

    fn table(&mut self, node: NodeRef<'_>) {
        self.end_block();
        table::captions(node).for_each(|caption| self.node(caption));
        let mut rows = table::rows(node, |cell| {
            let text = join(&of(cell, self.markdown)).replace("\n\n", " ").replace('\n', " ");
            if self.markdown { text.replace('|', "\\|") } else { text }
        });
        if let Some(columns) = rows.iter().map(Vec::len).max().filter(|_| self.markdown) {
            rows[0].resize(columns, String::new());
            rows.insert(1, vec!["---".to_owned(); columns]);
        }
        let line = |row: &Vec<String>| {
            if self.markdown { format!("| {} |", row.join(" | ")) } else { row.join("\t") }
        };
        self.push(Kind::Table, &rows.iter().map(line).collect::<Vec<_>>().join("\n"));
    }

    fn end_block(&mut self) {
        let text = std::mem::take(&mut self.text);
        self.push(self.kind, text.trim());
    }

    fn push(&mut self, kind: Kind, lines: &str) {
        let mut text = String::new();
        for line in lines.split_inclusive('\n') {
            text.extend([&self.prefix, line]);
            // Only the first line of an item has its marker.
            self.prefix = self.prefix.replace(|sign| sign != '>', " ");
        }
        if !text.is_empty() {
            self.blocks.push(Block { kind, text });
        }
    }
}

fn language_of(node: NodeRef<'_>) -> Option<String> {
    let classes = node.class()?;
    let name = classes.split_whitespace().find_map(|class| class.strip_prefix("language-"))?;
    Some(name.replace('`', ""))
}
