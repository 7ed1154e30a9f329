//! Compares each sentence of a passage with a question, and collects the evidence that it is the answer.

use std::collections::{HashMap, HashSet};
use std::ops::Range;

use super::Source;
use super::forms::meaning;
use super::question::{
    Neighbours, Question, Value, is_in, is_negated, refers_back, with_neighbours,
};
use super::quotes::{Form, Quote, quotes};
use super::wording::count;
use crate::outline::{Cursor, Outline};
use crate::words::{fold, words};

const NUMBER_WORDS: &str = "one two three four five six seven eight nine ten eleven twelve fifteen twenty thirty forty \
    fifty sixty ninety hundred thousand million half once twice first second third last daily weekly monthly quarterly \
    yearly annually every each free noon midnight monday tuesday wednesday thursday friday saturday sunday january \
    february march april may june july august september october november december spring summer autumn winter \
    zwei drei vier fünf sechs sieben acht neun zehn elf zwölf zwanzig hundert tausend täglich monatlich jährlich";
/// Words that stand for any thing, so that "Nothing is compressed" also speaks of files.
const UNIVERSALS: &str = "nothing everything anything nobody everybody everyone anyone";

/// The features by which a sentence is scored as an answer. A share is the fraction of the question's words that a text
/// contains, from 0 to 1; rare words weigh more. Labels are headings and similar lines, see [`Outline`].
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Evidence {
    /// The share in the sentence.
    pub(super) in_sentence: f32,
    /// The share in the sentence, its labels, the names that it refers back to, and the sentence before.
    pub(super) with_previous: f32,
    /// The share in the whole passage and its labels.
    pub(super) in_passage: f32,
    /// The sum of the inverse document frequencies of the question's words in the passage and its labels.
    pub(super) information: f32,
    /// The share of the rarest words in the sentence and its labels.
    pub(super) rare: f32,
    /// The sentence and its labels have the question's names at most, and nothing of what is asked about them.
    pub(super) has_only_names: bool,
    /// The sentence and its labels lack a name or a number of the question.
    pub(super) lacks_name: bool,
    /// The share of the question's pairs of neighbouring words that the sentence or its nearest label has.
    pub(super) pairs: f32,
    /// The number of the question's words that the sentence and its labels have.
    pub(super) found_words: f32,
    /// The sentence and its labels have all words of the question.
    pub(super) is_complete: bool,
    /// The number of the sentence's words that the question lacks.
    pub(super) new_words: f32,
    /// One word of the question is missing, and another word follows the same word as in the question.
    pub(super) has_substitute: bool,
    /// Only the [category](Question::category) is missing.
    pub(super) lacks_category: bool,
    /// The sentence has no negation, although the question has one, or has the opposite of one of its words.
    pub(super) lacks_negation: bool,
    /// The question asks for more than yes or no, and the sentence has no word beyond those of the question.
    pub(super) only_repeats: bool,
    /// The question asks what something is, and the sentence begins with it, right below a label that names it.
    pub(super) defines: bool,
    /// The kind of value that the question asks for, if the sentence has no new value of this kind.
    pub(super) lacks: Option<Value>,
    pub(super) subject: Subject,
    /// The sentence is a heading or another label, unless it leads into a list or an example with a colon.
    pub(super) is_label: bool,
    pub(super) form: Form,
    /// The question is English. An English encoder finds any two texts of another language similar.
    pub(super) is_english: bool,
}

/// How a sentence relates to the names and numbers of a question.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Subject {
    /// The question has no names or numbers.
    Unnamed,
    /// The passage has all of them, and the sentence or its labels mention or refer back to at least one.
    Same,
    /// The passage has them, but the sentence is about something else.
    Other,
    /// The passage lacks one of them.
    Missing,
}

