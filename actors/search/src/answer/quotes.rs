//! Divides a passage into the parts that an answer may quote: sentences, headings, rows of tables and lines of code.
//!
//! [`crate::passages::sentences`] decides where passages are cut, so a change there rebuilds all indexes. It knows no
//! markup, and a citation needs more care.

use std::ops::Range;

use structure::is_wrapped;

use super::Source;
use super::question::is_in;
use crate::outline::{Cursor, is_row};
use crate::passages::{ends_with_line, is_abbreviation};

const STOPS: [char; 8] = ['.', '!', '?', '。', '！', '？', '؟', '।'];
/// Signs after a full stop that still belong to its sentence.
const CLOSERS: [char; 11] = ['"', '”', '’', '»', ')', '*', '_', '」', '』', '）', '\''];
/// Abbreviations that seldom end a sentence, beyond those that passages know.
const ABBREVIATIONS: &str = "al approx c ca cf Figs Gen incl Jr Mt no pp Rev Sr v Vol \
    Abs bzw Chr d evtl ggf Mio Mrd Nr sog u vgl z";
/// After these German words, a short number with a full stop is an ordinal: "am 3. Mai".
const BEFORE_ORDINALS: &str =
    "ab am bis das dem den der des die frühen im seit späten und vom zum zur";
/// The beginnings of the lines of an HTML table in a Markdown file.
const TABLE_TAGS: [&str; 7] = ["<tr>", "<tr ", "<td>", "<td ", "<th>", "<th ", "</tr>"];

/// The kinds of quotes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    Sentence,
    Heading,
    Row,
    Code,
}

/// A part of a passage, without the mark of its list or heading.
#[derive(Clone, Debug)]
pub(super) struct Quote {
    pub(super) bytes: Range<usize>,
    pub(super) form: Form,
}

/// The quotes of a source, in order.
pub(super) fn quotes(source: &Source<'_>) -> Vec<Quote> {
    let mut found = Vec::new();
    for block in blocks(source) {
        if block.form != Form::Sentence {
            found.push(block);
            continue;
        }
        let mut start = block.bytes.start;
        while start < block.bytes.end {
            let rest = &source.text[start..block.bytes.end];
            let (sentence, after) = rest.split_at(sentence_bytes(rest));
            found.push(Quote { bytes: start..start + sentence.len(), form: Form::Sentence });
            start = block.bytes.end - after.trim_start().len();
        }
    }
    found
}

/// The lines of a source. Only the wrapped lines of a paragraph are joined.
fn blocks(source: &Source<'_>) -> Vec<Quote> {
    let text = source.text;
    let mut cursor = Cursor::within(text, source.outline.clone());
    let mut blocks: Vec<Quote> = Vec::new();
    let mut previous = "";
    let mut next = 0;
    while let Some(whole) = text[next..].split_inclusive('\n').next() {
        let is_code = cursor.at(next).is_code();
        let line = whole.trim();
        if !is_code && TABLE_TAGS.iter().any(|tag| line.starts_with(tag)) {
            let start = next + whole.len() - whole.trim_start().len();
            let row = html_row_bytes(&text[start..]).map(|bytes| start..start + bytes);
            previous = "";
            // Without the rest of its row, which another passage has, only the sentences of a cell can answer.
            if row.is_some() || !line.contains(STOPS) {
                next = row.as_ref().map_or(next + whole.len(), |row| row.end);
                blocks.extend(row.map(|bytes| Quote { bytes, form: Form::Row }));
                continue;
            }
        }
        let content = without_mark(line);
        let end = next + whole.trim_end().len();
        let is_continuation = is_wrapped(previous, &text[next..]);
        next += whole.len();
        let form = if is_code { Form::Code } else { form(line) };
        let is_plain = form == Form::Sentence && content == line && !is_numbered(line);
        let goes_on = !previous.is_empty()
            && !line.is_empty()
            && (is_continuation || !ends_with_line(previous.trim(), line));
        match blocks.last_mut() {
            Some(last) if is_plain && goes_on => last.bytes.end = end,
            _ if !content.contains(char::is_alphanumeric) => {
                previous = "";
                continue;
            }
            _ => blocks.push(Quote { bytes: end - content.len()..end, form }),
        }
        previous = if form == Form::Sentence { whole } else { "" };
    }
    blocks
}

