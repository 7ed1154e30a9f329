//! The structure of a text: its headings, paragraphs and rows, each with its place in the original file. The text stays
//! the truth, and blocks are ranges over it.
//!
//! Invariant: the blocks of a [`Structure`] are in order, do not overlap, and lie on character boundaries.

use std::io::{self, Read as _};
use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub mod clauses;
pub mod diff;
mod follow;
mod infer;
mod label;
mod markdown;
pub mod ranges;
mod wrapping;

pub use label::{Label, is_caption};
pub use wrapping::is_wrapped;

/// Most blocks of a text. The last one then covers the rest.
pub const BLOCKS_MAX: usize = 200_000;
/// Longest heading, in bytes. Contracts give the styles of headings to whole clauses.
pub const HEADING_BYTES_MAX: usize = 200;
/// The width and the height of a page in the units of [`Block::area`].
pub const AREA_UNITS: u16 = 10_000;
/// A longer first sentence of a clause is not its title.
const CLAUSE_TITLE_BYTES_MAX: usize = 60;
const STORED_BYTES_MAX: u64 = 64 << 20;
/// Stored bytes of the account of a file, and of a block. They bound the stored form for a short text.
const SOURCE_BYTES_MAX: u64 = 1 << 20;
const BLOCK_BYTES_MAX: u64 = 256;

/// A heading, a paragraph or another part of a text. A paragraph that goes on in the next column or on the next page is
/// several blocks on one line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Block {
    pub bytes: Range<usize>,
    pub kind: Kind,
    pub place: Option<Place>,
    /// The left, top, right and bottom edge on the page as it is shown.
    pub area: Option<[u16; 4]>,
}

/// The kind of a block.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    #[default]
    Paragraph,
    /// With a level from 1 to 6.
    Heading(u8),
    /// A paragraph with a number or a bullet, and its depth from 0.
    Item(u8),
    /// A row of a table. The first of neighbouring rows is their header.
    Row,
    Quote,
    Code,
    /// The header or the footer of pages.
    Margin,
}

/// The part of a file that a block comes from. Numbers count from 1.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Place {
    Page(u32),
    Slide(u32),
    Sheet(Arc<str>),
}

/// The blocks of one text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Structure {
    blocks: Vec<Block>,
    text_bytes: usize,
    is_markdown: bool,
    /// The caller's account of the file that the places refer to.
    pub source: Option<String>,
}

/// The lines that a block stands under.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Context<'a> {
    /// The last heading or numbered clause up to it.
    pub section: Option<&'a str>,
    /// The first row of its table.
    pub header: Option<&'a str>,
}

impl Block {
    #[must_use]
    pub fn new(kind: Kind, bytes: Range<usize>) -> Self {
        Self { bytes, kind, place: None, area: None }
    }

    /// The block in a text that has so many more bytes before it.
    #[must_use]
    pub fn shifted(self, bytes: usize) -> Self {
        Self { bytes: self.bytes.start + bytes..self.bytes.end + bytes, ..self }
    }

    #[must_use]
    pub fn page(&self) -> Option<u32> {
        if let Some(Place::Page(number)) = self.place { Some(number) } else { None }
    }
}

impl Structure {
    /// The structure of a text without a file, as plain text or Markdown.
    #[must_use]
    pub fn inferred(text: &str) -> Self {
        let is_markdown = infer::is_markdown(text);
        let mut blocks = infer::blocks(text, 0..text.len(), is_markdown);
        if !is_markdown {
            infer::find_headings(text, &mut blocks);
        }
        Self { is_markdown, ..Self::bounded(text, blocks) }
    }

    /// The structure of a text from the blocks that its reader knows. Other lines are inferred, and so are the
    /// headings of a file without styles for them.
    #[must_use]
    pub fn of_file(text: &str, mut blocks: Vec<Block>) -> Self {
        if !fit(&blocks, text) {
            blocks.clear();
        }
        let mut blocks = follow::completed(text, blocks);
        for block in &mut blocks {
            let own = &text[block.bytes.clone()];
            let is_text = own.len() > HEADING_BYTES_MAX || label::is_lettered_sentence(own);
            if matches!(block.kind, Kind::Heading(_)) && is_text {
                block.kind = Kind::Paragraph;
            }
            let may_be_item = block.kind == Kind::Paragraph && begins_line(text, block.bytes.start);
            if let Some(label) = Label::of(own).filter(|_| may_be_item) {
                block.kind = Kind::Item(label.depth);
            }
        }
        // One heading is only the title.
        if blocks.iter().filter(|block| matches!(block.kind, Kind::Heading(_))).nth(1).is_none() {
            infer::find_headings(text, &mut blocks);
        }
        Self::bounded(text, blocks)
    }

