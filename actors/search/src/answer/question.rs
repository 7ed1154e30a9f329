//! Reads a question: the words that an answer must have, the names that it is about, and the kind of value that it
//! asks for.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::ops::Range;

use super::Source;
use super::forms::meanings;
use super::languages::Language;
use super::wording::Wording;
use crate::keywords::Keyword;
use crate::passages::sentences;
use crate::words::{fold, stems, words};

/// Words that negate a sentence. English contractions are found by their "n't".
const NEGATIONS: &str = "not no never cannot none nothing nobody neither nor without \
    nicht nie kein keine keinen keiner ohne";
/// Verbs that follow the subject of "which" or "what", or open a question for yes or no.
pub(super) const AUXILIARIES: &str =
    "is are was were do does did has have had can could may must should will would";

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

/// A parsed question. Its words are normalised by [`Language::roots`]: they are stems, and synonyms share one stem.
#[derive(Debug)]
pub(super) struct Question {
    pub(super) text: String,
    pub(super) language: Language,
    pub(super) wording: Wording,
    /// The names and numbers of the question, or of the one that it follows up.
    pub(super) names: BTreeSet<String>,
    /// The kind of value that it asks for, such as a number after "how many".
    pub(super) value: Option<Value>,
    /// The word after "what" or "which", such as "colour". An answer often says "red" and omits this word.
    pub(super) category: Option<String>,
    pub(super) neighbours: HashMap<String, Neighbours>,
    /// It asks for something that is not so, as "Which rooms have no window?" does.
    pub(super) is_negated: bool,
    /// It can be answered with yes or no.
    pub(super) is_closed: bool,
    /// It only asks what or who something is.
    pub(super) asks_for_definition: bool,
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
        let language = Language::of(text);
        let folded: Vec<_> = words(text).map(|word| fold(&text[word])).collect();
        let all: Vec<&str> = folded.iter().map(|word| &**word).collect();
        let mut value = None;
        let mut asked = Vec::new();
        // A product may have the name of a greeting.
        let named = Vec::from_iter(named_words(text).into_iter().map(|word| fold(&text[word])));
        let is_name = |word: &str| {
            language.is_english() && word.len() > 2 && named.iter().any(|it| it == word)
        };
        for (at, &word) in all.iter().enumerate() {
            let slot = slot(at.checked_sub(1).map_or("", |before| all[before]), word);
            let is_negation = is_in(NEGATIONS, word) || all.get(at + 1) == Some(&"t");
            let is_needed = slot.is_none()
                && !is_negation
                && (!language.is_function_word(word) || is_name(word));
            asked.push(is_needed.then_some(word));
            value = value.or(slot);
        }
        let wording = Wording::new(&asked, frequencies, language);
        let names = names(subject).into_iter().chain(names_in_sources(subject, sources));
        let is_closed = matches!(all[..], [first, ..] if is_in(AUXILIARIES, first))
            || matches!(all[..], [_, "t", ..]);
        let asks_what = matches!(all[..], ["what" | "who", "is" | "are" | "s", ..]);
        Self {
            text: text.to_owned(),
            language,
            names: names.map(|name| language.root(name)).collect(),
            value,
            category: category(&all),
            neighbours: with_neighbours(text, language).collect(),
            is_negated: !is_closed && is_negated(text),
            is_closed,
            asks_for_definition: asks_what && wording.words().count() <= 2,
            wording,
        }
    }

    pub(super) fn has(&self, word: &str) -> bool {
        self.wording.has(word)
    }

    /// The words and names of the question that a text with these roots has.
    pub(super) fn found_in(&self, roots: &[String]) -> HashSet<String> {
        let mut found = self.wording.found_in(roots);
        found.extend(roots.iter().filter(|root| self.names.contains(*root)).cloned());
        found
    }

    pub(super) fn roots(&self, text: &str) -> Vec<String> {
        self.language.roots(text).collect()
    }

    /// A text without the names of the question.
    pub(super) fn without_names(&self, text: &str) -> String {
        let (mut rest, mut end) = (String::new(), 0);
        for word in words(text) {
            if self.language.roots(&text[word.clone()]).any(|word| self.names.contains(&word)) {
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
    Keyword::all(question).into_iter().map(|keyword| keyword.stem).collect()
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
pub(super) fn is_follow_up(question: &str) -> bool {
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

/// The roots of a text, each with its neighbours.
pub(super) fn with_neighbours(
    text: &str,
    language: Language,
) -> impl Iterator<Item = (String, Neighbours)> {
    let all: Vec<_> = words(text)
        .map(|word| &text[word])
        .map(|word| language.roots(word).next().ok_or_else(|| stop_word(word)))
        .collect();
    (0..all.len()).filter_map(move |at| {
        let neighbour =
            |step| all.get(at.checked_add_signed(step)?).map(|(Ok(word) | Err(word))| word.clone());
        Some((all[at].clone().ok()?, [-2, -1, 1].map(neighbour)))
    })
}

/// All articles count as the same neighbour.
fn stop_word(word: &str) -> String {
    let folded = fold(word);
    if is_in("a an", &folded) { "the".to_owned() } else { folded.into_owned() }
}

pub(super) fn is_negated(text: &str) -> bool {
    let negates = |word: Range<usize>| {
        // "No, it is blue" and "No. 5" negate nothing.
        let stands_alone = word.len() == 2 && text[word.end..].starts_with([',', '.']);
        !stands_alone && is_in(NEGATIONS, &fold(&text[word]))
    };
    text.contains("n't") || text.contains("n’t") || words(text).any(negates)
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
        ("wie", _) if is_in("viel viele lange oft alt weit gross hoch", word) => {
            Some(Value::Number)
        }
        ("welchem", "jahr") | (_, "wann") => Some(Value::Number),
        (_, "who" | "whom") => Some(Value::Name),
        _ => None,
    }
}

/// The meaning of the noun after "what" or "which": "version" in "Which Python version does it need?".
fn category(all: &[&str]) -> Option<String> {
    let after = &all[all.iter().position(|word| matches!(*word, "what" | "which"))? + 1..];
    let length = after.iter().take_while(|word| stems(word).next().is_some()).count();
    let is_phrase = length == 2 && after.get(length).is_some_and(|next| is_in(AUXILIARIES, next));
    meanings(after.get(usize::from(is_phrase))?).next()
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
    // The search for a substring is vectorised, and rules out most words.
    list.contains(word) && list.split_ascii_whitespace().any(|known| known == word)
}
