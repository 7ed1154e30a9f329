//! Finds the spellings of names that a tagger misses: after escapes, in parts of words and in another case.

use std::collections::HashSet;
use std::ops::Range;

/// Words of the longest name that is looked for again.
const WORDS_MAX: usize = 5;
/// Bytes of the longest such name.
const NAME_BYTES_MAX: usize = 100;
/// English words that follow a name after an apostrophe.
const CONTRACTIONS: [&str; 5] = ["s", "d", "ll", "re", "ve"];

/// The text with white space of the same length in the places of the written escapes `\n`, `\r` and `\t`.
pub(super) fn unescaped(text: &str) -> String {
    text.replace("\\n", " \n").replace("\\r", "  ").replace("\\t", "  ")
}

/// A name with the rest of its first and last word, as in `Ts'o`.
pub(super) fn whole(text: &str, name: Range<usize>) -> Range<usize> {
    let start = text[..name.start].trim_end_matches(is_latin).len();
    let mut rest = text[name.end..].trim_start_matches(is_latin);
    if let Some(after) = rest.strip_prefix(['\'', '’']) {
        let word = &after[..after.len() - after.trim_start_matches(is_latin).len()];
        if !word.is_empty() && !CONTRACTIONS.contains(&word.to_lowercase().as_str()) {
            rest = &after[word.len()..];
        }
    }
    start..text.len() - rest.len()
}

/// Every place of the names of several words, in any case. A single name is often a word too, as "Will" is.
pub(super) fn repeats<'t>(text: &str, names: impl Iterator<Item = &'t str>) -> Vec<Range<usize>> {
    let names: HashSet<String> = names.map(folded).filter(|name| name.contains(' ')).collect();
    let first_words: HashSet<&str> =
        names.iter().filter_map(|name| Some(&name[words(name).next()?])).collect();
    let words: Vec<_> = words(text).collect();
    let mut found = Vec::new();
    for (number, first) in words.iter().enumerate() {
        if first_words.contains(text[first.clone()].to_lowercase().as_str()) {
            let places = words[number..].iter().take(WORDS_MAX).map(|last| first.start..last.end);
            let mut places = places.filter(|place| place.len() <= NAME_BYTES_MAX);
            found.extend(places.rfind(|place| names.contains(&folded(&text[place.clone()]))));
        }
    }
    found
}

/// Other scripts may have no blanks, so a run of their letters can be a sentence.
fn is_latin(character: char) -> bool {
    character.is_alphabetic() && character < '\u{250}'
}

fn folded(name: &str) -> String {
    name.split_whitespace().collect::<Vec<_>>().join(" ").to_lowercase()
}

fn words(text: &str) -> impl Iterator<Item = Range<usize>> {
    let mut end = 0;
    std::iter::from_fn(move || {
        let start = end + text[end..].find(char::is_alphanumeric)?;
        end = text.len() - text[start..].trim_start_matches(char::is_alphanumeric).len();
        Some(start..end)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_become_white_space_of_their_length() {
        assert_eq!(unescaped(r"Hi,\r\nColin\tC:\Users"), "Hi,   \nColin  C:\\Users");
    }

    #[test]
    fn a_name_takes_the_rest_of_its_word_and_no_contraction() {
        for (text, part, name) in [
            ("by Theodore Y. Ts'o.", "Theodore Y. Ts", "Theodore Y. Ts'o"),
            ("by McAllister,", "All", "McAllister"),
            ("Ada's book", "Ada", "Ada"),
            ("'Ada' wrote", "Ada", "Ada"),
            ("请问Ada在吗", "Ada", "Ada"),
        ] {
            let start = text.find(part).unwrap();
            assert_eq!(&text[whole(text, start..start + part.len())], name);
        }
    }

    #[test]
    fn only_a_name_of_several_words_is_found_again_in_any_case() {
        let text = "COLIN WATSON will see colin\nwatson, not colin watsons.";
        let found = repeats(text, ["Colin Watson", "Will"].into_iter());
        let found: Vec<_> = found.into_iter().map(|bytes| &text[bytes]).collect();
        assert_eq!(found, ["COLIN WATSON", "colin\nwatson"]);
    }
}
