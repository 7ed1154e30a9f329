//! Recognizes the format of a file and hands it to the reader of that format.

use std::io::{self, BufRead, Read as _, Seek, SeekFrom};

use encoding_rs::Encoding;
use memchr::memmem;

use crate::archive::Archive;
use crate::container::Packed;
use crate::content::Content;
use crate::error::ReadError;
use crate::packed::{Packing, Room};
use crate::rows::workbook::{self, ods};
use crate::rows::{json, parquet, separated};
use crate::sink::{Format, Item, Options, Sink};
use crate::text::{self, Text, TextError, formats};
use crate::{bundle, calendar, doc, docx, epub, html, mail, msg, odf, pdf, picture, pptx, rtf};

/// The beginning of a file, by which its format and its separator are guessed.
const HEAD_BYTES: usize = 256 << 10;
/// Largest file that is read into memory. Parquet, and JSON and CSV in UTF-8, are read row by row instead.
const WHOLE_MIB_MAX: u64 = 256;
/// The same limit for a file in gzip or zstd, whose parser process has the memory of a small file.
const UNPACKED_WHOLE_MIB_MAX: u64 = 48;
/// The name of the only part of a text.
const BODY: &str = "body";
const UTF_8_MARK: &[u8] = b"\xef\xbb\xbf";
/// Office stores a file with a password in its older container, in a stream with this name.
const OFFICE_CONTAINER: &[u8] = b"\xd0\xcf\x11\xe0";
const OFFICE_ENCRYPTED: &[u8] = b"E\0n\0c\0r\0y\0p\0t\0e\0d\0P\0a\0c\0k\0a\0g\0e\0";

/// One type for bytes and files, so that the readers are compiled once.
trait Source: BufRead + Seek {}

impl<T: BufRead + Seek> Source for T {}

/// Reads the documents of a file in this process, without limits on memory and time. Files of users go through a
/// [`Parser`](crate::process::Parser).
pub fn read(
    mut file: impl BufRead + Seek,
    options: &Options,
    each: &mut dyn FnMut(Item) -> io::Result<()>,
) -> Result<(), ReadError> {
    any(&mut file, &mut Sink::new(options, nested, each))
}

/// Reads a file inside of another one.
pub(crate) fn nested(bytes: &[u8], sink: &mut Sink<'_>) -> Result<(), ReadError> {
    any(&mut io::Cursor::new(bytes), sink)
}

fn any(mut file: &mut dyn Source, sink: &mut Sink<'_>) -> Result<(), ReadError> {
    let options = sink.options;
    let mut head = Vec::new();
    (&mut file).take(HEAD_BYTES as u64).read_to_end(&mut head)?;
    let unmarked = head.strip_prefix(UTF_8_MARK).unwrap_or(&head);
    if head.starts_with(b"PK\x03\x04") {
        packed(file, formats::packed(&head).unwrap_or("ZIP"), sink)?;
    } else if let Some(packing) = Packing::of(&head) {
        unpacked(file, packing, sink)?;
    } else if parquet::begins(&head) {
        parquet::read(file, sink)?;
    } else if head.starts_with(OFFICE_CONTAINER) {
        old_office(&whole(file)?, sink)?;
    } else if sink.ocr.is_some() && picture::is_picture(&head) {
        picture::read(&whole(file)?, sink)?;
    } else if formats::written(unmarked) == Some("PDF") || pdf::is_pdf(&head, &mut file)? {
        pdf::read(&whole(file)?, sink)?;
    } else if formats::written(unmarked) == Some("RTF") {
        rtf::read(&whole(file)?, sink)?;
    } else if matches!(sink.format, None | Some(Format::Text)) && mail::begins(unmarked) {
        if mail::is_mailbox(&head) {
            file.rewind()?;
            mail::read_mailbox(file, sink)?;
        } else {
            mail::read(&whole(file)?[head.len() - unmarked.len()..], sink)?;
        }
    } else if head.len() == HEAD_BYTES && options.encoding.is_none() && is_utf_8(rewound(file)?)? {
        file.seek(SeekFrom::Start((head.len() - unmarked.len()) as u64))?;
        characters(file, &beginning(unmarked)?, sink)?;
    } else {
        let content = decoded(whole(file)?, sink)?;
        characters(content.as_bytes(), &content[..content.floor_char_boundary(HEAD_BYTES)], sink)?;
    }
    if sink.is_empty() { Err(ReadError::Empty) } else { Ok(()) }
}

