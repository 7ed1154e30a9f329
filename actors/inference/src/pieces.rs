//! The tokenizer of the built-in model: a greedy longest match of word pieces. It searches the sorted vocabulary
//! in place, because a trie or an automaton of it would cost each node tens of megabytes and a slower start.

use std::sync::LazyLock;

const LINES: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/models/docrisk.vocab"));

/// Pieces for one entry of the index.
const BLOCK: usize = 16;

static VOCABULARY: LazyLock<Vocabulary> = LazyLock::new(Vocabulary::read);

/// The pieces of a text, as positions in the vocabulary. Unknown characters have none.
pub(super) fn split(text: &str) -> Vec<usize> {
    with_starts(text).into_iter().map(|(_, piece)| piece).collect()
}

/// The first byte of each piece of a text, and its position in the vocabulary.
pub(super) fn with_starts(text: &str) -> Vec<(usize, usize)> {
    let vocabulary = &*VOCABULARY;
    let mut pieces = Vec::with_capacity(text.len() / 2);
    let mut start = 0;
    while start < text.len() {
        let found = vocabulary.longest(&text.as_bytes()[start..]);
        pieces.extend(found.map(|piece| (start, piece)));
        start += found.map_or(1, |at| vocabulary.pieces[at].length.into());
    }
    pieces
}

/// The pieces, and an index of them that is small enough for the processor's cache.
struct Vocabulary {
    /// Sorted by bytes.
    pieces: Vec<Piece>,
    /// The [`head`] of the first piece of each [`BLOCK`].
    blocks: Vec<u64>,
}

struct Piece {
    /// Its [`head`]. Numbers are much quicker to compare than slices.
    head: u64,
    /// Its first byte in [`LINES`].
    start: u32,
    /// Position of the longest other piece that it begins with, little-endian; beyond all pieces if there is none.
    prefix: [u8; 3],
    length: u8,
}

impl Piece {
    fn bytes(&self) -> &'static [u8] {
        &LINES.as_bytes()[self.start as usize..][..self.length.into()]
    }
}

impl Vocabulary {
    fn read() -> Vocabulary {
        let pieces = Vec::with_capacity(LINES.bytes().filter(|&byte| byte == b'\n').count());
        let mut vocabulary = Vocabulary { pieces, blocks: Vec::new() };
        for (at, line) in LINES.lines().map(str::as_bytes).enumerate() {
            let prefix = vocabulary.longest_among(at, line).map_or(u32::MAX, |at| at as u32);
            let [prefix @ .., _] = prefix.to_le_bytes();
            let start = (line.as_ptr().addr() - LINES.as_ptr().addr()) as u32;
            vocabulary.pieces.push(Piece {
                head: head(line),
                start,
                prefix,
                length: line.len() as u8,
            });
        }
        vocabulary.blocks =
            vocabulary.pieces.iter().step_by(BLOCK).map(|piece| piece.head).collect();
        vocabulary
    }

    /// Position of the longest piece that `text` begins with.
    fn longest(&self, text: &[u8]) -> Option<usize> {
        let head = head(text);
        let start = self.blocks.partition_point(|&other| other < head).saturating_sub(1) * BLOCK;
        // Unlike a binary search, counting waits for memory only once.
        let block = &self.pieces[start..self.pieces.len().min(start + BLOCK)];
        let before = start + block.iter().filter(|piece| piece.head < head).count();
        let alike = self.pieces[before..].iter().take_while(|piece| piece.head == head).count();
        let count =
            before + self.pieces[before..][..alike].partition_point(|piece| piece.bytes() <= text);
        self.longest_among(count, text)
    }

    /// The same, where the first `count` pieces are those that sort before `text` or equal it. A piece that fits is
    /// the last of them or a prefix of it.
    fn longest_among(&self, count: usize, text: &[u8]) -> Option<usize> {
        let head = head(text);
        let mut at = count.checked_sub(1)?;
        loop {
            let piece = self.pieces.get(at)?;
            let equal_bytes = (piece.head ^ head).leading_zeros() / u8::BITS;
            if equal_bytes >= piece.length.into()
                || piece.head == head && text.starts_with(piece.bytes())
            {
                return Some(at);
            }
            let [low, middle, high] = piece.prefix;
            at = u32::from_le_bytes([low, middle, high, 0]) as usize;
        }
    }
}

/// The first eight bytes, as a number that sorts like them.
fn head(bytes: &[u8]) -> u64 {
    let padded = || std::array::from_fn(|at| bytes.get(at).copied().unwrap_or(0));
    u64::from_be_bytes(bytes.first_chunk().copied().unwrap_or_else(padded))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parts of a text share the pieces of their words, and [`head`] pads with zeros.
    #[test]
    fn no_piece_has_a_blank_after_its_start_or_a_zero() {
        for piece in LINES.lines().map(str::as_bytes) {
            assert!(!piece[1..].contains(&b' ') && !piece.contains(&0), "{piece:?}");
        }
    }

    #[test]
    fn the_longest_piece_is_found_around_every_piece() {
        let pieces = &Vec::from_iter(LINES.lines().map(str::as_bytes));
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
