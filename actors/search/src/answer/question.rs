//! Reads an English question: the words that an answer must have, the names that it is about, and the kind of value
//! that it asks for.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ops::Range;

use super::Source;
use super::forms::{meaning, meanings};
use crate::passages::sentences;
use crate::words::{fold, stems, words};

const STEMS_MAX: usize = 64;
/// Words with which people wrap a question.
const FILLERS: &str = "actually again anybody anyone anything asking curious d ever exactly get got happen hello hey \
    hi just kind kindly know like ll m mean need now quick re really remember remind roughly someone sorry sort thank \
    thanks ve want wonder wondering";

/// The kinds of values that a sentence can be checked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Value {
    /// An amount, a duration or a time.
    Number,
    /// A person, a firm or a place.
    Name,
}

/// The two words before a word and the one after it, including stop words.
pub(super) type Neighbours = [Option<String>; 3];

/// A parsed question. Its words are normalised by [`meanings`]: they are stems, and synonyms share one stem.
#[derive(Debug)]
pub(super) struct Question {
    pub(super) text: String,
    /// The words that an answer should have, with their weights.
    weights: BTreeMap<String, f32>,
    /// The names and numbers of the question, or of the one that it follows up.
    pub(super) names: BTreeSet<String>,
    /// The kind of value that it asks for, such as a number after "how many".
    pub(super) value: Option<Value>,
    /// The word after "what" or "which", such as "colour". An answer often says "red" and omits this word.
    pub(super) category: Option<String>,
    pub(super) neighbours: HashMap<String, Neighbours>,
}

impl Question {
    /// `frequencies` has the inverse document frequency of each stem.
    pub(super) fn new(
        text: &str,
        subject: &str,
        frequencies: &[(String, f32)],
        sources: &[Source<'_>],
    ) -> Self {
        let text = if is_follow_up(text) { text } else { subject };
        let (mut value, mut asked, mut before) = (None, HashSet::new(), Cow::from(""));
        let mut category = None;
        for word in words(text).map(|word| fold(&text[word])) {
            let slot = slot(&before, &word);
            if slot.is_none() && !is_in(FILLERS, &word) {
                asked.extend(stems(&word));
            }
            if matches!(&*before, "what" | "which") {
                category = category.or_else(|| meanings(&word).next());
            }
            (value, before) = (value.or(slot), word);
        }
        let asked = frequencies.iter().filter(|(stem, _)| asked.contains(stem));
        // The square root keeps one rare word from deciding alone.
        let weights = asked.map(|(stem, idf)| (meaning(stem).to_owned(), (1.0 + idf).sqrt()));
        let mut names = names(subject);
        names.extend(names_in_sources(subject, sources));
        Self {
            text: text.to_owned(),
            weights: weights.collect(),
            names,
            value,
            category,
            neighbours: with_neighbours(text).collect(),
        }
    }

    pub(super) fn words(&self) -> impl Iterator<Item = &str> {
        self.weights.keys().map(String::as_str)
    }

    pub(super) fn has(&self, word: &str) -> bool {
        self.weights.contains_key(word)
    }

    /// The weighted share of the question's words that a set has; exactly 1 if it has all.
    pub(super) fn share(&self, has: &HashSet<String>) -> f32 {
        let present = self.weights.iter().filter(|(word, _)| has.contains(*word));
        let all: f32 = self.weights.values().sum();
        present.fold(0.0, |sum, (_, weight)| sum + weight) / all.max(f32::MIN_POSITIVE)
    }

    /// A text without the names of the question.
    pub(super) fn without_names(&self, text: &str) -> String {
        let (mut rest, mut end) = (String::new(), 0);
        for word in words(text) {
            if meanings(&text[word.clone()]).any(|word| self.names.contains(&word)) {
                rest.push_str(&text[end..word.start]);
                end = word.end;
            }
        }
        rest + &text[end..]
    }
}

/// The distinct stems by which passages are ranked for a question.
#[must_use]
pub fn terms(question: &str) -> Vec<String> {
    let mut seen = HashSet::new();
    stems(question).filter(|stem| seen.insert(stem.clone())).take(STEMS_MAX).collect()
}

/// The latest question of a conversation that can be understood without the earlier ones. A question that only changes
/// the name is completed first: after "Who owns Elm Court?", "What about Oak House?" gives "Who owns Oak House?".
#[must_use]
pub fn subject<'a>(questions: impl Iterator<Item = &'a str>) -> String {
    questions.fold(String::new(), |before, question| {
        if !before.is_empty() && is_follow_up(question) {
            return before;
        }
        with_other_names(&before, question).unwrap_or_else(|| question.to_owned())
    })
}

