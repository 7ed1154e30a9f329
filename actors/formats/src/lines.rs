//! The text that a reader writes, together with its blocks.

use std::ops::Deref;

use structure::{Block, Kind, Place};

/// A text, and the blocks that its reader knows. Invariant: they are in order and within the text.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lines {
    text: String,
    blocks: Vec<Block>,
}

impl Lines {
    /// Takes the text and the blocks of a document that a reader has written.
    pub(crate) fn of(text: String, blocks: Vec<Block>) -> Self {
        Self { text, blocks }
    }

    /// Appends text that belongs to no block.
    pub(crate) fn push_str(&mut self, text: &str) {
        self.text.push_str(text);
    }

    /// Appends a block. The line breaks around its text stay outside of it.
    pub(crate) fn push_block(&mut self, kind: Kind, text: &str, area: Option<[u16; 4]>) {
        let end = self.text.len() + text.trim_end_matches('\n').len();
        let start = end - text.trim_matches('\n').len();
        self.blocks.extend(
            (!text.trim().is_empty()).then(|| Block { area, ..Block::new(kind, start..end) }),
        );
        self.text.push_str(text);
    }

    pub(crate) fn append(&mut self, other: Self) {
        if self.text.is_empty() {
            *self = other;
            return;
        }
        self.blocks.extend(other.blocks.into_iter().map(|block| block.shifted(self.text.len())));
        self.text.push_str(&other.text);
    }

    /// Removes the empty lines around the text.
    pub(crate) fn trimmed(mut self) -> Self {
        self.text.truncate(self.text.trim_end().len());
        let start = self.text.len() - self.text.trim_start_matches('\n').len();
        for Block { bytes, .. } in &mut self.blocks {
            *bytes = bytes.start - start..bytes.end.min(self.text.len()) - start;
        }
        self.text.drain(..start);
        self
    }

    /// Gives all blocks a place.
    pub(crate) fn at(mut self, place: &Place) -> Self {
        self.blocks.iter_mut().for_each(|block| block.place = Some(place.clone()));
        self
    }

    /// Makes all paragraphs blocks of another kind.
    pub(crate) fn with_kind(mut self, kind: Kind) -> Self {
        self.blocks
            .iter_mut()
            .filter(|block| block.kind == Kind::Paragraph)
            .for_each(|block| block.kind = kind);
        self
    }

    pub(crate) fn into_parts(self) -> (String, Vec<Block>) {
        (self.text, self.blocks)
    }
}

impl From<String> for Lines {
    fn from(text: String) -> Self {
        Self { text, blocks: Vec::new() }
    }
}

impl FromIterator<Self> for Lines {
    fn from_iter<I: IntoIterator<Item = Self>>(all: I) -> Self {
        let mut lines = Self::default();
        all.into_iter().for_each(|next| lines.append(next));
        lines
    }
}

impl Deref for Lines {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}
