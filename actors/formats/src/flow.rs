//! Writes the lines, rows and raised characters of office documents as plain text, in the same way for all formats.

use std::ops::Range;

use structure::Kind;

use crate::lines::Lines;

/// The part with the paragraphs that have struck text, without the marks, which can split a sentence.
pub(crate) const UNMARKED: &str = "notation";
const PLAIN: &str = "0123456789+-−=()";
const RAISED: &str = "⁰¹²³⁴⁵⁶⁷⁸⁹⁺⁻⁻⁼⁽⁾";
const LOWERED: &str = "₀₁₂₃₄₅₆₇₈₉₊₋₋₌₍₎";
/// Raised letters that end an ordinal number, as in `2e` and `1o`. Any other single letter is an exponent.
const ORDINAL_ENDINGS: [&str; 3] = ["a", "e", "o"];

/// The height of characters on their line.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Position {
    #[default]
    Normal,
    Raised,
    Lowered,
}

impl Position {
    pub(crate) fn of_offset(offset: f64) -> Self {
        if offset > 0.0 {
            Self::Raised
        } else if offset < 0.0 {
            Self::Lowered
        } else {
            Self::Normal
        }
    }
}

/// Running text, such as a paragraph.
#[derive(Default)]
pub(crate) struct Flow {
    text: String,
    /// The last characters, if they are raised or lowered. They are converted together, since they may span runs.
    shifted: String,
    position: Position,
    /// The struck pieces of the text. The last one has no end yet while `is_struck` is set.
    struck: Vec<Range<usize>>,
    is_struck: bool,
    /// Lines that follow the paragraph, such as those of a text box that is anchored in it.
    pub(crate) after: Lines,
    pub(crate) kind: Kind,
}

impl Flow {
    pub(crate) fn push(&mut self, text: &str) {
        self.push_at(Position::Normal, false, text);
    }

    pub(crate) fn push_at(&mut self, position: Position, is_struck: bool, text: &str) {
        if position != self.position || is_struck != self.is_struck {
            let shifted = std::mem::take(&mut self.shifted);
            self.text.push_str(&written(self.position, shifted));
            self.position = position;
        }
        if is_struck != self.is_struck {
            let end = self.text.len();
            match self.struck.last_mut() {
                Some(open) if self.is_struck => open.end = end,
                _ => self.struck.push(end..end),
            }
            self.is_struck = is_struck;
        }
        let target = if position == Position::Normal { &mut self.text } else { &mut self.shifted };
        target.push_str(text);
    }

    pub(crate) fn is_blank(&self) -> bool {
        self.text.trim_start().is_empty() && self.shifted.trim_start().is_empty()
    }

    /// Appends the paragraph to `lines`, after the label that it has in a list. If it has struck text, returns
    /// its line without the marks, for a scan.
    pub(crate) fn end(mut self, label: &str, all: &mut Lines) -> Option<String> {
        self.push("");
        let lines = &mut String::new();
        if !label.trim().is_empty() {
            lines.extend([label.trim(), " "]);
        }
        let mut done = 0;
        for piece in &self.struck {
            lines.push_str(&self.text[done..piece.start]);
            self.text[piece.clone()]
                .split_inclusive('\n')
                .for_each(|line| push_struck(line, lines));
            done = piece.end;
        }
        lines.extend([&self.text[done..], "\n"]);
        all.push_block(self.kind, lines, None);
        all.append(self.after);
        (!self.struck.is_empty()).then(|| self.text + "\n")
    }
}

/// Appends struck text with marks inside of its outer spaces. As in HTML, mere punctuation gets none.
fn push_struck(text: &str, lines: &mut String) {
    if !text.contains(char::is_alphanumeric) {
        return lines.push_str(text);
    }
    let before = &text[..text.len() - text.trim_start().len()];
    lines.extend([before, "~~", text.trim(), "~~", &text[text.trim_end().len()..]]);
}

/// Whether `shown` is the raised or the lowered form of `plain`.
pub(crate) fn is_shifted(plain: char, shown: char) -> bool {
    let forms = PLAIN.chars().zip(RAISED.chars()).chain(PLAIN.chars().zip(LOWERED.chars()));
    forms.into_iter().any(|form| form == (plain, shown))
}

fn written(position: Position, text: String) -> String {
    let forms = if position == Position::Raised { RAISED } else { LOWERED };
    let shift = |next: char| match PLAIN.chars().position(|plain| plain == next) {
        Some(place) => forms.chars().nth(place),
        None => next.is_whitespace().then_some(next),
    };
    if let Some(shifted) = text.chars().map(shift).collect() {
        return shifted;
    }
    let word = text.trim_end();
    let is_letter = word.len() == 1 && word.contains(char::is_alphabetic);
    let is_exponent =
        word.contains(char::is_numeric) || is_letter && !ORDINAL_ENDINGS.contains(&word);
    if position == Position::Raised && is_exponent { format!("^{text}") } else { text }
}

/// Appends a row of a table as one line with tabs between its cells. A single cell is a frame around ordinary
/// paragraphs, so it keeps its lines.
pub(crate) fn push_row(cells: &[Lines], lines: &mut Lines) {
    if let [only] = cells {
        return lines.append(only.clone());
    }
    let flat = |cell: &Lines| {
        let pieces = cell.split(['\n', '\t']).map(str::trim).filter(|piece| !piece.is_empty());
        pieces.collect::<Vec<_>>().join(" ")
    };
    let row = cells.iter().map(flat).collect::<Vec<_>>().join("\t");
    if !row.trim().is_empty() {
        lines.push_block(Kind::Row, &(row + "\n"), None);
    }
}

/// The kind of a paragraph with an outline level, which counts from 0. Running text has none, or the level 9.
pub(crate) fn kind_of_outline(level: Option<usize>) -> Kind {
    level
        .filter(|&level| level < 9)
        .map_or(Kind::Paragraph, |level| Kind::Heading(level.min(5) as u8 + 1))
}

/// The mark of a footnote, both in the text and before the note. Brackets tell it from an exponent.
pub(crate) fn mark(label: &str) -> String {
    format!("[{label}]")
}

/// Removes the empty lines around a text.
pub(crate) fn trimmed(lines: &str) -> String {
    lines.trim_end().trim_start_matches('\n').to_owned()
}