fn packed(
    file: impl BufRead + Seek,
    format: &'static str,
    sink: &mut Sink<'_>,
) -> Result<(), ReadError> {
    let mut archive = Archive::open(file, format)?;
    match Packed::of(&mut archive) {
        Packed::Docx => docx::read(&mut archive, sink),
        Packed::Xlsx => workbook::read_xlsx(archive, sink),
        Packed::Xlsb => workbook::read_xlsb(archive, sink),
        Packed::Epub => epub::read(&mut archive, sink),
        Packed::Pptx => pptx::read(&mut archive, sink),
        Packed::Odf => odf::read(&mut archive, sink),
        Packed::Ods => ods::read(archive, sink),
        Packed::Files => bundle::read(&mut archive, sink),
        Packed::Other => Err(TextError::Format(format).into()),
    }
}

/// The media type of a file that has pages to look at.
#[must_use]
pub fn media_type(file: &[u8]) -> Option<&'static str> {
    match formats::packed(file) {
        Some("PNG") => Some("image/png"),
        Some("JPEG") => Some("image/jpeg"),
        Some("TIFF") => Some("image/tiff"),
        found => {
            let is_pdf = found == Some("PDF")
                || found.is_none() && pdf::is_pdf(file, io::Cursor::new(file)).ok()?;
            is_pdf.then_some("application/pdf")
        }
    }
}

/// Reads a file in gzip or zstd: as a stream if it is a long text in UTF-8, and else in memory.
fn unpacked(file: &mut dyn Source, packing: Packing, sink: &mut Sink<'_>) -> Result<(), ReadError> {
    // Callers pass `Text` for a name that says nothing, such as `data.gz`.
    sink.format.take_if(|format| *format == Format::Text);
    sink.ocr = None;
    let room = Room::of(file.seek(SeekFrom::End(0))?);
    let mut head = Vec::new();
    let mut content = packing.open(rewound(file)?, room)?;
    let begun = content.by_ref().take(HEAD_BYTES as u64).read_to_end(&mut head);
    let checked = begun.and_then(|_| is_utf_8(head.chain(content))).map_err(ReadError::from);
    let unmarked = head.strip_prefix(UTF_8_MARK).unwrap_or(&head);
    let is_plain = sink.options.encoding.is_none()
        && formats::packed(unmarked).is_none()
        && !mail::begins(unmarked);
    let is_stream = match checked {
        Ok(is_utf_8) => is_utf_8 && is_plain && head.len() == HEAD_BYTES,
        // A file that breaks off gives its rows, and then this error again.
        Err(ReadError::Damaged { .. }) if is_plain && beginning(unmarked).is_ok() => true,
        Err(error) => return Err(error),
    };
    let mut content = packing.open(rewound(file)?, room)?;
    if is_stream {
        content.read_exact(&mut vec![0; head.len() - unmarked.len()])?;
        return characters(content, &beginning(unmarked)?, sink);
    }
    // A packed file may contain itself.
    if Packing::of(&head).is_some() {
        return Err(ReadError::TooDeep);
    }
    let mut bytes = Vec::new();
    let bytes_max = UNPACKED_WHOLE_MIB_MAX << 20;
    if content.take(bytes_max + 1).read_to_end(&mut bytes)? as u64 > bytes_max {
        let unit = "MiB when it is unpacked, and no text in UTF-8";
        return Err(ReadError::too_large(UNPACKED_WHOLE_MIB_MAX, unit));
    }
    any(&mut io::Cursor::new(bytes), sink)
}

/// Reads a file in the older container of Office, of whose formats PPT is not supported.
fn old_office(bytes: &[u8], sink: &mut Sink<'_>) -> Result<(), ReadError> {
    match cfb::CompoundFile::open(io::Cursor::new(bytes)) {
        Ok(container) if container.is_stream(doc::STREAM) => return doc::read(bytes, sink),
        Ok(container) if container.is_stream(msg::STREAM) => return msg::read(container, sink),
        Ok(_) | Err(_) => {}
    }
    if memmem::find(bytes, OFFICE_ENCRYPTED).is_some() {
        return Err(ReadError::Encrypted);
    }
    if workbook::read_xls(bytes, sink)? {
        return Ok(());
    }
    Err(formats::packed(bytes).map_or(TextError::Binary, TextError::Format).into())
}

fn rewound(file: &mut dyn Source) -> io::Result<&mut dyn Source> {
    file.rewind().map(|()| file)
}

/// The first bytes of a file in UTF-8, if they are text. They may end within a character.
fn beginning(head: &[u8]) -> Result<String, ReadError> {
    Ok(text::decode(String::from_utf8_lossy(head).into_owned().into())?.content)
}

fn whole(mut file: impl BufRead + Seek) -> Result<Vec<u8>, ReadError> {
    let length = file.seek(SeekFrom::End(0))?;
    if length > WHOLE_MIB_MAX << 20 {
        return Err(ReadError::too_large(WHOLE_MIB_MAX, "MiB"));
    }
    let mut bytes = vec![0; length as usize];
    file.rewind()?;
    file.read_exact(&mut bytes)?;
    Ok(bytes)
}

