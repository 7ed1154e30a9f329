//! Answers that are a whole step of a manual: a passage with the code or the list that it leads to.
//!
//! A reader has learned to mark a few words that state a fact, and declines most questions about what one can or should
//! do. For those, the reranker chooses among whole steps.

use std::ops::Range;

use structure::{Kind, Structure};

use super::question::{AUXILIARIES, is_in};
use super::reading::probability;
use crate::passages::PASSAGE_BYTES_MAX;
use crate::words::{fold, words};

/// Least probability of a step that answers.
const PROBABILITY_MIN: f32 = 0.55;
/// A second step is cited if its logit is at most this far below the best.
const FURTHER_GAP: f32 = 1.0;
const LEAD_MAX: f32 = 4.0;
const FENCE: &str = "```";

/// The kinds of English questions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    Fact,
    /// It asks for yes or no, or about the asker's own case.
    Advice,
    /// It asks how to do something.
    Procedure,
}

impl Need {
    #[must_use]
    pub fn of(question: &str) -> Self {
        let folded = Vec::from_iter(words(question).map(|word| fold(&question[word])));
        let all = Vec::from_iter(folded.iter().map(|word| &**word));
        let is_asker = |word: &str| is_in("i we you one", word);
        let asks_how = |&[how, verb, subject]: &[&str; 3]| {
            how == "how" && (verb == "to" || is_in(AUXILIARIES, verb) && is_asker(subject))
        };
        // "I" may be a numeral too.
        let is_personal = |&[before, word]: &[&str; 2]| {
            is_in("my our", before)
                || is_in("i we", word) && (is_in(AUXILIARIES, before) || is_in("t if when", before))
        };
        let is_closed =
            all.first().is_some_and(|first| is_in(AUXILIARIES, first) || is_asker(first));
        if all.array_windows().any(asks_how) {
            Self::Procedure
        } else if is_closed || all.array_windows().any(is_personal) {
            Self::Advice
        } else {
            Self::Fact
        }
    }
}

/// The end of the code, the list or the table that a passage leads to, or else its own.
#[must_use]
pub fn end(text: &str, structure: &Structure, passage: &Range<usize>) -> usize {
    let limit = passage.end + PASSAGE_BYTES_MAX;
    let blocks = structure.blocks();
    let mut last = blocks[structure.touching(passage)].last().map(|block| block.kind);
    let mut end = passage.end;
    for next in
        blocks[structure.touching(&(end..limit))].iter().take_while(|it| it.bytes.end <= limit)
    {
        let is_announced = text[..end].ends_with(':');
        let belongs = match next.kind {
            Kind::Code => true,
            Kind::Item(_) => {
                is_announced || end > passage.end && matches!(last, Some(Kind::Item(_)))
            }
            Kind::Row => is_announced || end > passage.end && last == Some(Kind::Row),
            Kind::Paragraph | Kind::Quote => is_announced,
            Kind::Heading(_) | Kind::Margin => false,
        };
        if !belongs {
            break;
        }
        last = Some(next.kind);
        end = next.bytes.end;
    }
    // A fence is in no block.
    let rest = &text[end..text.floor_char_boundary(limit)];
    let is_open = end > passage.end && last == Some(Kind::Code);
    let closed = rest.trim_start().strip_prefix(FENCE).filter(|_| is_open);
    closed.map_or(end, |after| end + rest.len() - after.len())
}

/// The positions of the steps that answer, by the logits of the reranker, and the probability that one is right. The
/// weights are those of a logistic regression on `benches/questions/manuals/cargo.jsonl`.
#[must_use]
pub fn choose(logits: &[f32]) -> (Vec<usize>, f32) {
    let ranked = crate::best(logits.iter().copied().enumerate().collect(), 3);
    let Some(&(_, best)) = ranked.first() else { return (Vec::new(), 0.0) };
    let count = 1 + usize::from(ranked.get(1).is_some_and(|second| best - second.1 < FURTHER_GAP));
    let lead = ranked.get(count).map_or(LEAD_MAX, |rival| (best - rival.1).min(LEAD_MAX));
    let confidence = probability(-0.8 + 0.23 * best + 0.17 * lead);
    let count = if confidence >= PROBABILITY_MIN { count } else { 0 };
    (ranked.iter().take(count).map(|&(at, _)| at).collect(), confidence)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_question_asks_for_a_fact_for_advice_or_for_a_procedure() {
        let questions =
            ["How did Charles I die?", "Where is my token?", "Is it free?", "And how can I pay?"];
        assert_eq!(
            questions.map(Need::of),
            [Need::Fact, Need::Advice, Need::Advice, Need::Procedure]
        );
    }

    #[test]
    fn a_step_ends_after_its_code_or_list() {
        for marked in [
            "Run this.[\n\n```sh\nmake\n\nmake install\n```]\n\nIt takes a minute.",
            "Bring these:[\n\n- a pen\n- a photo]\n\nThat is all.",
            "It is free.[]\n\n# Next\n\n```\nmake\n```",
        ] {
            let text = marked.replace(['[', ']'], "");
            let passage = 0..marked.find('[').unwrap();
            assert_eq!(
                end(&text, &Structure::inferred(&text), &passage) + 1,
                marked.find(']').unwrap(),
                "{marked}"
            );
        }
    }
}
