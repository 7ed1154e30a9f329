//! The terms of a document: hashes of its words and of pairs of adjacent words, in any case.

use std::ops::Range;

/// The hash of a word or of two words.
pub(super) type Term = u64;

/// A document and its terms.
pub(super) struct Terms<'t> {
    pub(super) text: &'t str,
    /// The words in order, each with its bytes in the text.
    pub(super) words: Vec<(Term, Range<u32>)>,
    /// Words and pairs, sorted and each once.
    pub(super) distinct: Vec<Term>,
}

impl<'t> Terms<'t> {
    /// Of a text with more than `words_max` words, the middle is left out.
    pub(super) fn of(text: &'t str, words_max: usize) -> Self {
        let mut words = words(text);
        if words.len() > words_max {
            words.drain(words_max / 2..words.len() - words_max / 2);
        }
        words.shrink_to_fit();
        let pairs = words.array_windows().map(|[first, second]| pair(first.0, second.0));
        let mut distinct: Vec<_> = words.iter().map(|word| word.0).chain(pairs).collect();
        distinct.sort_unstable();
        distinct.dedup();
        Self { text, words, distinct }
    }

    /// The distinct terms, each with the weight 1.
    pub(super) fn weighted(&self) -> Vec<(Term, f32)> {
        self.distinct.iter().map(|&term| (term, 1.0)).collect()
    }
}

/// Runs of letters and digits. Each emoji is a word, and so is each character of Chinese and Japanese, which have no
/// spaces.
fn words(text: &str) -> Vec<(Term, Range<u32>)> {
    let mut words: Vec<(Term, Range<u32>)> = Vec::new();
    let mut continues = false;
    for (at, c) in text.char_indices() {
        let alone = matches!(c, '\u{2600}'..='\u{27bf}' | '\u{3040}'..='\u{9fff}' | '\u{1f300}'..);
        if !alone && !c.is_alphanumeric() {
            continues = false;
            continue;
        }
        let end = (at + c.len_utf8()) as u32;
        let extended = |hash| c.to_lowercase().fold(hash, |hash, c| mix(hash ^ u64::from(c)));
        match words.last_mut().filter(|_| continues && !alone) {
            Some((hash, bytes)) => (*hash, bytes.end) = (extended(*hash), end),
            None => words.push((extended(0), at as u32..end)),
        }
        continues = !alone;
    }
    words
}

pub(super) fn pair(first: Term, second: Term) -> Term {
    mix(first.rotate_left(1) ^ second)
}

/// A hash of a number that is the same in every build.
pub(super) fn mix(bits: u64) -> u64 {
    let product = u128::from(bits ^ 0x2d35_8dcc_aa6c_78a5) * 0x8bb8_4b93_962e_acc9;
    (product >> 64) as u64 ^ product as u64
}
