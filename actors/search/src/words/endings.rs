//! Remembers for all threads how English words become their stems. A slot holds a whole word with its rule, so it needs
//! no lock, and never gives the rule of another word.

use std::sync::atomic::{AtomicU64, Ordering};

use super::{STOP_WORDS, computed_stem};

/// The slots take 1 MiB once they are used.
const SLOT_BITS: u32 = 17;
const LETTER_BITS: u32 = 5;
const RULE_BITS: u32 = 4;
const LETTERS_MAX: usize = ((u64::BITS - RULE_BITS) / LETTER_BITS) as usize;
/// The number of letters that a word loses, and the ending that it gets.
const RULES: [(usize, &str); 13] = [
    (0, ""),
    (1, ""),
    (2, ""),
    (3, ""),
    (4, ""),
    (5, ""),
    (6, ""),
    (7, ""),
    (8, ""),
    (1, "i"),
    (4, "i"),
    (1, "e"),
    (3, "e"),
];
const STOP_WORD: usize = RULES.len();
const NO_RULE: usize = STOP_WORD + 1;

static SLOTS: [AtomicU64; 1 << SLOT_BITS] = [const { AtomicU64::new(0) }; 1 << SLOT_BITS];

/// The two parts of the stem of a folded word; a stop word has empty ones. `None` if no slot can hold the word.
pub(super) fn stem(word: &str) -> Option<[&str; 2]> {
    if !(1..=LETTERS_MAX).contains(&word.len()) {
        return None;
    }
    let letters = word.bytes().try_fold(0, |letters: u64, next| {
        next.is_ascii_lowercase().then(|| letters << LETTER_BITS | u64::from(next - b'a' + 1))
    })?;
    let hash = letters.wrapping_mul(0x9E37_79B9_7F4A_7C15);
    let slot = &SLOTS[(hash >> (u64::BITS - SLOT_BITS)) as usize];
    let mut known = slot.load(Ordering::Relaxed);
    if known >> RULE_BITS != letters {
        known = letters << RULE_BITS | rule_of(word) as u64;
        slot.store(known, Ordering::Relaxed);
    }
    match (known % (1 << RULE_BITS)) as usize {
        STOP_WORD => Some(["", ""]),
        rule => RULES.get(rule).map(|&(lost, ending)| [&word[..word.len() - lost], ending]),
    }
}

fn rule_of(word: &str) -> usize {
    if STOP_WORDS.contains(word) {
        return STOP_WORD;
    }
    let stem = computed_stem(word);
    let fits = |&(lost, ending): &(usize, &str)| {
        lost < word.len() && stem.strip_suffix(ending) == Some(&word[..word.len() - lost])
    };
    RULES.iter().position(fits).unwrap_or(NO_RULE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remembered_stem_is_that_of_the_stemmer() {
        let text = "the a making dying skies happy studying possibly terminations determinations 4th häuser ";
        for word in text.repeat(2).split_whitespace() {
            let expected = (!STOP_WORDS.contains(word)).then(|| computed_stem(word));
            assert_eq!(crate::words::stem(word), expected);
        }
    }
}