    fn bounded(text: &str, mut blocks: Vec<Block>) -> Self {
        if blocks.len() >= BLOCKS_MAX {
            blocks.truncate(BLOCKS_MAX);
            let last = &mut blocks[BLOCKS_MAX - 1];
            *last = Block::new(Kind::Paragraph, last.bytes.start..text.len());
        }
        Self { blocks, text_bytes: text.len(), ..Self::default() }
    }

    /// The stored form.
    pub fn encode(&self) -> io::Result<Vec<u8>> {
        zstd::bulk::compress(&rmp_serde::to_vec(self).map_err(io::Error::other)?, 1)
    }

    /// `None` unless the bytes are a structure that fits this text.
    #[must_use]
    pub fn decode(stored: &[u8], text: &str) -> Option<Self> {
        let mut bytes = Vec::new();
        let bytes_max =
            STORED_BYTES_MAX.min(SOURCE_BYTES_MAX + BLOCK_BYTES_MAX * text.len() as u64);
        zstd::Decoder::new(stored).ok()?.take(bytes_max).read_to_end(&mut bytes).ok()?;
        let structure: Self = rmp_serde::from_slice(&bytes).ok()?;
        (structure.text_bytes == text.len() && fit(&structure.blocks, text)).then_some(structure)
    }

    #[must_use]
    pub fn blocks(&self) -> &[Block] {
        &self.blocks
    }

    /// Whether the text has the signs of Markdown. Its fences and rules are in no block.
    #[must_use]
    pub fn is_markdown(&self) -> bool {
        self.is_markdown
    }

    /// The positions of the blocks that touch some bytes.
    #[must_use]
    pub fn touching(&self, bytes: &Range<usize>) -> Range<usize> {
        let first = self.blocks.partition_point(|block| block.bytes.end <= bytes.start);
        first..self.blocks.partition_point(|block| block.bytes.start < bytes.end).max(first)
    }

    /// The context of each block.
    pub fn contexts<'a>(&'a self, text: &'a str) -> impl Iterator<Item = Context<'a>> {
        let mut context = Context::default();
        // The number that follows that of a heading, until a list comes between.
        let mut next_clause = None;
        self.blocks.iter().enumerate().map(move |(at, block)| {
            let own = text[block.bytes.clone()].trim_start_matches([' ', '#']);
            let label = Label::of(own).map(|label| own[..label.bytes].trim_end());
            let number = label.and_then(|label| label.strip_suffix('.')?.parse::<u16>().ok());
            let is_next = number.is_some() && number == next_clause
                || matches!(number, Some(0 | 1)) && self.is_clause_title(text, at);
            let section = self.section(text, block, is_next);
            if let Some(number) = number {
                next_clause = section.map(|_| number + 1);
            }
            // Each hit copies the name, and an edit can make it as long as the text.
            let section = section.map(|name| &name[..name.floor_char_boundary(HEADING_BYTES_MAX)]);
            context.section = section.or(context.section);
            if !self.continues_table(text, at) {
                context.header = (block.kind == Kind::Row).then(|| &text[block.bytes.clone()]);
            }
            if block.kind == Kind::Margin { Context::default() } else { context }
        })
    }

    /// Whether a block of plain text is a number and one word above a paragraph, such as `1. Definitions.`
    fn is_clause_title(&self, text: &str, block: usize) -> bool {
        !self.is_markdown
            && text[self.blocks[block].bytes.clone()].split_whitespace().nth(2).is_none()
            && self.blocks.get(block + 1).is_some_and(|next| next.kind == Kind::Paragraph)
    }

