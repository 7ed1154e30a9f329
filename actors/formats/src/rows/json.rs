//! JSON Lines, in which each line is a document, and JSON, in which each element of an array is one.

use std::io::{BufRead, Read as _};

use super::choice::{self, Layout};
use super::node::{Node, ROW_BYTES_MAX, row_too_large};
use super::record::{self, Record, Records, SAMPLE_BYTES};
use crate::content::Content;
use crate::error::ReadError;
use crate::sink::{Options, Sink};

/// Whether the first line is a JSON object.
pub(crate) fn begins_lines(head: &str) -> bool {
    head.trim_start().lines().next().is_some_and(is_object)
}

/// Whether the text consists of objects or of an array of objects. A long head may end within one.
pub(crate) fn begins(head: &str) -> bool {
    let mut objects = 0;
    for value in Values::new(head.as_bytes()) {
        match value {
            Ok(json) if is_object(&json) => objects += 1,
            Err(_) if head.len() > SAMPLE_BYTES / 2 => break,
            Ok(_) | Err(_) => return false,
        }
    }
    objects > 0
}

/// Whether the text is one array whose elements are spread over lines.
pub(crate) fn begins_formatted_array(head: &str) -> bool {
    let Some((first, _)) = head.trim_start().split_once('\n') else { return false };
    matches!(first.trim_end(), "[" | "[{")
        || first.starts_with('[') && Node::parse(first).is_err() && begins(head)
}

/// The strings of a plain text, or of its lines, that are JSON with escapes, as hidden text.
pub(crate) fn decoded(text: &str) -> Content {
    let options = Options { with_hidden: true, ..Options::default() };
    let mut content = Content::default();
    let mut add = |node| content.append(choice::content(node, Layout::Json, None, &options));
    match Node::with_escapes(text) {
        Some(node) => add(node),
        None => text.lines().filter_map(Node::with_escapes).for_each(add),
    }
    content.into_hidden()
}

fn is_object(json: &str) -> bool {
    matches!(Node::parse(json), Ok(Node::Fields(_)))
}

pub(crate) fn read_lines(
    mut content: impl BufRead,
    head: &str,
    sink: &mut Sink<'_>,
) -> Result<(), ReadError> {
    let end = if head.contains('\r') && !head.contains('\n') { b'\r' } else { b'\n' };
    let mut bytes = Vec::new();
    let mut number = 0;
    let mut next = || loop {
        bytes.clear();
        number += 1;
        match content.by_ref().take(ROW_BYTES_MAX as u64 + 1).read_until(end, &mut bytes)? {
            0 => return Ok(None),
            length if length > ROW_BYTES_MAX => return Err(row_too_large()),
            _ => {}
        }
        let line = String::from_utf8_lossy(&bytes);
        let line = line.trim_matches(is_blank);
        if !line.is_empty() {
            return Ok(Some(Record { line: Some(number), ..record(line) }));
        }
    };
    record::read(std::iter::from_fn(|| next().transpose()).fuse(), Layout::Json, sink)
}

pub(crate) fn read(
    content: impl BufRead,
    head: &str,
    sink: &mut Sink<'_>,
) -> Result<(), ReadError> {
    if begins_lines(head) && head.trim().lines().nth(1).is_some() {
        return read_lines(content, head, sink);
    }
    if !head.trim_start().starts_with(['[', '{']) {
        return as_text(String::new(), content, sink);
    }
    let mut values = Values::new(content);
    let first = values.next();
    if let Some(Ok(object)) = &first
        && head.trim_start().starts_with('{')
    {
        match Node::parse(object) {
            Err(_) => return as_text(object.clone(), values.content, sink),
            Ok(node) if matches!(values.peek(), Ok(None)) => return whole(node, object, sink),
            Ok(_) => {}
        }
    }
    let rows = first.into_iter().chain(values).map(|json| Ok(record(&json?)));
    record::read(rows, Layout::Json, sink)
}

/// Reads a file that is one object.
fn whole(node: Node, json: &str, sink: &mut Sink<'_>) -> Result<(), ReadError> {
    let mut records = Records::new(Layout::Json, sink.options);
    records.guess([&node].into_iter(), sink)?;
    let content = records.content(node, sink.options);
    records.check_columns()?;
    if content.has_text(sink.options.with_hidden) || !sink.options.columns.is_empty() {
        sink.whole(content)
    } else {
        sink.whole(Content::of("body", json.to_owned()))
    }
}

