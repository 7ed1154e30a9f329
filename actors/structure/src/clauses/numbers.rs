//! Tells the number of a clause from an amount, a date or an initial. Its form cannot, so it must also be part of a
//! count. In doubt it is no number, and a person sees its change.

use std::collections::HashMap;

const NAMES: &str = "article section clause part chapter schedule annex appendix exhibit art. §";
/// A figure before one of these words is a date or an amount.
const MEASURES: &str = "january february march april may june july august september october november december \
    jan feb mar apr jun jul aug sep sept oct nov dec januar februar märz mai juni juli oktober dezember \
    percent per times x thousand million billion m bn hour hours day days week weeks month months year years \
    am pm kg km gb tb usd eur gbp chf euro euros dollar dollars pound pounds";
/// A clause may begin with these words in lower case. Any other may be the unit of an amount.
const OPENERS: &str = "the a an any all each either if where when it not no";
const DIGITS_MAX: usize = 5;
/// A larger number may be a year, unless the text has counted up to it.
const UNCOUNTED_MAX: u32 = 99;
/// Fewer words may be a name, or an item with its price.
const SENTENCE_WORDS_MIN: usize = 4;

/// A label with the form of a number.
pub(super) struct Number<'a> {
    /// `(i)` has two.
    readings: Vec<Reading<'a>>,
    /// Whether amounts or initials have this form too.
    is_doubtful: bool,
    begins_sentence: bool,
    has_cells: bool,
    /// Whether the text counts up to it from one.
    is_counted: bool,
    /// Whether the text has the number before or after it.
    has_neighbour: bool,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct Reading<'a> {
    form: Form<'a>,
    parents: Vec<u32>,
    value: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Form<'a> {
    before: &'a str,
    /// The way in which it writes one.
    one: char,
    after: &'a str,
}

/// The beginning of a line if it has the form of a number, such as `2.3`, `(iv)` or `Article III`.
pub(super) fn label(line: &str) -> Option<&str> {
    let word_end = |from: usize| {
        let word = line[from..].trim_start_matches([' ', '\u{a0}']);
        line.len() - word.trim_start_matches(|sign: char| !sign.is_whitespace()).len()
    };
    let first = word_end(0);
    let end = if is_among(NAMES, line[..first].trim_start()) { word_end(first) } else { first };
    (!readings(&line[..end]).is_empty()).then_some(&line[..end])
}

/// The number of each line of a text.
pub(super) fn of_lines(text: &str) -> Vec<Option<Number<'_>>> {
    let mut numbers: Vec<Option<Number<'_>>> = Vec::new();
    let mut expected = HashMap::<_, usize>::new();
    for mut number in text.split_inclusive('\n').map(Number::of) {
        if let Some(number) = &mut number {
            for reading in &number.readings {
                number.is_counted |= reading.value == 1;
                if let Some(last) = expected.remove(reading).and_then(|at| numbers[at].as_mut()) {
                    last.has_neighbour = true;
                    number.has_neighbour = true;
                    number.is_counted |= last.is_counted;
                }
                let next = Reading { value: reading.value + 1, ..reading.clone() };
                expected.insert(next, numbers.len());
            }
        }
        numbers.push(number);
    }
    check_levels(&mut numbers);
    numbers
}

