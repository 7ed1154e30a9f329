//! Chooses the sentences that answer a question, and checks the claims of a language model against their sources.

use std::collections::{BTreeSet, HashSet};
use std::ops::Range;
use std::sync::LazyLock;

use crate::passages::sentences;
use crate::words::{fold, stems, words};

/// Below this support, the documents do not answer a question. `benches answers` shows the effect of other values.
pub const SUPPORT_MIN: f32 = 0.5;
/// A language model understands other wordings, so it is asked from a lower support on.
pub const MODEL_SUPPORT_MIN: f32 = 0.3;
/// Sentences that are compared with the question by their vectors.
const CANDIDATES_MAX: usize = 6;
const SENTENCES_MAX: usize = 3;
/// A further sentence is cited if it has this share of the support of the best one.
const FURTHER_SHARE: f32 = 0.9;
/// The factor for a sentence that is about other names or numbers than the question.
const OTHER_SUBJECT: f32 = 0.5;
/// The share of its words that a claim must have in common with its sources.
const CLAIM_SHARE_MIN: f32 = 0.6;
const STEMS_MAX: usize = 64;

/// A passage from which an answer may quote.
#[derive(Clone, Copy, Debug)]
pub struct Source<'a> {
    pub title: &'a str,
    pub text: &'a str,
}

/// A sentence of a source.
#[derive(Clone, Debug, PartialEq)]
pub struct Sentence {
    pub source: usize,
    pub bytes: Range<usize>,
    /// The cosine between its vector and that of the question.
    pub similarity: Option<f32>,
    /// The weighted share of the question's words that it has.
    coverage: f32,
    has_names: bool,
}

impl Sentence {
    /// How well it answers the question, from 0 to 1.
    #[must_use]
    pub fn support(&self) -> f32 {
        let support = self
            .similarity
            .map_or(self.coverage, |cosine| self.coverage.midpoint(cosine.clamp(0.0, 1.0)));
        if self.has_names { support } else { support * OTHER_SUBJECT }
    }
}

/// The distinct stems by which passages are ranked for a question.
#[must_use]
pub fn terms(question: &str) -> Vec<String> {
    let mut seen = HashSet::new();
    stems(question).filter(|stem| seen.insert(stem.clone())).take(STEMS_MAX).collect()
}

/// Whether a question depends on an earlier one: it names nothing, and has a word that refers back.
#[must_use]
pub fn is_follow_up(question: &str) -> bool {
    let goes_on = words(question).next().is_some_and(|first| fold(&question[first]) == "and");
    names(question).is_empty() && (goes_on || refers_back(question))
}

/// A follow-up together with the names of the question before it, or with all of that question if it has none.
#[must_use]
pub fn in_context(question: &str, subject: &str) -> String {
    match named_words(subject).join(" ") {
        _ if question == subject => question.to_owned(),
        names if names.is_empty() => format!("{question} {subject}"),
        names => format!("{question} {names}"),
    }
}

