//! The text in XML of any vocabulary, for a scan of the parts that no reader shows.

use std::collections::HashSet;

use crate::xml::{Child, Element, Tree, is_among, local};

/// Elements whose descendants make up one line, because formatting may divide a word.
const PARAGRAPHS: &str = "p h si is text";
/// Elements that separate words within a paragraph.
const SPACES: &str = "br cr line-break s tab";
/// Attributes that hold text for people, however short it is.
const TEXT_ATTRIBUTES: &str = "alt descr instr string title tooltip";
/// Any other attribute is text if it has so many words, or so many letters outside of ASCII.
const PROSE_WORDS_MIN: usize = 3;
const PROSE_LETTERS_MIN: usize = 8;
/// Shorter numbers between tags are sizes and positions. Longer ones may be personal data.
const NUMBER_DIGITS_MIN: usize = 9;

/// The text between the tags of a file, and then its [`annotations`].
pub(crate) fn all(tree: &Tree) -> String {
    text(tree.top()) + &annotations(tree)
}

/// The text between the tags, with a line for each paragraph or other element.
pub(crate) fn text(element: Element<'_>) -> String {
    let mut lines = String::new();
    push_lines(element, &mut lines);
    lines
}

/// The distinct comments of a file and its attributes with text, one on each line.
pub(crate) fn annotations(tree: &Tree) -> String {
    let attributes = tree.top().descendants().flat_map(Element::attributes);
    let texts = attributes
        .filter(|(name, value)| is_among(TEXT_ATTRIBUTES, local(name)) || is_prose(value));
    let mut seen = HashSet::new();
    let mut lines = String::new();
    for text in texts.map(|(_, value)| value).chain(tree.remarks().map(Into::into)) {
        if seen.insert(text.clone()) {
            push_line(&text, &mut lines);
        }
    }
    lines
}

fn push_lines(element: Element<'_>, lines: &mut String) {
    let mut line = String::new();
    if is_among(PARAGRAPHS, element.name()) {
        push_words(element, &mut line);
        return push_line(&line, lines);
    }
    for child in element.content() {
        match child {
            Child::Text(text) => line.push_str(&text),
            Child::Element(child) => push_lines(child, lines),
        }
    }
    if !is_setting(line.trim()) {
        push_line(&line, lines);
    }
}

fn push_words(element: Element<'_>, line: &mut String) {
    for child in element.content() {
        match child {
            Child::Text(text) => line.push_str(&text),
            Child::Element(child) => {
                let is_paragraph = is_among(PARAGRAPHS, child.name());
                line.extend((is_paragraph || is_among(SPACES, child.name())).then_some(' '));
                push_words(child, line);
                line.extend(is_paragraph.then_some(' '));
            }
        }
    }
}

fn push_line(line: &str, lines: &mut String) {
    if !line.trim().is_empty() {
        lines.extend([line.trim(), "\n"]);
    }
}

fn is_setting(text: &str) -> bool {
    let is_measure = text.len() < NUMBER_DIGITS_MIN || text.contains('.');
    matches!(text, "true" | "false") || is_measure && text.parse::<f64>().is_ok()
}

fn is_prose(value: &str) -> bool {
    let is_word = |word: &&str| {
        let letters = word.trim_matches(|next: char| next.is_ascii_punctuation());
        letters.len() > 1 && letters.chars().all(char::is_alphabetic)
    };
    value.split_whitespace().filter(is_word).count() >= PROSE_WORDS_MIN
        || value.chars().filter(|next| !next.is_ascii()).count() >= PROSE_LETTERS_MIN
}
