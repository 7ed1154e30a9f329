//! The tokenizer of the built-in model: a greedy longest match of word pieces. It searches the sorted vocabulary
//! in place, because a trie or an automaton of it would cost each node tens of megabytes and a slower start.

use std::sync::LazyLock;

const LINES: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/models/docrisk.vocab"));

static VOCABULARY: LazyLock<Vocabulary> = LazyLock::new(Vocabulary::read);

/// The pieces of a text, as positions in the vocabulary. Unknown characters have none.
pub(super) fn split(text: &str) -> Vec<usize> {
    let vocabulary = &*VOCABULARY;
    let mut pieces = Vec::with_capacity(text.len() / 2);
    let mut rest = text.as_bytes();
    while !rest.is_empty() {
        let found = vocabulary.longest(rest);
        pieces.extend(found);
        rest = &rest[found.map_or(1, |at| vocabulary.pieces[at].len())..];
    }
    pieces
}

/// Three lists with an entry for each piece, and an index of them.
struct Vocabulary {
    /// For each pair of bytes, the number of pieces that sort before it. The last entry counts all.
    starts: Vec<u32>,
    /// Sorted by bytes.
    pieces: Vec<&'static [u8]>,
    /// The [`head`] of the piece. Numbers are much quicker to search than slices.
    heads: Vec<u64>,
    /// Position of the longest other piece that the piece begins with.
    prefixes: Vec<Option<u32>>,
}

impl Vocabulary {
    fn read() -> Vocabulary {
        let pieces: Vec<_> = LINES.lines().map(str::as_bytes).collect();
        let heads: Vec<_> = pieces.iter().copied().map(head).collect();
        let start = |pair| heads.partition_point(|&head| first_pair(head) < pair) as u32;
        let starts = (0..=1 << u16::BITS).map(start).collect();
        let prefixes = Vec::with_capacity(pieces.len());
        let mut vocabulary = Vocabulary { starts, pieces, heads, prefixes };
        for at in 0..vocabulary.pieces.len() {
            let prefix = vocabulary.longest_among(at, vocabulary.pieces[at]);
            vocabulary.prefixes.push(prefix.map(|prefix| prefix as u32));
        }
        vocabulary
    }

    /// Position of the longest piece that `text` begins with.
    fn longest(&self, text: &[u8]) -> Option<usize> {
        let head = head(text);
        let [start, end] = [0, 1].map(|next| self.starts[first_pair(head) + next] as usize);
        let before = start + self.heads[start..end].partition_point(|&other| other < head);
        let alike = self.heads[before..].iter().take_while(|&&other| other == head).count();
        let count = before + self.pieces[before..][..alike].partition_point(|&piece| piece <= text);
        self.longest_among(count, text)
    }

    /// The same, where the first `count` pieces are those that sort before `text` or equal it. A piece that fits is
    /// the last of them or a prefix of it.
    fn longest_among(&self, count: usize, text: &[u8]) -> Option<usize> {
        let mut at = count.checked_sub(1)?;
        while !text.starts_with(self.pieces[at]) {
            at = self.prefixes[at]? as usize;
        }
        Some(at)
    }
}

/// The first eight bytes, as a number that sorts like them.
fn head(bytes: &[u8]) -> u64 {
    let padded = || std::array::from_fn(|at| bytes.get(at).copied().unwrap_or(0));
    u64::from_be_bytes(bytes.first_chunk().copied().unwrap_or_else(padded))
}

fn first_pair(head: u64) -> usize {
    (head >> (u64::BITS - u16::BITS)) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_piece_is_found_around_every_piece() {
        let pieces = &VOCABULARY.pieces;
        let by_trying = |text: &[u8]| {
            (1..=text.len()).rev().find_map(|end| pieces.binary_search(&&text[..end]).ok())
        };
        for &piece in pieces {
            let shorter = &piece[..piece.len() - 1];
            let longer = [piece, b"s."].concat();
            for text in [shorter, piece, &longer] {
                assert_eq!(VOCABULARY.longest(text), by_trying(text), "{text:?}");
            }
        }
    }
}