/// Reads a file that only resembles JSON, such as settings with comments.
fn as_text(mut text: String, rest: impl BufRead, sink: &mut Sink<'_>) -> Result<(), ReadError> {
    let mut bytes = Vec::new();
    if rest.take(ROW_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)? > ROW_BYTES_MAX {
        return Err(row_too_large());
    }
    text.push_str(&String::from_utf8_lossy(&bytes));
    let has_codes = text.contains("\\u");
    let mut content = Content::of("body", text);
    if has_codes {
        content.leave_out("characters that are written as codes", "the JSON is damaged");
    }
    sink.note("read as text, because it is not a JSON object or array".to_owned())?;
    sink.whole(content)
}

fn record(json: &str) -> Record {
    Record::new(Node::parse(json).map_err(|error| {
        ReadError::damaged("JSON", error.to_string().replace(" at line 1 column", " at column"))
    }))
}

/// Files that were joined have byte order marks inside, and DOS ends a file with a control character.
fn is_blank(next: char) -> bool {
    next.is_whitespace() || matches!(next, '\u{feff}' | '\u{1a}')
}

/// Cuts JSON into its outermost values and the elements of its outermost arrays, without parsing them.
struct Values<R> {
    content: R,
    is_in_array: bool,
}

impl<R: BufRead> Values<R> {
    fn new(content: R) -> Self {
        Self { content, is_in_array: false }
    }

    /// Skips to the next value and returns its first byte.
    fn peek(&mut self) -> Result<Option<u8>, ReadError> {
        while let Some(&byte) = self.content.fill_buf()?.first() {
            match byte {
                b'[' if !self.is_in_array => self.is_in_array = true,
                b']' if self.is_in_array => self.is_in_array = false,
                b',' | b' ' | b'\t' | b'\r' | b'\n' | 0x1a => {}
                _ => return Ok(Some(byte)),
            }
            self.content.consume(1);
        }
        if self.is_in_array { Err(breaks_off()) } else { Ok(None) }
    }

    fn value(&mut self) -> Result<Option<String>, ReadError> {
        if self.peek()?.is_none() {
            return Ok(None);
        }
        let mut bytes = Vec::new();
        let mut nesting = Nesting::default();
        loop {
            let piece = self.content.fill_buf()?;
            if piece.is_empty() {
                return Err(breaks_off());
            }
            let end = piece.iter().enumerate().find_map(|(at, &byte)| nesting.end(at, byte));
            let length = end.unwrap_or(piece.len());
            if bytes.len() + length > ROW_BYTES_MAX {
                return Err(row_too_large());
            }
            bytes.extend_from_slice(&piece[..length]);
            self.content.consume(length);
            if end.is_some() {
                return Ok(Some(String::from_utf8_lossy(&bytes).into_owned()));
            }
        }
    }
}

impl<R: BufRead> Iterator for Values<R> {
    type Item = Result<String, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.value().transpose()
    }
}

fn breaks_off() -> ReadError {
    ReadError::damaged("JSON", "it breaks off")
}

/// The place of the next byte in a value.
#[derive(Default)]
struct Nesting {
    has_begun: bool,
    depth: usize,
    is_string: bool,
    is_escaped: bool,
}

impl Nesting {
    /// Takes the byte at a position, and returns the position after the value if it has ended.
    fn end(&mut self, at: usize, byte: u8) -> Option<usize> {
        let has_begun = std::mem::replace(&mut self.has_begun, true);
        match byte {
            _ if self.is_escaped => self.is_escaped = false,
            b'\\' if self.is_string => self.is_escaped = true,
            b'"' => {
                self.is_string ^= true;
                return (!self.is_string && self.depth == 0).then_some(at + 1);
            }
            _ if self.is_string => {}
            b',' | b']' | b'\n' if self.depth == 0 && has_begun => return Some(at),
            b'[' | b'{' => self.depth += 1,
            b']' | b'}' => {
                self.depth = self.depth.saturating_sub(1);
                return (self.depth == 0).then_some(at + 1);
            }
            _ => {}
        }
        None
    }
}
