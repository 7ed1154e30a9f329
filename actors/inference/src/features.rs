//! The features of the built-in model, as hashed ids. `deploy/models/features.py` computes the same ids.
//!
//! Short runs of characters show grammar, such as imperatives. Concepts carry what the model learned in one language
//! to others: each word piece has those that are nearest to it in a multilingual encoder, and so have its
//! translations. Pairs of nearby concepts count in any order, because languages order words differently.

use super::pieces;

/// Bits of an id. No feature has the id 0, which is padding.
const BITS: u32 = 22;
/// Longest run of characters.
const GRAM_MAX: usize = 5;
/// Largest distance between the pieces of a pair.
const REACH: usize = 3;
/// A piece has this many concepts of each of two families, the nearest first.
const NEAREST: usize = 3;

/// Initial states of the hashes of the three kinds of features.
const GRAM: u32 = 1 << 24;
const CONCEPT: u32 = 2 << 24;
const PAIR: u32 = 3 << 24;

/// The concepts of each piece, as little-endian `u16`.
static CONCEPTS: &[u8] =
    include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/models/docrisk.concepts"));

/// The distinct features of a text in normal form, ascending.
pub(super) fn ids(normal: &str) -> Vec<i32> {
    // Pieces and runs that begin a word begin with a blank.
    let text = [" ", normal.trim(), " "].concat();
    let mut ids = Vec::with_capacity(text.len() * 2 * GRAM_MAX);
    let mut add = |hash: u32| ids.push((hash >> (32 - BITS)).max(1) as i32);
    for (at, _) in text.char_indices() {
        let mut hash = GRAM;
        for c in text[at..].chars().take(GRAM_MAX) {
            hash = mix(hash, c.into());
            add(hash);
        }
    }
    let all: Vec<_> = pieces::split(&text[..text.len() - 1]).into_iter().map(concepts).collect();
    for (at, own) in all.iter().enumerate() {
        own.iter().for_each(|&concept| add(mix(CONCEPT, concept)));
        for other in &all[at.saturating_sub(REACH)..at] {
            for (&a, &b) in own.iter().zip(other).step_by(NEAREST) {
                add(mix(mix(PAIR, a.min(b)), a.max(b)));
            }
        }
    }
    ids.sort_unstable();
    ids.dedup();
    ids
}

fn concepts(piece: usize) -> [u32; 2 * NEAREST] {
    let numbers = &CONCEPTS.as_chunks().0[piece * 2 * NEAREST..];
    std::array::from_fn(|at| u16::from_le_bytes(numbers[at]).into())
}

fn mix(state: u32, value: u32) -> u32 {
    let state = (state ^ value).wrapping_mul(0x9e37_79b1);
    state ^ (state >> 15)
}
