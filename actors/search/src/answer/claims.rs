//! Checks the sentences of a language model against the passages that it has read.
//!
//! The check compares words. It prefers to miss a true claim, because the answer then falls back to a quotation.

use std::collections::HashSet;
use std::ops::Range;

use super::{Sentence, Source};
use crate::outline::Cursor;
use crate::passages::sentences;

mod marks;
mod wording;

use marks::Unmarked;
use wording::{Clause, Gap, Kind, Wording};

/// The share of its words that a claim must have in common with a sentence and its context.
const CLAIM_SHARE_MIN: f32 = 0.6;
/// The weight of a word that the passage has only in another sentence.
const ELSEWHERE_WEIGHT: f32 = 0.25;

/// A sentence of a language model.
#[derive(Clone, Debug, PartialEq)]
pub struct Claim {
    /// Its place in the answer.
    pub bytes: Range<usize>,
    /// The sentences of the sources that say the same; empty if it is unsupported.
    pub support: Vec<Sentence>,
}

/// Splits the answer of a language model into claims, and looks for each in all sources. A mark such as `[1]` only
/// decides between sources that fit equally well, because small models omit marks or set wrong ones.
#[must_use]
pub fn check_claims(question: &str, answer: &str, sources: &[Source<'_>]) -> Vec<Claim> {
    let question = Wording::of(question);
    let names = question.full_names();
    // A true sentence about another subject is no answer.
    let is_about_question = |passage: &Passage| {
        let has = |name: &Vec<&str>| name.iter().all(|word| passage.words.contains(*word));
        names.is_empty() || names.iter().any(has)
    };
    let passages = sources.iter().enumerate().map(|(number, source)| Passage::new(number, source));
    let passages: Vec<_> = passages.filter(is_about_question).collect();
    let answer = Unmarked::new(answer);
    let check = |bytes: Range<usize>| {
        let text = &answer.text[bytes.clone()];
        let marked = answer.marks_around(&bytes);
        let rank = |support: &[Sentence]| {
            let weakest = support.iter().map(|sentence| sentence.support).fold(1.0, f32::min);
            (weakest, support.iter().all(|sentence| marked.contains(&(sentence.source + 1))))
        };
        let in_best_passage = |parts: Vec<Wording>| {
            let found = passages.iter().filter_map(|passage| passage.support(&parts, &question));
            found.reduce(|best, next| if rank(&next) > rank(&best) { next } else { best })
        };
        let joined = text.split(';').flat_map(|part| part.split(" and "));
        let joined = joined.flat_map(|part| part.split(" but "));
        let support = in_best_passage(vec![Wording::of(text)])
            .or_else(|| in_best_passage(joined.map(Wording::of).collect()));
        Claim { bytes, support: support.filter(|_| !is_question(text)).unwrap_or_default() }
    };
    sentences(&answer.text).map(check).collect()
}

/// A source, prepared for comparisons.
struct Passage {
    number: usize,
    /// All words of its text and its labels.
    words: HashSet<String>,
    statements: Vec<Statement>,
}

/// A sentence of a passage, with its context.
struct Statement {
    bytes: Range<usize>,
    wording: Wording,
    /// The words of the title and of the lines that the sentence stands under.
    labels: HashSet<String>,
    /// The line that opens its list, such as "Not allowed:".
    opening: Wording,
    /// The names and numbers of the sentences before it, to which a pronoun may refer.
    earlier: HashSet<String>,
}

impl Passage {
    fn new(number: usize, source: &Source<'_>) -> Self {
        let mut cursor = Cursor::within(source.text, source.outline.clone());
        let mut words = HashSet::new();
        let mut earlier = HashSet::new();
        let mut statements = Vec::new();
        for bytes in sentences(source.text) {
            let text = &source.text[bytes.clone()];
            let outline = cursor.at(bytes.start);
            let labels = [source.title].into_iter().chain(outline.labels());
            let labels: HashSet<_> = labels.flat_map(|label| Wording::of(label).keys).collect();
            let opening = outline.labels().filter(|label| label.ends_with(':')).last();
            let opening = Wording::of(opening.unwrap_or_default());
            let wording = Wording::of(text);
            words.extend(labels.iter().chain(&wording.keys).cloned());
            let before = earlier.clone();
            let named = wording.tokens.iter().filter(|token| token.kind != Kind::Word);
            earlier.extend(named.map(|token| token.key.clone()));
            if !is_question(text) {
                statements.push(Statement { bytes, wording, labels, opening, earlier: before });
            }
        }
        Self { number, words, statements }
    }

    /// The best sentence for each part of a claim, if every part has one.
    fn support(&self, parts: &[Wording], question: &Wording) -> Option<Vec<Sentence>> {
        let best = |part: &Wording| {
            let all = self.statements.iter().filter_map(|statement| {
                let support = statement.agreement(part, question, &self.words)?;
                Some(Sentence { source: self.number, bytes: statement.bytes.clone(), support })
            });
            all.reduce(|best, next| if next.support > best.support { next } else { best })
        };
        parts.iter().map(best).collect()
    }
}

impl Statement {
    /// The share of a claim's words that this sentence and its context have, if it supports the claim.
    fn agreement(
        &self,
        claim: &Wording,
        question: &Wording,
        passage: &HashSet<String>,
    ) -> Option<f32> {
        // A claim that shares only the name of the question with a sentence says nothing about it.
        let mut shared = self.wording.keys.intersection(&claim.keys);
        if shared.all(|key| question.names.contains(key)) {
            return None;
        }
        // A model may only repeat the title, which answers nothing unless the sentence is about the question.
        if claim.keys.is_subset(&self.labels) && self.wording.keys.is_disjoint(&question.keys) {
            return None;
        }
        let mut sum = 0.0;
        for token in &claim.tokens {
            let is_earlier = self.earlier.contains(&token.key);
            sum += match token.kind {
                _ if self.has(&token.key) => 1.0,
                Kind::Name if is_earlier => 1.0,
                // A number of another sentence may name the subject, as in "flat 12", but is never the answer.
                Kind::Number if is_earlier && question.keys.contains(&token.key) => 1.0,
                Kind::Name | Kind::Number => return None,
                Kind::Word if passage.contains(&token.key) => ELSEWHERE_WEIGHT,
                Kind::Word => 0.0,
            };
        }
        let share = sum / claim.tokens.len() as f32;
        let differs = || self.has_substitute(claim) || self.denies(claim) || self.is_crossed(claim);
        (share >= CLAIM_SHARE_MIN && !differs()).then_some(share)
    }

    fn has(&self, key: &str) -> bool {
        self.wording.keys.contains(key) || self.labels.contains(key)
    }

    /// Whether the sentence has another word where the claim has one of its own: "rent" for "deposit", or "Oak" for
    /// "Elm".
    fn has_substitute(&self, claim: &Wording) -> bool {
        let own = self.wording.gaps(claim);
        let mut foreign = claim.gaps(&self.wording);
        foreign.retain(|gap| !self.labels.contains(&gap.token.key));
        let is_replaced = |gap: &Gap<'_>, other: &Gap<'_>| match (gap.token.kind, other.token.kind)
        {
            (Kind::Word, Kind::Word | Kind::Number) => {
                gap.before == other.before && gap.after == other.after
            }
            (Kind::Name, Kind::Name) | (Kind::Number, Kind::Number) => {
                gap.before == other.before || gap.after.is_some() && gap.after == other.after
            }
            (Kind::Word | Kind::Number, Kind::Name)
            | (Kind::Name | Kind::Number, Kind::Word)
            | (Kind::Name, Kind::Number) => false,
        };
        foreign.iter().any(|gap| own.iter().any(|other| is_replaced(gap, other)))
    }

    /// Whether a clause of the claim joins halves of two parallel clauses: "the tenant pays for heating" from "the
    /// tenant pays for water, and the landlord pays for heating".
    fn is_crossed(&self, claim: &Wording) -> bool {
        let gives_half = |own: &Clause, other: &Clause, to: &Clause| {
            let mut distinct = own.keys.difference(&other.keys);
            distinct.clone().any(|key| to.keys.contains(key))
                && distinct.any(|key| !to.keys.contains(key))
        };
        let clauses = &self.wording.clauses;
        let mut neighbours = clauses.iter().filter(|clause| !clause.keys.is_empty()).peekable();
        while let (Some(first), Some(second)) = (neighbours.next(), neighbours.peek()) {
            let crosses = |to: &Clause| {
                first.keys.intersection(&second.keys).any(|key| to.keys.contains(key))
                    && gives_half(first, second, to)
                    && gives_half(second, first, to)
            };
            if claim.clauses.iter().any(crosses) {
                return true;
            }
        }
        false
    }

    /// Whether a clause of the claim is negated and the most similar clause of the sentence is not, or the reverse.
    fn denies(&self, claim: &Wording) -> bool {
        let mut changed = claim.clauses.iter().filter(|it| !self.wording.clauses.contains(it));
        changed.any(|clause| {
            let all = self.wording.clauses.iter().chain(&self.opening.clauses);
            let all = all.map(|other| (other.keys.intersection(&clause.keys).count(), other));
            // Of equal clauses the last one wins, because the verb follows its subject.
            let nearest = all
                .filter(|(shared, _)| *shared > 0)
                .max_by_key(|(shared, other)| (*shared, std::cmp::Reverse(other.keys.len())));
            clause.is_negated != nearest.is_some_and(|(_, other)| other.is_negated)
        })
    }
}

fn is_question(sentence: &str) -> bool {
    sentence.trim_end_matches(['"', '”', ')', '*']).ends_with(['?', '？'])
}
