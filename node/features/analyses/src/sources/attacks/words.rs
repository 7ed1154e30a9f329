//! Sets of words and searches for phrases, which the grammars share.

use std::collections::HashSet;
use std::sync::OnceLock;

/// A constant set of words.
pub(super) struct Words {
    spaced: &'static str,
    set: OnceLock<HashSet<&'static str>>,
}

impl Words {
    pub(super) const fn new(spaced: &'static str) -> Self {
        Self { spaced, set: OnceLock::new() }
    }

    pub(super) fn has(&self, word: &str) -> bool {
        word.len() > 1 && self.set.get_or_init(|| self.spaced.split(' ').collect()).contains(word)
    }
}

/// The runs of ASCII letters and underscores.
pub(super) fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_ascii_alphabetic() && c != '_').filter(|word| !word.is_empty())
}

pub(super) fn has_any(text: &str, phrases: &[&str]) -> bool {
    phrases.iter().any(|phrase| text.contains(phrase))
}

/// The text on both sides of a phrase.
pub(super) struct Around<'a> {
    pub(super) before: &'a str,
    pub(super) after: &'a str,
}

/// Whether the phrase occurs with surroundings that fit.
pub(super) fn occurs(text: &str, phrase: &str, fits: impl Fn(Around<'_>) -> bool) -> bool {
    let around = |at| Around { before: &text[..at], after: &text[at + phrase.len()..] };
    // `contains` is vectorised, and most texts end there.
    text.contains(phrase) && text.match_indices(phrase).any(|(at, _)| fits(around(at)))
}

/// The start of a text, in whole characters.
pub(super) fn head(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}
