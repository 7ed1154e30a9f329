//! JSON types of the HTTP API for the structure of documents, and for the files that an import has refused.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::documents::TextRange;

/// The place of some words in their document and in its file. Only the fields that apply are present.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Location {
    /// The page of a PDF or a picture on which they begin, from 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub page: Option<u32>,
    /// Present if they end on a later page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_page: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slide: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sheet: Option<String>,
    /// The last heading or numbered clause up to them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub section: Option<String>,
    /// The first row of their table.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub table_header: Option<String>,
}

impl std::fmt::Display for Location {
    /// Such as `page 4, 2. Fees`.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let pages = self.page.map(|first| match self.last_page {
            Some(last) => format!("pages {first} to {last}"),
            None => format!("page {first}"),
        });
        let slide = self.slide.map(|number| format!("slide {number}"));
        let sheet = self.sheet.as_ref().map(|name| format!("sheet {name}"));
        let parts = [pages, slide, sheet, self.section.clone()];
        f.write_str(&Vec::from_iter(parts.into_iter().flatten()).join(", "))
    }
}

/// The blocks of a text, or of a part of it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct DocumentBlocks {
    pub version: u64,
    /// The text has the signs of Markdown. Its fences and rules are in no block.
    pub markdown: bool,
    /// The file with the pages of the blocks is kept, so they can be shown.
    pub has_pages: bool,
    pub blocks: Vec<DocumentBlock>,
    /// The `start` of the next request, if the blocks did not fit into one response.
    pub next_start: Option<usize>,
}

/// A heading, a paragraph or another range of a text.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct DocumentBlock {
    /// `heading`, `paragraph`, `item`, `row`, `quote`, `code`, or `margin` for the header or footer of pages.
    pub kind: String,
    /// Of a heading from 1 to 6, and of an item from 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub level: Option<u8>,
    pub start: usize,
    pub end: usize,
    /// The offset after its number, bullet or signs of Markdown, if it has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body_start: Option<usize>,
    /// It goes on with the paragraph or the table of the block before it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub continues: bool,
    /// Of a row.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cells: Vec<TextRange>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub page: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slide: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sheet: Option<String>,
    /// The left, top, right and bottom edge, as shares of the page as it is shown.
    #[serde(default, rename = "box", skip_serializing_if = "Option::is_none")]
    pub area: Option<Vec<f32>>,
}

/// A file of which an import could store nothing, or not all rows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RefusedFile {
    pub collection: Option<String>,
    /// The one that its document would have.
    pub external_id: String,
    pub reason: String,
    pub created_at: String,
}

/// The effect of a report on the list of refused files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RefusedFilesChanged {
    pub listed: usize,
    pub removed: usize,
}
