//! Finds ordinary paragraphs that read like a table or a note. A redline has only text, so it can make neither.

use structure::Label;

use crate::docx::trace::{Kind, Token, Trace};

pub(super) const NOTE: &str = "a new table or note is written as ordinary text";

/// Whether `new` has a typed table or note more than `old`.
pub(super) fn has_more(old: &Trace, new: &Trace) -> bool {
    let [old, new] = [old, new].map(paragraphs);
    tables(&new) > tables(&old) || notes(&new) > notes(&old)
}

/// The typed text of each line. That of a row is empty.
fn paragraphs(trace: &Trace) -> Vec<String> {
    let is_typed = |it: &&Token| !it.is_in_row && matches!(it.kind, Kind::Text | Kind::Whole);
    let lines = trace.tokens.split(|token| matches!(token.kind, Kind::ParagraphEnd | Kind::RowEnd));
    lines.map(|line| line.iter().filter(is_typed).map(|token| &*token.text).collect()).collect()
}

/// A tab that indents a line or follows its number makes no column, and neither does one in a single line.
fn tables(lines: &[String]) -> usize {
    let is_row =
        |line: &str| line[Label::of(line).map_or(0, |it| it.bytes)..].trim().contains('\t');
    lines.chunk_by(|one, next| is_row(one) && is_row(next)).filter(|rows| rows.len() > 1).count()
}

fn notes(lines: &[String]) -> usize {
    let marks = lines.iter().filter_map(|line| line.strip_prefix('[')?.split_once("] "));
    let is_numeral = |sign: char| sign.is_ascii_digit() || "ivx".contains(sign);
    marks.filter(|(mark, _)| mark.chars().all(is_numeral)).count()
}
