//! Runs rerankers, readers and taggers. A text that is longer than the model's input is read in overlapping windows,
//! each with the question and the special tokens, so that no part of it is left out.

use std::ops::Range;

use protocol::models::Task;
use tokenizers::{Encoding, Tokenizer};

use super::bundle::Manifest;
use super::engine::graph::{Graph, Rows};
use super::outputs::{self, Span, Tagged};

/// Two windows share this part of their tokens: one in so many.
const OVERLAP_SHARE: usize = 4;
/// Offsets are returned as `f32`, which counts exactly up to here.
const TEXT_BYTES_MAX: usize = 1 << f32::MANTISSA_DIGITS;

/// The tokens of a text, by their positions in its encoding.
struct Layout {
    encoding: Encoding,
    /// The special tokens and the question before the passage.
    head: Vec<usize>,
    passage: Range<usize>,
    /// Tokens of the passage in one window.
    room: usize,
}

/// The result for one text, in the encoding of [`outputs`].
pub(super) fn score(
    graph: &mut dyn Graph,
    tokenizer: &Tokenizer,
    manifest: &Manifest,
    text: &str,
) -> Result<Vec<f32>, String> {
    let layout = Layout::of(tokenizer, manifest, text)?;
    let mut run = |window: &[usize], wanted: usize| {
        let numbers = graph.run(&layout.rows(window))?;
        if numbers.len() != wanted || !numbers.iter().all(|number| number.is_finite()) {
            return Err(format!("the output must have {wanted} finite numbers for this text"));
        }
        Ok(numbers)
    };
    match manifest.task {
        Task::Reranker => {
            let mut best = f32::MIN;
            for part in layout.parts() {
                best = best.max(run(&layout.window(part), 1)?[0]);
            }
            Ok(vec![best])
        }
        Task::Reader => {
            let mut spans = Vec::new();
            for window in layout.parts().map(|part| layout.window(part)) {
                let logits = run(&window, 2 * window.len())?;
                let places: Vec<_> = window.iter().map(|&token| layout.place(token)).collect();
                spans.extend(Span::best(logits.as_chunks().0, &places));
            }
            let best = spans.iter().max_by(|a, b| a.margin.total_cmp(&b.margin));
            Ok(best.map(Span::numbers).unwrap_or_default())
        }
        Task::Tagger => {
            let words = layout.tag(manifest.labels.len(), run)?;
            Ok(outputs::entity_numbers(&words, &manifest.labels))
        }
        Task::Encoder | Task::Classifier | Task::Detector => {
            Err(format!("a model of the task {} reads no windows", manifest.task.name()))
        }
    }
}

impl Layout {
    fn of(tokenizer: &Tokenizer, manifest: &Manifest, text: &str) -> Result<Self, String> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(format!("the text has more than {TEXT_BYTES_MAX} bytes"));
        }
        let is_pair = manifest.task != Task::Tagger;
        let encoded = if is_pair {
            tokenizer.encode(outputs::unpair(text).ok_or("the text has no question")?, true)
        } else {
            tokenizer.encode(text, true)
        };
        let encoding = encoded.map_err(|error| format!("not tokenised: {error}"))?;
        let sequences = encoding.get_sequence_ids();
        let is_special = |token: usize| encoding.get_special_tokens_mask()[token] == 1;
        let in_passage =
            |token: &usize| !is_special(*token) && sequences[*token] == Some(is_pair.into());
        let start = (0..encoding.len()).find(in_passage).unwrap_or(encoding.len());
        let end = (start..encoding.len()).rfind(in_passage).map_or(start, |last| last + 1);
        // A long question is cut, so that half of each window stays for the passage.
        let head: Vec<_> = (0..start)
            .filter(|&token| is_special(token) || token < manifest.tokens_max / 2)
            .collect();
        let room = manifest.tokens_max.saturating_sub(head.len() + encoding.len() - end);
        if room == 0 {
            return Err("tokens_max leaves no room for the text".to_owned());
        }
        Ok(Self { encoding, head, passage: start..end, room })
    }

    fn overlap(&self) -> usize {
        self.room / OVERLAP_SHARE
    }

    /// The tokens of the passage in each window. An empty passage has one window too.
    fn parts(&self) -> impl Iterator<Item = Range<usize>> {
        let Range { start, end } = self.passage;
        let last_start = end.saturating_sub(self.overlap() + 1).max(start);
        let starts = (start..=last_start).step_by(self.room - self.overlap());
        starts.map(move |from| from..end.min(from + self.room))
    }

    fn window(&self, part: Range<usize>) -> Vec<usize> {
        let tail = self.passage.end..self.encoding.len();
        self.head.iter().copied().chain(part).chain(tail).collect()
    }

    fn rows(&self, window: &[usize]) -> Rows {
        let pick = |all: &[u32]| window.iter().map(|&token| all[token] as i32).collect();
        Rows {
            rows: 1,
            width: window.len(),
            ids: pick(self.encoding.get_ids()),
            types: pick(self.encoding.get_type_ids()),
            mask: vec![1; window.len()],
        }
    }

    /// The bytes of a token of the passage.
    fn place(&self, token: usize) -> Option<Range<usize>> {
        let (start, end) = self.encoding.get_offsets()[token];
        self.passage.contains(&token).then_some(start..end)
    }

    /// The words of the passage. A token in two windows gets its label from the one in which it has more context.
    fn tag(
        &self,
        labels: usize,
        mut run: impl FnMut(&[usize], usize) -> Result<Vec<f32>, String>,
    ) -> Result<Vec<Tagged>, String> {
        let mut words: Vec<Tagged> = Vec::new();
        let mut next = self.passage.start;
        for part in self.parts() {
            let window = self.window(part.clone());
            let scores = run(&window, labels * window.len())?;
            let end = part.end - if part.end < self.passage.end { self.overlap() / 2 } else { 0 };
            let own = next..end;
            next = end;
            for (&token, scores) in window.iter().zip(scores.chunks_exact(labels)) {
                let Some(bytes) = self.place(token).filter(|_| own.contains(&token)) else {
                    continue;
                };
                let word_ids = self.encoding.get_word_ids();
                match words.last_mut() {
                    Some(word) if word_ids[token - 1] == word_ids[token] => {
                        word.bytes.end = bytes.end
                    }
                    _ => {
                        let best = (0..labels).max_by(|&a, &b| scores[a].total_cmp(&scores[b]));
                        words.extend(best.map(|label| Tagged {
                            label,
                            bytes,
                            score: scores[label],
                        }));
                    }
                }
            }
        }
        Ok(words)
    }
}
