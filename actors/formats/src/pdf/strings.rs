//! Decodes the text that a PDF stores outside of its pages: text strings, and the XML of XMP and XFA.

use encoding_rs::Encoding;
use hayro_syntax::object::{self, Dict};
use quick_xml::escape::unescape;
use quick_xml::events::{BytesStart, Event};

/// The characters of `PDFDocEncoding` from 0x80 to 0xA0. The others are those of Latin-1.
const DOC_ENCODING: [char; 33] = [
    '•', '†', '‡', '…', '—', '–', 'ƒ', '⁄', '‹', '›', '−', '‰', '„', '“', '”', '‘', '’', '‚', '™',
    'ﬁ', 'ﬂ', 'Ł', 'Œ', 'Š', 'Ÿ', 'Ž', 'ı', 'ł', 'œ', 'š', 'ž', '\u{fffd}', '€',
];
/// Words in a row that distinguish a sentence from an identifier or from binary data.
const PROSE_WORDS: usize = 3;
/// Letters outside of ASCII that do the same in scripts without spaces.
const PROSE_LETTERS: usize = 6;

/// Decodes a text string. Many programs write UTF-8 without the mark that the standard demands.
pub(super) fn decode(bytes: &[u8]) -> String {
    let of_byte = |&byte: &u8| match byte {
        0x80..=0xa0 => DOC_ENCODING[usize::from(byte - 0x80)],
        _ => char::from(byte),
    };
    let text = match (Encoding::for_bom(bytes), str::from_utf8(bytes)) {
        (Some((encoding, _)), _) => encoding.decode_with_bom_removal(bytes).0.into_owned(),
        (None, Ok(text)) => text.to_owned(),
        (None, Err(_)) => bytes.iter().map(of_byte).collect(),
    };
    text.replace("\r\n", "\n").replace('\r', "\n").replace('\0', "")
}

/// The text string at a key.
pub(super) fn at(dict: &Dict<'_>, key: &str) -> Option<String> {
    dict.get::<object::String<'_>>(key).map(|string| decode(&string))
}

/// Whether a value that is meant for programs has a sentence in it.
pub(super) fn has_prose(text: &str) -> bool {
    let is_word = |word: &&str| word.chars().filter(|next| next.is_alphabetic()).count() >= 2;
    let words = text
        .split(' ')
        .filter(|word| !word.contains(|next: char| next.is_control() || next == '='))
        .filter(is_word);
    let letters = text.chars().filter(|&next| next > '\u{36f}' && next.is_alphabetic());
    words.count() >= PROSE_WORDS || letters.count() >= PROSE_LETTERS
}

/// The texts, comments and attribute values of XML, one on each line. Damaged XML is returned as it is.
pub(super) fn of_xml(xml: &str) -> String {
    let mut reader = quick_xml::Reader::from_str(xml);
    // XFA divides one document among several streams.
    reader.config_mut().check_end_names = false;
    reader.config_mut().allow_unmatched_ends = true;
    let mut lines = Vec::new();
    let mut element = String::new();
    let mut text = String::new();
    loop {
        let Ok(event) = reader.read_event() else { return xml.to_owned() };
        if !matches!(event, Event::Text(_) | Event::CData(_) | Event::GeneralRef(_)) {
            lines.extend(value(&element, &std::mem::take(&mut text)));
        }
        match event {
            Event::Start(start) | Event::Empty(start) => {
                let Some(values) = attributes(&start) else { return xml.to_owned() };
                lines.extend(values);
                start.local_name().into_inner().clone_into(&mut element);
            }
            Event::Text(_) | Event::CData(_) => text.push_str(&event),
            Event::GeneralRef(name) => {
                let reference = format!("&{};", &*name);
                text.push_str(unescape(&reference).as_deref().unwrap_or(&reference));
            }
            Event::Comment(_) | Event::DocType(_) => lines.extend(value("", &event)),
            Event::PI(_) => lines.extend(has_prose(&event).then(|| (*event).to_owned())),
            Event::End(_) | Event::Decl(_) => {}
            Event::Eof => return lines.join("\n"),
        }
    }
}

fn attributes(element: &BytesStart<'_>) -> Option<Vec<String>> {
    let mut values = Vec::new();
    for attribute in element.attributes().with_checks(false) {
        let attribute = attribute.ok()?;
        values.extend(value(attribute.key.into_inner(), &unescape(&attribute.value).ok()?));
    }
    Some(values)
}

/// Leaves out identifiers, dates and thumbnails, which a scan would take for phone numbers or encoded payloads.
fn value(name: &str, text: &str) -> Option<String> {
    let endings = ["ID", "Date", "about", "image", "lang", "parseType", "when"];
    let is_technical = name.starts_with("xmlns") || endings.iter().any(|end| name.ends_with(end));
    let text = text.trim();
    (!text.is_empty() && (!is_technical || has_prose(text))).then(|| text.to_owned())
}
