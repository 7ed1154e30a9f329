//! Compares each sentence of a passage with a question, and weighs the evidence that it is the answer.

use std::collections::{HashMap, HashSet};
use std::ops::Range;

use super::Source;
use super::forms::meanings;
use super::question::{Neighbours, Question, Value, is_in, refers_back, with_neighbours};
use crate::outline::{Cursor, Outline};
use crate::passages::sentences;
use crate::words::{fold, words};

const NUMBER_WORDS: &str = "one two three four five six seven eight nine ten eleven twelve fifteen twenty thirty forty \
    fifty sixty ninety hundred thousand million half once twice first second third last daily weekly monthly quarterly \
    yearly annually every each free noon midnight monday tuesday wednesday thursday friday saturday sunday january \
    february march april may june july august september october november december spring summer autumn winter";

/// The features by which a sentence is scored as an answer. A share is the fraction of the question's words that a text
/// contains, from 0 to 1; rare words weigh more. Labels are headings and similar lines, see [`Outline`].
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Evidence {
    /// The share in the sentence.
    in_sentence: f32,
    /// The share in the sentence, its labels, and the names that it refers back to, for example with "it".
    with_labels: f32,
    /// The share in the whole passage and its labels.
    in_passage: f32,
    question_words: usize,
    sentence_words: usize,
    /// One word of the question is missing, and the sentence has another in its place.
    has_substitute: bool,
    /// Only the [category](Question::category) is missing.
    lacks_category: bool,
    /// The kind of value that the question asks for, if the sentence has no new value of this kind.
    lacks: Option<Value>,
    subject: Subject,
    /// The sentence is a heading or another label.
    is_label: bool,
}

/// How a sentence relates to the names and numbers of a question.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Subject {
    /// The question has no names or numbers.
    Unnamed,
    /// The passage has all of them, and the sentence or its labels mention or refer back to at least one.
    Same,
    /// The passage has them, but the sentence is about something else.
    Other,
    /// The passage lacks one of them.
    Missing,
}

impl Evidence {
    /// The share of a claim's words that the sentence and its passage have; 0 if they are about other names.
    pub(super) fn agreement(&self) -> f32 {
        match self.subject {
            Subject::Unnamed | Subject::Same => (3.0 * self.with_labels + self.in_passage) / 4.0,
            Subject::Other | Subject::Missing => 0.0,
        }
    }

    /// The log-odds that the sentence answers the question. `similarity` is the cosine of their vectors.
    ///
    /// Each row has a weight without an encoder and one with it. They come from a logistic regression on the sets of
    /// `node/docs/answers.md` except the blind one, and are rounded. `benches answers` shows the effect of a change.
    pub(super) fn log_odds(&self, similarity: Option<f32>) -> f32 {
        let is_complete = self.with_labels == 1.0;
        let rows = [
            (1.0, [-14.3, -13.7]),
            (self.in_sentence, [0.3, 0.3]),
            (self.with_labels, [6.2, 2.3]),
            (self.in_passage, [1.7, 1.1]),
            (is_complete.into(), [4.9, 4.5]),
            (similarity.unwrap_or(0.0), [0.0, 7.3]),
            // A long question may lack more of its words, and a long sentence is more often an answer.
            ((self.question_words.max(2) as f32).ln(), [3.7, 2.6]),
            ((self.sentence_words.max(4) as f32).ln(), [1.3, 1.9]),
            (self.lacks_category.into(), [3.0, 1.9]),
            (self.has_substitute.into(), [-2.1, -2.4]),
            ((self.lacks.is_some() && !is_complete).into(), [-2.1, -2.0]),
            ((self.lacks == Some(Value::Number) && is_complete).into(), [-4.2, -3.3]),
            ((self.subject == Subject::Unnamed).into(), [-0.6, -1.7]),
            ((self.subject == Subject::Other).into(), [0.0, -1.1]),
            ((self.subject == Subject::Missing).into(), [-2.3, -3.9]),
            (self.is_label.into(), [-0.8, -1.1]),
        ];
        rows.iter().map(|(value, weights)| value * weights[usize::from(similarity.is_some())]).sum()
    }
}

