//! Counts tokens in the vocabulary `cl100k_base`. The count equals that of tiktoken, unless hashes collide.
//!
//! Tiktoken splits a text into pieces with a regular expression and encodes each. For the HTML of a page that takes
//! longer than the extraction, so ASCII is split here, and the counts of pieces are cached.

use std::cell::RefCell;
use std::hash::{BuildHasher as _, RandomState};

use super::ranks::{PIECE_BYTES_MAX, RANKS, hash};
use super::vocabulary::{TABLE, first_piece};

const SET_BITS: u32 = 13;
/// Longest piece that is its own key. A longer one has a randomly keyed hash of 55 bits.
const EXACT_BYTES_MAX: usize = 6;

thread_local! {
    static CACHE: RefCell<Cache> =
        RefCell::new(Cache { sets: vec![[0; 4]; 1 << SET_BITS], seed: RandomState::new().hash_one(0) });
}

/// The number of tokens of a text.
#[must_use]
pub fn count_tokens(mut text: &str) -> u64 {
    CACHE.with_borrow_mut(|cache| {
        let mut count = 0;
        while !text.is_empty() {
            let length = ascii_piece(text.as_bytes()).unwrap_or_else(|| first_piece(text));
            count += cache.count(text.as_bytes(), length);
            text = &text[length..];
        }
        count
    })
}

/// Each entry is a key, and a count in the lowest byte. The newest entry of a set is the first.
struct Cache {
    sets: Vec<[u64; 4]>,
    seed: u64,
}

impl Cache {
    /// The count of the piece at the start of a text.
    fn count(&mut self, text: &[u8], length: usize) -> u64 {
        let piece = &text[..length];
        let encode = || match piece.len() {
            ..=PIECE_BYTES_MAX => RANKS.count(piece) as u64,
            _ => TABLE.count(piece) as u64,
        };
        let key = match text.first_chunk() {
            Some(&word) if length <= EXACT_BYTES_MAX => {
                let end = 1 << (8 * length);
                u64::from_le_bytes(word) & (end - 1) | end
            }
            _ if length > u8::MAX.into() => return encode(),
            _ => hash(piece, self.seed) >> 8 | 1 << 55,
        };
        let set =
            &mut self.sets[(key.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - SET_BITS)) as usize];
        // Without an early exit, which the processor would often predict wrongly.
        let found =
            set.iter().fold(0, |found, &entry| found | (entry * u64::from(entry >> 8 == key)));
        if found != 0 {
            return found & 0xff;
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
        return letters(text);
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

/// Like [`run`] for the letters after the first byte, eight at a time.
fn letters(text: &[u8]) -> Option<usize> {
    const EACH: u64 = u64::MAX / 0xff;
    let mut end = 1;
    while let Some(&word) = text[end..].first_chunk() {
        let word = u64::from_le_bytes(word);
        let lower = word & (EACH * 0x7f) | (EACH * 0x20);
        // The highest bit of each byte says whether it is at least `bound`.
        let from = |bound: u8| lower + EACH * u64::from(0x80 - bound);
        let others = (word | !from(b'a') | from(b'z' + 1)) & (EACH * 0x80);
        if others != 0 {
            end += others.trailing_zeros() as usize / 8;
            return text[end].is_ascii().then_some(end);
        }
        end += 8;
    }
    run(text, end, u8::is_ascii_alphabetic)
}

/// The end of the bytes of a class that begin at `from`. `None` if a character beyond ASCII follows them.
fn run(text: &[u8], from: usize, class: impl Fn(&u8) -> bool) -> Option<usize> {
    let end = from + text[from..].iter().take_while(|byte| class(byte)).count();
    text.get(end).is_none_or(u8::is_ascii).then_some(end)
}
