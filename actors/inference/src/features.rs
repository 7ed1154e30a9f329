//! The features of the built-in model, as hashed ids. `deploy/models/features.py` computes the same ids.
//!
//! Short runs of characters and the edges of adjacent words show grammar, such as imperatives. Runs of signs show
//! form, such as a quotation.
//!
//! Concepts carry what the model learned in one language to others: each word piece has those that are nearest to it
//! in a multilingual encoder, and so have its translations. Pairs of nearby concepts also count in any order,
//! because languages order words differently.

use super::pieces;

/// Bits of an id. No feature has the id 0, which is padding.
pub(super) const BITS: u32 = 22;
/// Longest run of characters or of shapes.
const GRAM_MAX: usize = 5;
/// Largest distance between the pieces of a pair.
const REACH: usize = 5;
/// A piece has this many concepts of each of two families, the nearest first.
const NEAREST: usize = 3;
/// A concept also counts together with its place: one of this many parts of the text.
const PARTS: usize = 3;
/// Characters of the beginning of a word.
const BEGINNING: usize = 4;
/// Characters of the ending of a word.
const ENDING: usize = 2;
/// Size of the set that finds repeated ids. With fewer slots, more ids must search for a free one.
const SLOTS_PER_ID: usize = 4;

/// Initial states of the hashes of the kinds of features.
const GRAM: u32 = 1 << 24;
const CONCEPT: u32 = 2 << 24;
const PAIR: u32 = 3 << 24;
const PLACE: u32 = 4 << 24;
const ORDER: u32 = 5 << 24;
const PIECE: u32 = 6 << 24;
const WORD: u32 = 7 << 24;
const BEGINNINGS: u32 = 8 << 24;
const ENDINGS: u32 = 9 << 24;
const SHAPE: u32 = 10 << 24;

/// The concepts of each piece, as little-endian `u16`.
static CONCEPTS: &[u8] =
    include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/models/docrisk.concepts"));

/// The distinct features of a text in normal form, in any order.
pub(super) fn ids(normal: &str) -> Vec<i32> {
    // Pieces and runs that begin a word begin with a blank.
    let text = [" ", normal.trim(), " "].concat();
    let mut ids = Vec::with_capacity(text.len() * 2 * GRAM_MAX);
    let mut add = |hash: u32| ids.push((hash >> (32 - BITS)).max(1) as i32);
    runs(GRAM, &Vec::from_iter(text.chars()), &mut add);
    of_pieces(&pieces::split(&text[..text.len() - 1]), &mut add);
    of_tokens(&tokens(&text), &mut add);
    keep_distinct(&mut ids);
    ids
}

/// Ids are hashes and never 0, so a plain table is a set of them. Sorting them would take several times as long.
fn keep_distinct(ids: &mut Vec<i32>) {
    let mut seen = vec![0; (ids.len() * SLOTS_PER_ID).next_power_of_two()];
    let mask = seen.len() - 1;
    let mut kept = 0;
    for at in 0..ids.len() {
        let id = ids[at];
        let mut slot = id as usize & mask;
        while seen[slot] != 0 && seen[slot] != id {
            slot = (slot + 1) & mask;
        }
        // Without a branch, because the processor cannot predict which ids are new.
        ids[kept] = id;
        kept += usize::from(seen[slot] == 0);
        seen[slot] = id;
    }
    ids.truncate(kept);
}

fn runs(kind: u32, characters: &[char], add: &mut impl FnMut(u32)) {
    for at in 0..characters.len() {
        let mut hash = kind;
        for &c in characters[at..].iter().take(GRAM_MAX) {
            hash = mix(hash, c.into());
            add(hash);
        }
    }
}

fn of_pieces(pieces: &[usize], add: &mut impl FnMut(u32)) {
    pieces.array_windows().for_each(|&[a, b]| add(pair(PIECE, a as u32, b as u32)));
    let all: Vec<_> = pieces.iter().copied().map(concepts).collect();
    all.iter().flatten().for_each(|&concept| add(mix(CONCEPT, concept)));
    for family in [0, NEAREST] {
        all.array_windows().for_each(|[a, b]| add(pair(ORDER, a[family], b[family])));
        for (at, own) in all.iter().map(|own| own[family]).enumerate() {
            add(pair(PLACE, own, (at * PARTS / all.len()) as u32));
            for other in &all[at.saturating_sub(REACH)..at] {
                add(pair(PAIR, own.min(other[family]), own.max(other[family])));
            }
        }
    }
}

fn of_tokens(tokens: &[&str], add: &mut impl FnMut(u32)) {
    let beginning = |token: &str| digest(token.chars().take(BEGINNING));
    let ending = |token: &str| digest(token.chars().rev().take(ENDING));
    for &[a, b] in tokens.array_windows() {
        add(mix(WORD, digest(a.chars())));
        add(pair(BEGINNINGS, beginning(a), beginning(b)));
        add(pair(ENDINGS, ending(a), ending(b)));
    }
    let mut shapes = Vec::new();
    for shape in tokens.iter().filter_map(|token| token.chars().next()).map(shape) {
        if !shapes.ends_with(&[shape; 2]) {
            shapes.push(shape);
        }
    }
    runs(SHAPE, &shapes, add);
}

/// Words, single signs and single characters of East Asian scripts, between two blanks that mark the ends.
fn tokens(mut text: &str) -> Vec<&str> {
    let mut tokens = vec![" "];
    while let Some(first) = text.chars().next() {
        let word = text.find(|c| !matches!(c, '0'..='9' | 'a'..='z' | '\u{80}'..'\u{2e80}'));
        let (token, rest) = text.split_at(word.unwrap_or(text.len()).max(first.len_utf8()));
        tokens.extend((first != ' ').then_some(token));
        text = rest;
    }
    tokens.push(" ");
    tokens
}

/// All numbers have one shape, all words another, and each sign its own.
fn shape(first: char) -> char {
    match first {
        '0'..='9' => '0',
        'a'..='z' | '\u{80}'..'\u{2e80}' | '\u{3040}'.. => 'a',
        sign => sign,
    }
}

fn digest(characters: impl Iterator<Item = char>) -> u32 {
    characters.map(u32::from).fold(0, mix)
}

fn pair(kind: u32, a: u32, b: u32) -> u32 {
    mix(mix(kind, a), b)
}

pub(super) fn concepts(piece: usize) -> [u32; 2 * NEAREST] {
    let numbers = &CONCEPTS.as_chunks().0[piece * 2 * NEAREST..];
    std::array::from_fn(|at| u16::from_le_bytes(numbers[at]).into())
}

fn mix(state: u32, value: u32) -> u32 {
    let state = (state ^ value).wrapping_mul(0x9e37_79b1);
    state ^ (state >> 15)
}
