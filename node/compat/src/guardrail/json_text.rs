//! Texts that are JSON, as the arguments and results of tools are. Their escapes would hide attacks and personal data.
//! Invariant: a replacement changes nothing else in such a text.

use std::borrow::Cow;

use api::anonymize::AnonymizedText;
use serde::de::IgnoredAny;

/// One character as a reader of JSON sees it.
struct Unit {
    character: char,
    /// The number of characters that stand for it.
    written: usize,
    is_in_string: bool,
}

/// A text with its escapes resolved, if it is JSON.
pub(super) fn decoded(text: &str) -> Cow<'_, str> {
    if !text.contains('\\') || !is_json(text) {
        return text.into();
    }
    units(text).map(|unit| unit.character).collect()
}

/// Moves the replacements in [`decoded`] to the text itself. That of a number gets quotes.
pub(super) fn restored(text: &str, masked: AnonymizedText) -> AnonymizedText {
    if masked.entities.is_empty() {
        return AnonymizedText { text: text.to_owned(), ..masked };
    }
    if !is_json(text) {
        return masked;
    }
    let mut units = units(text).peekable();
    let mut entities = masked.entities;
    let mut in_decoded = 0;
    let mut in_text = 0;
    for entity in &mut entities {
        in_text += written(units.by_ref().take(entity.start - in_decoded));
        if units.peek().is_some_and(|unit| !unit.is_in_string) {
            entity.replacement = format!("\"{}\"", entity.replacement);
        }
        let length = written(units.by_ref().take(entity.end - entity.start));
        in_decoded = entity.end;
        entity.start = in_text;
        in_text += length;
        entity.end = in_text;
    }
    AnonymizedText::new(text, masked.classification, entities)
}

fn written(units: impl Iterator<Item = Unit>) -> usize {
    units.map(|unit| unit.written).sum()
}

fn is_json(text: &str) -> bool {
    text.trim_start().starts_with(['{', '[', '"'])
        && serde_json::from_str::<IgnoredAny>(text).is_ok()
}

fn units(json: &str) -> impl Iterator<Item = Unit> {
    let mut rest = json;
    let mut is_in_string = false;
    std::iter::from_fn(move || {
        let first = rest.chars().next()?;
        if first == '\\' {
            let (character, written) = unescaped(rest);
            rest = rest.get(written..).unwrap_or_default();
            return Some(Unit { character, written, is_in_string });
        }
        rest = &rest[first.len_utf8()..];
        is_in_string ^= first == '"';
        Some(Unit { character: first, written: 1, is_in_string })
    })
}

/// The character of the escape at the beginning of a text, and the length of that escape.
fn unescaped(text: &str) -> (char, usize) {
    let code = |at: usize| {
        let digits = text.get(at..at + 6)?.strip_prefix("\\u")?;
        u16::from_str_radix(digits, 16).ok()
    };
    if let Some(first) = code(0) {
        return match char::decode_utf16([first].into_iter().chain(code(6))).next() {
            Some(Ok(character)) => (character, 6 * character.len_utf16()),
            Some(Err(_)) | None => (char::REPLACEMENT_CHARACTER, 6),
        };
    }
    let character = match text.chars().nth(1) {
        Some('n') => '\n',
        Some('r') => '\r',
        Some('t') => '\t',
        Some('b') => '\u{8}',
        Some('f') => '\u{c}',
        other => other.unwrap_or('\\'),
    };
    (character, 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_escapes_of_json_are_resolved() {
        assert_eq!(decoded(r#"["\u00e9\ud83d\udc1d\n\"\\u0041"]"#), "[\"é🐝\n\"\\u0041\"]");
        assert_eq!(decoded(r#"["\ud83d\u0041"]"#), "[\"\u{fffd}A\"]");
        assert_eq!(decoded(r"C:\new\u0041"), r"C:\new\u0041");
    }
}
