//! The tokenizer of the built-in model: a greedy longest match of word pieces. It searches the sorted vocabulary
//! in place, because a trie or an automaton of it would cost each node tens of megabytes and a slower start.

use std::sync::LazyLock;

const VOCABULARY: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/models/docrisk.vocab"));

/// Sorted by bytes.
static PIECES: LazyLock<Vec<&[u8]>> =
    LazyLock::new(|| VOCABULARY.lines().map(str::as_bytes).collect());

/// The pieces of a text, as positions in the vocabulary. Unknown characters have none.
pub(super) fn split(text: &str) -> Vec<usize> {
    let mut pieces = Vec::new();
    let mut rest = text.as_bytes();
    while !rest.is_empty() {
        let found = longest(rest);
        pieces.extend(found);
        rest = &rest[found.map_or(1, |at| PIECES[at].len())..];
    }
    pieces
}

/// Position of the longest piece that `text` begins with.
fn longest(mut text: &[u8]) -> Option<usize> {
    let mut pieces = &PIECES[..];
    loop {
        let at = pieces.partition_point(|piece| *piece <= text).checked_sub(1)?;
        let common = pieces[at].iter().zip(text).take_while(|(a, b)| a == b).count();
        if common == pieces[at].len() {
            return Some(at);
        }
        // A piece that fits sorts before this one, and is a prefix of it too.
        (pieces, text) = (&pieces[..at], &text[..common]);
    }
}
