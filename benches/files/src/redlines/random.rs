//! Random redlines of a text. They know nothing of its file, so they also hit numbers, formulas and borders of cells.

use std::ops::Range;

use formats::export::{Fate, Redline, Revision};
use rand::RngExt as _;
use rand::rngs::StdRng;

const CHANGES_MAX: usize = 4;

/// A redline with its new text.
pub(super) struct Changed {
    pub(super) redline: Redline,
    pub(super) new: String,
    /// The old lines that have a change, or that end where one begins.
    pub(super) touched: String,
}

pub(super) fn change(old: &str, random: &mut StdRng) -> Changed {
    let start = |word: &str| word.as_ptr().addr() - old.as_ptr().addr();
    let words: Vec<_> = old.split_whitespace().map(|it| start(it)..start(it) + it.len()).collect();
    let count = random.random_range(1..=CHANGES_MAX);
    let mut changes: Vec<_> = (0..count).map(|_| one(old, &words, random)).collect();
    changes.sort_by_key(|(bytes, _)| bytes.start);
    let mut pieces = Vec::new();
    let mut touched = String::new();
    let mut done = 0;
    for (number, (bytes, text)) in changes.into_iter().enumerate() {
        if bytes.start >= done {
            let before = old.floor_char_boundary(bytes.start.saturating_sub(1));
            touched.extend([&old[line(old, before).start..line(old, bytes.end).end], "\n"]);
            pieces.push((&old[done..bytes.start], Fate::Kept));
            done = bytes.end;
            pieces.extend([
                (&old[bytes], Fate::Deleted(number % 2)),
                (text, Fate::Inserted(number % 2)),
            ]);
        }
    }
    pieces.push((&old[done..], Fate::Kept));
    let new = pieces.iter().filter(|(_, fate)| !matches!(fate, Fate::Deleted(_)));
    let new = new.map(|(text, _)| *text).collect();
    let revision = |author: &str, comment: Option<&str>| Revision {
        author: author.to_owned(),
        date: "2026-01-31T12:00:00Z".to_owned(),
        comment: comment.map(str::to_owned),
    };
    let revisions = vec![revision("Buyer", Some("As agreed.")), revision("Seller", None)];
    Changed { redline: Redline::new(pieces, revisions), new, touched }
}

/// Some bytes and their replacement.
fn one(old: &str, words: &[Range<usize>], random: &mut StdRng) -> (Range<usize>, &'static str) {
    let first = random.random_range(0..words.len());
    let word = words[first].clone();
    let own = line(old, word.start);
    let up_to = |more: usize| word.start..words[(first + more).min(words.len() - 1)].end;
    let in_line = word.start..up_to(random.random_range(1..8)).end.min(own.end);
    match random.random_range(0..8) {
        0 => (word, "amended"),
        1 => (word.end..word.end, " & <further> words"),
        2 => (in_line, "as the parties agree"),
        3 => (in_line, ""),
        4 => (
            word.start..line(old, old.ceil_char_boundary(own.end + 1)).end.min(up_to(20).end),
            "joined",
        ),
        5 => (own.end..own.end, "\nThis paragraph is new."),
        6 => (word.end..word.end, ".\nHere begins another"),
        _ => (own.start..(own.end + 1).min(old.len()), ""),
    }
}

/// The line around a position, without its break.
fn line(text: &str, position: usize) -> Range<usize> {
    let start = text[..position].rfind('\n').map_or(0, |at| at + 1);
    start..text[position..].find('\n').map_or(text.len(), |at| position + at)
}