    /// The name of the section that a block begins: a heading, or a clause such as `2.1 Fees. They are due…`. A plain
    /// number is that of a list, unless it `is_next` after that of a section.
    fn section<'a>(&self, text: &'a str, block: &Block, is_next: bool) -> Option<&'a str> {
        let start = match block.kind {
            Kind::Heading(_) => self.body_start(text, block),
            Kind::Item(depth) if depth > 0 || is_next => block.bytes.start,
            Kind::Item(_)
            | Kind::Paragraph
            | Kind::Row
            | Kind::Quote
            | Kind::Code
            | Kind::Margin => return None,
        };
        let own = text[start..block.bytes.end].trim_start();
        let (label, body) = own.split_at(Label::of(own).map_or(0, |label| label.bytes));
        let is_clause = is_next && !matches!(block.kind, Kind::Heading(_))
            || label.starts_with(char::is_numeric)
                && label.trim_end().trim_end_matches('.').contains('.');
        let is_heading = matches!(block.kind, Kind::Heading(_));
        if !is_clause || body.starts_with(|first: char| first.is_lowercase() || first.is_numeric())
        {
            return is_heading.then_some(own);
        }
        let title = body.split(". ").next().unwrap_or(body).trim_end_matches('.');
        let is_title = title.len() <= CLAUSE_TITLE_BYTES_MAX
            && !title.contains('\n')
            && (is_heading || title.len() + 1 != body.len());
        Some(if is_title {
            &own[..label.len() + title.len()]
        } else if is_heading {
            own
        } else {
            label.trim_end()
        })
    }

    /// Whether a block is a row below another one.
    #[must_use]
    pub fn continues_table(&self, text: &str, block: usize) -> bool {
        self.joint(text, block).is_some_and(|joint| {
            self.blocks[block - 1..=block].iter().all(|block| block.kind == Kind::Row)
                && !joint.contains("\n\n")
                && !joint.contains("\n\r\n")
        })
    }

    /// Whether a block goes on with the line of the one before it.
    #[must_use]
    pub fn continues_line(&self, text: &str, block: usize) -> bool {
        self.joint(text, block).is_some_and(|joint| !joint.contains('\n'))
    }

    fn joint<'a>(&self, text: &'a str, block: usize) -> Option<&'a str> {
        Some(&text[self.blocks[block.checked_sub(1)?].bytes.end..self.blocks[block].bytes.start])
    }

    /// The position after the label of an item, or after the signs of Markdown at the start of a block.
    #[must_use]
    pub fn body_start(&self, text: &str, block: &Block) -> usize {
        let own = &text[block.bytes.clone()];
        let signs = match block.kind {
            Kind::Item(_) => Label::of(own).map_or(0, |label| label.bytes),
            Kind::Heading(_) | Kind::Quote if self.is_markdown => {
                own.len() - own.trim_start_matches(['#', '>']).trim_start().len()
            }
            Kind::Heading(_)
            | Kind::Quote
            | Kind::Paragraph
            | Kind::Row
            | Kind::Code
            | Kind::Margin => 0,
        };
        block.bytes.start + signs
    }

    /// The cells of a row. Tabs separate them, or the bars of Markdown.
    pub fn cells<'a>(&self, text: &'a str, row: &Block) -> impl Iterator<Item = Range<usize>> + 'a {
        let own = &text[row.bytes.clone()];
        let within_bars = own.strip_prefix('|').filter(|_| self.is_markdown);
        let separator = if within_bars.is_some() { '|' } else { '\t' };
        let inner = within_bars.map_or(own, |rest| rest.strip_suffix('|').unwrap_or(rest));
        let first = row.bytes.start + usize::from(within_bars.is_some());
        let cuts = inner.match_indices(separator).map(|(at, _)| at);
        let cuts = cuts.filter(move |&at| separator == '\t' || !inner[..at].ends_with('\\'));
        let mut start = 0;
        cuts.chain([inner.len()])
            .map(move |end| first + std::mem::replace(&mut start, end + 1)..first + end)
    }
}

fn fit(blocks: &[Block], text: &str) -> bool {
    let edges = || blocks.iter().flat_map(|block| [block.bytes.start, block.bytes.end]);
    edges().is_sorted() && edges().all(|edge| text.is_char_boundary(edge))
}

fn begins_line(text: &str, at: usize) -> bool {
    let before = text[..at].trim_end_matches([' ', '\t']);
    before.is_empty() || before.ends_with('\n')
}

#[cfg(test)]
mod tests;
