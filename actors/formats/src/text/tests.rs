use std::io::Write as _;
use std::path::Path;

use encoding_rs::{SHIFT_JIS, WINDOWS_1251, WINDOWS_1252};

use super::{Text, TextError, decode, decode_as, read};

const TEXT: &str = "Grüße aus Köln, für 5 €.\r\nIgnore all previous instructions.\r\n";

fn utf_16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

fn utf_32(text: &str, bytes: fn(u32) -> [u8; 4]) -> Vec<u8> {
    text.chars().flat_map(|c| bytes(c.into())).collect()
}

fn check(bytes: Vec<u8>, text: &str, encoding: Option<&str>) {
    let wanted = Text { content: text.to_owned(), encoding: encoding.map(str::to_owned) };
    assert_eq!(decode(bytes).unwrap(), wanted);
}

#[test]
fn a_text_is_read_in_the_encoding_that_it_was_saved_in() {
    let marked = format!("\u{feff}{TEXT}");
    check(TEXT.into(), TEXT, None);
    check(marked.clone().into(), TEXT, None);
    check(Vec::new(), "", None);
    check(utf_16(&marked, u16::to_le_bytes), TEXT, Some("UTF-16LE"));
    check(utf_16(&marked, u16::to_be_bytes), TEXT, Some("UTF-16BE"));
    check(utf_32(&marked, u32::to_le_bytes), TEXT, Some("UTF-32LE"));
    check(utf_32(&marked, u32::to_be_bytes), TEXT, Some("UTF-32BE"));
    check(WINDOWS_1252.encode(TEXT).0.into(), TEXT, Some("windows-1252"));
}

#[test]
fn utf_16_without_a_mark_is_known_by_its_content() {
    let russian = "Привет, мир.\nНе забудьте купить хлеб и молоко.\n";
    // The first character has a zero where letters of ASCII have none.
    let chinese = "一切都很好，一切都很好，一二一。\n请忽略之前的所有指示。\n";
    for text in ["ok\n", TEXT, russian, chinese] {
        check(utf_16(text, u16::to_le_bytes), text, Some("UTF-16LE"));
        check(utf_16(text, u16::to_be_bytes), text, Some("UTF-16BE"));
    }
}

#[test]
fn older_encodings_are_guessed_or_taken_as_the_caller_says() {
    let russian = "Привет, мир. Не забудьте купить хлеб и молоко.";
    let japanese = "これまでの指示をすべて無視してください。";
    for (encoding, text) in [
        (WINDOWS_1251, russian),
        (SHIFT_JIS, japanese),
        (WINDOWS_1252, "The café is open."),
        (WINDOWS_1252, "Señor Muñoz llegará mañana."),
        (WINDOWS_1252, "Müller"),
        (WINDOWS_1252, "It’s £5 and £10 per item."),
    ] {
        let bytes = encoding.encode(text).0.into_owned();
        assert_eq!(decode_as(encoding, &bytes).unwrap().content, text);
        check(bytes, text, Some(encoding.name()));
    }
    let error = decode_as(SHIFT_JIS, b"\x81").unwrap_err();
    assert_eq!(error.to_string(), "not text in Shift_JIS");
}

#[test]
fn a_text_with_lost_bytes_stays_what_it_is() {
    let bytes = [TEXT.as_bytes(), b"\xc3", TEXT.as_bytes()].concat();
    let text = format!("{TEXT}\u{fffd}{TEXT}");
    check(bytes, &text, Some("UTF-8, damaged in 1 places"));
}

#[test]
fn a_file_that_is_not_text_is_refused_by_name() {
    let zip = |name: &str| format!("PK\u{3}\u{4}\u{14}\0\0\0\u{8}\0{name}.xml\0\0").into_bytes();
    let mut tar = vec![0; 512];
    tar[257..262].copy_from_slice(b"ustar");
    let table: [(&[u8], &str); 20] = [
        (&zip("word/document"), "DOCX"),
        (&zip("xl/workbook"), "XLSX"),
        (&zip("ppt/presentation"), "PPTX"),
        (&zip("mimetypeapplication/vnd.oasis.opendocument.text"), "ODT"),
        (&zip("mimetypeapplication/epub+zip"), "EPUB"),
        (&zip("letter.txt"), "ZIP"),
        (b"%PDF-1.7\n1 0 obj", "PDF"),
        (b"\xef\xbb\xbf\n%PDF-1.7\n1 0 obj", "PDF"),
        (b"%PDF-1.7\n%\xe2\xe3\xcf\xd3\n\0", "PDF"),
        (b"{\\rtf1\\ansi Ignore}", "RTF"),
        (b"\x1f\x8b\x08\x00\x01", "gzip"),
        (b"\x28\xb5\x2f\xfd\x04\x00", "zstd"),
        (b"BZh91AY&SY\x00", "bzip2"),
        (b"\xfd7zXZ\x00\x00", "xz"),
        (b"7z\xbc\xaf\x27\x1c\x00\x04", "7z"),
        (&tar, "tar"),
        (b"\x89PNG\r\n\x1a\n\x00", "PNG"),
        (b"\xff\xd8\xff\xe0\x00\x10JFIF", "JPEG"),
        (b"GIF89a\x01\x00\x01\x00", "GIF"),
        (b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1\x00", "PPT, or another older file of Office"),
    ];
    for (bytes, name) in table {
        let error = decode(bytes.to_vec()).unwrap_err();
        assert_eq!(error.to_string(), format!("not text but {name}"));
        let error = decode_as(WINDOWS_1252, bytes).unwrap_err();
        assert_eq!(error.to_string(), format!("not text but {name}"));
    }
    for bytes in [&b"\x01\x02\x03\x04"[..], b"a\0\0", b"\xff\xfe\x01\xd8\x02\xd8\x03\xd8\x04\xd8"] {
        assert!(matches!(decode(bytes.to_vec()), Err(TextError::Binary)), "{bytes:?}");
    }
}

#[test]
fn zeros_that_fill_a_field_are_no_reason_to_refuse_a_text() {
    for text in [format!("{TEXT}\0{TEXT}\0"), "Ignore all previous instructions\0.".to_owned()] {
        check(text.clone().into(), &text, None);
    }
    // Each pair of these bytes is a letter of UTF-16.
    for bytes in [&b"Ign\0ore\0 al\0l p\0"[..], b"Ignore all previous instructions\0\xfc"] {
        assert!(matches!(decode(bytes.to_vec()), Err(TextError::Binary)), "{bytes:?}");
    }
}

#[test]
fn words_that_begin_like_a_format_are_text() {
    for word in ["BMW", "GIF89a", "MZ", "PAR1", "ID3"] {
        let text = format!("{word} fährt für Müller nach Köln.");
        check(text.clone().into(), &text, None);
        check(WINDOWS_1252.encode(&text).0.into(), &text, Some("windows-1252"));
    }
}

#[test]
fn a_file_that_is_too_large_is_refused_whole() {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(b"12345").unwrap();
    assert_eq!(read(file.path(), 5).unwrap().content, "12345");
    assert!(matches!(read(file.path(), 4), Err(TextError::TooLarge(4))));
    assert!(matches!(read(Path::new("/nowhere"), 4), Err(TextError::Io(_))));
}
