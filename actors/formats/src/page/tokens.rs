//! Counts tokens in the vocabulary `cl100k_base`. The count equals that of `bpe_openai`, unless hashes collide.
//!
//! The library splits a text into pieces with a regular expression and encodes each. For the HTML of a page that takes
//! longer than the extraction, so ASCII is split here, and the counts of pieces are cached.

use std::cell::RefCell;
use std::hash::{BuildHasher as _, RandomState};

use bpe_openai::cl100k_base;

use super::ranks::{PIECE_BYTES_MAX, RANKS};

const SET_BITS: u32 = 13;
/// Longest piece that is its own key. A longer one has a randomly keyed hash of 55 bits.
const EXACT_BYTES_MAX: usize = 6;

thread_local! {
    static CACHE: RefCell<Cache> =
        RefCell::new(Cache { sets: vec![[0; 4]; 1 << SET_BITS], hasher: RandomState::new() });
}

/// The number of tokens of a text.
#[must_use]
pub fn count_tokens(mut text: &str) -> u64 {
    CACHE.with_borrow_mut(|cache| {
        let mut count = 0;
        while !text.is_empty() {
            let by_library = || cl100k_base().split(text).next().map_or(text.len(), str::len);
            let (piece, rest) =
                text.split_at(ascii_piece(text.as_bytes()).unwrap_or_else(by_library));
            count += cache.count(piece.as_bytes());
            text = rest;
        }
        count
    })
}

/// Each entry is a key, and a count in the lowest byte. The newest entry of a set is the first.
struct Cache {
    sets: Vec<[u64; 4]>,
    hasher: RandomState,
}

impl Cache {
    fn count(&mut self, piece: &[u8]) -> u64 {
        let encode = || match piece.len() {
            ..=PIECE_BYTES_MAX => RANKS.count(piece) as u64,
            _ => cl100k_base().bpe.count(piece) as u64,
        };
        let key = match piece.len() {
            0..=1 => return 1,
            2..=EXACT_BYTES_MAX => piece.iter().fold(1, |key, &byte| key << 8 | u64::from(byte)),
            length if length > u8::MAX.into() => return encode(),
            _ => self.hasher.hash_one(piece) >> 8 | 1 << 55,
        };
        let set =
            &mut self.sets[(key.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - SET_BITS)) as usize];
        if let Some(entry) = set.iter().find(|&entry| entry >> 8 == key) {
            return entry & 0xff;
        }
        let count = encode();
        *set = [key << 8 | count, set[0], set[1], set[2]];
        count
    }
}

/// The length of the first piece. `None` if it depends on a character beyond ASCII, or may be a suffix such as `'s`.
fn ascii_piece(text: &[u8]) -> Option<usize> {
    let is_break = |byte: &u8| matches!(byte, b'\r' | b'\n');
    let is_space = |byte: &u8| matches!(byte, b'\t'..=b'\r' | b' ');
    let is_sign = |byte: &u8| byte.is_ascii() && !byte.is_ascii_alphanumeric() && !is_space(byte);
    let [first, second, ..] = text else { return None };
    if !first.is_ascii() || (*first == b'\'' && second.is_ascii_alphabetic()) {
        return None;
    }
    if first.is_ascii_digit() {
        return run(&text[..text.len().min(3)], 1, u8::is_ascii_digit);
    }
    if first.is_ascii_alphabetic() || (second.is_ascii_alphabetic() && !is_break(first)) {
        return run(text, 1, u8::is_ascii_alphabetic);
    }
    if is_sign(first) || (*first == b' ' && is_sign(second)) {
        return run(text, run(text, 1, is_sign)?, is_break);
    }
    let end = run(text, 1, is_space)?;
    Some(match text[..end].iter().rposition(is_break) {
        Some(last) => last + 1,
        None if end == 1 || end == text.len() => end,
        // The last space belongs to the next piece.
        None => end - 1,
    })
}

/// The end of the bytes of a class that begin at `from`. `None` if a character beyond ASCII follows them.
fn run(text: &[u8], from: usize, class: impl Fn(&u8) -> bool) -> Option<usize> {
    let end = from + text[from..].iter().take_while(|byte| class(byte)).count();
    text.get(end).is_none_or(u8::is_ascii).then_some(end)
}
