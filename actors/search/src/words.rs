//! Splits a text into words, and gives each the form in which it is compared. A change here needs a new
//! `text::FORMAT`.

use std::borrow::Cow;
use std::cell::RefCell;
use std::ops::Range;
use std::sync::LazyLock;

use frostem::{Algorithm, Stemmer};
use rustc_hash::{FxHashMap, FxHashSet};
use unicode_normalization::UnicodeNormalization as _;
use unicode_normalization::char::is_combining_mark;

mod endings;

/// Only so much of a word is compared, because tantivy drops terms of 64 KiB.
const WORD_BYTES_MAX: usize = 4_096;
/// Bounds of the stems that a thread remembers beyond those of [`endings`], which take about 200 kB.
const REMEMBERED_MAX: usize = 1_792;
const REMEMBERED_BYTES_MAX: usize = 24;

/// English words that say nothing about the subject of a text.
static STOP_WORDS: LazyLock<FxHashSet<&str>> = LazyLock::new(|| {
    "a about also am an and any are as at be been being but by can could did do does for from had has have he her \
     him his how i if in into is it its many me much my of on or our please s shall she should so some such t tell \
     than that the their them then there these they this those to us was we were what when where which who whom whose \
     why will with would you your"
        .split(' ')
        .collect()
});

/// The words of a text, as ranges of bytes. A word includes its combining marks.
pub fn words(text: &str) -> impl Iterator<Item = Range<usize>> {
    let mut end = 0;
    std::iter::from_fn(move || {
        // Most words are ASCII, and end before an ASCII sign.
        let bytes = text.as_bytes();
        end += bytes[end..].iter().position(|&byte| is_plain(byte) || !byte.is_ascii())?;
        let plain = bytes[end..].iter().take_while(|&&byte| is_plain(byte)).count();
        if bytes.get(end + plain).is_none_or(u8::is_ascii) {
            end += plain;
            return Some(end - plain..end);
        }
        let begins = |&(_, next): &(usize, char)| next.is_alphanumeric() || is_emoji(next);
        let (skipped, first) = text[end..].char_indices().find(begins)?;
        let start = end + skipped;
        let is_joined = !stands_alone(first);
        end = start + first.len_utf8();
        loop {
            if is_joined {
                end += text[end..].bytes().take_while(u8::is_ascii_alphanumeric).count();
            }
            let goes_on = |&next: &char| {
                let is_letter = || next.is_alphanumeric() && !stands_alone(next);
                !next.is_ascii()
                    && (is_joined && is_letter() && !is_note_mark(&text[start..end], next)
                        || is_mark(next))
            };
            let Some(next) = text[end..].chars().next().filter(goes_on) else {
                return Some(start..end);
            };
            end += next.len_utf8();
        }
    })
}

/// Whether a byte is an ASCII letter or digit, without branches.
fn is_plain(byte: u8) -> bool {
    ((byte | 0x20).wrapping_sub(b'a') < 26) | (byte.wrapping_sub(b'0') < 10)
}

/// Whether a raised digit after the beginning of a word marks a footnote or an exponent. In a unit such as `cm²` it
/// belongs to the word.
fn is_note_mark(before: &str, next: char) -> bool {
    let is_raised = |digit| matches!(digit, '¹' | '²' | '³' | '⁰' | '⁴'..='⁹');
    let is_unit = || before.len() <= 2 && before.bytes().all(|byte| byte.is_ascii_alphabetic());
    is_raised(next) && !before.starts_with(is_raised) && !is_unit()
}

/// Whether a character belongs to the one before it: a combining mark, a soft hyphen, or a voicing mark of half-width
/// katakana.
fn is_mark(letter: char) -> bool {
    is_combining_mark(letter) || matches!(letter, '\u{AD}' | '\u{FF9E}' | '\u{FF9F}')
}

fn stands_alone(letter: char) -> bool {
    is_emoji(letter) || is_unspaced(letter)
}

/// Thai, Lao, Japanese and Chinese have no spaces. Each character counts as a word, so their words are phrases.
pub(crate) fn is_unspaced(letter: char) -> bool {
    matches!(u32::from(letter), 0xE00..=0xEFF | 0x3040..=0x9FFF | 0xFF66..=0xFF9D | 0x20000..=0x3FFFF)
}