/// Whether the whole file is UTF-8 without zeros.
fn is_utf_8(mut file: impl BufRead) -> io::Result<bool> {
    let mut piece = Vec::new();
    while file.by_ref().take(HEAD_BYTES as u64).read_to_end(&mut piece)? > 0 {
        let valid = match str::from_utf8(&piece) {
            _ if memchr::memchr(0, &piece).is_some() => return Ok(false),
            Ok(_) => piece.len(),
            // The rest of the last character is in the next piece.
            Err(error) if error.error_len().is_none() => error.valid_up_to(),
            Err(_) => return Ok(false),
        };
        piece.drain(..valid);
    }
    Ok(piece.is_empty())
}

fn decoded(bytes: Vec<u8>, sink: &mut Sink<'_>) -> Result<String, ReadError> {
    let text = match sink
        .options
        .encoding
        .as_ref()
        .and_then(|name| Encoding::for_label(name.as_bytes()))
    {
        Some(encoding) => text::decode_as(encoding, &bytes)?,
        None => declared(&bytes, sink.format).map_or_else(|| text::decode(bytes), Ok)?,
    };
    if let Some(encoding) = text.encoding {
        sink.note(format!("read as {encoding}"))?;
    }
    Ok(text.content)
}

/// Decodes a page as it declares, if its bytes fit. A declaration that is readable as ASCII cannot be in UTF-16.
fn declared(bytes: &[u8], format: Option<Format>) -> Option<Text> {
    let is_page = || html::is_page(&String::from_utf8_lossy(&bytes[..bytes.len().min(HEAD_BYTES)]));
    if !format.map_or_else(is_page, |format| format == Format::Html) {
        return None;
    }
    let encoding = html::declared_encoding(bytes).filter(|found| found.is_ascii_compatible())?;
    let mut text = text::decode_as(encoding, bytes).ok()?;
    text.encoding.get_or_insert_with(|| encoding.name().to_owned());
    Some(text)
}

/// Reads valid UTF-8 that begins with `head`.
fn characters(content: impl BufRead, head: &str, sink: &mut Sink<'_>) -> Result<(), ReadError> {
    let too_large = ReadError::too_large(WHOLE_MIB_MAX, "MiB");
    match (sink.format.map_or_else(|| guess(head, sink), Ok)?, sink.options.characters_max) {
        (Format::JsonLines, _) if json::begins_formatted_array(head) => {
            json::read(content, head, sink)
        }
        (Format::JsonLines, _) => json::read_lines(content, head, sink),
        (Format::Json, _) => json::read(content, head, sink),
        (Format::Csv, _) => separated::read(content, head, sink),
        (Format::Html, _) if !sink.options.keeps_html => {
            let page = at_most(content, WHOLE_MIB_MAX << 20, too_large)?;
            sink.whole(if sink.options.is_main_content {
                html::main_content(&page, crate::page::sure_content)?
            } else {
                html::content(&page)?
            })
        }
        (Format::Html, _) | (Format::Text, None) => {
            plain(at_most(content, WHOLE_MIB_MAX << 20, too_large)?, sink)
        }
        (Format::Text, Some(most)) => {
            let bytes_max = (most * char::MAX.len_utf8()) as u64;
            let too_large = ReadError::too_large(most as u64, "characters");
            plain(at_most(content, bytes_max, too_large)?, sink)
        }
    }
}

/// Reads a text that is one document.
fn plain(text: String, sink: &mut Sink<'_>) -> Result<(), ReadError> {
    if calendar::begins(&text) {
        return sink.whole(calendar::content(&text));
    }
    let is_scan = sink.options.with_hidden && !sink.options.is_anonymizing;
    let decoded = if is_scan { json::decoded(&text) } else { Content::default() };
    let mut content = Content::of(BODY, text);
    content.append(decoded);
    sink.whole(content)
}

fn at_most(
    content: impl BufRead,
    bytes_max: u64,
    too_large: ReadError,
) -> Result<String, ReadError> {
    let mut bytes = Vec::new();
    if content.take(bytes_max + 1).read_to_end(&mut bytes)? as u64 > bytes_max {
        return Err(too_large);
    }
    String::from_utf8(bytes).map_err(|_| TextError::Binary.into())
}

/// In doubt a file is text, because then all of it is read.
fn guess(head: &str, sink: &mut Sink<'_>) -> Result<Format, ReadError> {
    let (format, name) = if calendar::begins(head) {
        return Ok(Format::Text);
    } else if html::is_page(head) {
        (Format::Html, "HTML")
    } else if json::begins_lines(head) {
        (Format::JsonLines, "JSON Lines")
    } else if json::begins(head) {
        (Format::Json, "JSON")
    } else if separated::has_header(head, sink.options) {
        (Format::Csv, "CSV")
    } else {
        return Ok(Format::Text);
    };
    sink.note(format!("read as {name}"))?;
    Ok(format)
}
