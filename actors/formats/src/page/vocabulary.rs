//! The vocabulary `cl100k_base`: its table, which `build.rs` computes, and its rule for splitting a text into pieces.

use std::sync::LazyLock;

use bpe::byte_pair_encoding::BytePairEncoding;
use regex_automata::meta::Regex;
use regex_automata::{Anchored, Input};

/// The alternatives for a piece, of which the first that matches counts.
const PIECES: [&str; 3] = [
    r"(?i:'s|'t|'re|'ve|'m|'ll|'d)|[^\r\n\p{L}\p{N}]?\p{L}+|\p{N}{1,3}| ?[^\s\p{L}\p{N}]+[\r\n]*|\s*[\r\n]+|\s+$",
    r"\s+\s",
    r"\s+",
];
/// The alternative that stands for `\s+(?!\S)`: its last character belongs to the next piece.
const LOOKS_AHEAD: usize = 1;

pub(super) static TABLE: LazyLock<BytePairEncoding> = LazyLock::new(|| {
    let table = include_bytes!(concat!(env!("OUT_DIR"), "/cl100k_base.table"));
    rmp_serde::from_slice(table).expect("the build script wrote a table")
});

static PIECE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new_many(&PIECES).expect("the patterns are valid"));

/// The length of the first piece of a text, in bytes.
pub(super) fn first_piece(text: &str) -> usize {
    match PIECE.find(Input::new(text).anchored(Anchored::Yes)) {
        Some(found) if found.pattern().as_usize() == LOOKS_AHEAD => {
            text.floor_char_boundary(found.end() - 1)
        }
        Some(found) => found.end(),
        None => text.len(),
    }
}