/// The sentences of a source that could answer a question, each with its nearest label and its evidence.
pub(super) fn of(
    question: &Question,
    source: &Source<'_>,
) -> Vec<(Range<usize>, String, Evidence)> {
    let text = source.text;
    let in_passage: HashSet<String> = source.labels().chain([text]).flat_map(meanings).collect();
    let opening = &text[sentences(text).next().unwrap_or_default()];
    let mut passage = Passage {
        labels: HashMap::new(),
        question,
        title: source.title,
        share: question.share(&in_passage),
        has_names: question.names.iter().all(|name| in_passage.contains(name)),
        opens_with_name: meanings(opening).any(|word| question.names.contains(&word)),
    };
    let (mut cursor, mut previous) = (Cursor::within(text, source.outline.clone()), "");
    let mut found = Vec::new();
    for bytes in sentences(text) {
        let (sentence, outline) = (&text[bytes.clone()], cursor.at(bytes.start));
        // The sentence after a quoted question is not its answer.
        let is_reply = previous.trim_end_matches('*').ends_with('?');
        let label = if is_reply { previous } else { outline.nearest() };
        let only_repeats = outline.is_label() && new_words(question, sentence).next().is_none();
        if !is_question(sentence) && !only_repeats {
            let evidence = passage.compare(sentence, label, outline);
            found.extend((evidence.with_labels > 0.0).then(|| (bytes, label.to_owned(), evidence)));
        }
        previous = sentence;
    }
    found
}

/// The part of a comparison that the sentences of a passage have in common.
struct Passage<'a> {
    question: &'a Question,
    title: &'a str,
    share: f32,
    has_names: bool,
    opens_with_name: bool,
    /// The words of the question in each label, so that a label is read once.
    labels: HashMap<String, Vec<String>>,
}

impl Passage<'_> {
    fn compare(&mut self, sentence: &str, label: &str, outline: &Outline) -> Evidence {
        let question = self.question;
        let own: HashSet<String> = meanings(sentence).collect();
        let mut labelled = own.clone();
        for label in [label, self.title].into_iter().chain(outline.labels()) {
            let is_asked = |word: &String| question.has(word) || question.names.contains(word);
            let asked = || meanings(label).filter(is_asked).collect();
            labelled
                .extend(self.labels.entry(label.to_owned()).or_insert_with(asked).iter().cloned());
        }
        let inherits = (self.opens_with_name || refers_back(sentence))
            && self.has_names
            && question.names.iter().all(|name| !own.contains(name))
            && !has_other_subject(question, sentence);
        if inherits {
            labelled.extend(question.names.iter().cloned());
        }
        let missing: Vec<_> = question.words().filter(|word| !labelled.contains(*word)).collect();
        let subject = if question.names.is_empty() {
            Subject::Unnamed
        } else if !self.has_names {
            Subject::Missing
        } else if question.names.iter().any(|name| labelled.contains(name)) {
            Subject::Same
        } else {
            Subject::Other
        };
        Evidence {
            in_sentence: question.share(&own),
            with_labels: question.share(&labelled),
            in_passage: self.share,
            question_words: question.words().count(),
            sentence_words: own.len(),
            has_substitute: missing.len() == 1
                && has_substitute(question, missing.iter().copied(), sentence),
            lacks_category: matches!(missing[..], [word] if question.category.as_deref() == Some(word)),
            lacks: question.value.filter(|&value| !adds(question, value, sentence)),
            subject,
            is_label: outline.is_label(),
        }
    }
}

fn is_question(sentence: &str) -> bool {
    sentence.trim_end_matches(['"', '”', ')', '*']).ends_with('?')
}

/// The words of a sentence that the question lacks, except stop words.
fn new_words<'a>(question: &Question, sentence: &'a str) -> impl Iterator<Item = &'a str> {
    words(sentence).map(|word| &sentence[word]).filter(|word| is_new(question, word))
}

fn is_new(question: &Question, word: &str) -> bool {
    meanings(word).any(|word| !question.has(&word))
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
    with_neighbours(sentence).filter(|(word, _)| !question.has(word)).any(|(_, around)| {
        let is_same = |gap: &Neighbours, at: usize| gap[at].is_some() && gap[at] == around[at];
        gaps.iter().any(|gap| is_same(gap, 1) && (is_same(gap, 0) || is_same(gap, 2)))
    })
}
