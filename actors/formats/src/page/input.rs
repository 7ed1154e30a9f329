//! Decides whether bytes are a web page or another file, and bounds the output.

use std::io::Cursor;

use super::{Options, Page, decode_declared, of_html, of_text};
use crate::{Format, Item, ReadError, html, text};

/// Largest content. The node holds it in memory, and the limits of the parser process do not apply there.
const CONTENT_MIB_MAX: u64 = 16;

/// Extracts a page or a file. `media_type` is its `Content-Type`, or empty.
pub fn extract(bytes: &[u8], media_type: &str, options: &Options) -> Result<Page, ReadError> {
    let media_type = media_type.to_ascii_lowercase();
    // Servers call all kinds of files HTML.
    let is_file = text::formats::packed(bytes).is_some() || bytes.starts_with(b"%PDF-");
    let page = if is_file {
        of_text(&file_text(bytes)?, options)
    } else {
        let text = match decode_declared(bytes, &media_type) {
            Some(text) => text,
            None => text::decode(bytes.to_vec())?.content.into(),
        };
        let is_html = media_type.contains("html") || html::is_page(&text);
        if is_html { of_html(&text, options) } else { of_text(&text, options) }
    };
    let blocks: usize = page.blocks.iter().map(|block| size_of_val(block) + block.text.len()).sum();
    if (page.content.len() + blocks) as u64 > CONTENT_MIB_MAX << 20 {
        return Err(ReadError::too_large(CONTENT_MIB_MAX, "MiB of content"));
    }
    Ok(page)
}

fn file_text(bytes: &[u8]) -> Result<String, ReadError> {
    let mut text = String::new();
    let options = crate::Options { format: Some(Format::Text), ..crate::Options::default() };
    crate::read(Cursor::new(bytes), &options, &mut |item| {
        if let Item::Document(document) = item {
            text.extend([&document.text, "\n\n"]);
        }
        Ok(())
    })?;
    Ok(text.trim_end().to_owned())
}