/// The sentences of a source that could answer a question, each with its nearest label and its evidence.
pub(super) fn of(
    question: &Question,
    source: &Source<'_>,
) -> Vec<(Range<usize>, String, Evidence)> {
    let text = source.text;
    let quotes = quotes(source);
    let labels = source.labels().chain([text]);
    let in_passage: HashSet<String> =
        labels.flat_map(|text| question.found_in(&question.roots(text))).collect();
    let opening = quotes.first().map_or("", |first| &text[first.bytes.clone()]);
    let mut passage = Passage {
        question,
        title: source.title,
        has_names: question.names.iter().all(|name| in_passage.contains(name)),
        opens_with_name: question.roots(opening).iter().any(|word| question.names.contains(word)),
        found: in_passage,
        labels: HashMap::new(),
        previous: HashSet::new(),
        follows_label: false,
    };
    let mut cursor = Cursor::within(text, source.outline.clone());
    let mut previous = "";
    let mut found = Vec::new();
    for Quote { bytes, form } in quotes {
        let sentence = &text[bytes.clone()];
        let outline = cursor.at(bytes.start);
        // The sentence after a quoted question is not its answer.
        let is_reply = previous.trim_end_matches('*').ends_with(['?', '？']);
        let label = if is_reply { previous } else { outline.nearest() };
        let evidence = passage.compare(sentence, form, label, outline);
        let is_bare_label = outline.is_label() && new_words(question, sentence).next().is_none();
        if !is_question(sentence) && !is_bare_label && evidence.found_words > 0.0 {
            found.push((bytes, label.to_owned(), evidence));
        }
        passage.follows_label = is_bare_label;
        previous = sentence;
    }
    found
}

/// The part of a comparison that the sentences of a passage have in common.
struct Passage<'a> {
    question: &'a Question,
    title: &'a str,
    /// The words of the question in the passage and its labels.
    found: HashSet<String>,
    has_names: bool,
    opens_with_name: bool,
    /// The labels so far, so that each is read once.
    labels: HashMap<String, Label>,
    /// The words of the question in the last quote, if that was a sentence.
    previous: HashSet<String>,
    /// The last quote was a label of nothing but words of the question.
    follows_label: bool,
}

/// The words of a question in a label, and the share of its pairs.
struct Label {
    found: HashSet<String>,
    pairs: f32,
}

impl Passage<'_> {
    fn compare(&mut self, sentence: &str, form: Form, label: &str, outline: &Outline) -> Evidence {
        let question = self.question;
        let wording = &question.wording;
        let roots = question.roots(sentence);
        let own = question.found_in(&roots);
        let mut labelled = self.with_labels(&own, sentence, label, outline);
        let mut missing: Vec<_> =
            wording.words().filter(|word| !labelled.contains(*word)).collect();
        if matches!(missing[..], [word] if is_covered(question, word, sentence)) {
            labelled.extend(missing.drain(..).map(str::to_owned));
        }
        let with_previous = wording.share(&(&labelled | &self.previous));
        let in_passage = &labelled | &self.found;
        let in_sentence = wording.share(&own);
        self.previous = if form == Form::Sentence { own } else { HashSet::new() };
        let lacks = question.value.filter(|&value| !adds(question, value, sentence));
        Evidence {
            in_sentence,
            with_previous,
            in_passage: wording.share(&in_passage),
            information: wording.information(&in_passage),
            rare: wording.share_of_rare(&labelled),
            has_only_names: labelled.iter().all(|word| question.names.contains(word)),
            lacks_name: question.names.iter().any(|name| !labelled.contains(name)),
            pairs: wording.share_of_pairs(&roots).max(self.labels[label].pairs),
            found_words: count(wording.words().filter(|word| labelled.contains(*word))),
            is_complete: missing.is_empty(),
            new_words: count(roots.iter().map(String::as_str).filter(|root| !question.has(root))),
            has_substitute: matches!(missing[..], [word] if follows_alike(question, word, sentence)),
            lacks_category: matches!(missing[..], [word] if question.category.as_deref() == Some(word)),
            lacks_negation: (question.is_negated || has_opposite(question, &missing, &roots))
                && !is_negated(sentence)
                && !is_negated(label),
            only_repeats: !question.is_closed && roots.iter().all(|root| question.has(root)),
            defines: question.asks_for_definition
                && self.follows_label
                && roots.first().is_some_and(|first| question.has(first)),
            lacks,
            subject: self.subject(&labelled),
            is_label: outline.is_label() && !sentence.ends_with(':'),
            form,
            is_english: question.language.is_english(),
        }
    }

    /// The words of the question in a sentence, in its labels, and among the names that it refers back to.
    fn with_labels(
        &mut self,
        own: &HashSet<String>,
        sentence: &str,
        label: &str,
        outline: &Outline,
    ) -> HashSet<String> {
        let question = self.question;
        let mut labelled = own.clone();
        for label in [label, self.title].into_iter().chain(outline.labels()) {
            let read = || {
                let roots = question.roots(label);
                Label {
                    found: question.found_in(&roots),
                    pairs: question.wording.share_of_pairs(&roots),
                }
            };
            let known = self.labels.entry(label.to_owned()).or_insert_with(read);
            labelled.extend(known.found.iter().cloned());
        }
        let inherits = !question.names.is_empty()
            && self.has_names
            && (self.opens_with_name || refers_back(sentence))
            && question.names.iter().all(|name| !own.contains(name))
            && !has_other_subject(question, sentence);
        if inherits {
            labelled.extend(question.names.iter().cloned());
        }
        labelled
    }

    fn subject(&self, labelled: &HashSet<String>) -> Subject {
        let names = &self.question.names;
        if names.is_empty() {
            Subject::Unnamed
        } else if !self.has_names {
            Subject::Missing
        } else if names.iter().any(|name| labelled.contains(name)) {
            Subject::Same
        } else {
            Subject::Other
        }
    }
}