/// `2.1` counts only under `2` or after `1.4`, and a bare `2` only in a text that has such levels.
fn check_levels(numbers: &mut [Option<Number<'_>>]) {
    let mut last = Vec::new();
    let mut chapter = 0;
    let mut last_bare = None;
    let mut has_bare_headings = false;
    for number in numbers.iter_mut().flatten() {
        let reading = &number.readings[0];
        if let Some(&top) = reading.parents.first() {
            let is_first = reading.value == 1;
            let has_parent = is_first && last.contains(&reading.parents);
            number.has_neighbour |= has_parent || is_first && chapter > 0 && top == chapter + 1;
            number.is_counted &= has_parent || top == chapter + u32::from(is_first);
            chapter = if number.is_counted { top } else { chapter };
            has_bare_headings |= is_first && last_bare == Some(top);
        }
        last_bare = reading.is_bare().then_some(reading.value);
        last = number.readings.iter().map(|it| [&it.parents[..], &[it.value]].concat()).collect();
    }
    for number in numbers {
        number.take_if(|number| number.readings[0].is_bare() && !has_bare_headings);
    }
}

impl<'a> Number<'a> {
    fn of(line: &'a str) -> Option<Self> {
        let label = label(line)?;
        let rest = &line[label.len()..];
        let readings = readings(label);
        let reading = readings.first()?;
        let Form { before, one, after } = reading.form;
        let word = rest.split_whitespace().next().unwrap_or_default();
        let is_measure = word.starts_with(['%', '€', '$', '£'])
            || is_among(MEASURES, word.trim_end_matches(['.', ',', ';', ':']));
        let is_named = before.ends_with(char::is_whitespace);
        let is_lower = word.starts_with(char::is_lowercase);
        let is_other = if is_named {
            // `Section 2 applies` refers to a clause.
            is_lower
        } else {
            let is_quantity = reading.is_bare() && (is_lower || rest.contains('\t'));
            is_quantity || one == '1' && is_measure || !rest.contains(char::is_alphabetic)
        };
        let is_initial = one.is_uppercase() && after == ".";
        let is_sentence = |cell: &str| {
            !rest.contains('\t') && cell.split_whitespace().count() >= SENTENCE_WORDS_MIN
                || cell.trim_end().ends_with(['.', ';', ':'])
        };
        let is_doubtful = after.is_empty() || is_initial || reading.value > UNCOUNTED_MAX;
        let may_be_unit = is_lower && !is_among(OPENERS, word);
        let begins_sentence = is_named || !may_be_unit && rest.split('\t').any(is_sentence);
        let number = Self {
            readings,
            is_doubtful,
            begins_sentence,
            has_cells: rest.contains('\t'),
            is_counted: false,
            has_neighbour: false,
        };
        (!is_other).then_some(number)
    }

    /// Whether it is stale beside the number that Word has counted. A list may have lost all its other items.
    pub(super) fn lags_behind(&self, counted: &Self, shift_max: usize) -> bool {
        let has_levels = !counted.readings[0].parents.is_empty();
        let is_in_list = counted.is_counted || counted.has_neighbour || has_levels;
        let is_item = counted.begins_sentence || !self.is_doubtful && !counted.has_cells;
        // A clause that has joined another list may have lost or gained its full stop.
        let has_form = |it: &Reading<'_>| {
            self.readings.iter().any(|own| {
                own.form == it.form || has_levels && own.parents.len() == it.parents.len()
            })
        };
        self.can_become(counted, shift_max)
            || is_in_list && is_item && counted.readings.iter().any(has_form)
    }

    /// Whether counting explains the other number. One of the texts may have gaps and repetitions, as a redline leaves
    /// them, but none that is wider than `shift_max`.
    pub(super) fn can_become(&self, other: &Self, shift_max: usize) -> bool {
        let is_near = |old: &Reading<'_>, new: &Reading<'_>| {
            old.form == new.form
                && old.parents.len() == new.parents.len()
                && old.value.abs_diff(new.value) as usize <= shift_max
        };
        let both = [self, other];
        let is_in_count = if self.is_doubtful || other.is_doubtful {
            both.iter().any(|it| it.is_counted && it.has_neighbour)
                && both.iter().all(|it| it.has_neighbour || it.begins_sentence)
        } else {
            self.has_neighbour || other.has_neighbour
        };
        is_in_count
            && self.readings.iter().any(|old| other.readings.iter().any(|new| is_near(old, new)))
    }
}

impl Reading<'_> {
    fn is_bare(&self) -> bool {
        self.form.before.is_empty() && self.form.after.is_empty() && self.parents.is_empty()
    }
}

fn readings(label: &str) -> Vec<Reading<'_>> {
    let label = label.trim_start();
    let (head, after) = label.split_at(label.trim_end_matches(['.', ')', ']', ':']).len());
    let word = head.rsplit(char::is_whitespace).next().unwrap_or_default();
    let numeral = word.trim_start_matches(['(', '[']);
    let before = &head[..head.len() - numeral.len()];
    let reading =
        |one, parents, value| Reading { form: Form { before, one, after }, parents, value };
    if let Some(mut parts) = numeral.split('.').map(decimal).collect::<Option<Vec<_>>>() {
        return Vec::from_iter(parts.pop().map(|value| reading('1', parts, value)));
    }
    let is_lower = numeral.bytes().all(|letter| letter.is_ascii_lowercase());
    let is_upper = numeral.bytes().all(|letter| letter.is_ascii_uppercase());
    if numeral == label || is_lower == is_upper {
        return Vec::new();
    }
    let lower = numeral.to_ascii_lowercase();
    let ones = if is_lower { ['a', 'i'] } else { ['A', 'I'] };
    let values = ones.into_iter().zip([lettered(&lower), roman(&lower)]);
    values.filter_map(|(one, value)| Some(reading(one, Vec::new(), value?))).collect()
}

/// The value of the mark of a note, without its brackets.
pub(super) fn mark(numeral: &str) -> Option<u32> {
    decimal(numeral).or_else(|| roman(numeral))
}

fn decimal(digits: &str) -> Option<u32> {
    digits.parse().ok().filter(|_| digits.len() <= DIGITS_MAX && !digits.starts_with('+'))
}

/// Word goes on with `aa` and `bb` after `z`.
fn lettered(letters: &str) -> Option<u32> {
    match *letters.as_bytes() {
        [letter] => Some(u32::from(letter - b'a') + 1),
        [letter, again] if letter == again => Some(u32::from(letter - b'a') + 27),
        _ => None,
    }
}

fn roman(letters: &str) -> Option<u32> {
    const TENS: [&str; 9] = ["", "x", "xx", "xxx", "xl", "l", "lx", "lxx", "lxxx"];
    const ONES: [&str; 10] = ["", "i", "ii", "iii", "iv", "v", "vi", "vii", "viii", "ix"];
    let (tens, ones) = letters.split_at(letters.find(['i', 'v']).unwrap_or(letters.len()));
    let tens = TENS.iter().position(|it| *it == tens)?;
    let ones = ONES.iter().position(|it| *it == ones)?;
    u32::try_from(10 * tens + ones).ok().filter(|value| *value > 0)
}

fn is_among(words: &str, word: &str) -> bool {
    words.split(' ').any(|known| known.eq_ignore_ascii_case(word))
}
