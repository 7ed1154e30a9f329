//! JSON Lines: each line that is not blank is a document.

use std::io::BufRead;

use serde_json::{Map, Value};

use crate::error::ReadError;
use crate::sink::{Document, Options, Sink};

type Fields = Map<String, Value>;

/// Whether the first line is a JSON object.
pub(crate) fn begins(head: &str) -> bool {
    head.trim_start().lines().next().is_some_and(|line| fields(line).is_some())
}

pub(crate) fn read(
    mut content: impl BufRead,
    head: &str,
    sink: &mut Sink<'_>,
) -> Result<(), ReadError> {
    let end = if head.contains('\r') && !head.contains('\n') { b'\r' } else { b'\n' };
    let mut guessed = None;
    let (mut bytes, mut number) = (Vec::new(), 0);
    while content.read_until(end, &mut bytes)? > 0 {
        number += 1;
        // Files that were joined have byte order marks inside, and DOS ends a file with a control character.
        let is_blank = |next: char| next.is_whitespace() || matches!(next, '\u{feff}' | '\u{1a}');
        let line = String::from_utf8_lossy(&bytes);
        let line = line.trim_matches(is_blank);
        if !line.is_empty() {
            if sink.is_empty() {
                guessed = guess(
                    head.split(char::from(end)).skip(number as usize).chain([line]),
                    sink.options,
                );
                guessed.iter().try_for_each(|name| {
                    sink.note(format!("the text is taken from the field {name:?}"))
                })?;
            }
            let mut document = Document { line: Some(number), ..Document::default() };
            let text = text(line, guessed.as_deref(), sink.options, &mut document);
            sink.row(text.map(|text| crate::content::Content::of("row", text)), document)?;
        }
        bytes.clear();
    }
    Ok(())
}

/// The field with the most words, unless the caller or one of the lines names the field with the text.
fn guess<'a>(lines: impl Iterator<Item = &'a str>, options: &Options) -> Option<String> {
    let mut sizes = std::collections::BTreeMap::<String, (usize, usize)>::new();
    for (name, value) in lines.filter_map(fields).flatten() {
        let (text, (words, bytes)) = (strings(value), sizes.entry(name).or_default());
        *words += text.split_whitespace().count();
        *bytes += text.len();
    }
    if !options.columns.is_empty()
        || options.text_column(&sizes.keys().collect::<Vec<_>>()).is_some()
    {
        return None;
    }
    sizes.retain(|name, (words, _)| *words > 0 && name != "id" && name != "label");
    sizes.into_iter().max_by_key(|(_, size)| *size).map(|(name, _)| name)
}

/// The text of a line. Its id, label and wanted fields go to `document`.
fn text(
    line: &str,
    guessed: Option<&str>,
    options: &Options,
    document: &mut Document,
) -> Result<String, ReadError> {
    let damaged = |error: serde_json::Error| {
        ReadError::damaged("JSON", error.to_string().replace(" at line 1 column", " at column"))
    };
    let value = parse(line).map_err(damaged)?;
    let Value::Object(mut fields) = value else { return Ok(strings(value)) };
    // Many data sets number their documents and classes.
    let plain = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    [document.id, document.label] =
        ["id", "label"].map(|name| fields.get(name).filter(|value| !value.is_null()).map(plain));
    let names: Vec<&str> = fields.keys().map(String::as_str).collect();
    for (name, at) in options.field_columns(&names) {
        document.fields.insert(name, fields[names[at]].clone());
    }
    let name = options.text_column(&names).map(|at| names[at]).or(guessed);
    let name = name.or(options.columns.first().map(String::as_str)).unwrap_or("text").to_owned();
    let text = fields.remove(&name).map(strings).filter(|text| !text.trim().is_empty());
    text.ok_or_else(|| ReadError::EmptyField(crate::error::shortened(name)))
}

fn fields(line: &str) -> Option<Fields> {
    if let Ok(Value::Object(fields)) = parse(line) { Some(fields) } else { None }
}

/// Also takes `NaN` and `Infinity`, which Python writes for missing numbers.
fn parse(line: &str) -> serde_json::Result<Value> {
    serde_json::from_str(line).or_else(|error| {
        let (mut finite, mut is_string) = (String::new(), false);
        for piece in line.split_inclusive('"') {
            if is_string {
                finite.push_str(piece);
            } else {
                finite.push_str(&piece.replace("NaN", "null").replace("Infinity", "0"));
            }
            let backslashes = piece.bytes().rev().skip(1).take_while(|&byte| byte == b'\\').count();
            is_string ^= backslashes % 2 == 0;
        }
        serde_json::from_str(&finite).map_err(|_| error)
    })
}

/// All strings in a value, one on each line: the messages of a chat are a list of objects.
fn strings(value: Value) -> String {
    let parts: Vec<String> = match value {
        Value::String(text) => return text,
        Value::Array(values) => values.into_iter().map(strings).collect(),
        Value::Object(fields) => fields.into_values().map(strings).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) => Vec::new(),
    };
    parts.join("\n")
}