/// Whether a sentence has a word such as "nothing" before the word that follows a missing one in the question.
fn is_covered(question: &Question, missing: &str, sentence: &str) -> bool {
    let Some([.., next]) = question.neighbours.get(missing) else { return false };
    let is_universal = |word: &str| question.language.roots(UNIVERSALS).any(|it| it == word);
    question.is_closed
        && !question.names.contains(missing)
        && with_neighbours(sentence, question.language)
            .any(|(word, [.., after])| after == *next && is_universal(&word))
}

/// Whether a new word follows the word that a missing one follows in the question: "on Fridays" and "on Saturdays".
fn follows_alike(question: &Question, missing: &str, sentence: &str) -> bool {
    let Some([_, before @ Some(_), _]) = question.neighbours.get(missing) else { return false };
    with_neighbours(sentence, question.language)
        .any(|(word, [_, other, _])| other == *before && !question.has(&word))
}

/// Whether a sentence has the opposite of a missing word, as "paid" is of "unpaid". It still answers yes or no.
fn has_opposite(question: &Question, missing: &[&str], roots: &[String]) -> bool {
    let negates = |word: &str, base: &str| {
        word.strip_prefix("un").is_some_and(|rest| rest.len() > 3 && meaning(rest) == base)
    };
    let mut new = roots.iter().filter(|root| !question.has(root));
    !question.is_closed
        && new.any(|root| missing.iter().any(|word| negates(word, root) || negates(root, word)))
}

fn is_question(sentence: &str) -> bool {
    sentence.trim_end_matches(['"', '”', ')', '*']).ends_with(['?', '？'])
}

/// The words of a sentence that the question lacks, except stop words.
fn new_words<'a>(question: &Question, sentence: &'a str) -> impl Iterator<Item = &'a str> {
    words(sentence).map(|word| &sentence[word]).filter(|word| is_new(question, word))
}

fn is_new(question: &Question, word: &str) -> bool {
    question.language.roots(word).any(|word| !question.has(&word))
}

/// Whether the sentence has a value of this kind that is not already in the question.
fn adds(question: &Question, value: Value, sentence: &str) -> bool {
    new_words(question, sentence).any(|word| match value {
        Value::Number => word.contains(char::is_numeric) || is_in(NUMBER_WORDS, &fold(word)),
        Value::Name => word.starts_with(char::is_uppercase),
    })
}

/// Whether a sentence has names of its own, beyond the one that a question may ask for, or another word in the place of
/// a name of the question.
fn has_other_subject(question: &Question, sentence: &str) -> bool {
    let is_name = |word: &str| {
        word.starts_with(char::is_uppercase)
            && is_new(question, word)
            && !is_in(NUMBER_WORDS, &fold(word))
    };
    let marks = Vec::from_iter(words(sentence).map(|word| is_name(&sentence[word])));
    let names = marks.chunk_by(bool::eq).filter(|run| run[0]).count();
    names > usize::from(question.value == Some(Value::Name))
        || has_substitute(question, question.names.iter().map(String::as_str), sentence)
}

/// Whether a new word has two of the neighbours that a missing word has in the question, as "revenue" has in "the
/// annual revenue of" when the question is about "the annual budget of".
fn has_substitute<'a>(
    question: &Question,
    missing: impl Iterator<Item = &'a str>,
    sentence: &str,
) -> bool {
    let gaps: Vec<_> = missing.filter_map(|word| question.neighbours.get(word)).collect();
    with_neighbours(sentence, question.language).filter(|(word, _)| !question.has(word)).any(
        |(_, around)| {
            let is_same = |gap: &Neighbours, at: usize| gap[at].is_some() && gap[at] == around[at];
            gaps.iter().any(|gap| is_same(gap, 1) && (is_same(gap, 0) || is_same(gap, 2)))
        },
    )
}
