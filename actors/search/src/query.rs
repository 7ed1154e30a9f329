//! The language of full-text search: words, `"phrases"`, `prefix*` and `fuzzy~1`. A text matches if it has all of them.
//! The boolean syntax adds `OR` and `-word`.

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
    #[error("OR must stand between two words or phrases, neither of which is excluded")]
    Alternative,
    #[error("must have a word that is not excluded")]
    OnlyExcluded,
}

/// The meaning of `OR` and of a leading `-`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Syntax {
    /// They are a word and a sign.
    #[default]
    Plain,
    /// They are operators. `OR` binds more tightly than the implied "and".
    Boolean,
}

/// A parsed query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Query {
    pub(crate) phrases: Vec<Phrase>,
}

/// Words that follow each other. A single word is a phrase of one pattern.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Phrase {
    pub(crate) patterns: Vec<Pattern>,
    pub(crate) role: Role,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Scored,
    /// It may stand in for the phrase before it.
    Alternative,
    Excluded,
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
        Self::parse_in(Syntax::Plain, text)
    }

    /// Like [`Self::parse`], in one of the two syntaxes.
    pub fn parse_in(syntax: Syntax, text: &str) -> Result<Self, BadQuery> {
        if text.chars().count() > QUERY_CHARS_MAX {
            return Err(BadQuery::TooLong);
        }
        let phrases = phrases(syntax, text)?;
        if !phrases.is_empty() && phrases.iter().all(|phrase| phrase.role == Role::Excluded) {
            return Err(BadQuery::OnlyExcluded);
        }
        let all = phrases.iter().flat_map(|phrase| &phrase.patterns);
        let expansions = all.clone().filter(|pattern| pattern.word().is_none()).count();
        match all.count() {
            0 => Err(BadQuery::Empty),
            1..=WORDS_MAX if expansions <= EXPANSIONS_MAX => Ok(Self { phrases }),
            _ => Err(BadQuery::TooLong),
        }
    }

    /// A wider plain query, without the prefixes that would read a large part of a vocabulary of hashes and ids.
    pub(crate) fn without_short_prefixes(mut self) -> Option<Self> {
        let is_short =
            |pattern: &Pattern| matches!(pattern, Pattern::Prefix(prefix) if prefix.len() < 3);
        self.phrases.retain(|phrase| !phrase.patterns.iter().any(is_short));
        (!self.phrases.is_empty()).then_some(self)
    }

    /// The sets of phrases of which a text must have one each.
    pub(crate) fn choices(&self) -> impl Iterator<Item = &[Phrase]> {
        let all = self.phrases.chunk_by(|_, next| next.role == Role::Alternative);
        all.filter(|choice| choice[0].role != Role::Excluded)
    }

    pub(crate) fn excluded(&self) -> impl Iterator<Item = &Phrase> {
        self.phrases.iter().filter(|phrase| phrase.role == Role::Excluded)
    }

    /// Whether each choice has occurred, given the end of the last occurrence of each phrase.
    fn is_met(&self, ends: &[usize]) -> bool {
        let mut is_open = false;
        for (phrase, &end) in self.phrases.iter().zip(ends) {
            match phrase.role {
                Role::Scored if is_open => return false,
                Role::Scored => is_open = end == 0,
                Role::Alternative => is_open &= end == 0,
                Role::Excluded => {}
            }
        }
        !is_open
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
        let has_exclusion = self.excluded().next().is_some();
        for (number, word) in words(text).enumerate() {
            if number % WORDS_PER_STEP == 0 && is_late() {
                return None;
            }
            recent.truncate(WORDS_MAX);
            recent.push_front((word.start, fold(&text[word.clone()])));
            let earlier = found.len();
            for (Phrase { patterns, role }, end) in self.phrases.iter().zip(&mut ends) {
                let Some(&(start, _)) = recent.get(patterns.len() - 1) else { continue };
                let mut pairs = patterns.iter().rev().zip(&recent);
                if start >= *end && pairs.all(|(pattern, (_, word))| pattern.matches(word)) {
                    if *role == Role::Excluded {
                        return Some(Vec::new());
                    }
                    *end = word.end;
                    if found.len() < limit && !found[earlier..].contains(&(start..word.end)) {
                        found.push(start..word.end);
                    }
                }
            }
            if found.len() == limit && !has_exclusion && self.is_met(&ends) {
                break;
            }
        }
        Some(if self.is_met(&ends) { found } else { Vec::new() })
    }
}

fn phrases(syntax: Syntax, text: &str) -> Result<Vec<Phrase>, BadQuery> {
    let mut phrases = Vec::<Phrase>::new();
    let mut role = Role::Scored;
    for (number, part) in text.split(['"', '“', '”', '„']).enumerate() {
        let is_quoted = number % 2 == 1;
        let terms = if is_quoted { vec![part] } else { part.split_whitespace().collect() };
        for (place, &term) in terms.iter().enumerate() {
            let is_operator = syntax == Syntax::Boolean && !is_quoted;
            let follows_wanted = phrases.last().is_some_and(|last| last.role != Role::Excluded);
            if is_operator && term == "OR" {
                if role != Role::Scored || !follows_wanted {
                    return Err(BadQuery::Alternative);
                }
                role = Role::Alternative;
                continue;
            }
            let found: Vec<_> = term.split_whitespace().map(patterns).collect::<Result<_, _>>()?;
            let patterns = found.concat();
            // A dash between blanks is punctuation, and one before a quote excludes the phrase.
            let precedes_quote = place + 1 == terms.len() && part.ends_with('-');
            if is_operator && term.starts_with('-') && (precedes_quote || !patterns.is_empty()) {
                if role == Role::Alternative {
                    return Err(BadQuery::Alternative);
                }
                role = Role::Excluded;
            }
            if !patterns.is_empty() {
                phrases.push(Phrase { patterns, role: std::mem::replace(&mut role, Role::Scored) });
            }
        }
    }
    if role == Role::Alternative { Err(BadQuery::Alternative) } else { Ok(phrases) }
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
