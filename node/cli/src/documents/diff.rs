//! `skep documents diff`: changes with their old and new words, between the words around them.

use std::ops::Range;

use client::Client;
use client::documents::Replacement;
use serde::Serialize;

use super::printable;
use crate::failure::Failure;
use crate::output::Output;

/// Most characters that are shown on each side of a change.
const SURROUNDING_CHARS: usize = 30;

/// A change in its place. Offsets count the characters of the old text.
#[derive(Debug, Serialize)]
pub(super) struct Placed<'a> {
    start: usize,
    end: usize,
    /// The new words.
    text: &'a str,
    old: &'a str,
    before: String,
    after: String,
}

pub(super) async fn run(
    client: &Client,
    id: &str,
    from: Option<u64>,
    to: Option<u64>,
    ignores_renumbering: bool,
    output: Output,
) -> Result<(), Failure> {
    // Both requests must mean the same versions, also if the document changes between them.
    let to = match to {
        Some(to) => to,
        None => client.document_head(id).await?.version,
    };
    let from = from.unwrap_or_else(|| to.saturating_sub(1).max(1));
    let diff = if ignores_renumbering {
        client.document_diff_ignoring_renumbering(id, Some(from), Some(to)).await?
    } else {
        client.document_diff(id, Some(from), Some(to)).await?
    };
    let old = client.document(id, Some(from)).await?.body.text.unwrap_or_default();
    Ok(print(&placed(&old, &diff.body.changes), output)?)
}

pub(super) fn print(changes: &[Placed<'_>], output: Output) -> std::io::Result<()> {
    if output.is_json() {
        return changes.iter().try_for_each(|change| output.json(change));
    }
    let row = |it: &Placed<'_>| vec![it.start.to_string(), it.end.to_string(), it.marked()];
    output.table(&["START", "END", "CHANGE"], changes.iter().map(row).collect())
}

/// Puts changes, which are in the order of the text, into their surroundings. Those end at the next change and at the
/// end of the line, so that they are the same in both versions.
pub(super) fn placed<'a>(old: &'a str, changes: &'a [Replacement]) -> Vec<Placed<'a>> {
    let places = in_bytes(old, changes);
    let mut all = Vec::new();
    for (number, (change, place)) in changes.iter().zip(&places).enumerate() {
        let earlier = places[..number].last().map_or(0, |earlier| earlier.end);
        let later = places.get(number + 1).map_or(old.len(), |later| later.start);
        all.push(Placed {
            start: change.range.start,
            end: change.range.end,
            text: &change.replacement,
            old: &old[place.clone()],
            before: words_before(&old[earlier..place.start]),
            after: words_after(&old[place.end..later]),
        });
    }
    all
}

/// The places of the changes in bytes, found in one pass.
fn in_bytes(text: &str, changes: &[Replacement]) -> Vec<Range<usize>> {
    let mut rest = text.chars();
    let mut passed = 0;
    let mut byte_of = |character: usize| {
        rest.by_ref().take(character.saturating_sub(passed)).for_each(drop);
        passed = passed.max(character);
        text.len() - rest.as_str().len()
    };
    changes.iter().map(|change| byte_of(change.range.start)..byte_of(change.range.end)).collect()
}

fn words_before(text: &str) -> String {
    surrounding(text.chars().rev()).chars().rev().collect()
}

fn words_after(text: &str) -> String {
    surrounding(text.chars())
}

/// The signs up to the end of the line. A longer line is cut at a space, if it has one, and gets an ellipsis.
fn surrounding(signs: impl Iterator<Item = char>) -> String {
    let mut line = signs.take_while(|sign| !matches!(sign, '\n' | '\r'));
    let mut shown: String = line.by_ref().take(SURROUNDING_CHARS).collect();
    if let Some(next) = line.next() {
        let space = shown.rfind(' ').filter(|&at| at > 0 && next != ' ');
        shown.truncate(space.unwrap_or(shown.len()));
        shown.push('…');
    }
    shown
}

impl Placed<'_> {
    /// The change on one line, with the marks of `git diff --word-diff`.
    fn marked(&self) -> String {
        let part = |open: &str, words: &str, close: &str| match words {
            "" => String::new(),
            _ => format!("{open}{}{close}", words.replace("\r\n", "↵").replace('\n', "↵")),
        };
        let old = part("[-", self.old, "-]");
        let new = part("{+", self.text, "+}");
        printable(&format!("{}{old}{new}{}", self.before, self.after))
    }
}

#[cfg(test)]
mod tests {
    use client::documents::TextRange;

    use super::*;

    #[track_caller]
    fn check(old: &str, changes: &[(Range<usize>, &str)], wanted: &[&str]) {
        let change = |(range, new): &(Range<usize>, &str)| Replacement {
            range: TextRange { start: range.start, end: range.end },
            old: String::new(),
            replacement: (*new).to_owned(),
        };
        let changes: Vec<_> = changes.iter().map(change).collect();
        let marked: Vec<_> = placed(old, &changes).iter().map(Placed::marked).collect();
        assert_eq!(marked, wanted);
    }

    #[test]
    fn surroundings_end_at_the_line_and_at_the_next_change() {
        check(
            "😀 Terms\nPay 30 € in 5 days.\nEnd",
            &[(12..14, "60"), (20..22, "")],
            &["Pay [-30-]{+60+} € in ", " € in [-5 -]days."],
        );
    }

    #[test]
    fn long_surroundings_are_cut_between_words() {
        let side = "alpha bravo charlie delta echo foxtrot golf";
        check(
            &format!("{side} X {side}"),
            &[(44..45, "Y")],
            &["…delta echo foxtrot golf [-X-]{+Y+} alpha bravo charlie delta…"],
        );
    }

    #[test]
    fn a_change_cannot_control_the_terminal() {
        check(
            "a\u{1B}[2Jb",
            &[(6..6, "\u{9B}\u{202E}\n")],
            &["a\u{FFFD}[2Jb{+\u{FFFD}\u{FFFD}↵+}"],
        );
    }
}
