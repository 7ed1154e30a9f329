//! Counts tokens in the vocabulary `cl100k_base`. Invariant: the count equals that of `bpe_openai`.
//!
//! The library splits a text into pieces with a regular expression and encodes each. For the HTML of a page that takes
//! longer than the extraction, so ASCII is split here, and the counts of short pieces are cached.

use std::cell::RefCell;

use bpe_openai::cl100k_base;

const CACHE_BITS: u32 = 16;
/// Longest piece that fits into an entry of the cache, beside a marker of its length and its count.
const CACHED_BYTES_MAX: usize = 14;

thread_local! {
    static CACHE: RefCell<Vec<u128>> = RefCell::new(vec![0; 1 << CACHE_BITS]);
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
            count += count_piece(piece.as_bytes(), cache);
            text = rest;
        }
        count
    })
}

fn count_piece(piece: &[u8], cache: &mut [u128]) -> u64 {
    let encode = || cl100k_base().bpe.count(piece) as u64;
    if piece.len() > CACHED_BYTES_MAX {
        return encode();
    }
    let key = piece.iter().fold(1, |key: u128, &byte| key << 8 | u128::from(byte));
    let hash = (key as u64 ^ (key >> 61) as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let entry = &mut cache[(hash >> (64 - CACHE_BITS)) as usize];
    if *entry >> 8 != key {
        *entry = key << 8 | u128::from(encode());
    }
    u64::from(*entry as u8)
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
