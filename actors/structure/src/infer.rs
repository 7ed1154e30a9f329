//! Finds the blocks of plain text and Markdown.

use std::ops::Range;

use crate::wrapping::{WRAPPED_BYTES_MIN, divides_reference, ends_clause, is_wrapped};
use crate::{BLOCKS_MAX, Block, HEADING_BYTES_MAX, Kind, Label, begins_line};

/// The signs of Markdown are looked for in so many bytes.
const SNIFFED_BYTES: usize = 60_000;
/// Longest heading without a sign or a style, in characters.
const PLAIN_HEADING_CHARS_MAX: usize = 80;
const STOPS: [char; 9] = ['.', ',', ':', ';', '!', '?', '…', '。', '؟'];
/// Marks of notes, quotes and brackets may follow the end of a sentence.
const AFTER_STOP: &str = "\"'*†”’»)]⁰¹²³⁴⁵⁶⁷⁸⁹ ";

pub(crate) fn is_markdown(text: &str) -> bool {
    text[..text.floor_char_boundary(SNIFFED_BYTES)].lines().any(|line| {
        let is_bold = line.split("**").nth(1).is_some_and(|it| it.starts_with(char::is_alphabetic));
        is_bold || heading_level(line).is_some() || line.starts_with("```") || is_ruler(line)
    })
}

/// The blocks of the whole lines in a part of a text.
pub(crate) fn blocks(text: &str, part: Range<usize>, is_markdown: bool) -> Vec<Block> {
    let mut blocks: Vec<Block> = Vec::new();
    let mut next = part.start;
    let mut is_in_code = false;
    let mut is_adjacent = false;
    for whole in text[part].split_inclusive('\n') {
        let start = next;
        next += whole.len();
        let line = whole.trim_end_matches(['\n', '\r']);
        let is_fence =
            is_markdown && ["```", "~~~"].iter().any(|it| line.trim_start().starts_with(it));
        is_in_code ^= is_fence;
        let above = blocks.last_mut().filter(|_| is_adjacent);
        let kind = match line {
            _ if is_fence => None,
            _ if is_in_code => Some(Kind::Code),
            _ if is_markdown && (is_ruler(line) || is_rule(line)) => None,
            _ if is_markdown && let Some(kind) = signed_kind(line) => Some(kind),
            _ => plain_kind(line, above.as_ref().is_some_and(|above| above.kind == Kind::Row)),
        };
        is_adjacent = kind.is_some();
        let Some(kind) = kind else { continue };
        let end = start + if kind == Kind::Row { line.trim_end_matches(' ') } else { line }.len();
        match above.filter(|above| wraps(text, above, kind, &text[start..], is_markdown)) {
            Some(above) => above.bytes.end = end,
            None => blocks.push(Block::new(kind, start..end)),
        }
        if blocks.len() > BLOCKS_MAX {
            break;
        }
    }
    blocks
}

fn heading_level(line: &str) -> Option<u8> {
    let words = line.trim_start_matches('#');
    let level = line.len() - words.len();
    let has_words = words.starts_with(' ') && !words.trim().is_empty();
    ((1..=6).contains(&level) && has_words && line.len() <= HEADING_BYTES_MAX)
        .then_some(level as u8)
}

/// Whether a line divides the header of a table from its rows.
fn is_ruler(line: &str) -> bool {
    line.chars().all(|sign| "|:- ".contains(sign)) && line.contains('|') && line.contains("--")
}

fn is_rule(line: &str) -> bool {
    line.len() >= 3 && ['-', '*', '='].iter().any(|&sign| line.chars().all(|next| next == sign))
}

fn signed_kind(line: &str) -> Option<Kind> {
    match line.as_bytes().first()? {
        b'>' => Some(Kind::Quote),
        b'|' => Some(Kind::Row),
        _ => heading_level(line).map(Kind::Heading),
    }
}

/// `None` for a blank line.
fn plain_kind(line: &str, is_below_row: bool) -> Option<Kind> {
    if line.trim().is_empty() {
        return None;
    }
    let cells = || line.split('\t');
    if is_below_row && line.contains('\t') {
        return Some(Kind::Row);
    }
    Some(match Label::of(line).filter(|_| cells().nth(2).is_none()) {
        Some(label) => Kind::Item(label.depth),
        None if cells().filter(|cell| !cell.is_empty()).nth(1).is_some() => Kind::Row,
        None => Kind::Paragraph,
    })
}

/// Whether the first line of `rest` belongs to the block above it.
fn wraps(text: &str, above: &Block, kind: Kind, rest: &str, is_markdown: bool) -> bool {
    if kind == Kind::Code {
        return above.kind == Kind::Code;
    }
    let before = &text[above.bytes.clone()];
    let is_open = before.len() >= WRAPPED_BYTES_MIN && !before.ends_with(['.', ':', ';', '!', '?']);
    let last_line = before.rsplit('\n').next().unwrap_or(before);
    let is_reference = matches!(kind, Kind::Item(_)) && divides_reference(last_line, rest);
    (kind == Kind::Paragraph || is_reference)
        && matches!(above.kind, Kind::Paragraph | Kind::Item(_) | Kind::Quote)
        && (is_markdown
            || is_open && rest.trim_start().starts_with(char::is_lowercase)
            || is_wrapped(last_line, rest))
}

/// A text without styles has its headings as short lines without punctuation that lead to more.
pub(crate) fn find_headings(text: &str, blocks: &mut [Block]) {
    let is_short: Vec<bool> = blocks.iter().map(|block| is_short(text, block)).collect();
    let mut above = None;
    for at in 0..blocks.len().saturating_sub(1) {
        let kind = blocks[at].kind;
        let below = blocks[at + 1].kind;
        let is_listed = above.replace(kind) == Some(kind) && is_short[at - 1];
        if !is_short[at] || below == Kind::Margin {
            continue;
        }
        let (is_leading, depth) = if let Kind::Item(depth) = kind {
            let is_numbered =
                text[blocks[at].bytes.clone()].trim_start().starts_with(char::is_numeric);
            let leads = !matches!(below, Kind::Item(next) if next <= depth);
            (is_numbered && !is_listed && leads, depth)
        } else {
            (at == 0 || below != Kind::Paragraph || !is_short[at + 1], 0)
        };
        if is_leading {
            blocks[at].kind = Kind::Heading(if at == 0 { 1 } else { depth + 2 });
        }
    }
}

fn is_short(text: &str, block: &Block) -> bool {
    let own = &text[block.bytes.clone()];
    if !matches!(block.kind, Kind::Paragraph | Kind::Item(_))
        || own.len() > HEADING_BYTES_MAX
        || crate::label::is_caption(own)
    {
        return false;
    }
    let body = own[Label::of(own).map_or(0, |label| label.bytes)..].trim();
    let without_note = body.rsplit_once('[').filter(|(_, note)| note.len() <= "1234]".len());
    let words = without_note.map_or(body, |(words, _)| words);
    let words = words.trim_end_matches(|sign| AFTER_STOP.contains(sign));
    let after = &text[block.bytes.end..];
    (2..=PLAIN_HEADING_CHARS_MAX).contains(&words.chars().count())
        && words.starts_with(|first: char| first == '§' || first.is_alphabetic() && !first.is_lowercase())
        && !words.ends_with(STOPS)
        && !ends_clause(words)
        && !words.contains('\n')
        // After the title, a line with a colon is more often a caption or a field of a form.
        && (block.bytes.start == 0 || !words.contains(':'))
        && begins_line(text, block.bytes.start)
        && after.trim_start_matches([' ', '\t', '\r']).starts_with('\n')
}
