//! Finds the sentences that answer a question as well as a chosen one, and say something else.

use std::collections::{BTreeSet, HashSet};

use super::question::{Question, Value, is_in, is_negated, names};
use super::quotes::{Form, Quote, quotes};
use super::{Sentence, Source};
use crate::outline::Cursor;
use crate::words::{fold, words};

/// The share of common words from which two sentences make the same statement, apart from a value or a negation.
const SAME_WORDS_MIN: f32 = 0.6;
const NUMBERS: &str = "zero one two three four five six seven eight nine ten eleven twelve";
const ORDINALS: &str = "first second third fourth fifth sixth seventh eighth ninth tenth";
const OTHER_VALUES: &str = "fourteen fifteen twenty thirty forty fifty sixty ninety hundred thousand \
    monday tuesday wednesday thursday friday saturday sunday january february march april june july august \
    september october november december";

/// Units that are not each other. The forms of one are separated by spaces.
const UNITS: &str =
    "$ usd dollar,€ eur euro,£ gbp pound,chf franc,minute,hour,day,week,month,year,kb,mb,gb,tb";

/// The parts of a sentence by which it is compared.
struct Statement {
    /// The words of the question in the sentence, and those in its labels too.
    asked: HashSet<String>,
    asked_with_labels: HashSet<String>,
    /// Numbers and days that the question lacks, or the names that it asks for.
    values: Vec<String>,
    /// Those of [`UNITS`] beside its numbers.
    units: Vec<&'static str>,
    /// The words after its numbers.
    counted: BTreeSet<String>,
    others: BTreeSet<String>,
    is_negated: bool,
}

/// At most one sentence of each source in another document that contradicts the chosen one. The first arguments are
/// those of [`super::Candidates::new`], and `documents` identifies the document of each source.
#[must_use]
pub fn contradictions(
    question: &str,
    subject: &str,
    weights: &[(String, f32)],
    sources: &[Source<'_>],
    documents: &[impl PartialEq],
    chosen: &Sentence,
) -> Vec<Sentence> {
    let question = Question::new(question, subject, weights, &[]);
    let source = &sources[chosen.source];
    // A step has several sentences.
    let parts = quotes(source)
        .into_iter()
        .filter(|it| it.form != Form::Code && chosen.bytes.contains(&it.bytes.start));
    let parts = parts.map(|quote| Statement::of(&question, source, &quote));
    let own = parts.max_by_key(|it| (it.asked.len(), !it.values.is_empty()));
    let Some(own) = own.filter(|it| !it.values.is_empty() || question.is_closed) else {
        return Vec::new();
    };
    let mut rivals = Vec::new();
    let mut shared = HashSet::new();
    for (number, source) in sources.iter().enumerate() {
        for (distance, Quote { bytes, .. }) in own.rivals_in(source, &question) {
            if documents[number] == documents[chosen.source] {
                shared.insert(&source.text[bytes]);
            } else {
                rivals
                    .push((distance, Sentence { source: number, bytes, support: chosen.support }));
            }
        }
    }
    // A sentence that both documents have is no disagreement between them.
    rivals.retain(|(_, it)| !shared.contains(&sources[it.source].text[it.bytes.clone()]));
    rivals.sort_by_key(|(distance, it)| (it.source, *distance));
    rivals.dedup_by_key(|(_, it)| it.source);
    rivals.into_iter().map(|(_, sentence)| sentence).collect()
}

/// Whether two steps have the same words, with other values.
#[must_use]
pub fn differs_only_in_values(one: &str, other: &str) -> bool {
    let parts = |text| str::split_whitespace(text).map(|token| value_of(token).ok_or(token));
    parts(one).map(Result::err).eq(parts(other).map(Result::err)) && parts(one).ne(parts(other))
}

impl Statement {
    fn of(question: &Question, source: &Source<'_>, quote: &Quote) -> Self {
        let text = &source.text[quote.bytes.clone()];
        let text = &text[structure::Label::of(text).map_or(0, |label| label.bytes)..];
        let mut roots = question.roots(text);
        let mut asked = question.found_in(&roots);
        let mut values = Vec::new();
        let mut units = Vec::new();
        let mut counted = BTreeSet::new();
        let mut others = BTreeSet::from_iter(roots.iter().cloned());
        // No space stands between a value and the tag of its cell.
        let tokens = text.split(['<', '>']).flat_map(str::split_whitespace);
        let tokens = Vec::from_iter(tokens.flat_map(parts_of_rate));
        for (at, token) in tokens.iter().enumerate() {
            let Some(value) = value_of(token).or_else(|| last_of(&tokens[at..])) else { continue };
            let own = question.roots(token);
            others.retain(|word| !own.contains(word));
            // "Is it 30 days?" proposes a value, where "Is room 30 free?" names its subject.
            let is_amount = token.contains('%')
                || tokens.iter().skip(at).take(2).any(|it| unit_of(it).is_some());
            if question.is_closed && is_amount {
                asked.retain(|word| !own.contains(word));
                roots.retain(|word| !own.contains(word));
            }
            if !own.iter().any(|word| asked.contains(word)) {
                values.push(value);
                let near = tokens.iter().take(at + 2).skip(at.saturating_sub(1));
                units.extend(near.filter_map(|token| unit_of(token)));
                counted.extend(question.roots(tokens.get(at + 1).unwrap_or(&"")));
            }
        }
        let is_wanted = question.value == Some(Value::Name);
        let mut named = Vec::from_iter(is_wanted.then(|| names(text)).into_iter().flatten());
        named.retain(|name| !asked.contains(name) && !name.starts_with(char::is_numeric));
        if !named.is_empty() {
            values = named;
            units.clear();
            others.retain(|word| !values.contains(word));
        }
        // A passage may have several sections. A line that labels others is not its own label.
        let mut cursor = Cursor::within(source.text, source.outline.clone());
        let above = cursor.at(quote.bytes.start).labels().filter(|label| !label.contains(text));
        roots.extend(above.chain([source.title]).flat_map(|label| question.roots(label)));
        let asked_with_labels = question.found_in(&roots);
        Self {
            asked,
            asked_with_labels,
            values,
            units,
            counted,
            others,
            is_negated: is_negated(text),
        }
    }

    /// The quotes that contradict this statement, each with the number of other words in which it differs.
    fn rivals_in(&self, source: &Source<'_>, question: &Question) -> Vec<(usize, Quote)> {
        let rivals = quotes(source).into_iter().filter_map(|quote| {
            let text = &source.text[quote.bytes.clone()];
            let may_differ = matches!(quote.form, Form::Sentence | Form::Row)
                && !text.ends_with('?')
                && (self.asked.is_empty()
                    || !question.found_in(&question.roots(text)).is_disjoint(&self.asked));
            let other = may_differ.then(|| Self::of(question, source, &quote))?;
            let distance = other.others.symmetric_difference(&self.others).count();
            other.contradicts(self, question).then_some((distance, quote))
        });
        rivals.collect()
    }

    fn contradicts(&self, chosen: &Self, question: &Question) -> bool {
        // A word of the question that only the chosen source has, such as a year in its title, decides between them.
        if !self.asked_with_labels.is_superset(&chosen.asked_with_labels) {
            return false;
        }
        let common = 2 * self.others.intersection(&chosen.others).count();
        let is_parallel =
            common as f32 >= SAME_WORDS_MIN * (self.others.len() + chosen.others.len()) as f32;
        // With the same words, the order of the values tells which belongs to what.
        let is_reordered = self.others == chosen.others
            && self.values.len() == chosen.values.len()
            && self.values != chosen.values;
        if !is_reordered
            && !differ(&self.values, &chosen.values)
            && !differ(&self.units, &chosen.units)
        {
            return is_parallel && question.is_closed && self.is_negated != chosen.is_negated;
        }
        let has_same_measure = chosen.asked.len() >= 2
            && self.asked.is_superset(&chosen.asked)
            && (!self.counted.is_disjoint(&chosen.counted)
                || self.units.iter().any(|it| chosen.units.contains(it)));
        is_parallel || has_same_measure
    }
}

/// Whether each has an item that the other lacks. A sentence that only says more does not contradict.
fn differ<T: PartialEq>(one: &[T], other: &[T]) -> bool {
    one.iter().any(|it| !other.contains(it)) && other.iter().any(|it| !one.contains(it))
}

/// Divides `$200/month` into its amount and its unit, and leaves any other token whole.
fn parts_of_rate(token: &str) -> impl Iterator<Item = &str> {
    let is_rate = token.split_once('/').is_some_and(|(_, unit)| unit_of(unit).is_some());
    token.split(move |sign| is_rate && sign == '/')
}

fn unit_of(token: &str) -> Option<&'static str> {
    let bare = token
        .trim_matches(|sign: char| sign.is_numeric() || ".,;:()*-".contains(sign))
        .to_lowercase();
    UNITS.split(',').find(|forms| is_in(forms, bare.trim_end_matches('s')))
}

