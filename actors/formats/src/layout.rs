//! Finds the paragraphs, tables and running heads of pages from the positions of their glyphs. PDFs and the words of OCR
//! take the same way. Invariant: each word of a page is in the visible or in the hidden text.
//!
//! Paragraphs keep the order in which a page draws them, because nearly all programs draw in the order of reading.

mod glyphs;
mod margins;
mod marks;
mod order;
mod page;
mod paragraphs;
mod rules;
mod tables;
mod writer;

pub(crate) use glyphs::{Baselines, Glyph, Ink, UNKNOWN};
pub(crate) use marks::Cover;
pub(crate) use page::{Drawing, Page};

use crate::content::Content;

/// The text of all pages of a file, with its blocks.
pub(crate) fn content(mut pages: Vec<Page>) -> Content {
    let mut content = Content::default();
    let body_size = page::usual_size(pages.iter().flat_map(|page| &page.lines));
    let margins = margins::take(&mut pages, body_size);
    let mut parts = Vec::new();
    for (number, page) in (1..).zip(&mut pages) {
        content.hide(format!("line numbers of page {number}"), margins::take_line_numbers(page));
        parts.push(paragraphs::parts(page, body_size));
    }
    writer::write(&pages, parts, margins, &mut content);
    content
}
