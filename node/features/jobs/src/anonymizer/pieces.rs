//! Cuts a text into the pieces that a tagger reads. Invariant: every byte is in a piece, and no cut hides a name.

use std::ops::Range;

/// Largest piece. It holds an inference slot for about half a second.
pub(super) const PIECE_BYTES_MAX: usize = 1_200;
/// Bytes that two pieces share if no sentence ends between them. A name up to this length lies in one of them.
const OVERLAP_BYTES: usize = 120;
/// Longest word whose full stop may belong to a name, as in `J.`, `Mrs.` or `Prof.`.
const ABBREVIATION_MAX: usize = 4;

/// The bytes of each piece, in order.
pub(super) fn cut(text: &str) -> Vec<Range<usize>> {
    let mut pieces = Vec::new();
    let mut start = 0;
    while text.len() - start > PIECE_BYTES_MAX {
        let most = &text[start..boundary(text, start + PIECE_BYTES_MAX)];
        if let Some(end) = last_sentence_end(most) {
            pieces.push(start..start + end);
            start += end;
        } else {
            let end = between_words(most, most.len());
            pieces.push(start..start + end);
            start += between_words(most, boundary(most, end - OVERLAP_BYTES));
        }
    }
    pieces.push(start..text.len());
    pieces
}

/// The position after the last sentence or paragraph that ends in the second half of a text.
fn last_sentence_end(text: &str) -> Option<usize> {
    let late = text.char_indices().rev().take_while(|&(at, _)| at >= text.len() / 2);
    let mut blanks = late.filter(|(_, character)| character.is_whitespace());
    let (at, blank) = blanks.find(|&(at, blank)| {
        let before = text[..at].strip_suffix('\r').unwrap_or(&text[..at]);
        (blank == '\n' && before.ends_with('\n')) || ends_sentence(before)
    })?;
    Some(at + blank.len_utf8())
}

fn ends_sentence(text: &str) -> bool {
    let Some(before) = text.strip_suffix('.') else { return text.ends_with(['!', '?']) };
    let word = before.rsplit(|character: char| !character.is_alphabetic()).next().unwrap_or("");
    !word.starts_with(char::is_uppercase) || word.chars().count() > ABBREVIATION_MAX
}

/// The position after the last white space shortly before `at`, or `at` itself.
fn between_words(text: &str, at: usize) -> usize {
    let mut near = text[..at].char_indices().rev().take_while(|&(i, _)| at - i <= OVERLAP_BYTES);
    let blank = near.find(|(_, character)| character.is_whitespace());
    blank.map_or(at, |(i, blank)| i + blank.len_utf8())
}

/// The last start of a character at or before a byte.
fn boundary(text: &str, at: usize) -> usize {
    (0..=at).rev().find(|&at| text.is_char_boundary(at)).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pieces(text: &str) -> Vec<&str> {
        cut(text).into_iter().map(|bytes| &text[bytes]).collect()
    }

    #[test]
    fn a_text_is_cut_after_a_sentence_and_not_after_an_initial() {
        let first = "The shop is open. ".repeat(65);
        let second = "Ask Dr. J. Smith about the keys of the shop.";
        assert_eq!(pieces(&format!("{first}{second}")), [&first, second]);
    }

    #[test]
    fn a_name_lies_whole_in_a_piece_wherever_a_text_without_sentences_has_it() {
        for words in 300..700 {
            let text = format!("{}Ada King Lovelace {}", "ö ".repeat(words), "and ".repeat(400));
            assert!(pieces(&text).iter().any(|piece| piece.contains("Ada King Lovelace")));
        }
    }

    #[test]
    fn pieces_are_bounded_and_cover_any_text() {
        for unit in ["語", "x", " ", "\n", "a.", "é. ", "word\r\n\r\n", "😀 "] {
            let text = format!("a{}", unit.repeat(5_000));
            let mut covered = 0;
            for piece in cut(&text) {
                assert!(piece.start <= covered && piece.len() <= PIECE_BYTES_MAX, "{unit:?}");
                covered = piece.end;
            }
            assert_eq!(covered, text.len());
        }
    }
}