/// The number or the day in a token. `1,200.00` equals `1200`, and `six` equals `6`.
fn value_of(token: &str) -> Option<String> {
    let bare = token.trim_matches(|sign: char| !sign.is_alphanumeric());
    if bare.starts_with(char::is_numeric) {
        let short = ["st", "nd", "rd", "th"].iter().find_map(|ending| bare.strip_suffix(ending));
        let sign =
            if token.trim_start_matches(['(', '*']).starts_with(['-', '−']) { "-" } else { "" };
        return Some(sign.to_owned() + &plain_number(short.unwrap_or(bare)));
    }
    let word = fold(&bare[words(bare).next()?]);
    let number = (0..)
        .zip(NUMBERS.split(' '))
        .chain((1..).zip(ORDINALS.split(' ')))
        .find(|&(_, name)| name == word)
        .map(|(number, _): (u8, _)| number.to_string());
    number.or_else(|| (is_in(OTHER_VALUES, &word) || bare == "May").then(|| word.into_owned()))
}

/// "Last" is a value only as an ordinal before a day: "the last Monday".
fn last_of(tokens: &[&str]) -> Option<String> {
    let [word, next, ..] = tokens else { return None };
    let is_day = || next.trim_end_matches(['.', ',']).ends_with("day");
    (word.eq_ignore_ascii_case("last") && is_day()).then(|| "last".to_owned())
}

/// A number without separators of thousands, with a decimal point, and without needless zeros after it.
fn plain_number(written: &str) -> String {
    let mut parts = written.split([',', '.']).peekable();
    let mut plain = parts.next().unwrap_or_default().to_owned();
    let is_group = |part: &&str| part.bytes().take_while(u8::is_ascii_digit).count() == 3;
    while let Some(group) = parts.next_if(|part| plain != "0" && is_group(part)) {
        plain.push_str(group);
    }
    match Vec::from_iter(parts)[..] {
        [] => plain,
        [fraction] => {
            format!("{plain}.{}", fraction.trim_end_matches('0')).trim_end_matches('.').to_owned()
        }
        // A date or a version.
        _ => written.to_owned(),
    }
}
