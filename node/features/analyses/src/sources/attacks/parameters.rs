//! Splits forms, JSON and messages into the inputs that a client has chosen.

use serde::de::IgnoredAny;

const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];

/// A part of a query or a form, still encoded.
pub(super) struct Parameter<'a> {
    pub(super) name: &'a str,
    pub(super) value: &'a str,
}

pub(super) fn is_url(text: &str) -> bool {
    ["http://", "https://", "/"].iter().any(|start| text.starts_with(start)) && !text.contains(' ')
}

pub(super) fn is_form(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') && name(text).is_some()
}

/// Splits only before `name=`, so that `&&` and entities stay inside their value.
pub(super) fn of_form(mut rest: &str) -> Vec<Parameter<'_>> {
    let mut parameters = Vec::new();
    while !rest.is_empty() {
        let mut ends = rest.match_indices('&').map(|(at, _)| at);
        let end = ends.find(|at| name(&rest[at + 1..]).is_some()).unwrap_or(rest.len());
        let part = &rest[..end];
        parameters.push(match name(part) {
            Some(name) => Parameter { name, value: &part[name.len() + 1..] },
            None => Parameter { name: "", value: part },
        });
        rest = rest.get(end + 1..).unwrap_or_default();
    }
    parameters
}

fn name(text: &str) -> Option<&str> {
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && !"_-.[]$%".contains(c))?;
    let name = &text[..end];
    // Brackets are the only usual escapes in a name; others belong to an attack that includes the `=`.
    let is_plain = || name.split('%').skip(1).all(|escape| escape.starts_with('5'));
    // A handler of an event is an attack only together with its value.
    (text[end..].starts_with('=') && name != "onerror" && is_plain()).then_some(name)
}

/// The keys and strings of an object or an array. A parsed tree would lose the values of repeated keys.
pub(super) fn of_json(mut rest: &str) -> Option<Vec<String>> {
    if !rest.trim_start().starts_with(['{', '[']) {
        return None;
    }
    serde_json::from_str::<IgnoredAny>(rest).ok()?;
    let mut strings = Vec::new();
    while let Some(at) = rest.find('"') {
        let mut stream = serde_json::Deserializer::from_str(&rest[at..]).into_iter();
        strings.push(stream.next()?.ok()?);
        rest = &rest[at + stream.byte_offset()..];
    }
    Some(strings)
}

/// The requests that a message quotes: paths after a method, and paths with a query.
pub(super) fn targets_in(message: &str) -> impl Iterator<Item = &str> {
    let mut previous = "";
    message.split([' ', '"']).filter(|word| !word.is_empty()).filter(move |word| {
        let before = std::mem::replace(&mut previous, word);
        word.starts_with('/') && (METHODS.contains(&before) || word.contains('?'))
    })
}
