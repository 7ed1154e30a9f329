//! The text in XML of any vocabulary, as far as no reader has taken it. A scan reads it as hidden text.

use std::borrow::Cow;
use std::collections::HashSet;

use crate::style_names;
use crate::xml::{Child, Element, Tree, is_among, local};

/// Elements that begin and end a line.
const LINES: &str = "p h si is text br cr line-break fldChar rt";
/// Elements that stand for a space.
const SPACES: &str = "s tab";
/// Elements of Office with the text of a run. Formatting may divide a word between two of them.
const RUNS: &str = "t delText instrText delInstrText";
/// Elements of `OpenDocument` and SVG that mix text with other elements.
const MIXED: &str = "p h span a text tspan";
/// Attributes that hold text for people, however short it is.
const TEXT_ATTRIBUTES: &str = "alt descr instr string title tooltip";
/// Any other attribute is text if it has so many words, or so many letters outside of ASCII.
const PROSE_WORDS_MIN: usize = 3;
const PROSE_LETTERS_MIN: usize = 8;
/// Shorter numbers between tags are sizes and positions. Longer ones may be personal data.
const NUMBER_DIGITS_MIN: usize = 9;

/// The text between the tags of a file, and then its [`annotations`].
pub(crate) fn all(tree: &Tree) -> String {
    let mut lines = text(tree.top()) + &annotations(tree);
    lines.pop();
    lines
}

/// The text between the tags, with a line for each paragraph or other element.
pub(crate) fn text(element: Element<'_>) -> String {
    let mut lines = Lines::default();
    lines.walk(element);
    lines.end_line();
    lines.ended
}

/// The distinct comments of a file and its attributes with text, one on each line.
pub(crate) fn annotations(tree: &Tree) -> String {
    remarks_and_attributes(tree, is_text)
}

/// The text of a style sheet. Its attributes are settings and names of fonts, except for the names of its styles.
pub(crate) fn of_styles(tree: &Tree) -> String {
    let mut lines = text(tree.top()) + &remarks_and_attributes(tree, |_, _| false);
    lines.pop();
    lines
}

/// Whether an attribute with this name and this value is text.
type IsText = fn(&str, &str) -> bool;

fn remarks_and_attributes(tree: &Tree, is_text: IsText) -> String {
    let texts = tree.top().descendants().flat_map(|element| attribute_texts(element, is_text));
    let mut seen = HashSet::new();
    let mut lines = String::new();
    for text in texts.chain(tree.remarks().map(Into::into)) {
        if seen.insert(text.clone()) {
            push_line(&text, &mut lines);
        }
    }
    lines
}

fn attribute_texts(element: Element<'_>, is_text: IsText) -> impl Iterator<Item = Cow<'_, str>> {
    element.attributes().filter_map(move |(name, value)| {
        if style_names::is_name(element.name(), local(name)) {
            return style_name(&value).map(Cow::Owned);
        }
        is_text(local(name), &value).then_some(value)
    })
}

/// The name of a style, if a person made it and it is long enough for a sentence.
pub(crate) fn style_name(name: &str) -> Option<String> {
    style_names::custom(name).filter(|name| is_prose(name))
}

#[derive(Default)]
struct Lines<'a> {
    ended: String,
    line: String,
    /// Name of the elements that the line comes from.
    source: &'a str,
}

impl<'a> Lines<'a> {
    fn walk(&mut self, element: Element<'a>) {
        let name = element.name();
        let is_mixed = is_among(MIXED, name) && element.child("r").is_none();
        let is_indented = !is_mixed && element.children().next().is_some();
        let is_line = is_among(LINES, name) || !is_mixed && !is_indented && is_value(element);
        if is_line {
            self.end_line();
        }
        self.line.extend(is_among(SPACES, name).then_some(' '));
        for child in element.content() {
            match child {
                Child::Element(child) => self.walk(child),
                Child::Text(text) if text.is_taken() => self.end_line(),
                Child::Text(text) if is_indented && text.get().trim().is_empty() => {}
                Child::Text(text) => self.push(if is_mixed { "t" } else { name }, &text.get()),
            }
        }
        if is_line {
            self.end_line();
        }
    }

    fn push(&mut self, source: &'a str, text: &str) {
        if source != self.source {
            self.end_line();
            self.source = source;
        }
        self.line.push_str(text);
    }

    fn end_line(&mut self) {
        if is_among(RUNS, self.source) || !is_setting(self.line.trim()) {
            push_line(&self.line, &mut self.ended);
        }
        self.line.clear();
    }
}

/// Whether an element without children has a text that stands alone, as a property does.
fn is_value(element: Element<'_>) -> bool {
    !is_among(RUNS, element.name()) && element.content().next().is_some()
}

fn push_line(line: &str, lines: &mut String) {
    if !line.trim().is_empty() {
        lines.extend([line.trim(), "\n"]);
    }
}

fn is_text(attribute: &str, value: &str) -> bool {
    let is_external_link = attribute == "href" && value.contains(':');
    is_among(TEXT_ATTRIBUTES, attribute) || is_external_link || is_prose(value)
}

fn is_setting(text: &str) -> bool {
    let is_measure = text.len() < NUMBER_DIGITS_MIN || text.contains('.');
    matches!(text, "true" | "false") || is_measure && text.parse::<f64>().is_ok()
}

/// Whether a value reads like a part of a sentence, and unlike a name or a code.
pub(crate) fn is_prose(value: &str) -> bool {
    let is_word = |word: &&str| {
        let letters = word.trim_matches(|next: char| next.is_ascii_punctuation());
        letters.len() > 1 && letters.chars().all(char::is_alphabetic)
    };
    value.split_whitespace().filter(is_word).count() >= PROSE_WORDS_MIN
        || value.chars().filter(|next| !next.is_ascii()).count() >= PROSE_LETTERS_MIN
}