/// If `question` only gives new names, as "What about Oak House?" does, returns `before` with these names instead of
/// its own.
fn with_other_names(before: &str, question: &str) -> Option<String> {
    let (lower, names) = (question.to_lowercase(), names(question));
    let goes_on =
        ["what about ", "how about ", "and "].iter().any(|start| lower.starts_with(start));
    if !goes_on || meanings(question).any(|word| !names.contains(&word)) {
        return None;
    }
    let new =
        Vec::from_iter(named_words(question).into_iter().map(|word| &question[word])).join(" ");
    // A number replaces the last number, and a name the last name.
    let is_number = |text: &str| text.starts_with(char::is_numeric);
    let mut old = named_words(before);
    old.retain(|word| is_number(&before[word.clone()]) == is_number(&new));
    let run = old.chunk_by(|a, b| a.end + 1 == b.start).next_back().filter(|_| !new.is_empty())?;
    Some([&before[..run[0].start], &new, &before[run[run.len() - 1].end..]].concat())
}

/// Whether a question depends on an earlier one: it names nothing, and has a word that refers back.
fn is_follow_up(question: &str) -> bool {
    let goes_on = words(question).next().is_some_and(|first| fold(&question[first]) == "and");
    names(question).is_empty() && (goes_on || refers_back(question))
}

/// The text to search for. A follow-up question is extended by the names in its [`subject`], or by the whole subject if
/// that has no names. For any other question it is the subject.
#[must_use]
pub fn in_context(question: &str, subject: &str) -> String {
    match Vec::from_iter(named_words(subject).into_iter().map(|word| &subject[word])).join(" ") {
        _ if question == subject || !is_follow_up(question) => subject.to_owned(),
        names if names.is_empty() => format!("{question} {subject}"),
        names => format!("{question} {names}"),
    }
}

/// The meanings of a text, each with its neighbours.
pub(super) fn with_neighbours(text: &str) -> impl Iterator<Item = (String, Neighbours)> {
    let all: Vec<_> = words(text)
        .map(|word| &text[word])
        .map(|word| meanings(word).next().ok_or_else(|| fold(word).into_owned()))
        .collect();
    (0..all.len()).filter_map(move |at| {
        let neighbour =
            |step| all.get(at.checked_add_signed(step)?).map(|(Ok(word) | Err(word))| word.clone());
        Some((all[at].clone().ok()?, [-2, -1, 1].map(neighbour)))
    })
}

pub(super) fn refers_back(text: &str) -> bool {
    const WORDS: &str = "it its they them their he him his she her this that these those there";
    words(text).any(|word| is_in(WORDS, &fold(&text[word])))
}

/// The meanings of [`named_words`].
pub(super) fn names(text: &str) -> BTreeSet<String> {
    named_words(text).into_iter().flat_map(|word| meanings(&text[word])).collect()
}

/// The kind of value that an answer has in the place of a word: "how long", "which year".
fn slot(before: &str, word: &str) -> Option<Value> {
    match (before, word) {
        ("how", _) if is_in("many much long often old far big large high soon fast", word) => {
            Some(Value::Number)
        }
        ("what" | "which", "year" | "day" | "date" | "time") | (_, "when") => Some(Value::Number),
        (_, "who" | "whom") => Some(Value::Name),
        _ => None,
    }
}

/// Numbers, and words that are capitalised inside a sentence.
fn named_words(text: &str) -> Vec<Range<usize>> {
    // If no word starts in lower case, as in a heading, a capital letter does not indicate a name.
    let has_case = text.starts_with("And ")
        || words(text).any(|word| text[word].starts_with(char::is_lowercase));
    let mut names = Vec::new();
    for sentence in sentences(text) {
        for (number, word) in words(&text[sentence.clone()]).enumerate() {
            let bytes = sentence.start + word.start..sentence.start + word.end;
            let word = &text[bytes.clone()];
            if word.contains(char::is_numeric)
                || has_case && number > 0 && word != "I" && word.starts_with(char::is_uppercase)
            {
                names.push(bytes);
            }
        }
    }
    names
}

/// The words of a question that the sources always capitalise. They are names even if they were typed in lower case.
fn names_in_sources(question: &str, sources: &[Source<'_>]) -> BTreeSet<String> {
    let (mut found, mut common) = (BTreeSet::new(), HashSet::new());
    for source in sources {
        for text in source.labels().chain(sentences(source.text).map(|bytes| &source.text[bytes])) {
            found.extend(names(text));
            let all = words(text).map(|word| &text[word]);
            common
                .extend(all.filter(|word| word.starts_with(char::is_lowercase)).flat_map(meanings));
        }
    }
    meanings(question).filter(|word| found.contains(word) && !common.contains(word)).collect()
}

pub(super) fn is_in(list: &str, word: &str) -> bool {
    list.split_whitespace().any(|known| known == word)
}