/// The sentences with most words of a question. `weights` has the inverse document frequencies of stems. `subject` is
/// the question itself, or the one that it follows up.
#[must_use]
pub fn candidates(
    question: &str,
    subject: &str,
    weights: &[(String, f32)],
    sources: &[Source<'_>],
) -> Vec<Sentence> {
    let (names, wanted) = (names(subject), asked_stems(question));
    let asks_who = words(question).any(|word| fold(&question[word]) == "who");
    // The root keeps one rare word from deciding alone.
    let weights = weights.iter().filter(|(stem, _)| wanted.contains(stem));
    let all: Vec<_> = weights.map(|(stem, idf)| (stem, (1.0 + idf).sqrt())).collect();
    let predicate: Vec<_> =
        all.iter().copied().filter(|(stem, _)| !names.contains(*stem)).collect();
    let mut found = Vec::new();
    for (source, Source { title, text }) in sources.iter().enumerate() {
        let context: BTreeSet<String> = stems(text).chain(stems(title)).flat_map(forms).collect();
        let opening = &text[sentences(text).next().unwrap_or_default()];
        let is_topic = stems(opening).chain(stems(title)).any(|stem| names.contains(&stem));
        for bytes in sentences(text)
            .filter(|bytes| !text[bytes.clone()].trim_end_matches(['"', '”', ')']).ends_with('?'))
        {
            let sentence = &text[bytes.clone()];
            let own: BTreeSet<String> = stems(sentence).flat_map(forms).collect();
            let [here, nearby] = [&own, &context].map(|has| share(&all, has).unwrap_or(0.0));
            // Without the second factor, any sentence with the right name would seem to be an answer.
            let coverage = (here.midpoint(nearby) * share(&predicate, &own).unwrap_or(here)).sqrt();
            let inherits = (is_topic || refers_back(sentence))
                && (asks_who || !has_other_subject(sentence, &wanted));
            let is_about = names.is_empty() || !own.is_disjoint(&names) || inherits;
            let has_names = is_about && names.is_subset(&context);
            found.push(Sentence { source, bytes, similarity: None, coverage, has_names });
        }
    }
    found.sort_by(|a, b| b.support().total_cmp(&a.support()));
    found.truncate(CANDIDATES_MAX);
    found
}

/// The sentences of the answer, best first and without repetitions, and the best support of any candidate.
#[must_use]
pub fn choose(mut candidates: Vec<Sentence>, sources: &[Source<'_>]) -> (Vec<Sentence>, f32) {
    candidates.sort_by(|a, b| b.support().total_cmp(&a.support()));
    let best = candidates.first().map_or(0.0, Sentence::support);
    let mut seen = HashSet::new();
    candidates.retain(|sentence| {
        sentence.support() >= SUPPORT_MIN.max(best * FURTHER_SHARE)
            && seen.insert(terms(&sources[sentence.source].text[sentence.bytes.clone()]))
    });
    candidates.truncate(SENTENCES_MAX);
    (candidates, best)
}

/// Splits the answer of a language model into claims, each with the sentence that supports it, if there is one.
/// A claim names its sources as `[1]`, before or after its full stop.
#[must_use]
pub fn check_claims(answer: &str, sources: &[Source<'_>]) -> Vec<(Range<usize>, Option<Sentence>)> {
    // Marks become spaces, so that all offsets stay.
    let (mut plain, mut marks) = (answer.to_owned(), Vec::new());
    for (at, _) in answer.match_indices('[') {
        let rest = answer[at + 1..]
            .trim_start_matches(|sign: char| sign.is_ascii_digit() || ", ".contains(sign));
        if rest.starts_with(']') {
            let end = answer.len() - rest.len();
            let numbers = answer[at + 1..end]
                .split(',')
                .filter_map(|number| number.trim().parse::<usize>().ok());
            marks.extend(numbers.map(|number| (at, number)));
            plain.replace_range(at..=end, &" ".repeat(end + 1 - at));
        }
    }
    let check = |claim: Range<usize>| {
        let (text, next) =
            (&plain[claim.clone()], plain.len() - plain[claim.end..].trim_start().len());
        let is_cited = |number| {
            marks.iter().any(|mark| mark.1 == number && (claim.start..next).contains(&mark.0))
        };
        let only_cited = |(number, &source)| {
            if is_cited(number) { source } else { Source { title: "", text: "" } }
        };
        let cited: Vec<_> = (1..).zip(sources).map(only_cited).collect();
        let weights: Vec<_> = terms(text).into_iter().map(|stem| (stem, 0.0)).collect();
        let best = candidates(text, text, &weights, &cited).into_iter().next();
        (claim, best.filter(|sentence| sentence.support() >= CLAIM_SHARE_MIN))
    };
    sentences(&plain).map(check).collect()
}

/// The weighted share of some stems that a set has; `None` without stems.
fn share(weights: &[(&String, f32)], has: &BTreeSet<String>) -> Option<f32> {
    let present = weights
        .iter()
        .filter(|(stem, _)| has.contains(*stem))
        .fold(0.0, |sum, (_, weight)| sum + weight);
    (!weights.is_empty()).then(|| present / weights.iter().map(|(_, weight)| weight).sum::<f32>())
}

/// The stems of a question, without those that an answer replaces by a value: "how long", "which year".
fn asked_stems(question: &str) -> HashSet<String> {
    let all: Vec<_> = words(question).map(|word| fold(&question[word])).collect();
    let is_slot = |at: usize| match (&*all[at.saturating_sub(1)], &*all[at]) {
        ("how", word) => ["long", "often", "old", "far", "big", "large", "high"].contains(&word),
        ("what" | "which", word) => ["year", "day", "date", "time", "kind", "type"].contains(&word),
        _ => false,
    };
    (0..all.len()).filter(|&at| !is_slot(at)).flat_map(|at| stems(&all[at])).collect()
}

/// A stem, and the other forms if it is that of an irregular verb.
fn forms(stem: String) -> Vec<String> {
    static VERBS: LazyLock<Vec<Vec<&str>>> = LazyLock::new(|| {
        let all = "becom becam,begin began begun,bring brought,build built,buy bought,choos chose chosen,come came,\
            fall fell,give gave given,go went,grow grew grown,hold held,keep kept,know knew known,lead led,lend lent,\
            lose lost,make made,meet met,pay paid,rise rose,run ran,say said,sell sold,send sent,spend spent,\
            take took taken,teach taught,win won,write wrote written";
        all.split(',').map(|verb| verb.split(' ').collect()).collect()
    });
    match VERBS.iter().find(|verb| verb.contains(&stem.as_str())) {
        Some(verb) => verb.iter().map(ToString::to_string).collect(),
        None => vec![stem],
    }
}

/// Whether a capitalised word that the question lacks comes before a word of the question.
fn has_other_subject(sentence: &str, wanted: &HashSet<String>) -> bool {
    let is_wanted = |word: &str| stems(word).flat_map(forms).any(|stem| wanted.contains(&stem));
    let mut rest = words(sentence).map(|word| &sentence[word]);
    rest.any(|word| {
        word.starts_with(char::is_uppercase) && stems(word).next().is_some() && !is_wanted(word)
    }) && rest.any(is_wanted)
}

fn refers_back(text: &str) -> bool {
    const WORDS: &str = "it its they them their he him his she her this that these those there";
    words(text)
        .map(|word| fold(&text[word]))
        .any(|word| WORDS.split(' ').any(|known| known == word))
}

fn names(text: &str) -> BTreeSet<String> {
    named_words(text).into_iter().flat_map(stems).collect()
}

/// Numbers, and words that are capitalised inside a sentence.
fn named_words(text: &str) -> Vec<&str> {
    // In a heading or in capitals, the case says nothing.
    let has_case = words(text).any(|word| text[word].starts_with(char::is_lowercase));
    let mut names = Vec::new();
    for sentence in sentences(text).map(|bytes| &text[bytes]) {
        for (number, word) in words(sentence).map(|word| &sentence[word]).enumerate() {
            if word.contains(char::is_numeric)
                || has_case && number > 0 && word.starts_with(char::is_uppercase)
            {
                names.push(word);
            }
        }
    }
    names
}
