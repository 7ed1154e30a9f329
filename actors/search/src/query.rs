//! The language of full-text search: words, `"phrases"`, `prefix*` and `fuzzy~1`. A text matches if it has all of them.

use std::collections::VecDeque;
use std::ops::Range;

use crate::IsLate;
use crate::words::{fold, words};

pub const QUERY_CHARS_MAX: usize = 1000;
const WORDS_MAX: usize = 64;
/// Each prefix and fuzzy word reads a part of the tenant's vocabulary.
const EXPANSIONS_MAX: usize = 8;
const FUZZY_CHARS_MAX: usize = 40;
/// Words of a text that a search reads between two looks at its time.
const WORDS_PER_STEP: usize = 4_096;

/// Why a text is no query.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadQuery {
    #[error("must have a word")]
    Empty,
    #[error(
        "must have at most {QUERY_CHARS_MAX} characters, {WORDS_MAX} words, and {EXPANSIONS_MAX} of * and ~"
    )]
    TooLong,
    #[error("~ allows 1 or 2 typing errors in a word of at most {FUZZY_CHARS_MAX} characters")]
    Distance,
}

/// A parsed query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Query {
    /// A single word is a phrase of one pattern.
    pub(crate) phrases: Vec<Vec<Pattern>>,
}

/// Matches folded words.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Pattern {
    Word(String),
    Prefix(String),
    Fuzzy(Vec<char>, usize),
}

impl Query {
    /// Words that signs join, as in `e-mail`, are a phrase. A missing closing quote is implied.
    pub fn parse(text: &str) -> Result<Self, BadQuery> {
        if text.chars().count() > QUERY_CHARS_MAX {
            return Err(BadQuery::TooLong);
        }
        let mut phrases = Vec::new();
        for (number, part) in text.split(['"', '“', '”', '„']).enumerate() {
            let found: Vec<_> = part.split_whitespace().map(patterns).collect::<Result<_, _>>()?;
            phrases.extend(if number % 2 == 0 { found } else { vec![found.concat()] });
        }
        phrases.retain(|phrase| !phrase.is_empty());
        let all = phrases.iter().flatten();
        let expansions = all.clone().filter(|pattern| pattern.word().is_none()).count();
        match all.count() {
            0 => Err(BadQuery::Empty),
            1..=WORDS_MAX if expansions <= EXPANSIONS_MAX => Ok(Self { phrases }),
            _ => Err(BadQuery::TooLong),
        }
    }

    /// A wider query, without the prefixes that would read a large part of a vocabulary of hashes and ids.
    pub(crate) fn without_short_prefixes(mut self) -> Option<Self> {
        let is_short =
            |pattern: &Pattern| matches!(pattern, Pattern::Prefix(prefix) if prefix.len() < 3);
        self.phrases.retain(|phrase| !phrase.iter().any(is_short));
        (!self.phrases.is_empty()).then_some(self)
    }

    /// The first `limit` occurrences as ranges of bytes, by their ends. Empty unless the text matches.
    #[must_use]
    pub fn occurrences(
        &self,
        text: &str,
        limit: usize,
        is_late: IsLate<'_>,
    ) -> Option<Vec<Range<usize>>> {
        let (mut found, mut recent) = (Vec::<Range<usize>>::new(), VecDeque::new());
        // The end of the last occurrence of each phrase. Those of one phrase do not overlap.
        let mut ends = vec![0; self.phrases.len()];
        for (number, word) in words(text).enumerate() {
            if number % WORDS_PER_STEP == 0 && is_late() {
                return None;
            }
            recent.truncate(WORDS_MAX);
            recent.push_front((word.start, fold(&text[word.clone()])));
            let earlier = found.len();
            for (phrase, end) in self.phrases.iter().zip(&mut ends) {
                let Some(&(start, _)) = recent.get(phrase.len() - 1) else { continue };
                let mut pairs = phrase.iter().rev().zip(&recent);
                if start >= *end && pairs.all(|(pattern, (_, word))| pattern.matches(word)) {
                    *end = word.end;
                    if found.len() < limit && !found[earlier..].contains(&(start..word.end)) {
                        found.push(start..word.end);
                    }
                }
            }
            if found.len() == limit && !ends.contains(&0) {
                break;
            }
        }
        Some(if ends.contains(&0) { Vec::new() } else { found })
    }
}

/// The patterns of a part of a query without spaces.
fn patterns(part: &str) -> Result<Vec<Pattern>, BadQuery> {
    let is_fuzzy = |(word, digits): &(&str, &str)| {
        !word.is_empty() && digits.bytes().all(|digit| digit.is_ascii_digit())
    };
    let (text, distance) = part.rsplit_once('~').filter(is_fuzzy).unwrap_or((part, "0"));
    let mut found: Vec<String> = words(text).map(|word| fold(&text[word]).into_owned()).collect();
    let Some(last) = found.pop() else { return Ok(Vec::new()) };
    let is_short = last.chars().count() <= FUZZY_CHARS_MAX;
    let last = match distance {
        "0" if text.ends_with('*') => Pattern::Prefix(last),
        "0" => Pattern::Word(last),
        "" | "1" if is_short => Pattern::Fuzzy(last.chars().collect(), 1),
        "2" if is_short => Pattern::Fuzzy(last.chars().collect(), 2),
        _ => return Err(BadQuery::Distance),
    };
    Ok(found.into_iter().map(Pattern::Word).chain([last]).collect())
}

impl Pattern {
    pub(crate) fn matches(&self, word: &str) -> bool {
        match self {
            Self::Word(wanted) => word == wanted,
            Self::Prefix(prefix) => word.starts_with(prefix),
            Self::Fuzzy(wanted, errors) => is_near(wanted, word, *errors),
        }
    }

    /// The only word that matches, if there is only one.
    pub(crate) fn word(&self) -> Option<&str> {
        matches!(self, Self::Word(_)).then(|| self.beginning())
    }

    /// The text with which every match begins.
    pub(crate) fn beginning(&self) -> &str {
        match self {
            Self::Word(text) | Self::Prefix(text) => text,
            Self::Fuzzy(..) => "",
        }
    }
}

/// Whether at most `errors` insertions, deletions, replacements or swaps of neighbours turn one word into the other.
fn is_near(mut wanted: &[char], mut word: &str, errors: usize) -> bool {
    while let Some(rest) = wanted.first().and_then(|&letter| word.strip_prefix(letter)) {
        (wanted, word) = (&wanted[1..], rest);
    }
    let mut letters = word.chars();
    let (Some(&expected), Some(typed)) = (wanted.first(), letters.next()) else {
        return wanted.len() + word.chars().count() <= errors;
    };
    let Some(errors) = errors.checked_sub(1) else { return false };
    let rest = letters.as_str();
    let swapped = rest.strip_prefix(expected).filter(|_| wanted.get(1) == Some(&typed));
    is_near(&wanted[1..], rest, errors)
        || is_near(wanted, rest, errors)
        || is_near(&wanted[1..], word, errors)
        || swapped.is_some_and(|rest| is_near(&wanted[2..], rest, errors))
}
