//! Decides whether bytes are a web page or another file, and bounds the output.

use std::io::{Cursor, Read as _};

use flate2::read::MultiGzDecoder;
use structure::Structure;

use crate::package::Review;
use crate::packed::Packing;
use crate::page::{Block, Options, Page, decode_declared, of_blocks, of_html, of_text, paragraphs};
use crate::{Format, Item, ReadError, Unread, html, mail, pdf, text};

/// Largest content. The node holds it in memory, and the limits of the parser process do not apply there.
const CONTENT_MIB_MAX: u64 = 16;

/// Extracts a page or a file. `media_type` is its `Content-Type`, or empty.
pub fn extract(bytes: &[u8], media_type: &str, options: &Options) -> Result<Page, ReadError> {
    let media_type = media_type.to_ascii_lowercase();
    // Object stores send a page compressed as it was stored, whatever the request accepts.
    let may_be_page = media_type.is_empty()
        || ["text/", "html", "json"].iter().any(|part| media_type.contains(part));
    let is_gzip = may_be_page && bytes.starts_with(b"\x1f\x8b");
    let unpacked = is_gzip.then(|| unpack(bytes)).transpose()?;
    let bytes = unpacked.as_deref().unwrap_or(bytes);
    // Servers call all kinds of files HTML.
    let is_file = text::formats::packed(bytes).is_some()
        || mail::begins(bytes)
        || pdf::is_pdf(bytes, Cursor::new(bytes))?;
    let page = if is_file {
        of_file(bytes, options)?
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

fn unpack(gzip: &[u8]) -> Result<Vec<u8>, ReadError> {
    let mut bytes = Vec::new();
    let bytes_max = CONTENT_MIB_MAX << 20;
    let read = MultiGzDecoder::new(gzip).take(bytes_max + 1).read_to_end(&mut bytes);
    if read.map_err(|error| ReadError::damaged("gzip", error))? as u64 > bytes_max {
        return Err(ReadError::too_large(CONTENT_MIB_MAX, "MiB"));
    }
    Ok(bytes)
}

fn of_file(bytes: &[u8], options: &Options) -> Result<Page, ReadError> {
    // A download in gzip or zstd may be a data set of gigabytes, and a page is held in memory.
    if let Some(packing) = Packing::of(bytes) {
        return Err(text::TextError::Format(packing.name()).into());
    }
    let mut text = String::new();
    let mut blocks = Vec::new();
    let mut unread = Vec::new();
    let as_text = crate::Options {
        format: Some(Format::Text),
        all_columns: true,
        ..crate::Options::default()
    };
    crate::read(Cursor::new(bytes), &as_text, &mut |item| {
        match item {
            Item::Note(note) => unread.extend(Review::unread(note)),
            Item::Document(document) => {
                if document.error.is_none() {
                    document.append_to(&mut text, &mut blocks);
                }
                unread.extend(document.unread);
                if let (Some(row), Some(error)) = (document.row, document.error) {
                    unread.push(Unread { part: format!("row {row}"), reason: error.to_string() });
                }
            }
        }
        Ok(())
    })?;
    let blocks = if blocks.is_empty() {
        paragraphs(&text)
    } else {
        let parts = Structure::of_file(&text, blocks).parts(&text, options.markdown);
        parts.into_iter().map(|(kind, text)| Block { kind: kind.into(), text }).collect()
    };
    Ok(of_blocks(&text, blocks, unread, options))
}
