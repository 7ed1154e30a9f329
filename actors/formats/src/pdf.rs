//! PDF: the text of the pages, without layout.

use std::collections::BTreeSet;
use std::io::{self, Read, Seek, SeekFrom};

use flate2::read::ZlibDecoder;
use memchr::memmem;
use pdf_extract::{
    Document, MediaBox, Object, OutputDev, OutputError, PlainTextOutput, Transform, output_doc,
};

use crate::error::ReadError;
use crate::sink::Sink;

mod rewrite;

const PAGES_MAX: usize = 5_000;
/// The operators of a larger content stream would not fit into the memory of a parser.
const CONTENT_MIB_MAX: u64 = 32;
/// Viewers look for the header in so many bytes at the start of a file, and for `%%EOF` in as many at its end.
const EDGE_BYTES: usize = 1_024;

/// Whether a file is a PDF, also with other bytes before its header. A text may mention the header, so it must end
/// its line, and the file must end as a PDF does.
pub(crate) fn is_pdf(head: &[u8], mut file: impl Read + Seek) -> io::Result<bool> {
    let Some(at) = header(head) else { return Ok(false) };
    if !matches!(head[at + "%PDF-".len()..], [b'1' | b'2', b'.', _, b'\r' | b'\n', ..]) {
        return Ok(false);
    }
    let (length, mut tail) = (file.seek(SeekFrom::End(0))?, Vec::new());
    file.seek(SeekFrom::Start(length.saturating_sub(EDGE_BYTES as u64)))?;
    file.read_to_end(&mut tail)?;
    tail.retain(u8::is_ascii_graphic);
    Ok(tail.ends_with(b"%%EOF") && memmem::find(&tail, b"startxref").is_some())
}

fn header(bytes: &[u8]) -> Option<usize> {
    memmem::find(&bytes[..bytes.len().min(EDGE_BYTES)], b"%PDF-")
}

pub(crate) fn read(bytes: &[u8], sink: &mut Sink<'_>) -> Result<(), ReadError> {
    let unread = |cause: &dyn std::fmt::Display| match memmem::find(bytes, b"/Encrypt") {
        Some(_) => ReadError::Encrypted,
        None => ReadError::damaged("PDF", cause),
    };
    let mut document = Document::load_mem(bytes).map_err(|error| unread(&error))?;
    // A file that only restricts printing or copying has the empty password.
    if document.is_encrypted() && document.decrypt("").is_err() {
        return Err(ReadError::Encrypted);
    }
    match document.page_iter().take(PAGES_MAX + 1).count() {
        0 => return Err(unread(&"it has no pages")),
        1..=PAGES_MAX => {}
        _ => return Err(ReadError::too_large(PAGES_MAX as u64, "pages")),
    }
    check_contents(&document)?;
    rewrite::widths(&mut document);
    let is_whole = rewrite::contents(&mut document)?;
    let mut text = String::new();
    let mut pages = Pages {
        text: PlainTextOutput::new(&mut text),
        has_turned: false,
        without_text: Vec::new(),
        number: 0,
    };
    output_doc(&document, &mut pages).map_err(|error| unread(&error))?;
    let without_text = pages.without_text;
    if text.trim().is_empty() {
        return Err(ReadError::OnlyImages);
    }
    if !without_text.is_empty() {
        sink.note(format!("pages without text, which may need OCR: {without_text:?}"))?;
    }
    if !is_whole {
        sink.note("some pages are damaged and are read only in part".to_owned())?;
    }
    // A program that takes the file for text reads this first.
    let before = String::from_utf8_lossy(&bytes[..header(bytes).unwrap_or(0)]);
    if sink.options.with_hidden && before.contains(char::is_alphanumeric) {
        text = format!("{}\n{before}", text.trim_end());
    }
    sink.whole(crate::content::Content::of("body", text.trim().to_owned()))
}

/// Refuses pages and forms that unpack to too much. When memory runs out, the library silently drops their rest.
fn check_contents(document: &Document) -> Result<(), ReadError> {
    let of_pages: BTreeSet<_> =
        document.page_iter().flat_map(|page| document.get_page_contents(page)).collect();
    for (id, object) in &document.objects {
        let Object::Stream(stream) = object else { continue };
        let is_form =
            stream.dict.get(b"Subtype").and_then(Object::as_name).is_ok_and(|name| name == b"Form");
        if is_form || of_pages.contains(id) {
            let mut unpacked =
                ZlibDecoder::new(&stream.content[..]).take((CONTENT_MIB_MAX << 20) + 1);
            // Streams that are damaged or have another filter are left to the library.
            if io::copy(&mut unpacked, &mut io::sink()).is_ok() && unpacked.limit() == 0 {
                return Err(ReadError::too_large(CONTENT_MIB_MAX, "MiB in a page"));
            }
        }
    }
    Ok(())
}

/// Begins each page on a new line. The library joins two pages whose texts end and begin at the same height.
struct Pages<'a> {
    text: PlainTextOutput<&'a mut String>,
    has_turned: bool,
    /// Numbers of the pages that have shown no character so far.
    without_text: Vec<u32>,
    number: u32,
}

type Written = Result<(), OutputError>;

impl OutputDev for Pages<'_> {
    fn begin_page(
        &mut self,
        number: u32,
        media: &MediaBox,
        art: Option<(f64, f64, f64, f64)>,
    ) -> Written {
        (self.has_turned, self.number) = (true, number);
        self.without_text.push(number);
        self.text.begin_page(number, media, art)
    }

    fn output_character(
        &mut self,
        at: &Transform,
        width: f64,
        spacing: f64,
        size: f64,
        text: &str,
    ) -> Written {
        if !text.trim().is_empty() && self.without_text.last() == Some(&self.number) {
            self.without_text.pop();
        }
        let text = if std::mem::take(&mut self.has_turned) { &format!("\n{text}") } else { text };
        self.text.output_character(&upright(at), width, spacing, size, text)
    }

    fn end_page(&mut self) -> Written {
        self.text.end_page()
    }

    fn begin_word(&mut self) -> Written {
        self.text.begin_word()
    }

    fn end_word(&mut self) -> Written {
        self.text.end_word()
    }

    fn end_line(&mut self) -> Written {
        self.text.end_line()
    }
}

/// The position of a character on a page that is turned so that its line runs to the right. The library finds spaces
/// and line ends only in such lines.
fn upright(at: &Transform) -> Transform {
    let scale = at.m11.hypot(at.m12);
    // Only quarter turns, because the words of one scanned line have slightly different angles.
    let (cos, sin) =
        if at.m11.abs() >= at.m12.abs() { (at.m11.signum(), 0.0) } else { (0.0, at.m12.signum()) };
    let height = (at.m22 * cos - at.m21 * sin).abs();
    let (x, y) = (at.m31 * cos + at.m32 * sin, at.m32 * cos - at.m31 * sin);
    Transform::row_major(scale, 0.0, 0.0, height, x, y)
}
