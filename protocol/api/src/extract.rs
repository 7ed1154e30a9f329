//! Extracted content of pages and files in the HTTP API.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

mod render;

pub use render::{RENDERED_PAGE_UNITS, Render};

/// The form of extracted content.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    #[default]
    Markdown,
    Text,
    Nodes,
}

impl Format {
    /// Every format with its name in the API.
    pub const NAMES: &[(&str, Self)] =
        &[("markdown", Self::Markdown), ("text", Self::Text), ("nodes", Self::Nodes)];
}

/// The main content of a page or a file.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Extraction {
    pub title: Option<String>,
    pub byline: Option<String>,
    /// The language that the page declares, or else the detected one, such as `en`.
    pub language: Option<String>,
    /// The date as the page writes it.
    pub published_at: Option<String>,
    /// Absent in the format `nodes`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content: Option<String>,
    /// Only in the format `nodes`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<Vec<ContentNode>>,
    /// Whether `max_nodes` cut the content.
    pub truncated: bool,
    /// The links of the main content; in a crawl, those of the whole page.
    pub links: Vec<PageLink>,
    pub tokens: TokenCounts,
    /// Agreement of two extractors, from 0 to 1; `null` if it was turned off.
    pub confidence: Option<f64>,
    pub source: PageSource,
    /// The parts of the page or file that were left out, other than its navigation and advertisements.
    #[serde(default)]
    pub unread: Vec<super::files::Unread>,
}

impl Extraction {
    /// The units of the meter `pages` that it costs.
    #[must_use]
    pub fn units(&self) -> u32 {
        if self.source.rendered { RENDERED_PAGE_UNITS } else { 1 }
    }
}

/// A block of the content, as plain text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ContentNode {
    /// `heading`, `paragraph`, `list_item`, `quote`, `code` or `table`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The level of a heading, from 1 to 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub level: Option<u8>,
    /// A table has a line for each row, and tabs between its cells.
    pub text: String,
}

/// A link to a web page.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PageLink {
    pub url: String,
    pub text: String,
}

/// Tokens before and after the extraction, in the vocabulary `cl100k_base`.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct TokenCounts {
    pub original: u64,
    pub extracted: u64,
    /// 1 - `extracted` / `original`.
    pub reduction: f64,
}

/// The origin of extracted content. Content that was not fetched has only `sha256`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PageSource {
    pub url: Option<String>,
    /// The URL after redirects.
    pub final_url: Option<String>,
    pub content_type: Option<String>,
    /// SHA-256 of the bytes of the page or file.
    pub sha256: String,
    #[schema(format = DateTime)]
    pub fetched_at: Option<String>,
    /// Whether the server answered 304, so that the copy of an earlier request was read.
    pub not_modified: bool,
    /// Whether the scripts of the page were run.
    #[serde(default)]
    pub rendered: bool,
}
