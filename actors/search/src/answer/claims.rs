//! Checks the claims of a language model against the sources that it cites.

use std::ops::Range;

use super::question::Question;
use super::{Sentence, Source, evidence, terms};
use crate::passages::sentences;

/// The share of its words that a claim must have in common with its sources.
const CLAIM_SHARE_MIN: f32 = 0.6;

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
        let weights: Vec<_> = terms(text).into_iter().map(|stem| (stem, 0.0)).collect();
        let said = Question::new(text, text, &weights, &[]);
        let cited = sources.iter().enumerate().filter(|(source, _)| is_cited(source + 1));
        let all = cited.flat_map(|(number, source)| {
            evidence::of(&said, source).into_iter().map(move |found| (number, found))
        });
        let all = all.map(|(source, (bytes, _, evidence))| Sentence {
            source,
            bytes,
            support: evidence.agreement(),
        });
        let best = all.reduce(|best, next| if next.support > best.support { next } else { best });
        (claim, best.filter(|sentence| sentence.support >= CLAIM_SHARE_MIN))
    };
    sentences(&plain).map(check).collect()
}
