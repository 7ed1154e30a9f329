//! PDF: the text of the pages and of their form fields, and all other text of the file as hidden text.

use std::io::{self, Read, Seek, SeekFrom};

use hayro_syntax::object::Dict;
use hayro_syntax::{LoadPdfError, Pdf};
use memchr::memmem;

use self::canvas::Drawn;
use self::gaps::{Gap, Gaps};
use self::interpreter::Shared;
use crate::content::Content;
use crate::error::ReadError;
use crate::layout::{self, Page};
use crate::recognition::Scans;
use crate::sink::Sink;

mod canvas;
mod fields;
mod font;
mod gaps;
mod interpreter;
mod layers;
mod objects;
mod parts;
mod pen;
mod revisions;
mod shapes;
mod streams;
mod strings;

pub(crate) const PAGES_MAX: usize = 5_000;
/// Viewers look for the header in so many bytes at the start of a file, and for `%%EOF` in as many at its end.
const EDGE_BYTES: usize = 1_024;

/// Whether a file is a PDF, also with other bytes before its header. A text may mention the header, so it must end
/// its line, and the file must end as a PDF does.
pub(crate) fn is_pdf(head: &[u8], mut file: impl Read + Seek) -> io::Result<bool> {
    let Some(at) = header(head) else { return Ok(false) };
    if !matches!(head[at + "%PDF-".len()..], [b'1' | b'2', b'.', _, b'\r' | b'\n', ..]) {
        return Ok(false);
    }
    let length = file.seek(SeekFrom::End(0))?;
    let mut tail = Vec::new();
    file.seek(SeekFrom::Start(length.saturating_sub(EDGE_BYTES as u64)))?;
    file.read_to_end(&mut tail)?;
    tail.retain(u8::is_ascii_graphic);
    Ok(tail.ends_with(b"%%EOF") && memmem::find(&tail, b"startxref").is_some())
}

pub(crate) fn header(bytes: &[u8]) -> Option<usize> {
    memmem::find(&bytes[..bytes.len().min(EDGE_BYTES)], b"%PDF-")
}

pub(crate) fn read(bytes: &[u8], sink: &mut Sink<'_>) -> Result<(), ReadError> {
    let (before, file) = bytes.split_at(header(bytes).unwrap_or(0));
    let pdf = open(file)?;
    let catalog = pdf.xref().get::<Dict<'_>>(pdf.xref().root_id()).unwrap_or_default();
    let mut shared = Shared::new(&catalog);
    let mut content = pages(&pdf, &mut shared, sink)?;
    let counted = catalog.get::<Dict<'_>>("Pages").and_then(|tree| tree.get::<usize>("Count"));
    if let Some(counted) = counted.filter(|&counted| counted > pdf.pages().len()) {
        let missing = counted - pdf.pages().len();
        content.leave_out("pages", format_args!("{missing} of {counted} cannot be found"));
    }
    content.append(parts::read(&pdf, &mut shared, sink));
    // A program that takes the file for text reads these too.
    let after = memmem::rfind(file, b"%%EOF").map_or(&[][..], |at| &file[at + "%%EOF".len()..]);
    for (place, outside) in [("before the header", before), ("after the end", after)] {
        let text = String::from_utf8_lossy(outside);
        if text.contains(char::is_alphanumeric) {
            content.hide(place, text.trim().to_owned());
        }
    }
    sink.whole(content)
}

/// Opens a file with the empty password, which suffices if it only restricts printing or copying.
pub(crate) fn open(file: &[u8]) -> Result<Pdf, ReadError> {
    let pdf = Pdf::new(file.to_vec()).map_err(|error| match error {
        LoadPdfError::Decryption(_) => ReadError::Encrypted,
        LoadPdfError::Invalid => ReadError::damaged("PDF", "its pages cannot be found"),
    })?;
    match pdf.pages().len() {
        0 => Err(ReadError::damaged("PDF", "it has no pages")),
        1..=PAGES_MAX => Ok(pdf),
        _ => Err(ReadError::too_large(PAGES_MAX as u64, "pages")),
    }
}

/// Fails if no page has text, because a verdict on the properties alone would pass for a verdict on the file.
fn pages<'a>(pdf: &'a Pdf, shared: &mut Shared<'a>, sink: &Sink<'_>) -> Result<Content, ReadError> {
    let mut hidden = Content::default();
    let mut pages = Vec::new();
    let mut gaps = Gaps::default();
    let mut scans = Scans::new(sink.ocr);
    for (number, page) in (1..).zip(pdf.pages().iter()) {
        let Drawn { mut visible, hidden: unseen, gaps: mut own, is_scanned } =
            interpreter::page(page, shared)?.finish();
        if is_scanned && scans.draw(number, &mut visible) {
            own.retain(|gap| !matches!(gap, Gap::Scan | Gap::NoText | Gap::Glyphs));
        }
        let mut page = Page::new(visible);
        own.extend((page.has_covered_text && !sink.options.with_hidden).then_some(Gap::Covered));
        for text in std::iter::once(unseen).chain(page.hidden.drain(..)) {
            hidden.hide(format!("hidden text of page {number}"), text);
        }
        gaps.add(number, own);
        pages.push(page);
    }
    if !pages.iter().any(Page::has_text) && !scans.has_pages() {
        return Err(gaps.into_error());
    }
    let mut content = layout::content(pages);
    content.append(hidden);
    scans.report(&mut content);
    gaps.report(&mut content);
    Ok(content)
}
