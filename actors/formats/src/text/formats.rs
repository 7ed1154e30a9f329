//! Recognizes formats whose text cannot be read from their bytes. It looks at the content, because file names may
//! be wrong.

use memchr::memmem;

use super::is_control;

/// Formats that consist of readable characters and begin like this. Their text is in pieces or codes.
const WRITTEN: [(&[u8], &str); 3] =
    [(b"%PDF-", "PDF"), (b"{\\rtf", "RTF"), (b"%!PS-Adobe", "PostScript")];

/// Binary formats: the position of a mark, the mark, and the name.
const PACKED: [(usize, &[u8], &str); 32] = [
    (0, b"PK\x03\x04", "ZIP"),
    (0, b"PK\x05\x06", "ZIP"),
    (0, b"\x1f\x8b", "gzip"),
    (0, b"\x28\xb5\x2f\xfd", "zstd"),
    (4, b"1AY&SY", "bzip2"),
    (0, b"\xfd7zXZ\x00", "xz"),
    (0, b"7z\xbc\xaf\x27\x1c", "7z"),
    (0, b"Rar!\x1a\x07", "RAR"),
    (0, b"\x04\x22\x4d\x18", "LZ4"),
    (257, b"ustar", "tar"),
    (0, b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1", "PPT, or another older file of Office"),
    (0, b"\x89PNG", "PNG"),
    (0, b"\xff\xd8\xff", "JPEG"),
    (0, b"GIF8", "GIF"),
    (8, b"WEBP", "WebP"),
    (0, b"BM", "BMP"),
    (0, b"II*\x00", "TIFF"),
    (0, b"MM\x00*", "TIFF"),
    (0, b"\x00\x00\x01\x00", "ICO"),
    (4, b"ftypheic", "HEIC"),
    (4, b"ftypavif", "AVIF"),
    (4, b"ftyp", "MP4"),
    (0, b"\x1aE\xdf\xa3", "Matroska or WebM"),
    (0, b"ID3", "MP3"),
    (0, b"OggS", "Ogg"),
    (0, b"fLaC", "FLAC"),
    (8, b"WAVE", "WAV"),
    (0, b"SQLite format 3\x00", "SQLite"),
    (0, b"PAR1", "Parquet"),
    (0, b"\x7fELF", "ELF"),
    (0, b"MZ", "EXE"),
    (0, b"\x00asm", "WebAssembly"),
];

/// Texts may begin like a mark that is shorter than this, but they have no control characters.
const MARK_LONG: usize = 6;

/// Formats that are ZIP archives, by the name of an entry. Workbooks come last, because a presentation or a
/// document may contain one.
const IN_ZIP: [(&[u8], &str); 8] = [
    (b"application/epub+zip", "EPUB"),
    (b"application/vnd.oasis.opendocument.text", "ODT"),
    (b"application/vnd.oasis.opendocument.spreadsheet", "ODS"),
    (b"application/vnd.oasis.opendocument.presentation", "ODP"),
    (b"ppt/presentation", "PPTX"),
    (b"word/document", "DOCX"),
    (b"xl/workbook", "XLSX"),
    (b"META-INF/MANIFEST.MF", "JAR"),
];

/// The format of bytes that are readable, if the document shows another text.
pub(crate) fn written(bytes: &[u8]) -> Option<&'static str> {
    let begin = bytes.trim_ascii_start();
    WRITTEN.iter().find(|(mark, _)| begin.starts_with(mark)).map(|(_, name)| *name)
}

/// The format of bytes that cannot be read as text.
pub(crate) fn packed(bytes: &[u8]) -> Option<&'static str> {
    let marked = |(at, mark, _): &&(usize, &[u8], &str)| {
        bytes.get(*at..).is_some_and(|rest| rest.starts_with(mark))
    };
    let is_sure = |(_, mark, _): &&(usize, &[u8], &str)| {
        mark.len() >= MARK_LONG || bytes.iter().any(|byte| is_control(*byte))
    };
    match PACKED.iter().find(marked).filter(is_sure).map(|(_, _, name)| *name) {
        Some("ZIP") => {
            let inside = IN_ZIP.iter().find(|(name, _)| memmem::find(bytes, name).is_some());
            Some(inside.map_or("ZIP", |(_, name)| name))
        }
        format => format.or_else(|| written(bytes)),
    }
}
