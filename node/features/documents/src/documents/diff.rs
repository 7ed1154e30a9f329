//! The redline that turns one text into another: lines first, then the words of changed lines. When the time is up,
//! the rest is replaced in larger pieces, which is still correct.

use std::ops::Range;
use std::time::{Duration, Instant};

use api::documents::{Replacement, TextRange};
use formats::diff::{DiffTag, steps};
use protocol::documents::Unit;

const TIME_LIMIT: Duration = Duration::from_secs(1);

/// Bytes of the old text, and the bytes of the new text that replace them.
pub(super) type Hunk = [Range<usize>; 2];

/// Neighbouring changes are joined if there are more than `changes_max`.
pub(super) fn diff(old: &str, new: &str, unit: Unit, changes_max: usize) -> Vec<Replacement> {
    let hunks = hunks(old, new, Instant::now() + TIME_LIMIT);
    let mut changes = Vec::new();
    let mut byte = 0;
    let mut end = 0;
    for joined in hunks.chunks(hunks.len().div_ceil(changes_max).max(1)) {
        let [from, to] =
            [0, 1].map(|side| joined[0][side].start..joined[joined.len() - 1][side].end);
        let start = end + unit.count(&old[byte..from.start]);
        byte = from.end;
        let old = old[from].to_owned();
        end = start + unit.count(&old);
        let range = TextRange { start, end };
        changes.push(Replacement { range, old, replacement: new[to].to_owned() });
    }
    changes
}

/// The words in which two texts differ.
pub(super) fn hunks(old: &str, new: &str, deadline: Instant) -> Vec<Hunk> {
    let texts = [old, new];
    let lines =
        refine(texts, [0..old.len(), 0..new.len()], |before, _| before.ends_with('\n'), deadline);
    lines.into_iter().flat_map(|lines| refine(texts, lines, is_word_end, deadline)).collect()
}

/// Whether a word ends between two texts. An amount such as `1,300.50` is one word.
fn is_word_end(before: &str, after: &str) -> bool {
    const SEPARATORS: [char; 2] = [',', '.'];
    let are_digits = |before: &str, after: &str| {
        before.ends_with(|sign: char| sign.is_ascii_digit())
            && after.starts_with(|sign: char| sign.is_ascii_digit())
    };
    let is_in_word =
        before.ends_with(char::is_alphanumeric) && after.starts_with(char::is_alphanumeric);
    !(is_in_word
        || before.strip_suffix(SEPARATORS).is_some_and(|before| are_digits(before, after))
        || after.strip_prefix(SEPARATORS).is_some_and(|after| are_digits(before, after)))
}

/// The parts of a hunk that differ, in pieces that end where `is_cut` says.
fn refine(
    texts: [&str; 2],
    hunk: Hunk,
    is_cut: fn(&str, &str) -> bool,
    deadline: Instant,
) -> Vec<Hunk> {
    if Instant::now() >= deadline {
        return vec![hunk];
    }
    let pieces = [0, 1].map(|side| pieces(&texts[side][hunk[side].clone()], is_cut));
    let mut ends = hunk.map(|range| range.start);
    let mut hunks = Vec::new();
    for step in steps(&pieces[0], &pieces[1], deadline) {
        let (tag, old, new) = step.as_tag_tuple();
        let hunk = [(0, old), (1, new)].map(|(side, range): (usize, _)| {
            let start = ends[side];
            ends[side] += range.map(|piece| pieces[side][piece].len()).sum::<usize>();
            start..ends[side]
        });
        hunks.extend((tag != DiffTag::Equal).then_some(hunk));
    }
    hunks
}

fn pieces(text: &str, is_cut: fn(&str, &str) -> bool) -> Vec<&str> {
    let places = text.char_indices().skip(1).map(|(at, _)| at);
    let cuts = places.filter(|&at| is_cut(&text[..at], &text[at..]));
    let mut start = 0;
    let all = cuts.chain([text.len()]).map(|end| &text[std::mem::replace(&mut start, end)..end]);
    all.filter(|piece| !piece.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    #[test]
    fn an_amount_changes_as_a_whole() {
        let changes = diff("Pay 100,000.50, now.", "Pay 50,000.50, now.", Unit::Char, 9);
        let words: Vec<_> = changes.iter().map(|it| (&*it.old, &*it.replacement)).collect();
        assert_eq!(words, [("100,000.50", "50,000.50")]);
    }

    #[test]
    fn a_diff_gives_the_new_text_with_any_number_of_changes() {
        let mut random = StdRng::seed_from_u64(1);
        for round in 0..1_000 {
            let [old, new]: [String; 2] = [round % 30, round % 23].map(|length| {
                (0..length)
                    .map(|_| ["a", "ö", " ", "😀", "\r\n"][random.random_range(0..5)])
                    .collect()
            });
            let (changes, mut text) =
                (diff(&old, &new, Unit::Char, round % 7 + 1), old.chars().collect::<Vec<_>>());
            assert!(changes.len() <= round % 7 + 1);
            for Replacement { range, old, replacement } in changes.iter().rev() {
                let replaced = text.splice(range.start..range.end, replacement.chars());
                assert_eq!(replaced.collect::<String>(), *old);
            }
            assert_eq!(String::from_iter(text), new);
        }
    }
}