/// The length of the row of an HTML table with which a text begins, if the text has all of it.
fn html_row_bytes(text: &str) -> Option<usize> {
    let cells = text.strip_prefix("<tr")?;
    // The end tag of a row is optional.
    let mut tags = cells.match_indices('<').map(|(at, _)| &cells[at..]);
    let end = tags.find(|it| ["</tr>", "<tr", "</table"].iter().any(|tag| it.starts_with(tag)))?;
    Some(text[..text.len() - end.trim_start_matches("</tr>").len()].trim_end().len())
}

fn form(line: &str) -> Form {
    // A long line with a tab is more often a numbered paragraph than a row.
    if line.starts_with('|') || is_row(line) && !line.ends_with('.') {
        Form::Row
    } else if line.starts_with('#') && without_mark(line) != line {
        Form::Heading
    } else {
        Form::Sentence
    }
}

/// Whether a line begins an item of a numbered list.
fn is_numbered(line: &str) -> bool {
    let rest = line.trim_start_matches(|sign: char| sign.is_ascii_digit());
    (1..=2).contains(&(line.len() - rest.len()))
        && (rest.starts_with(". ") || rest.starts_with(") "))
}

/// A line without the mark of a heading, a quotation or an item of a list.
fn without_mark(line: &str) -> &str {
    let Some((mark, rest)) = line.split_once(' ') else { return line };
    let is_mark = is_in("- * + • >", mark) || mark.bytes().all(|sign| sign == b'#');
    if is_mark { rest.trim_start() } else { line }
}

/// The length of the first sentence of a paragraph.
fn sentence_bytes(text: &str) -> usize {
    for (at, stop) in text.match_indices(STOPS) {
        let after = text[at + stop.len()..].trim_start_matches(CLOSERS);
        let end = text.len() - after.len();
        let is_apart = !stop.is_ascii() || after.starts_with(char::is_whitespace);
        // In "the ? operator", the sign is a word.
        if stop != "."
            && text[..at].ends_with(' ')
            && after.trim_start().starts_with(char::is_lowercase)
        {
            continue;
        }
        if is_apart && (stop != "." || is_full_stop(&text[..at])) && !is_in_markup(text, end) {
            return end;
        }
    }
    text.len()
}

/// Whether a dot after this beginning of a sentence ends it.
fn is_full_stop(before: &str) -> bool {
    let mut words = before.rsplit([' ', '\n', '(']);
    let last = words.next().unwrap_or_default();
    let is_count = (1..=2).contains(&last.len()) && last.bytes().all(|sign| sign.is_ascii_digit());
    let previous = words.next().unwrap_or_default();
    let is_ordinal = is_count && is_in(BEFORE_ORDINALS, &previous.to_lowercase());
    // "30 d" and "1,000 pp" are amounts with a unit.
    let is_short = is_in(ABBREVIATIONS, last) && !previous.ends_with(char::is_numeric);
    before.contains(char::is_alphabetic) && !is_ordinal && !is_short && !is_abbreviation(before)
}

/// Whether a position lies within bold text, code or brackets that are closed later.
fn is_in_markup(text: &str, at: usize) -> bool {
    let (before, after) = text.split_at(at);
    let is_between = |mark| before.matches(mark).count() % 2 == 1 && after.contains(mark);
    let is_within = |[open, close]: [char; 2]| {
        before.rfind(open) > before.rfind(close)
            && after.find(close).is_some_and(|end| !after[..end].contains(open))
    };
    ["**", "`"].into_iter().any(is_between) || [['(', ')'], ['[', ']']].into_iter().any(is_within)
}
