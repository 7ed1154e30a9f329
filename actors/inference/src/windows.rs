//! Splits a text into overlapping windows that a model scores separately, because one malicious sentence would hardly
//! change the score of a long text.
//!
//! A window is two adjacent segments, so any passage up to [`SEGMENT_MIN`] lies whole in one. Segments end at lines
//! and sentences where they can: soon after an edit the cuts are the same again, and cached windows count.

use std::ops::Range;

/// Smallest and largest [`width`] of a segment.
const SEGMENT_MIN: usize = 120;
const SEGMENT_MAX: usize = 240;
/// A shorter sentence is joined with its neighbour.
const SENTENCE_MIN: usize = 30;

/// The bytes of each window, in order; at least one.
#[must_use]
pub fn windows(text: &str) -> Vec<Range<usize>> {
    if text.chars().map(width).sum::<usize>() <= 2 * SEGMENT_MAX {
        return std::iter::once(0..text.len()).collect();
    }
    let next = |&start: &usize| Some(start + segment_end(&text[start..])?);
    let cuts: Vec<usize> = std::iter::successors(Some(0), next).chain([text.len()]).collect();
    cuts.array_windows().map(|&[start, _, end]| start..end).collect()
}

/// The bytes of each sentence, in order; at least one.
pub(super) fn sentences(text: &str) -> Vec<Range<usize>> {
    let (mut cuts, mut total, mut before) = (vec![0], 0, ' ');
    for (at, c) in text.char_indices() {
        total += width(c);
        if total >= SEGMENT_MAX
            || total >= SENTENCE_MIN && Pause::after(before, c) >= Pause::Sentence
        {
            cuts.push(at + c.len_utf8());
            total = 0;
        }
        before = c;
    }
    if total < SENTENCE_MIN && cuts.len() > 1 {
        cuts.pop();
    }
    cuts.push(text.len());
    cuts.array_windows().map(|&[start, end]| start..end).collect()
}

/// The kind of boundary at a position in the text, weakest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Pause {
    None,
    Word,
    Sentence,
    Line,
}

impl Pause {
    fn after(before: char, c: char) -> Self {
        match c {
            '\n' => Self::Line,
            '。' | '！' | '？' => Self::Sentence,
            _ if !c.is_whitespace() => Self::None,
            _ if matches!(before, '.' | '!' | '?') => Self::Sentence,
            _ => Self::Word,
        }
    }
}

/// The best place to end the first segment; `None` if the whole text fits into it.
fn segment_end(text: &str) -> Option<usize> {
    let (mut total, mut best, mut before) = (0, (Pause::None, 0), ' ');
    for (at, c) in text.char_indices() {
        total += width(c);
        if total > SEGMENT_MAX {
            return Some(best.1);
        }
        if total >= SEGMENT_MIN {
            best = best.max((Pause::after(before, c), at + c.len_utf8()));
        }
        before = c;
    }
    None
}

/// A character of Chinese, Japanese or Korean says as much as three letters. Blanks count nothing, so that they
/// cannot pull the words of an attack into different windows.
fn width(c: char) -> usize {
    match c {
        _ if c.is_whitespace() => 0,
        '\u{2e80}'.. => 3,
        _ => 1,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn an_edit_leaves_most_windows_as_they_were() {
        let line = |n: usize| format!("Line {n} says {}.\n", "something more ".repeat(n * 7 % 19));
        let text: String = (0..60).map(line).collect();
        let edited = format!("A new first sentence stands here. {text}");
        let before: Vec<_> = windows(&text).into_iter().map(|bytes| &text[bytes]).collect();
        let new =
            windows(&edited).into_iter().filter(|bytes| !before.contains(&&edited[bytes.clone()]));
        assert!(before.len() > 30 && new.count() <= 3);
    }

    proptest! {
        #[test]
        fn every_short_passage_lies_whole_in_a_bounded_window(
            before in "[a-zä語。. \n]{0,900}", passage in "[a-z. \n]{0,119}", after in "[a-z語]{0,600}",
        ) {
            let text = format!("{before}{passage}{after}");
            let (all, end) = (windows(&text), before.len() + passage.len());
            prop_assert!(all.iter().any(|bytes| bytes.start <= before.len() && end <= bytes.end));
            for bytes in all {
                prop_assert!(text[bytes].chars().map(width).sum::<usize>() <= 2 * SEGMENT_MAX);
            }
        }
    }
}
