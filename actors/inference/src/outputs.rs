//! The inputs and results of rerankers, readers and taggers. Like all models, they get one text and return one list of
//! numbers, so they share the processes and the result cache. This module has both ends of that encoding.

use std::ops::Range;

use protocol::Name;

/// Stands between a question and its passage.
const SEPARATOR: char = '\u{1f}';
/// Tokens of the longest answer of a reader.
const SPAN_TOKENS_MAX: usize = 30;

/// The input of a reranker or a reader.
#[must_use]
pub fn pair(question: &str, passage: &str) -> String {
    format!("{}{SEPARATOR}{passage}", question.replace(SEPARATOR, " "))
}

/// The question and the passage of a [`pair`].
pub(crate) fn unpair(text: &str) -> Option<(&str, &str)> {
    text.split_once(SEPARATOR)
}

/// The part of a passage that a reader takes for the answer.
#[derive(Clone, Debug, PartialEq)]
pub struct Span {
    pub bytes: Range<usize>,
    /// Its logits minus those of "no answer". Below 0, the reader rather finds no answer.
    pub margin: f32,
}

impl Span {
    /// Decodes the result of a reader. `None` if the passage is empty or was refused.
    #[must_use]
    pub fn of(numbers: &[f32]) -> Option<Self> {
        let &[margin, start, end] = numbers else { return None };
        Some(Self { bytes: start as usize..end as usize, margin })
    }

    /// The best span of one window. `logits` has a start and an end logit for each token, and `places` the bytes of
    /// those tokens that belong to the passage.
    pub(crate) fn best(logits: &[[f32; 2]], places: &[Option<Range<usize>>]) -> Option<Self> {
        let no_answer: f32 = logits.first()?.iter().sum();
        let mut best: Option<Self> = None;
        for (first, place) in places.iter().enumerate() {
            let Some(start) = place else { continue };
            for (last, place) in places.iter().enumerate().skip(first).take(SPAN_TOKENS_MAX) {
                let Some(end) = place else { break };
                let margin = logits[first][0] + logits[last][1] - no_answer;
                if best.as_ref().is_none_or(|best| margin > best.margin) {
                    best = Some(Self { bytes: start.start..end.end, margin });
                }
            }
        }
        best
    }

    pub(crate) fn numbers(&self) -> Vec<f32> {
        vec![self.margin, self.bytes.start as f32, self.bytes.end as f32]
    }
}

/// A name that a tagger has found.
#[derive(Clone, Debug, PartialEq)]
pub struct Entity {
    /// The label in lower case and without its `B-` or `I-`, such as `per`.
    pub kind: String,
    pub bytes: Range<usize>,
    /// The mean probability of its words.
    pub score: f32,
}

/// A word with the most probable label of its first token.
#[derive(Clone, Debug)]
pub(crate) struct Tagged {
    pub(crate) label: usize,
    pub(crate) bytes: Range<usize>,
    pub(crate) score: f32,
}

/// Decodes the result of a tagger with these labels. `None` if the text was refused.
#[must_use]
pub fn entities(numbers: &[f32], labels: &[Name]) -> Option<Vec<Entity>> {
    let (_count, rows) = numbers.split_first()?;
    let entity = |&[label, start, end, score]: &[f32; 4]| {
        let kind = kind(labels.get(label as usize)?).to_lowercase();
        Some(Entity { kind, bytes: start as usize..end as usize, score })
    };
    rows.as_chunks().0.iter().map(entity).collect()
}

/// Joins the words of a text into entities. The result begins with their number, because an empty one is a refusal.
pub(crate) fn entity_numbers(words: &[Tagged], labels: &[Name]) -> Vec<f32> {
    let continues = |before: &Tagged, next: &Tagged| {
        let label = &labels[next.label];
        kind(&labels[before.label]) == kind(label) && !label.as_str().starts_with("B-")
    };
    let mut numbers = vec![0.0];
    for run in words.chunk_by(continues).filter(|run| kind(&labels[run[0].label]) != "O") {
        let end = run[run.len() - 1].bytes.end;
        let score = run.iter().map(|word| word.score).sum::<f32>() / run.len() as f32;
        numbers.extend([run[0].label as f32, run[0].bytes.start as f32, end as f32, score]);
        numbers[0] += 1.0;
    }
    numbers
}

fn kind(label: &Name) -> &str {
    let label = label.as_str();
    ["B-", "I-"].into_iter().find_map(|prefix| label.strip_prefix(prefix)).unwrap_or(label)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_question_cannot_move_the_start_of_its_passage() {
        assert_eq!(unpair(&pair("a\u{1f}b", "c\u{1f}d")), Some(("a b", "c\u{1f}d")));
    }

    #[test]
    fn a_span_lies_in_the_passage_and_ends_after_its_start() {
        let logits = [[1.0, 1.0], [9.0, 9.0], [0.0, 5.0], [4.0, 0.0], [0.0, 3.0]];
        let places = [None, None, Some(0..2), Some(3..5), Some(6..9)];
        let best = Span::best(&logits, &places).unwrap();
        assert_eq!(Span::of(&best.numbers()), Some(Span { bytes: 3..9, margin: 5.0 }));
    }

    #[test]
    fn words_join_until_the_next_beginning_or_another_kind() {
        let labels = ["O", "B-PER", "I-PER", "I-ORG"].map(|label| Name::parse(label).unwrap());
        let word = |(at, label): (usize, usize)| Tagged { label, bytes: at..at + 1, score: 0.5 };
        let words: Vec<_> = [1, 2, 1, 3, 0, 2].into_iter().enumerate().map(word).collect();
        let found = entities(&entity_numbers(&words, &labels), &labels).unwrap();
        let found: Vec<_> = found.iter().map(|one| (&*one.kind, one.bytes.clone())).collect();
        assert_eq!(found, [("per", 0..2), ("per", 2..3), ("org", 3..4), ("per", 5..6)]);
        assert_eq!(entities(&entity_numbers(&[], &labels), &labels), Some(Vec::new()));
        assert_eq!(entities(&[], &labels), None);
    }
}
