//! Reads a sentence for the check of claims: its words, names and numbers in order, and its negated clauses.

use std::collections::HashSet;

use crate::answer::forms::meanings;
use crate::words::{fold, words};

const NEGATIONS: &str = "not no never none neither nor cannot without nobody nothing nicht kein keine keinen keinem \
    keiner nie ohne pas jamais aucun aucune sans nunca não не нет 不 没 沒 无 無 未";
const CLAUSE_OPENERS: &str =
    "and but although though while whereas because if unless except with without und aber";
/// Words by which a model refers to its passages.
const REFERENCES: &str = "passage passages source sources";
const FILLERS: &str =
    "according answer based document documents however mentioned provided says states yes";
const NUMBERS: &str = "zero one two three four five six seven eight nine ten eleven twelve";
/// Signs between the digits of one number: a point, a comma, an apostrophe, and spaces that do not break.
const SEPARATORS: [char; 7] = ['.', ',', '\'', '’', '\u{A0}', '\u{2009}', '\u{202F}'];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Word,
    Name,
    Number,
}

/// A word that is neither a stop word nor a negation.
pub(super) struct Token {
    /// The form in which it is compared.
    pub(super) key: String,
    pub(super) kind: Kind,
    /// Its index among all words of the sentence.
    position: usize,
}

/// A part of a sentence to which a negation applies.
#[derive(Default, PartialEq, Eq)]
pub(super) struct Clause {
    /// Its words and numbers. Names are left out, because they move between clauses without a change of meaning.
    pub(super) keys: HashSet<String>,
    pub(super) is_negated: bool,
}

/// A token that another sentence lacks, with the nearest tokens that both have.
pub(super) struct Gap<'a> {
    pub(super) token: &'a Token,
    pub(super) before: Option<&'a str>,
    pub(super) after: Option<&'a str>,
}

/// A sentence in the forms that a comparison needs.
#[derive(Default)]
pub(super) struct Wording {
    pub(super) tokens: Vec<Token>,
    pub(super) keys: HashSet<String>,
    pub(super) names: HashSet<String>,
    pub(super) clauses: Vec<Clause>,
}

impl Wording {
    pub(super) fn of(text: &str) -> Self {
        let mut wording = Self::default();
        let mut clause = Clause::default();
        let mut end = 0;
        let mut follows_reference = false;
        for (position, bytes) in words(text).enumerate() {
            if bytes.end <= end {
                continue;
            }
            // A unit may follow its number without a space.
            let start = bytes.start.max(end);
            let digits = number_bytes(&text[start..]);
            let word = &text[(start + digits).min(bytes.end)..bytes.end];
            let folded = fold(word);
            let has_pause = text[end..start].contains([',', ';', ':', '(', ')', '—', '，', '；']);
            if has_pause || is_in(CLAUSE_OPENERS, &folded) {
                wording.clauses.push(std::mem::take(&mut clause));
            }
            end = bytes.end.max(start + digits);
            let mut push = |key: String, kind| {
                if kind != Kind::Name {
                    clause.keys.insert(key.clone());
                }
                wording.tokens.push(Token { key, kind, position });
            };
            if digits > 0 && !follows_reference {
                push(plain_number(&text[start..start + digits]), Kind::Number);
            }
            follows_reference = is_in(REFERENCES, &folded);
            let is_ordinal = digits > 0 && is_in("st nd rd th", &folded);
            if is_negation(&folded, &text[end..]) {
                clause.is_negated = true;
            } else if let Some(number) = NUMBERS.split(' ').position(|number| number == folded) {
                // "One" is often a pronoun.
                push(number.to_string(), if number == 1 { Kind::Word } else { Kind::Number });
            } else if !(follows_reference
                || is_ordinal
                || folded == "no"
                || is_in(FILLERS, &folded))
            {
                let kind =
                    if is_name(word, position, &text[end..]) { Kind::Name } else { Kind::Word };
                meanings(word).for_each(|key| push(key, kind));
            }
        }
        wording.clauses.push(clause);
        for token in &wording.tokens {
            wording.keys.insert(token.key.clone());
            wording.names.extend((token.kind == Kind::Name).then(|| token.key.clone()));
        }
        wording
    }

    /// The names of a question, each with all its words. The first word is left out, as in "Describe Oak House".
    pub(super) fn full_names(&self) -> Vec<Vec<&str>> {
        let names =
            self.tokens.iter().filter(|token| token.kind == Kind::Name && token.position > 0);
        let names: Vec<_> = names.collect();
        let runs = names.chunk_by(|a, b| a.position + 1 == b.position);
        runs.map(|run| run.iter().map(|token| token.key.as_str()).collect()).collect()
    }

    /// The tokens that `other` lacks.
    pub(super) fn gaps(&self, other: &Self) -> Vec<Gap<'_>> {
        let mut gaps: Vec<Gap<'_>> = Vec::new();
        let mut before = None;
        let mut first_open = 0;
        for token in &self.tokens {
            if other.keys.contains(&token.key) {
                before = Some(token.key.as_str());
                gaps[first_open..].iter_mut().for_each(|gap| gap.after = before);
                first_open = gaps.len();
            } else {
                gaps.push(Gap { token, before, after: None });
            }
        }
        gaps
    }
}

/// A capital letter marks a name. The first word of a sentence is a name only if another name follows it.
fn is_name(word: &str, position: usize, rest: &str) -> bool {
    let precedes_name =
        || rest.strip_prefix(' ').is_some_and(|next| next.starts_with(char::is_uppercase));
    word.starts_with(char::is_uppercase) && (position > 0 || precedes_name())
}

fn is_negation(word: &str, rest: &str) -> bool {
    // "No, …" is a reply, and "No. 5" a number.
    let is_reply = word == "no" && rest.starts_with([',', '.']);
    let is_contracted = word.ends_with('n') && (rest.starts_with("'t") || rest.starts_with("’t"));
    is_contracted || is_in(NEGATIONS, word) && !is_reply
}

/// The length of the number at the start of a text, with its separators.
fn number_bytes(text: &str) -> usize {
    let mut end = 0;
    for (at, sign) in text.char_indices() {
        if sign.is_ascii_digit() {
            end = at + 1;
        } else if at == 0 || at != end || !SEPARATORS.contains(&sign) {
            break;
        }
    }
    end
}

/// One form for `2400`, `2,400`, `2.400` and `2,400.00`.
fn plain_number(number: &str) -> String {
    let mut groups = number.split(SEPARATORS).peekable();
    let mut plain = groups.next().unwrap_or_default().to_owned();
    if plain.len() <= 3 && !plain.starts_with('0') {
        while let Some(thousands) = groups.next_if(|group| group.len() == 3) {
            plain.push_str(thousands);
        }
    }
    let rest: Vec<_> = groups.collect();
    if matches!(rest[..], [fraction] if fraction.bytes().all(|digit| digit == b'0')) {
        return plain;
    }
    rest.into_iter().fold(plain, |plain, group| plain + "." + group)
}

fn is_in(list: &str, word: &str) -> bool {
    list.split_whitespace().any(|known| known == word)
}
