//! The words of a question as the index of passages knows them, and their places in a hit.

use std::ops::Range;

use crate::languages::{Language, MARK};
use crate::query::Pattern;
use crate::words::{fold, stem, unaccented, words};

const KEYWORDS_MAX: usize = 64;
/// Ends a term of [`Keyword::terms`] that is a prefix.
const ANY_ENDING: &str = "*";

/// A word of a question. All its forms count as one term of BM25.
#[derive(Clone, Debug)]
pub struct Keyword {
    /// As it was typed.
    pub(crate) word: String,
    pub stem: String,
    pub(crate) forms: Vec<Pattern>,
}

impl Keyword {
    /// Those of a question, each stem once, with the forms that every passage has.
    #[must_use]
    pub fn all(question: &str) -> Vec<Self> {
        let mut all: Vec<Self> = Vec::new();
        for next in words(question).filter_map(|word| Self::of(&question[word])) {
            if all.len() < KEYWORDS_MAX && all.iter().all(|known| known.stem != next.stem) {
                all.push(next);
            }
        }
        all
    }

    /// `None` for a stop word.
    pub(crate) fn of(word: &str) -> Option<Self> {
        let stem = stem(&fold(word))?;
        Some(Self { word: word.to_owned(), forms: vec![Pattern::Word(stem.clone())], stem })
    }

    /// Its forms, for [`marks`].
    pub fn terms(&self) -> impl Iterator<Item = String> {
        let ending = |form: &Pattern| if form.word().is_some() { "" } else { ANY_ENDING };
        self.forms.iter().map(move |form| [form.beginning(), ending(form)].concat())
    }
}

/// The words of a passage that have one of the [`Keyword::terms`].
#[must_use]
pub fn marks(passage: &str, terms: &[String]) -> Vec<Range<usize>> {
    marks_with(passage, terms, None)
}

/// The same for the only passage of a text, which is English unless it tells another language.
#[must_use]
pub fn marks_in_whole(text: &str, terms: &[String]) -> Vec<Range<usize>> {
    marks_with(text, terms, Some(Language::default()))
}

fn marks_with(passage: &str, terms: &[String], assumed: Option<Language>) -> Vec<Range<usize>> {
    if terms.is_empty() {
        return Vec::new();
    }
    let mut languages = Vec::new();
    if terms.iter().any(|term| term.starts_with(MARK)) {
        // A passage that does not tell its language was indexed in that of its neighbour.
        let own = Language::of(passage).or(assumed);
        for language in Language::others().filter(|&it| own.is_none_or(|own| own == it)) {
            let mark = language.mark();
            let stems = Vec::from_iter(terms.iter().filter_map(|term| term.strip_prefix(&mark)));
            languages.extend((!stems.is_empty()).then_some((language, stems)));
        }
    }
    let prefixes = Vec::from_iter(terms.iter().filter_map(|term| term.strip_suffix(ANY_ENDING)));
    let mut begins_term = [false; 256];
    for first in terms.iter().filter_map(|term| term.bytes().next()) {
        begins_term[usize::from(first)] = true;
    }
    let is_marked = |word: &str| {
        // An English stem keeps the first letter, which spares most words the stemmer.
        let first = word.as_bytes()[0].to_ascii_lowercase();
        if !first.is_ascii() || begins_term[usize::from(first)] {
            let folded = fold(word);
            let has_prefix =
                || prefixes.iter().any(|prefix| unaccented(&folded).starts_with(prefix));
            if stem(&folded).is_some_and(|stem| terms.contains(&stem) || has_prefix()) {
                return true;
            }
        }
        languages.iter().any(|(language, stems)| {
            stems.iter().any(|stem| language.may_give(word, stem))
                && language.term(word).is_some_and(|term| terms.contains(&term))
        })
    };
    words(passage).filter(|word| is_marked(&passage[word.clone()])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_whole_text_is_marked_in_the_language_that_it_tells() {
        let terms = Vec::from_iter(Language::others().filter_map(|it| it.term("Kind")));
        assert_eq!(marks("Kindern", &terms).len(), 1);
        assert_eq!(
            ["mit den Kindern", "Kindern"].map(|it| marks_in_whole(it, &terms).len()),
            [1, 0]
        );
    }
}