fn is_emoji(letter: char) -> bool {
    matches!(u32::from(letter), 0x2600..=0x27BF | 0x2B00..=0x2BFF | 0x1F300..=0x1FAFF)
}

/// A word in lower case and NFKC, without spaces.
#[must_use]
pub fn fold(word: &str) -> Cow<'_, str> {
    let word = &word[..word.floor_char_boundary(WORD_BYTES_MAX)];
    if word.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit()) {
        return word.into();
    }
    if word.is_ascii() {
        return word.to_ascii_lowercase().into();
    }
    // The way through upper case unites "ß" with "ss", and the two forms of sigma. U+307 is the dot of "İ".
    let upper = word.nfkc().flat_map(char::to_lowercase).flat_map(char::to_uppercase);
    let lower = upper.flat_map(char::to_lowercase);
    lower.filter(|letter| !matches!(letter, ' ' | '\u{AD}' | '\u{307}' | '\u{FE0F}')).collect()
}

/// The [`stem`]s of the words of a text.
pub fn stems(text: &str) -> impl Iterator<Item = String> {
    words(text).filter_map(|word| stem(&fold(&text[word])))
}

/// The stem of a folded word, without accents; `None` for a stop word. Its script chooses the language, and Latin
/// letters count as English.
pub(crate) fn stem(word: &str) -> Option<String> {
    let mut stem = String::new();
    push_stem(word, &mut stem).then_some(stem)
}

/// Appends the [`stem`] of a folded word, and returns whether it has one.
pub(crate) fn push_stem(word: &str, terms: &mut String) -> bool {
    let Some([root, ending]) = endings::stem(word) else {
        return remembered_stem(word).inspect(|stem| terms.push_str(stem)).is_some();
    };
    terms.push_str(root);
    terms.extend(ending.chars().next());
    !root.is_empty()
}

fn remembered_stem(word: &str) -> Option<String> {
    thread_local! {
        static REMEMBERED: RefCell<FxHashMap<String, String>> = RefCell::default();
    }
    if STOP_WORDS.contains(word) {
        return None;
    }
    if word.len() > REMEMBERED_BYTES_MAX {
        return Some(computed_stem(word));
    }
    REMEMBERED.with_borrow_mut(|stems| {
        stems.get(word).cloned().or_else(|| {
            if stems.len() == REMEMBERED_MAX {
                stems.clear();
            }
            Some(stems.entry(word.to_owned()).or_insert_with(|| computed_stem(word)).clone())
        })
    })
}

fn computed_stem(word: &str) -> String {
    let language = match word.chars().next().map_or(0, u32::from) {
        0x370..=0x3FF | 0x1F00..=0x1FFF => Algorithm::Greek,
        0x400..=0x52F => Algorithm::Russian,
        0x600..=0x6FF => Algorithm::Arabic,
        0xB80..=0xBFF => Algorithm::Tamil,
        _ => Algorithm::English,
    };
    let bare = unaccented(word);
    let stem = Stemmer::new(language).stem(&bare).into_owned();
    // The Greek stemmer takes some short words for an ending.
    if stem.is_empty() { bare.into_owned() } else { stem }
}

/// A folded word of Latin or Greek letters without its accents. In other scripts a mark makes another letter.
pub(crate) fn unaccented(word: &str) -> Cow<'_, str> {
    let has_accents = |first| matches!(u32::from(first), ..0x400 | 0x1E00..=0x1FFF);
    if word.is_ascii() || !word.starts_with(has_accents) {
        return word.into();
    }
    let mut bare = String::with_capacity(word.len());
    for letter in word.nfd() {
        match letter {
            '\u{300}'..='\u{36F}' => {}
            'æ' => bare.push_str("ae"),
            'œ' => bare.push_str("oe"),
            'ø' => bare.push('o'),
            'ł' => bare.push('l'),
            'đ' | 'ð' => bare.push('d'),
            _ => bare.push(letter),
        }
    }
    if bare.is_empty() { word.into() } else { bare.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_raised_digit_ends_a_word_but_belongs_to_a_unit() {
        let text = "Supplier¹² pays 10⁶ per cm²";
        let found: Vec<_> = words(text).map(|word| fold(&text[word])).collect();
        assert_eq!(found, ["supplier", "12", "pays", "10", "6", "per", "cm2"]);
    }
}
